//! What meta can be told, and what it answers. Both travel and the commands are stored: a version byte, then
//! postcard. New variants go at the end.

use bytes::Bytes;
use roomkeeper_auth::RevocationError;
use roomkeeper_consensus::versioned::{self, DecodeError};
use roomkeeper_types::{AppVersion, ClusterId, NodeId, ReplicaId, ShardCount, ShardId};
use serde::{Deserialize, Serialize};

use crate::apps::{AppOrder, AppRefusal};
use crate::certificates::{CertificateOrder, INVITATIONS_MAX};
use crate::format::Format;
use crate::identity::{JoinNonce, RelayKey};
use crate::overrides::Override;
use crate::proof_keys::NewProofKey;
use crate::records::{RecordRefusal, SetRecord};
use crate::revocations::RevocationOrder;
use crate::secrets::{Rotation, SECRETS_MAX};
use crate::shard::PlanVersion;

const COMMAND_VERSION: u8 = 1;
const REPLY_VERSION: u8 = 1;

/// One entry of meta's log. Each may be proposed again when its fate is unknown: the second time it changes
/// nothing, or is refused.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "each variant's comment covers its fields")]
pub enum MetaCommand {
    /// The cluster begins, with its founder. Repeated, it gives a relay key and a format to a cluster of format 1 (`released.rs`).
    Bootstrap {
        cluster: ClusterId,
        format: Format,
        shards: ShardCount,
        relay_key: RelayKey,
        replicas: u32,
        initial_nodes: u32,
        founder: NodeSpec,
    },
    /// A node wants in, and will write this format, which must be the cluster's. The same nonce gets the same ids.
    Join { nonce: JoinNonce, format: Format, node: NodeSpec },
    /// A node restarted and is reached in another way.
    UpdateNode { node: NodeId, spec: NodeSpec },
    /// The first placement: nodes of every shard, preferred owner first.
    Place { table: Vec<Vec<NodeId>> },
    /// These replicas were elected by their groups, and each may be its shard's first owner. Those that are in no
    /// shard's record any more are passed over.
    Born { replicas: Vec<ReplicaId> },
    /// A shard is to be on these nodes, preferred owner first. Only if its last plan is of this version. One that was
    /// never served starts over there.
    Plan { shard: ShardId, version: PlanVersion, nodes: Vec<NodeId> },
    /// The plan of this version is carried out: the group has exactly its replicas.
    Finish { shard: ShardId, version: PlanVersion },
    /// This replica is lost or quarantined: its group, a shard's or meta, is to have another one with a new id on
    /// the same node instead.
    Renew { replica: ReplicaId },
    /// An operator wants the node to hold nothing. Unless forced, only if the others can hold all copies.
    Drain { node: NodeId, force: bool },
    /// The operator does not want that any more.
    Undrain { node: NodeId },
    /// The node was silent for too long: its replicas are replaced, where there are other nodes for them.
    Lose { node: NodeId },
    /// A node that was lost is heard again.
    Find { node: NodeId },
    /// The node never comes back. Unless forced, only if it holds nothing.
    Remove { node: NodeId, force: bool },
    /// The groups of these shards have lost their majority for good: new ones go on from the copies of these replicas.
    Recover { copies: Vec<ReplicaId> },
    /// The new group has elected its first owner.
    Recovered { shard: ShardId, version: PlanVersion },
    /// Meta has lost its majority for good: this is the new group's first entry. It began with `replica` on `node`.
    Survive { node: NodeId, replica: ReplicaId, lost: Vec<NodeId> },
    /// Another version of an app is to run.
    App(AppOrder),
    /// Sessions get another secret.
    RotateSecret(Rotation),
    /// Tokens are revoked, or valid again.
    Revoke(RevocationOrder),
    /// Checkpoints get another key.
    NewProofKey(NewProofKey),
    /// Something about certificates is to be remembered.
    Certify(CertificateOrder),
    /// Every node below `next_node` reads this format: the cluster switches to it, unless another node has joined since.
    Upgrade { format: Format, next_node: NodeId },
    /// A record changes. From format 3 on.
    SetRecord(SetRecord),
    /// Like `Plan`, for nodes that deviate from the ring's placement. From format 4 on.
    Override { shard: ShardId, version: PlanVersion, nodes: Vec<NodeId>, with: Override },
}

/// What a node says of itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeSpec {
    /// The `host:port` of its peer listener.
    pub peer: String,
    /// The URL that clients use.
    pub client_url: String,
    /// Its admin address, if it advertises one.
    pub admin: Option<String>,
    /// Its failure domain.
    pub zone: Option<String>,
    /// Its share of the shards, relative to other nodes.
    pub weight: u32,
}

