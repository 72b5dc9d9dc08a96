//! One subscription's access to its room in a mirror.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use roomkeeper_delivery::fanout::{Newcomer, SharedPush, Told, Waiter};
use roomkeeper_delivery::mirror_wire::{End, HoldsAsk, JoinId, PageAsk};
use roomkeeper_delivery::subscription::{MirroredFeed, OpenHolds, Page, Readiness, Source};
use roomkeeper_host::errors;
use roomkeeper_protocol::{Error, Isolation};
use roomkeeper_room::HoldId;
use roomkeeper_types::Offset;
use tokio::sync::oneshot;
use tokio::sync::oneshot::error::TryRecvError;

use super::follower::Follower;
use super::holds::HoldsReply;
use super::pages::Reading;
use super::rooms::{Following, Status};

/// A subscription's share in a mirrored room. Dropping it leaves the room.
pub(crate) struct Followed {
    pub(super) follower: Arc<Follower>,
    pub(super) following: Arc<Following>,
    pub(super) join: JoinId,
    /// The last stream that the client knows of.
    pub(super) stream: AtomicU64,
    pub(super) is_evicted: Arc<AtomicBool>,
}

/// A subscription's end of a [`Followed`], which its pipeline shares.
struct Feed {
    followed: Arc<Followed>,
    reading: Reading,
    holds: Option<oneshot::Receiver<HoldsReply>>,
}

impl MirroredFeed for Feed {
    fn readiness(&self) -> Readiness {
        let is_ready = match &**self.followed.following.status.load() {
            // The client gets `resumed` first.
            Status::Live { is_current, stream, .. } => {
                *stream == self.followed.stream.load(Ordering::Relaxed) && is_current()
            }
            Status::Ended(End::Deleted) => true,
            Status::Paused | Status::Ended(End::Dropped) => false,
        };
        if is_ready { Readiness::Ready } else { Readiness::Doubtful }
    }

    fn is_dropped(&self) -> bool {
        matches!(**self.followed.following.status.load(), Status::Ended(End::Dropped))
            || self.followed.is_evicted.load(Ordering::Acquire)
    }

    fn take_resumed(&self) -> Option<Arc<SharedPush>> {
        let status = self.followed.following.status.load();
        let Status::Live { stream, resumed, .. } = &**status else { return None };
        let is_news = self.followed.stream.swap(*stream, Ordering::Relaxed) != *stream;
        resumed.as_ref().filter(|_| is_news).cloned()
    }

    fn presence(&self, told: Told, newcomer: Option<&Newcomer>) -> Option<(Arc<SharedPush>, Told)> {
        self.followed.following.roster.lock().tell(told, newcomer)
    }

    fn set_here(&self, is_here: bool) {
        self.followed
            .follower
            .change(|rooms| rooms.set_here(self.followed.following.feed, self.followed.join, is_here));
    }

    fn page(&mut self, ask: PageAsk, waiter: &Arc<Waiter>) -> Result<Page, Error> {
        if matches!(**self.followed.following.status.load(), Status::Ended(End::Deleted)) {
            return Ok(Page::Gone);
        }
        self.reading.take(ask.from, || {
            let mut reply = oneshot::channel().1;
            self.followed.follower.change(|rooms| {
                reply = rooms.pages.want((ask.life, ask.from), ask.to, waiter.clone());
                true
            });
            reply
        })
    }

    fn holds(&mut self, after: Option<HoldId>, waiter: &Arc<Waiter>) -> Result<Option<OpenHolds>, Error> {
        let Followed { follower, following, .. } = &*self.followed;
        if matches!(**following.status.load(), Status::Ended(End::Deleted)) {
            return Ok(Some(OpenHolds { pushes: Vec::new(), last: None, next: Offset(u64::MAX) }));
        }
        let Some(mut reply) = self.holds.take() else {
            let ask = HoldsAsk { feed: following.feed, after: after.map(Into::into) };
            follower.change(|rooms| {
                self.holds = rooms.want_holds(ask, waiter.clone());
                true
            });
            return self.holds.as_ref().map(|_| None).ok_or_else(errors::no_owner);
        };
        match reply.try_recv() {
            Ok(reply) => reply.map(Some),
            Err(TryRecvError::Closed) => Err(errors::no_owner()),
            Err(TryRecvError::Empty) => {
                self.holds = Some(reply);
                Ok(None)
            }
        }
    }

    fn forget_page(&mut self) {
        self.reading = Reading::default();
    }

    fn end_membership(&self) {
        self.followed.end_membership();
    }
}

impl Followed {
    pub(crate) fn into_source(self: Arc<Self>) -> Source {
        Source::Mirrored(Box::new(Feed { followed: self, reading: Reading::default(), holds: None }))
    }

    /// Refuses a reader of held messages whose owner cannot serve it.
    pub(crate) fn check_isolation(&self, isolation: Isolation) -> Result<(), Error> {
        let is_served = isolation == Isolation::Committed || self.follower.has_holds();
        if is_served { Ok(()) } else { Err(errors::needs_upgraded_nodes()) }
    }

    /// Takes the client out of presence for good. Returns whether it was a member.
    pub(crate) fn end_membership(&self) -> bool {
        self.follower.change(|rooms| rooms.end_membership(self.following.feed, self.join))
    }

    /// Takes the client out of presence, and waits until the owner knows that. The next owner never hears of the member.
    pub(crate) async fn leave(&self) {
        let is_live = matches!(**self.following.status.load(), Status::Live { .. });
        if self.end_membership() && is_live {
            self.follower.ping().await;
        }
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
