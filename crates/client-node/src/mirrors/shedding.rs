//! Sheds the signals and presence of large rooms while this node's joins wait for their owner.
//!
//! Each such event costs a write for every subscriber, and each join causes more presence. Signals are delivered at most once, so they
//! are dropped. Of the counts of members, the newest is delivered later.

use std::collections::HashMap;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use roomkeeper_delivery::fanout::SHOWN_MAX;
use roomkeeper_delivery::mirror_wire::{FeedId, Report};
use roomkeeper_host::metrics::{Limit, Limited};
use roomkeeper_limits::Queue;
use roomkeeper_protocol::Push;
use tokio::time::{Instant, sleep_until};

/// A room with up to this many subscribers at this node keeps all its events.
const SMALL_MAX: u64 = 100;
/// Longest delay of a count, even if joins never stop waiting.
const DEFER_MAX: Duration = Duration::from_secs(10);

/// Filters the reports of one stream. The next stream begins with fresh counts.
pub(super) struct Shedder {
    joins: Arc<Queue>,
    limited: Limited,
    deferred: HashMap<FeedId, Report>,
    /// When `deferred` got its first entry.
    deferred_at: Instant,
}

impl Shedder {
    pub(super) fn new(joins: Arc<Queue>, limited: Limited) -> Self {
        Self { joins, limited, deferred: HashMap::new(), deferred_at: Instant::now() }
    }

    /// Returns the report, unless it gives way.
    pub(super) fn filter(&mut self, report: Report, subscribers: impl Fn(FeedId) -> u64) -> Option<Report> {
        let Report::Push { feed, push: Some(push) } = &report else { return Some(report) };
        let gives_way = || self.joins.backlogged_until().is_some() && subscribers(*feed) > SMALL_MAX;
        match push.push() {
            Push::Signal(_) if gives_way() => {
                self.limited.of(Limit::RoomSignals).inc();
                None
            }
            Push::Presence(presence)
                if presence.settled && presence.count > SHOWN_MAX as u64 && gives_way() =>
            {
                if self.deferred.is_empty() {
                    self.deferred_at = Instant::now();
                }
                self.deferred.insert(*feed, report);
                None
            }
            // The push that follows a count does not build on it.
            Push::Presence(_) => {
                self.deferred.remove(feed);
                Some(report)
            }
            _ => Some(report),
        }
    }

    /// Waits until deferred reports are due. Cancel-safe.
    pub(super) async fn release(&mut self) -> Vec<Report> {
        if self.deferred.is_empty() {
            return pending().await;
        }
        let latest = self.deferred_at + DEFER_MAX;
        while let Some(until) = self.joins.backlogged_until().filter(|_| Instant::now() < latest) {
            sleep_until(until.min(latest)).await;
        }
        self.deferred.drain().map(|(_, report)| report).collect()
    }
}
