//! One node's part of a search across rooms.

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use roomkeeper_auth::{Behalf, Identity};
use roomkeeper_cluster::Owner;
use roomkeeper_protocol::{Command, Error, Search, decode_error_json, encode_command_json};
use roomkeeper_types::ShardId;
use tokio::time::{Instant, timeout_at};

use crate::commands::REPLY_BYTES;
use crate::outcome::{Relayed, read, unanswered};
use crate::peers::{Forwarded, Peers, USER_HEADER};

impl Peers {
    /// Has the owner of `shards` search their rooms for `reader`, and returns the body of its reply.
    ///
    /// # Errors
    /// As [`Peers::send`].
    pub async fn search(
        &self,
        to: &Owner,
        (shards, reader): (&[ShardId], &Identity),
        search: &Search,
        deadline: Instant,
    ) -> Relayed<Result<Bytes, Error>> {
        let mut headers = HeaderMap::new();
        // Used if the other node cannot verify the relay header.
        if let Ok(user) = HeaderValue::from_str(reader.user().as_str()) {
            headers.insert(USER_HEADER, user);
        }
        let shards: Vec<String> = shards.iter().map(|shard| shard.0.to_string()).collect();
        let request = Forwarded {
            method: Method::POST,
            path: format!("/v1/search?shards={}", shards.join(",")),
            headers,
            body: encode_command_json(&Command::Search(Box::new(search.clone()))),
            behalf: Behalf::Of(reader.clone().without_end()),
        };
        let (head, body) = self.send(to, &request, deadline).await?.into_parts();
        let body = timeout_at(deadline, read(body, REPLY_BYTES)).await.map_err(unanswered)??;
        match head.status {
            StatusCode::OK => Ok(Ok(body)),
            _ => decode_error_json(&body).map(Err).map_err(unanswered),
        }
    }
}
