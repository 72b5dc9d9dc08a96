//! The progress of a replica that catches up, as its leader reports it to operators.

use serde::{Deserialize, Serialize};

use crate::{NodeId, ShardId};

/// A leader's transfer of a snapshot, or of a backlog of entries, to one replica.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transfer {
    /// The shard, or `None` for meta.
    pub shard: Option<ShardId>,
    /// The leader's node.
    pub from: NodeId,
    /// The replica's node.
    pub to: NodeId,
    /// The current step.
    pub phase: TransferPhase,
    /// Bytes of the snapshot that have arrived.
    pub sent_bytes: u64,
    /// The size of the snapshot. Zero unless one is being sent or installed.
    pub total_bytes: u64,
    /// Entries of the leader's log that the replica lacks.
    pub entries_behind: u64,
    /// The time since the replica began to catch up with this leader.
    pub elapsed_ms: u64,
    /// Why the transfer will not finish, unless something changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub obstacle: Option<TransferObstacle>,
}

/// The steps of a [`Transfer`], in order. A replica that needs no snapshot has only the last one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TransferPhase {
    /// The snapshot waits for other snapshots to the same node, or for its next attempt.
    #[default]
    Queued,
    /// The leader writes its rows to files.
    Exporting,
    /// The files travel.
    Sending,
    /// The replica verifies the files, and replaces its rows.
    Installing,
    /// The replica receives entries.
    Replaying,
}

/// Why a [`Transfer`] does not finish.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TransferObstacle {
    /// The leader's disk has no space for the snapshot's files.
    NoSpace,
    /// The replica has accepted nothing for a minute.
    Stalled,
    /// Two snapshots have not brought the replica up to date.
    Repeating,
    /// For a minute, the log has grown faster than the replica received it.
    TooSlow,
}
