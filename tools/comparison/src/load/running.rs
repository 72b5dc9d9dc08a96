//! Starts the clients of a load, watches them, and checks at the end that nothing is missing.

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::{StreamExt, TryStreamExt, stream};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::client::{Client, Progress, Shared, due_time};
use super::{Load, Pace};
use crate::text::Text;
use crate::wire::{Connection, Endpoint};

const CONNECTS_AT_ONCE: usize = 64;
/// NATS tells its other nodes about a subscription after it has confirmed it.
const SUBSCRIPTION_DELAY: Duration = Duration::from_millis(300);
const DRAIN_TIMEOUT: Duration = Duration::from_secs(30);

/// The totals of all clients.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Counts {
    pub(crate) sent: u64,
    pub(crate) acked: u64,
    pub(crate) delivered: u64,
}

/// A load in progress. Dropping it closes its connections.
#[derive(Debug)]
pub(crate) struct Running {
    shared: Arc<Shared>,
    clients: JoinSet<Result<!>>,
}

impl Running {
    /// Connects every client, and then lets them publish. `endpoints` are in the order of [`Load::roles`].
    pub(crate) async fn start(load: Load, endpoints: Vec<Endpoint>, text: Arc<Text>) -> Result<Self> {
        let subscribers_per_room = load.subscribers_per_room();
        let shared = Arc::new(Shared { load, text, subscribers_per_room, progress: Progress::default() });
        let mut running = Self { shared: shared.clone(), clients: JoinSet::new() };
        let mut connections = stream::iter(endpoints).map(Connection::open).buffered(CONNECTS_AT_ONCE);
        for role in load.roles() {
            let connection = connections.try_next().await?.context("a client has no endpoint")?;
            running.clients.spawn(Client::new(connection, role, shared.clone()).run());
        }
        if subscribers_per_room > 0 {
            running.watch(SUBSCRIPTION_DELAY).await?;
        }
        let started = *shared.progress.started.get_or_init(Instant::now);
        shared.progress.wake.notify_waiters();
        if let Pace::Rate(rate) = load.pace {
            std::thread::spawn(move || pace(&shared.progress, started, rate));
        }
        Ok(running)
    }

    /// Lets the load run for a while. Fails as soon as a client does.
    pub(crate) async fn watch(&mut self, duration: Duration) -> Result<()> {
        tokio::select! {
            () = sleep(duration) => Ok(()),
            Some(ended) = self.clients.join_next() => ended??,
        }
    }

    pub(crate) fn counts(&self) -> Counts {
        let Progress { sent, acked, delivered, .. } = &self.shared.progress;
        Counts { sent: sent.load(SeqCst), acked: acked.load(SeqCst), delivered: delivered.load(SeqCst) }
    }

    /// Takes the latencies that were recorded since the last call.
    pub(crate) fn take_latencies(&self) -> Vec<Duration> {
        std::mem::take(&mut self.shared.progress.latencies.lock())
    }

    /// Stops publishing, and waits until every message is acknowledged and has reached every subscriber.
    pub(crate) async fn drain(&mut self) -> Result<Counts> {
        self.stop();
        let deadline = Instant::now() + DRAIN_TIMEOUT;
        loop {
            let has_stopped =
                self.shared.progress.stopped_publishers.load(SeqCst) == self.shared.load.publishers;
            let counts @ Counts { sent, acked, delivered } = self.counts();
            let expected = sent * self.shared.subscribers_per_room;
            if has_stopped && acked == sent && delivered == expected {
                return Ok(counts);
            }
            ensure!(
                Instant::now() < deadline,
                "{DRAIN_TIMEOUT:?} after the load, {acked} of {sent} acks and {delivered} of {expected} deliveries have arrived"
            );
            self.watch(Duration::from_millis(10)).await?;
        }
    }

    fn stop(&self) {
        self.shared.progress.is_stopping.store(true, SeqCst);
        self.shared.progress.wake.notify_one();
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.stop();
    }
}

/// Makes messages due on time. It needs a thread, because tokio's timers round up to milliseconds.
fn pace(progress: &Progress, started: Instant, rate: u32) {
    for sequence in (0..).take_while(|_| !progress.is_stopping.load(SeqCst)) {
        std::thread::sleep(due_time(started, sequence, rate).saturating_duration_since(Instant::now()));
        progress.due.store(sequence + 1, SeqCst);
        progress.wake.notify_one();
    }
}
