//! The runtime of Raft, failover and placement.
//!
//! Tokio has no priorities. On the clients' runtime, a heartbeat would queue behind thousands of their tasks, and a busy node would
//! lose its shards. Threads of a second runtime get their share of the CPU from the kernel, however many client tasks are ready.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use roomkeeper_cluster::{Node, NodeConfig, Observer, StartError};
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::task::spawn_blocking;
use tokio_util::task::AbortOnDropHandle;

/// How long a cancelled start waits for a database that is being opened.
const OPENING_MAX: Duration = Duration::from_secs(30);

/// The runtime gets half as many workers as that of the clients, up to this number. An entry passes through several short tasks, and
/// each wakes an idle worker if there is one. Beyond this number, the one thread that writes the logs is the limit.
const WORKERS_MAX: usize = 8;

/// Runs the tasks of a [`Node`] until it is dropped.
pub(super) struct ClusterRuntime(Option<Runtime>);

impl ClusterRuntime {
    pub(super) fn new() -> io::Result<Self> {
        Builder::new_multi_thread()
            .worker_threads(Handle::current().metrics().num_workers().div_ceil(2).min(WORKERS_MAX))
            .thread_name("cluster")
            .enable_all()
            .build()
            .map(|runtime| Self(Some(runtime)))
    }

    /// As [`Node::start`]. Dropping the future cancels the start.
    pub(super) async fn start_node(
        &self,
        config: NodeConfig,
        peers: TcpListener,
        observer: Arc<dyn Observer>,
    ) -> Result<Node, StartError> {
        let starting = self.0.as_ref().expect("the runtime is taken only at its end").spawn(async move {
            // A socket is polled by the runtime that registered it.
            let peers = peers.into_std().and_then(TcpListener::from_std).map_err(StartError::PeerPort)?;
            Node::start(config, peers, observer).await
        });
        AbortOnDropHandle::new(starting).await.expect("a panic ends the process")
    }

    /// Waits for the blocking work of a cancelled start. RocksDB aborts a process that exits while its first database is being opened.
    pub(super) async fn end_cancelled_start(mut self) {
        let runtime = self.0.take().expect("the runtime is taken only at its end");
        spawn_blocking(|| runtime.shutdown_timeout(OPENING_MAX)).await.expect("a panic ends the process");
    }
}

impl Drop for ClusterRuntime {
    fn drop(&mut self) {
        // A plain drop blocks, which tokio forbids in a task.
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}
