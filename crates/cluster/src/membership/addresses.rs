//! Tracks the nodes' peer addresses, and checks that the nodes can reach each other.
//!
//! Meta records each node's peer address. But meta needs a majority, and a majority needs addresses. So nodes also
//! introduce themselves to each other: to all until meta has a majority that knows where they are, and from then on
//! to some, to notice when these do not reach them any more.
//!
//! That check uses the connections that are open, because handshakes are expensive. It dials while there is trouble, and otherwise only
//! rarely, to find a firewall or a name that fails only new connections.
//!
//! Nobody is taken at their word. An address counts when that very node answers there, by the process that this one
//! speaks with or its successor. So neither an old address nor a copy of a data directory displaces the present one.
//!
//! Addresses have no version numbers, because a wrong address with a high number would stay. Nor is a connection's source address
//! used: behind NAT or in a container it cannot be dialled.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use parking_lot::Mutex;
use roomkeeper_consensus::{PeerError, ask_address};
use roomkeeper_net::Credentials;
use roomkeeper_telemetry::{Event, EventKind};
use roomkeeper_types::{ClusterId, NodeId};
use tokio::time::Instant;

use crate::backoff::PATIENT_BACKOFF;
use crate::error::StartError;
use crate::membership::contacts::Contacts;
use crate::peer::message::{Answer, Request};

/// A node that does not answer in this time at the address that it advertises is not reached there.
pub(crate) const DIAL_BACK: Duration = Duration::from_secs(2);
/// Longest wait for a node that dials this one back.
pub(crate) const INTRODUCED_WITHIN: Duration = Duration::from_secs(3);
/// Most nodes have their copy of meta, and know its leader, this long after their start.
const FILLED_AFTER: Duration = Duration::from_secs(1);
/// How often this node checks whether others still reach it.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// How often that check opens new connections while all is well.
const DIAL_INTERVAL: Duration = Duration::from_secs(600);
/// A node that does not answer on an open connection in this time is dialled.
const CONNECTED_WITHIN: Duration = Duration::from_millis(500);
/// Pause before a second check. Operators are told only of trouble that both checks find.
const RECHECK_AFTER: Duration = Duration::from_secs(1);
/// Nodes that are asked in one check.
const WITNESSES: usize = 8;

/// Addresses that this node knows and meta does not.
#[derive(Default)]
pub(crate) struct Addresses {
    /// At most one for each node of the cluster.
    found: Mutex<BTreeMap<NodeId, Found>>,
    trouble: Mutex<Option<Trouble>>,
}

/// Where a node answered.
struct Found {
    address: String,
    /// The address in meta that this one replaces; `None` while this node has no copy of meta. Any other address in meta
    /// is newer than both.
    instead_of: Option<String>,
}

/// Others do not reach this node at the peer address that it advertises.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Trouble {
    /// Who does not, and what to do.
    pub(crate) why: String,
    /// None of those that were asked does.
    pub(crate) is_unreached: bool,
}

impl Addresses {
    fn insert(&self, node: NodeId, address: &str, recorded: Option<String>) {
        let found = Found { address: address.to_owned(), instead_of: recorded };
        self.found.lock().insert(node, found);
    }

    /// Where the node answered last, unless meta has recorded another address since.
    fn get(&self, node: NodeId, recorded: Option<&String>) -> Option<String> {
        let mut all = self.found.lock();
        let found = all.get_mut(&node)?;
        if let Some(recorded) = recorded
            && found.instead_of.get_or_insert_with(|| recorded.clone()) != recorded
        {
            all.remove(&node);
            return None;
        }
        Some(found.address.clone())
    }

    /// Why no other node reaches this one, if that is so.
    pub(crate) fn why_unreached(&self) -> Option<String> {
        let trouble = self.trouble.lock();
        trouble.as_ref().filter(|trouble| trouble.is_unreached).map(|trouble| trouble.why.clone())
    }
}

/// Says to both ends that `witness` does not reach a node, and what to do.
pub(crate) fn unreached(witness: impl Display, node: NodeId, address: &str, why: impl Display) -> String {
    format!(
        "{witness} does not reach {node} at {address}, the peer address that {node} advertises ({why}): restart {node} \
         with the right advertise.peer (--advertise-peer) and a certificate for that host, or open the way to that port"
    )
}

