//! Proofs of what is in a room, for rooms that were created with them.

use roomkeeper_types::{LifeId, Offset, RoomName};
use serde::Deserialize;

use crate::rest::unreadable;
use crate::{Client, Error};

/// A message and the proof that it is in its room's log.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct Proven {
    /// The message's offset.
    pub offset: Offset,
    /// The message as it was hashed, one line of JSON; `None`: it was trimmed or redacted.
    pub message: Option<String>,
    /// Hashes of RFC 6962, in base64.
    pub proof: Vec<String>,
}

impl Client {
    /// What the room's log is now: a signed note (C2SP tlog-checkpoint).
    ///
    /// # Errors
    /// `not_found`; `bad_request`: the room has no proofs; [`Error::Deadline`].
    pub async fn checkpoint(&self, room: &RoomName) -> Result<String, Error> {
        let (url, body) = self.get_any(&format!("/v1/rooms/{}/checkpoint", room.in_path()), &[]).await?;
        String::from_utf8(body.into()).map_err(|error| unreadable(&url, error))
    }

    /// Messages from an offset on with their proofs for the checkpoint of this life and size, a page of them. Empty behind the
    /// last one. Without an offset: from the first message that the room keeps.
    ///
    /// # Errors
    /// As [`Client::checkpoint`]; `recreated`.
    pub async fn proofs(
        &self,
        room: &RoomName,
        (life, size): (LifeId, u64),
        from: Option<Offset>,
    ) -> Result<Vec<Proven>, Error> {
        #[derive(Deserialize)]
        struct Page {
            items: Vec<Proven>,
        }
        let mut query =
            vec![("life", life.to_string()), ("size", size.to_string()), ("limit", "250".to_owned())];
        query.extend(from.map(|from| ("from", from.get().to_string())));
        let page: Page = self.get_json(&format!("/v1/rooms/{}/proofs", room.in_path()), &query).await?;
        Ok(page.items)
    }

    /// Proves that a room's log had all that it had at one size, from 1, at a later one too: hashes of RFC 6962 in base64.
    ///
    /// # Errors
    /// As [`Client::proofs`].
    pub async fn consistency(
        &self,
        room: &RoomName,
        life: LifeId,
        (from, to): (u64, u64),
    ) -> Result<Vec<String>, Error> {
        #[derive(Deserialize)]
        struct Consistency {
            proof: Vec<String>,
        }
        let query = [("life", life.to_string()), ("from", from.to_string()), ("to", to.to_string())];
        let found: Consistency =
            self.get_json(&format!("/v1/rooms/{}/consistency", room.in_path()), &query).await?;
        Ok(found.proof)
    }

    /// The public keys of checkpoints, the present one last. None until an operator enables proofs.
    ///
    /// # Errors
    /// [`Error::Deadline`].
    pub async fn proof_keys(&self) -> Result<Vec<String>, Error> {
        #[derive(Deserialize)]
        struct Keys {
            keys: Vec<String>,
        }
        let Keys { keys } = self.get_json("/v1/proof-keys", &[]).await?;
        Ok(keys)
    }
}
