//! One node's part of a command across rooms.

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use roomkeeper_auth::{Behalf, Identity};
use roomkeeper_cluster::Owner;
use roomkeeper_protocol::{Command, Error, Rooms, decode_error_json, encode_command_json};
use roomkeeper_types::ShardId;
use tokio::time::Instant;

use crate::outcome::{Relayed, unanswered, unsent};
use crate::peers::{Forwarded, Peers, USER_HEADER};

impl Peers {
    /// Has the owner of `shards` run `rooms`, `unread` or `search` in them for `reader`, and returns the body of its reply.
    ///
    /// # Errors
    /// As [`Peers::send`].
    pub async fn ask_shards(
        &self,
        to: &Owner,
        shards: &[ShardId],
        reader: &Identity,
        command: &Command,
        deadline: Instant,
    ) -> Relayed<Result<Bytes, Error>> {
        let mut headers = HeaderMap::new();
        // Used if the other node cannot verify the relay header.
        if let Ok(user) = HeaderValue::from_str(reader.user().as_str()) {
            headers.insert(USER_HEADER, user);
        }
        let shards = shards.iter().map(|shard| shard.0.to_string()).collect::<Vec<_>>().join(",");
        let (method, path) = match command {
            Command::Rooms(query) => (Method::GET, list_path(shards, query)),
            Command::Unread(_) => (Method::POST, format!("/v1/unread?shards={shards}")),
            Command::Search(_) => (Method::POST, format!("/v1/search?shards={shards}")),
            _ => return Err(unsent("the command does not run across rooms")),
        };
        let body = if method == Method::POST { encode_command_json(command) } else { Bytes::new() };
        let behalf = Behalf::Of(reader.clone().without_end());
        let request = Forwarded { method, path, headers, body, behalf };
        let (head, body) = self.fetch(to, &request, deadline).await?;
        match head.status {
            StatusCode::OK => Ok(Ok(body)),
            _ => decode_error_json(&body).map(Err).map_err(unanswered),
        }
    }
}

fn list_path(shards: String, query: &Rooms) -> String {
    let number = |number: Option<u32>| number.map(|number| number.to_string());
    let flag = |is_set: bool| is_set.then(|| "true".to_owned());
    let parameters = [
        ("shards", Some(shards)),
        ("prefix", query.prefix.clone()),
        ("after", query.after.clone()),
        ("limit", number(query.limit)),
        ("page", number(query.page)),
        ("granted", flag(query.granted)),
        ("consumer", query.consumer.as_ref().map(ToString::to_string)),
        ("last", flag(query.last)),
        ("partial", flag(query.partial)),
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
        let path = list_path("1,12".into(), &query);
        assert_eq!(path, "/v1/rooms?shards=1%2C12&prefix=a%2Bb%3A%26&limit=7&page=0");
        let query = Rooms { granted: true, consumer: "a&b".parse().ok(), last: true, ..Rooms::default() };
        let path = list_path("1".into(), &query);
        assert_eq!(path, "/v1/rooms?shards=1&granted=true&consumer=a%26b&last=true");
    }
}
