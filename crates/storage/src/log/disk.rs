//! Turns a run of jobs into one RocksDB write.

use std::path::Path;
use std::sync::Arc;

use rocksdb::{
    BlockBasedOptions, BoundColumnFamily, Cache, ColumnFamilyDescriptor, DB, DBCompressionType,
    DBRecoveryMode, DEFAULT_COLUMN_FAMILY_NAME, Options, WriteBatch, WriteOptions,
};
use roomkeeper_sabotage::{self as sabotage, Bug};
use roomkeeper_types::ReplicaId;

use super::LogOptions;
use super::keys::{self, Kind};
use super::queue::{Job, Op};
use crate::released;
use crate::rocks::{Db, VALUE_VERSION};
use crate::{Error, rocks};

pub(super) const FAMILY: &str = "raft";

/// Small, because recent entries are read from the tail caches. Only lagging followers and restarts read blocks.
const BLOCK_CACHE_BYTES: usize = 16 << 20;

/// Tables that wait until they are compacted together. Most rows are deleted before.
const LEVEL_ZERO_FILES: i32 = 12;
/// Appends wait only when this many tables do. RocksDB's default, 20, is reached while a long compaction of rows occupies the
/// shared threads, and a delayed append looks like a hung disk.
const LEVEL_ZERO_FILES_MAX: i32 = 256;

/// Where the writer thread writes to. A trait so that tests can delay writes and make them fail.
pub(super) trait Disk: Send + 'static {
    /// Writes all jobs in one atomic step, in order; with `sync` they, and all earlier ones, are on disk when
    /// it returns. [`Error::NoSpace`]: none of it is written, and it may be tried again. After any other error nothing
    /// may be written any more: what the disk holds is unknown.
    fn write(&mut self, run: &[Job], sync: bool) -> Result<(), Error>;
}

pub(super) struct RocksDisk {
    db: Arc<Db>,
}

impl RocksDisk {
    pub(super) fn new(db: Arc<Db>) -> Self {
        Self { db }
    }
}

fn add(batch: &mut WriteBatch, family: &Family<'_>, replica: ReplicaId, op: &Op) {
    let mut put = |kind, parts: [&[u8]; 2]| {
        let value = [&[VALUE_VERSION][..], parts[0], parts[1]].concat();
        batch.put_cf(family, keys::key(replica, kind, 0), value);
    };
    match op {
        Op::Append { first, entries } => {
            for (index, entry) in (*first..).zip(entries) {
                batch.put_cf(family, keys::key(replica, Kind::Entry, index), entry);
            }
        }
        Op::Vote { number, vote } => put(Kind::Vote, [&number.to_be_bytes(), vote]),
        Op::Committed(Some(mark)) => put(Kind::Committed, [mark, &[]]),
        Op::Committed(None) => batch.delete_cf(family, keys::key(replica, Kind::Committed, 0)),
        Op::Truncate { gone, .. } => delete(batch, family, replica, gone.clone()),
        Op::Purge { gone, kept_from, mark } => {
            put(Kind::Purged, [&kept_from.to_be_bytes(), mark]);
            // Point deletes: range tombstones pile up and slow every read down, by orders of magnitude.
            delete(batch, family, replica, gone.clone());
        }
        Op::Sync => {}
        Op::Remove => {
            let all = keys::all_of(replica);
            batch.delete_range_cf(family, all.start, all.end);
        }
    }
}

fn delete(batch: &mut WriteBatch, family: &Family<'_>, replica: ReplicaId, gone: std::ops::Range<u64>) {
    for index in gone {
        batch.delete_cf(family, keys::key(replica, Kind::Entry, index));
    }
}

impl Disk for RocksDisk {
    fn write(&mut self, run: &[Job], sync: bool) -> Result<(), Error> {
        let db = Arc::clone(&self.db);
        let family = family(&db)?;
        let mut batch = WriteBatch::with_capacity_bytes(run.iter().map(|job| job.op.written_bytes()).sum());
        for job in run {
            add(&mut batch, &family, job.group.replica(), &job.op);
        }
        let mut options = WriteOptions::default();
        // With the bug only what is written with a vote reaches the disk, or there would be no log at all.
        let has_vote = run.iter().any(|job| matches!(job.op, Op::Vote { .. }));
        options.set_sync(sync && (has_vote || !sabotage::is(Bug::AckBeforeFsync)));
        db.write_opt(batch, &options).map_err(Error::rocks("writing the raft log"))
    }
}

pub(super) type Family<'db> = Arc<BoundColumnFamily<'db>>;

pub(super) fn family(db: &DB) -> Result<Family<'_>, Error> {
    db.cf_handle(FAMILY).ok_or_else(|| Error::corrupt("the raft log", "its column family is missing"))
}

/// Opens or creates the database.
pub(crate) fn open(path: &Path, options: &LogOptions) -> Result<Db, Error> {
    if !rocks::is_new(path)? {
        released::cut_stale_tails(path).map_err(Error::io("checking the raft log's files"))?;
    }
    let mut database = rocks::database_options(options.open_tables_max, options.threads);
    // A torn last record is what a power cut leaves; "absolute" would refuse it, and "tolerate" a zeroed tail.
    database.set_wal_recovery_mode(DBRecoveryMode::PointInTime);
    // Refuses to open when a WAL file that was closed and is still needed is missing or shorter than it was. Says
    // nothing of the file in use.
    database.set_track_and_verify_wals_in_manifest(true);
    // WAL files must not be recycled, although that makes a sync faster: see `released/format_2_wal.rs`.

    let mut table = BlockBasedOptions::default();
    table.set_block_cache(&Cache::new_lru_cache(BLOCK_CACHE_BYTES));
    let mut family = Options::default();
    family.set_block_based_table_factory(&table);
    family.set_compression_type(DBCompressionType::Lz4);
    family.set_write_buffer_size(options.write_buffer_bytes);
    family.set_max_write_buffer_number(3);
    family.set_level_zero_file_num_compaction_trigger(LEVEL_ZERO_FILES);
    family.set_level_zero_slowdown_writes_trigger(LEVEL_ZERO_FILES_MAX);
    family.set_level_zero_stop_writes_trigger(LEVEL_ZERO_FILES_MAX);
    // Few levels: most rows are deleted before they would reach a deep one.
    family.set_num_levels(4);
    let families = vec![
        ColumnFamilyDescriptor::new(DEFAULT_COLUMN_FAMILY_NAME, rocks::default_family_options()),
        ColumnFamilyDescriptor::new(FAMILY, family),
    ];
    rocks::open(path, &database, families)
}
