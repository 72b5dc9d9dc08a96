//! Makes the batchers of a busy node propose together, so that their entries are larger and share syncs and writes to peers.
//!
//! Batches join the current round at once, until it is full. Later ones wait for its end, and then begin the next round together. On a
//! node with little load, or with few busy shards, no round is ever full.
//!
//! A full round of small entries is followed by a pause, as long as it has kept Raft's runtime busy. The next entries grow meanwhile.

use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout_at};

/// A round is full when it has at least this many batches and this many commands in flight.
const FULL_BATCHES: usize = 4;
const FULL_COMMANDS: usize = 64;
/// How long a full round and its pause can hold other batches up. After that, the next round begins beside it.
const WAIT_MAX: Duration = Duration::from_millis(40);
/// A shorter pause is left out: the node has CPU time to spare.
const PAUSE_MIN: Duration = Duration::from_millis(2);
/// An entry with this many commands would not become cheaper by growing.
const LARGE_COMMANDS: usize = 128;

/// The rounds of a node.
pub(crate) struct Rounds {
    current: watch::Sender<Round>,
    /// Reads [`busy_time`]. Tests have their own.
    busy_time: fn() -> Duration,
}

#[derive(Clone, Copy, Default)]
struct Round {
    number: u64,
    /// The end of the pause before it.
    begins: Option<Instant>,
    /// In flight.
    batches: usize,
    commands: usize,
    has_large_entry: bool,
    full: Option<Full>,
}

/// The moment at which a round became full.
#[derive(Clone, Copy)]
struct Full {
    since: Instant,
    busy_time: Duration,
}

impl Round {
    fn end(&mut self, next_begins: Option<Instant>) {
        *self = Self { number: self.number + 1, begins: next_begins, ..Self::default() };
    }

    /// The end of the pause that follows this round, if it needs one.
    fn pause_end(&self, busy_time: fn() -> Duration) -> Option<Instant> {
        let full = self.full.filter(|_| !self.has_large_entry)?;
        // A worker reports its time only now and then, so the difference may include some from before the round.
        let pause = busy_time().saturating_sub(full.busy_time).min(full.since.elapsed());
        (pause >= PAUSE_MIN).then(|| (Instant::now() + pause).min(full.since + WAIT_MAX))
    }
}

/// How long the average worker of this runtime has run tasks, or waited for a core to run them. Waiting for disks and peers does not count.
fn busy_time() -> Duration {
    let Ok(runtime) = Handle::try_current() else { return Duration::ZERO };
    let metrics = runtime.metrics();
    let workers = metrics.num_workers();
    let total: Duration = (0..workers).map(|worker| metrics.worker_total_busy_duration(worker)).sum();
    total.div_f64(workers as f64)
}

/// A batch in flight, until this is dropped.
pub(crate) struct InRound<'r> {
    rounds: &'r Rounds,
    number: u64,
    commands: usize,
}

impl Default for Rounds {
    fn default() -> Self {
        Self { current: watch::Sender::default(), busy_time }
    }
}

impl Rounds {
    /// Waits for the end of the current round, if that is full, and for the pause after it. Cancel-safe.
    pub(crate) async fn wait(&self) {
        let Round { number, full, .. } = *self.current.borrow();
        if let Some(Full { since, .. }) = full {
            let mut rounds = self.current.subscribe();
            if timeout_at(since + WAIT_MAX, rounds.wait_for(|round| round.number > number)).await.is_err() {
                self.change(number, |round| round.end(None));
            }
        }
        let begins = self.current.borrow().begins;
        if let Some(begins) = begins.filter(|begins| *begins > Instant::now()) {
            sleep_until(begins).await;
        }
    }

