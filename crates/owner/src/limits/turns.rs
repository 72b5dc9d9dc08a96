//! Makes a user's commands take turns, because their work is known only afterwards.
//!
//! A user begins with one command at a time. Each cheap command lets one more run beside it, and an expensive one ends that. So many
//! connections cannot all start an expensive command before the first one is charged.

use std::collections::{HashMap, VecDeque};
use std::hash::Hash;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout, timeout_at};

/// Most commands of one user that run at once.
const SLOTS_MAX: usize = 16;
/// A command that runs for longer counts as cheap. It waits for an election, a disk or an app, and must not hold up the user's other rooms.
const TURN_MAX: Duration = Duration::from_millis(250);
/// How long a command waits behind expensive ones. Meanwhile a read holds a place that other users need.
pub(super) const WAIT_MAX: Duration = Duration::from_millis(400);

/// The queue of each account that has had a command recently.
pub(super) struct Turns<K>(Mutex<HashMap<K, Arc<Queue>>>);

#[derive(Default)]
struct Queue {
    /// Held by the command that is next.
    head: tokio::sync::Mutex<()>,
    state: Mutex<State>,
    ended: Notify,
}

#[derive(Default)]
struct State {
    /// How many commands may run besides the first.
    extra_slots: usize,
    /// The number and the end of each turn, oldest first.
    running: VecDeque<(u64, Instant)>,
    turns: u64,
    /// Whether the last command was expensive.
    is_expensive: bool,
    /// Whether an expensive command was charged since a turn last ended.
    is_charged: bool,
}

/// The right to run one command, until this is dropped. Drop it after the command is charged.
pub(crate) struct Turn {
    queue: Arc<Queue>,
    number: u64,
}

impl<K: Hash + Eq> Turns<K> {
    pub(super) fn new() -> Self {
        Self(Mutex::default())
    }

    /// Waits for a turn, and then for the account's debt. `debt` returns that, or refuses the command. `None`: the command has waited
    /// too long behind expensive ones. Cancel-safe.
    pub(super) async fn take<E>(
        &self,
        account: K,
        debt: impl FnOnce() -> Result<Duration, E>,
    ) -> Result<Option<Turn>, E> {
        let queue = self.0.lock().entry(account).or_default().clone();
        let mut entering = pin!(queue.enter());
        let _head = loop {
            match timeout(WAIT_MAX, &mut entering).await {
                Ok(head) => break head,
                Err(_) if queue.state.lock().is_expensive => return Ok(None),
                Err(_) => {}
            }
        };
        let debt = debt()?;
        if !debt.is_zero() {
            sleep(debt).await;
        }
        let mut state = queue.state.lock();
        state.turns += 1;
        let number = state.turns;
        state.running.push_back((number, Instant::now() + TURN_MAX));
        Ok(Some(Turn { queue: queue.clone(), number }))
    }

    /// An expensive command was charged.
    pub(super) fn note_expensive(&self, account: &K) {
        if let Some(queue) = self.0.lock().get(account) {
            let mut state = queue.state.lock();
            state.is_expensive = true;
            state.is_charged = true;
            state.extra_slots = 0;
        }
    }

    /// Forgets the queues that no command uses.
    pub(super) fn sweep(&self) {
        let mut queues = self.0.lock();
        queues.retain(|_, queue| Arc::strong_count(queue) > 1);
        queues.shrink_to_fit();
    }
}

impl Queue {
    /// Waits until the command is next, and a slot is free.
    async fn enter(&self) -> tokio::sync::MutexGuard<'_, ()> {
        let head = self.head.lock().await;
        while let Some(until) = self.full_until(Instant::now()) {
            timeout_at(until, self.ended.notified()).await.ok();
        }
        head
    }

    /// When the oldest turn ends by itself, unless a slot is free now.
    fn full_until(&self, now: Instant) -> Option<Instant> {
        let mut state = self.state.lock();
        while state.running.front().is_some_and(|(_, end)| *end <= now) {
            state.running.pop_front();
            state.add_slot();
        }
        state.running.front().map(|(_, end)| *end).filter(|_| state.running.len() > state.extra_slots)
    }
}

impl State {
    fn add_slot(&mut self) {
        self.extra_slots = (self.extra_slots + 1).min(SLOTS_MAX - 1);
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let mut state = self.queue.state.lock();
        state.running.retain(|(number, _)| *number != self.number);
        state.is_expensive = std::mem::take(&mut state.is_charged);
        if !state.is_expensive {
            state.add_slot();
        }
        self.queue.ended.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use futures::future::join_all;

    use super::*;

    /// Starts the commands at once. Each takes this time, and the first `expensive` are so. Returns when each one that ran began.
    async fn run(commands: usize, ms: u64, expensive: usize) -> Vec<u128> {
        let turns = Turns::new();
        let start = Instant::now();
        let command = async |number| {
            let _turn = turns.take((), || Ok::<_, ()>(Duration::ZERO)).await.unwrap()?;
            let began = start.elapsed().as_millis();
            sleep(Duration::from_millis(ms)).await;
            if number < expensive {
                turns.note_expensive(&());
            }
            Some(began)
        };
        join_all((0..commands).map(command)).await.into_iter().flatten().collect()
    }

    #[tokio::test(start_paused = true)]
    async fn cheap_commands_run_side_by_side_after_a_slow_start_and_none_is_refused() {
        let began = run(100, 100, 1).await;
        let at = |ms| began.iter().filter(|began| **began == ms).count();
        assert_eq!((began.len(), at(0), at(100), at(200), at(700)), (100, 1, 1, 2, SLOTS_MAX));
    }

    #[tokio::test(start_paused = true)]
    async fn expensive_commands_run_alone_and_the_others_wait_only_briefly() {
        assert_eq!(run(100, 150, 100).await, [0, 150, 300]);
    }

    #[tokio::test(start_paused = true)]
    async fn commands_that_hang_lose_their_turns_and_count_as_cheap() {
        assert_eq!(run(7, 60_000, 0).await, [0, 250, 250, 500, 500, 500, 500]);
    }
}
