//! The JSON of the service map and of a room's info. Unknown fields are ignored.
//!
//! [`ClusterMap`], [`NodeEntry`] and [`NodeState`] are not the node's own types: they must read the answers of older and newer
//! releases, and a missing `peer` is an empty string here.

use bytes::Bytes;
pub use roomkeeper_protocol::admin::{
    Gap as SurvivalGap, GapKind, NodeLoad, NodeVersion, ReplicaEntry, ShardEntry, ShardMove, ShardUsage,
    Survival,
};
use roomkeeper_types::{Access, ClusterId, Epoch, LifeId, NodeId, Offset, RoomName, ShardId};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;

use crate::protocol::RoomOptions;

/// Nodes and shards, as one node sees them (`GET /v1/cluster`).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterMap {
    /// The cluster.
    pub cluster: ClusterId,
    /// The node that answers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<NodeId>,
    /// The node that leads meta, the group that keeps what the cluster agreed on; `None`: the answering node hears no
    /// majority of it.
    #[serde(default)]
    pub meta_leader: Option<NodeId>,
    /// What is wrong with the node that answers, in words.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// In the order of their ids.
    pub shards: Vec<ShardEntry>,
    /// In the order of their ids.
    pub nodes: Vec<NodeEntry>,
}

/// All that a node says at `GET /v1/cluster`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct NodeReport {
    /// The cluster as it sees it.
    #[serde(flatten)]
    pub map: ClusterMap,
    /// What it runs; `None` if it is of release 0.2 or older, which does not tell.
    #[serde(flatten)]
    pub version: Option<NodeVersion>,
    /// Why it is not ready, if it is not and tells its version.
    pub not_ready: Option<String>,
    /// Whether the cluster serves nothing until more of its initial nodes have joined. Nodes of release 0.6 or older do not tell.
    #[serde(default)]
    pub awaits_nodes: bool,
    /// The replicas that catch up with it.
    #[serde(default)]
    pub transfers: Vec<roomkeeper_types::Transfer>,
    /// The last move of each shard that was placed for load or disk space.
    #[serde(default)]
    pub moves: Vec<ShardMove>,
    /// What the cluster would survive; `None` while it is down, and from nodes of release 0.4 or older.
    #[serde(default)]
    pub survival: Option<Survival>,
    /// Each shard's load and size. Empty for tokens without a role, and from nodes of release 0.6 or older.
    #[serde(default)]
    pub shard_usage: Vec<ShardUsage>,
}

/// A node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeEntry {
    /// Its id.
    pub node: NodeId,
    /// Its client URL.
    pub url: String,
    /// Its peer address.
    #[serde(default)]
    pub peer: String,
    /// Its admin address.
    pub admin: Option<String>,
    /// Its failure domain.
    pub zone: Option<String>,
    /// Share of the load relative to other nodes.
    pub weight: u32,
    /// Its membership state.
    pub state: NodeState,
    /// It votes in meta, the group that keeps what the cluster agreed on.
    pub votes: bool,
    /// Heard from within the last seconds, as the answering node sees it.
    pub alive: bool,
    /// Its load, as last reported to the answering node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub load: Option<NodeLoad>,
}

/// A node's membership state.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeState {
    /// It holds shards.
    #[default]
    Active,
    /// It is being emptied.
    Draining,
    /// It was silent for too long: its replicas are replaced.
    Lost,
    /// A state that this version does not know.
    #[serde(other)]
    Unknown,
}

/// A room (`GET /v1/rooms/{room}`).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RoomInfo {
    /// Its name.
    pub room: RoomName,
    /// Its life: opaque.
    #[serde(default, deserialize_with = "life", skip_serializing_if = "Option::is_none")]
    pub life: Option<LifeId>,
    /// Its owner.
    pub owner: Option<NodeId>,
    /// The owner's epoch.
    pub epoch: Epoch,
    /// First offset kept.
    pub first: Offset,
    /// Offset that the next message will get.
    pub next: Offset,
    /// The shard that holds it.
    pub shard: Option<ShardId>,
    /// Whether it was put there, and its name hashes to another one.
    pub placed: bool,
    /// Messages kept.
    pub messages: Option<u64>,
    /// Bytes of their data.
    pub bytes: Option<u64>,
    /// What it was created with.
    #[serde(with = "OptionsJson")]
    pub options: RoomOptions,
    /// Its replicas.
    pub replicas: Vec<ReplicaLag>,
    /// Its description: the text of a JSON object. Not serialized.
    #[serde(default, deserialize_with = "json_text", skip_serializing)]
    pub meta: Option<Bytes>,
    /// Whether members see how far the others have read. Not serialized.
    #[serde(default, skip_serializing)]
    pub receipts: bool,
}

/// [`RoomOptions`] in an answer, which may have the options of a later release.
#[derive(Serialize, Deserialize)]
#[serde(remote = "RoomOptions")]
pub(crate) struct OptionsJson {
    #[serde(skip_serializing_if = "Option::is_none")]
    retain_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    retain_messages: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    retain_bytes: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    presence: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    max_members: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    proofs: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    access: Option<Access>,
}

/// A room's replica.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaLag {
    /// The node it is on.
    pub node: NodeId,
    /// Entries behind the owner's log, where known.
    pub lag: Option<u64>,
}

/// A node's own copy of a room (`GET /v1/rooms/{room}?replica=local`).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LocalCopy {
    /// The node.
    pub node: NodeId,
    /// Offset that the next message will get here.
    pub next: Offset,
    /// The rolling hash of the room's log, as text: equal hashes at equal `next` are equal logs.
    pub hash: String,
}

/// A life is its text on this wire.
fn life<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<LifeId>, D::Error> {
    let text = Option::<String>::deserialize(deserializer)?;
    text.map(|text| text.parse().map_err(serde::de::Error::custom)).transpose()
}

fn json_text<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Bytes>, D::Error> {
    let value = Option::<Box<RawValue>>::deserialize(deserializer)?;
    Ok(value.map(|value| Bytes::copy_from_slice(value.get().as_bytes())))
}
