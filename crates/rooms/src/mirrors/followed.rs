//! One subscription's access to its room in a mirror.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use roomkeeper_protocol::Error;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use super::follower::Follower;
use super::rooms::{Following, Status};
use super::wire::{End, JoinId};
use super::{Page, PageAsk, Readiness, Reading};
use crate::fanout::{Newcomer, SharedPush, Told, Waiter};

/// A subscription's share in a mirrored room. Dropping it leaves the room.
pub(crate) struct Followed {
    pub(super) follower: Arc<Follower>,
    pub(super) following: Arc<Following>,
    pub(super) join: JoinId,
    /// The last stream that the client knows of.
    pub(super) stream: AtomicU64,
    pub(super) is_evicted: Arc<AtomicBool>,
    /// For a bound client: cancelled when the stream of its join ends.
    pub(super) stops: Option<CancellationToken>,
}

impl Followed {
    /// Whether messages may be handed out now.
    pub(crate) fn readiness(&self) -> Readiness {
        let is_ready = match &**self.following.status.load() {
            // The client gets `resumed` first.
            Status::Live { is_current, stream, .. } => {
                *stream == self.stream.load(Ordering::Relaxed) && is_current()
            }
            Status::Ended(End::Deleted) => true,
            Status::Paused | Status::Ended(End::Dropped) => false,
        };
        if is_ready { Readiness::Ready } else { Readiness::Doubtful }
    }

    /// Whether the subscription cannot continue, and its client has to join again.
    pub(crate) fn is_dropped(&self) -> bool {
        matches!(**self.following.status.load(), Status::Ended(End::Dropped))
            || self.is_evicted.load(Ordering::Acquire)
    }

    /// The push `resumed`, once after each change of the stream. A bound client gets none, and nothing of the next stream.
    pub(crate) fn take_resumed(&self) -> Option<Arc<SharedPush>> {
        let status = self.following.status.load();
        let Status::Live { stream, resumed, .. } = &**status else { return None };
        let is_news = self.stops.is_none() && self.stream.swap(*stream, Ordering::Relaxed) != *stream;
        resumed.as_ref().filter(|_| is_news).cloned()
    }

    /// For a bound client: cancelled when the mirror has lost the owner.
    pub(crate) fn stops(&self) -> Option<CancellationToken> {
        self.stops.clone()
    }

    /// The next presence push for the subscriber.
    pub(crate) fn presence(
        &self,
        told: Told,
        newcomer: Option<&Newcomer>,
    ) -> Option<(Arc<SharedPush>, Told)> {
        self.following.roster.lock().tell(told, newcomer)
    }

    /// Notes whether the client is present.
    pub(crate) fn set_here(&self, is_here: bool) {
        self.follower.change(|rooms| rooms.set_here(self.following.feed, self.join, is_here));
    }

    /// Takes the client out of presence for good. Returns whether it was a member.
    pub(crate) fn end_membership(&self) -> bool {
        self.follower.change(|rooms| rooms.end_membership(self.following.feed, self.join))
    }

    /// The same, but waits until the owner knows that. The next owner never hears of the member.
    pub(crate) async fn leave(&self) {
        let is_live = matches!(**self.following.status.load(), Status::Live { .. });
        if self.end_membership() && is_live {
            self.follower.ping().await;
        }
    }

    /// Takes a page of the owner's log, or asks for it and wakes `waiter` when it has arrived.
    ///
    /// # Errors
    /// It cannot be read.
    pub(crate) fn page(
        &self,
        ask: PageAsk,
        waiter: &Arc<Waiter>,
        reading: &mut Reading,
    ) -> Result<Page, Error> {
        if matches!(**self.following.status.load(), Status::Ended(End::Deleted)) {
            return Ok(Page::Gone);
        }
        reading.take(ask.from, || {
            let mut reply = oneshot::channel().1;
            self.follower.change(|rooms| {
                reply = rooms.pages.want((ask.life, ask.from), ask.to, waiter.clone());
                true
            });
            reply
        })
    }
}

impl Drop for Followed {
    fn drop(&mut self) {
        self.follower.change(|rooms| {
            rooms.release(self.following.feed, self.join);
            true
        });
    }
}
