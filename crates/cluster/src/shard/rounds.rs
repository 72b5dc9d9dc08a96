//! Makes the batchers of a busy node propose together, so that their entries are larger and share syncs and writes to peers.
//!
//! Batches join the current round at once, until it is full. Later ones wait for its end, and then begin the next round together. On a
//! node with little load, or with few busy shards, no round is ever full.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

/// A round is full when it has at least this many batches and this many commands in flight.
const FULL_BATCHES: usize = 4;
const FULL_COMMANDS: usize = 64;
/// How long a full round can hold other batches up. After that, the next round begins beside it.
const WAIT_MAX: Duration = Duration::from_millis(40);

/// The rounds of a node.
#[derive(Default)]
pub(crate) struct Rounds(watch::Sender<Round>);

#[derive(Clone, Copy, Default)]
struct Round {
    number: u64,
    /// In flight.
    batches: usize,
    commands: usize,
    full_since: Option<Instant>,
}

impl Round {
    fn end(&mut self) {
        *self = Self { number: self.number + 1, ..Self::default() };
    }
}

/// A batch in flight, until this is dropped.
pub(crate) struct InRound<'r> {
    rounds: &'r Rounds,
    number: u64,
    commands: usize,
}

impl Rounds {
    /// Waits for the end of the current round, if that is full. Cancel-safe.
    pub(crate) async fn wait(&self) {
        let Round { number, full_since: Some(since), .. } = *self.0.borrow() else { return };
        let mut rounds = self.0.subscribe();
        if timeout_at(since + WAIT_MAX, rounds.wait_for(|round| round.number > number)).await.is_err() {
            self.change(number, Round::end);
        }
    }

    /// Adds a batch to the current round. A batch that has waited is added even if others have filled that round meanwhile.
    pub(crate) fn enter(&self, commands: usize) -> InRound<'_> {
        let mut number = 0;
        self.0.send_if_modified(|round| {
            number = round.number;
            round.batches += 1;
            round.commands += commands;
            if round.batches >= FULL_BATCHES && round.commands >= FULL_COMMANDS {
                round.full_since.get_or_insert_with(Instant::now);
            }
            false
        });
        InRound { rounds: self, number, commands }
    }

    /// Changes the round with this number, unless it has ended.
    fn change(&self, number: u64, change: impl FnOnce(&mut Round)) {
        self.0.send_if_modified(|round| {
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
                round.end();
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures::FutureExt;

    use super::*;

    fn fill(rounds: &Rounds) -> Vec<InRound<'_>> {
        (0..FULL_BATCHES).map(|_| rounds.enter(FULL_COMMANDS / FULL_BATCHES)).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn few_commands_or_one_flooded_shard_hold_nobody_up() {
        for batches in [&[1; 32][..], &[4_096, 1]] {
            let rounds = Rounds::default();
            let _in_flight: Vec<_> = batches.iter().map(|&commands| rounds.enter(commands)).collect();
            assert!(rounds.wait().now_or_never().is_some(), "{batches:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn all_batches_behind_a_full_round_go_on_when_its_last_batch_ends() {
        let rounds = Rounds::default();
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
    async fn stuck_batch_holds_others_up_once_and_does_not_end_a_later_round() {
        let (rounds, begun) = (Rounds::default(), Instant::now());
        let stuck = fill(&rounds);
        rounds.wait().await;
        rounds.wait().await;
        assert_eq!(begun.elapsed(), WAIT_MAX);
        let _next_round = fill(&rounds);
        drop(stuck);
        assert!(rounds.wait().now_or_never().is_none());
    }
}
