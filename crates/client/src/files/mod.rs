//! The files of messages. [`new_file`] is what a program attaches, and [`upload`] sends its bytes. [`download`] and [`links`] read
//! them. docs/files.md specifies the requests.

mod download;
mod links;
mod location;
mod new_file;
mod upload;

use std::time::Duration;

use reqwest::{Response, Url};
use roomkeeper_net::Backoff;
use roomkeeper_protocol::{Cause, Command, ErrorCode, PublishOk, validate};
use roomkeeper_types::{Attachment, LifeId, MessageId};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use crate::publish::publish_of;
use crate::rest::at;
use crate::retry::{BACKOFF, at_least};
use crate::{Client, Draft, Error, Room};
pub use download::Download;
pub use links::FileLinks;
pub use new_file::NewFile;
use upload::send_file;

/// How often one publish uploads its files again, after the room has lost one.
const REUPLOADS_MAX: u32 = 2;
/// A transfer that moves no byte for this long continues with a new request, unless it awaits the response of a live node.
const SILENCE_MAX: Duration = Duration::from_secs(30);
/// Ends that wait, because its connection alone may have died.
const RESPONSE_WAIT_MAX: Duration = Duration::from_secs(600);
/// How often the deadline of one piece begins again, because a request had waited for [`SILENCE_MAX`] when it failed.
const EXTENSIONS_MAX: u32 = 4;

impl Room {
    /// Uploads up to 10 files, and then publishes a message with them. If the room has lost an upload by then, for example by a
    /// restore, it is uploaded again.
    ///
    /// ```no_run
    /// # use roomkeeper_client::{Draft, Error, NewFile, Room, protocol::Data, types::MessageId};
    /// # async fn example(room: Room) -> Result<(), Error> {
    /// let photo = NewFile::open("bicycle.jpg").await?.on_progress(|sent| println!("{sent} bytes sent"));
    /// let draft = Draft::message(Data::json_string("Still like new"));
    /// room.publish_with_files(MessageId::generate(), draft, &mut [photo]).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// As [`Client::upload`] and [`Room::publish`]. A second call with the same id and files continues where the first one stopped,
    /// and stores the message only once, also if the files were opened again. To recognize a file, it reads it once before the upload.
    pub async fn publish_with_files(
        &self,
        id: MessageId,
        draft: Draft,
        files: &mut [NewFile],
    ) -> Result<PublishOk, Error> {
        let draft = draft.with_id(id);
        let provisional = draft.clone().with_files(attachments_of(files));
        self.check_before_upload(provisional).await?;
        self.check_file_sizes(&attachments_of(files)).await?;
        for (index, file) in files.iter_mut().enumerate() {
            file.derive_id(id, index).await?;
        }
        let draft = draft.with_files(attachments_of(files));
        let mut reuploads = 0;
        loop {
            let life = self.life_for_upload().await?;
            for file in &mut *files {
                send_file(&self.client, self.name(), life, file).await?;
            }
            match self.publish(vec![draft.clone()]).await {
                Err(error) if is_lost_upload(&error) && reuploads < REUPLOADS_MAX => reuploads += 1,
                result => return result,
            }
        }
    }

    /// Compares the files' [sizes](NewFile::attachment) with the cluster's limit, without reading them. [`Room::publish_with_files`] does that too.
    ///
    /// # Errors
    /// `too_large`, [`Error::Deadline`].
    pub async fn check_file_sizes(&self, files: &[Attachment]) -> Result<(), Error> {
        let Some(max) = self.connect().await?.limits.max_file_bytes else { return Ok(()) };
        let Some(Attachment { name, size, .. }) = files.iter().find(|file| file.size > max) else {
            return Ok(());
        };
        let text = format!("{name} has {size} bytes; a file has at most {max} bytes");
        Err(roomkeeper_protocol::Error::new(ErrorCode::TooLarge, text).into())
    }

    /// A node's latest refusal of an HTTP request of this room's client. Uploads retry without the room's socket,
    /// so [`Room::connection`] does not show why they wait.
    #[must_use]
    pub fn http_refusals(&self) -> watch::Receiver<Option<roomkeeper_protocol::Error>> {
        self.client.http_refusals.subscribe()
    }

    /// Refuses a message that the server would refuse for its form, before any bytes are sent.
    async fn check_before_upload(&self, draft: Draft) -> Result<(), Error> {
        let hello = self.connect().await?;
        Ok(validate(&Command::Publish(publish_of(vec![draft])?), &hello.limits.requests)?)
    }

    /// A handle that has joined names a life, so that its upload cannot bring a deleted room back. The publish decides whether that
    /// life continues the joined one.
    async fn life_for_upload(&self) -> Result<Option<LifeId>, Error> {
        if self.last_join().is_none() {
            return Ok(None);
        }
        Ok(Some(self.life().await?.life))
    }
}

