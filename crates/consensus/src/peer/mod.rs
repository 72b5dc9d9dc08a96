//! The transport between nodes: per pair of nodes and lane one long-lived stream, shared by all groups.
//!
//! Requests go from the node that opened the stream to the other; a pair of nodes has streams both ways.
//! Nothing is retried here: a request whose stream breaks fails at once, and Raft tries again.

mod appends;
mod caller;
mod idle_heartbeat;
mod incarnations;
mod link;
mod outgoing;
mod server;
#[cfg(test)]
mod server_test;
mod stream;
mod window;

use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use roomkeeper_net::Credentials;
use roomkeeper_types::{ClusterId, NodeId};
use tonic::Code;
use tonic::metadata::MetadataMap;

pub use caller::ask_address;
pub use incarnations::{Incarnation, Incarnations};
pub(crate) use link::{Call, CatchUpBudget, Lane, Link, Links};
pub(crate) use server::PeerServer;
pub use server::answer_non_members;
pub(crate) use stream::Incoming;
pub use stream::{OnAuthenticated, PeerConnection};
pub(crate) use window::{PIECE_BYTES_MIN, Reservation, SendWindow};

/// Largest message between peers. Entries are at most 1 MiB plus one publish, and an append request holds
/// about 1 MiB of them.
pub(crate) const MAX_MESSAGE: usize = 8 << 20;

/// Messages that may wait for one stream. When it is full the sender waits (append streams) or fails
/// (single requests), so that a slow peer holds nobody else up.
pub(crate) const PIPE_QUEUE: usize = 1024;

/// Names of the metadata of a pipe: who calls whom, and the cluster's secret. The answer names the incarnation that was
/// called; nodes of earlier versions name none.
pub(crate) mod header {
    pub(crate) const CLUSTER: &str = "roomkeeper-cluster";
    pub(crate) const FROM: &str = "roomkeeper-from";
    pub(crate) const TO: &str = "roomkeeper-to";
    pub(crate) const SECRET: &str = "roomkeeper-secret";
    pub(crate) const INCARNATION: &str = "roomkeeper-incarnation";
}

/// Which process of a node is at the other end of a pipe, if it says so.
fn incarnation_in(metadata: &MetadataMap) -> Option<Incarnation> {
    metadata.get(header::INCARNATION)?.to_str().ok()?.parse().ok().map(Incarnation)
}

/// What a pipe to another process of a known node is refused with.
const SECOND_PROCESS: Code = Code::AlreadyExists;

/// A peer could not be asked.
#[derive(Debug, Clone, thiserror::Error)]
pub enum PeerError {
    /// No connection, or it broke before the answer.
    #[error("{0} is unreachable: {1}")]
    Unreachable(String, String),
    /// Connected, but no answer in time.
    #[error("no answer from {0} within {1:?}")]
    Timeout(String, Duration),
    /// The peer is of another cluster, asks for another secret, is another node than the one meant, or could
    /// not do what was asked.
    #[error("{0} refused: {1}")]
    Refused(String, String),
}

/// Who this node is to its peers.
#[derive(Debug, Clone)]
pub struct PeerIdentity {
    /// The cluster; peers of another one are refused.
    pub cluster: ClusterId,
    /// This node.
    pub node: NodeId,
    /// How it proves that to them, and they to it.
    pub credentials: Credentials,
}

/// What the layer above answers for: its own messages, and what it knows of nodes and groups.
pub trait PeerHandler: Send + Sync + 'static {
    /// Answers a message. `from` is `None` for a caller that is not a member yet. An `Err` reaches the caller as
    /// [`PeerError::Refused`].
    fn handle(&self, from: Option<NodeId>, body: Bytes) -> BoxFuture<'static, Result<Bytes, String>>;

    /// The peer address (`host:port`) of a node, if it is known.
    fn address(&self, node: NodeId) -> Option<String>;

    /// What a node is answered whose certificate is refused, because it was removed from the cluster.
    fn farewell(&self) -> Bytes {
        Bytes::new()
    }

    /// Hears of a node of another cluster that has authenticated and expects `expected` at this address. The call is refused.
    fn called_by_other_cluster(&self, _cluster: &str, _expected: NodeId) {}

    /// Whether all nodes understand the messages of the newest format.
    fn is_upgrade_finished(&self) -> bool {
        false
    }

    /// Whether this node's disk has room for entries. Without it appends fail as if the node were not reached.
    fn has_room(&self) -> bool {
        true
    }
}
