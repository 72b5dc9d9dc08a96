//! Decides when an [isolated](roomkeeper_host::Host::is_isolated) node disconnects a client that it has failed to serve.
//!
//! The node cannot tell whether the other nodes are cut off or dead. So it sends its clients away quickly only once. Clients that connect
//! during the isolation may have found no better node, and leave at a low, fixed rate.

use std::time::Duration;

use futures::future::BoxFuture;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

/// How long the result of a check is reused.
const CHECK_VALID: Duration = Duration::from_secs(1);
/// After this long without a failed client, the next isolation counts as a new one.
const FORGET_AFTER: Duration = Duration::from_secs(60);
/// The clients from before the isolation leave within this time.
const SPREAD_MAX: Duration = Duration::from_secs(10);
/// The time between two of the later clients.
const LATE_SPACING: Duration = Duration::from_millis(20);

/// Paces the departure of failed clients. Does nothing while all clients are served.
pub(crate) struct Isolation {
    is_isolated: Box<dyn Fn() -> BoxFuture<'static, bool> + Send + Sync>,
    last_check: Mutex<Option<Check>>,
    /// The later clients queue for this lock.
    late_turn: Mutex<()>,
}

#[derive(Clone, Copy)]
struct Check {
    at: Instant,
    isolated_since: Option<Instant>,
}

impl Isolation {
    pub(crate) fn new(is_isolated: impl Fn() -> BoxFuture<'static, bool> + Send + Sync + 'static) -> Self {
        Self { is_isolated: Box::new(is_isolated), last_check: Mutex::default(), late_turn: Mutex::default() }
    }

    /// Waits for a failed client's turn, and returns whether the client must leave. `spread` is the time that all clients of this node
    /// need to leave at a steady rate.
    pub(crate) async fn must_leave(&self, connected: Instant, spread: Duration) -> bool {
        let Some(since) = self.isolated_since().await else { return false };
        if connected < since {
            sleep(spread.min(SPREAD_MAX).mul_f64(rand::random())).await;
            return self.isolated_since().await.is_some();
        }
        let _turn = self.late_turn.lock().await;
        let is_isolated = self.isolated_since().await.is_some();
        if is_isolated {
            sleep(LATE_SPACING).await;
        }
        is_isolated
    }

    async fn isolated_since(&self) -> Option<Instant> {
        let mut last = self.last_check.lock().await;
        if let Some(check) = last.filter(|check| check.at.elapsed() < CHECK_VALID) {
            return check.isolated_since;
        }
        let former =
            last.filter(|check| check.at.elapsed() < FORGET_AFTER).and_then(|check| check.isolated_since);
        let is_isolated = (self.is_isolated)().await;
        if is_isolated && former.is_none() {
            tracing::warn!("this node is isolated, and disconnects the clients that it cannot serve");
        }
        let at = Instant::now();
        last.insert(Check { at, isolated_since: is_isolated.then(|| former.unwrap_or(at)) }).isolated_since
    }
}

#[cfg(test)]
mod tests {
    use futures::future::join_all;

    use super::*;

    /// How many of 2,000 clients that connect now are sent away.
    async fn departures(isolation: &Isolation) -> usize {
        let connected = Instant::now();
        sleep(Duration::from_millis(1)).await;
        let clients = (0..2_000).map(|_| isolation.must_leave(connected, Duration::MAX));
        join_all(clients).await.into_iter().filter(|must_leave| *must_leave).count()
    }

    #[tokio::test(start_paused = true)]
    async fn clients_leave_quickly_once_then_slowly_and_stay_when_the_isolation_ends() {
        let end = Instant::now() + SPREAD_MAX + Duration::from_secs(10);
        let isolation = Isolation::new(move || Box::pin(async move { Instant::now() < end }));
        assert_eq!(departures(&isolation).await, 2_000);
        let returned = departures(&isolation).await;
        assert!((450..600).contains(&returned), "{returned} in 10 s");
        assert_eq!(departures(&isolation).await, 0);
    }
}
