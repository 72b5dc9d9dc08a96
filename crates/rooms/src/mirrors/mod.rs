//! Rooms of other nodes that clients of this one are subscribed to.
//!
//! A node has one mirror of each owner that it needs, with its own channel. The mirror joins each room once, however many clients want it, and
//! fills a feed of this node, from which they are served like subscribers of its own rooms. Clients that are too far
//! behind for the feed read pages of the owner's log over the same channel.
//!
//! The mirror always reads, and a full feed drops its oldest batches. So a slow client holds up neither the mirror nor the
//! owner.
//!
//! The owner decides where a subscriber begins, in its reply to the client's own join. Only recent answers prove that the owner is still
//! the owner: a node that was paused finds outdated messages in its sockets.

mod mirror;
mod pages;
mod rooms;
#[cfg(test)]
mod rooms_tests;

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use roomkeeper_protocol::{Error, ErrorCode};
use roomkeeper_relay::{Carrier, Peers};
use roomkeeper_types::{LifeId, NodeId, Offset, RoomName};
use tokio::sync::oneshot;
use tokio::sync::oneshot::error::TryRecvError;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use self::mirror::Mirror;
use self::pages::PageReply;
use self::rooms::Following;
use crate::fanout::{Batch, Hub, Newcomer, SharedPush, Subscriber, Told, Waiter};
use crate::host::{Host, Owner};
use crate::router::Router;

/// What mirrors, and the followers of summaries, need of their node.
#[derive(Clone)]
pub(crate) struct Node {
    pub(crate) host: Arc<dyn Host>,
    pub(crate) router: Arc<Router>,
    pub(crate) peers: Arc<Peers>,
    /// Counts what the mirrors deliver.
    pub(crate) hub: Arc<Hub>,
    pub(crate) tasks: TaskTracker,
    /// Cancelled when the node stops.
    pub(crate) stop: CancellationToken,
}

/// This node's mirrors of other owners.
pub(crate) struct Mirrors {
    node: Node,
    nodes: Mutex<HashMap<(NodeId, Carrier), Arc<Mirror>>>,
}

impl Mirrors {
    pub(crate) fn new(node: Node) -> Self {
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
        self.with_mirror(owner, carrier, |mirror| mirror.follow(room, life, waiter.clone()))
    }

    /// Resolves when the owner cannot be reached, or gives no sign of life.
    pub(crate) async fn lost(&self, owner: &Owner) {
        let watch = self.with_mirror(owner, self.node.peers.carrier(), Mirror::watch);
        watch.lost().await;
    }

    /// Calls `act` with the mirror of an owner, and with a new one if it returns `None`, as the mirror has ended.
    fn with_mirror<T>(&self, owner: &Owner, carrier: Carrier, act: impl Fn(&Arc<Mirror>) -> Option<T>) -> T {
        let mut nodes = self.nodes.lock();
        loop {
            let mirror = nodes
                .entry((owner.node, carrier))
                .or_insert_with(|| Mirror::open(&self.node, owner.clone(), carrier));
            if let Some(done) = act(mirror) {
                return done;
            }
            nodes.remove(&(owner.node, carrier));
        }
    }
}

/// Whether messages may be handed out now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Readiness {
    /// They may.
    Ready,
    /// The room's owner does not send its messages yet: the subscription is woken when it does.
    NotYet,
    /// The ownership is in doubt: it may be over, or this node was held up.
    Doubtful,
}

/// A part of a log.
pub(crate) enum Page {
    /// These messages.
    Here(Batch),
    /// Not here yet. The subscription is woken when it is.
    NotYet,
    /// Deleted by retention. The first offset that is kept.
    Trimmed(Offset),
    /// Deleted with the room.
    Gone,
    /// The ownership is in doubt. Ask again soon.
    Doubtful,
}

/// Which part of a log to read, both offsets inclusive. A page may end before `to`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PageAsk {
    pub(crate) life: LifeId,
    pub(crate) from: Offset,
    pub(crate) to: Offset,
}

/// A subscriber's share in a room that this node follows. Dropping it leaves the room.
pub(crate) struct Followed {
    mirror: Arc<Mirror>,
    following: Arc<Following>,
}

/// A page of the owner's log that a subscription waits for.
pub(crate) struct Reading {
    from: Offset,
    reply: oneshot::Receiver<PageReply>,
}

impl Followed {
    pub(crate) fn new(mirror: Arc<Mirror>, following: Arc<Following>) -> Self {
        Self { mirror, following }
    }

    /// Whether messages may be handed out now.
    pub(crate) fn readiness(&self) -> Readiness {
        if self.is_lost() {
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

    /// Whether the ownership or the mirror is lost.
    pub(crate) fn is_lost(&self) -> bool {
        self.following.lost().is_cancelled()
    }

    /// Resolves when it is.
    pub(crate) async fn lost(&self) {
        self.following.lost().cancelled().await;
    }

    /// Takes a page of the owner's log, or asks for it and wakes `waiter` when it has arrived. `reading` keeps the
    /// page that the subscription waits for between two calls.
    ///
    /// # Errors
    /// It cannot be read.
    pub(crate) fn page(
        &self,
        ask: PageAsk,
        waiter: &Arc<Waiter>,
        reading: &mut Option<Reading>,
    ) -> Result<Page, Error> {
        let mut read = match reading.take().filter(|reading| reading.from == ask.from) {
            Some(read) => read,
            None => {
                let reply = self.mirror.page(&self.following, ask.from, ask.to, waiter.clone());
                Reading { from: ask.from, reply }
            }
        };
        match read.reply.try_recv() {
            Err(TryRecvError::Empty) => {
                *reading = Some(read);
                Ok(Page::NotYet)
            }
            Ok(Ok(Some(batch))) => Ok(Page::Here(batch)),
            // The mirror has ended, or the owner does not answer. The subscription ends, or asks again.
            Err(TryRecvError::Closed) | Ok(Ok(None)) => Ok(Page::Doubtful),
            Ok(Err(error)) => match (error.code, error.first) {
                (ErrorCode::NotFound | ErrorCode::Recreated, _) => Ok(Page::Gone),
                (ErrorCode::Unavailable | ErrorCode::Timeout, _) => Ok(Page::Doubtful),
                (ErrorCode::Trimmed, Some(first)) => Ok(Page::Trimmed(Offset(first))),
                _ => Err(error),
            },
        }
    }
}

impl Drop for Followed {
    fn drop(&mut self) {
        self.mirror.release(&self.following);
    }
}
