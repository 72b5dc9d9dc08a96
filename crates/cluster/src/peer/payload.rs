//! The values that [requests and answers](super::message) carry. The order of fields and variants is part of the format.

use roomkeeper_auth::{Revocation, Subject};
use roomkeeper_consensus::{DurablePosition, GroupId, Members};
pub(crate) use roomkeeper_datadir::RememberedPositions;
use roomkeeper_meta::ProofKey;
pub(crate) use roomkeeper_protocol::admin::NodeVersion as Version;
use roomkeeper_types::{ClusterId, Epoch, LifeId, LogPosition, NodeId, ReplicaId, RoomName, ShardId};
use serde::{Deserialize, Serialize};

/// What an operator wants of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Operation {
    /// It is to hold nothing: its shards move to other nodes, a few at a time, and it does not vote in meta.
    Drain {
        /// The node.
        node: NodeId,
        /// Proceed even if the other nodes are too few to hold all copies of its shards.
        force: bool,
    },
    /// It may hold shards again.
    Undrain(NodeId),
    /// It never comes back. Unless forced, it must have been drained.
    Remove {
        /// The node.
        node: NodeId,
        /// Give up what it still holds: other nodes must have it, too.
        force: bool,
        /// Even if there are fewer nodes than `cluster.replicas` then, so that shards lose voters.
        fewer_copies: bool,
    },
    /// Shards have lost the majority of their voters for good, and go on from the copies of these replicas. What only the
    /// lost voters had is gone.
    Recover(Vec<ReplicaId>),
    /// The tokens of sessions are sealed with a new key.
    RotateSessionKey {
        /// End the sessions that exist. Otherwise they go on with the keys before.
        ends_sessions: bool,
    },
    /// Tokens are not valid any more.
    Revoke {
        /// Which ones.
        revocation: Revocation,
        /// Only a leader of format 2 reads it: without, it refuses the first revocation while a node is silent.
        force: bool,
    },
    /// They are valid again, unless they have expired.
    Unrevoke(Subject),
    /// Checkpoints of rooms with proofs are signed with a new key.
    NewProofKey {
        /// The new one. Ordered twice, it is added once.
        key: ProofKey,
        /// `true`: there must be a key, which goes on signing beside this one. `false`: this is the first, and is dropped if there is one.
        replaces: bool,
    },
    /// The cluster switches to a newer format. `Node::finish_upgrade` checks first that every node reads it.
    Upgrade {
        /// The format's number.
        format: u32,
        /// The nodes with lower ids were checked.
        next_node: NodeId,
    },
}

/// A question for the owner of a name's hash shard: which shard holds the room of this name, or would hold it?
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LocateRequest {
    pub(crate) room: RoomName,
    /// Places the name on a shard with little load if it has no place yet.
    pub(crate) place: bool,
}

/// "I suspect this node, which led these groups; what do you say?"
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Accusation {
    pub(crate) suspect: NodeId,
    pub(crate) groups: Vec<GroupId>,
}

/// A replica's view of a group that may have no leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Standing {
    pub(crate) replica: ReplicaId,
    pub(crate) epoch: Epoch,
    /// The last entry of its log.
    pub(crate) last: Option<LogPosition>,
    /// The leader of its epoch, unless that node seems to have failed. A restarted follower still names its former leader.
    pub(crate) leader: Option<NodeId>,
    /// Whether it may lead.
    pub(crate) is_fit: bool,
    /// Whether placement wants it to lead, and its node has the CPU and the space for that.
    pub(crate) is_preferred: bool,
}

/// The members of a group according to one log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LoggedMembers {
    /// The last entry of that log.
    pub(crate) log_end: Option<LogPosition>,
    pub(crate) members: Members,
}

/// One node's answer to what it has.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Found {
    /// Its replicas whose rows can be read.
    pub(crate) copies: Vec<ShardCopy>,
    /// What it remembers of other nodes' replicas.
    pub(crate) remembered: Vec<(ReplicaId, DurablePosition)>,
}

/// What a node has of a shard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardCopy {
    /// The node.
    pub node: NodeId,
    /// The replica.
    pub replica: ReplicaId,
    /// The last entry that it has.
    pub last: Option<LogPosition>,
    /// It is less than it was, or its log is unreadable.
    pub quarantined: bool,
}

/// Whom clients meet at a URL.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum UrlCheck {
    /// A node's client port.
    Node(NodeInfo),
    /// Keeps a number that no release sends.
    Proxy,
    /// Something else, or nothing; in words.
    Other(String),
}

/// Who answers at a client port: part of what `GET /healthz` says.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NodeInfo {
    pub(crate) process: String,
    /// `None` while it joins or founds its cluster, and so is `node`.
    pub(crate) cluster: Option<ClusterId>,
    pub(crate) node: Option<NodeId>,
}

/// What a room stores.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoomSize {
    /// The room.
    pub room: RoomName,
    /// The shard that holds it.
    pub shard: ShardId,
    /// Messages kept.
    pub messages: u64,
    /// Bytes on the disk: their data, embedded files and uploads, and the rows of the room's app.
    pub bytes: u64,
}

/// The largest rooms in a part of the cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LargestRooms {
    /// The largest first, then by name.
    pub rooms: Vec<RoomSize>,
    /// Why rooms are missing: one line for each shard that could not be read.
    pub errors: Vec<String>,
    /// Where the next part begins, unless this is the last one. Lives sort by their shard first.
    pub next: Option<LifeId>,
}
