//! Messages between nodes: a version byte, then postcard. New variants go at the end.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use roomkeeper_auth::Revocations;
use roomkeeper_consensus::versioned::{self, DecodeError};
use roomkeeper_consensus::{DurablePosition, GroupId};
use roomkeeper_detector::VoterReport;
use roomkeeper_meta::{
    AppOrder, CertificateOrder, Format, JoinNonce, Joined, NodeSpec, RecordTable, Refusal,
};
use roomkeeper_types::{
    AppName, AppVersion, ClusterId, Epoch, LifeId, LogPosition, NodeId, ReplicaId, ShardId,
};
use serde::{Deserialize, Serialize};

use crate::peer::payload::{
    Accusation, Found, LargestRooms, LocateRequest, LoggedMembers, Operation, RememberedPositions, Standing,
    UrlCheck, Version,
};
use crate::peer::records::LeaderRecords;
use crate::peer::verification::{HashRequest, Hashed};

const VERSION: u8 = 1;

/// A question to a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Request {
    /// Which cluster, which node? Anybody may ask.
    WhoAreYou,
    /// Let me in. Anybody may ask; the leader of meta decides.
    Join(JoinRequest),
    /// These owners are new.
    Announce(Vec<Fact>),
    /// These are all owners that I know; what do you know better?
    Digest(Vec<Fact>),
    /// An encoded command for the leader of meta.
    Propose(Bytes),
    /// The state of meta with everything committed so far, from its leader.
    FreshState,
    /// A leader is suspected: what do your replicas of its groups say?
    Accuse(Accusation),
    /// The leader in this epoch wants this replica to lead instead.
    TakeOver { group: GroupId, replica: ReplicaId, epoch: Epoch },
    /// An operator's request, for the leader of meta.
    Operate(Operation),
    /// Is this node still of the cluster, and this its replica of meta? Anybody may ask.
    AmIIn { node: NodeId, meta: ReplicaId },
    /// So far are my replicas on disk. Remember it.
    Positions(Vec<(ReplicaId, DurablePosition)>),
    /// What do you remember of these replicas of mine, of meta or else of shards?
    Recall { meta: bool, replicas: Vec<ReplicaId> },
    /// The sender's load: an encoded report with its own version.
    Load(Bytes),
    /// Where is this room? For the owner of the name's hash shard.
    Locate(LocateRequest),
    /// What happened at your node after the event of this number?
    Events { after: u64 },
    /// Which of these replicas do you have, and what do you remember of the others?
    Copies(Vec<ReplicaId>),
    /// Are you the node that has this nonce? Asked at the address that it advertises, before others rely on it.
    AreYou(JoinNonce),
    /// Keeps a number that no release sends.
    Unused,
    /// Who answers at this client URL? Asked by a node that is about to advertise it.
    Visit(String),
    /// Which nodes do you hear, and who leads meta? Anybody may ask, before nodes are given up that are said to be lost.
    Heard,
    /// Keeps the number of a question that only format 2 asked.
    Reads,
    /// Another version of an app is to run. For the leader of meta.
    ChangeApp(AppOrder),
    /// What did apps write at your node after the line of this number? Of one app, or of all.
    AppLines { app: Option<AppName>, after: u64 },
    /// I am this node of this cluster, and advertise this peer address. Do you reach me there, and where are the others?
    /// Anybody may ask.
    Introduce { cluster: ClusterId, node: NodeId, address: String },
    /// See `Reads`.
    ReadsSecrets,
    /// See `Reads`.
    ReadsRevocations,
    /// These are revoked, unless you know better.
    Revoked(Arc<Revocations>),
    /// I know this version of what is revoked. Do you know a newer one?
    RevokedSince(u64),
    /// Something about certificates is to be remembered. For the leader of meta.
    Certify(CertificateOrder),
    /// See `Reads`.
    ReadsCertificates,
    /// Answer when you know of this version of an app, or of a later one.
    AwaitApp { app: AppName, version: AppVersion },
    /// Who are the members of the groups of these replicas of mine?
    Members(Vec<ReplicaId>),
    /// What do you run? Anybody may ask.
    Version,
    /// Which settings do you use?
    Settings,
    /// For the node's `BackupHandler`.
    Backup(Bytes),
    /// What is your report for `doctor`?
    Report,
    /// How far are you with the work that this table's records describe?
    Progress(RecordTable),
    /// For the node's handler of user exports.
    UserExport(Bytes),
    /// Which rooms are the largest in the page that begins at this life? For the owner of its shard.
    LargestRooms { from: LifeId, limit: u16 },
    /// For the node's handler of customers' usage.
    Usage(Bytes),
    /// Do you read the streamed answer of this call? `Done` means yes, and `Later` no.
    Stream { id: [u8; 16], cancels: bool },
    /// I know no leader of these groups: do your replicas?
    Standings(Vec<GroupId>),
    /// A majority knows no leader, so this replica should campaign, if it is still in this epoch. Only follows `Standings`.
    Campaign { group: GroupId, replica: ReplicaId, epoch: Epoch },
    /// Store this app's fence in those of these shards that you own.
    FenceApp { app: AppName, at: LogPosition, shards: BTreeSet<ShardId> },
    /// Hash a range of this replica's rows. From format 7 on.
    HashRows(HashRequest),
    /// This replica is damaged, and a majority is intact: put it into quarantine. From format 7 on.
    ReportDamage { shard: ShardId, replica: ReplicaId, reason: String },
    /// For the node's handler of deleted rooms. From format 7 on.
    Trash(Bytes),
    /// Store the fence of the read-only mode in those of these shards that you own. From format 7 on.
    FenceReadOnly { at: LogPosition, shards: BTreeSet<ShardId> },
    /// Which folders with this prefix do the files from this key on name? For the shard's owner. From format 7 on.
    Folders { shard: ShardId, prefix: String, from: Vec<u8> },
}

