//! Admission control: bounds the joins, reads and lists that a node's clients have in progress.
//!
//! After a failure, thousands of them arrive at once. Started together, they would delay publishes, deliveries and the links between
//! nodes until those time out, which causes more joins. So a few run, and the others wait in a fair queue. A request that reaches its deadline
//! is told when to come back, from the length of the queue and its measured speed.
//!
//! No fixed number suits every machine. A queue begins with an eighth of its slots. It gains one for each quick request that had to
//! wait, and loses one for each slow request. No user holds all of them, because a request may wait at its owner for its user's turn.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;
use std::time::Duration;

use roomkeeper_fair::{FairQueue, Mutex, Ticket, user_slots_max};
use roomkeeper_host::config::GatewayConfig;
use roomkeeper_host::metrics::{Limit, Limited};
use roomkeeper_types::{NodeId, UserId};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

use super::{Bound, Exceeded};

/// A queue has at least this part of its most slots.
const SLOTS_MIN_PART: u32 = 8;
/// Well below the time in which nodes must answer each other, and above two of the longest round trips.
const QUICK_MAX: Duration = Duration::from_millis(500);
/// Lists that may wait, for each slot that their queue can have. Each holds a part of the budget for unread replies.
const LISTS_PER_SLOT: usize = 16;
/// A slot is freed after this long, even if its request has no reply. That request waits for an election, a disk or a stalled client,
/// and must not keep other requests from the CPU.
const SLOT_TIME_MAX: Duration = Duration::from_secs(1);
/// A join that waits this long shows a backlog. The joins of one client that opens its rooms pass sooner.
const BACKLOG_WAIT_MIN: Duration = Duration::from_millis(100);
/// How long such a join counts. Above [`SLOT_TIME_MAX`], so that the next one follows in time.
const BACKLOG_LASTS: Duration = Duration::from_millis(1_500);
/// One turn in this many goes to the priority whose next request is oldest, so that none starves.
const OLDEST_EVERY: u64 = 8;
/// The last request makes up this part of the average time in a slot.
const AVERAGE_PART: u32 = 16;
/// A refused request returns after one to three times this delay, plus its share of the backlog.
const RETRY_DELAY_MIN: Duration = Duration::from_millis(500);
const RETRY_BACKLOG_MAX: Duration = Duration::from_secs(10);

const READS: Bound =
    Bound::of_busy_node(Limit::ConcurrentReads, "the node is busy; joins and reads in progress");
const LISTS: Bound = Bound::of_busy_node(Limit::ConcurrentLists, "the node is busy; lists in progress");
const MIRROR_JOINS: Bound =
    Bound::of_busy_node(Limit::ConcurrentReads, "the node is busy; joins that wait for one shard's owner");

/// Which requests go first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Priority {
    /// Requests that hold something scarce while they wait: a whole connection, or the memory for a page.
    High,
    /// Joins, and the views of apps.
    Normal,
    /// Summaries, and downloads whose ticket may be false.
    Low,
}

/// The queues of a node.
pub struct Admission {
    /// One for each owner, so that a slow owner delays only its own rooms.
    reads: Mutex<HashMap<NodeId, Arc<Queue>>>,
    reads_max: u32,
    lists: Arc<Queue>,
    pub(crate) limited: Limited,
}

/// The right to run one request, until this is dropped.
pub struct Slot {
    _running: oneshot::Sender<()>,
}

impl Admission {
    /// Empty queues, with the sizes of these settings.
    pub fn new(config: &GatewayConfig, limited: Limited) -> Self {
        let lists = Queue::new(LISTS, config.max_concurrent_lists, limited.clone());
        Self { reads: Mutex::default(), reads_max: config.max_concurrent_reads, lists, limited }
    }

    /// The queue for the joins and reads of the rooms that `owner` owns.
    pub fn reads(&self, owner: NodeId) -> Arc<Queue> {
        let new_queue = || Queue::new(READS, self.reads_max, self.limited.clone());
        self.reads.lock().entry(owner).or_insert_with(new_queue).clone()
    }

