//! Errors of starting a node, and of operators' commands.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use roomkeeper_consensus::{GroupError, OpenError, PeerError};
use roomkeeper_datadir::DataDirError;
use roomkeeper_meta::{IdentityError, TooOld};
use roomkeeper_storage::Error as StorageError;
use roomkeeper_types::{ClusterId, NodeId};

use crate::config::ConfigError;

/// Why a node does not start. Each variant is one thing for the operator to do, unless it
/// [may pass](StartError::may_pass).
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A setting makes no sense.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The peer port is open to the network, and anybody would pass for a node.
    #[error(
        "peers listen on {address}, which is not loopback: set cluster.ca, or the cluster's shared secret"
    )]
    SecretMissing {
        /// Where peers listen.
        address: SocketAddr,
    },
    /// The listener for peers cannot be used.
    #[error("the peer port cannot be used: {0}")]
    PeerPort(#[source] std::io::Error),
    /// The thread that tells other nodes that this one is there cannot be started.
    #[error("cannot start the ping thread: {0}")]
    Pings(#[source] std::io::Error),
    /// The directory's node is in another cluster than the seeds are.
    #[error("the data directory belongs to cluster {found}, but the seeds are in cluster {expected}")]
    DataDirOfAnotherCluster {
        /// The directory's cluster.
        found: ClusterId,
        /// The seeds' cluster.
        expected: ClusterId,
    },
    /// A backup was to be restored into a directory that is in use.
    #[error(
        "--restore needs an empty data directory, but {entry} exists: move {path} aside, or start without --restore"
    )]
    RestoreIntoData {
        /// The data directory.
        path: PathBuf,
        /// What is in it.
        entry: PathBuf,
    },
    /// The directory holds no node, and neither founding nor joining a cluster was asked for.
    #[error(
        "{path} holds no node. If it lost its data, run the line that `roomkeeper invite` prints on another node. Without `roomkeeper \
         init`, found a new cluster with --bootstrap, or join one with --join"
    )]
    NoIdentity {
        /// The data directory.
        path: PathBuf,
    },
    /// A node was to found a cluster, but its peer address belongs to a node of an existing one.
    #[error(
        "a node of cluster {cluster} calls this address and expects {node} here, so no new cluster is founded. To replace the lost data of \
         {node}, start with --join and the peer address of another node instead of --bootstrap, then `roomkeeper node remove {} --force`; if \
         most nodes lost their data, run `roomkeeper recover meta` on a survivor first. For a separate cluster, use another peer address",
        node.0
    )]
    ClusterExists {
        /// The existing cluster.
        cluster: String,
        /// The node that it expects at this address.
        node: NodeId,
    },
    /// The data directory or the cluster has a newer format than this binary reads.
    #[error(transparent)]
    TooOld(#[from] TooOld),
    /// Another node runs a release, or has a format, from which there is no rolling upgrade.
    #[error(
        "{peer} runs {version} with format {format}, and this release cannot run beside it. Either stop all nodes and start them all \
         with this release, or first run {previous} on every node, this one too, and then `roomkeeper upgrade finish`"
    )]
    PeerTooOld {
        /// Its id or address.
        peer: String,
        /// Its binary.
        version: String,
        /// The format of its data directory.
        format: u32,
        /// The release from which nodes are upgraded one at a time.
        previous: &'static str,
    },
    /// The directory is locked, or holds something other than a node.
    #[error(transparent)]
    DataDirUnfit(DataDirError),
    /// The directory cannot be read or made.
    #[error("{path} cannot be used: {source}")]
    DataDir {
        /// The path that failed.
        path: PathBuf,
        /// Why.
        #[source]
        source: std::io::Error,
    },
    /// A database in the directory cannot be used.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// What says which node the directory belongs to cannot be read.
    #[error("the identity in the data directory is unreadable: {0}")]
    IdentityUnreadable(String),
    /// The directory has replicas, but no identity.
    #[error(
        "the file 'identity' is missing from {path}, which has replicas: restore it, or join the cluster again \
         with an empty directory"
    )]
    IdentityLost {
        /// The data directory.
        path: PathBuf,
    },
    /// The directory's log is gone, though its node took part in the cluster.
    #[error(
        "the log of the meta group is missing from the data directory: join the cluster again with an empty one"
    )]
    LogLost,
    /// The node's replica of meta is damaged or less than it was, and no other node has one to rebuild it from.
    #[error(
        "the replica of meta cannot be used and there is no other to rebuild it from ({reason}): put the data \
         directory back from an intact copy, or start over with an empty one"
    )]
    MetaLost {
        /// What is wrong with it.
        reason: String,
    },
    /// The cluster does not take this node.
    #[error("the cluster refused this node: {0}")]
    JoinRefused(String),
    /// The node was removed from its cluster.
    #[error(
        "{0} was removed from the cluster and cannot come back: join as a new node, with an empty data directory. If \
         `roomkeeper node list` still has {0}, keep its data: it shows the certificate of a removed node, and needs another one with a new key"
    )]
    Removed(NodeId),
    /// No seed let this node join in time. It is safe to try again.
    #[error("no seed let this node join within {waited:?}: {last}")]
    JoinTimeout {
        /// How long was waited.
        waited: Duration,
        /// What the last attempt met.
        last: String,
    },
    /// A new cluster could not write its first entry in time. It is safe to try again.
    #[error("the new cluster was not founded within {waited:?}: {last}")]
    FoundingTimeout {
        /// How long was waited.
        waited: Duration,
        /// What the last attempt met.
        last: String,
    },
    /// Another node answers at the address that this one advertises.
    #[error("{found} answers at the advertised peer address {address}, but this is {expected}")]
    WrongNode {
        /// The advertised address.
        address: String,
        /// This node.
        expected: NodeId,
        /// The one that answered.
        found: NodeId,
    },
    /// Clients do not reach the founder of a cluster by the URL that it advertises.
    #[error("{0}")]
    ClientUrl(String),
    /// Another process runs as the same node, so one of the two has a copy of the data directory.
    #[error(
        "{found}, so {path} looks like a copy of its data directory. For a further node, start with an empty data \
         directory. To continue here instead, stop that process first and copy its directory afterwards"
    )]
    SecondProcess {
        /// Which process, and where.
        found: String,
        /// This node's data directory.
        path: PathBuf,
    },
    /// The meta group's replica could not be started.
    #[error("the meta group cannot be started: {0}")]
    Meta(#[from] GroupError),
    /// The meta group's replica could not be started, because of what is on its disk.
    #[error("the replica of meta cannot be opened: {0}")]
    MetaReplica(#[from] OpenError),
    /// The transport to peers failed in a way that does not pass.
    #[error(transparent)]
    Peer(#[from] PeerError),
}

impl From<IdentityError> for StartError {
    fn from(error: IdentityError) -> Self {
        match error {
            IdentityError::Unreadable(why) => Self::IdentityUnreadable(why),
            IdentityError::TooOld(error) => error.into(),
            IdentityError::Storage(error) => error.into(),
        }
    }
}

impl From<DataDirError> for StartError {
    fn from(error: DataDirError) -> Self {
        match error {
            DataDirError::Io { path, source } => Self::DataDir { path, source },
            DataDirError::TooOld(error) => error.into(),
            DataDirError::Storage(error) => error.into(),
            unfit => Self::DataDirUnfit(unfit),
        }
    }
}

pub(crate) fn io(path: &Path, source: std::io::Error) -> StartError {
    StartError::DataDir { path: path.to_owned(), source }
}

impl StartError {
    /// Whether the same command may succeed later: a seed was away, or the system lacked space or other resources.
    #[must_use]
    pub fn may_pass(&self) -> bool {
        match self {
            Self::JoinTimeout { .. }
            | Self::FoundingTimeout { .. }
            | Self::PeerPort(_)
            | Self::Pings(_)
            | Self::Meta(_)
            | Self::MetaReplica(OpenError::Failed(_)) => true,
            Self::Storage(error) => !matches!(error, StorageError::Corrupt { .. }),
            Self::DataDir { source, .. } => !matches!(
                source.kind(),
                ErrorKind::PermissionDenied | ErrorKind::NotADirectory | ErrorKind::AlreadyExists
            ),
            _ => false,
        }
    }
}

/// A request was not carried out.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OperateError {
    /// It would do harm, or makes no sense; with what to do instead.
    #[error("{0}")]
    Refused(String),
    /// Meta's leader did not answer in time: it may have been carried out. Asking again is safe.
    #[error("the cluster did not answer: {0}")]
    Unavailable(String),
}
