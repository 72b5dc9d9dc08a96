//! A run queue for each key, in front of the runtime's.
//!
//! The runtime polls woken tasks in their order, so a user with a thousand connections can put a thousand tasks ahead of a neighbour's.
//! Here only a few tasks of a key are in the runtime's queue at once. The others keep their wake-up until one of those has been polled.
//!
//! A task holds its slot only from its wake-up to the end of one poll, so it never holds one while it waits for anything else.

use std::collections::VecDeque;
use std::hash::Hash;
use std::pin::{Pin, pin};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, Wake, Waker};

use parking_lot::Mutex;
use pin_project_lite::pin_project;
use tokio::task::futures::TaskLocalFuture;

use crate::keyed::Keys;

tokio::task_local! {
    static CURRENT: Arc<Task>;
}

/// Bounds the runnable tasks of each key.
pub struct RunQueues<K> {
    slots: u32,
    queues: Mutex<Keys<K, RunQueue>>,
}

impl<K: Hash + Eq> RunQueues<K> {
    /// Each key may have this many tasks in the runtime's queue.
    #[must_use]
    pub fn new(slots: u32) -> Self {
        Self { slots, queues: Mutex::default() }
    }

    /// Puts the running task into a key's queue, with the [`QueuedTask`]s that it creates from now on. No effect unless it is a
    /// [`QueuedTask`] without a queue.
    pub fn assign(&self, key: K) {
        let Ok(task) = CURRENT.try_with(Arc::clone) else { return };
        let new_queue = || RunQueue(Mutex::new(Slots { free: self.slots, waiting: VecDeque::new() }));
        task.queue.get_or_init(|| self.queues.lock().get(key, new_queue));
    }
}

struct RunQueue(Mutex<Slots>);

struct Slots {
    free: u32,
    /// Has each task at most once.
    waiting: VecDeque<Arc<Task>>,
}

impl RunQueue {
    /// Hands a slot to the next task that still exists.
    fn release(&self) {
        loop {
            let mut slots = self.0.lock();
            let Some(next) = slots.waiting.pop_front() else {
                slots.free += 1;
                return;
            };
            drop(slots);
            if next.advance(State::Waiting, State::Runnable) {
                return wake_after_io(next.runtime_waker());
            }
        }
    }
}

/// Wakes a task as if it had yielded: after the runtime has polled the network. A plain wake would run it next.
fn wake_after_io(waker: &Waker) {
    let _ = pin!(tokio::task::yield_now()).poll(&mut Context::from_waker(waker));
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    /// Not woken since its last poll began.
    Idle,
    /// Woken, and without a slot.
    Waiting,
    /// Woken, and with a slot.
    Runnable,
    Dropped,
}

/// The waker that a queued future sees.
struct Task {
    queue: OnceLock<Arc<RunQueue>>,
    /// Set by the first poll.
    waker: OnceLock<Waker>,
    state: Mutex<State>,
}

impl Task {
    /// Changes the state if it is `from`, and returns whether it was.
    fn advance(&self, from: State, to: State) -> bool {
        let mut state = self.state.lock();
        let is_expected = *state == from;
        if is_expected {
            *state = to;
        }
        is_expected
    }

    fn runtime_waker(&self) -> &Waker {
        self.waker.get().expect("only a poll hands out the task's waker")
    }
}

impl Wake for Task {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if let Some(queue) = self.queue.get() {
            let mut state = self.state.lock();
            if *state != State::Idle {
                return;
            }
            let mut slots = queue.0.lock();
            if slots.free == 0 {
                *state = State::Waiting;
                return slots.waiting.push_back(self.clone());
            }
            slots.free -= 1;
            *state = State::Runnable;
        }
        self.runtime_waker().wake_by_ref();
    }
}

/// The slot of a runnable task. Dropping it frees the slot, also after a panic.
struct Slot<'t>(&'t Task);

impl Drop for Slot<'_> {
    fn drop(&mut self) {
        self.0.queue.get().expect("only a queue makes a task runnable").release();
    }
}

/// Takes a task out of its queue when its future is dropped.
struct Membership(Arc<Task>);

impl Drop for Membership {
    fn drop(&mut self) {
        let state = std::mem::replace(&mut *self.0.state.lock(), State::Dropped);
        if state == State::Runnable {
            drop(Slot(&self.0));
        }
    }
}

pin_project! {
    /// A future whose wake-ups pass through a [run queue](RunQueues). It must stay in the task that polls it first.
    pub struct QueuedTask<F> {
        membership: Membership,
        waker: Waker,
        #[pin]
        future: TaskLocalFuture<Arc<Task>, F>,
    }
}

