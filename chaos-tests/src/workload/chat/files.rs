//! Messages with files, in a room that has no other load. Afterwards every acked file must have its bytes, and a grant with
//! `since: "now"` must hide it.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rand::RngExt;
use rand::rngs::StdRng;
use roomkeeper_client::protocol::{Data, ErrorCode};
use roomkeeper_client::{Draft, Error, NewFile, NewGrant};
use roomkeeper_types::{FileId, MessageId, RoomName, Since};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::sleep;

use super::users::User;
use super::{AUTHOR, user};
use crate::history::Recorder;
use crate::history::chat::ChatEvent;
use crate::workload::Plan;

/// No webhook covers it.
pub(super) const ROOM: &str = "files";
const PAUSE: Duration = Duration::from_secs(1);
/// Several pieces, and more than a shard takes at once.
const FILE_BYTES_MAX: usize = 300_000;

/// The id and the content of a file whose message was acked.
type Sent = (FileId, Vec<u8>);

/// The running sender.
#[derive(Debug)]
pub struct Files {
    sender: JoinHandle<Vec<Sent>>,
    stop: watch::Sender<bool>,
}

impl Files {
    /// Creates the room with its first file, and keeps sending.
    ///
    /// # Errors
    /// The cluster refuses the room or the file.
    pub async fn start(recorder: &Recorder, urls: &[String], plan: &Plan) -> Result<Self> {
        let author = user(recorder, urls, AUTHOR, &ROOM.parse()?)?;
        let mut rng = plan.rng("files", 0);
        let (stop, stopped) = watch::channel(false);
        super::create_granted(&author).await?;
        let first: Sent = send(&author, &mut rng).await.context("cannot send the first file")?;
        let sender = tokio::spawn(async move {
            let mut sent: Vec<Sent> = vec![first];
            while stopped.has_changed().is_ok_and(|is_stopped| !is_stopped) {
                match send(&author, &mut rng).await {
                    Ok(file) => sent.push(file),
                    Err(error) => tracing::debug!(%error, "a file is not acked"),
                }
                sleep(PAUSE).await;
            }
            sent
        });
        Ok(Self { sender, stop })
    }

    /// Stops, and downloads every acked file, as its author and as a user who is granted only now.
    ///
    /// # Errors
    /// A file is missing, or has other bytes.
    pub async fn finish(self, recorder: &Recorder, urls: &[String]) -> Result<()> {
        self.stop.send_replace(true);
        let room: RoomName = ROOM.parse()?;
        let author = &user(recorder, urls, AUTHOR, &room)?;
        let newcomer = &user(recorder, urls, "newcomer", &room)?;
        let sent: Vec<Sent> = self.sender.await.context("the sender of files panicked")?;
        author.client.grant(&author.room, NewGrant::to(newcomer.name.clone()).since(Since::Now)).await?;
        for (id, content) in sent {
            let stored = download(author, id).await.with_context(|| format!("cannot download file {id}"))?;
            ensure!(stored == content, "file {id} has other bytes than were sent");
            match download(newcomer, id).await {
                Ok(_) => newcomer
                    .record(ChatEvent::DownloadedEarlierFile { user: newcomer.name.clone(), file: id }),
                Err(error) if error.code() == Some(ErrorCode::NotFound) => {}
                Err(error) => {
                    return Err(error).context(format!("cannot ask for file {id} with a later grant"));
                }
            }
        }
        Ok(())
    }
}

async fn send(author: &User, rng: &mut StdRng) -> Result<Sent, Error> {
    let size: usize = rng.random_range(0..=FILE_BYTES_MAX);
    let content: Vec<u8> = (0..size).map(|_| rng.random()).collect();
    let mut files = [NewFile::from_bytes("random.bin", content.clone())];
    let draft = Draft::message(Data::json_string("a file"));
    author.open().publish_with_files(MessageId::generate(), draft, &mut files).await?;
    Ok((files[0].attachment().id, content))
}

async fn download(user: &User, id: FileId) -> Result<Vec<u8>, Error> {
    let mut download = user.client.download(&user.room, id).await?;
    let mut content: Vec<u8> = Vec::new();
    while let Some(chunk) = download.next_chunk().await? {
        content.extend_from_slice(&chunk);
    }
    Ok(content)
}