    /// Admits a list of rooms within this time.
    pub async fn list(&self, user: &UserId, within: Duration) -> Result<Slot, Exceeded> {
        let queue = &self.lists;
        if queue.state.lock().waiting() >= queue.slots_max as usize * LISTS_PER_SLOT {
            return Err(queue.refuse());
        }
        timeout(within, queue.enter(Priority::Normal, Some(user.clone()))).await.map_err(|_| queue.refuse())
    }
}

/// Counts an admitted join for which its mirror has no place, and tells it when to come back.
pub fn refuse_mirror_join(limited: &Limited, most: u32) -> Exceeded {
    limited.of(MIRROR_JOINS.kind).inc();
    Exceeded { bound: MIRROR_JOINS, most, wait: Some(retry_delay()) }
}

/// With jitter, because released SDKs wait for exactly the delay that they are told.
fn retry_delay() -> Duration {
    RETRY_DELAY_MIN.mul_f64(rand::random_range(1.0..3.0))
}

/// Slots, and the requests that wait for them. Each connection bounds its own requests, and so the length.
pub struct Queue {
    bound: Bound,
    slots_min: u32,
    slots_max: u32,
    limited: Limited,
    state: Mutex<State>,
}

struct State {
    slots: u32,
    running: u32,
    /// The slots of each known user who has any.
    held: HashMap<UserId, u32>,
    /// For each priority.
    waiters: [FairQueue<Option<UserId>, Waiter>; 3],
    arrivals: u64,
    turns: u64,
    /// The moving average of the time in a slot.
    slot_time: Duration,
    /// Refused requests that are expected back. Each request that ends takes one off, and an empty queue all.
    refused: u32,
    backlogged_until: Option<Instant>,
}

struct Waiter {
    arrival: u64,
    user: Option<UserId>,
    slot: oneshot::Sender<Slot>,
}

impl State {
    fn waiting(&self) -> usize {
        self.waiters.iter().map(FairQueue::len).sum()
    }

    fn has_slot_for(&self, user: Option<&UserId>) -> bool {
        let held = user.and_then(|user| self.held.get(user)).copied().unwrap_or_default();
        self.running < self.slots && held < user_slots_max(self.slots)
    }

    /// Passes over users who hold their part.
    fn next_waiter(&mut self) -> Option<Waiter> {
        for line in 0..self.waiters.len() {
            while self.waiters[line].peek().is_some_and(|(next, _)| !self.has_slot_for(next.user.as_ref())) {
                self.waiters[line].skip();
            }
        }
        let mut lines = self.waiters.iter_mut().filter(|line| line.peek().is_some());
        let line = if (self.turns + 1).is_multiple_of(OLDEST_EVERY) {
            lines.min_by_key(|line| line.peek().map(|(next, _)| next.arrival))
        } else {
            lines.next()
        };
        let waiter = line.and_then(FairQueue::pop);
        self.turns += u64::from(waiter.is_some());
        self.waiters.iter_mut().for_each(FairQueue::rewind);
        waiter
    }
}

/// A place in a queue, which is given up when this is dropped.
struct Place<'q> {
    queue: &'q Queue,
    priority: Priority,
    user: Option<UserId>,
    ticket: Ticket,
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        self.queue.state.lock().waiters[self.priority as usize].remove(&self.user, self.ticket);
    }
}

impl Queue {
    fn new(bound: Bound, slots_max: u32, limited: Limited) -> Arc<Self> {
        let slots_min = slots_max.div_ceil(SLOTS_MIN_PART);
        let state = State {
            slots: slots_min,
            running: 0,
            held: HashMap::new(),
            waiters: Default::default(),
            arrivals: 0,
            turns: 0,
            slot_time: Duration::ZERO,
            refused: 0,
            backlogged_until: None,
        };
        Arc::new(Self { bound, slots_min, slots_max, limited, state: Mutex::new(state) })
    }

