//! One cluster for many tests: starting one takes longer than most tests.

use parking_lot::Mutex;
use tokio::runtime::Runtime;

use crate::cluster::{Cluster, Setup};

/// The shared cluster that runs now. It ends when a test starts another cluster, as idle nodes take their share of the
/// machine too, or with the process, by the nodes' standard input; then its folder is swept by the next run.
static RUNNING: Mutex<Option<Running>> = Mutex::new(None);

/// A cluster for tests that leave it as it was: the first one starts it, and one at a time uses it.
#[derive(Debug)]
pub struct SharedCluster {
    size: usize,
}

#[derive(Debug)]
struct Running {
    // Serves the client's pooled connections, so it has to outlive a single test.
    runtime: Runtime,
    cluster: Cluster,
}

impl SharedCluster {
    /// A cluster with this number of nodes, not started yet.
    #[must_use]
    pub const fn of(size: usize) -> Self {
        Self { size }
    }

    /// Runs a test on the cluster. If it panics, the ends of the nodes' logs are shown.
    ///
    /// # Panics
    /// The test does, or the cluster does not start.
    pub fn run(&self, test: impl AsyncFnOnce(&Cluster)) {
        let mut slot = RUNNING.lock();
        let running = match slot.take() {
            Some(running) if running.cluster.size() == self.size => running,
            Some(other) => {
                other.end();
                Running::start(self.size)
            }
            None => Running::start(self.size),
        };
        let Running { runtime, cluster } = slot.insert(running);
        let shown = LogsOnPanic(cluster);
        runtime.block_on(test(cluster));
        cluster.require_calm();
        drop(shown);
    }
}

/// Ends the shared cluster, unless a test is using it.
pub(crate) fn end_idle() {
    if let Some(idle) = RUNNING.try_lock().and_then(|mut slot| slot.take()) {
        idle.end();
    }
}

impl Running {
    fn start(size: usize) -> Self {
        let runtime = match Runtime::new() {
            Ok(runtime) => runtime,
            Err(error) => panic!("no runtime: {error}"),
        };
        // No node is killed here, and tests rely on the owners that they have looked up.
        let patient = [("ROOMKEEPER_FAILOVER_SUSPECT_AFTER", "10s")];
        match runtime.block_on(Cluster::start_with_settings(Setup::plain(size), &patient)) {
            Ok(cluster) => Self { runtime, cluster },
            Err(error) => panic!("the cluster does not start: {error:#}"),
        }
    }

    fn end(self) {
        drop(self.cluster);
        // Waits for nothing, which is not allowed on another runtime's threads.
        self.runtime.shutdown_background();
    }
}

struct LogsOnPanic<'c>(&'c Cluster);

impl Drop for LogsOnPanic<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.show_logs();
        }
    }
}
