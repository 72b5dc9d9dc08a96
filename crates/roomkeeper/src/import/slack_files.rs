//! Fetches the files of a Slack export. An export can name any address, so only one origin is asked, and no redirect is followed.
//!
//! The addresses have a token, which no message may show.

use std::io::{self, Write};
use std::time::Duration;

use reqwest::header::CONTENT_TYPE;
use reqwest::{StatusCode, Url, redirect};
use roomkeeper_client::types::{Direction, MessageId, RoomName, Start};
use roomkeeper_client::{Client, PageQuery, Roots};
use roomkeeper_slack::{Fetched, FileSource};
use tokio::runtime::Handle;

/// Slack's limit for one file.
const FILE_BYTES_MAX: usize = 1 << 30;
/// How long a download may make no progress.
const STALL_MAX: Duration = Duration::from_secs(60);
/// Attempts at one file. The pause before each grows by two seconds.
const ATTEMPTS: u64 = 4;

#[derive(Clone)]
pub(super) struct Downloads {
    http: reqwest::Client,
    origin: Url,
}

impl Downloads {
    pub(super) fn new(origin: &Url) -> reqwest::Result<Self> {
        let http = crate::cli::http(&Roots::default()).redirect(redirect::Policy::none());
        Ok(Self {
            http: http.connect_timeout(STALL_MAX).read_timeout(STALL_MAX).build()?,
            origin: origin.clone(),
        })
    }

    async fn fetch(&self, url: &str, media_type: &str) -> io::Result<Fetched> {
        let Some(url) = Url::parse(url).ok().filter(|url| url.origin() == self.origin.origin()) else {
            return Ok(Fetched::Unavailable(format!("it is not at {}", self.origin)));
        };
        for attempt in 1..ATTEMPTS {
            match self.attempt(&url, media_type).await {
                Err(_) => tokio::time::sleep(Duration::from_secs(2 * attempt)).await,
                fetched => return fetched,
            }
        }
        self.attempt(&url, media_type).await
    }

    async fn attempt(&self, url: &Url, media_type: &str) -> io::Result<Fetched> {
        let failed = |error: reqwest::Error| {
            io::Error::other(format!(
                "cannot fetch a file from {}: {:#}",
                self.origin,
                anyhow::Error::new(error.without_url())
            ))
        };
        let mut response = self.http.get(url.clone()).send().await.map_err(failed)?;
        let status = response.status();
        if status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS {
            return Err(io::Error::other(format!("cannot fetch a file from {}: {status}", self.origin)));
        }
        let is_page =
            response.headers().get(CONTENT_TYPE).is_some_and(|it| it.as_bytes().starts_with(b"text/html"));
        if status != StatusCode::OK || (is_page && media_type != "text/html") {
            let answer = if status == StatusCode::OK { "a web page".to_owned() } else { status.to_string() };
            return Ok(Fetched::Unavailable(format!(
                "Slack answers with {answer}: the file is deleted, or the export's token is revoked"
            )));
        }
        let (mut file, mut size) = (tempfile::tempfile()?, 0);
        while let Some(chunk) = response.chunk().await.map_err(failed)? {
            size += chunk.len();
            if size > FILE_BYTES_MAX {
                return Ok(Fetched::Unavailable("it has more than 1 GiB".to_owned()));
            }
            file.write_all(&chunk)?;
        }
        Ok(Fetched::Bytes(file))
    }
}

/// Fetches the files of the messages that one room lacks. Use it outside of the runtime's threads.
pub(super) struct RoomDownloads {
    downloads: Downloads,
    client: Client,
    room: RoomName,
    runtime: Handle,
}

impl RoomDownloads {
    pub(super) fn new(downloads: Downloads, client: Client, room: RoomName) -> Self {
        Self { downloads, client, room, runtime: Handle::current() }
    }

    /// After any failure the file is fetched, and the append skips it if it was not needed.
    async fn has_message(&self, id: MessageId) -> bool {
        let mut query = PageQuery::new(Start::Id(id), Direction::Forward);
        query.limit = 1;
        self.client.page(&self.room, query).await.is_ok()
    }
}

impl FileSource for RoomDownloads {
    fn fetch(&self, message: MessageId, url: &str, media_type: &str) -> io::Result<Fetched> {
        self.runtime.block_on(async {
            if self.has_message(message).await {
                return Ok(Fetched::Unneeded);
            }
            self.downloads.fetch(url, media_type).await
        })
    }
}

/// Counts the files in a dry run.
pub(super) struct NoDownloads;

impl FileSource for NoDownloads {
    fn fetch(&self, _: MessageId, _: &str, _: &str) -> io::Result<Fetched> {
        Ok(Fetched::Unneeded)
    }
}
