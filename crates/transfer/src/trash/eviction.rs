//! Decides when rooms are purged before they expire: while a disk is filling, and while a customer's deleted rooms exceed its limit.
//!
//! The trash does not count against a limit, because a deletion must free the customer's space at once. So a room stays only until
//! the customer's rooms that were deleted after it exceed the limit.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use roomkeeper_fair::Mutex;
use roomkeeper_host::Route;
use roomkeeper_host::errors::LOG_TARGET;
use roomkeeper_net::shared_tick;
use roomkeeper_room::{Effect, staged_bytes};
use roomkeeper_types::ShardId;
use tokio::time::{Instant, sleep};

use super::oldest::Pressure;
use super::wire::{Operation, TrashError};
use super::{Trash, WRITES_PER_BYTE};

const POLL: Duration = Duration::from_secs(1);
/// Between two rounds for a filling disk. A full disk does not wait.
const DISK_PAUSE: Duration = Duration::from_secs(15);
/// A check of limits pauses this many times as long as it took.
const PAUSE_FACTOR: u32 = 4;
/// Further deletions are not noted until these are checked. A customer's next deletion makes up for that.
const NOTED_MAX: usize = 10_000;
/// Most prefixes of one request.
const PREFIXES_MAX: usize = 256;

/// The limit in bytes of each prefix that has lost a room of a shard.
type Noted = BTreeMap<(ShardId, String), u64>;

impl Trash {
    /// Never returns.
    pub async fn evict(&self) {
        tokio::join!(self.evict_for_disk(), self.evict_for_limits());
    }

    /// Only a disk's own node knows what else could give way, so it asks the owners of its replicas.
    async fn evict_for_disk(&self) {
        let mut paused_until = Instant::now();
        loop {
            shared_tick(POLL).await;
            let is_paused = Instant::now() < paused_until && !self.rooms.host().is_disk_full();
            if is_paused || self.node.lacking_upload_space() == 0 {
                continue;
            }
            if let Err(error) = self.relieve_disk().await {
                tracing::warn!(target: LOG_TARGET, %error, "cannot purge deleted rooms for a filling disk, will retry");
            }
            paused_until = Instant::now() + DISK_PAUSE;
        }
    }

    /// Purges rooms for the space that is still lacking without discarded and staged rows.
    async fn relieve_disk(&self) -> Result<(), TrashError> {
        let mut shards = self.all_shards();
        shards.retain(|shard| self.rooms.host().local(*shard).is_some());
        let sizes = self.ask_each::<Vec<u64>>(&shards, &Operation::Measure(vec![String::new()])).await;
        // A shard without an owner must not hold up the others.
        let has_rooms = |bytes: &Vec<u64>| bytes.iter().any(|bytes| *bytes > 0);
        let with_rooms = sizes.iter().filter(|(_, bytes)| bytes.as_ref().is_ok_and(has_rooms));
        let with_rooms: Vec<ShardId> = with_rooms.map(|(shard, _)| *shard).collect();
        if with_rooms.is_empty() {
            return Ok(());
        }
        // Also before the compactions, because they miss an import that is discarded meanwhile.
        let staged = self.staged_bytes(&shards).await?;
        // On a full disk, only a purge may make the compactions small enough to fit.
        if !self.node.reclaim().await && !self.rooms.host().is_disk_full() {
            return Ok(());
        }
        // The free space is measured at least this often.
        sleep(POLL).await;
        let staged = staged.max(self.staged_bytes(&shards).await?);
        match self.node.lacking_upload_space().saturating_sub(staged.saturating_mul(WRITES_PER_BYTE)) {
            0 => Ok(()),
            lacking => self.purge_oldest(&with_rooms, "", Pressure::Disk(lacking)).await,
        }
    }

    /// The bytes of unfinished imports in this node's replicas.
    async fn staged_bytes(&self, shards: &[ShardId]) -> Result<u64, TrashError> {
        let copies: Vec<_> = shards.iter().filter_map(|shard| self.rooms.host().local(*shard)).collect();
        let sum = move || copies.iter().map(|copy| staged_bytes(&copy.view)).sum::<Result<u64, _>>();
        Ok(self.rooms.read_rows(sum).await?)
    }

    async fn evict_for_limits(&self) {
        let noted = self.note_deletions();
        let mut limits = BTreeMap::new();
        loop {
            shared_tick(POLL).await;
            let deletions = std::mem::take(&mut *noted.lock());
            let own = deletions.into_iter().filter(|((shard, _), _)| self.is_owned(*shard));
            let space = NOTED_MAX.saturating_sub(limits.len());
            limits.extend(own.map(|((_, prefix), limit)| (prefix, limit)).take(space));
            if limits.is_empty() || !self.is_keeping() {
                limits.clear();
                continue;
            }
            let began = Instant::now();
            match self.enforce(limits.clone().into_iter().collect()).await {
                Ok(()) => limits.clear(),
                Err(error) => {
                    tracing::warn!(target: LOG_TARGET, %error, "cannot compare deleted rooms with their limits, will retry")
                }
            }
            sleep(began.elapsed() * PAUSE_FACTOR).await;
        }
    }

    fn note_deletions(&self) -> Arc<Mutex<Noted>> {
        let noted = Arc::new(Mutex::new(Noted::new()));
        let listening = noted.clone();
        let ledger = self.rooms.customers().ledger.clone();
        self.rooms.hub().listen_to_effects(Box::new(move |shard: ShardId, effects: &[Effect]| {
            for effect in effects {
                let Effect::Deleted { room, .. } = effect else { continue };
                let mut noted = listening.lock();
                if noted.len() < NOTED_MAX {
                    noted.extend(
                        ledger.byte_limits(room).into_iter().map(|(prefix, limit)| ((shard, prefix), limit)),
                    );
                }
            }
        }));
        noted
    }

    fn is_owned(&self, shard: ShardId) -> bool {
        matches!(self.rooms.host().route(shard), Route::Owned(_))
    }

    async fn enforce(&self, limits: Vec<(String, u64)>) -> Result<(), TrashError> {
        let shards = self.all_shards();
        for limits in limits.chunks(PREFIXES_MAX) {
            let measure = Operation::Measure(limits.iter().map(|(prefix, _)| prefix.clone()).collect());
            let mut sums = vec![0; limits.len()];
            for (_, bytes) in self.ask_each::<Vec<u64>>(&shards, &measure).await {
                for (sum, bytes) in sums.iter_mut().zip(bytes?) {
                    *sum += bytes;
                }
            }
            for ((prefix, limit), sum) in limits.iter().zip(sums) {
                if sum > *limit {
                    self.purge_oldest(&shards, prefix, Pressure::Limit(*limit)).await?;
                }
            }
        }
        Ok(())
    }
}
