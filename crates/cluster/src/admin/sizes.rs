//! Finds the largest rooms. No index orders rooms by size, so each shard's owner scans its room rows, a page at a time.
//!
//! Nothing is written and no state is kept between pages, so this works on a full disk and across changes of owner.

use std::ops::ControlFlow;
use std::time::Duration;

use roomkeeper_room::row::RoomRow;
use roomkeeper_room::{Rows, RowsError, Table, keys};
use roomkeeper_types::{LifeId, ShardId};
use tokio::time::{Instant, timeout};

use crate::node::{Node, Shared};
use crate::peer::message::{Answer, Request};
use crate::peer::payload::{LargestRooms, RoomSize};
use crate::router::Route;

/// Rooms that an owner scans for one page.
const PAGE_ROOMS: usize = 10_000;
/// Longest wait for a shard's owner, and for its page.
const OWNER_TIMEOUT: Duration = Duration::from_secs(1);
const PAGE_TIMEOUT: Duration = Duration::from_secs(8);
/// One call starts no further page after this time.
const CALL_TIME: Duration = Duration::from_secs(2);

impl LargestRooms {
    /// The most rooms that one result lists.
    pub const LIMIT_MAX: u16 = 1_000;

    /// Adds the part that follows this one, and keeps the `limit` largest rooms.
    pub fn merge(&mut self, part: Self, limit: u16) {
        self.rooms.extend(part.rooms);
        self.errors.extend(part.errors);
        self.next = part.next;
        self.keep_largest(limit);
    }

    fn keep_largest(&mut self, limit: u16) {
        self.rooms.sort_by(|one, other| other.bytes.cmp(&one.bytes).then_with(|| one.room.cmp(&other.room)));
        self.rooms.truncate(limit.min(Self::LIMIT_MAX).into());
    }
}

impl Node {
    /// The `limit` largest of the rooms that can be scanned in about two seconds, private ones included. `from` is the `next` of the
    /// previous call.
    pub async fn largest_rooms(&self, from: Option<LifeId>, limit: u16) -> LargestRooms {
        let deadline = Instant::now() + CALL_TIME;
        let mut largest =
            LargestRooms { next: from.or_else(|| self.first_life(0)), ..LargestRooms::default() };
        while let Some(from) = largest.next.filter(|_| Instant::now() < deadline) {
            let mut page = self.fetch_sizes(from, limit).await.unwrap_or_else(|why| LargestRooms {
                errors: vec![format!("shard {} cannot be read: {why}", from.shard)],
                ..LargestRooms::default()
            });
            page.next = page.next.or_else(|| self.first_life(from.shard.0.saturating_add(1)));
            largest.merge(page, limit);
        }
        largest
    }

    /// The least possible life of a shard, if the cluster has that shard.
    fn first_life(&self, shard: u32) -> Option<LifeId> {
        (shard < self.shards().get()).then_some(LifeId { shard: ShardId(shard), index: 0, ordinal: 0 })
    }

    async fn fetch_sizes(&self, from: LifeId, limit: u16) -> Result<LargestRooms, String> {
        let owner = match self.wait_route(from.shard, None, Instant::now() + OWNER_TIMEOUT).await {
            Route::Owned(_) => {
                let page = timeout(PAGE_TIMEOUT, self.shared.read_sizes(from, limit)).await;
                return page.map_err(|elapsed| elapsed.to_string())?;
            }
            Route::Elsewhere(owner) => owner.node,
            Route::Electing { .. } => return Err("it has no owner".to_owned()),
        };
        let request = Request::LargestRooms { from, limit }.encode();
        let answer = self.shared.consensus.ask(owner, request, PAGE_TIMEOUT).await;
        let answer =
            answer.map_err(|error| format!("{owner} is unreachable or runs an older release: {error}"))?;
        match Answer::decode(&answer).map_err(|error| error.to_string())? {
            Answer::LargestRooms(page) => Ok(page),
            Answer::Later(why) => Err(why),
            _ => Err(format!("{owner} sent an unexpected answer")),
        }
    }
}

