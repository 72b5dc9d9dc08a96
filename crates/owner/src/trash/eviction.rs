//! Purges the oldest rooms before they expire: while a disk is filling, and while a customer's deleted rooms exceed its limit.
//!
//! The trash does not count against a limit, because a deletion must free the customer's space at once. So a room stays only until
//! the customer's rooms that were deleted after it exceed the limit.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use roomkeeper_fair::Mutex;
use roomkeeper_room::Effect;
use roomkeeper_timing::shared_tick;
use roomkeeper_types::{LifeId, ShardId};
use tokio::time::{Instant, sleep};

use super::Trash;
use super::wire::{DeletedRoom, Oldest, Operation, TrashError};
use crate::audit::Act;
use crate::host::Route;

const POLL: Duration = Duration::from_secs(1);
/// One round for a filling disk purges this part of the trash.
const DISK_PART: u64 = 5;
/// Lets compactions free the space of one such round before the next. A full disk does not wait.
const DISK_PAUSE: Duration = Duration::from_secs(15);
/// A check of limits pauses this many times as long as it took.
const PAUSE_FACTOR: u32 = 4;
/// Further deletions are not noted until these are checked. A customer's next deletion makes up for that.
const NOTED_MAX: usize = 10_000;
/// Most prefixes of one request.
const PREFIXES_MAX: usize = 256;

/// The limit in bytes of each prefix that has lost a room of a shard.
type Noted = BTreeMap<(ShardId, String), u64>;

/// Why rooms are purged early.
#[derive(Clone, Copy)]
enum Pressure {
    Disk,
    /// A customer's limit, in bytes.
    Limit(u64),
}

impl Pressure {
    /// How many of these bytes may stay.
    fn allowed(self, bytes: u64) -> u64 {
        match self {
            Self::Disk => bytes - bytes.div_ceil(DISK_PART),
            Self::Limit(limit) => limit,
        }
    }

    /// The oldest rooms that must go, as far as they are listed.
    fn victims(self, oldest: &Oldest, allowed: u64) -> &[DeletedRoom] {
        let mut left = oldest.bytes;
        let victims = oldest.rooms.iter().take_while(|room| {
            let with_room = left;
            left = left.saturating_sub(room.bytes);
            match self {
                Self::Disk => with_room > allowed,
                // A room as large as the limit must outlast the deletion of a small one that has taken its name.
                Self::Limit(_) => left > allowed,
            }
        });
        &oldest.rooms[..victims.count()]
    }

    fn describe(self, prefix: &str) -> String {
        match self {
            Self::Disk => "a disk is nearly full".to_owned(),
            Self::Limit(_) => format!("the deleted rooms {prefix}* exceed their limit"),
        }
    }
}

impl Trash {
    /// Never returns.
    pub async fn evict(&self) {
        tokio::join!(self.evict_for_disks(), self.evict_for_limits());
    }

    async fn evict_for_disks(&self) {
        let host = &self.rooms.host;
        let mut paused_until = Instant::now();
        loop {
            shared_tick(POLL).await;
            if !self.node.has_format_7() || (Instant::now() < paused_until && !host.is_disk_full()) {
                continue;
            }
            let mut shards = self.all_shards();
            shards
                .retain(|shard| self.is_owned(*shard) && host.replica_without_upload_space(*shard).is_some());
            if shards.is_empty() {
                continue;
            }
            if let Err(error) = self.purge_oldest(&shards, "", Pressure::Disk).await {
                tracing::warn!(%error, "cannot purge deleted rooms for a filling disk, will retry");
            }
            paused_until = Instant::now() + DISK_PAUSE;
        }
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
                    tracing::warn!(%error, "cannot compare deleted rooms with their limits, will retry")
                }
            }
            sleep(began.elapsed() * PAUSE_FACTOR).await;
        }
    }

    fn note_deletions(&self) -> Arc<Mutex<Noted>> {
        let noted = Arc::new(Mutex::new(Noted::new()));
        let listening = noted.clone();
        let ledger = self.rooms.customers.ledger.clone();
        self.rooms.hub.listen_to_effects(Box::new(move |shard: ShardId, effects: &[Effect]| {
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
        matches!(self.rooms.host.route(shard), Route::Owned(_))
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

    /// Purges the oldest rooms with a prefix.
    async fn purge_oldest(
        &self,
        shards: &[ShardId],
        prefix: &str,
        pressure: Pressure,
    ) -> Result<(), TrashError> {
        let mut oldest = self.oldest(shards, prefix).await?;
        let allowed = pressure.allowed(oldest.bytes);
        while oldest.bytes > allowed {
            let evicted = pressure.victims(&oldest, allowed);
            let mut by_shard: BTreeMap<ShardId, Vec<LifeId>> = BTreeMap::new();
            for room in evicted {
                by_shard.entry(room.life.shard).or_default().push(room.life);
            }
            for (shard, lives) in by_shard {
                let count = lives.len();
                self.ask::<()>(shard, &Operation::Evict(lives)).await?;
                self.record_eviction(shard, count, &pressure.describe(prefix));
            }
            if evicted.len() < oldest.rooms.len() {
                break;
            }
            oldest = self.oldest(shards, prefix).await?;
        }
        Ok(())
    }

    async fn oldest(&self, shards: &[ShardId], prefix: &str) -> Result<Oldest, TrashError> {
        let mut all = Oldest::default();
        for (_, oldest) in self.ask_each::<Oldest>(shards, &Operation::Oldest(prefix.to_owned())).await {
            let oldest = oldest?;
            all.bytes += oldest.bytes;
            all.rooms.extend(oldest.rooms);
        }
        all.sort_and_bound();
        Ok(all)
    }

    fn record_eviction(&self, shard: ShardId, count: usize, reason: &str) {
        self.rooms.audit.record_deletion(Act {
            request: "DELETE /v1/deleted-rooms".to_owned(),
            user: None,
            role: None,
            from: None,
            status: 200,
            note: Some(format!("the oldest {count} of shard {shard}, because {reason}")),
        });
    }
}

#[cfg(test)]
mod tests {
    use roomkeeper_types::Timestamp;

    use super::*;

    #[test]
    fn limit_purges_a_room_only_once_the_later_ones_exceed_it() {
        let room = |&bytes: &u64| DeletedRoom {
            room: "a".parse().unwrap(),
            life: LifeId::NONE,
            deleted: Timestamp(0),
            expires: Timestamp(0),
            messages: 1,
            bytes,
        };
        for (sizes, purged) in [(&[110][..], 0), (&[110, 20], 0), (&[5, 50, 50], 0), (&[5, 5, 50, 51], 2)] {
            let oldest = Oldest { bytes: sizes.iter().sum(), rooms: sizes.iter().map(room).collect() };
            assert_eq!(Pressure::Limit(100).victims(&oldest, 100).len(), purged, "{sizes:?}");
        }
    }
}