/// Whether a node of a cluster answers at a peer address, for a node that has no identity yet.
///
/// # Errors
/// What answers instead.
pub(crate) async fn find_as_non_member(
    (cluster, node): (ClusterId, NodeId),
    address: &str,
    credentials: &Credentials,
) -> Result<(), String> {
    let answer = ask_address(address, credentials, Request::WhoAreYou.encode(), DIAL_BACK).await;
    match Answer::decode(&answer.map_err(|error| error.to_string())?) {
        Ok(Answer::Me { cluster: found, node: other }) if (found, other) == (cluster, node) => Ok(()),
        Ok(Answer::Me { cluster, node }) => Err(format!("{node} of cluster {cluster} answers there")),
        Ok(Answer::Later(why)) => Err(format!("a node answers there with an error: {why}")),
        _ => Err("something else answers there".to_owned()),
    }
}

/// Introduces this node to the others for as long as it runs.
pub(crate) async fn keep_in_touch(contacts: Arc<Contacts>, seeds: Vec<String>) {
    tokio::time::sleep(FILLED_AFTER).await;
    let mut backoff = PATIENT_BACKOFF;
    let mut was_troubled = false;
    let mut dial_at = Instant::now();
    loop {
        let is_known = contacts.is_known();
        let said = if is_known && Instant::now() < dial_at {
            contacts.ask_witnesses().await
        } else {
            let addresses = if is_known { contacts.witness_addresses() } else { contacts.everywhere(&seeds) };
            dial_at = Instant::now() + DIAL_INTERVAL;
            contacts.introduce(addresses).await
        };
        if said != Some(Ok(())) {
            dial_at = Instant::now();
        }
        let is_troubled = matches!(said, Some(Err(_)));
        if let Some(said) = said
            && (was_troubled || !is_troubled)
        {
            contacts.tell_trouble(said.err());
        }
        was_troubled = is_troubled;
        let pause = match (is_known, is_troubled) {
            (false, _) => backoff.next_pause(),
            (true, true) => RECHECK_AFTER,
            (true, false) => {
                backoff.reset();
                POLL_INTERVAL
            }
        };
        tokio::time::sleep(pause).await;
    }
}

impl Contacts {
    /// The peer address of a node: where it answered last or what meta has recorded since; while this node has no copy of
    /// meta, as it was when it last ran.
    pub(crate) fn address(&self, node: NodeId) -> Option<String> {
        let recorded = self.recorded(node);
        self.addresses.get(node, recorded.as_ref()).or(recorded).or_else(|| {
            let stored = self.stored.lock();
            stored.peers.iter().find(|(known, _)| *known == node).map(|(_, address)| address.clone())
        })
    }

    fn recorded(&self, node: NodeId) -> Option<String> {
        self.meta.state().nodes.get(&node).map(|record| record.spec.peer.clone())
    }

    /// Where the nodes are, this one included.
    pub(crate) fn peers(&self) -> Vec<(NodeId, String)> {
        let state = self.meta.state();
        let known = if state.nodes.is_empty() { self.stored.lock().peers.clone() } else { state.peers() };
        let mut peers: BTreeMap<NodeId, String> = known.into_iter().collect();
        for (node, address) in &mut peers {
            if let Some(now) = self.address(*node) {
                *address = now;
            }
        }
        peers.insert(self.me, self.spec.peer.clone());
        peers.into_iter().collect()
    }

    /// All nodes with an address, including those that have introduced themselves and that meta's copy here lacks.
    pub(crate) fn known_nodes(&self) -> BTreeSet<NodeId> {
        let mut nodes: BTreeSet<NodeId> = self.peers().into_iter().map(|(node, _)| node).collect();
        nodes.extend(self.addresses.found.lock().keys());
        nodes
    }

    /// Whether meta has a majority and this node's address, so that all others learn it from there.
    fn is_known(&self) -> bool {
        self.recorded(self.me).as_ref() == Some(&self.spec.peer) && self.meta_leader().is_some()
    }

    /// Other nodes that are heard.
    fn witnesses(&self) -> Vec<NodeId> {
        let heard = self.meta.other_nodes().into_iter().filter(|node| self.pings.is_alive(*node));
        heard.take(WITNESSES).collect()
    }

    fn witness_addresses(&self) -> BTreeSet<String> {
        self.witnesses().into_iter().filter_map(|node| self.address(node)).collect()
    }

    /// All addresses at which other nodes may be.
    pub(crate) fn everywhere(&self, seeds: &[String]) -> BTreeSet<String> {
        self.peers().into_iter().map(|(_, address)| address).chain(seeds.iter().cloned()).collect()
    }

    /// What this node says of itself to others.
    pub(crate) fn introduction(&self) -> Bytes {
        let (cluster, node) = (self.cluster, self.me);
        Request::Introduce { cluster, node, address: self.spec.peer.clone() }.encode()
    }