fn attachments_of(files: &[NewFile]) -> Vec<Attachment> {
    files.iter().map(|file| file.attachment.clone()).collect()
}

fn is_lost_upload(error: &Error) -> bool {
    error.server_cause() == Some(Cause::NoUpload)
}

fn silence_max(client: &Client) -> Duration {
    client.config().handshake_timeout.max(SILENCE_MAX)
}

/// Resolves when a request for a piece should be given up. The piece may be queued for a slow line to S3, and a new request would
/// lose its place. The node itself reports a silent S3.
///
/// Behind a balancer, any node may get the probe. It refuses if another one has frozen that may have the request.
async fn wait_while_alive(client: &Client, node: &Url, sent: Instant) {
    let probe = || async move {
        let url = at(node, "/healthz", &[("waited_ms", sent.elapsed().as_millis().to_string())]);
        client.get(&url).await.is_ok()
    };
    wait_while(silence_max(client), probe).await;
}

/// Resolves at most `silence` after the last successful probe.
async fn wait_while<F: Future<Output = bool>>(silence: Duration, probe: impl Fn() -> F) {
    let begun = Instant::now();
    sleep(silence / 2).await;
    loop {
        let next = Instant::now() + silence / 2;
        let is_alive = timeout_at(next, probe()).await == Ok(true);
        sleep_until(next).await;
        if !is_alive || begun.elapsed() >= RESPONSE_WAIT_MAX {
            return;
        }
    }
}

fn header<'a>(response: &'a Response, name: &str) -> Option<&'a str> {
    response.headers().get(name)?.to_str().ok()
}

/// Paces the retries of a transfer. Its deadline begins again whenever the transfer has advanced.
struct RetryPolicy {
    /// The highest offset at which the transfer has failed, and when it first did so.
    stall: Option<(u64, Instant)>,
    extensions: u32,
    backoff: Backoff,
}

impl Default for RetryPolicy {
    fn default() -> Self {
        Self { stall: None, extensions: 0, backoff: BACKOFF }
    }
}

impl RetryPolicy {
    /// Keeps a long wait in a node's queue from using up the deadline.
    fn note_wait(&mut self, waited: Duration) {
        if let Some((_, since)) = &mut self.stall
            && waited >= SILENCE_MAX
            && self.extensions < EXTENSIONS_MAX
        {
            *since = Instant::now();
            self.extensions += 1;
        }
    }

    /// Waits before the next attempt, after a failure at this offset.
    async fn pause(&mut self, client: &Client, offset: u64, error: Error) -> Result<(), Error> {
        let since = match self.stall {
            Some((highest, since)) if offset <= highest => since,
            Some(_) | None => {
                self.backoff.reset();
                self.extensions = 0;
                self.stall.insert((offset, Instant::now())).1
            }
        };
        let deadline = client.config().deadline;
        let backoff = self.backoff.next_pause();
        let pause = backoff + at_least(error.retry_after().unwrap_or_default());
        if since.elapsed() + pause >= deadline {
            return Err(Error::Deadline { after: deadline, last: Some(Box::new(error)) });
        }
        sleep(pause).await;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ClientConfig;

    #[tokio::test(start_paused = true)]
    async fn deadline_counts_only_the_time_without_progress() {
        let client = Client::new(ClientConfig::new(["http://127.0.0.1:7700"])).unwrap();
        let mut policy = RetryPolicy::default();
        for offset in [0, 1, 2] {
            policy.pause(&client, offset, Error::Stopped).await.unwrap();
            sleep(client.config().deadline).await;
        }
        let error = policy.pause(&client, 2, Error::Stopped).await.unwrap_err();
        assert!(matches!(error, Error::Deadline { last: Some(_), .. }), "{error}");
    }

    #[tokio::test(start_paused = true)]
    async fn long_waits_extend_the_deadline_a_few_times() {
        let client = Client::new(ClientConfig::new(["http://127.0.0.1:7700"])).unwrap();
        let mut policy = RetryPolicy::default();
        for failures in 0..EXTENSIONS_MAX + 2 {
            sleep(RESPONSE_WAIT_MAX).await;
            policy.note_wait(RESPONSE_WAIT_MAX);
            assert_eq!(policy.pause(&client, 0, Error::Stopped).await.is_ok(), failures <= EXTENSIONS_MAX);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn request_waits_until_its_node_freezes_or_ten_minutes_pass() {
        for (frozen_at_s, given_up_at_s) in [(0, 30), (400, 420), (9_999, 600)] {
            let begun = Instant::now();
            let probe = || async move {
                begun.elapsed().as_secs() < frozen_at_s || std::future::pending::<bool>().await
            };
            wait_while(SILENCE_MAX, probe).await;
            assert_eq!(begun.elapsed().as_secs(), given_up_at_s);
        }
    }
}
