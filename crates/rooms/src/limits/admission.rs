//! Admission control: bounds the joins, reads and lists that a node's clients have in progress.
//!
//! After a failure, thousands of them arrive at once. Started together, they would delay publishes, deliveries and the links between
//! nodes until those time out, which causes more joins. So a few run, some wait, and the rest are told when to come back.
//!
//! No fixed number suits every machine. A queue begins with an eighth of its slots. It gains one for each quick request that had to
//! wait, and loses one for each slow request.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use roomkeeper_types::NodeId;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::{Instant, timeout};

use super::{Bound, Exceeded};
use crate::config::GatewayConfig;
use crate::metrics::{Limit, Limited};

/// A queue has at least this part of its most slots.
const SLOTS_MIN_PART: u32 = 8;
/// Well below the time in which nodes must answer each other, and above two of the longest round trips.
const QUICK_MAX: Duration = Duration::from_millis(500);
/// Requests that may wait, for each slot that the queue can have.
const QUEUED_PER_SLOT: usize = 16;
/// Requests of one socket that may be in the queues at once, so that a socket with many rooms leaves places to others.
pub(crate) const QUEUED_PER_SOCKET: usize = 32;
const WAIT_MAX: Duration = Duration::from_secs(2);
/// A slot is freed after this long, even if its request has no reply. That request waits for an election, a disk or a stalled client,
/// and must not keep other requests from the CPU.
const SLOT_TIME_MAX: Duration = Duration::from_secs(1);
/// Refused requests are asked to return this far apart per slot, after one to three times the shortest delay.
const RETRY_SPACING: Duration = Duration::from_millis(250);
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
    lists: Arc<Queue>,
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
        let new_queue = || Queue::new(READS, self.reads_max);
        let queue = self.reads.lock().entry(owner).or_insert_with(new_queue).clone();
        queue.enter().await.ok_or_else(|| self.refuse(&queue))
    }

    /// The same for a socket, whose `share` has [`QUEUED_PER_SOCKET`] permits.
    pub(crate) async fn read_within(&self, share: &Semaphore, owner: NodeId) -> Result<Slot, Exceeded> {
        let Ok(_queued) = timeout(WAIT_MAX, share.acquire()).await else {
            self.limited.of(READS.kind).inc();
            return Err(Exceeded { bound: READS, most: self.reads_max, wait: Some(shortest_retry_delay()) });
        };
        self.read(owner).await
    }

    /// Admits a list of rooms.
    pub(crate) async fn list(&self) -> Result<Slot, Exceeded> {
        self.lists.enter().await.ok_or_else(|| self.refuse(&self.lists))
    }

    fn refuse(&self, queue: &Queue) -> Exceeded {
        self.limited.of(queue.bound.kind).inc();
        let most = *queue.slots.lock();
        Exceeded { bound: queue.bound, most, wait: Some(queue.next_retry_delay()) }
    }
}

struct Queue {
    bound: Bound,
    /// The permits of `free` and those in use.
    slots: Mutex<u32>,
    slots_min: u32,
    slots_max: u32,
    free: Arc<Semaphore>,
    waiting: Semaphore,
    /// The end of the backlog of refused requests.
    retries_until: Mutex<Instant>,
}

impl Queue {
    fn new(bound: Bound, slots_max: u32) -> Arc<Self> {
        let slots_min = slots_max.div_ceil(SLOTS_MIN_PART);
        Arc::new(Self {
            bound,
            slots: Mutex::new(slots_min),
            slots_min,
            slots_max,
            free: Arc::new(Semaphore::new(slots_min as usize)),
            waiting: Semaphore::new(slots_max as usize * QUEUED_PER_SLOT),
            retries_until: Mutex::new(Instant::now()),
        })
    }

    async fn enter(self: &Arc<Self>) -> Option<Slot> {
        let _waiting = self.waiting.try_acquire().ok()?;
        let had_to_wait = self.free.available_permits() == 0;
        let permit = timeout(WAIT_MAX, self.free.clone().acquire_owned()).await.ok()?.ok()?;
        let (running, ended) = oneshot::channel();
        let began = Instant::now();
        let queue = self.clone();
        tokio::spawn(async move {
            timeout(SLOT_TIME_MAX, ended).await.ok();
            queue.release(permit, began.elapsed(), had_to_wait);
        });
        Some(Slot { _running: running })
    }

    fn release(&self, permit: OwnedSemaphorePermit, took: Duration, had_to_wait: bool) {
        let mut slots = self.slots.lock();
        if took > QUICK_MAX && *slots > self.slots_min {
            *slots -= 1;
            permit.forget();
        } else if took <= QUICK_MAX && had_to_wait && *slots < self.slots_max {
            *slots += 1;
            self.free.add_permits(1);
        }
    }

    fn next_retry_delay(&self) -> Duration {
        let now = Instant::now();
        let spacing = RETRY_SPACING / *self.slots.lock();
        let mut until = self.retries_until.lock();
        let backlog = (*until - now + spacing).min(RETRY_BACKLOG_MAX);
        *until = now + backlog;
        backlog + shortest_retry_delay()
    }
}

/// Includes jitter, because released SDKs wait for exactly the delay that they are told.
fn shortest_retry_delay() -> Duration {
    RETRY_DELAY_MIN.mul_f64(rand::random_range(1.0..3.0))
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
        let delays: Vec<_> = (0..400).map(refused).collect();
        assert!(matches!((delays[0], delays[40], delays[399]), (0..=1, 10..=11, 30..=31)));
        assert!(admission.read(NodeId(2)).now_or_never().unwrap().is_ok(), "another owner's queue is free");
    }

    #[tokio::test(start_paused = true)]
    async fn slots_grow_while_requests_are_quick_and_shrink_when_they_are_slow() {
        let queue = Queue::new(READS, 64);
        for (requests, ms, slots) in [(8, 10, 8), (500, 10, 64), (64, 600, 8)] {
            let request = async |_| {
                let _slot = queue.enter().await.unwrap();
                tokio::time::sleep(Duration::from_millis(ms)).await;
            };
            futures::future::join_all((0..requests).map(request)).await;
            tokio::time::sleep(SLOT_TIME_MAX).await;
            assert_eq!(queue.free.available_permits(), slots);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn socket_with_many_requests_leaves_places_to_others() {
        let admission = Admission::new(&GatewayConfig::default(), Limited::default());
        let share = Semaphore::new(QUEUED_PER_SOCKET);
        let mut reads: Vec<_> = (0..2_000)
            .map(|_| Box::pin(tokio::task::unconstrained(admission.read_within(&share, OWNER))))
            .collect();
        let _running: Vec<_> =
            reads.iter_mut().filter_map(|read| Some(read.now_or_never()?.unwrap())).collect();
        assert!(admission.read(OWNER).now_or_never().is_none(), "it waits, and is not refused");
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
