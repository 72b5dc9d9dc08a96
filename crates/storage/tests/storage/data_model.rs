//! The claim: **the cache, the blocks and the heap are invisible**. A store and its views read like rows in a map.

use std::ops::ControlFlow;
use std::path::Path;

use bytes::Bytes;
use proptest::collection::vec;
use proptest::prelude::*;
use roomkeeper_room::keys::life_range;
use roomkeeper_room::{MemRows, Rows, Table, Write};
use roomkeeper_storage::{DataOptions, DataStore, Error, Extent, ReplicaStore, from_memory};
use roomkeeper_types::ReplicaId;

use crate::support::{life, message, offer, put, write};

const ROOMS: u64 = 3;
/// Offsets begin shortly before their last byte overflows.
const OFFSETS: std::ops::Range<u64> = 240..300;

#[derive(Debug, Clone)]
enum Change {
    /// Stores the messages of this range that the room lacks.
    Append {
        room: u64,
        offsets: std::ops::Range<u64>,
        bytes: usize,
        /// Whether they also come as compressed blocks, whose messages may not be neighbours.
        is_offered: bool,
    },
    Trim {
        room: u64,
        offsets: std::ops::Range<u64>,
    },
    Put(Bytes),
    Delete(Bytes),
    DeleteRoom(u64),
}

#[derive(Debug, Clone)]
enum Step {
    Write(Vec<Change>),
    KeepView,
    EnableBlocks,
    EnableHeaps,
    Scrub,
    Flush,
    Reopen,
    InstallOwnSnapshot,
}

/// The key of a message, or of a row before or after all messages.
fn any_key() -> impl Strategy<Value = Bytes> {
    prop_oneof![
        4 => (0..ROOMS, OFFSETS).prop_map(|(room, offset)| message(room, offset)),
        1 => (prop_oneof![Just(2), Just(4)], 0..4_u8).prop_map(|(table, row)| vec![table, row].into()),
    ]
}

/// A key, the start of one, or the key after one.
fn any_bound() -> impl Strategy<Value = Bytes> {
    (any_key(), 0..60_usize).prop_map(|(key, length)| match length {
        0..25 => key.slice(..length.min(key.len())),
        25..30 => [&key[..], &[0]].concat().into(),
        _ => key,
    })
}

fn any_step() -> impl Strategy<Value = Step> {
    let offsets = || (OFFSETS, 1..25_u64).prop_map(|(first, count)| first..first + count);
    let change = prop_oneof![
        8 => (0..ROOMS, offsets(), prop_oneof![0..50_usize, 0..6_000_usize], any::<bool>())
            .prop_map(|(room, offsets, bytes, is_offered)| Change::Append { room, offsets, bytes, is_offered }),
        3 => (0..ROOMS, offsets()).prop_map(|(room, offsets)| Change::Trim { room, offsets }),
        5 => any_key().prop_map(Change::Put),
        5 => any_key().prop_map(Change::Delete),
        1 => (0..ROOMS).prop_map(Change::DeleteRoom),
    ];
    prop_oneof![
        30 => vec(change, 1..4).prop_map(Step::Write),
        3 => Just(Step::KeepView),
        3 => Just(Step::EnableBlocks),
        4 => Just(Step::EnableHeaps),
        1 => Just(Step::Scrub),
        2 => Just(Step::Flush),
        1 => Just(Step::Reopen),
        1 => Just(Step::InstallOwnSnapshot),
    ]
}

/// The writes of a change. No two steps store the same value.
fn writes_of(change: Change, step: usize, model: &MemRows) -> Vec<Write> {
    let value = |key: &[u8], bytes: usize| [key, &step.to_be_bytes(), &vec![7; bytes]].concat().into();
    match change {
        Change::Append { room, offsets, bytes, is_offered } => {
            let keys =
                offsets.map(|offset| message(room, offset)).filter(|key| model.get(key).unwrap().is_none());
            let inserts = Vec::from_iter(keys.map(|key| Write::Insert(key.clone(), value(&key, bytes))));
            let offers = inserts.chunks(16_000 / (bytes + 1_000)).filter(|_| is_offered).map(offer);
            [offers.collect(), inserts].concat()
        }
        Change::Trim { room, offsets } => {
            offsets.map(|offset| Write::Delete(message(room, offset))).collect()
        }
        Change::Put(key) => vec![Write::Put(key.clone(), value(&key, 0))],
        Change::Delete(key) => vec![Write::Delete(key)],
        Change::DeleteRoom(room) => {
            let (from, to) = life_range(Table::Message, life(room));
            vec![Write::DeleteRange(from.into(), to.into())]
        }
    }
}

type Query = (Bytes, Bytes, usize);