    /// Adds a batch to the current round. A batch that has waited is added even if others have filled that round meanwhile.
    pub(crate) fn enter(&self, commands: usize) -> InRound<'_> {
        let mut number = 0;
        self.current.send_if_modified(|round| {
            number = round.number;
            round.batches += 1;
            round.commands += commands;
            round.has_large_entry |= commands >= LARGE_COMMANDS;
            if round.batches >= FULL_BATCHES && round.commands >= FULL_COMMANDS {
                round
                    .full
                    .get_or_insert_with(|| Full { since: Instant::now(), busy_time: (self.busy_time)() });
            }
            false
        });
        InRound { rounds: self, number, commands }
    }

    /// Changes the round with this number, unless it has ended.
    fn change(&self, number: u64, change: impl FnOnce(&mut Round)) {
        self.current.send_if_modified(|round| {
            let is_current = round.number == number;
            if is_current {
                change(round);
            }
            is_current && round.number > number
        });
    }
}

impl Drop for InRound<'_> {
    fn drop(&mut self) {
        self.rounds.change(self.number, |round| {
            round.batches -= 1;
            round.commands -= self.commands;
            if round.batches == 0 {
                round.end(round.pause_end(self.rounds.busy_time));
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::pin::pin;

    use futures::FutureExt;

    use super::*;

    thread_local! {
        static BUSY_TIME: Cell<Duration> = const { Cell::new(Duration::ZERO) };
    }

    fn rounds() -> Rounds {
        Rounds { busy_time: || BUSY_TIME.get(), ..Rounds::default() }
    }

    fn fill(rounds: &Rounds) -> Vec<InRound<'_>> {
        (0..FULL_BATCHES).map(|_| rounds.enter(FULL_COMMANDS / FULL_BATCHES)).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn few_commands_or_one_flooded_shard_hold_nobody_up() {
        for batches in [&[1; 32][..], &[4_096, 1]] {
            let rounds = rounds();
            let _in_flight: Vec<_> = batches.iter().map(|&commands| rounds.enter(commands)).collect();
            assert!(rounds.wait().now_or_never().is_some(), "{batches:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn all_batches_behind_a_full_round_go_on_when_its_last_batch_ends() {
        let rounds = rounds();
        let mut in_flight = fill(&rounds);
        let (mut first, mut second) = (pin!(rounds.wait()), pin!(rounds.wait()));
        in_flight.truncate(1);
        assert!(first.as_mut().now_or_never().is_none() && second.as_mut().now_or_never().is_none());
        drop(in_flight);
        assert!(first.now_or_never().is_some());
        let _next_round = fill(&rounds);
        assert!(second.now_or_never().is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn pause_follows_only_a_full_round_of_small_entries_that_kept_the_runtime_busy() {
        let cases = [
            ("busy", &[16; 4][..], 8, 8, 8),
            ("a late report", &[16; 4], 5, 30, 5),
            ("near the bound", &[16; 4], 35, 35, 5),
            ("a slow disk or a far link", &[16; 4], 30, 1, 0),
            ("a lone publish", &[1], 8, 8, 0),
            ("a flooded shard", &[16, 16, 16, 4_096], 8, 8, 0),
        ];
        for (name, batches, took_ms, busy_ms, pause_ms) in cases {
            let rounds = rounds();
            let in_flight: Vec<_> = batches.iter().map(|&commands| rounds.enter(commands)).collect();
            tokio::time::advance(Duration::from_millis(took_ms)).await;
            BUSY_TIME.set(BUSY_TIME.get() + Duration::from_millis(busy_ms));
            drop(in_flight);
            let ended = Instant::now();
            rounds.wait().await;
            assert_eq!(ended.elapsed(), Duration::from_millis(pause_ms), "{name}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn stuck_batch_holds_others_up_once_and_does_not_end_a_later_round() {
        let (rounds, begun) = (rounds(), Instant::now());
        let stuck = fill(&rounds);
        rounds.wait().await;
        rounds.wait().await;
        assert_eq!(begun.elapsed(), WAIT_MAX);
        let _next_round = fill(&rounds);
        drop(stuck);
        assert!(rounds.wait().now_or_never().is_none());
    }
}
