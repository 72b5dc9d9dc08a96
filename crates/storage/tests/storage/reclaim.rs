//! The claim: **deleted rows free their space, with less free space than they take**, and all other rows stay.

use std::ops::{ControlFlow, Range};
use std::path::Path;

use roomkeeper_room::garbage::ShardGarbage;
use roomkeeper_room::keys;
use roomkeeper_room::row::RoomRow;
use roomkeeper_room::{RoomOptions, Rows, Table, Write};
use roomkeeper_storage::{DataStore, Extent, Reclaimed, ReplicaStore, Urgency};
use roomkeeper_types::{Offset, ReplicaId, Timestamp};

use crate::support::{files, life, message, noise, open_with_small_tables, put, write};

const MIB: u64 = 1 << 20;

fn room_row(room: u64, first: u64) -> Write {
    let row =
        RoomRow::new("room".parse().unwrap(), "ann".parse().unwrap(), Timestamp(0), RoomOptions::default());
    let row = RoomRow { first: Offset(first), next: Offset(first), ..row };
    put(keys::room(life(room)).to_vec(), row.encode())
}

/// Writes like a Raft group, with an applied position.
fn apply(store: &ReplicaStore, writes: impl IntoIterator<Item = Write>) {
    write(store, &writes.into_iter().chain([put(vec![0, 1], "applied")]).collect::<Vec<_>>());
}

fn fill(store: &ReplicaStore, rooms: Range<u64>, messages: u64, bytes: u64) {
    for room in rooms {
        let insert = |offset| Write::Insert(message(room, offset), noise(room << 32 | offset, bytes).into());
        apply(store, (1..=messages).map(insert).chain([room_row(room, 1)]));
    }
    store.flush().unwrap();
}

fn trim(store: &ReplicaStore, room: u64, first: u64) {
    apply(
        store,
        (1..first).map(|offset| Write::Delete(message(room, offset))).chain([room_row(room, first)]),
    );
}

fn count_messages(store: &ReplicaStore) -> u64 {
    let mut count = 0;
    let mut visit = |_: &[u8], _: &[u8]| {
        count += 1;
        ControlFlow::Continue(())
    };
    store.scan(&[Table::Message.byte()], &[Table::Message.byte() + 1], &mut visit).unwrap();
    count
}

/// Reclaims on a disk that has `free` bytes at first.
fn reclaim(store: &ReplicaStore, urgency: Urgency, free: u64) -> Reclaimed {
    let capacity = store.table_bytes().unwrap() + free;
    store.reclaim(&ShardGarbage, urgency, || Ok(capacity.saturating_sub(store.table_bytes()?))).unwrap()
}

fn settled(dir: &Path, rooms: u64, messages: u64, bytes: u64) -> ReplicaStore {
    let store = open_with_small_tables(dir);
    fill(&store, 0..rooms, messages, bytes);
    store.scrub(Extent::All).unwrap();
    store
}

#[test]
fn trimmed_messages_among_live_rooms_free_their_space_after_a_restart() {
    for bytes in [256, 32 << 10] {
        let dir = tempfile::tempdir().unwrap();
        let messages = MIB / bytes;
        let store = settled(dir.path(), 6, messages, bytes);
        [0, 2, 5].into_iter().for_each(|room| trim(&store, room, messages));
        drop(store);
        let store = open_with_small_tables(dir.path());
        assert!(store.table_bytes().unwrap() > 6 * MIB);
        assert_eq!(reclaim(&store, Urgency::DiskFull, MIB), Reclaimed::Done);
        assert!(store.table_bytes().unwrap() < 3 * MIB + MIB / 3);
        assert_eq!(count_messages(&store), 3 * messages + 3);
    }
}

#[test]
fn compaction_waits_until_its_live_rows_fit() {
    let dir = tempfile::tempdir().unwrap();
    // With small tables, RocksDB would begin a compaction by itself.
    let store = DataStore::open(dir.path()).unwrap().replica(ReplicaId(1)).unwrap();
    fill(&store, 0..1, 128, 32 << 10);
    trim(&store, 0, 97);
    let Reclaimed::NeedsSpace { bytes } = reclaim(&store, Urgency::DiskFull, MIB / 2) else {
        panic!("compacted")
    };
    assert!((MIB..MIB + MIB / 8).contains(&bytes) && store.table_bytes().unwrap() > 4 * MIB, "{bytes}");
    assert_eq!(reclaim(&store, Urgency::DiskFull, MIB + MIB / 8), Reclaimed::Done);
    assert!(store.table_bytes().unwrap() < MIB + MIB / 8);
}

#[test]
fn deleted_room_and_scattered_rows_free_their_space() {
    let dir = tempfile::tempdir().unwrap();
    let store = open_with_small_tables(dir.path());
    let row = |number: u64| keys::app(life(0), &number.to_be_bytes());
    apply(&store, (0..20_000).map(|number| put(row(number), noise(number, 64))).chain([room_row(0, 1)]));
    fill(&store, 1..2, 64, 32 << 10);
    store.scrub(Extent::All).unwrap();
    apply(&store, (1..20_000).map(|number| Write::Delete(row(number).into())));
    store.flush().unwrap();
    for (start, end) in
        [Table::Room, Table::Message, Table::App].map(|table| keys::life_range(table, life(1)))
    {
        apply(&store, [Write::DeleteRange(start.into(), end.into())]);
    }
    assert_eq!(reclaim(&store, Urgency::Routine, MIB), Reclaimed::Done);
    assert!(store.table_bytes().unwrap() < MIB / 4);
    assert!(store.get(&row(0)).unwrap().is_some());
}

#[test]
fn small_rooms_and_an_import_are_not_mistaken_for_garbage() {
    let dir = tempfile::tempdir().unwrap();
    let store = open_with_small_tables(dir.path());
    for room in (0..100).step_by(5) {
        apply(&store, [Write::Insert(message(room, 1), noise(room, 32 << 10).into()), room_row(room, 1)]);
    }
    let staged = put(keys::life_range(Table::Staging, life(7)).0, "staged");
    apply(&store, [staged, Write::Insert(message(7, 1), noise(7, MIB).into())]);
    store.flush().unwrap();
    let before = files(dir.path(), ".sst");
    assert_eq!(reclaim(&store, Urgency::DiskFull, 0), Reclaimed::Done);
    assert_eq!(files(dir.path(), ".sst"), before);
}
