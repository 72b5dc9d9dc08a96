//! Sends clients to other nodes: all of them at a planned stop, and some while this node is crowded.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

/// The average time between two clients that a stopping node dismisses. Each then joins all its rooms at another node.
const DISMISS_SPACING: Duration = Duration::from_millis(5);

/// The progress of a planned stop, and the connections that may be told to go.
#[derive(Default)]
pub struct Draining {
    /// No new clients should come.
    begun: CancellationToken,
    /// The remaining clients are sent away, spread over `within`.
    dismissed: CancellationToken,
    /// Set before `dismissed` is cancelled.
    within: OnceLock<Duration>,
    /// Ends one movable connection, the oldest first.
    shed: Notify,
    /// The connections of each [`Mobility`].
    movable: AtomicU32,
    fixed: AtomicU32,
}

/// Whether a connection could as well be at another node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mobility {
    /// A client that any node serves alike.
    Movable,
    /// A client that is bound to a room, or has no connection to make again.
    Fixed,
}

/// Counts a connection until it is dropped.
struct Counted<'a>(&'a AtomicU32);

impl<'a> Counted<'a> {
    fn new(count: &'a AtomicU32) -> Self {
        count.fetch_add(1, Ordering::Relaxed);
        Self(count)
    }
}

impl Drop for Counted<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Why a connection must end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dismissal {
    Stopping,
    Crowded,
}

impl Draining {
    /// Begins the stop. All clients are still served.
    pub fn begin(&self) {
        self.begun.cancel();
    }

    /// Whether it has begun.
    pub fn has_begun(&self) -> bool {
        self.begun.is_cancelled()
    }

    /// Sends all clients away at a steady rate, or faster if that would take more than `longest`. Returns when all have been told.
    pub async fn dismiss(&self, longest: Duration) {
        let within = *self.within.get_or_init(|| longest.min(self.spread()));
        self.dismissed.cancel();
        tokio::time::sleep(within).await;
    }

    /// The time that all clients need to leave at a steady rate.
    pub(crate) fn spread(&self) -> Duration {
        DISMISS_SPACING * (self.movable_clients() + self.fixed.load(Ordering::Relaxed))
    }

    pub(crate) fn movable_clients(&self) -> u32 {
        self.movable.load(Ordering::Relaxed)
    }

    /// Sends some movable clients away.
    pub(crate) fn shed(&self, clients: u32) {
        (0..clients).for_each(|_| self.shed.notify_one());
    }

    /// Resolves when the caller must go. It counts as a connection until then.
    pub(crate) async fn dismissed(&self, mobility: Mobility) -> Dismissal {
        let _counted = match mobility {
            Mobility::Movable => Counted::new(&self.movable),
            Mobility::Fixed => Counted::new(&self.fixed),
        };
        tokio::select! {
            () = self.dismissed.cancelled() => {}
            () = self.shed.notified(), if mobility == Mobility::Movable => return Dismissal::Crowded,
        }
        let within = self.within.get().copied().unwrap_or_default();
        tokio::time::sleep(within.mul_f64(rand::random())).await;
        Dismissal::Stopping
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tokio::task::{JoinSet, yield_now};
    use tokio::time::Instant;

    use super::*;

    /// Connects clients. Each returns why and when it was dismissed.
    async fn connect(
        draining: &Arc<Draining>,
        mobility: Mobility,
        clients: u32,
    ) -> JoinSet<(Dismissal, Instant)> {
        let client = |_| {
            let draining = draining.clone();
            async move { (draining.dismissed(mobility).await, Instant::now()) }
        };
        let clients = (0..clients).map(client).collect();
        // A paused clock advances only when all of them wait.
        tokio::time::sleep(Duration::from_millis(1)).await;
        clients
    }

    #[tokio::test(start_paused = true)]
    async fn clients_leave_at_a_steady_rate_unless_the_time_is_short() {
        for (longest, takes) in [(40, 10), (4, 4)] {
            let draining = Arc::<Draining>::default();
            let clients = connect(&draining, Mobility::Movable, 2_000).await;
            let begun = Instant::now();
            draining.dismiss(Duration::from_secs(longest)).await;
            assert_eq!(begun.elapsed().as_secs(), takes);
            let left = clients.join_all().await;
            for second in 0..takes {
                let count = left.iter().filter(|(_, at)| (*at - begun).as_secs() == second).count() as u64;
                assert!((1_000..3_000).contains(&(count * takes)), "{count} in second {second}");
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_movable_clients_are_shed() {
        let draining = Arc::<Draining>::default();
        let mut fixed = connect(&draining, Mobility::Fixed, 3).await;
        let mut movable = connect(&draining, Mobility::Movable, 3).await;
        draining.shed(2);
        for _ in 0..2 {
            assert_eq!(movable.join_next().await.unwrap().unwrap().0, Dismissal::Crowded);
        }
        yield_now().await;
        assert!(fixed.try_join_next().is_none());
        assert_eq!(draining.movable_clients(), 1);
    }
}
