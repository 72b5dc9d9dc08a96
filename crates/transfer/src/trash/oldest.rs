//! Purges the oldest rooms of the trash, in time that is linear in its size and in bounded memory.
//!
//! The trash is sorted by name. So each shard sums the bytes of its rooms by the time of their deletion, in ever shorter steps, until
//! the millisecond is known at which the newer rooms exceed what may stay. One more pass purges the rooms before it.

use std::collections::BTreeMap;
use std::ops::Range;

use roomkeeper_owner::audit::Act;
use roomkeeper_room::{Rows, RowsError, trash};
use roomkeeper_types::{LifeId, RoomName, ShardId, Timestamp};

use super::Trash;
use super::wire::{DeletedRoom, Evicted, Operation, TrashError};

/// The steps of the passes. A day has 1,319 of the first, and each has 256 of the next.
const STEPS_MS: [u64; 3] = [1 << 16, 1 << 8, 1];
/// Rooms that one request reads and may purge.
const PAGE_ROOMS: usize = 256;
/// One round for a filling disk purges at most this part of the trash.
const DISK_PART: u64 = 5;

/// The bytes of the rooms that were deleted in each step, by its start.
pub(super) type Ages = BTreeMap<u64, u64>;

/// Why rooms are purged early.
#[derive(Clone, Copy)]
pub(super) enum Pressure {
    /// The bytes that a disk lacks.
    Disk(u64),
    /// A customer's limit, in bytes.
    Limit(u64),
}

impl Pressure {
    /// How many of these bytes may stay.
    fn allowed(self, bytes: u64) -> u64 {
        match self {
            Self::Disk(lacking) => bytes - lacking.min(bytes.div_ceil(DISK_PART)),
            Self::Limit(limit) => limit,
        }
    }

    /// The time of the oldest deletion that stays, if the rooms of `time` are the newest that exceed what is allowed.
    fn keeps_from(self, time: u64) -> Timestamp {
        match self {
            Self::Disk(_) => Timestamp(time + 1),
            // A room as large as the limit must outlast the deletion of a small one that has taken its name.
            Self::Limit(_) => Timestamp(time),
        }
    }

    fn describe(self, prefix: &str) -> String {
        match self {
            Self::Disk(_) => "a disk is nearly full".to_owned(),
            Self::Limit(_) => format!("the deleted rooms {prefix}* exceed their limit"),
        }
    }
}

/// Finds the time from which on rooms stay. `read` gets a span and a step. It counts from the newest room, so that another node's purge
/// at the same time does not move the result.
async fn find_cutoff<F: Future<Output = Result<Ages, TrashError>>>(
    pressure: Pressure,
    read: impl Fn(Range<u64>, u64) -> F,
) -> Result<Option<Timestamp>, TrashError> {
    let (mut span, mut allowed) = (0..u64::MAX, None);
    for step_ms in STEPS_MS {
        let ages = read(span, step_ms).await?;
        let left = allowed.get_or_insert_with(|| pressure.allowed(ages.values().sum()));
        let mut newest_first = ages.into_iter().rev();
        let start = loop {
            match newest_first.next() {
                Some((start, bytes)) if bytes > *left => break start,
                Some((_, bytes)) => *left -= bytes,
                None => return Ok(None),
            }
        };
        span = start..start + step_ms;
    }
    Ok(Some(pressure.keeps_from(span.start)))
}

impl Trash {
    /// Purges the oldest rooms with a prefix.
    pub(super) async fn purge_oldest(
        &self,
        shards: &[ShardId],
        prefix: &str,
        pressure: Pressure,
    ) -> Result<(), TrashError> {
        let read =
            |span, step_ms| self.ages(shards, Operation::Ages { prefix: prefix.to_owned(), span, step_ms });
        let Some(before) = find_cutoff(pressure, read).await? else { return Ok(()) };
        for shard in shards {
            let mut count = 0;
            let evicted = self.evict_before(*shard, prefix, before, &mut count).await;
            if count > 0 {
                self.record_eviction(*shard, count, &pressure.describe(prefix));
            }
            evicted?;
        }
        Ok(())
    }

    async fn ages(&self, shards: &[ShardId], operation: Operation) -> Result<Ages, TrashError> {
        let mut all = Ages::new();
        for (_, ages) in self.ask_each::<Ages>(shards, &operation).await {
            for (start, bytes) in ages? {
                *all.entry(start).or_default() += bytes;
            }
        }
        Ok(all)
    }

