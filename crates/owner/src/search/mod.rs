//! Searches rooms at their owner: scans their logs backward, and skips most of them with Bloom filters.
//! `docs/decisions/0032-search-scans-at-the-owner.md` gives the reasons.
//!
//! - `plan`: a checked command.
//! - `scan`: one page of the rooms of one node.
//! - `room`: the steps through one room's log.
//! - `span`: reading the items of one filter.
//! - `bookmarks`: where the next page continues in each room.
//! - `filters`: one room's filters, from `cache` in memory or from `store` on disk.
//! - `indexer`: runs an `update` of each room's files in the background, while `announcer` tells the other replicas.
//! - `page`: a page of hits, and how the pages of several nodes merge.
//!
//! Absent here: which rooms a reader may search. `local/search.rs` decides that.

mod announcer;
mod bookmarks;
mod cache;
mod filters;
mod indexer;
mod metrics;
mod page;
mod plan;
mod queue;
mod room;
mod scan;
mod span;
mod store;
mod update;

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use prometheus_client::registry::Registry;
use roomkeeper_cluster::Reads;
use roomkeeper_delivery::fanout::Hub;
use roomkeeper_fair::Mutex;
use roomkeeper_host::Host;
use roomkeeper_host::metrics::Limited;
use roomkeeper_relay::Peers;
use roomkeeper_room::{Effect, Item};
use roomkeeper_types::{ItemKind, ShardId, Via};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};

use announcer::announce_rooms;
use bookmarks::Bookmarks;
use cache::FilterCache;
use indexer::Indexer;
use queue::SearchQueue;
use store::FilterStore;

pub use page::SearchPage;
pub(crate) use plan::Plan;
pub(crate) use room::Searched;

const SWEEP_EVERY: Duration = Duration::from_secs(60);

/// The settings of search.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SearchConfig {
    /// Most bytes of filters in memory.
    pub memory: u64,
    /// How long a filter may keep traces of removed text.
    pub scrub_interval: Duration,
    /// A page ends after reading about this many bytes at one node.
    pub page_bytes: usize,
}

impl Default for SearchConfig {
    fn default() -> Self {
        Self { memory: 128 << 20, scrub_interval: Duration::from_secs(12 * 3_600), page_bytes: 8 << 20 }
    }
}

/// What the searches of a node share.
pub struct Searches {
    config: Mutex<SearchConfig>,
    cache: Arc<FilterCache>,
    bookmarks: Bookmarks,
    /// Unset: filters are only in memory.
    indexer: OnceLock<Arc<Indexer>>,
    pub(crate) queue: SearchQueue,
}

impl Searches {
    pub(crate) fn new(hub: &Hub, limited: Limited) -> Self {
        let cache = Arc::new(FilterCache::new());
        let listening = Arc::downgrade(&cache);
        hub.listen_to_effects(Box::new(move |_: ShardId, effects: &[Effect]| {
            for effect in effects {
                let life = match effect {
                    // An erasure in the trash has no effects.
                    Effect::Deleted { life, .. } | Effect::Imported { life, .. } => life,
                    Effect::Appended { life, items, .. } if items.iter().any(is_erasure) => life,
                    _ => continue,
                };
                if let Some(cache) = listening.upgrade() {
                    cache.forget(*life);
                }
            }
        }));
        Self {
            config: Mutex::default(),
            cache,
            bookmarks: Bookmarks::new(),
            indexer: OnceLock::new(),
            queue: SearchQueue::new(limited),
        }
    }

    /// Adds the metric `roomkeeper_search_filter_bytes`.
    pub fn register_metrics(&self, registry: &mut Registry) {
        let collector = metrics::OfFilters(self.cache.clone());
        registry.sub_registry_with_prefix("roomkeeper_search").register_collector(Box::new(collector));
    }

    /// Replaces the settings. Existing filters stay.
    pub fn configure(&self, config: SearchConfig) {
        *self.config.lock() = config;
    }

    /// Drops the filters that may have kept removed text for too long. Never returns.
    pub async fn sweep(&self) {
        loop {
            sleep(SWEEP_EVERY).await;
            let age_max = self.config.lock().scrub_interval.saturating_sub(SWEEP_EVERY);
            let cache = self.cache.clone();
            let now = Instant::now();
            if let Err(error) = spawn_blocking(move || cache.sweep(now, age_max)).await {
                tracing::error!(%error, "old search filters were not dropped");
            }
        }
    }

    /// Keeps the filters of searched rooms in this folder. Never returns.
    pub(crate) async fn store_filters(
        &self,
        folder: PathBuf,
        host: Arc<dyn Host>,
        reads: &Reads,
        peers: &Peers,
    ) {
        let indexer = Arc::new(Indexer::new(FilterStore { folder }, host, self.cache.clone()));
        assert!(self.indexer.set(indexer.clone()).is_ok(), "search filters have one folder");
        tokio::join!(indexer.run(reads, &self.config), announce_rooms(&indexer, peers));
    }
}

/// Reads no attributes of clients' messages, because it runs for every publish.
fn is_erasure(item: &Item) -> bool {
    item.via == Via::Room && item.attributes().kind == ItemKind::Erasure
}
