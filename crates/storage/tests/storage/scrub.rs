//! The claim: **after a scrub, no file holds what was removed before it**, and everything else is still there.
//!
//! The texts repeat no four bytes, so compression leaves them as they are. Each test first finds its text.

use std::path::Path;

use bytes::Bytes;
use roomkeeper_rows::keys::single;
use roomkeeper_rows::{Rows, Write};
use roomkeeper_storage::{DataOptions, DataStore, Extent, LogEngine};
use roomkeeper_types::{LogIndex, ReplicaId};

use crate::support::{
    all_rows, append, entry, files, message, noise, offer, open_with_small_tables, put, write,
};

const TEXTS: [&str; 3] = ["Qx7-vK2_mZ9+aT4", "pL0=wR8/cN5.hY1", "Jd3,sB6;uF!gE?o"];

fn is_in(dir: &Path, text: impl AsRef<[u8]>) -> bool {
    let text = text.as_ref();
    // A file may be deleted meanwhile.
    let mut contents = files(dir, "").into_iter().filter_map(|file| std::fs::read(file).ok());
    contents.any(|bytes| bytes.windows(text.len()).any(|window| window == text))
}

#[test]
fn overwritten_and_deleted_rows_leave_the_tables() {
    let dir = tempfile::tempdir().unwrap();
    let store = DataStore::open(dir.path()).unwrap().replica(ReplicaId(1)).unwrap();
    write(&store, &[put("a", TEXTS[0]), put("b", TEXTS[1]), put("c", TEXTS[2]), put("d", "stays")]);
    // Into the last level, where old rows are.
    store.scrub(Extent::All).unwrap();
    let removals =
        [put("a", "redacted"), Write::Delete("b".into()), Write::DeleteRange("c".into(), "d".into())];
    write(&store, &removals);
    store.flush().unwrap();
    assert!(TEXTS.iter().all(|text| is_in(dir.path(), text)));

    store.scrub(Extent::All).unwrap();
    assert!(!TEXTS.iter().any(|text| is_in(dir.path(), text)));
    let rows = [("a", "redacted"), ("d", "stays")].map(|(key, value)| (key.to_owned(), value.to_owned()));
    assert_eq!(all_rows(&store).unwrap(), rows);
}

#[test]
fn redacted_and_trimmed_messages_leave_their_block() {
    let dir = tempfile::tempdir().unwrap();
    let data = DataStore::open(dir.path()).unwrap();
    data.enable_blocks();
    let store = data.replica(ReplicaId(1)).unwrap();
    let texts = (1..).zip([TEXTS[0], "stays", TEXTS[1], TEXTS[2]]);
    let padded = |text: &str| format!("{text}{:500}", "").into();
    write(
        &store,
        &texts.map(|(offset, text)| Write::Insert(message(0, offset), padded(text))).collect::<Vec<_>>(),
    );
    store.scrub(Extent::All).unwrap();
    assert!(TEXTS.iter().all(|text| is_in(dir.path(), text)));

    write(&store, &[Write::Delete(message(0, 1)), put(message(0, 3), "redacted")]);
    store.scrub(Extent::All).unwrap();
    assert_eq!(TEXTS.map(|text| is_in(dir.path(), text)), [false, false, true]);
    let left: Vec<_> =
        all_rows(&store).unwrap().into_iter().map(|(_, value)| value.trim_end().to_owned()).collect();
    assert_eq!(left, ["stays", "redacted", TEXTS[2]]);
}

#[test]
fn offered_block_is_stored_as_it_is_until_a_message_leaves_it() {
    // With and without a heap.
    for write_cache_bytes in [8 << 10, 1 << 20] {
        let dir = tempfile::tempdir().unwrap();
        let options = DataOptions { write_cache_bytes, ..DataOptions::default() };
        let data = DataStore::open_with(dir.path(), options).unwrap();
        data.enable_heaps();
        let store = data.replica(ReplicaId(1)).unwrap();
        let value = |offset: u64| Bytes::from([TEXTS[offset as usize].into(), noise(offset, 4_000)].concat());
        let inserts = [0, 1, 2].map(|offset| Write::Insert(message(0, offset), value(offset)));
        write(&store, &[&[offer(&inserts)], &inserts[..]].concat());
        store.scrub(Extent::All).unwrap();
        let Write::OfferBlock(_, block) = offer(&inserts) else { panic!() };
        assert!(is_in(dir.path(), block.value()) && TEXTS.iter().all(|text| is_in(dir.path(), text)));

        write(&store, &[Write::Delete(message(0, 0)), put(message(0, 1), "redacted")]);
        store.scrub(Extent::Ranges(vec![single(&message(0, 1))])).unwrap();
        assert_eq!(TEXTS.map(|text| is_in(dir.path(), text)), [false, false, true]);
        let left = [0, 1, 2].map(|offset| store.get(&message(0, offset)).unwrap());
        assert_eq!(left, [None, Some("redacted".into()), Some(value(2))]);
    }
}

