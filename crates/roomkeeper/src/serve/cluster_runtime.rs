//! The runtime of Raft, failover and placement.
//!
//! Tokio has no priorities. On the clients' runtime, a heartbeat would queue behind thousands of their tasks, and a busy node would
//! lose its shards. Threads of a second runtime get their share of the CPU from the kernel, however many client tasks are ready.

use std::io;
use std::sync::Arc;

use roomkeeper_cluster::{Node, NodeConfig, Observer, StartError};
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Runtime};
use tokio_util::task::AbortOnDropHandle;

/// Runs the tasks of a [`Node`] until it is dropped.
pub(super) struct ClusterRuntime(Option<Runtime>);

impl ClusterRuntime {
    pub(super) fn new() -> io::Result<Self> {
        Builder::new_multi_thread()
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
        let starting = self.0.as_ref().expect("only `drop` takes the runtime").spawn(async move {
            // A socket is polled by the runtime that registered it.
            let peers = peers.into_std().and_then(TcpListener::from_std).map_err(StartError::PeerPort)?;
            Node::start(config, peers, observer).await
        });
        AbortOnDropHandle::new(starting).await.expect("a panic ends the process")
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
