//! Makes busy connections take turns at being read.
//!
//! The runtime shares its threads between tasks, so a user with a thousand busy sockets would get a thousand shares. Here a connection
//! queues under its user's name before the last command of each step. One round of the runtime then runs only a few steps.

use std::time::Duration;

use roomkeeper_fair::FairSemaphore;
use roomkeeper_types::UserId;
use tokio::time::Instant;

/// The [units](roomkeeper_fair::cost) that a connection may send between two turns.
const STEP_UNITS: u32 = 32;
/// A connection that needs longer for a step takes no turn.
const STEP_TIME_MAX: Duration = Duration::from_secs(1);
/// The units that one round of the runtime lets pass, for each core.
const ROUND_UNITS: u32 = 128;

/// The turns of a node's connections.
pub(crate) struct SocketTurns(FairSemaphore<UserId>);

/// What one connection has sent since its last turn.
#[derive(Default)]
pub(crate) struct Step {
    units: u32,
    began: Option<Instant>,
}

impl Step {
    pub(crate) fn count(&mut self, messages: usize, bytes: usize, now: Instant) {
        if self.began.is_none_or(|began| now - began > STEP_TIME_MAX) {
            *self = Self { units: 0, began: Some(now) };
        }
        self.units = self.units.saturating_add(roomkeeper_fair::cost(messages, bytes));
    }

    pub(crate) fn is_over(&self) -> bool {
        self.units >= STEP_UNITS
    }
}

impl Default for SocketTurns {
    fn default() -> Self {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        Self(FairSemaphore::new(ROUND_UNITS * cores as u32))
    }
}

impl SocketTurns {
    /// Charges a user for a step, and waits until the connection may complete it. Cancel-safe.
    pub(crate) async fn take(&self, user: UserId, step: &mut Step) {
        let _turn = self.0.acquire(&user, step.units).await;
        *step = Step::default();
        // The turn lasts while the runtime polls the network and the other tasks. It never waits for a client.
        tokio::task::yield_now().await;
    }
}

#[cfg(test)]
mod tests {
    use futures::future::join_all;
    use parking_lot::Mutex;

    use super::*;

    #[tokio::test]
    async fn many_sockets_of_a_user_get_one_share() {
        let turns = SocketTurns(FairSemaphore::new(STEP_UNITS));
        let order = Mutex::new(String::new());
        let socket = async |user: char| {
            let mut step = Step::default();
            step.count(100, 0, Instant::now());
            turns.take(user.to_string().parse().unwrap(), &mut step).await;
            assert!(!step.is_over());
            order.lock().push(user);
        };
        join_all("eeeeeea".chars().map(socket)).await;
        assert_eq!(*order.lock(), "eeaeeee");
    }

    #[test]
    fn only_a_busy_connection_takes_turns() {
        let start = Instant::now();
        for (pause_ms, takes_turns) in [(1, true), (100, false)] {
            let mut step = Step::default();
            (0..100).for_each(|n| step.count(1, 100, start + Duration::from_millis(n * pause_ms)));
            assert_eq!(step.is_over(), takes_turns);
        }
    }
}
