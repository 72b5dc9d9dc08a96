//! The claim: **a check of the files finds a flipped bit anywhere in them**, while the databases are open, and passes intact files.
//! These tests also notice a RocksDB that writes other layouts.

use std::fs::File;
use std::os::unix::fs::FileExt;

use roomkeeper_rows::Write;
use roomkeeper_storage::{DataStore, Error, FileKind, LogEngine, StoredFile};
use roomkeeper_types::ReplicaId;

use crate::support::{append, entries, files, message, noise, put, write};

const REPLICA: ReplicaId = ReplicaId(7);

fn is_damaged(file: &StoredFile) -> bool {
    matches!(file.check(), Err(Error::Corrupt { .. }))
}

/// Flips a bit at about 50 places all over the file, and at each of its first and last bytes.
fn assert_flips_are_found(file: &StoredFile) {
    let size = file.check().unwrap();
    let opened = File::options().read(true).write(true).open(&file.path).unwrap();
    assert_eq!(size, opened.metadata().unwrap().len());
    let spread = (0..size).step_by(size as usize / 50 + 1);
    for at in (0..size.min(8)).chain(spread).chain(size.saturating_sub(60)..size) {
        let mut byte = [0];
        opened.read_exact_at(&mut byte, at).unwrap();
        opened.write_all_at(&[byte[0] ^ 0x10], at).unwrap();
        assert!(is_damaged(file), "byte {at} of {size} in {file:?}");
        opened.write_all_at(&byte, at).unwrap();
    }
}

fn of_kind(files: &[StoredFile], kind: FileKind) -> Vec<&StoredFile> {
    files.iter().filter(|file| file.kind == kind).collect()
}

#[test]
fn flipped_bit_is_found_in_rows_heaps_and_the_databases_own_files() {
    let dir = tempfile::tempdir().unwrap();
    let data = DataStore::open(dir.path()).unwrap();
    data.enable_heaps();
    let store = data.replica(REPLICA).unwrap();
    let messages = (1..=40).map(|offset| Write::Insert(message(1, offset), noise(offset, 1 << 10).into()));
    write(&store, &messages.collect::<Vec<_>>());
    write(&store, &[Write::DeleteRange("x".into(), "y".into())]);
    store.flush().unwrap();
    store.report_damage("so that the list of damaged replicas exists");

    let files = data.files().unwrap();
    let tables = of_kind(&files, FileKind::Table);
    assert_eq!(tables.iter().filter(|table| table.replica == Some(REPLICA)).count(), 2, "rows and heap");
    for kind in [FileKind::WriteAheadLog, FileKind::Manifest, FileKind::Current, FileKind::Checked] {
        assert!(!of_kind(&files, kind).is_empty(), "{kind:?}");
    }
    files.iter().for_each(assert_flips_are_found);
}

#[test]
fn table_with_many_partitions_passes_also_after_a_snapshot_until_it_is_cut_or_lost() {
    let dir = tempfile::tempdir().unwrap();
    let data = DataStore::open(&dir.path().join("data")).unwrap();
    let store = data.replica(REPLICA).unwrap();
    let rows = (0..20_000).map(|row| put(format!("row {row:030}"), noise(row, 64)));
    write(&store, &rows.collect::<Vec<_>>());
    store.flush().unwrap();
    let copy = data.replica(ReplicaId(8)).unwrap();
    copy.install(&store.export(&dir.path().join("snapshot")).unwrap()).unwrap();

    // The end of the export's view starts a compaction, which must not delete a table during the test.
    drop((store, copy, data));
    let paths = files(&dir.path().join("data"), ".sst").into_iter();
    let large = paths.filter(|path| path.metadata().unwrap().len() > 1 << 20);
    let tables: Vec<_> =
        large.map(|path| StoredFile { path, kind: FileKind::Table, replica: None }).collect();
    assert!(tables.len() >= 2, "{tables:?}");
    for table in &tables {
        let size = table.check().unwrap();
        for size in [size - 1, 10, 0] {
            File::options().write(true).open(&table.path).unwrap().set_len(size).unwrap();
            assert!(is_damaged(table), "{size}");
        }
        std::fs::remove_file(&table.path).unwrap();
        assert!(is_damaged(table));
    }
}

#[tokio::test]
async fn flipped_bit_is_found_in_the_raft_log_but_an_unfinished_record_is_no_damage() {
    let dir = tempfile::tempdir().unwrap();
    let engine = LogEngine::open(dir.path()).unwrap();
    let log = engine.group(REPLICA).unwrap();
    append(&log, 1, entries(1..2_000)).await.unwrap();
    engine.flush().unwrap();
    append(&log, 2_000, vec![noise(1, 40 << 10).into()]).await.unwrap();
    append(&log, 2_001, entries(2_001..2_002)).await.unwrap();

    let files = engine.files().unwrap();
    assert_eq!(of_kind(&files, FileKind::Table).len(), 1);
    let wal = of_kind(&files, FileKind::WriteAheadLog).into_iter().max_by_key(|file| &file.path).unwrap();
    // RocksDB deletes the flushed write-ahead log in the background.
    let lasting = files.iter().filter(|file| file.kind != FileKind::WriteAheadLog || *file == wal);
    lasting.for_each(assert_flips_are_found);

    let marks = of_kind(&files, FileKind::Marks)[0];
    for size in [100, 0] {
        File::options().write(true).open(&marks.path).unwrap().set_len(size).unwrap();
        assert!(is_damaged(marks), "{size}");
        engine.rewrite_marks().unwrap();
        assert!(marks.check().unwrap() > size);
    }

    let size = wal.check().unwrap();
    for size in (size - 80..size).rev() {
        File::options().write(true).open(&wal.path).unwrap().set_len(size).unwrap();
        assert_eq!(wal.check().unwrap(), size);
    }
}
