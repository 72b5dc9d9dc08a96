//! Measures the bytes that the rooms with a prefix store in this node's shards. It reads one row for each room.

use std::cell::Cell;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use roomkeeper_fair::Mutex;
use roomkeeper_host::errors::LOG_TARGET;
use roomkeeper_host::{Owned, Route, View};
use roomkeeper_room::read::{self, NameRange};
use roomkeeper_room::{Rows, RowsError};
use roomkeeper_types::{RoomName, ShardId};
use tokio::time::{Instant, timeout_at};

use super::LocalNode;

/// What each stored message counts beyond its data: about what its id and offset take on disk. Otherwise empty messages were free.
pub const MESSAGE_OVERHEAD: u64 = 64;
/// What a room counts at least. It is no more than any message counts, so a publish that creates its room needs no further charge.
pub const ROOM_BYTES_MIN: u64 = MESSAGE_OVERHEAD;
/// A size is reused for this long for each of its rooms, which is about ten times what reading the room takes.
const REUSE_PER_ROOM: Duration = Duration::from_micros(50);
/// How long a size is kept after that, for a caller that cannot wait for the next scan.
const KEEP: Duration = Duration::from_secs(30);
/// Longest wait for a scan. The scan goes on afterwards.
const SCAN_WAIT: Duration = Duration::from_millis(700);

/// What a room counts for, with these stored bytes and messages.
pub fn counted_bytes(stored_bytes: u64, messages: u64) -> u64 {
    (stored_bytes + messages * MESSAGE_OVERHEAD).max(ROOM_BYTES_MIN)
}

/// The latest size of each prefix.
#[derive(Default)]
pub(super) struct Sizes {
    known: Mutex<HashMap<String, Size>>,
    /// One scan runs at a time.
    scanning: Arc<tokio::sync::Mutex<()>>,
}

struct Size {
    bytes: u64,
    shards: Arc<[ShardId]>,
    reused_until: Instant,
}

impl Sizes {
    /// The latest size, over whichever shards this node owned then.
    pub(super) fn latest(&self, prefix: &str) -> Option<u64> {
        self.known.lock().get(prefix).map(|size| size.bytes)
    }

    pub(super) fn sweep(&self, now: Instant) {
        let mut known = self.known.lock();
        known.retain(|_, size| now < size.reused_until + KEEP);
        let needed = 2 * known.len();
        known.shrink_to(needed);
    }

    fn is_current(&self, prefix: &str, shards: &[ShardId]) -> bool {
        let known = self.known.lock();
        known.get(prefix).is_some_and(|size| *size.shards == *shards && Instant::now() < size.reused_until)
    }

    /// Blocks.
    fn scan(&self, prefix: String, shards: &Arc<[ShardId]>, views: &[View]) -> Result<(), RowsError> {
        let (mut bytes, mut rooms) = (0, 0);
        for view in views {
            let found = scan(view, &prefix)?;
            bytes += found.bytes;
            rooms = found.rooms.saturating_add(rooms);
        }
        let reused_until = Instant::now() + REUSE_PER_ROOM * rooms;
        self.known.lock().insert(prefix, Size { bytes, shards: shards.clone(), reused_until });
        Ok(())
    }
}

/// The sizes of some prefixes in the shards that one node owns.
pub(super) struct Measured {
    pub(super) shards: Vec<ShardId>,
    /// A prefix is missing if it could not be scanned in time.
    pub(super) bytes: HashMap<String, u64>,
}

/// Measures these prefixes, unless their last scan is recent for its cost.
pub(super) async fn measure(local: &LocalNode, prefixes: Vec<String>) -> Measured {
    let owned = owned_shards(local);
    let shards: Arc<[ShardId]> = owned.iter().map(|owned| owned.shard()).collect();
    let sizes = &local.customers.sizes;
    let deadline = Instant::now() + SCAN_WAIT;
    if !prefixes.is_empty()
        && let Ok(turn) = timeout_at(deadline, sizes.scanning.clone().lock_owned()).await
    {
        let due: Vec<String> =
            prefixes.iter().filter(|prefix| !sizes.is_current(prefix, &shards)).cloned().collect();
        let views: Vec<View> = owned.iter().map(|owned| owned.view()).collect();
        let (sizes, shards) = (sizes.clone(), shards.clone());
        let scanning = local.reads.wait(move || {
            let _turn = turn;
            due.into_iter().try_for_each(|prefix| sizes.scan(prefix, &shards, &views))
        });
        if let Ok(Err(error)) = timeout_at(deadline, scanning).await {
            tracing::error!(target: LOG_TARGET, %error, "cannot measure the rooms of a limit");
        }
    }
    let known = sizes.known.lock();
    let with_size = |prefix: String| {
        let bytes = known.get(&prefix).filter(|size| size.shards == shards)?.bytes;
        Some((prefix, bytes))
    };
    Measured { bytes: prefixes.into_iter().filter_map(with_size).collect(), shards: shards.to_vec() }
}

/// The shards that this node owns.
pub(super) fn owned_shards(local: &LocalNode) -> Vec<Owned> {
    let owned = |shard| match local.host.route(shard) {
        Route::Owned(owned) => Some(owned),
        Route::Elsewhere(_) | Route::Electing(_) => None,
    };
    local.host.shards().iter().filter_map(owned).collect()
}

#[derive(Clone, Copy, Default)]
struct Found {
    bytes: u64,
    rooms: u32,
}

fn scan(rows: &impl Rows, prefix: &str) -> Result<Found, RowsError> {
    let total = Cell::new(Found::default());
    let add = |name: &RoomName, life| {
        if let Some(room) = read::life(rows, life)?.filter(|_| !name.is_audit()) {
            let Found { bytes, rooms } = total.get();
            let size = counted_bytes(room.stored_bytes, room.messages);
            total.set(Found { bytes: bytes + size, rooms: rooms.saturating_add(1) });
        }
        // No name is collected, so the scan covers the whole range in constant memory.
        Ok(false)
    };
    let mut looks = usize::MAX;
    read::names(rows, NameRange { prefix, ..NameRange::default() }, 1, &mut looks, add)?;
    Ok(total.get())
}
