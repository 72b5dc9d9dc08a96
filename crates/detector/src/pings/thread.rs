//! The thread that pings live on.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use roomkeeper_types::NodeId;
use tokio::sync::{mpsc, watch};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep_until};

use crate::pings::answer::answer;
use crate::pings::dial::dial;
use crate::pings::{Greeted, Inner, Pings};
use crate::starvation::Starvation;

/// What the thread asks of its node.
pub struct ThreadContext {
    /// The peer address of a node, if it is known.
    pub address: Box<dyn Fn(NodeId) -> Option<String> + Send + Sync>,
    /// The other nodes; told whenever they change.
    pub others: watch::Receiver<Vec<NodeId>>,
    /// For how long the disk has not answered.
    pub disk_stalled_for: Box<dyn Fn() -> Duration + Send + Sync>,
    /// A node whose disk has not answered for so long is unfit to lead.
    pub stall_max: Duration,
}

/// Ends with [`Pings::stop`].
pub struct PingThread(std::thread::JoinHandle<()>);

impl PingThread {
    /// # Errors
    /// The system gives no thread, or nothing to wait on.
    pub fn start(pings: &Pings, around: ThreadContext) -> io::Result<Self> {
        let inner = pings.inner.clone();
        let arrivals = inner.waiting.lock().take();
        let arrivals = arrivals.ok_or_else(|| io::Error::other("the ping thread was started twice"))?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let stop = inner.stop.clone();
        let pings = pings.clone();
        let body = move || {
            runtime.block_on(stop.run_until_cancelled(run(pings, around, arrivals)));
            // A name that is being looked up holds nobody up.
            runtime.shutdown_background();
        };
        std::thread::Builder::new().name("pings".to_owned()).spawn(body).map(Self)
    }

    /// Waits for its end; blocks.
    pub fn join(self) {
        if self.0.join().is_err() {
            tracing::error!("the ping thread panicked");
        }
    }
}

async fn run(pings: Pings, around: ThreadContext, mut arrivals: mpsc::Receiver<Greeted>) {
    let inner = pings.inner.clone();
    let around = Arc::new(around);
    let mut others = around.others.clone();
    let mut answers = JoinSet::new();
    let mut dials = Dials::default();
    let mut pace = Starvation::new(inner.timing.silence_max);
    let mut pace_checked = Instant::now();
    let mut tick_due = Instant::now();
    dials.follow(&inner, &around, &others.borrow_and_update().clone());
    let mut is_clock_wrong = false;
    loop {
        let pace_due = pace_checked + pace.next_sleep();
        tokio::select! {
            // The detector ticks with each check of the pace, so only a shorter interval adds wake-ups.
            () = sleep_until(pace_due.min(tick_due)) => {
                let now = Instant::now();
                tick_due = now + inner.timing.interval;
                if now >= pace_due {
                    check_pace(&pings, &mut pace, now - pace_checked);
                    pace_checked = now;
                }
                if let Some(slept) = inner.tick().slept {
                    tracing::warn!(?slept, "this node was paused: its failure detector was reset");
                }
                check_disk(&pings, &around);
                check_clock(&pings, &mut is_clock_wrong);
            }
            Some(greeted) = arrivals.recv() => drop(answers.spawn(answer(inner.clone(), greeted))),
            Some(_) = answers.join_next() => {}
            Ok(()) = others.changed() => dials.follow(&inner, &around, &others.borrow_and_update().clone()),
        }
    }
}

/// A node that gets too little CPU says so, as long as it does.
fn check_pace(pings: &Pings, pace: &mut Starvation, passed: Duration) {
    pings.inner.recent.lock().woke(passed.saturating_sub(pace.next_sleep()), Instant::now());
    let throttled = pace.woke(passed);
    if pings.set_throttled(throttled) {
        match throttled {
            true => tracing::warn!("this node gets too little CPU: others take over its shards"),
            false => tracing::info!("this node gets enough CPU again"),
        }
    }
}

/// A node whose disk hangs says so, as long as it does.
fn check_disk(pings: &Pings, around: &ThreadContext) {
    let stalled = (around.disk_stalled_for)();
    let unfit = stalled >= around.stall_max;
    if pings.set_unfit(unfit) {
        match unfit {
            true => tracing::error!(?stalled, "the disk hangs: this node is unfit to own shards"),
            false => tracing::warn!("the disk answers again: this node is fit to own shards"),
        }
    }
}

/// A node whose clock is wrong logs it, once.
fn check_clock(pings: &Pings, was_wrong: &mut bool) {
    let is_wrong = pings.clock().is_wrong();
    if std::mem::replace(was_wrong, is_wrong) != is_wrong {
        let ahead_ms = pings.clock().ahead_ms();
        match is_wrong {
            true => {
                tracing::error!(ahead_ms, "this node's clock is wrong: it uses the other nodes' time")
            }
            false => tracing::info!(ahead_ms, "this node's clock is right again"),
        }
    }
}

/// The connections to others; all end when this is dropped.
#[derive(Default)]
struct Dials {
    tasks: JoinSet<()>,
    by_node: HashMap<NodeId, AbortHandle>,
}

impl Dials {
    fn follow(&mut self, inner: &Arc<Inner>, around: &Arc<ThreadContext>, nodes: &[NodeId]) {
        inner.update(|detector, now| {
            detector.set_peers(nodes, now);
            true
        });
        self.by_node.retain(|node, task| {
            let stays = nodes.contains(node);
            if !stays {
                task.abort();
            }
            stays
        });
        for node in nodes {
            let start = || self.tasks.spawn(dial(inner.clone(), around.clone(), *node));
            self.by_node.entry(*node).or_insert_with(start);
        }
        // Those that were aborted.
        while self.tasks.try_join_next().is_some() {}
    }
}
