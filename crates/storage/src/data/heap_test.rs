//! The claims: **a heap writes each value once, a power cut separates no row from its value, and dead values leave the disk.**

use std::collections::BTreeSet;
use std::fs;
use std::ops::{ControlFlow, Range};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use rocksdb::{ReadOptions, WaitForCompactOptions};
use roomkeeper_rows::keys::{self, KeyRange, LIFE_END, MESSAGE_TABLE, PIECE_TABLE};
use roomkeeper_rows::{Garbage, MemRows, Rows, RowsError, Write};
use roomkeeper_types::{LifeId, Offset, ReplicaId, ShardId};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::{DataOptions, DataStore, Reclaimed, ReplicaStore, Urgency, heap};
use crate::{Error, Extent, from_memory, scrub};

const ROWS: &str = "r1.1";
const HEAP: &str = "r1.1.heap";
const KIB: u64 = 1 << 10;

/// The heap needs no help to find its garbage.
struct NoGarbage;

impl Garbage for NoGarbage {
    fn visit_dead_ranges(
        &self,
        _: &impl Rows,
        _: impl Fn(&KeyRange) -> bool,
        _: impl FnMut(KeyRange) -> bool,
    ) -> Result<(), RowsError> {
        Ok(())
    }
}

struct Node {
    data: DataStore,
    store: ReplicaStore,
}

impl Node {
    fn open(dir: &Path) -> Self {
        Self::open_with(dir, DataOptions::default())
    }

    fn open_with(dir: &Path, options: DataOptions) -> Self {
        let data = DataStore::open_with(dir, DataOptions { heap_pause_factor: 0, ..options }).unwrap();
        data.enable_heaps();
        Self { store: data.replica(ReplicaId(1)).unwrap(), data }
    }

    fn write(&self, writes: &[Write]) {
        self.data.database().despite_stalls(|| self.store.write(writes)).unwrap();
    }

    fn write_and_flush(&self, writes: &[Write]) {
        self.write(writes);
        self.store.flush().unwrap();
    }

    fn reclaim(&self, urgency: Urgency, free_bytes: u64) -> Reclaimed {
        self.store.reclaim(&NoGarbage, urgency, || Ok(free_bytes)).unwrap()
    }

    /// Once RocksDB has done all that it wants to do.
    fn tables(&self, family: &str) -> BTreeSet<PathBuf> {
        let db = &self.data.database().db;
        db.wait_for_compact(&WaitForCompactOptions::default()).unwrap();
        scrub::live_tables(db, Some(family)).unwrap()
    }

    /// What `read` makes of the RocksDB rows of a family.
    fn stored<T: Ord>(&self, family: &str, read: impl Fn(&[u8], &[u8]) -> Option<T>) -> BTreeSet<T> {
        let db = &self.data.database().db;
        let mut found = BTreeSet::new();
        let Some(family) = db.cf_handle(family) else { return found };
        let mut visit = |key: &[u8], value: &[u8]| {
            found.extend(read(key, value));
            Ok(ControlFlow::Continue(()))
        };
        crate::rocks::scan(db, &family, ReadOptions::default(), &[], None, &mut visit).unwrap();
        found
    }

    /// Afterwards the heap and its ledger must have exactly the values that rows refer to.
    fn scrub(&self) {
        self.store.scrub(Extent::Ranges(Vec::new())).unwrap();
        let live = self.stored(ROWS, heap::read_reference);
        assert_eq!(self.stored(HEAP, |key, _| heap::last_number(key).ok()), live);
        let listed = self.stored(ROWS, |key, _| heap::last_number(key.strip_prefix(heap::LEDGER)?).ok());
        assert_eq!(listed, live);
    }

    fn has_on_disk(&self, key: &[u8]) -> bool {
        let mark = noise(key, 32);
        let contents = files(self.data.path()).into_iter().filter_map(|file| fs::read(file).ok());
        contents.into_iter().any(|bytes| bytes.windows(16).any(|window| window == &mark[16..]))
    }
}

