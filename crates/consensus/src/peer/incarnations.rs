//! One process per node: a copy of a data directory that is started beside the original claims to be the same node, and
//! a majority could then be made of one node that is counted twice.
//!
//! Every process draws an [`Incarnation`] when it starts, and every connection between nodes names it. A node speaks
//! with one incarnation of each other node: with the first one as long as it has a connection open, and never again
//! with one that another has followed. A process that is refused for that reason has a *dispute* with that peer. It
//! opens no replica meanwhile, and ends if the dispute lasts.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use roomkeeper_types::NodeId;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

/// How long a process waits for its peers to forget the other one. They may hold connections to a machine that was cut
/// off and has restarted since; keep-alives close those within three seconds.
const DISPUTE_MAX: Duration = Duration::from_secs(5);

/// How many former incarnations of a node are remembered.
const FORMER_MAX: usize = 64;

/// One run of a node's process; drawn at random when it starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Incarnation(pub u64);

/// The incarnation of another node that this one speaks with.
struct Known {
    current: Incarnation,
    /// The peer address at which it was reached, if it was.
    address: Option<String>,
    /// Connections to it, in either direction.
    open: usize,
    /// Those before it, the latest last.
    former: VecDeque<Incarnation>,
}

/// A peer speaks with another process of this node.
#[derive(Debug, Clone)]
struct Dispute {
    since: Instant,
    reason: String,
}

/// This process's incarnation, and those of other nodes that it speaks with.
pub struct Incarnations {
    node: NodeId,
    own: Incarnation,
    known: Mutex<HashMap<NodeId, Known>>,
    /// By the peer that refuses this process.
    disputes: watch::Sender<BTreeMap<NodeId, Dispute>>,
}

impl Incarnations {
    /// Draws an incarnation for this process of the node.
    #[must_use]
    pub fn draw(node: NodeId) -> Arc<Self> {
        let own = Incarnation(rand::random());
        Arc::new(Self { node, own, known: Mutex::default(), disputes: watch::Sender::default() })
    }

    /// The node that this process runs as.
    #[must_use]
    pub fn node(&self) -> NodeId {
        self.node
    }

    /// This process.
    #[must_use]
    pub fn own(&self) -> Incarnation {
        self.own
    }

    /// Whether this node has a connection to a process of the other one.
    #[must_use]
    pub fn is_connected(&self, node: NodeId) -> bool {
        self.known.lock().get(&node).is_some_and(|known| known.open > 0)
    }

    /// Whether this node speaks with another process of that node, or is one.
    #[must_use]
    pub fn refuses(&self, node: NodeId, incarnation: Incarnation) -> bool {
        if node == self.node {
            return incarnation != self.own;
        }
        self.known.lock().get(&node).is_some_and(|known| known.refuses(incarnation))
    }

    /// The peer address at which this node reached the process of a node that it speaks with. What a node advertises may
    /// be the address of a second process.
    pub(crate) fn address(&self, node: NodeId) -> Option<String> {
        self.known.lock().get(&node)?.address.clone()
    }

    /// Registers a connection to a process of a node until the result is dropped. Returns `None` if that process is
    /// refused. `address` is where this node dialled it, if it did.
    pub(crate) fn meet(
        self: &Arc<Self>,
        node: NodeId,
        incarnation: Incarnation,
        address: Option<&str>,
    ) -> Option<UrlCheck> {
        if node == self.node && incarnation != self.own {
            return None;
        }
        let mut all = self.known.lock();
        let new = || Known { current: incarnation, address: None, open: 0, former: VecDeque::new() };
        let known = all.entry(node).or_insert_with(new);
        if known.refuses(incarnation) {
            return None;
        }
        if known.current != incarnation {
            known.former.push_back(std::mem::replace(&mut known.current, incarnation));
            known.address = None;
            if known.former.len() > FORMER_MAX {
                known.former.pop_front();
            }
        }
        if let Some(address) = address {
            known.address = Some(address.to_owned());
        }
        known.open += 1;
        Some(UrlCheck { incarnations: self.clone(), node })
    }

