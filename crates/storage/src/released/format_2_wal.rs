//! Removes stale bytes from recycled WAL files before they are replayed. The release of format 2 wrote such files.
//!
//! A recycled file still holds its former content behind the last record, including messages as users sent them. RocksDB
//! compares the file number of recyclable records only, so after a crash it would replay a plain record that it finds in a
//! message. A recycled file never has plain records, so the file is cut at the first one. RocksDB deletes the files after it has
//! replayed them. A forged recyclable record with the right file number cannot be told from a real one; a clean stop leaves no
//! stale bytes at all.
//!
//! ```text
//! file     blocks of 32 KiB; a record never crosses a block, and zeros pad the end of a block
//! record   checksum u32 │ length u16, little-endian │ type u8 │ file number u32, if the type is recyclable │ payload
//! ```

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;

use crate::rocks;

const BLOCK: usize = 32 << 10;
const PLAIN_HEADER: usize = 7;
const RECYCLABLE_HEADER: usize = 11;

/// As in RocksDB's `db/log_format.h`.
fn is_recyclable(record_type: u8) -> bool {
    matches!(record_type, 5..=8 | 11 | 131)
}

/// Cuts every recycled WAL file of a closed database at its first plain record.
pub(crate) fn cut_stale_tails(database: &Path) -> io::Result<()> {
    for entry in fs::read_dir(database)? {
        let path = entry?.path();
        if rocks::is_numbered(&path, "log")
            && let Some(len) = first_plain_record(File::open(&path)?)?.filter(|at| *at > 0)
        {
            let file = File::options().write(true).open(&path)?;
            file.set_len(len)?;
            file.sync_all()?;
        }
    }
    Ok(())
}

/// The position of the first record that is not recyclable: 0 in a file that was not written for recycling.
fn first_plain_record(mut file: impl Read) -> io::Result<Option<u64>> {
    let (mut block, mut block_start) = (Vec::with_capacity(BLOCK), 0);
    loop {
        block.clear();
        if file.by_ref().take(BLOCK as u64).read_to_end(&mut block)? == 0 {
            return Ok(None);
        }
        let mut at = 0;
        while let Some(&[_, _, _, _, low, high, record_type]) = block.get(at..at + PLAIN_HEADER) {
            let len = usize::from(u16::from_le_bytes([low, high]));
            let position = block_start + at as u64;
            if (record_type, len) == (0, 0) && position > 0 {
                // Padding: RocksDB skips the rest of the block.
                break;
            }
            if !is_recyclable(record_type) {
                return Ok(Some(position));
            }
            at += RECYCLABLE_HEADER + len;
        }
        block_start += BLOCK as u64;
    }
}

#[cfg(test)]
mod tests {
    use std::path::{Path, PathBuf};

    use rocksdb::{DB, Options};

    use crate::log::{LogOptions, disk};

    /// A plain record with a valid checksum: an empty batch with sequence number 1.
    const FORGED: &[u8] = b"\xc8\x66\xe6\x35\x0c\0\x01\x01\0\0\0\0\0\0\0\0\0\0\0";

    fn wal(database: &Path) -> PathBuf {
        let files = std::fs::read_dir(database).unwrap().map(|entry| entry.unwrap().path());
        files.filter(|file| file.extension().is_some_and(|end| end == "log")).max().unwrap()
    }

    #[test]
    fn stale_bytes_behind_the_last_record_are_not_replayed() {
        // The last record ends in the first block, in the padding at its end, and in a later block.
        for len in [100, 32_690, 32_697, 100_000] {
            let dir = tempfile::tempdir().unwrap();
            let mut options = Options::default();
            options.create_if_missing(true);
            options.set_recycle_log_file_num(2);
            let db = DB::open(&options, dir.path()).unwrap();
            db.put("first", "value").unwrap();
            db.put("last", vec![7; len]).unwrap();
            drop(db);
            let written = std::fs::read(wal(dir.path())).unwrap();
            std::fs::write(wal(dir.path()), [written, FORGED.repeat(3_000)].concat()).unwrap();

            let db = disk::open(dir.path(), &LogOptions::default()).unwrap();
            assert_eq!(db.get("last").unwrap().map(|value| value.len()), Some(len));
        }
    }

    #[test]
    fn new_files_are_not_recyclable() {
        let dir = tempfile::tempdir().unwrap();
        let db = disk::open(dir.path(), &LogOptions::default()).unwrap();
        db.put("key", "value").unwrap();
        assert_eq!(std::fs::read(wal(dir.path())).unwrap()[6], 1, "the type of a whole, plain record");
    }
}
