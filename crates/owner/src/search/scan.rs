//! Reads one page from the rooms of one node. The room with the newest unread item takes the next step, so recent hits come first.

use std::collections::{BTreeMap, BinaryHeap};
use std::time::Duration;

use roomkeeper_room::RowsError;
use roomkeeper_room::read::Version;
use roomkeeper_search::Position;
use tokio::time::Instant;

use super::room::{RoomScan, Searched};
use super::{Plan, SearchPage, Searches};

/// A page ends after this long, even if it has read little.
const PAGE_TIME: Duration = Duration::from_millis(100);

/// The greatest hits so far, each with the index of its room.
type Candidates = BTreeMap<Position, (usize, Version)>;

impl Searches {
    /// Blocks. Takes at least one step, so every page advances. The page's time counts from `begun`, before its rooms were listed.
    pub(crate) fn scan(
        &self,
        plan: &Plan,
        rooms: &[Searched],
        begun: Instant,
    ) -> Result<SearchPage, RowsError> {
        // The next page reads again what this one has read beyond its end, which can be most of a step in each room. Usually that
        // step has built a filter, which spares the repetition.
        let needs_short_steps = rooms.len() > 1 && plan.probe.is_empty();
        let config = *self.config.lock();
        let mut scans = Vec::with_capacity(rooms.len());
        let mut unread: BinaryHeap<(Position, usize)> = BinaryHeap::new();
        for (index, room) in rooms.iter().enumerate() {
            let filters = self.cache.open(&room.info, room.epoch, config.memory, Instant::now());
            let mut scan = RoomScan::new(room, plan, filters);
            if needs_short_steps {
                scan.start_with_short_steps();
            }
            unread.extend(scan.start()?.map(|position| (position, index)));
            scans.push(scan);
        }

        let prepared = Instant::now();
        let deadline = prepared + scan_time(prepared.duration_since(begun));
        let mut candidates = Candidates::new();
        let mut bytes = 0;
        while let Some((position, index)) = unread.pop() {
            let scan = &mut scans[index];
            let step = scan.step(position.offset, config.page_bytes - bytes)?;
            keep_greatest(&mut candidates, plan.limit, (index, &mut *scan), step.matches)?;
            unread.extend(scan.position_before(step.reached)?.map(|position| (position, index)));
            bytes += step.bytes;
            let last_hit = candidates.keys().nth_back(plan.limit - 1);
            let is_full = last_hit.zip(unread.peek()).is_some_and(|(hit, (next, _))| hit > next);
            if is_full || bytes >= config.page_bytes || Instant::now() >= deadline {
                break;
            }
        }

        // In a single room, the cursor's offset finds the start with few reads.
        if rooms.len() > 1 {
            for (position, index) in &unread {
                scans[*index].keep_times(position.offset);
            }
        }

        let mut found = SearchPage::ending_at(unread.pop().map(|(position, _)| position));
        for (position, (index, version)) in candidates.into_iter().rev() {
            if !found.takes(&position, plan.limit) {
                break;
            }
            found.push(position, scans[index].hit(version)?);
        }
        Ok(found)
    }
}

/// How long a page scans after listing its rooms and finding its starts: the rest of [`PAGE_TIME`]. Every page repeats that
/// preparation, so after a slow one it scans equally long, up to `PAGE_TIME`. Otherwise it would hardly advance.
fn scan_time(preparation: Duration) -> Duration {
    PAGE_TIME.saturating_sub(preparation).max(preparation.min(PAGE_TIME))
}

/// Adds a room's matches, which are newest first. Keeps one hit more than a page holds, because the next page starts there.
fn keep_greatest(
    candidates: &mut Candidates,
    limit: usize,
    (index, scan): (usize, &mut RoomScan<'_>),
    matches: Vec<Version>,
) -> Result<(), RowsError> {
    for version in matches {
        let Some(position) = scan.position_of_hit(&version)? else { continue };
        if candidates.len() > limit {
            if candidates.first_key_value().is_some_and(|(least, _)| position < *least) {
                break;
            }
            candidates.pop_first();
        }
        candidates.insert(position, (index, version));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn preparation_counts_against_the_page_but_leaves_time_to_scan() {
        for (preparation_ms, scan_ms) in [(0, 100), (30, 70), (50, 50), (80, 80), (500, 100)] {
            assert_eq!(scan_time(Duration::from_millis(preparation_ms)), Duration::from_millis(scan_ms));
        }
    }
}
