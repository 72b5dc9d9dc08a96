//! Names direct conversations. Stored rooms depend on every detail: `clients/direct-names.json` has examples.
//!
//! A name ends with an HMAC of the two users, so that nobody can tell who talks to whom, or create their room first. Its key is the
//! `secret` in the `meta` of the caller's own room `~BACKEND:direct`.

use std::sync::Arc;

use axum::body::{Body, to_bytes};
use bytes::Bytes;
use http::{HeaderMap, Method};
use ring::hmac;
use roomkeeper_auth::{Action, Behalf, Identity};
use roomkeeper_host::{Deadline, Owner};
use roomkeeper_owner::{Call, LocalRoom, Rooms, SingleCommand};
use roomkeeper_protocol::{
    Command, Conversation, Create, Error, ErrorCode, decode_error_json, encode_command_json,
};
use roomkeeper_relay::{Failure, Forwarded, RelayError, Relayed};
use roomkeeper_types::{RoomName, UserId};
use serde::Deserialize;
use serde_json::json;
use tokio::time::Instant;

/// The length of a pair's hash.
pub(super) const HASH_DIGITS: usize = 32;
/// Longest answer of the secret's owner.
const ANSWER_BYTES_MAX: usize = 64 << 10;

/// The end of the name of two users' conversation, whatever their order.
pub(super) fn hash(secret: &str, (user, other): (&UserId, &UserId)) -> String {
    let mut pair = [user.as_str(), other.as_str()];
    pair.sort_unstable();
    let key = hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes());
    hex(&hmac::sign(&key, pair.join("\n").as_bytes()).as_ref()[..HASH_DIGITS / 2])
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Reads the caller's secret, which the first call creates. A cached one could be wrong after a restore.
///
/// # Errors
/// `conflict`: the room has no secret; `bad_request`: the caller's name is too long for a room; `unavailable`, …
pub(super) async fn secret(rooms: &Arc<Rooms>, identity: &Identity) -> Result<String, Error> {
    let name: RoomName =
        format!("{}direct", RoomName::private_prefix(identity.user())).parse().map_err(|error| {
            Error::bad_request(format!(
                "the caller's name does not fit into that of its room for the secret: {error}"
            ))
        })?;
    let deadline = Deadline::of_command(&rooms.config(), Instant::now());
    let room = SecretRoom { rooms, identity, name, deadline };
    let secret = match room.read().await {
        Err(error) if error.code == ErrorCode::NotFound => {
            room.create().await?;
            // Another call may have been first.
            room.read().await?
        }
        read => read?,
    };
    secret.ok_or_else(|| {
        let why = format!("the room {} lacks the secret that names direct conversations", room.name);
        Error::new(ErrorCode::Conflict, why)
    })
}

/// The room that holds a caller's secret. Any node may own it.
struct SecretRoom<'a> {
    rooms: &'a Arc<Rooms>,
    identity: &'a Identity,
    name: RoomName,
    deadline: Deadline,
}

#[derive(Deserialize)]
struct Described {
    meta: Meta,
}

#[derive(Deserialize)]
struct Meta {
    secret: String,
}

impl SecretRoom<'_> {
    /// `None`: its `meta` has no secret.
    async fn read(&self) -> Result<Option<String>, Error> {
        let local = |room: LocalRoom, _| async move {
            let (_, meta) = room.visible_with_meta(self.identity, &[Action::History], None).await?;
            Ok::<_, Error>(Ok(meta.and_then(|meta| serde_json::from_str::<Meta>(meta.get()).ok())))
        };
        let remote = |owner, _| async move {
            let answer = self.ask(owner, Method::GET, Bytes::new()).await?;
            Ok(answer.map(|body| serde_json::from_slice::<Described>(&body).ok().map(|room| room.meta)))
        };
        let call = Call { is_read: true, user: Some(self.identity.user()), ..self.call() };
        let meta =
            self.rooms.call(call, local, remote).await.map_err(|error| Failure::from(error).error)??;
        Ok(meta.map(|meta| meta.secret))
    }

    async fn create(&self) -> Result<(), Error> {
        let meta = json!({ "secret": hex(&rand::random::<[u8; 32]>()) }).to_string();
        let conversation = Box::new(Conversation { meta: Some(meta.into()), ..Conversation::default() });
        let create = Command::Create(Create { conversation, if_missing: true, ..Create::default() });
        let create = &SingleCommand::accept(self.rooms, self.identity.clone(), create, Some(&self.name))?;
        let local =
            |room, _| async move { create.run(room, None, self.deadline.reply).await.map(|_| Ok(())) };
        let remote = |owner, _| async move {
            Ok(self.ask(owner, Method::PUT, encode_command_json(create.command())).await?.map(drop))
        };
        self.rooms.call(self.call(), local, remote).await.map_err(|error| Failure::from(error).error)?
    }

    fn call(&self) -> Call<'_> {
        Call { is_repeatable: true, ..Call::new(&self.name, self.deadline) }
    }

    /// Sends a request for the room to its owner, and returns the body of a success.
    async fn ask(&self, owner: Owner, method: Method, body: Bytes) -> Relayed<Result<Bytes, Error>> {
        let path = format!("/v1/rooms/{}", self.name.in_path());
        let behalf = Behalf::Of(self.identity.clone());
        let request = Forwarded { method, path, headers: HeaderMap::new(), body, behalf };
        let (head, body) = self.rooms.peers().send(&owner, &request, self.deadline.reply).await?.into_parts();
        let body = to_bytes(Body::new(body), ANSWER_BYTES_MAX).await;
        let body = body.map_err(|error| RelayError::Unanswered(error.to_string()))?;
        if head.status.is_success() {
            return Ok(Ok(body));
        }
        decode_error_json(&body).map(Err).map_err(|error| RelayError::Unanswered(error.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[derive(Deserialize)]
    struct Examples {
        secret: String,
        rooms: BTreeMap<String, (UserId, UserId)>,
    }

    #[test]
    fn names_are_those_of_the_stored_conversations() {
        let text = include_str!("../../../../clients/direct-names.json");
        let Examples { secret, rooms } = serde_json::from_str(text).unwrap();
        assert!(!rooms.is_empty());
        for (room, (user, other)) in rooms {
            for pair in [(&user, &other), (&other, &user)] {
                assert_eq!(format!("dm:{}", hash(&secret, pair)), room);
            }
        }
    }
}
