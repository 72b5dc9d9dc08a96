//! Follows shards across changes of owner, for mirrors and for summaries. One task follows each shard, over one stream at a time.
//!
//! Each request and report wakes that task. So its timers and watches have wakers of their own, and are not polled each time.

mod recency;

use std::collections::HashMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use roomkeeper_fair::with_own_waker;
use roomkeeper_host::router::next_route;
use roomkeeper_host::{Owned, Owner, Route};
use roomkeeper_owner::Rooms;
use roomkeeper_types::ShardId;
use tokio::time::{Instant, sleep, timeout};

pub(crate) use recency::{DOUBT_CHECK, Recency, StreamEnd};

/// How often a task checks whether it still has clients.
const UNUSED_CHECK: Duration = Duration::from_secs(10);
/// Pause after an attempt that brought no report.
const RETRY: Duration = Duration::from_millis(20);

/// What this node keeps of one shard for its clients.
pub(crate) trait ShardFollower: Send + Sync + 'static {
    fn new(rooms: Arc<Rooms>) -> Self;

    /// Serves one stream from this node.
    fn follow_own(self: &Arc<Self>, owned: Owned) -> impl Future<Output = StreamEnd> + Send;

    /// Opens a stream to another node by `due`, and serves it.
    fn follow_other(
        self: &Arc<Self>,
        owner: &Owner,
        due: Instant,
        hold: Duration,
    ) -> impl Future<Output = StreamEnd> + Send;

    /// A stream has ended, or could not be opened.
    fn interrupt(&self) {}

    /// The shard has had no owner for too long.
    fn orphan(&self);

    /// Whether no client depends on it.
    fn is_unused(&self) -> bool;

    /// The last call.
    fn close(&self);
}

/// This node's followers of one kind.
pub(crate) struct Followers<F> {
    rooms: Arc<Rooms>,
    /// Only its task removes an entry.
    shards: Mutex<HashMap<ShardId, Entry<F>>>,
}

struct Entry<F> {
    follower: Arc<F>,
    /// How long its clients wait for an owner.
    hold: Duration,
}

impl<F: ShardFollower> Followers<F> {
    pub(crate) fn new(rooms: Arc<Rooms>) -> Arc<Self> {
        Arc::new(Self { rooms, shards: Mutex::default() })
    }

    /// Calls `add` with the shard's follower, which is not closed before `add` returns.
    pub(crate) fn with<T>(
        self: &Arc<Self>,
        shard: ShardId,
        hold: Duration,
        add: impl FnOnce(&Arc<F>) -> T,
    ) -> T {
        let mut shards = self.shards.lock();
        let entry = shards.entry(shard).or_insert_with(|| {
            let follower = Arc::new(F::new(self.rooms.clone()));
            self.rooms.tasks().spawn(self.clone().run(shard, follower.clone()));
            Entry { follower, hold }
        });
        entry.hold = hold;
        add(&entry.follower)
    }

    async fn run(self: Arc<Self>, shard: ShardId, follower: Arc<F>) {
        let removal = pin!(self.remove_when_unused(shard));
        tokio::select! {
            never = self.follow(shard, &follower) => never,
            () = with_own_waker(removal) => follower.close(),
        }
    }

    /// A node that stops uses no follower.
    async fn remove_when_unused(&self, shard: ShardId) {
        loop {
            let has_stopped = timeout(UNUSED_CHECK, self.rooms.stop().cancelled()).await.is_ok();
            let mut shards = self.shards.lock();
            if has_stopped || shards[&shard].follower.is_unused() {
                shards.remove(&shard);
                return;
            }
        }
    }

    /// Opens a stream to each owner in turn.
    async fn follow(&self, shard: ShardId, follower: &Arc<F>) -> ! {
        let mut stale = None;
        let mut unserved_since = Instant::now();
        loop {
            let hold = self.shards.lock()[&shard].hold;
            let owner_due = unserved_since + hold;
            let route = next_route(self.rooms.host().as_ref(), shard, stale, owner_due).await;
            stale = Some(route.tenure().epoch);
            let end = match route {
                Route::Owned(owned) => follower.follow_own(owned).await,
                Route::Elsewhere(owner) => follower.follow_other(&owner, owner_due, hold).await,
                Route::Electing(_) => StreamEnd::Unserved,
            };
            follower.interrupt();
            if end == StreamEnd::Served {
                unserved_since = Instant::now();
                continue;
            }
            if end == StreamEnd::Stalled || Instant::now() >= owner_due {
                follower.orphan();
                unserved_since = Instant::now();
            }
            sleep(RETRY).await;
        }
    }
}