    /// Waits for a slot. Requests without a known user share one account. Cancel-safe.
    pub async fn enter(self: &Arc<Self>, priority: Priority, user: Option<UserId>) -> Slot {
        let (waiter, slot) = oneshot::channel();
        let _place = {
            let mut state = self.state.lock();
            if state.has_slot_for(user.as_ref()) {
                return self.occupy(&mut state, user, false);
            }
            state.arrivals += 1;
            let waiter = Waiter { arrival: state.arrivals, user: user.clone(), slot: waiter };
            let ticket = state.waiters[priority as usize].push(user.clone(), 1, waiter);
            Place { queue: self, priority, user, ticket }
        };
        let queued = Instant::now();
        let slot = slot.await.expect("only its place removes a waiter without a slot");
        if priority == Priority::Normal && queued.elapsed() >= BACKLOG_WAIT_MIN {
            self.state.lock().backlogged_until = Some(Instant::now() + BACKLOG_LASTS);
        }
        slot
    }

    /// Whether a request may keep its slot while it waits for a heartbeat, because enough remain for joins.
    pub fn has_spare_slots(&self) -> bool {
        let state = self.state.lock();
        state.running <= state.slots / 2
    }

    /// While joins wait: the earliest time at which that counts as over.
    pub fn backlogged_until(&self) -> Option<Instant> {
        self.state.lock().backlogged_until.filter(|until| Instant::now() < *until)
    }

    /// Counts a request that has waited too long, and tells it when to come back.
    pub fn refuse(&self) -> Exceeded {
        self.limited.of(self.bound.kind).inc();
        let mut state = self.state.lock();
        state.refused = state.refused.saturating_add(1);
        let ahead = u32::try_from(state.waiting()).unwrap_or(u32::MAX).saturating_add(state.refused);
        // Half of their time: the SDKs add to a delay, and a request that returns early only waits here.
        let backlog = (state.slot_time * ahead / state.slots / 2).min(RETRY_BACKLOG_MAX);
        let wait = backlog + retry_delay();
        Exceeded { bound: self.bound, most: state.slots, wait: Some(wait) }
    }

    fn occupy(self: &Arc<Self>, state: &mut State, user: Option<UserId>, had_to_wait: bool) -> Slot {
        state.running += 1;
        if let Some(user) = &user {
            *state.held.entry(user.clone()).or_default() += 1;
        }
        let (running, ended) = oneshot::channel();
        let began = Instant::now();
        let queue = self.clone();
        tokio::spawn(async move {
            timeout(SLOT_TIME_MAX, ended).await.ok();
            queue.release(user, began.elapsed(), had_to_wait);
        });
        Slot { _running: running }
    }

