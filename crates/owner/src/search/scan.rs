//! Reads one page from the rooms of one node. The room with the newest unread item takes the next step, so recent hits come first.

use std::collections::{BTreeMap, BinaryHeap};
use std::sync::Arc;
use std::time::Duration;

use roomkeeper_room::RowsError;
use roomkeeper_room::read::Version;
use roomkeeper_search::Position;
use roomkeeper_types::UserId;
use tokio::time::Instant;

use super::bookmarks::{Bookmark, Resume};
use super::filters::RoomFilters;
use super::room::{RoomScan, Searched, Step};
use super::{Plan, SearchPage, Searches};

/// A page ends after this long, even if it has read little.
const PAGE_TIME: Duration = Duration::from_millis(100);

/// The greatest hits so far, each with the index of its room.
type Candidates = BTreeMap<Position, (usize, Version)>;

impl Searches {
    /// Blocks. Takes at least one step, so every page advances. The page's time counts from `begun`, before its rooms were listed.
    pub(crate) fn scan(
        &self,
        user: &UserId,
        plan: &Plan,
        rooms: &[Searched],
        begun: Instant,
    ) -> Result<SearchPage, RowsError> {
        let config = *self.config.lock();
        let indexer = self.indexer.get().map(Arc::as_ref);
        let mut last_page = self.bookmarks.take(user, plan);
        let mut scans = Vec::with_capacity(rooms.len());
        let mut bookmarks = Vec::with_capacity(rooms.len());
        let mut unread: BinaryHeap<(Position, usize)> = BinaryHeap::new();
        for (index, room) in rooms.iter().enumerate() {
            let cached = self.cache.open(&room.info, room.epoch, config.memory, Instant::now());
            let mut scan = RoomScan::new(room, plan, RoomFilters::open(cached, room.reader(), indexer)?);
            let start =
                match last_page.remove(&room.info.life).map_or(Resume::Unknown, |it| it.resume(room, plan)) {
                    Resume::At(position) => Some(position),
                    Resume::Exhausted => None,
                    Resume::Unknown => scan.start()?,
                };
            unread.extend(start.clone().map(|position| (position, index)));
            bookmarks.push(Bookmark::new(room, start));
            scans.push(scan);
        }

        let prepared = Instant::now();
        let deadline = prepared + scan_time(prepared.duration_since(begun));
        let mut candidates = Candidates::new();
        let mut bytes = 0;
        while let Some((position, index)) = unread.pop() {
            let scan = &mut scans[index];
            let bookmark = &mut bookmarks[index];
            let step = scan.step(position.offset)?;
            bytes += step.bytes;
            bookmark.unread =
                keep_greatest(&mut candidates, plan.limit, (index, scan), step, &mut bookmark.hits)?;
            unread.extend(bookmark.unread.clone().map(|position| (position, index)));
            let last_hit = candidates.keys().nth_back(plan.limit - 1);
            let is_full = last_hit.zip(unread.peek()).is_some_and(|(hit, (next, _))| hit > next);
            if is_full || bytes >= config.page_bytes || Instant::now() >= deadline {
                break;
            }
        }

        // A single room is read no further than the page's end.
        if rooms.len() > 1 {
            self.bookmarks.put(user, plan, rooms.iter().map(|room| room.info.life).zip(bookmarks).collect());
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

/// Adds a step's matches to the candidates and to the room's `hits`, and returns where the room continues. Keeps one hit more than a page
/// holds, because the next page starts there.
fn keep_greatest(
    candidates: &mut Candidates,
    limit: usize,
    (index, scan): (usize, &mut RoomScan<'_>),
    step: Step,
    hits: &mut Vec<Position>,
) -> Result<Option<Position>, RowsError> {
    for version in step.matches {
        let Some(position) = scan.position_of_hit(&version)? else { continue };
        if candidates.len() > limit {
            if candidates.first_key_value().is_some_and(|(least, _)| position < *least) {
                return Ok(Some(position));
            }
            candidates.pop_first();
        }
        hits.push(position.clone());
        candidates.insert(position, (index, version));
    }
    scan.position_before(step.reached)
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