fn files(dir: &Path) -> Vec<PathBuf> {
    fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()).collect()
}

fn life(room: u64) -> LifeId {
    LifeId { shard: ShardId(0), index: room, ordinal: 0 }
}

fn message(room: u64, offset: u64) -> Bytes {
    keys::message(life(room), Offset(offset)).to_vec().into()
}

fn piece(room: u64, file: u64) -> Bytes {
    [&keys::of_offset(PIECE_TABLE, life(room), Offset(file))[..], &[0; 4]].concat().into()
}

fn noise(key: &[u8], bytes: u64) -> Bytes {
    (0..bytes / 8).flat_map(|word| xxh3_64_with_seed(key, word).to_be_bytes()).collect()
}

fn messages(room: u64, offsets: Range<u64>, bytes: u64) -> Vec<Write> {
    offsets.map(|offset| Write::Insert(message(room, offset), noise(&message(room, offset), bytes))).collect()
}

fn upload(room: u64, file: u64, bytes: u64) -> Write {
    Write::Put(piece(room, file), noise(&piece(room, file), bytes))
}

fn delete_room(room: u64) -> Vec<Write> {
    let start = |table, room| Bytes::from(keys::of_life::<LIFE_END>(table, life(room)).to_vec());
    [MESSAGE_TABLE, PIECE_TABLE]
        .map(|table| Write::DeleteRange(start(table, room), start(table, room + 1)))
        .into()
}

fn contents(rows: &impl Rows) -> Result<Vec<Vec<u8>>, RowsError> {
    let mut found = Vec::new();
    rows.scan(&[], &[0xff], &mut |key, value| {
        found.push([key, value].concat());
        ControlFlow::Continue(())
    })?;
    Ok(found)
}

#[test]
fn stored_bytes_stay() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::open(dir.path());
    node.write_and_flush(&[upload(0, 0, 32 * KIB), upload(0, 1, 32 * KIB)]);
    node.write_and_flush(&[Write::Delete(piece(0, 0)), Write::DeleteRange(vec![3].into(), vec![4].into())]);
    let stored = node.stored(ROWS, |key, value| Some([key, b"=", value].concat()));
    let expected = [
        b"\0\xfe\0=\0\0\0\0\0\0\0\x04".to_vec(),
        [&b"\0\xfe\x01"[..], &piece(0, 1), b"\0\0\0\0\0\0\0\x03="].concat(),
        b"\0\xfe\x02\0\0\0\0\0\0\0\x04\x03=\x04".to_vec(),
        b"\0\xfe\x03\0\0\0\0\0\0\0\x02=\0\0\0\0\0\0\0\x04".to_vec(),
        [&piece(0, 1)[..], b"=\xff\0\0\0\0\0\0\0\x03"].concat(),
    ];
    assert_eq!(stored, BTreeSet::from(expected));
}

#[test]
fn replica_has_a_heap_only_from_its_first_large_batch_until_its_rows_are_replaced() {
    let dir = tempfile::tempdir().unwrap();
    let options = DataOptions { heap_pause_factor: 0, ..DataOptions::default() };
    let data = DataStore::open_with(&dir.path().join("data"), options).unwrap();
    let node = Node { store: data.replica(ReplicaId(1)).unwrap(), data };
    let families = || crate::rocks::families(node.data.path()).unwrap();
    node.data.enable_blocks();
    node.write_and_flush(&messages(0, 1..65, KIB));
    node.data.enable_heaps();
    node.write_and_flush(&messages(1, 1..9, KIB));
    assert_eq!(families(), ["default", ROWS]);

    let large = messages(2, 1..300, KIB);
    assert!(matches!(from_memory(|| node.store.write(&large)), Err(Error::NotInMemory)));
    node.write(&large);
    assert_eq!(families(), ["default", ROWS, HEAP]);
    assert!(node.store.unflushed_bytes() > 299 * KIB);

    let view = node.store.view();
    node.store.install(&view.export(&dir.path().join("files")).unwrap()).unwrap();
    assert_eq!(families(), ["default", "r1.2"]);
    assert!(contents(&view).unwrap() == contents(&node.store).unwrap());
    node.write_and_flush(&messages(3, 1..65, KIB));
    node.data.remove(ReplicaId(1)).unwrap();
    assert_eq!(families(), ["default"]);
}

