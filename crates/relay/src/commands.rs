//! Commands that a node sends by itself, in their HTTP form.

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use roomkeeper_auth::{Behalf, Identity};
use roomkeeper_cluster::Owner;
use roomkeeper_protocol::{
    Command, CommandKind, Error, ErrorCode, Publish, Reply, Rooms, Unread, decode_error_json,
    decode_reply_json, encode_command_json,
};
use roomkeeper_types::{ItemKind, RefusalCause, RoomName, ShardId};
use tokio::time::{Instant, timeout_at};

use crate::outcome::{Relayed, read, unanswered};
use crate::peers::{CAUSE_HEADER, Forwarded, Peers, USER_HEADER};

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
        self.reply(to, CommandKind::Publish, &request, deadline).await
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
        let (head, body) = self.send(to, &request, deadline).await?.into_parts();
        let body = timeout_at(deadline, read(body, REPLY_BYTES)).await.map_err(unanswered)??;
        match head.status {
            StatusCode::OK => serde_json::from_slice(&body).map(Ok).map_err(unanswered),
            _ => decode_error_json(&body).map(Err).map_err(unanswered),
        }
    }

    /// Has the owner of `shards` list their rooms for `reader`.
    ///
    /// # Errors
    /// As [`Peers::send`].
    pub async fn list(
        &self,
        to: &Owner,
        (shards, reader): (&[ShardId], &Identity),
        query: &Rooms,
        deadline: Instant,
    ) -> Relayed<Result<Reply, Failure>> {
        let mut headers = HeaderMap::new();
        // Used if the other node cannot verify the relay header.
        if let Ok(user) = HeaderValue::from_str(reader.user().as_str()) {
            headers.insert(USER_HEADER, user);
        }
        let (path, behalf) = (list_path(shards, query), Behalf::Of(reader.clone().without_end()));
        let request = Forwarded { method: Method::GET, path, headers, body: Bytes::new(), behalf };
        self.reply(to, CommandKind::Rooms, &request, deadline).await
    }

    /// Has the owner of `shards` count badges in their rooms for `asker`.
    ///
    /// # Errors
    /// As [`Peers::send`].
    pub async fn unread(
        &self,
        to: &Owner,
        (shards, asker): (&[ShardId], &Identity),
        query: &Unread,
        deadline: Instant,
    ) -> Relayed<Result<Reply, Failure>> {
        let shards: Vec<String> = shards.iter().map(|shard| shard.0.to_string()).collect();
        let request = Forwarded {
            method: Method::POST,
            path: format!("/v1/unread?shards={}", shards.join(",")),
            headers: HeaderMap::new(),
            body: encode_command_json(&Command::Unread(query.clone())),
            behalf: Behalf::Of(asker.clone().without_end()),
        };
        self.reply(to, CommandKind::Unread, &request, deadline).await
    }

    async fn reply(
        &self,
        to: &Owner,
        kind: CommandKind,
        request: &Forwarded,
        deadline: Instant,
    ) -> Relayed<Result<Reply, Failure>> {
        let (head, body) = self.send(to, request, deadline).await?.into_parts();
        let body = timeout_at(deadline, read(body, REPLY_BYTES)).await.map_err(unanswered)??;
        if head.status == StatusCode::OK {
            return decode_reply_json(kind, &body).map(Ok).map_err(unanswered);
        }
        let error = decode_error_json(&body).map_err(unanswered)?;
        let has_app_failed = head.headers.get(CAUSE_HEADER).is_some_and(|cause| cause == APP_FAILED);
        Ok(Err(Failure { error, cause: has_app_failed.then_some(RefusalCause::AppFailed) }))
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

fn list_path(shards: &[ShardId], query: &Rooms) -> String {
    let shards: Vec<_> = shards.iter().map(|shard| shard.0.to_string()).collect();
    let number = |number: Option<u32>| number.map(|number| number.to_string());
    let flag = |is_set: bool| is_set.then(|| "true".to_owned());
    let parameters = [
        ("shards", Some(shards.join(","))),
        ("prefix", query.prefix.clone()),
        ("after", query.after.clone()),
        ("limit", number(query.limit)),
        ("page", number(query.page)),
        ("granted", flag(query.granted)),
        ("consumer", query.consumer.as_ref().map(ToString::to_string)),
        ("last", flag(query.last)),
    ];
    let given = parameters.into_iter().filter_map(|(name, value)| Some((name, value?)));
    format!("/v1/rooms?{}", form_urlencoded::Serializer::new(String::new()).extend_pairs(given).finish())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn path_of_a_list_names_shards_and_encodes_texts() {
        let query = Rooms { prefix: Some("a+b:&".into()), limit: Some(7), page: Some(0), ..Rooms::default() };
        let path = list_path(&[ShardId(1), ShardId(12)], &query);
        assert_eq!(path, "/v1/rooms?shards=1%2C12&prefix=a%2Bb%3A%26&limit=7&page=0");
        let query = Rooms { granted: true, consumer: "a&b".parse().ok(), last: true, ..Rooms::default() };
        let path = list_path(&[ShardId(1)], &query);
        assert_eq!(path, "/v1/rooms?shards=1&granted=true&consumer=a%26b&last=true");
    }

    #[test]
    fn path_of_a_publish_names_the_kind_of_its_items() {
        let path = |kind| publish_path(&"a".parse().unwrap(), kind);
        assert_eq!(path(ItemKind::Message), "/v1/rooms/a/messages");
        assert_eq!(path(ItemKind::Edit), "/v1/rooms/a/edit");
        assert_eq!(path(ItemKind::Redaction), "/v1/rooms/a/redact");
    }
}