impl<F: Future> QueuedTask<F> {
    /// It has the queue of the running task, if that has one.
    pub fn new(future: F) -> Self {
        let queue = CURRENT.try_with(|parent| parent.queue.clone()).unwrap_or_default();
        let task = Arc::new(Task { queue, waker: OnceLock::new(), state: Mutex::new(State::Idle) });
        Self {
            membership: Membership(task.clone()),
            waker: Waker::from(task.clone()),
            future: CURRENT.scope(task, future),
        }
    }
}

impl<F: Future> Future for QueuedTask<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let this = self.project();
        let task = &this.membership.0;
        task.waker.get_or_init(|| context.waker().clone());
        let _slot = task.advance(State::Runnable, State::Idle).then(|| Slot(task));
        this.future.poll(&mut Context::from_waker(this.waker))
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::{Notify, watch};
    use tokio::task::{JoinHandle, spawn, yield_now};

    use super::*;

    const SLOTS: u32 = 4;

    struct Node {
        queues: RunQueues<char>,
        order: Mutex<String>,
    }

    impl Node {
        fn new() -> Arc<Self> {
            Arc::new(Self { queues: RunQueues::new(SLOTS), order: Mutex::default() })
        }

        /// Starts a task that notes its key when the signal comes. Returns once the task waits.
        async fn start(self: &Arc<Self>, key: char, signal: &watch::Sender<()>) -> JoinHandle<()> {
            let node = self.clone();
            let mut signal = signal.subscribe();
            let task = spawn(QueuedTask::new(async move {
                node.queues.assign(key);
                signal.changed().await.unwrap();
                node.order.lock().push(key);
                assert_ne!(key, '!');
            }));
            yield_now().await;
            task
        }

        async fn start_many(self: &Arc<Self>, key: char, signal: &watch::Sender<()>) -> Vec<JoinHandle<()>> {
            let mut tasks = Vec::new();
            for _ in 0..100 {
                tasks.push(self.start(key, signal).await);
            }
            tasks
        }

        fn free_slots(&self, key: char) -> u32 {
            self.queues.queues.lock().get(key, || unreachable!()).0.lock().free
        }
    }

    #[tokio::test]
    async fn task_passes_all_but_a_few_of_a_neighbours() {
        let node = Node::new();
        let noise = watch::Sender::new(());
        let message = watch::Sender::new(());
        let mut tasks = node.start_many('a', &noise).await;
        tasks.push(node.start('b', &message).await);
        noise.send_replace(());
        message.send_replace(());
        futures::future::try_join_all(tasks).await.unwrap();
        assert_eq!(node.order.lock().find('b'), Some(SLOTS as usize));
    }

    #[tokio::test]
    async fn tasks_that_are_aborted_or_panic_return_their_slots() {
        let node = Node::new();
        let signal = watch::Sender::new(());
        let aborted = node.start_many('a', &signal).await;
        let panicking = node.start_many('!', &signal).await;
        signal.send_replace(());
        aborted.iter().rev().for_each(JoinHandle::abort);
        for task in aborted.into_iter().chain(panicking) {
            task.await.unwrap_err();
        }
        assert_eq!([node.free_slots('a'), node.free_slots('!')], [SLOTS; 2]);
    }

    #[tokio::test]
    async fn task_inherits_the_queue_of_its_parent_and_keeps_it() {
        let node = Node::new();
        let signal = Arc::new(Notify::new());
        let child = {
            let node = node.clone();
            let signal = signal.clone();
            async move {
                node.queues.assign('b');
                signal.notified().await;
            }
        };
        let parent = node.clone();
        let spawning = spawn(QueuedTask::new(async move {
            parent.queues.assign('a');
            spawn(QueuedTask::new(child));
        }));
        spawning.await.unwrap();
        yield_now().await;
        signal.notify_one();
        assert_eq!(node.free_slots('a'), SLOTS - 1);
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 4)]
    async fn no_wake_up_is_lost_between_threads() {
        let node = Node::new();
        let lock = Arc::new(tokio::sync::Mutex::new(0));
        let tasks = (0..50).map(|_| {
            let node = node.clone();
            let lock = lock.clone();
            spawn(QueuedTask::new(async move {
                node.queues.assign('a');
                for _ in 0..200 {
                    *lock.lock().await += 1;
                    yield_now().await;
                }
            }))
        });
        futures::future::try_join_all(tasks).await.unwrap();
        assert_eq!(*lock.lock().await, 10_000);
    }
}