#[test]
fn tables_are_never_rewritten_despite_many_rooms_views_and_redactions() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::open(dir.path());
    let mut before = BTreeSet::new();
    for round in 0..14 {
        (0..4).for_each(|room| node.write(&messages(room, round * 8..round * 8 + 8, KIB)));
        node.write_and_flush(&[
            upload(0, round, 8 * KIB),
            Write::Put(message(0, round * 4), "redacted".into()),
        ]);
        drop(node.store.view());
        let now = node.tables(HEAP);
        assert!(now.is_superset(&before) && now.len() == before.len() + 1, "round {round}");
        before = now;
    }
}

#[test]
fn replica_keeps_its_values_in_rows_during_and_after_the_creation_of_another_heap() {
    let dir = tempfile::tempdir().unwrap();
    let options = DataOptions { heap_pause_factor: u32::MAX, ..DataOptions::default() };
    let data = DataStore::open_with(dir.path(), options).unwrap();
    data.enable_heaps();
    let first = data.replica(ReplicaId(1)).unwrap();
    let second = data.replica(ReplicaId(2)).unwrap();
    let during = messages(0, 1..300, KIB);
    let after = messages(1, 1..300, KIB);

    let permit = data.database().try_heap_permit().unwrap();
    second.write(&during).unwrap();
    drop(permit);
    first.write(&during).unwrap();
    first.write(&after).unwrap();
    second.write(&after).unwrap();

    assert_eq!(crate::rocks::families(data.path()).unwrap(), ["default", ROWS, "r2.1", HEAP]);
    assert!(contents(&first).unwrap() == contents(&second).unwrap());
}

#[test]
fn busy_replica_fills_its_heaps_larger_memtable_and_flushes_without_its_neighbour() {
    let dir = tempfile::tempdir().unwrap();
    let options = DataOptions { write_cache_bytes: 1, write_buffer_bytes: 1 << 20, ..DataOptions::default() };
    let node = Node::open_with(dir.path(), options);
    node.data.replica(ReplicaId(2)).unwrap().write(&messages(0, 1..2, 8)).unwrap();
    (0..60).for_each(|file| node.write(&[upload(0, file, 64 * KIB)]));
    assert_eq!([HEAP, ROWS, "r2.1"].map(|family| node.tables(family).len()), [1, 1, 0]);
}

#[test]
fn scrub_after_a_restart_removes_every_kind_of_dead_value_and_rewrites_only_their_tables() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::open(dir.path());
    for room in 0..6 {
        let blocks = messages(room, 1..9, KIB);
        node.write_and_flush(
            &[blocks, messages(room, 9..10, 20 * KIB), vec![upload(room, 0, 8 * KIB)]].concat(),
        );
    }
    node.write(&[Write::Put(message(0, 4), "redacted".into()), Write::Put(message(0, 9), "redacted".into())]);
    node.write(&[Write::Delete(message(1, 1)), Write::Delete(message(1, 9)), Write::Delete(piece(1, 0))]);
    // A room's range is filled again in the same batch.
    node.write_and_flush(&[delete_room(5), vec![upload(5, 1, 32 * KIB)]].concat());
    drop(node);

    let node = Node::open(dir.path());
    let removed =
        [message(0, 4), message(0, 9), message(1, 1), message(1, 9), piece(1, 0), message(5, 2), piece(5, 0)];
    let rows = contents(&node.store).unwrap();
    let tables = node.tables(HEAP);
    assert!(removed.iter().all(|key| node.has_on_disk(key)));
    node.scrub();
    assert!(!removed.iter().any(|key| node.has_on_disk(key)));
    assert!(contents(&node.store).unwrap() == rows);
    assert_eq!((&tables - &node.tables(HEAP)).len(), 3);
}

