//! Whether nodes that are said to be lost still run somewhere. An operator who gives up nodes that run makes two clusters
//! of one, and loses what one of them acks. So they are asked themselves, and the nodes that are left are asked whether
//! they hear them: the network may be broken only from here.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::{join_all, join3};
use roomkeeper_consensus::{PeerError, ask_address};
use roomkeeper_meta::MetaState;
use roomkeeper_net::Credentials;
use roomkeeper_tls::Roots;
use roomkeeper_types::{ClusterId, NodeId};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::membership::url_check::visit;
use crate::peer::message::{Answer, Request};

/// Where a node was reached last.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeAddresses {
    /// The node.
    pub node: NodeId,
    /// Its peer address.
    pub peer: String,
    /// Its client URL.
    pub client_url: String,
}

/// What nodes say that answer.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct SignsOfLife {
    /// The nodes that run, and how that is known.
    pub(crate) running: BTreeMap<NodeId, String>,
    /// Meta has a majority: a node that says so, and its leader.
    pub(crate) meta: Option<(NodeId, NodeId)>,
    /// Peer addresses at which a node answers that asks for another secret: it may be any.
    pub(crate) secretive: Vec<String>,
}

impl NodeAddresses {
    /// The addresses of all nodes of the cluster.
    pub(crate) fn all(state: &MetaState) -> Vec<Self> {
        let nodes = state.nodes.iter().map(|(node, record)| {
            let (peer, client_url) = (record.spec.peer.clone(), record.spec.client_url.clone());
            NodeAddresses { node: *node, peer, client_url }
        });
        nodes.collect()
    }
}

/// What one node says, if it answers.
enum Said {
    /// It is there, by this sign. The nodes that it hears, and meta's leader if meta has a majority.
    Here {
        by: String,
        heard: BTreeSet<NodeId>,
        leader: Option<NodeId>,
    },
    /// Some node is there.
    Secretive,
    Nothing,
}

/// Asks these nodes of a cluster for signs of life, of themselves and of each other. `credentials` are for their peer ports, `time_limit` for
/// one answer. Certificates are not checked: a node that runs with a wrong one is not lost.
pub(crate) async fn probe_liveness(
    cluster: ClusterId,
    nodes: &[NodeAddresses],
    credentials: &Credentials,
    time_limit: Duration,
) -> SignsOfLife {
    let said = join_all(nodes.iter().map(|at| ask(cluster, at, credentials, time_limit))).await;
    let mut signs = SignsOfLife::default();
    let mut heard_by = BTreeMap::new();
    for (at, said) in nodes.iter().zip(said) {
        match said {
            Said::Here { by, heard, leader } => {
                signs.running.insert(at.node, by);
                signs.meta = signs.meta.or(leader.map(|leader| (at.node, leader)));
                heard_by.extend(heard.into_iter().map(|node| (node, at.node)));
            }
            Said::Secretive => signs.secretive.push(at.peer.clone()),
            Said::Nothing => {}
        }
    }
    for (node, witness) in heard_by {
        signs.running.entry(node).or_insert_with(|| format!("{witness} hears it"));
    }
    signs
}

async fn ask(
    cluster: ClusterId,
    at: &NodeAddresses,
    credentials: &Credentials,
    time_limit: Duration,
) -> Said {
    let peer = |request: Request| ask_address(&at.peer, credentials, request.encode(), time_limit);
    let roots = Roots::anybody();
    // All at once: an operator's command waits for the result.
    let visited = visit(&at.client_url, &roots, time_limit);
    let asked = join3(peer(Request::WhoAreYou), visited, accepts(&at.peer, time_limit));
    let (by_peer, by_client, is_open) = asked.await;
    match by_peer.map(|answer| Answer::decode(&answer)) {
        Ok(Ok(Answer::Me { cluster: found, node })) if (found, node) == (cluster, at.node) => {
            let (heard, leader) = match peer(Request::Heard).await.map(|answer| Answer::decode(&answer)) {
                Ok(Ok(Answer::Heard { nodes, leader })) => (nodes, leader),
                _ => Default::default(),
            };
            Said::Here { by: format!("it answers at {}", at.peer), heard, leader }
        }
        _ if by_client.is_node(cluster, at.node) => {
            let by = format!("it answers at {}", at.client_url);
            Said::Here { by, heard: BTreeSet::new(), leader: None }
        }
        // Its client port may have told that another node has the address now.
        Err(PeerError::Refused(..)) if !by_client.is_any_node() => Said::Secretive,
        // The kernel accepts connections for a process that hangs or is paused, and it may go on at any time.
        Err(_) if is_open && !by_client.is_any_node() => {
            let by = format!(
                "something accepts connections at {} without an answer, and may be the node, which hangs: end it first",
                at.peer
            );
            Said::Here { by, heard: BTreeSet::new(), leader: None }
        }
        _ => Said::Nothing,
    }
}

async fn accepts(address: &str, time_limit: Duration) -> bool {
    matches!(timeout(time_limit, TcpStream::connect(address)).await, Ok(Ok(_)))
}