impl Shared {
    /// One page of a shard that this node owns. Its `next` stays within the shard.
    pub(crate) async fn read_sizes(&self, from: LifeId, limit: u16) -> Result<LargestRooms, String> {
        let owned = self.table.known(from.shard).held.ok_or("its owner has changed")?;
        let store = owned.read().await.map_err(|error| error.to_string())?;
        let read = move || scan(&store.view().uncached(), from, limit, PAGE_ROOMS);
        self.reads.wait(read).await.map_err(|error| error.to_string())
    }
}

/// The `limit` largest of the first `count` rooms from a life on.
fn scan(rows: &impl Rows, from: LifeId, limit: u16, count: usize) -> Result<LargestRooms, RowsError> {
    let mut found = Vec::new();
    rows.scan(&keys::room(from), &[Table::Room.byte() + 1], &mut |key, value| {
        found.push(decode(key, value));
        if found.len() > count { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    })?;
    let found = found.into_iter().collect::<Result<Vec<_>, _>>()?;
    let mut page = LargestRooms {
        next: found.get(count).map(|(life, _)| *life),
        rooms: found.into_iter().take(count).filter_map(|(_, size)| size).collect(),
        errors: Vec::new(),
    };
    page.keep_largest(limit);
    Ok(page)
}

/// A room in the trash has no size: its name may belong to another room.
fn decode(key: &[u8], value: &[u8]) -> Result<(LifeId, Option<RoomSize>), RowsError> {
    let life = LifeId::from_bytes(key[1..].try_into().map_err(|_| RowsError::corrupt(key, "invalid life"))?);
    let row = RoomRow::decode(key, value)?;
    let bytes = row.shard_bytes();
    let size = RoomSize { room: row.name, shard: life.shard, messages: row.messages, bytes };
    Ok((life, row.trashed.is_none().then_some(size)))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use roomkeeper_room::row::FileTallies;
    use roomkeeper_room::{MemRows, RoomOptions, Write};
    use roomkeeper_types::Timestamp;

    use super::*;

    #[test]
    fn size_has_embedded_uploads_and_nothing_that_is_in_s3() {
        let empty =
            RoomRow::new("a".parse().unwrap(), "ann".parse().unwrap(), Timestamp(1), RoomOptions::default());
        // Attached: 20 embedded bytes and 4,000 in S3. Unattached: 300 and 50,000.
        let files =
            FileTallies { next_number: 4, upload_bytes: 50_300, embedded_bytes: 320, object_bytes: 54_000 };
        let row = RoomRow { bytes: 4_021, files: Some(files), ..empty };
        let key = keys::room(LifeId { shard: ShardId(3), index: 1, ordinal: 0 });
        assert_eq!(decode(&key, &row.encode()).unwrap().1.unwrap().bytes, 321);
    }

    #[test]
    fn pages_of_any_length_yield_the_same_largest_rooms() {
        let life = |index| LifeId { shard: ShardId(3), index, ordinal: 0 };
        let mut rows = MemRows::default();
        for (index, (name, bytes)) in (1..).zip([("e", 7), ("a", 0), ("b", 7), ("c", 3), ("d", 9)]) {
            let empty = RoomRow::new(
                name.parse().unwrap(),
                "ann".parse().unwrap(),
                Timestamp(1),
                RoomOptions::default(),
            );
            let key = Bytes::copy_from_slice(&keys::room(life(index)));
            rows.apply_writes(&[Write::Put(key, RoomRow { bytes, ..empty }.encode())]);
        }
        for count in 1..=6 {
            let mut largest = LargestRooms { next: Some(life(0)), ..LargestRooms::default() };
            while let Some(from) = largest.next {
                largest.merge(scan(&rows, from, 3, count).unwrap(), 3);
            }
            let names: Vec<_> = largest.rooms.iter().map(|size| size.room.as_str()).collect();
            assert_eq!(names, ["d", "b", "e"], "pages of {count}");
        }
    }
}
