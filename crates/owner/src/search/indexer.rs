//! Keeps the stored filters of searched rooms up to date in the background, at every replica.
//!
//! A room is updated when a search finds many of its items uncovered, when another replica announces it, and at each **review**.
//! Reviews are what takes the traces of removed text off the disk.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use lru::LruCache;
use roomkeeper_cluster::Reads;
use roomkeeper_fair::Mutex;
use roomkeeper_host::Host;
use roomkeeper_room::{RowsError, read};
use roomkeeper_types::{LifeId, ShardId};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use super::SearchConfig;
use super::cache::FilterCache;
use super::span::Reader;
use super::store::FilterStore;
use super::update::{Update, UpdateError, Updated};

pub(super) const REVIEW_EVERY: Duration = Duration::from_secs(600);
/// Lets the replicas replay their logs first.
const FIRST_REVIEW_AFTER: Duration = Duration::from_secs(30);
/// After an update, the indexer pauses this many times as long.
const PAUSE_FACTOR: u32 = 4;
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// The rooms whose filters this node stores.
pub(super) struct Indexer {
    pub(super) store: FilterStore,
    pub(super) host: Arc<dyn Host>,
    cache: Arc<FilterCache>,
    rooms: Mutex<BTreeSet<LifeId>>,
    /// The rooms that wait for an update, each once.
    due: Mutex<LruCache<LifeId, ()>>,
    has_due: Notify,
}

impl Indexer {
    pub(super) fn new(store: FilterStore, host: Arc<dyn Host>, cache: Arc<FilterCache>) -> Self {
        Self {
            store,
            host,
            cache,
            rooms: Mutex::default(),
            due: Mutex::new(LruCache::unbounded()),
            has_due: Notify::new(),
        }
    }

    /// Sorted, and so grouped by shard.
    pub(super) fn rooms(&self) -> Vec<LifeId> {
        self.rooms.lock().iter().copied().collect()
    }

    pub(super) fn has(&self, life: LifeId) -> bool {
        self.rooms.lock().contains(&life)
    }

    pub(super) fn schedule(&self, life: LifeId) {
        self.rooms.lock().insert(life);
        let mut due = self.due.lock();
        if !due.contains(&life) {
            due.put(life, ());
            self.has_due.notify_one();
        }
    }

    /// Never returns.
    pub(super) async fn run(self: &Arc<Self>, reads: &Reads, config: &Mutex<SearchConfig>) {
        tokio::join!(self.review(reads, config), self.update_due(reads));
    }

    async fn review(self: &Arc<Self>, reads: &Reads, config: &Mutex<SearchConfig>) {
        let mut pause = FIRST_REVIEW_AFTER;
        loop {
            let scrub_interval = config.lock().scrub_interval;
            sleep(pause.min(scrub_interval / 2)).await;
            pause = REVIEW_EVERY;
            let indexer = self.clone();
            let list = move || indexer.store.rooms().map_err(|error| RowsError::Io(error.into()));
            match reads.wait(list).await {
                Ok(stored) => stored.into_iter().chain(self.rooms()).for_each(|life| self.schedule(life)),
                Err(error) => {
                    tracing::warn!(%error, "cannot list the search filters, which may keep traces of removed text")
                }
            }
        }
    }

    async fn update_due(self: &Arc<Self>, reads: &Reads) {
        let mut warned: Option<Instant> = None;
        loop {
            let next = self.due.lock().pop_lru();
            let Some((life, ())) = next else {
                self.has_due.notified().await;
                continue;
            };
            let begun = Instant::now();
            let indexer = self.clone();
            let update = move || indexer.update_or_remove(life).map_err(|error| RowsError::Io(error.into()));
            if let Err(error) = reads.wait(update).await
                && warned.is_none_or(|at| at.elapsed() >= REVIEW_EVERY)
            {
                warned = Some(begun);
                tracing::warn!(%life, %error, "cannot update the stored search filters");
            }
            sleep((begun.elapsed() * PAUSE_FACTOR).min(PAUSE_MAX)).await;
        }
    }

    /// Files that cannot be updated are deleted, because they may have traces of removed text.
    fn update_or_remove(&self, life: LifeId) -> Result<(), UpdateError> {
        let updated = self.update(life);
        match updated {
            Ok(Updated::Done) => {}
            Ok(Updated::Unfinished) => self.schedule(life),
            Ok(Updated::Obsolete) | Err(_) => {
                self.rooms.lock().remove(&life);
                self.store.remove(life)?;
            }
        }
        updated.map(drop)
    }

    fn update(&self, life: LifeId) -> Result<Updated, UpdateError> {
        let copy = self.host.local(life.shard).and_then(|copy| Some((copy.applied?.epoch, copy.view)));
        let Some((epoch, rows)) = copy else {
            return Ok(if expects_replica(self.host.as_ref(), life.shard) {
                Updated::Done
            } else {
                Updated::Obsolete
            });
        };
        let Some(room) = read::life(&rows, life)? else { return Ok(Updated::Obsolete) };
        let update = Update {
            store: &self.store,
            cache: &self.cache,
            reader: Reader { rows: &rows, room: &room },
            epoch,
            has_space: !self.host.is_disk_full(),
        };
        update.run()
    }
}

/// Whether this node should have a replica of the shard. After a start, it may not be open yet.
fn expects_replica(host: &dyn Host, shard: ShardId) -> bool {
    let map = host.map();
    let entry = map.shards.iter().find(|entry| entry.shard == shard);
    entry.is_some_and(|entry| entry.replicas.iter().any(|it| it.node == map.node && !it.quarantined))
}