#[test]
fn collection_waits_for_a_view_that_refers_to_a_dead_value() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::open(dir.path());
    node.write_and_flush(&[upload(0, 0, 128 * KIB)]);
    let view = node.store.view().uncached();
    node.write(&delete_room(0));
    std::thread::scope(|threads| {
        let reclaiming = threads.spawn(|| node.reclaim(Urgency::DiskFull, 64 * KIB));
        std::thread::sleep(std::time::Duration::from_millis(200));
        assert!(!reclaiming.is_finished());
        assert!(view.get(&piece(0, 0)).unwrap().is_some());
        drop(view);
    });
    assert!(node.tables(HEAP).is_empty());
}

#[test]
fn scrub_ends_if_a_snapshot_replaces_the_rows_meanwhile() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::open(&dir.path().join("data"));
    // The scrub is interrupted among the rows, and then in the heap.
    for extent in [Extent::All, Extent::Ranges(Vec::new())] {
        node.write_and_flush(&[upload(0, 0, 32 * KIB)]);
        node.write_and_flush(&[Write::Delete(piece(0, 0))]);
        assert!(node.has_on_disk(&piece(0, 0)));
        let snapshot = node.store.export(&dir.path().join("files")).unwrap();
        std::thread::scope(|threads| {
            let _paused = node.data.database().db.scrubber.try_pause().unwrap();
            threads.spawn(|| node.store.scrub(extent).unwrap());
            std::thread::sleep(std::time::Duration::from_millis(100));
            node.store.install(&snapshot).unwrap();
        });
        assert!(!node.has_on_disk(&piece(0, 0)));
    }
}

#[test]
fn reclaiming_ends_if_a_snapshot_replaces_the_rows_meanwhile() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::open(&dir.path().join("data"));
    node.write_and_flush(&[upload(0, 0, 128 * KIB)]);
    node.write_and_flush(&[Write::Delete(piece(0, 0))]);
    let snapshot = node.store.export(&dir.path().join("files")).unwrap();
    let install = || {
        node.store.install(&snapshot).unwrap();
        Ok(u64::MAX)
    };
    assert_eq!(node.store.reclaim(&NoGarbage, Urgency::DiskFull, install).unwrap(), Reclaimed::Done);
    assert!(node.tables(HEAP).is_empty());
}

#[test]
fn merge_removes_the_dead_values_of_old_tables_on_both_sides_of_a_new_one() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::open(dir.path());
    let fill = |room| node.write_and_flush(&[0, 1, 2].map(|file| upload(room, file, 16 * KIB)));
    fill(0);
    let database = node.data.database();
    database
        .db
        .set_options_cf(&database.family(HEAP).unwrap(), &[("disable_auto_compactions", "true")])
        .unwrap();
    (1..16).for_each(fill);
    // Only the first and the last table reach the last level.
    node.write(&[Write::Delete(piece(0, 0)), Write::Delete(piece(15, 0))]);
    node.scrub();

    node.write(&[Write::Delete(piece(15, 1))]);
    assert_eq!(node.reclaim(Urgency::Routine, u64::MAX), Reclaimed::Done);
    assert_eq!(node.stored(HEAP, |key, _| Some(key.to_vec())).len(), 45);
}

#[test]
fn reclaiming_needs_only_the_space_of_one_tables_live_values() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::open(dir.path());
    node.write_and_flush(&[upload(0, 0, 256 * KIB)]);
    (1..5).for_each(|file| node.write_and_flush(&[upload(0, file, 128 * KIB), upload(1, file, 64 * KIB)]));
    node.write(&delete_room(0));
    let Reclaimed::NeedsSpace { bytes } = node.reclaim(Urgency::DiskFull, 8 * KIB) else {
        panic!("compacted")
    };
    assert!((64 * KIB..70 * KIB).contains(&bytes), "{bytes}");
    assert_eq!(node.tables(HEAP).len(), 4);
    assert_eq!(node.reclaim(Urgency::DiskFull, 70 * KIB), Reclaimed::Done);
    assert!((256 * KIB..300 * KIB).contains(&node.store.table_bytes().unwrap()));
    assert_eq!(contents(&node.store).unwrap().len(), 4);
}

