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
/// That exemption is for this many connections of a user. A thousand slow ones that send at once would fill a round.
const EXEMPT_CONNECTIONS: u32 = 16;
/// The step of each further connection ends after this time, and is charged in full.
const FURTHER_STEP_TIME_MAX: Duration = Duration::from_millis(10);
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
    fn begin(now: Instant) -> Self {
        Self { units: 0, began: Some(now) }
    }

    pub(crate) fn count(&mut self, units: u32, earlier_connections: u32, now: Instant) {
        let age = self.began.map_or(Duration::MAX, |began| now - began);
        if earlier_connections >= EXEMPT_CONNECTIONS && age > FURTHER_STEP_TIME_MAX {
            self.units = STEP_UNITS;
        } else if age > STEP_TIME_MAX {
            *self = Self::begin(now);
        }
        self.units = self.units.saturating_add(units);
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
        *step = Step::begin(Instant::now());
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
    fn further_connection_takes_a_turn_after_each_pause_and_pipelines_between() {
        let start = Instant::now();
        for (earlier, pause_ms, takes_turn) in
            [(15, 250, false), (16, 250, true), (16, 5_000, true), (16, 1, false)]
        {
            let mut step = Step::begin(start);
            step.count(1, earlier, start + Duration::from_millis(pause_ms));
            assert_eq!(step.is_over(), takes_turn, "{earlier} connections, {pause_ms} ms");
        }
    }

    #[test]
    fn only_a_busy_connection_takes_turns() {
        let start = Instant::now();
        for (pause_ms, takes_turns) in [(1, true), (100, false)] {
            let mut step = Step::default();
            (0..100).for_each(|n| step.count(1, 0, start + Duration::from_millis(n * pause_ms)));
            assert_eq!(step.is_over(), takes_turns);
        }
    }
}
