//! Exporting and importing rooms. The client passes the bytes on without reading them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{Stream, StreamExt, stream};
use reqwest::header::CONTENT_TYPE;
use reqwest::{Body, Method};
use roomkeeper_types::{LifeId, RoomName};
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use tokio::time::timeout;

use crate::rest::{Purpose, at, json, late, unreachable};
use crate::{Client, Error, Route};

/// How long a transfer may make no progress. Longer than a node waits for an owner, or for the sender of an import.
const STALL_MAX: Duration = Duration::from_secs(120);

/// A room that was imported.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Imported {
    /// Its name.
    pub room: RoomName,
    /// Its life, which is new unless the file was appended.
    pub life: LifeId,
    /// The messages of the export. The room's retention may trim some at once. After an append, the new ones.
    pub messages: u64,
    /// The messages that an append has skipped, because the room had them.
    #[serde(default)]
    pub known: u64,
    /// How many changes of grants an append has made.
    #[serde(default)]
    pub changed_grants: u64,
    /// The access and the limits of retention that the cluster's settings have given it in place of the export's.
    #[serde(default)]
    pub changed_options: roomkeeper_protocol::RoomOptions,
    /// How many lines of the export were not stored as they are, by their kind. `expired` counts the messages that are too old for the
    /// room's retention.
    #[serde(default)]
    pub left_out: BTreeMap<String, u64>,
    /// Whether the removals since the export were applied. False only while a node runs an earlier release.
    #[serde(default)]
    pub kept_removals: bool,
    /// The export's first line whose message is older than the one before it. Jumps to a date may miss messages in such a room.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unsorted_line: Option<u64>,
}

/// The grants that an imported room gets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum GrantSource {
    /// The grants that the exported room has now. If it is deleted, the export's grants without those that the room revoked.
    Current,
    /// The export's.
    Saved,
}

impl Client {
    /// The export of a room, as JSON Lines in pieces of any size. It is complete if the stream ends without an error. Requires the
    /// role `admin` and the action `history`.
    ///
    /// # Errors
    /// `not_found`, `forbidden`; [`Error::Deadline`].
    pub async fn export_room(
        &self,
        room: &RoomName,
    ) -> Result<impl Stream<Item = Result<Bytes, Error>> + Send + use<>, Error> {
        let path = &format!("/v1/rooms/{}/export", room.in_path());
        let open = |base, _| -> futures::future::BoxFuture<'_, _> {
            Box::pin(async move {
                let url = at(&base, path, &[("route", Route::Proxy.name().to_owned())]);
                let request = self.http.get(url.clone());
                let response = self.respond(&url, request, tokio::time::sleep(STALL_MAX)).await?;
                Ok((url, response))
            })
        };
        Ok(stream::try_unfold(
            self.until_answered(Purpose::Read, open).await?,
            async |(url, mut response)| {
                let chunk = timeout(STALL_MAX, response.chunk()).await.map_err(|_| late(&url))?;
                let chunk = chunk.map_err(|error| unreachable(&url, error).into_unknown())?;
                Ok(chunk.map(|chunk| (chunk, (url, response))))
            },
        ))
    }

    /// Creates a room from an export, all of it or nothing. With `replace`, it takes the place of an existing room. Requires the
    /// role `admin` and the action `create`, and `delete` to replace.
    ///
    /// Without `grants`, a copy under a new name gets the saved ones, and any other room the current ones.
    ///
    /// # Errors
    /// `already_exists`, `forbidden`; `bad_request` names the export's line. Nothing is retried, since `export` is read once.
    pub async fn import_room(
        &self,
        room: &RoomName,
        export: impl Stream<Item = std::io::Result<Bytes>> + Send + 'static,
        replace: bool,
        grants: Option<GrantSource>,
    ) -> Result<Imported, Error> {
        self.send_export(room, export, ("replace", replace), grants).await
    }

    /// Adds what a live room lacks of a file in the format of exports, or creates the room. It is safe to repeat, and a failed call may
    /// have added a part. Requires the role `admin` and the actions `create` and `manage`.
    ///
    /// Without `grants`, a file from another system decides the room's members and description.
    ///
    /// # Errors
    /// As [`Client::import_room`]; `conflict`: the file is of a private room, and the room is open.
    pub async fn append_to_room(
        &self,
        room: &RoomName,
        export: impl Stream<Item = std::io::Result<Bytes>> + Send + 'static,
        grants: Option<GrantSource>,
    ) -> Result<Imported, Error> {
        self.send_export(room, export, ("append", true), grants).await
    }

    async fn send_export(
        &self,
        room: &RoomName,
        export: impl Stream<Item = std::io::Result<Bytes>> + Send + 'static,
        (mode, is_set): (&'static str, bool),
        grants: Option<GrantSource>,
    ) -> Result<Imported, Error> {
        let mut query = vec![(mode, is_set.to_string())];
        query.extend(grants.map(|grants| match grants {
            GrantSource::Current => ("grants", "current".to_owned()),
            GrantSource::Saved => ("grants", "saved".to_owned()),
        }));
        let path = format!("/v1/rooms/{}/import", room.in_path());
        let url = at(&self.live_seed().await?, &path, &query);
        let progress = Arc::new(Notify::new());
        let sent = progress.clone();
        let body = Body::wrap_stream(export.inspect(move |_| sent.notify_one()));
        let request =
            self.http.request(Method::POST, url.clone()).header(CONTENT_TYPE, "application/x-ndjson");
        let stalled = async { while timeout(STALL_MAX, progress.notified()).await.is_ok() {} };
        let response = self.respond(&url, request.body(body), stalled).await.map_err(Error::into_unknown)?;
        json(&url, &self.read_body(&url, response).await.map_err(Error::into_unknown)?)
    }
}