#[test]
fn small_tables_are_merged_once() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::open_with(dir.path(), DataOptions { table_bytes: 2 << 20, ..DataOptions::default() });
    let mut merged = BTreeSet::new();
    for round in 0..2 {
        let version = node.store.garbage_version();
        (0..16).for_each(|file| node.write_and_flush(&[upload(round, file, 32 * KIB)]));
        assert!(node.store.garbage_version() > version);
        let count = node.tables(HEAP).len();
        assert_eq!(node.reclaim(Urgency::Routine, u64::MAX), Reclaimed::Done);
        let now = node.tables(HEAP);
        // Sixteen tables become one for each of the two levels.
        assert!(now.is_superset(&merged) && now.len() + 14 <= count, "{now:?}");
        merged.extend(now.into_iter().filter(|table| table.metadata().unwrap().len() > 128 * KIB));
    }
    assert_eq!(contents(&node.store).unwrap().len(), 32);
}

/// The writes of a step, which also stores its number.
fn random_writes(seed: u64, step: u64) -> Vec<Write> {
    let dice = |name: &str, sides: u64| xxh3_64_with_seed(format!("{name} {step}").as_bytes(), seed) % sides;
    let room = dice("room", 3);
    let earlier = dice("earlier", step * 4);
    let mut writes = match dice("removal", 8) {
        0 => delete_room(room),
        1 | 2 => (0..earlier).map(|offset| Write::Delete(message(room, offset))).collect(),
        3 => vec![Write::Delete(piece(room, earlier % 4))],
        _ => vec![Write::Put(message(room, earlier), "redacted".into())],
    };
    writes.extend(messages(room, step * 4..step * 4 + 4, dice("size", 6 * KIB)));
    writes.push(upload(room, dice("file", 4), dice("piece", 24 * KIB)));
    writes.push(Write::Put("step".into(), step.to_be_bytes().to_vec().into()));
    writes
}

fn manifest(dir: &Path) -> PathBuf {
    dir.join(fs::read_to_string(dir.join("CURRENT")).unwrap().trim())
}

/// Where the records of a manifest end. `released/format_2_wal.rs` draws them.
fn record_ends(manifest: &[u8]) -> Vec<usize> {
    const BLOCK: usize = 32 << 10;
    let mut ends = Vec::new();
    for (place, block) in manifest.chunks(BLOCK).enumerate() {
        let mut at = 0;
        while let Some(&[.., low, high, _]) = block.get(at..at + 7) {
            at += 7 + usize::from(u16::from_le_bytes([low, high]));
            ends.push(place * BLOCK + at);
        }
    }
    ends
}

/// What a power cut leaves. Rows have no write-ahead log, and a table is synced before the manifest names it, so only the length of
/// the manifest matters. `dir` must have kept its obsolete files.
fn cut_power(dir: &Path, manifest_bytes: &[u8]) -> tempfile::TempDir {
    let copy = tempfile::tempdir().unwrap();
    for file in files(dir) {
        let target = copy.path().join(file.file_name().unwrap());
        match crate::rocks::is_numbered(&file, "sst") {
            true => fs::hard_link(file, target).unwrap(),
            false => fs::write(target, fs::read(file).unwrap()).unwrap(),
        }
    }
    fs::write(manifest(copy.path()), manifest_bytes).unwrap();
    copy
}

