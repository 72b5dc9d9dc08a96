//! What RocksDB gets from the write-back cache.

use std::ops::ControlFlow;

use bytes::Bytes;
use rocksdb::ReadOptions;
use roomkeeper_rows::keys;
use roomkeeper_rows::{Rows, RowsError, Write};
use roomkeeper_types::{LifeId, Offset, ReplicaId, ShardId};

use super::{DataOptions, DataStore};
use crate::{Error, from_memory, rocks};

fn key(offset: u64) -> Bytes {
    keys::message(LifeId { shard: ShardId(0), index: 1, ordinal: 0 }, Offset(offset)).to_vec().into()
}

/// The rows that RocksDB has of the first replica.
fn stored_rows(data: &DataStore) -> usize {
    let (database, mut count) = (data.database(), 0);
    let family = database.family(&super::keys::family(ReplicaId(1), 1)).unwrap();
    let mut visit = |_: &[u8], _: &[u8]| {
        count += 1;
        Ok(ControlFlow::Continue(()))
    };
    rocks::scan(&database.db, &family, ReadOptions::default(), &[], None, &mut visit).unwrap();
    count
}

#[test]
fn messages_of_many_writes_share_a_row_only_once_blocks_are_enabled() {
    let dir = tempfile::tempdir().unwrap();
    let data = DataStore::open(dir.path()).unwrap();
    let store = data.replica(ReplicaId(1)).unwrap();
    for (offsets, rows) in [(1..=10, 10), (11..=20, 11)] {
        offsets.for_each(|offset| store.write(&[Write::Insert(key(offset), "text".into())]).unwrap());
        store.flush().unwrap();
        assert_eq!(stored_rows(&data), rows);
        data.enable_blocks();
    }
}

#[test]
fn view_reads_a_block_once_for_all_its_messages_and_keeps_its_moment() {
    let dir = tempfile::tempdir().unwrap();
    let data = DataStore::open(dir.path()).unwrap();
    data.enable_blocks();
    let store = data.replica(ReplicaId(1)).unwrap();
    (1..=3).for_each(|offset| store.write(&[Write::Insert(key(offset), "stored".into())]).unwrap());
    store.flush().unwrap();
    store.write(&[Write::Put(key(3), "cached".into())]).unwrap();
    let view = store.view().uncached();
    store.write(&[Write::Put(key(2), "later".into())]).unwrap();

    assert!(matches!(from_memory(|| view.get(&key(2))), Err(RowsError::NotInMemory)));
    assert_eq!(view.get(&key(1)).unwrap().unwrap(), "stored");
    assert_eq!(from_memory(|| view.get(&key(2))).unwrap().unwrap(), "stored");
    assert_eq!(view.get(&key(3)).unwrap().unwrap(), "cached");
}

#[test]
fn name_is_read_once_until_it_changes() {
    let dir = tempfile::tempdir().unwrap();
    let data = DataStore::open(dir.path()).unwrap();
    let store = data.replica(ReplicaId(1)).unwrap();
    let name = Bytes::from_static(&[keys::NAME_TABLE, b'a']);
    let changes = [
        (Write::Put(name.clone(), "new".into()), Some(Bytes::from("new"))),
        (Write::Delete(name.clone()), None),
        (Write::DeleteRange(name.clone(), Bytes::from_static(&[keys::NAME_TABLE, b'b'])), None),
    ];
    for (change, value) in changes {
        store.write(&[Write::Put(name.clone(), "old".into())]).unwrap();
        store.flush().unwrap();
        let first = store.get(&name).unwrap().unwrap();
        assert_eq!(store.get(&name).unwrap().unwrap().as_ptr(), first.as_ptr());

        store.write(&[change]).unwrap();
        assert_eq!(store.get(&name).unwrap(), value);
        store.flush().unwrap();
        assert_eq!(store.get(&name).unwrap(), value);
    }
}

#[test]
fn cache_never_exceeds_its_size_and_is_smaller_on_a_node_with_many_replicas() {
    let dir = tempfile::tempdir().unwrap();
    let options = DataOptions { write_cache_bytes: 10_000, ..DataOptions::default() };
    assert_eq!([1, 64, 640].map(|replicas| options.write_cache_bytes_of(replicas)), [10_000, 10_000, 1_000]);
    let data = DataStore::open_with(dir.path(), options).unwrap();
    let store = data.replica(ReplicaId(1)).unwrap();
    for (offset, (bytes, rows)) in (1..).zip([(4_000, 0), (4_000, 0), (4_000, 2), (10_000, 4), (4_000, 4)]) {
        store.write(&[Write::Insert(key(offset), vec![0; bytes].into())]).unwrap();
        assert_eq!(stored_rows(&data), rows);
    }
}

#[test]
fn runtime_thread_rewrites_a_few_blocks_but_not_many() {
    const STEP: usize = 16;
    let dir = tempfile::tempdir().unwrap();
    let data = DataStore::open(dir.path()).unwrap();
    data.enable_blocks();
    let store = data.replica(ReplicaId(1)).unwrap();
    let offsets = 1..=2_000;
    let message = |offset| Write::Insert(key(offset), vec![0; 1_000].into());
    store.write(&offsets.clone().map(message).collect::<Vec<_>>()).unwrap();
    // A deleted range makes the write bypass the cache.
    let deletions = |count| {
        let messages = offsets.clone().step_by(STEP).take(count).map(|offset| Write::Delete(key(offset + 1)));
        messages.chain([Write::DeleteRange("x".into(), "y".into())]).collect::<Vec<_>>()
    };
    let is_stored = |place: usize| store.get(&key((place * STEP + 2) as u64)).unwrap().is_some();

    from_memory(|| store.write(&deletions(10))).unwrap();
    assert!(matches!(from_memory(|| store.write(&deletions(120))), Err(Error::NotInMemory)));
    assert_eq!([9, 10].map(is_stored), [false, true]);
    store.write(&deletions(120)).unwrap();
    assert_eq!([119, 120].map(is_stored), [false, true]);
}

#[test]
fn stall_refuses_a_write_that_does_not_fit_and_keeps_the_cache_for_the_flush() {
    let dir = tempfile::tempdir().unwrap();
    let options = DataOptions { write_cache_bytes: 10_000, ..DataOptions::default() };
    let data = DataStore::open_with(dir.path(), options).unwrap();
    let store = data.replica(ReplicaId(1)).unwrap();
    let write = |offset| store.write(&[Write::Insert(key(offset), vec![0; 6_000].into())]);
    let stop_at = |files| {
        let family = data.database().family(&super::keys::family(ReplicaId(1), 1)).unwrap();
        data.database().db.set_options_cf(&family, &[("level0_stop_writes_trigger", files)]).unwrap();
    };
    write(1).unwrap();
    store.flush().unwrap();
    stop_at("1");

    write(2).unwrap();
    assert!(matches!(write(3), Err(Error::Stalled { .. })));
    std::thread::scope(|scope| {
        let flush = scope.spawn(|| store.flush());
        assert_eq!([2, 3].map(|offset| store.get(&key(offset)).unwrap().is_some()), [true, false]);
        stop_at("36");
        flush.join().unwrap().unwrap();
    });
    assert_eq!((stored_rows(&data), store.unflushed_bytes()), (2, 0));
}
