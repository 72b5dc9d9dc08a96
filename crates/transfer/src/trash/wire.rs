//! Requests to a shard's owner, and its answers. Both are JSON. The crate `cluster` carries them.

use std::ops::Range;

use bytes::Bytes;
use roomkeeper_cluster::read_only;
use roomkeeper_limits::customers::counted_bytes;
use roomkeeper_protocol::{Cause, Error};
use roomkeeper_room::trash::TrashedRoom;
use roomkeeper_types::{LifeId, RoomName, ShardId, Timestamp, UserId};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Request {
    pub(super) shard: ShardId,
    pub(super) operation: Operation,
}

/// Each names the type of its answer, which is sent as a `Result` with a [`TrashError`].
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Operation {
    /// A list of [`DeletedRoom`]s.
    List { prefix: String, after: Option<(RoomName, LifeId)>, limit: usize },
    /// For each prefix, the bytes of its rooms.
    Measure(Vec<String>),
    /// The [`Ages`](super::oldest::Ages) of the rooms with this prefix that were deleted in `span`, without those that are being undeleted.
    Ages { prefix: String, span: Range<u64>, step_ms: u64 },
    /// [`Progress`].
    Undelete { life: LifeId, name: Option<RoomName>, by: UserId },
    /// The room's name. Refused unless the room is in the trash.
    Purge(LifeId),
    /// [`Evicted`]. Spares the rooms that are being undeleted.
    EvictBefore { prefix: String, before: Timestamp, after: Option<(RoomName, LifeId)> },
}

/// A room in the trash.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct DeletedRoom {
    /// The name that it had.
    pub room: RoomName,
    /// The life that ended. It tells rooms of one name apart.
    pub life: LifeId,
    /// When it was deleted.
    pub deleted: Timestamp,
    /// When it is purged at the latest.
    pub expires: Timestamp,
    /// Its kept items.
    pub messages: u64,
    /// Its size, as the limits of customers count it.
    pub bytes: u64,
}

impl From<TrashedRoom> for DeletedRoom {
    fn from(TrashedRoom { life, trashed, row }: TrashedRoom) -> Self {
        Self {
            bytes: counted_bytes(row.stored_bytes(), row.messages),
            room: row.name,
            life,
            deleted: trashed.deleted,
            expires: trashed.expires,
            messages: row.messages,
        }
    }
}

/// One page of an [`Operation::EvictBefore`].
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Evicted {
    /// The rooms that it has purged.
    pub(super) lives: Vec<LifeId>,
    /// The `after` of the next page, unless this one is the last.
    pub(super) next: Option<(RoomName, LifeId)>,
}

/// How far an undelete is.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Progress {
    /// The room is being searched or copied.
    Running {
        /// Whether this request began that.
        is_new: bool,
    },
    /// The room is back.
    Done(Undeleted),
}

/// A room that is back.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Undeleted {
    /// Its name.
    pub room: RoomName,
    /// Its life, which is new if it is a copy.
    pub life: LifeId,
    /// Its items.
    pub messages: u64,
}

/// Why a request about the trash failed.
#[derive(Debug, Clone, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
pub enum TrashError {
    /// The shard's owner has refused it.
    #[error("{0}")]
    Refused(String),
    /// It may have been carried out. A retry may succeed.
    #[error("{0}")]
    Unavailable(String),
}

impl TrashError {
    pub(super) fn missing(life: LifeId) -> Self {
        Self::Refused(format!(
            "no deleted room has the life {life}: it was purged or undeleted. `roomkeeper room deleted` lists those that are kept"
        ))
    }

    /// Like all reasons, it must not name the room, because the audit log records it.
    pub(super) fn name_taken() -> Self {
        let reason = "another room has that name now, and the deleted one is still kept: delete the other room first, or undelete under another name";
        Self::Refused(reason.to_owned())
    }

    pub(super) fn not_undeleted(reason: &str) -> Self {
        Self::Refused(format!("the room was not undeleted: {reason}"))
    }
}

impl From<Error> for TrashError {
    fn from(error: Error) -> Self {
        if error.cause == Some(Cause::ReadOnly) {
            return Self::Refused(read_only::NOTICE.to_owned());
        }
        Self::Unavailable(error.message)
    }
}

pub(super) fn encode(message: &impl Serialize) -> Bytes {
    serde_json::to_vec(message).expect("these messages have no fallible fields").into()
}

pub(super) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, TrashError> {
    serde_json::from_slice(bytes)
        .map_err(|error| TrashError::Refused(format!("a node's message is unreadable: {error}")))
}
