//! One sender's publishes to one room, which wait in order for their round.
//!
//! A queue runs one round at a time, in its own task. So a slow check holds up no other sender or room, and the copies of a publish
//! that come through several connections are decided one after the other.

use std::collections::{HashSet, VecDeque};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

use roomkeeper_fair::{FairPermit, Mutex};
use roomkeeper_types::UserId;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::job::{Job, QueueKey};
use super::{Checks, round};

/// Bytes that may wait in one queue. Beyond that its publisher waits.
const QUEUE_BYTES_MAX: u32 = 4 << 20;
/// What a waiting message counts besides its data.
const MESSAGE_OVERHEAD: usize = 512;
/// A round takes no more than this, unless its first publish is larger.
const ROUND_MESSAGES_MAX: usize = 100;
const ROUND_BYTES_MAX: usize = 256 << 10;

/// It lasts while a publish waits in it, or for it.
pub(super) struct Queue {
    checks: Arc<Checks>,
    key: QueueKey,
    /// One permit for each byte.
    space: Arc<Semaphore>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    waiting: VecDeque<(Job, Space)>,
    has_task: bool,
}

/// The bytes that a publish takes of its queue, and of its check.
struct Space {
    _of_queue: OwnedSemaphorePermit,
    _of_check: Option<FairPermit<UserId>>,
}

impl Checks {
    /// Queues a publish, and waits while there is no space for it. If the future is dropped meanwhile, the publish was never here.
    pub(crate) async fn enter(self: &Arc<Self>, job: Job) {
        let queue = self.queue(job.key());
        let bytes = job.bytes() + job.messages().len() * MESSAGE_OVERHEAD;
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX).min(QUEUE_BYTES_MAX);
        let of_queue =
            queue.space.clone().acquire_many_owned(bytes).await.expect("the semaphore is never closed");
        let of_check = match self.space_of(&queue.key.room) {
            Some(space) => Some(space.acquire(&queue.key.from, bytes).await),
            None => None,
        };
        queue.push(job, Space { _of_queue: of_queue, _of_check: of_check });
    }

    fn queue(self: &Arc<Self>, key: QueueKey) -> Arc<Queue> {
        let mut queues = self.queues.lock();
        if let Some(queue) = queues.get(&key).and_then(Weak::upgrade) {
            return queue;
        }
        self.uses.fetch_add(1, Ordering::AcqRel);
        let queue = Arc::new(Queue {
            checks: self.clone(),
            key: key.clone(),
            space: Arc::new(Semaphore::new(QUEUE_BYTES_MAX as usize)),
            state: Mutex::default(),
        });
        queues.insert(key, Arc::downgrade(&queue));
        queue
    }
}

impl Queue {
    fn push(self: &Arc<Self>, job: Job, space: Space) {
        let mut state = self.state.lock();
        state.waiting.push_back((job, space));
        let had_task = std::mem::replace(&mut state.has_task, true);
        drop(state);
        if !had_task {
            tokio::spawn(self.clone().run());
        }
    }

    async fn run(self: Arc<Self>) {
        while let Some((jobs, _space)) = self.take_round() {
            round::run(&self.checks, &self.key, jobs).await;
        }
    }

    /// The publishes of the next round. `None`: there are none, and the task must end.
    fn take_round(&self) -> Option<(Vec<Job>, Vec<Space>)> {
        let mut state = self.state.lock();
        if state.waiting.is_empty() {
            state.has_task = false;
            return None;
        }
        let mut ids = HashSet::new();
        let mut bytes = 0;
        let fits = |job: &&Job| {
            bytes += job.bytes();
            // A copy waits for the next round, which knows what became of the original.
            let is_new = job.messages().iter().all(|new| ids.insert(new.id));
            is_new && ids.len() <= ROUND_MESSAGES_MAX && bytes <= ROUND_BYTES_MAX
        };
        let count = state.waiting.iter().map(|(job, _)| job).take_while(fits).count().max(1);
        Some(state.waiting.drain(..count).unzip())
    }
}

impl Drop for Queue {
    fn drop(&mut self) {
        let mut queues = self.checks.queues.lock();
        // A successor may have the key already.
        if queues.get(&self.key).is_some_and(|queue| queue.strong_count() == 0) {
            queues.remove(&self.key);
        }
        self.checks.uses.fetch_sub(1, Ordering::AcqRel);
    }
}
