//! The state that all requests and sockets of a gateway share.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::RwLock;
use roomkeeper_apps::{Executor, Sessions};
use roomkeeper_protocol::Limits;
use roomkeeper_relay::FRAME_MAX;
use roomkeeper_rooms::Rooms;
use tokio_util::sync::CancellationToken;

use crate::metrics::Metrics;
use crate::origins::Origins;

/// The state that all requests and sockets of a gateway share.
pub(crate) struct Edge {
    pub(crate) rooms: Arc<Rooms>,
    pub(crate) executor: Arc<Executor>,
    pub(crate) sessions: Sessions,
    pub(crate) metrics: Metrics,
    /// Which web pages may use the node.
    pub(crate) origins: RwLock<Origins>,
    pub(crate) draining: Draining,
}

impl Edge {
    /// The limits for a socket's frames or a request's body. A relaying node has checked them against its own `max_frame`, which may be
    /// higher than this node's.
    pub(crate) fn limits(&self, relayed: bool) -> Limits {
        match relayed {
            true => Limits { max_frame: FRAME_MAX, ..self.rooms.config().limits },
            false => self.rooms.config().limits,
        }
    }
}

/// The progress of a planned stop.
#[derive(Default)]
pub(crate) struct Draining {
    /// No new clients should come.
    pub(crate) begun: CancellationToken,
    /// The remaining clients are sent away, spread over `within`.
    pub(crate) dismissed: CancellationToken,
    pub(crate) within: OnceLock<Duration>,
}

impl Draining {
    /// Whether it has begun.
    pub(crate) fn has_begun(&self) -> bool {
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