/// The first rows of a range, forwards and backwards, and a get of each row and of both bounds.
fn answers(rows: &dyn Rows, (from, to, limit): &Query) -> Vec<(Vec<u8>, Option<Bytes>)> {
    let mut found = Vec::new();
    for scan in [<dyn Rows>::scan, <dyn Rows>::scan_back] {
        let end = found.len() + limit;
        let mut visit = |key: &[u8], value: &[u8]| {
            found.push((key.to_vec(), Some(Bytes::copy_from_slice(value))));
            if found.len() >= end { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        };
        scan(rows, from, to, &mut visit).unwrap();
    }
    for (key, value) in &found {
        assert_eq!(rows.get(key).unwrap(), *value);
    }
    // A longer key could be that of a block.
    found.extend(
        [from, to]
            .into_iter()
            .filter(|key| key.len() <= 25)
            .map(|key| (key.to_vec(), rows.get(key).unwrap())),
    );
    found
}

fn open(dir: &Path, write_cache_bytes: usize) -> (DataStore, ReplicaStore) {
    let options = DataOptions { write_cache_bytes, heap_pause_factor: 0, ..DataOptions::default() };
    let data = DataStore::open_with(&dir.join("data"), options).unwrap();
    let store = data.replica(ReplicaId(1)).unwrap();
    (data, store)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 40, max_shrink_iters: 200, ..ProptestConfig::default() })]

    #[test]
    fn store_and_its_views_read_like_a_map(
        steps in vec((any_step(), vec((any_bound(), any_bound(), 1..40_usize), 3)), 20..80),
        cache_bytes in prop_oneof![Just(1), Just(16 << 10), Just(256 << 10)],
    ) {
        let dir = tempfile::tempdir().unwrap();
        let (mut data, mut store) = open(dir.path(), cache_bytes);
        let (mut model, mut views) = (MemRows::default(), Vec::new());
        for (number, (step, queries)) in steps.into_iter().enumerate() {
            match step {
                Step::Write(changes) => {
                    let mut writes = Vec::new();
                    for change in changes {
                        let more = writes_of(change, number, &model);
                        model.apply_writes(&more);
                        writes.extend(more);
                    }
                    // As a replica writes: first without the disk.
                    if let Err(error) = from_memory(|| store.write(&writes)) {
                        prop_assert!(matches!(error, Error::NotInMemory) || error.may_pass(), "{error}");
                        write(&store, &writes);
                    }
                }
                Step::KeepView => views.push((store.view(), model.clone())),
                Step::EnableBlocks => data.enable_blocks(),
                Step::EnableHeaps => data.enable_heaps(),
                Step::Scrub => {
                    views.clear();
                    store.scrub(Extent::All).unwrap();
                }
                Step::Flush => store.flush().unwrap(),
                Step::Reopen => {
                    views.clear();
                    drop((data, store));
                    (data, store) = open(dir.path(), cache_bytes);
                }
                Step::InstallOwnSnapshot => store.install(&store.export(&dir.path().join("files")).unwrap()).unwrap(),
            }
            for query in &queries {
                prop_assert_eq!(answers(&store, query), answers(&model, query));
                for (view, then) in &views {
                    prop_assert_eq!(answers(view, query), answers(then, query));
                }
            }
        }
        let all = (Bytes::new(), Bytes::from_static(&[255]), 1_000);
        prop_assert_eq!(answers(&store, &all), answers(&model, &all));
    }
}

#[test]
fn readers_miss_no_message_while_the_cache_is_written_back() {
    const ROUNDS: u64 = 200;
    /// Several caches full.
    const WRITES_PER_ROUND: u64 = 100;
    const LAST: u64 = ROUNDS * WRITES_PER_ROUND;
    const KEPT: u64 = 50;
    let dir = tempfile::tempdir().unwrap();
    let (data, store) = open(dir.path(), 2 << 10);
    data.enable_blocks();
    let last_in = |rows: &dyn Rows| {
        rows.get(b"last").unwrap().map_or(0, |row| u64::from_be_bytes(row[..].try_into().unwrap()))
    };
    let append = |offset: u64| {
        let new = |room| Write::Insert(message(room, offset), "text".into());
        let mut writes = vec![new(0), new(1), put("last", offset.to_be_bytes().to_vec())];
        writes.extend(offset.checked_sub(KEPT).map(|trimmed| Write::Delete(message(0, trimmed))));
        write(&store, &writes);
    };
    let check = |view: &dyn Rows| {
        let last = last_in(view);
        let mut offsets = last.saturating_sub(KEPT) + 1..=last;
        let mut visit = |key: &[u8], _: &[u8]| {
            assert_eq!(key, message(0, offsets.next().unwrap()));
            ControlFlow::Continue(())
        };
        view.scan(&message(0, last.saturating_sub(2 * KEPT)), &message(0, LAST + 1), &mut visit).unwrap();
        assert_eq!(offsets.next(), None);
        last
    };
    for round in 0..ROUNDS {
        let (written, before) = (round * WRITES_PER_ROUND, store.view());
        std::thread::scope(|threads| {
            let writer = threads.spawn(|| (written + 1..=written + WRITES_PER_ROUND).for_each(append));
            if round % 20 == 0 {
                // Flushes write back from another thread.
                threads.spawn(|| store.flush().unwrap());
            }
            while !writer.is_finished() {
                check(&store.view());
                let newest = last_in(&store);
                assert!(newest == 0 || store.get(&message(1, newest)).unwrap().is_some());
            }
        });
        // However the threads were scheduled, this view has outlived write-backs.
        assert_eq!(check(&before), written);
    }
    assert_eq!(check(&store.view()), LAST);
}