    /// Tells the nodes at these addresses where this one is, and learns from them where the others are. Returns whether
    /// all of them reach this node, as far as they can tell, and `None` if none can.
    pub(crate) async fn introduce(&self, mut addresses: BTreeSet<String>) -> Option<Result<(), Trouble>> {
        addresses.remove(&self.spec.peer);
        let (credentials, introduction) = (&self.credentials, self.introduction());
        let asking =
            addresses.iter().map(|at| ask_address(at, credentials, introduction.clone(), INTRODUCED_WITHIN));
        self.learn_from(join_all(asking).await).await
    }

    /// As [`Contacts::introduce`], on the open connections to the witnesses.
    async fn ask_witnesses(&self) -> Option<Result<(), Trouble>> {
        let ask = |node| self.consensus.ask(node, self.introduction(), INTRODUCED_WITHIN);
        let answers = join_all(self.witnesses().into_iter().map(ask)).await;
        self.learn_from(answers).await
    }

    /// Evaluates the answers to an introduction.
    async fn learn_from(&self, answers: Vec<Result<Bytes, PeerError>>) -> Option<Result<(), Trouble>> {
        let (mut told, mut is_reached, mut why) = (BTreeSet::new(), false, None);
        for answer in answers {
            match answer.map(|answer| Answer::decode(&answer)) {
                Ok(Ok(Answer::Peers(peers))) => {
                    is_reached = true;
                    told.extend(peers);
                }
                Ok(Ok(Answer::Unreached(reason))) => why = Some(reason),
                Ok(Ok(Answer::Removed)) => {
                    self.failure.report(StartError::Removed(self.me).to_string());
                }
                other => tracing::debug!(?other, "a node did not report whether it reaches this one"),
            }
        }
        told.retain(|(node, at)| *node != self.me && self.address(*node).as_ref() != Some(at));
        for ((node, address), found) in
            told.iter().zip(join_all(told.iter().map(|(node, at)| self.find(*node, at))).await)
        {
            if let Err(why) = found {
                tracing::debug!(%node, address, why, "a node is not at the address that another node reported");
            }
        }
        match why {
            Some(why) => Some(Err(Trouble { why, is_unreached: !is_reached })),
            None => is_reached.then_some(Ok(())),
        }
    }

    /// Whether this is a node's known address, and the node answers on the connection that this one has dialled.
    pub(crate) async fn is_connected_to(&self, node: NodeId, address: &str) -> bool {
        self.address(node).as_deref() == Some(address)
            && self.consensus.ask(node, Request::WhoAreYou.encode(), CONNECTED_WITHIN).await.is_ok()
    }

    /// Checks whether a node answers at a peer address, and remembers that it is there.
    ///
    /// # Errors
    /// Why it does not, in words.
    pub(crate) async fn find(&self, node: NodeId, address: &str) -> Result<(), String> {
        self.consensus.find(node, address, DIAL_BACK).await?;
        if self.address(node).as_deref() != Some(address) {
            tracing::info!(%node, address, "a node's address has changed");
            self.addresses.insert(node, address, self.recorded(node));
        }
        Ok(())
    }

    /// Tells operators whether others reach this node: by an event when that changes, and at `/readyz` while none does.
    pub(crate) fn tell_trouble(&self, trouble: Option<Trouble>) {
        let known = std::mem::replace(&mut *self.addresses.trouble.lock(), trouble.clone());
        let reason = match (known, trouble) {
            (None, Some(trouble)) => trouble.why,
            (Some(_), None) => format!("others reach this node at {} again", self.spec.peer),
            _ => return,
        };
        let event = Event::new(EventKind::Suspicion, reason);
        self.events.record(Event { from: Some(self.me), ..event });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: NodeId = NodeId(2);

    #[test]
    fn address_that_was_found_counts_until_meta_records_another_one() {
        let addresses = Addresses::default();
        let [former, found, later] = ["a:1", "a:2", "a:3"].map(str::to_owned);
        assert_eq!(addresses.get(NODE, Some(&former)), None);

        // Before this node has a copy of meta, whose first address is the former one.
        addresses.insert(NODE, &found, None);
        for recorded in [None, Some(&former), Some(&former)] {
            assert_eq!(addresses.get(NODE, recorded), Some(found.clone()));
        }
        assert_eq!(addresses.get(NODE, Some(&found)), None);
        assert_eq!(addresses.get(NODE, Some(&former)), None, "it is forgotten");

        addresses.insert(NODE, &found, Some(former));
        assert_eq!(addresses.get(NODE, Some(&later)), None);
    }
}