    /// Adds the purged rooms to `count`, also if it fails later.
    async fn evict_before(
        &self,
        shard: ShardId,
        prefix: &str,
        before: Timestamp,
        count: &mut usize,
    ) -> Result<(), TrashError> {
        let mut after = None;
        loop {
            let page: Evicted =
                self.ask(shard, &Operation::EvictBefore { prefix: prefix.to_owned(), before, after }).await?;
            *count += page.lives.len();
            after = page.next;
            if after.is_none() {
                return Ok(());
            }
        }
    }

    fn record_eviction(&self, shard: ShardId, count: usize, reason: &str) {
        self.rooms.audit().record_deletion(Act {
            request: "DELETE /v1/deleted-rooms".to_owned(),
            user: None,
            role: None,
            from: None,
            status: 200,
            note: Some(format!("the oldest {count} of shard {shard}, because {reason}")),
        });
    }
}

/// Answers [`Operation::Ages`].
pub(super) fn ages(
    rows: &impl Rows,
    prefix: &str,
    (span, step_ms): (Range<u64>, u64),
    spared: &[LifeId],
) -> Result<Ages, RowsError> {
    let mut ages = Ages::new();
    trash::scan(rows, prefix, None, |room| {
        let time = room.trashed.deleted.millis();
        if span.contains(&time) && !spared.contains(&room.life) {
            *ages.entry(time - time % step_ms.max(1)).or_default() += DeletedRoom::from(room).bytes;
        }
        true
    })?;
    Ok(ages)
}

/// The rooms of one page that were deleted before a time.
pub(super) fn victims(
    rows: &impl Rows,
    prefix: &str,
    before: Timestamp,
    after: Option<(RoomName, LifeId)>,
) -> Result<Evicted, RowsError> {
    let (mut page, mut visited) = (Evicted::default(), 0);
    trash::scan(rows, prefix, after.as_ref().map(|(name, life)| (name, *life)), |room| {
        page.lives.extend((room.trashed.deleted < before).then_some(room.life));
        visited += 1;
        page.next = (visited == PAGE_ROOMS).then_some((room.row.name, room.life));
        page.next.is_none()
    })?;
    Ok(page)
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::future::ready;

    use super::*;

    /// How many of these rooms are purged, which were deleted `gap_ms` apart, and after how many passes.
    async fn purged(pressure: Pressure, sizes: &[u64], gap_ms: u64) -> (usize, usize) {
        let rooms: Vec<(u64, u64)> =
            (0..).map(|index| 1 + index * gap_ms).zip(sizes.iter().copied()).collect();
        let passes = Cell::new(0);
        let read = |span: Range<u64>, step_ms: u64| {
            passes.set(passes.get() + 1);
            let mut ages = Ages::new();
            for (time, bytes) in rooms.iter().filter(|(time, _)| span.contains(time)) {
                *ages.entry(time - time % step_ms).or_default() += bytes;
            }
            ready(Ok(ages))
        };
        let before = find_cutoff(pressure, read).await.unwrap().unwrap_or(Timestamp(0));
        (rooms.iter().filter(|(time, _)| *time < before.millis()).count(), passes.get())
    }

    #[tokio::test]
    async fn limit_purges_a_room_only_once_the_later_ones_exceed_it() {
        for gap_ms in [1, 300, 70_000] {
            for (sizes, count) in [(&[110][..], 0), (&[110, 20], 0), (&[5, 50, 50], 0), (&[5, 5, 50, 51], 2)]
            {
                assert_eq!(purged(Pressure::Limit(100), sizes, gap_ms).await.0, count, "{sizes:?}");
            }
        }
    }

    #[tokio::test]
    async fn disk_purges_what_it_lacks_up_to_a_fifth() {
        for (lacking, count) in [(1, 1), (10, 1), (11, 2), (u64::MAX, 4)] {
            assert_eq!(purged(Pressure::Disk(lacking), &[10; 20], 300).await.0, count, "{lacking}");
        }
        assert_eq!(purged(Pressure::Disk(1), &[], 1).await.0, 0);
    }

    #[tokio::test]
    async fn passes_do_not_grow_with_the_trash() {
        assert_eq!(purged(Pressure::Limit(100), &vec![1; 200_000], 7).await, (199_899, STEPS_MS.len()));
    }
}