/// The answer to a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum MetaReply {
    /// It is so now, or was before.
    Done,
    /// The node is in.
    Joined(Joined),
    /// Nothing was done.
    Refused(Refusal),
    /// The replica that takes a renewed one's place on its node; none if its shard has left the node.
    Renewed(Option<ReplicaId>),
    /// This version of the app runs.
    Deployed(AppVersion),
}

/// What a joining node is given.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Joined {
    /// The cluster's id.
    pub cluster: ClusterId,
    /// The number of shards, which never changes.
    pub shards: ShardCount,
    /// Signs relayed requests.
    pub relay_key: RelayKey,
    /// The node.
    pub node: NodeId,
    /// The node's replica of the meta group.
    pub meta_replica: ReplicaId,
}

/// Why nothing was done. Asking again does not help.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[expect(missing_docs, reason = "each variant's comment covers its fields")]
pub enum Refusal {
    /// Bootstrap of a cluster that exists.
    #[error("this is cluster {0} already")]
    AlreadyFounded(ClusterId),
    /// Anything but bootstrap before it.
    #[error("the cluster is not founded yet")]
    NotFounded,
    /// A node offered another format. It asks again with the cluster's, if it can write that.
    #[error("the cluster has format {cluster}, the node offered format {node}")]
    Format { cluster: Format, node: Format },
    /// A node that never joined, or was removed.
    #[error("{0} is no node of this cluster")]
    UnknownNode(NodeId),
    /// A second first placement.
    #[error("the shards are placed already")]
    AlreadyPlaced,
    /// A table that does not fit the cluster.
    #[error("the placement is malformed: {0}")]
    Malformed(String),
    /// A shard that is not placed.
    #[error("{0} is not placed")]
    NotPlaced(ShardId),
    /// The shard has another plan by now.
    #[error("{shard} has plan {now} by now")]
    OtherPlan { shard: ShardId, now: PlanVersion },
    /// A replica that no group has, or not any more.
    #[error("{0} is not a current replica of this cluster")]
    UnknownReplica(ReplicaId),
    /// Without this node there would be none that may hold shards.
    #[error("{0} is the last node that may hold shards: add another one first")]
    LastNode(NodeId),
    /// Draining this node would leave fewer nodes than copies of each shard.
    #[error(
        "draining {node} would leave fewer active nodes ({left}) than copies of each shard ({copies}): add a node first \
         (`roomkeeper node join` tells how), or accept fewer copies with `roomkeeper node drain {} --force`",
        node.0
    )]
    FewerCopies { node: NodeId, left: u32, copies: u32 },
    /// A node that is to be removed still has replicas.
    #[error(
        "{node} still holds {replicas} replicas: drain it first (`roomkeeper node drain {} --wait`); if it never \
         comes back, `roomkeeper node remove {} --force` gives them up",
        node.0, node.0
    )]
    StillHolds { node: NodeId, replicas: u32 },
    /// An app stays as it is.
    #[error(transparent)]
    App(AppRefusal),
    /// One more would end sessions.
    #[error(
        "the key of sessions was replaced {max} times within a month, and sessions need all of them: wait some days, or end these \
         sessions with --end-sessions",
        max = SECRETS_MAX
    )]
    TooManySecrets,
    /// Tokens stay valid.
    #[error(transparent)]
    Revocation(RevocationError),
    /// An invitation is good for one machine.
    #[error("it was used before: `roomkeeper cert invite` writes another one")]
    InvitationUsed,
    /// The cluster remembers too many used invitations, each until it expires.
    #[error("{INVITATIONS_MAX} invitations were used that have not expired: wait until some have")]
    TooManyInvitations,
    /// Nobody has asked the new node which formats it reads.
    #[error("a node has just joined, and its version is not checked yet: run the command again")]
    NodeJoined,
    /// A record keeps its value.
    #[error(transparent)]
    Record(RecordRefusal),
}

impl MetaCommand {
    /// The version byte, then postcard.
    pub fn encode(&self) -> Bytes {
        versioned::encode(COMMAND_VERSION, self)
    }

    /// Reads the output of [`Self::encode`].
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        versioned::decode(COMMAND_VERSION, bytes)
    }
}

impl MetaReply {
    /// The version byte, then postcard.
    pub fn encode(&self) -> Bytes {
        versioned::encode(REPLY_VERSION, self)
    }

    /// Reads the output of [`Self::encode`].
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        versioned::decode(REPLY_VERSION, bytes)
    }
}
