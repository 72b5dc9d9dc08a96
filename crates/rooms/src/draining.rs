//! A planned stop, as connections see it.

use std::sync::OnceLock;
use std::time::Duration;

use tokio_util::sync::CancellationToken;

/// The progress of a planned stop.
#[derive(Default)]
pub struct Draining {
    /// No new clients should come.
    pub begun: CancellationToken,
    /// The remaining clients are sent away, spread over `within`.
    pub dismissed: CancellationToken,
    /// Set before `dismissed` is cancelled.
    pub within: OnceLock<Duration>,
}

impl Draining {
    /// Whether it has begun.
    pub fn has_begun(&self) -> bool {
        self.begun.is_cancelled()
    }

    /// Resolves when the caller must go, at a random time within the spread.
    pub(crate) async fn dismissed(&self) {
        self.dismissed.cancelled().await;
        let within = self.within.get().copied().unwrap_or_default();
        tokio::time::sleep(within.mul_f64(rand::random())).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn clients_are_dismissed_one_after_the_other() {
        let (draining, begun) = (Draining::default(), tokio::time::Instant::now());
        draining.within.set(Duration::from_secs(10)).unwrap();
        draining.dismissed.cancel();
        let second = async |_| {
            draining.dismissed().await;
            begun.elapsed().as_secs()
        };
        let seconds = futures::future::join_all((0..1_000).map(second)).await;
        assert!(
            (0..10).all(|second| seconds.contains(&second)) && seconds.iter().all(|second| *second <= 10)
        );
    }
}