    /// Records the answer of a peer that this node dialled. With a `refusal`, the peer speaks with another process of
    /// this node.
    pub(crate) fn asked(&self, peer: NodeId, refusal: Option<&str>) {
        self.disputes.send_if_modified(|disputes| match refusal {
            None => disputes.remove(&peer).is_some(),
            Some(_) if disputes.contains_key(&peer) => false,
            Some(reason) => {
                tracing::warn!(%peer, reason, "a peer refuses this process");
                disputes.insert(peer, Dispute { since: Instant::now(), reason: reason.to_owned() });
                true
            }
        });
    }

    /// Whether a peer speaks with another process of this node. This one must not take part in any group then.
    #[must_use]
    pub fn is_disputed(&self) -> bool {
        !self.disputes.borrow().is_empty()
    }

    /// Returns when a dispute has lasted too long, with the peer's words: this process must end.
    pub async fn displaced(&self) -> String {
        let mut disputes = self.disputes.subscribe();
        loop {
            let oldest = disputes.borrow_and_update().values().min_by_key(|dispute| dispute.since).cloned();
            let lasted = async {
                match &oldest {
                    Some(dispute) => sleep_until(dispute.since + DISPUTE_MAX).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                // The sender is `self`.
                _ = disputes.changed() => {}
                () = lasted => return oldest.map(|dispute| dispute.reason).unwrap_or_default(),
            }
        }
    }
}

impl Known {
    fn refuses(&self, incarnation: Incarnation) -> bool {
        self.current != incarnation && (self.open > 0 || self.former.contains(&incarnation))
    }
}

/// An open connection to a process of another node.
pub(crate) struct UrlCheck {
    incarnations: Arc<Incarnations>,
    node: NodeId,
}

impl Drop for UrlCheck {
    fn drop(&mut self) {
        // Nobody follows an incarnation before its last connection is closed.
        if let Some(known) = self.incarnations.known.lock().get_mut(&self.node) {
            known.open -= 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OTHER: NodeId = NodeId(2);
    const FIRST: Incarnation = Incarnation(1);
    const SECOND: Incarnation = Incarnation(2);

    #[test]
    fn second_process_is_refused_until_the_first_is_gone_which_then_never_comes_back() {
        let here = Incarnations::draw(NodeId(1));
        let connections = [here.meet(OTHER, FIRST, None).unwrap(), here.meet(OTHER, FIRST, None).unwrap()];
        for connection in connections {
            assert!(here.meet(OTHER, SECOND, None).is_none());
            drop(connection);
        }
        assert!(!here.is_connected(OTHER));
        drop(here.meet(OTHER, FIRST, None).expect("the first one may reconnect"));
        drop(here.meet(OTHER, SECOND, None).expect("a restart"));
        assert!(here.meet(OTHER, FIRST, None).is_none(), "it was paused, and is out of date");
        assert!(here.meet(OTHER, SECOND, None).is_some());
    }

    #[test]
    fn address_is_that_of_the_process_that_is_spoken_with() {
        let here = Incarnations::draw(NodeId(1));
        let called = here.meet(OTHER, FIRST, Some("first:7701"));
        let calls = here.meet(OTHER, FIRST, None);
        assert!(here.meet(OTHER, SECOND, Some("second:7701")).is_none());
        assert_eq!(here.address(OTHER).as_deref(), Some("first:7701"));
        drop((called, calls));
        assert!(here.meet(OTHER, SECOND, None).is_some());
        assert_eq!(here.address(OTHER), None);
    }

    #[test]
    fn process_refuses_others_of_its_own_node() {
        let here = Incarnations::draw(NodeId(1));
        assert!(here.meet(NodeId(1), Incarnation(!here.own().0), None).is_none());
        assert!(here.meet(NodeId(1), here.own(), None).is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn process_ends_after_a_dispute_that_lasts() {
        let here = Incarnations::draw(NodeId(1));
        let begun = Instant::now();
        here.asked(OTHER, Some("short"));
        here.asked(OTHER, None);
        assert!(!here.is_disputed());
        let disputing = async {
            tokio::time::sleep(Duration::from_secs(1)).await;
            for _ in 0..10 {
                here.asked(OTHER, Some("lasting"));
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
        };
        tokio::select! {
            reason = here.displaced() => assert_eq!(reason, "lasting"),
            () = disputing => panic!("it goes on"),
        }
        assert_eq!(begun.elapsed(), Duration::from_secs(1) + DISPUTE_MAX);
    }
}