/// A node that wants in.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct JoinRequest {
    pub(crate) nonce: JoinNonce,
    pub(crate) format: Format,
    pub(crate) node: NodeSpec,
}

/// Who owned a shard in an epoch. Never changes: an epoch has at most one owner.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Fact {
    pub(crate) shard: ShardId,
    pub(crate) epoch: Epoch,
    pub(crate) owner: NodeId,
}

/// The answer to a [`Request`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Answer {
    /// To `WhoAreYou`.
    Me { cluster: ClusterId, node: NodeId },
    /// To `Join`: what was granted, and where the other nodes are.
    Granted { joined: Joined, peers: Vec<(NodeId, String)> },
    /// To `Join`: never.
    Refused(Refusal),
    /// Another node leads meta, or none does.
    NotLeader { leader: Option<NodeId>, address: Option<String> },
    /// Not now; ask again in a moment.
    Later(String),
    /// To `Announce` and `Digest`: what this node knows better.
    Facts(Vec<Fact>),
    /// To `Propose`, `ChangeApp` and `Certify`: meta's encoded reply.
    Reply(Bytes),
    /// To `FreshState`, from an earlier release in a cluster before format 5. The asking node reads it, to get as far as refusing that release.
    State(Bytes),
    /// To `Accuse`: of every group that this node has a replica of.
    VoterReports(Vec<(GroupId, VoterReport)>),
    /// To `AreYou`: yes. To `Revoked` and `AwaitApp`: it is known
    /// here. To `RevokedSince`: no. To `TakeOver`: the replica campaigns. To `AmIIn`: as far as is known here. To `Positions`:
    /// they are remembered. To `Load`: it is taken note of, if it was readable.
    Done,
    /// To anything from a node that was removed from the cluster.
    Removed,
    /// To `AmIIn`: it is, but with this replica of meta. And where the other nodes are.
    Renewed { meta: ReplicaId, peers: Vec<(NodeId, String)> },
    /// To `Operate`: carried out, or why not.
    Operated { refused: Option<String> },
    /// To `Recall`.
    Recalled(RememberedPositions),
    /// To `Locate`: the shard that holds the name's room, or would hold it.
    Located(ShardId),
    /// To `Events`, `AppLines`, `Settings`, `Report` and `Progress`: JSON, as the admin listener shows them.
    Events(Bytes),
    /// To `Copies`.
    Copies(Found),
    /// To `Introduce`: yes, and where the nodes are, as far as is known here.
    Peers(Vec<(NodeId, String)>),
    /// To `Visit`.
    Visited(UrlCheck),
    /// To `Heard`: the nodes, this one included, and meta's leader if meta has a majority.
    Heard { nodes: BTreeSet<NodeId>, leader: Option<NodeId> },
    /// Keeps the number of the answer to `Reads`.
    Reads(u8),
    /// To `Introduce`: no. Why, and what to do.
    Unreached(String),
    /// To `RevokedSince`: yes.
    Revoked(Arc<Revocations>),
    /// To `Members`: of the groups that this node has a replica of.
    Members(Vec<LoggedMembers>),
    /// To `Version`.
    Version(Version),
    /// To `Backup`, `UserExport`, `Usage` and `Trash`.
    Backup(Bytes),
    /// To `LargestRooms`.
    LargestRooms(LargestRooms),
    /// To `FreshState`: meta's encoded state, and the records.
    StateAndRecords { state: Bytes, records: LeaderRecords },
    /// To `Standings`: of every group that this node has a replica of.
    Standings(Vec<(GroupId, Standing)>),
    /// To `FenceApp` and `FenceReadOnly`: the shards that have committed it.
    Fenced(Vec<ShardId>),
    /// To `HashRows`.
    Hashed(Hashed),
    /// To `Folders`: one page, and the key of the next one.
    Folders { names: Vec<String>, next: Option<Vec<u8>> },
}

impl Request {
    pub(crate) fn encode(&self) -> Bytes {
        versioned::encode(VERSION, self)
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        versioned::decode(VERSION, bytes)
    }
}

impl Answer {
    pub(crate) fn encode(&self) -> Bytes {
        versioned::encode(VERSION, self)
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        versioned::decode(VERSION, bytes)
    }
}
