//! Admission control: bounds the joins, reads and lists that a node's clients have in progress.
//!
//! After a failure, thousands of them arrive at once. Started together, they would delay publishes, deliveries and the links between
//! nodes until those time out, which causes more joins. So a few run, some wait, and the rest are told when to come back.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use roomkeeper_types::{NodeId, RoomName};
use tokio::sync::{Semaphore, oneshot};
use tokio::time::{Instant, timeout};

use super::{Bound, Exceeded};
use crate::config::GatewayConfig;
use crate::host::Route;
use crate::metrics::{Limit, Limited};
use crate::rooms::Rooms;

/// Requests that may wait, for each one that may run.
const QUEUED_PER_SLOT: usize = 16;
const WAIT_MAX: Duration = Duration::from_secs(2);
/// A slot is freed after this long, even if its request has no reply. That request waits for an election, a disk or a stalled client,
/// and must not keep other requests from the CPU.
const SLOT_TIME_MAX: Duration = Duration::from_secs(1);
/// Refused requests are asked to return this far apart, after one to three times the shortest delay.
const RETRY_SPACING: Duration = Duration::from_millis(1);
const RETRY_DELAY_MIN: Duration = Duration::from_millis(500);
const RETRY_BACKLOG_MAX: Duration = Duration::from_secs(30);

const READS: Bound =
    Bound { kind: Limit::ConcurrentReads, what: "the node is busy; joins and reads in progress" };
const LISTS: Bound = Bound { kind: Limit::ConcurrentLists, what: "the node is busy; lists in progress" };

/// The queues of a node.
pub(crate) struct Admission {
    /// One for each owner, so that a slow owner delays only its own rooms.
    reads: Mutex<HashMap<NodeId, Arc<Queue>>>,
    reads_max: u32,
    lists: Queue,
    limited: Limited,
}

/// The right to run one request, until this is dropped.
pub(crate) struct Slot {
    _running: oneshot::Sender<()>,
}

impl Admission {
    pub(crate) fn new(config: &GatewayConfig, limited: Limited) -> Self {
        let lists = Queue::new(LISTS, config.max_concurrent_lists);
        Self { reads: Mutex::default(), reads_max: config.max_concurrent_reads, lists, limited }
    }

    /// Admits a join or a read of a room that `owner` owns.
    pub(crate) async fn read(&self, owner: NodeId) -> Result<Slot, Exceeded> {
        let new_queue = || Arc::new(Queue::new(READS, self.reads_max));
        let queue = self.reads.lock().entry(owner).or_insert_with(new_queue).clone();
        queue.enter().await.ok_or_else(|| self.refuse(&queue))
    }

    /// Admits a list of rooms.
    pub(crate) async fn list(&self) -> Result<Slot, Exceeded> {
        self.lists.enter().await.ok_or_else(|| self.refuse(&self.lists))
    }

    fn refuse(&self, queue: &Queue) -> Exceeded {
        self.limited.of(queue.bound.kind).inc();
        Exceeded { bound: queue.bound, most: queue.running_max, wait: Some(queue.next_retry_delay()) }
    }
}

impl Rooms {
    /// Waits until `deadline` for the room's owner, and then for a slot. `None`: there is no owner, and the request fails by itself.
    pub(crate) async fn admit_read(
        &self,
        room: &RoomName,
        deadline: Instant,
    ) -> Result<Option<Slot>, Exceeded> {
        let shard = self.router.find(room).await.shard;
        let owner = match self.host.wait_route(shard, None, deadline).await {
            Route::Owned(_) => self.host.identity().node,
            Route::Elsewhere(owner) => owner.node,
            Route::Electing(_) => return Ok(None),
        };
        self.admission.read(owner).await.map(Some)
    }
}

struct Queue {
    bound: Bound,
    running_max: u32,
    running: Arc<Semaphore>,
    waiting: Semaphore,
    /// The end of the backlog of refused requests.
    retries_until: Mutex<Instant>,
}

impl Queue {
    fn new(bound: Bound, running_max: u32) -> Self {
        Self {
            bound,
            running_max,
            running: Arc::new(Semaphore::new(running_max as usize)),
            waiting: Semaphore::new(running_max as usize * QUEUED_PER_SLOT),
            retries_until: Mutex::new(Instant::now()),
        }
    }

    async fn enter(&self) -> Option<Slot> {
        let _waiting = self.waiting.try_acquire().ok()?;
        let permit = timeout(WAIT_MAX, self.running.clone().acquire_owned()).await.ok()?.ok()?;
        let (running, ended) = oneshot::channel();
        tokio::spawn(async move {
            timeout(SLOT_TIME_MAX, ended).await.ok();
            drop(permit);
        });
        Some(Slot { _running: running })
    }

    /// Includes jitter, because released SDKs wait for exactly the delay that they are told.
    fn next_retry_delay(&self) -> Duration {
        let now = Instant::now();
        let mut until = self.retries_until.lock();
        let backlog = (*until - now + RETRY_SPACING).min(RETRY_BACKLOG_MAX);
        *until = now + backlog;
        backlog + RETRY_DELAY_MIN.mul_f64(rand::random_range(1.0..3.0))
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    const OWNER: NodeId = NodeId(1);

    fn one_at_a_time() -> Admission {
        Admission::new(
            &GatewayConfig { max_concurrent_reads: 1, ..GatewayConfig::default() },
            Limited::default(),
        )
    }

    #[tokio::test(start_paused = true)]
    async fn full_queue_refuses_at_once_and_spreads_the_retries() {
        let admission = one_at_a_time();
        let _running = admission.read(OWNER).await.unwrap();
        let mut waiting: Vec<_> = (0..QUEUED_PER_SLOT).map(|_| Box::pin(admission.read(OWNER))).collect();
        assert!(waiting.iter_mut().all(|read| read.now_or_never().is_none()));
        let refused =
            |_| admission.read(OWNER).now_or_never().unwrap().err().unwrap().wait.unwrap().as_secs();
        let delays: Vec<_> = (0..40_000).map(refused).collect();
        assert!(matches!((delays[0], delays[10_000], delays[39_999]), (0..=1, 10..=11, 30..=31)));
        assert!(admission.read(NodeId(2)).now_or_never().unwrap().is_ok(), "another owner's queue is free");
    }

    #[tokio::test(start_paused = true)]
    async fn slot_is_freed_by_the_reply_or_when_its_request_hangs() {
        let admission = one_at_a_time();
        let start = Instant::now();
        drop(admission.read(OWNER).await.unwrap());
        let _hanging = admission.read(OWNER).await.unwrap();
        assert_eq!(start.elapsed(), Duration::ZERO);
        admission.read(OWNER).await.unwrap();
        assert_eq!(start.elapsed(), SLOT_TIME_MAX);
    }
}
