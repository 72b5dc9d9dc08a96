//! How this node and the others find each other.

use std::sync::Arc;

use parking_lot::Mutex;
use roomkeeper_consensus::{Consensus, Role, ask_address};
use roomkeeper_datadir::DataDir;
use roomkeeper_detector::Pings;
use roomkeeper_meta::{JoinNonce, NodeSpec, StoredIdentity};
use roomkeeper_net::Credentials;
use roomkeeper_telemetry::Events;
use roomkeeper_tls::Roots;
use roomkeeper_types::{ClusterId, NodeId};

use crate::config::Tuning;
use crate::membership::addresses::{Addresses, DIAL_BACK, INTRODUCED_WITHIN, Trouble, unreached};
use crate::meta::Meta;
use crate::peer::message::{Answer, Request};
use crate::tasks::Failure;

/// Where the nodes are, and what this one tells them of itself.
pub(crate) struct Contacts {
    pub(crate) cluster: ClusterId,
    /// This node.
    pub(crate) me: NodeId,
    /// What this node advertises.
    pub(crate) spec: NodeSpec,
    /// Whether others check that clients reach this node before they are sent here.
    pub(crate) checks_client_url: bool,
    /// How other nodes know this one.
    pub(crate) credentials: Credentials,
    /// Checks the client ports of other nodes.
    pub(crate) roots: Roots,
    /// What the data directory says of this node now.
    pub(crate) stored: Mutex<StoredIdentity>,
    pub(crate) dir: Arc<DataDir>,
    pub(crate) addresses: Addresses,
    pub(crate) consensus: Consensus,
    pub(crate) meta: Arc<Meta>,
    pub(crate) pings: Pings,
    pub(crate) events: Arc<Events>,
    pub(crate) failure: Arc<Failure>,
    pub(crate) tuning: Arc<Tuning>,
}

impl Contacts {
    /// The other nodes and their addresses as this node stores them, for people.
    pub(crate) fn other_peers(&self) -> String {
        let stored = self.stored.lock();
        let others = stored.peers.iter().filter(|(node, _)| *node != self.me);
        others.map(|(node, address)| format!("{node} at {address}")).collect::<Vec<_>>().join(", ")
    }

    /// Checks that meta has a leader that hears a majority.
    ///
    /// # Errors
    /// What is missing, for operators.
    pub(crate) fn check_quorum(&self) -> Result<(), String> {
        let Some(group) = self.meta.group() else {
            return Err(match self.other_peers().as_str() {
                "" => "the node is starting".to_owned(),
                others => format!("the node is starting, and needs most of the others for that: {others}"),
            });
        };
        let status = group.status();
        let Some(leader) = status.leader else {
            return Err(match self.pings.silent(&status.voters).as_str() {
                "" => "meta has no leader".to_owned(),
                silent => format!("meta has no leader, and {silent} of its voters do not answer: start them"),
            });
        };
        let well = match status.role {
            Role::Leader => status.quorum_acked.is_some_and(|at| at.elapsed() < self.tuning.quorum_age_max),
            // A leader without a majority still calls itself the leader, so both must be heard.
            _ => {
                let heard = status.voters.iter().filter(|voter| self.pings.is_alive(voter.node)).count();
                let hears_majority = heard * 2 > status.voters.len();
                if hears_majority && !self.pings.is_alive(leader.node) {
                    return Err(format!(
                        "meta elects a leader: the last one, {}, does not answer",
                        leader.node
                    ));
                }
                hears_majority
            }
        };
        match self.pings.silent(&status.voters).as_str() {
            _ if well => Ok(()),
            "" => Err(format!("meta's leader {} does not hear a majority", leader.node)),
            silent => Err(format!("meta has no majority: {silent} of its voters do not answer: start them")),
        }
    }

    /// The node that leads meta, if meta has a majority now.
    pub(crate) fn meta_leader(&self) -> Option<NodeId> {
        self.check_quorum().ok().and_then(|()| self.meta.leader())
    }

    /// Asks the node that answers at an advertised address whether it is the one that wants to join.
    ///
    /// # Errors
    /// Why others would not reach the node there, for its operator.
    pub(crate) async fn dial_back(&self, peer: &str, nonce: JoinNonce) -> Result<(), String> {
        let answer = ask_address(peer, &self.credentials, Request::AreYou(nonce).encode(), DIAL_BACK).await;
        let why = match answer.map(|answer| Answer::decode(&answer)) {
            Ok(Ok(Answer::Done)) => return Ok(()),
            Ok(Ok(Answer::Me { node, .. })) => format!("{node} answers there"),
            Ok(_) => "something else answers there".to_owned(),
            Err(error) => error.to_string(),
        };
        Err(format!(
            "{} does not reach this node at {peer}, the peer address that it advertises ({why}): correct advertise.peer \
             (--advertise-peer), give this node a certificate for that host, or open the way to that port",
            self.me
        ))
    }

    /// Has a node that wants to join check whether it reaches this one. Nobody else has checked a founder's address, and
    /// the cluster would not outlive the next failure if it were wrong.
    ///
    /// # Errors
    /// Why not, for this node's operator.
    pub(crate) async fn is_reached_by(&self, joiner: &str) -> Result<(), String> {
        let answer = ask_address(joiner, &self.credentials, self.introduction(), INTRODUCED_WITHIN).await;
        let reached = match answer.map(|answer| Answer::decode(&answer)) {
            Ok(Ok(Answer::Unreached(why))) => Err(why),
            _ => Ok(()),
        };
        // Other members know better than a non-member.
        if self.meta.other_nodes().is_empty() {
            self.tell_trouble(reached.clone().err().map(|why| Trouble { why, is_unreached: true }));
        }
        reached
    }

    /// Answers a node that says where it is.
    pub(crate) async fn welcome(
        &self,
        cluster: ClusterId,
        node: NodeId,
        address: &str,
    ) -> Result<Answer, String> {
        if cluster != self.cluster {
            return Err(format!("this is cluster {}, not {cluster}", self.cluster));
        }
        if self.meta.state().was_removed(node) {
            return Ok(Answer::Removed);
        }
        Ok(match self.find(node, address).await {
            Ok(()) => Answer::Peers(self.peers()),
            Err(why) => Answer::Unreached(unreached(self.me, node, address, why)),
        })
    }
}
