//! Cuts long work on blocking threads into steps, of which only a few run at once.
//!
//! The work only reports its progress with [`spend`]. Its thread pauses there, so a read keeps its snapshot and its iterators.
//! Under a [lock](crate::locks) it goes on instead, and takes the missed turns afterwards.

use std::cell::{Cell, RefCell};
use std::hash::Hash;
use std::marker::PhantomData;
use std::pin::pin;
use std::sync::Arc;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use crate::semaphore::{FairPermit, FairSemaphore};

/// The rows of one step.
const STEP_ROWS: u32 = 512;

thread_local! {
    static RUNNING: RefCell<Option<Running>> = const { RefCell::new(None) };
    /// How many [`NoPause`]s this thread holds.
    static NO_PAUSES: Cell<u32> = const { Cell::new(0) };
}

struct Running {
    rows_left: u32,
    /// The steps that have ended since the last turn.
    turns_owed: u32,
    /// Owns the current turn, and exchanges it for the next.
    take_turn: Box<dyn FnMut()>,
}

/// The turns that long work shares. Cheap to clone.
#[derive(Clone)]
pub struct Steps<K> {
    turns: FairSemaphore<K>,
    pause_max: Duration,
}

impl<K: Hash + Eq + Clone + 'static> Steps<K> {
    /// Runs `turns` steps at once. A step that has waited for `pause_max` runs anyway, because the others may be waiting for a disk.
    #[must_use]
    pub fn new(turns: u32, pause_max: Duration) -> Self {
        Self { turns: FairSemaphore::new(turns), pause_max }
    }

    /// Runs `work` on this thread, which must be allowed to block. Its first step needs no turn, so short work never waits.
    pub fn run<T>(self, key: K, work: impl FnOnce() -> T) -> T {
        let mut turn = None;
        let take_turn = Box::new(move || turn = self.next_turn(&key, turn.take()));
        let _restore =
            Restore(RUNNING.replace(Some(Running { rows_left: STEP_ROWS, turns_owed: 0, take_turn })));
        work()
    }

    fn next_turn(&self, key: &K, current: Option<FairPermit<K>>) -> Option<FairPermit<K>> {
        let (wake, woken) = sync_channel(1);
        let waker = Waker::from(Arc::new(ThreadWaker(wake)));
        let mut context = Context::from_waker(&waker);
        let mut request = pin!(self.turns.acquire(key, 1));
        // It queues before it gives up its turn. Otherwise the queue could empty, and forget the keys' usage.
        let mut polled = request.as_mut().poll(&mut context);
        drop(current);
        loop {
            if let Poll::Ready(turn) = polled {
                return Some(turn);
            }
            woken.recv_timeout(self.pause_max).ok()?;
            polled = request.as_mut().poll(&mut context);
        }
    }
}

/// Counts rows that this thread has read, and waits for a turn after each step, unless it holds a lock. Does nothing outside [`Steps::run`].
pub fn spend(rows: u32) {
    RUNNING.with_borrow_mut(|running| {
        let Some(running) = running else { return };
        running.rows_left = running.rows_left.saturating_sub(rows);
        if running.rows_left == 0 {
            running.turns_owed += 1;
            running.rows_left = STEP_ROWS;
        }
        while running.turns_owed > 0 && NO_PAUSES.get() == 0 {
            (running.take_turn)();
            running.turns_owed -= 1;
        }
    });
}

/// Keeps its thread from waiting for a turn, until it is dropped. It cannot move to another thread.
pub(crate) struct NoPause(PhantomData<*const ()>);

impl NoPause {
    #[inline]
    pub(crate) fn begin() -> Self {
        NO_PAUSES.set(NO_PAUSES.get() + 1);
        Self(PhantomData)
    }
}

impl Drop for NoPause {
    #[inline]
    fn drop(&mut self) {
        NO_PAUSES.set(NO_PAUSES.get() - 1);
    }
}

/// Ends the thread's turn, also after a panic.
struct Restore(Option<Running>);

impl Drop for Restore {
    fn drop(&mut self) {
        RUNNING.set(self.0.take());
    }
}

struct ThreadWaker(SyncSender<()>);

impl Wake for ThreadWaker {
    fn wake(self: Arc<Self>) {
        // It fails if the thread is woken already, or has stopped waiting.
        self.0.try_send(()).ok();
    }
}

#[cfg(test)]
mod tests {
    use std::rc::Rc;

    use super::*;
    use crate::{Mutex, RwLock};

    #[test]
    fn long_work_alternates_by_key_and_short_work_never_waits() {
        let steps = Steps::new(1, Duration::MAX);
        let held = steps.turns.force(1);
        let order = Mutex::new(String::new());
        let work = |key: char, count: usize| {
            steps.clone().run(key, || {
                for _ in 0..count {
                    spend(STEP_ROWS);
                    order.lock().push(key);
                }
            });
        };
        std::thread::scope(|threads| {
            for (earlier, (key, count)) in [('a', 2), ('a', 2), ('b', 3)].into_iter().enumerate() {
                threads.spawn(move || work(key, count));
                while steps.turns.waiting() == earlier {
                    std::thread::yield_now();
                }
            }
            steps.clone().run('c', || spend(STEP_ROWS - 1));
            spend(STEP_ROWS);
            drop(held);
        });
        assert_eq!(*order.lock(), "abababa");
    }

    #[test]
    fn work_takes_no_turn_under_any_lock_and_the_missed_ones_afterwards() {
        let turns = Rc::new(Cell::new(0));
        let counter = turns.clone();
        let take_turn = Box::new(move || counter.set(counter.get() + 1));
        let _restore =
            Restore(RUNNING.replace(Some(Running { rows_left: STEP_ROWS, turns_owed: 0, take_turn })));
        let mutex = Mutex::new(());
        let rw_lock = RwLock::<()>::default();

        let outer = mutex.lock();
        spend(STEP_ROWS);
        let inner = rw_lock.read();
        drop(outer);
        spend(STEP_ROWS);
        drop(inner);
        let writing = rw_lock.write();
        spend(STEP_ROWS);
        drop(writing);
        assert_eq!(turns.get(), 0);
        spend(1);
        assert_eq!(turns.get(), 3);
    }

    #[test]
    fn step_that_hangs_stops_no_other() {
        let steps = Steps::new(1, Duration::from_millis(1));
        let _hanging = steps.turns.force(1);
        steps.clone().run('a', || spend(STEP_ROWS));
        assert_eq!(steps.turns.waiting(), 0);
    }
}
