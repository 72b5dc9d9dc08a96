//! Commands that a node sends by itself, in their HTTP form.

use bytes::Bytes;
use http::response::Parts;
use http::{HeaderMap, Method, StatusCode};
use roomkeeper_auth::{Behalf, Identity};
use roomkeeper_cluster::Owner;
use roomkeeper_protocol::{
    Command, CommandKind, Error, ErrorCode, Publish, Reply, decode_error_json, decode_reply_json,
    encode_command_json,
};
use roomkeeper_types::{ItemKind, RefusalCause, RoomName};
use tokio::time::{Instant, timeout_at};

use crate::outcome::{Relayed, read, unanswered};
use crate::peers::{CAUSE_HEADER, Forwarded, Peers};

/// The value of [`CAUSE_HEADER`] for [`RefusalCause::AppFailed`], the only cause that another node acts on.
pub const APP_FAILED: &str = "app-failed";
/// Longest reply: a list of rooms, in base64 and with escapes.
pub(crate) const REPLY_BYTES: usize = 16 << 20;

/// A command's error, with the cause if an app's room refused the command.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{error}")]
pub struct Failure {
    /// For the client.
    pub error: Error,
    /// For this node.
    pub cause: Option<RefusalCause>,
}

impl Failure {
    /// Whether a publish ended in a fault of the app or at one of its limits, and not because the app refused it.
    #[must_use]
    pub fn has_app_failed(&self) -> bool {
        self.cause == Some(RefusalCause::AppFailed) || self.error.code == ErrorCode::TooLarge
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self { error, cause: None }
    }
}

impl Peers {
    /// Has the room's owner publish, edit or redact as `identity`.
    ///
    /// # Errors
    /// As [`Peers::send`].
    pub async fn publish(
        &self,
        to: &Owner,
        (room, identity): (&RoomName, &Identity),
        publish: Publish,
        deadline: Instant,
    ) -> Relayed<Result<Reply, Failure>> {
        let request = Forwarded {
            method: Method::POST,
            path: publish_path(room, publish.kind()),
            headers: HeaderMap::new(),
            body: encode_command_json(&Command::Publish(publish)),
            behalf: Behalf::Of(identity.clone()),
        };
        let (head, body) = self.fetch(to, &request, deadline).await?;
        if head.status == StatusCode::OK {
            return decode_reply_json(CommandKind::Publish, &body).map(Ok).map_err(unanswered);
        }
        let error = decode_error_json(&body).map_err(unanswered)?;
        let has_app_failed = head.headers.get(CAUSE_HEADER).is_some_and(|cause| cause == APP_FAILED);
        Ok(Err(Failure { error, cause: has_app_failed.then_some(RefusalCause::AppFailed) }))
    }

    /// Has the room's owner carry out one step of an import that this node has authorised.
    ///
    /// # Errors
    /// As [`Peers::send`].
    pub async fn import_step<T: serde::de::DeserializeOwned>(
        &self,
        to: &Owner,
        (room, identity): (&RoomName, &Identity),
        step: Bytes,
        deadline: Instant,
    ) -> Relayed<Result<T, Error>> {
        let path = format!("/v1/rooms/{}/import", room.in_path());
        // A long import may outlast its token.
        let behalf = Behalf::Of(identity.clone().without_end());
        let request = Forwarded { method: Method::POST, path, headers: HeaderMap::new(), body: step, behalf };
        let (head, body) = self.fetch(to, &request, deadline).await?;
        match head.status {
            StatusCode::OK => serde_json::from_slice(&body).map(Ok).map_err(unanswered),
            _ => decode_error_json(&body).map(Err).map_err(unanswered),
        }
    }

    /// Sends a request, and reads the whole response.
    pub(crate) async fn fetch(
        &self,
        to: &Owner,
        request: &Forwarded,
        deadline: Instant,
    ) -> Relayed<(Parts, Bytes)> {
        let (head, body) = self.send(to, request, deadline).await?.into_parts();
        Ok((head, timeout_at(deadline, read(body, REPLY_BYTES)).await.map_err(unanswered)??))
    }
}

/// The body does not name its items' kind, so the path must.
fn publish_path(room: &RoomName, kind: ItemKind) -> String {
    let route = match kind {
        ItemKind::Edit => "edit",
        ItemKind::Redaction => "redact",
        _ => "messages",
    };
    format!("/v1/rooms/{}/{route}", room.in_path())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn path_of_a_publish_names_the_kind_of_its_items() {
        let path = |kind| publish_path(&"a".parse().unwrap(), kind);
        assert_eq!(path(ItemKind::Message), "/v1/rooms/a/messages");
        assert_eq!(path(ItemKind::Edit), "/v1/rooms/a/edit");
        assert_eq!(path(ItemKind::Redaction), "/v1/rooms/a/redact");
    }
}
