//! Checks: backends that may refuse a message before it is stored (`docs/checks.md`). The crate `services` implements [`Check`].
//!
//! - `job`: a publish that waits for its checks, and the ways in which it ends.
//! - `queue`: one sender's publishes to one room, in order.
//! - `round`: decides about the first publishes of a queue. `screen`: which of them no check gets to see.

mod job;
mod queue;
mod round;
mod screen;

use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use futures::future::BoxFuture;
use roomkeeper_cluster::Reads;
use roomkeeper_fair::{FairSemaphore, Mutex};
use roomkeeper_room::NewMessage;
use roomkeeper_types::{RoomName, UserId};
use tokio::sync::watch;

use job::QueueKey;
use queue::Queue;

pub(crate) use job::{Job, Reply};

/// Bytes that may wait for one check. Beyond that its publishers wait, and those of other checks do not.
const CHECK_BYTES_MAX: u32 = 64 << 20;

/// One check of the cluster.
pub trait Check: Send + Sync + 'static {
    /// Whether it applies to this room.
    fn covers(&self, room: &RoomName) -> bool;

    /// Decides about messages or edits, within its own timeout once the sender has its turn. Dropping the future ends the request.
    fn ask<'a>(
        &'a self,
        room: &'a RoomName,
        from: &'a UserId,
        messages: &'a [NewMessage],
    ) -> BoxFuture<'a, CheckAnswer>;
}

/// What a [`Check`] has decided.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CheckAnswer {
    /// Exactly one entry for each message: why it is refused, or `None` if it is accepted.
    Reasons(Vec<Option<String>>),
    /// Nothing. The sender has to try again.
    Unavailable,
}

struct Defined {
    check: Arc<dyn Check>,
    /// One permit for each byte that may wait.
    space: FairSemaphore<UserId>,
}

/// The checks that this node applies to the rooms that it owns. It starts without any.
pub struct Checks {
    /// `None` while they are not known.
    defined: watch::Sender<Option<Arc<[Defined]>>>,
    /// The number of queues, plus one unless there is known to be no check.
    uses: AtomicUsize,
    queues: Mutex<HashMap<QueueKey, Weak<Queue>>>,
    reads: Reads,
}

impl Checks {
    pub(crate) fn new(reads: Reads) -> Arc<Self> {
        Arc::new(Self {
            defined: watch::Sender::new(Some(Arc::from(Vec::new()))),
            uses: AtomicUsize::new(0),
            queues: Mutex::default(),
            reads,
        })
    }

    /// Makes the publishes of all clients wait for [`Checks::replace`], because the cluster's checks are not known.
    pub fn suspend(&self) {
        self.set(None);
    }

    /// Applies these checks from now on, also to publishes that wait.
    pub fn replace(&self, checks: Vec<Arc<dyn Check>>) {
        let define = |check| Defined { check, space: FairSemaphore::new(CHECK_BYTES_MAX) };
        self.set(Some(checks.into_iter().map(define).collect()));
    }

    fn set(&self, defined: Option<Arc<[Defined]>>) {
        let uses = |defined: Option<&[Defined]>| usize::from(defined.is_none_or(|all| !all.is_empty()));
        self.uses.fetch_add(uses(defined.as_deref()), Ordering::AcqRel);
        let former = self.defined.send_replace(defined);
        self.uses.fetch_sub(uses(former.as_deref()), Ordering::AcqRel);
    }

    /// Whether any publish may have to wait here. This is all that a cluster without checks pays.
    pub(crate) fn is_in_use(&self) -> bool {
        self.uses.load(Ordering::Acquire) > 0
    }

    /// Whether a check applies to the room, or that is not known yet.
    pub(crate) fn may_cover(&self, room: &RoomName) -> bool {
        self.defined.borrow().as_deref().is_none_or(|all| all.iter().any(|it| it.check.covers(room)))
    }

    /// Whether a check is known to apply to the room.
    pub fn covers(&self, room: &RoomName) -> bool {
        self.is_in_use()
            && self.defined.borrow().as_deref().is_some_and(|all| all.iter().any(|it| it.check.covers(room)))
    }

    /// The space of the room's first check.
    fn space_of(&self, room: &RoomName) -> Option<FairSemaphore<UserId>> {
        let defined = self.defined.borrow().clone()?;
        defined.iter().find(|it| it.check.covers(room)).map(|it| it.space.clone())
    }

    /// The checks of a room. Waits until they are known.
    async fn of_room(&self, room: &RoomName) -> Vec<Arc<dyn Check>> {
        let mut changes = self.defined.subscribe();
        loop {
            let defined = changes.borrow_and_update().clone();
            if let Some(all) = defined {
                return all.iter().filter(|it| it.check.covers(room)).map(|it| it.check.clone()).collect();
            }
            changes.changed().await.expect("`self` holds the sender");
        }
    }
}