    fn release(self: &Arc<Self>, user: Option<UserId>, took: Duration, had_to_wait: bool) {
        let mut state = self.state.lock();
        state.running -= 1;
        if let Some(Entry::Occupied(mut held)) = user.map(|user| state.held.entry(user)) {
            *held.get_mut() -= 1;
            if *held.get() == 0 {
                held.remove();
            }
        }
        state.slot_time = (state.slot_time * (AVERAGE_PART - 1) + took) / AVERAGE_PART;
        if took > QUICK_MAX {
            state.slots = self.slots_min.max(state.slots - 1);
        } else if had_to_wait {
            state.slots = self.slots_max.min(state.slots + 1);
        }
        while state.running < state.slots
            && let Some(waiter) = state.next_waiter()
        {
            // If the request has just given up, dropping its slot frees it again.
            drop(waiter.slot.send(self.occupy(&mut state, waiter.user, true)));
        }
        let is_idle = state.running < state.slots && state.waiting() == 0;
        state.refused = if is_idle { 0 } else { state.refused.saturating_sub(1) };
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use futures::future::join_all;
    use tokio::time::sleep;

    use super::*;

    fn queue(slots: u32) -> Arc<Queue> {
        Queue::new(READS, slots, Limited::default())
    }

    async fn run(queue: &Arc<Queue>, requests: usize, ms: u64) {
        let request = async |_| {
            let _slot = queue.enter(Priority::Normal, None).await;
            sleep(Duration::from_millis(ms)).await;
        };
        join_all((0..requests).map(request)).await;
        sleep(SLOT_TIME_MAX).await;
    }

    #[tokio::test(start_paused = true)]
    async fn requests_run_by_priority_and_none_starves() {
        let (queue, order) = (queue(1), Mutex::new(String::new()));
        let request = async |name: char| {
            let priority = match name {
                'h' => Priority::High,
                'n' => Priority::Normal,
                _ => Priority::Low,
            };
            let _slot = queue.enter(priority, None).await;
            order.lock().push(name);
        };
        join_all("lllnnnnnnnnh".chars().map(request)).await;
        assert_eq!(*order.lock(), "lhnnnnnnlnnl");
    }

    #[tokio::test(start_paused = true)]
    async fn users_of_one_priority_take_turns() {
        let queue = queue(1);
        let order = Mutex::new(String::new());
        let request = async |user: char| {
            let _slot = queue.enter(Priority::Normal, user.to_string().parse().ok()).await;
            order.lock().push(user);
        };
        join_all("eeeeeaa".chars().map(request)).await;
        assert_eq!(*order.lock(), "eeaeaee");
    }

    #[tokio::test(start_paused = true)]
    async fn slow_requests_of_one_user_leave_slots_to_others() {
        let queue = queue(64);
        let slow = async |_| {
            let _slot = queue.enter(Priority::High, "eve".parse().ok()).await;
            sleep(SLOT_TIME_MAX).await;
        };
        let joins = async {
            for _ in 0..3 {
                sleep(SLOT_TIME_MAX * 3 / 4).await;
                let began = Instant::now();
                drop(queue.enter(Priority::Normal, "ann".parse().ok()).await);
                assert_eq!(began.elapsed(), Duration::ZERO);
            }
        };
        tokio::join!(join_all((0..40).map(slow)), joins);
        sleep(SLOT_TIME_MAX).await;
        assert!(queue.state.lock().held.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn retry_delay_follows_the_length_and_the_speed_of_the_queue() {
        for (waiting, ms, seconds) in
            [(0, 100, 0..=1), (100, 1, 0..=1), (100, 100, 5..=6), (999, 100, 10..=11)]
        {
            let queue = queue(1);
            run(&queue, 100, ms).await;
            let _running = queue.enter(Priority::Normal, None).await;
            let mut waiters: Vec<_> =
                (0..waiting).map(|_| Box::pin(queue.enter(Priority::Normal, None))).collect();
            assert!(waiters.iter_mut().all(|waiter| waiter.now_or_never().is_none()));
            let delay = queue.refuse().wait.unwrap();
            assert!(seconds.contains(&delay.as_secs()), "{waiting} of {ms} ms: {delay:?}");
            drop(waiters);
            assert_eq!(queue.state.lock().waiting(), 0);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn refusals_are_spread_out_until_the_queue_is_empty() {
        let queue = queue(1);
        run(&queue, 100, 100).await;
        let delay = || queue.refuse().wait.unwrap().as_secs();
        let delays: Vec<_> = (0..300).map(|_| delay()).collect();
        assert!(matches!((delays[0], delays[100], delays[299]), (0..=1, 5..=6, 10..=11)), "{delays:?}");
        run(&queue, 1, 100).await;
        assert!(delay() <= 1);
    }

    #[tokio::test(start_paused = true)]
    async fn slots_grow_while_requests_are_quick_and_shrink_when_they_are_slow() {
        let queue = queue(64);
        for (requests, ms, slots) in [(8, 10, 8), (5_000, 10, 64), (64, 600, 8)] {
            run(&queue, requests, ms).await;
            let state = queue.state.lock();
            assert_eq!((state.slots, state.running), (slots, 0));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn slot_is_freed_by_the_reply_or_when_its_request_hangs() {
        let queue = queue(1);
        let start = Instant::now();
        drop(queue.enter(Priority::Normal, None).await);
        let _hanging = queue.enter(Priority::Normal, None).await;
        assert_eq!(start.elapsed(), Duration::ZERO);
        queue.enter(Priority::Normal, None).await;
        assert_eq!(start.elapsed(), SLOT_TIME_MAX);
    }
}