#[test]
fn scrub_of_one_message_rewrites_few_tables_wherever_its_block_is() {
    let dir = tempfile::tempdir().unwrap();
    let store = open_with_small_tables(dir.path());
    let text =
        |offset: u64| noise(offset, 16).iter().map(|byte| char::from(b'0' + byte % 64)).collect::<String>();
    let insert = |room, offset| {
        let seed = room << 32 | offset;
        Write::Insert(message(room, offset), [text(seed).into_bytes(), noise(!seed, 4_000)].concat().into())
    };
    for room in 0..8 {
        write(&store, &(1..=128).map(|offset| insert(room, offset)).collect::<Vec<_>>());
    }
    store.scrub(Extent::All).unwrap();
    // One message of each block, across the border of a table.
    for offset in (21..60).step_by(4) {
        let before = files(dir.path(), ".sst");
        assert!(is_in(dir.path(), text(offset)));
        // The other rooms are busy.
        write(&store, &(0..8).map(|room| insert(room, 200 + offset)).collect::<Vec<_>>());
        write(&store, &[put(message(0, offset), "redacted")]);
        store.scrub(Extent::Ranges(vec![single(&message(0, offset)), single(b"no row")])).unwrap();
        assert!(!is_in(dir.path(), text(offset)));
        assert!(before.iter().filter(|table| table.exists()).count() > before.len() / 3, "{offset}");
    }
}

#[test]
fn scrub_waits_for_an_older_view_and_then_removes_what_the_view_kept() {
    let dir = tempfile::tempdir().unwrap();
    let store = DataStore::open(dir.path()).unwrap().replica(ReplicaId(1)).unwrap();
    // A deleted range bypasses the cache, so that the view needs this value from RocksDB.
    write(&store, &[put("a", TEXTS[0]), Write::DeleteRange("x".into(), "y".into())]);
    let view = store.view();
    write(&store, &[put("a", "redacted")]);
    // One table with both values.
    store.flush().unwrap();
    std::thread::scope(|threads| {
        let scrubbing = threads.spawn(|| store.scrub(Extent::All));
        std::thread::sleep(std::time::Duration::from_millis(200));
        assert!(!scrubbing.is_finished() && is_in(dir.path(), TEXTS[0]));
        assert_eq!(view.get(b"a").unwrap().unwrap(), TEXTS[0]);
        drop(view);
        scrubbing.join().unwrap().unwrap();
    });
    assert!(!is_in(dir.path(), TEXTS[0]));
}

#[test]
fn cancelled_scrub_fails_instead_of_waiting() {
    let dir = tempfile::tempdir().unwrap();
    let data = DataStore::open(dir.path()).unwrap();
    let store = data.replica(ReplicaId(1)).unwrap();
    let _view = store.view();
    write(&store, &[put("a", "newer than the view")]);
    std::thread::scope(|threads| {
        let scrubbing = threads.spawn(|| store.scrub(Extent::All));
        data.cancel_scrubs();
        assert!(scrubbing.join().unwrap().unwrap_err().to_string().contains("the node is stopping"));
    });
}

#[test]
fn rows_of_a_removed_replica_leave_the_files() {
    let dir = tempfile::tempdir().unwrap();
    let data = DataStore::open(dir.path()).unwrap();
    let store = data.replica(ReplicaId(1)).unwrap();
    write(&store, &[put("a", TEXTS[0])]);
    store.flush().unwrap();
    let view = store.view();
    data.remove(ReplicaId(1)).unwrap();
    assert!(is_in(dir.path(), TEXTS[0]));
    drop(view);
    data.scrub_dropped().unwrap();
    assert!(!is_in(dir.path(), TEXTS[0]));
}

#[tokio::test]
async fn purged_truncated_and_removed_entries_leave_the_tables_and_write_ahead_logs() {
    for is_in_tables in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let (engine, database) = (LogEngine::open(dir.path()).unwrap(), LogEngine::database_in(dir.path()));
        let (log, other) = (engine.group(ReplicaId(1)).unwrap(), engine.group(ReplicaId(2)).unwrap());
        append(&log, 1, vec![TEXTS[0].into(), entry(2), TEXTS[1].into()]).await.unwrap();
        append(&other, 1, vec![TEXTS[2].into()]).await.unwrap();
        if is_in_tables {
            engine.scrub().unwrap();
        }
        engine.remove(ReplicaId(2)).await.unwrap();
        log.truncate_after(Some(LogIndex(2))).await.unwrap();
        log.purge(LogIndex(1), Bytes::new()).await.unwrap();
        log.sync().await.unwrap();
        assert!(TEXTS.iter().all(|text| is_in(&database, text)));

        engine.scrub().unwrap();
        assert!(!TEXTS.iter().any(|text| is_in(&database, text)));
        // With nothing to flush, and a write-ahead log that has only a sync.
        log.sync().await.unwrap();
        engine.scrub().unwrap();
        drop((engine, log, other));
        let log = LogEngine::open(dir.path()).unwrap().group(ReplicaId(1)).unwrap();
        assert_eq!(log.entries(.., usize::MAX).unwrap(), [entry(2)]);
    }
}