#[test]
fn power_cut_at_any_record_of_the_manifest_keeps_all_flushed_rows_with_their_values() {
    let seed = std::env::var("PROPTEST_RNG_SEED").map_or(1, |seed| seed.parse().unwrap());
    println!("SEED={seed}");
    let dir = tempfile::tempdir().unwrap();
    let options =
        DataOptions { write_cache_bytes: 32 << 10, write_buffer_bytes: 256 << 10, ..DataOptions::default() };
    let node = Node::open_with(dir.path(), options);
    let neighbour = node.data.replica(ReplicaId(2)).unwrap();
    node.data.database().db.disable_file_deletions().unwrap();
    let manifest = manifest(dir.path());
    let manifest_len = || manifest.metadata().unwrap().len() as usize;
    let mut models = vec![MemRows::default()];
    // The manifest's length when a flush returned, and the step that it covers.
    let mut promises = vec![(manifest_len(), 0)];
    for step in 1..=60 {
        let writes = random_writes(seed, step);
        let mut model = models.last().unwrap().clone();
        model.apply_writes(&writes);
        models.push(model);
        node.write(&writes);
        match step % 30 {
            3 => {
                node.store.flush().unwrap();
                promises.push((manifest_len(), step));
            }
            // It overfills a memtable, so RocksDB flushes all families by itself.
            7 => {
                let flood = [Write::Put("flood".into(), vec![0; 512 << 10].into())];
                node.data.database().despite_stalls(|| neighbour.write(&flood)).unwrap();
            }
            27 => assert_eq!(node.reclaim(Urgency::DiskFull, u64::MAX), Reclaimed::Done),
            _ => {}
        }
    }
    assert!(!node.tables(HEAP).is_empty());

    let bytes = fs::read(&manifest).unwrap();
    let mut recovered = BTreeSet::new();
    for end in record_ends(&bytes).into_iter().filter(|end| *end >= promises[0].0) {
        // The next record may be torn.
        let copy = cut_power(dir.path(), &bytes[..bytes.len().min(end + end % 2 * 9)]);
        let node = Node::open(copy.path());
        let step = node.store.get(b"step").unwrap().map_or(0, |step| heap::last_number(&step).unwrap());
        assert!(
            promises.iter().all(|&(len, promised)| len > end || promised <= step),
            "step {step} at {end}"
        );
        let mut model = models[step as usize].clone();
        assert!(contents(&node.store).unwrap() == contents(&model).unwrap(), "step {step} at {end}");
        // The log is replayed, and an interrupted collection continues.
        let writes = [random_writes(seed, step + 1), vec![upload(9, 0, 32 * KIB)]].concat();
        model.apply_writes(&writes);
        node.write(&writes);
        node.scrub();
        assert!(contents(&node.store).unwrap() == contents(&model).unwrap(), "after step {step} at {end}");
        recovered.insert(step);
    }
    assert!(recovered.len() > 2 * promises.len(), "too few flushes: {recovered:?}");
}

#[test]
fn rows_that_were_flushed_without_their_heap_are_damage_after_a_power_cut() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::open(dir.path());
    let database = node.data.database();
    database.db.disable_file_deletions().unwrap();
    node.write(&[upload(0, 0, 300 * KIB)]);
    database.db.flush_cf(&database.family(ROWS).unwrap()).unwrap();

    let copy = cut_power(dir.path(), &fs::read(manifest(dir.path())).unwrap());
    let node = Node::open(copy.path());
    assert!(contents(&node.store).is_err() && node.store.get(&piece(0, 0)).is_err());
    assert_eq!(node.store.damage().borrow().as_deref(), Some("the heap lacks value 2"));
}

#[test]
fn flush_behind_a_running_one_waits_for_its_own_rows() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::open(dir.path());
    // The rows have now had more memtables than the heap, and RocksDB's own wait would confuse their ids.
    (0..3).for_each(|offset| node.write_and_flush(&messages(0, offset..offset + 1, 8)));
    for round in 1..4 {
        node.write(&[Write::Put(piece(0, round), vec![0; 6 << 20].into())]);
        node.store.view().stored().unwrap().families.begin_flush().unwrap();
        node.write_and_flush(&messages(round, 0..1, 8));
        assert_eq!(node.store.unflushed_bytes(), 0);
    }
}
