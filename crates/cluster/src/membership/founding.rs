//! Keeps a node whose data directory was emptied from founding a second cluster.
//!
//! Its service file still says `--bootstrap`, and the empty directory knows nothing of the first cluster. But that cluster's nodes
//! call the address about once a second, also while they wait for a majority. So a founder listens before it founds.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use roomkeeper_consensus::{PeerHandler, answer_non_members};
use roomkeeper_net::Credentials;
use roomkeeper_types::NodeId;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

use crate::error::StartError;
use crate::peer::message::Answer;

/// Listens at the peer port for this long.
///
/// # Errors
/// A node of an existing cluster has called.
pub(crate) async fn check_no_cluster_calls(
    listener: &TcpListener,
    credentials: Credentials,
    wait: Duration,
) -> Result<(), StartError> {
    if wait.is_zero() {
        return Ok(());
    }
    let (callers, mut called) = mpsc::channel(1);
    let until = Instant::now() + wait;
    tokio::select! {
        Some(exists) = called.recv() => Err(exists),
        () = sleep_until(until) => Ok(()),
        answered = answer_non_members(listener, credentials, Arc::new(Listening { callers, until })) => {
            let why = answered.map_or_else(|error| error.to_string(), |()| "closed".to_owned());
            Err(StartError::PeerPort(std::io::Error::other(why)))
        }
    }
}

struct Listening {
    callers: mpsc::Sender<StartError>,
    until: Instant,
}

impl PeerHandler for Listening {
    fn handle(&self, _: Option<NodeId>, _: Bytes) -> BoxFuture<'static, Result<Bytes, String>> {
        let until = self.until;
        Box::pin(async move {
            // A joining node that was refused at once would back off, and nodes that start later would overtake it.
            sleep_until(until).await;
            Ok(Answer::Later("this node is about to found the cluster".to_owned()).encode())
        })
    }

    fn address(&self, _: NodeId) -> Option<String> {
        None
    }

    fn called_by_other_cluster(&self, cluster: &str, node: NodeId) {
        // The first caller is enough.
        drop(self.callers.try_send(StartError::ClusterExists { cluster: cluster.to_owned(), node }));
    }
}
