//! The mirrors of a cluster that does not have format 5 yet, whose owners may know no stream of a shard.
//!
//! A node has one such mirror of each owner that it needs, with its own channel, on which it joins each room once. Each client also joins
//! over its own channel, and the owner's reply to that decides where it begins. A mirror ends with its owner, and so do its subscriptions.

mod mirror;
mod rooms;
#[cfg(test)]
mod rooms_tests;

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use roomkeeper_protocol::Error;
use roomkeeper_relay::Carrier;
use roomkeeper_types::{LifeId, NodeId, RoomName};
use tokio_util::sync::CancellationToken;

use super::{Node, Page, PageAsk, Readiness, Reading};
use crate::fanout::{Newcomer, SharedPush, Subscriber, Told, Waiter};
use crate::host::Owner;
use mirror::Mirror;
use rooms::Following;

/// This node's mirrors of other owners.
pub(crate) struct Mirrors {
    node: Node,
    nodes: Mutex<HashMap<(NodeId, Carrier), Arc<Mirror>>>,
}

impl Mirrors {
    pub(super) fn new(node: Node) -> Self {
        Self { node, nodes: Mutex::default() }
    }

    /// Follows a room for a subscriber, which misses nothing from its position on.
    pub(crate) fn follow(
        &self,
        owner: &Owner,
        carrier: Carrier,
        room: &RoomName,
        life: LifeId,
        waiter: &Arc<Waiter>,
    ) -> (Followed, Subscriber) {
        let mut nodes = self.nodes.lock();
        loop {
            let mirror = nodes
                .entry((owner.node, carrier))
                .or_insert_with(|| Mirror::open(&self.node, owner.clone(), carrier));
            if let Some(followed) = mirror.follow(room, life, waiter.clone()) {
                return followed;
            }
            nodes.remove(&(owner.node, carrier));
        }
    }
}

/// A subscriber's share in a room that this node follows. Dropping it leaves the room.
pub(crate) struct Followed {
    mirror: Arc<Mirror>,
    following: Arc<Following>,
}

impl Followed {
    fn new(mirror: Arc<Mirror>, following: Arc<Following>) -> Self {
        Self { mirror, following }
    }

    /// Whether messages may be handed out now.
    pub(crate) fn readiness(&self) -> Readiness {
        if self.lost().is_cancelled() {
            Readiness::Doubtful
        } else if !self.following.is_settled() {
            Readiness::NotYet
        } else if self.mirror.is_alive() {
            Readiness::Ready
        } else {
            Readiness::Doubtful
        }
    }

    /// Resolves when the owner sends the room's messages and events, or has said that the life is over.
    pub(crate) async fn established(&self) {
        self.following.established.cancelled().await;
    }

    /// The next presence push for a subscriber.
    pub(crate) fn presence(
        &self,
        told: Told,
        newcomer: Option<&Newcomer>,
    ) -> Option<(Arc<SharedPush>, Told)> {
        self.following.roster.lock().tell(told, newcomer)
    }

    /// Cancelled when the ownership or the mirror is lost.
    pub(crate) fn lost(&self) -> &CancellationToken {
        self.following.lost()
    }

    /// As [`super::Followed::page`].
    pub(crate) fn page(
        &self,
        ask: PageAsk,
        waiter: &Arc<Waiter>,
        reading: &mut Reading,
    ) -> Result<Page, Error> {
        reading.take(ask.from, || self.mirror.page(&self.following, ask.from, ask.to, waiter.clone()))
    }
}

impl Drop for Followed {
    fn drop(&mut self) {
        self.mirror.release(&self.following);
    }
}
