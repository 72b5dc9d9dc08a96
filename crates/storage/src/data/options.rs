//! Sizes, and the RocksDB options that follow from them.

use rocksdb::{BlockBasedIndexType, BlockBasedOptions, Cache, DBCompressionType, DBRecoveryMode, Options};

use super::heap::Heap;
use crate::rocks;

/// Sizes of a [`DataStore`](super::DataStore), in bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DataOptions {
    /// Cache of table blocks, filters and indexes, for all replicas together.
    pub block_cache_bytes: usize,
    /// A replica's write-back cache. With more than 64 replicas, each gets a part of 64 such caches.
    pub write_cache_bytes: usize,
    /// The memtable of a replica's rows; nearly full, it is written out in the background. Its heap's is up to three times as large.
    pub write_buffer_bytes: usize,
    /// All memtables of the node together: above it they are written out in the background. What is in
    /// memtables is what a crash makes the node apply again. Writers faster than the disk exceed it for a
    /// while, since it is looked at while writing only; writes to a replica with three full memtables are
    /// [`Error::Stalled`](crate::Error::Stalled).
    pub unflushed_bytes: usize,
    /// Tables that are kept open. Others are opened when they are read.
    pub open_tables_max: u32,
    /// Threads that flush and compact. All databases of the process share them.
    pub threads: usize,
    /// Target size of a compacted table, and so the least that a scrub rewrites.
    pub table_bytes: u64,
    /// Target size of the files of a snapshot.
    pub snapshot_file_bytes: u64,
    /// After the creation of a heap, no other is created for this many times as long as that took. RocksDB writes and verifies the
    /// options of all families each time, and the replica waits.
    pub heap_pause_factor: u32,
}

impl Default for DataOptions {
    fn default() -> Self {
        Self {
            block_cache_bytes: 64 << 20,
            write_cache_bytes: 256 << 10,
            write_buffer_bytes: 8 << 20,
            unflushed_bytes: 64 << 20,
            open_tables_max: 16_384,
            threads: 2,
            table_bytes: 16 << 20,
            snapshot_file_bytes: 64 << 20,
            heap_pause_factor: 20,
        }
    }
}

/// The write-back caches of a node take as much memory as this many of the full size.
const FULL_CACHES_MAX: usize = 64;
/// Full memtables of a family at which RocksDB stalls.
pub(super) const MEMTABLES_MAX: i32 = 3;
/// Files of a replica that may wait to be compacted (RocksDB's default).
pub(super) const LEVEL_ZERO_FILES_MAX: i32 = 36;
/// Files of a replica that are compacted together. Each has rows of all tables, so a compaction writes the whole next level
/// anew. With RocksDB's default, 4, that took a fifth of the CPU time of publishes of 1 KiB.
const LEVEL_ZERO_FILES: i32 = 12;
/// Compactions begin a new file at each table. A file of new messages then often overlaps none in the next level, and moves there
/// without being rewritten. The Rust bindings have no setter for this.
const FILE_PER_TABLE: &str = "sst_partitioner_factory={id=SstPartitionerFixedPrefixFactory;length=1}";
/// Indexes hold real keys. A shortened one lies between two rooms, and its block would be measured as garbage in that gap.
const EXACT_INDEX: &str = "block_based_table_factory={index_shortening=kNoShortening}";
/// A batch is sorted, so the memtable searches for a row's place from that of its table's previous row, and not from the top.
const SORTED_INSERTS: &str = "memtable_insert_with_hint_prefix_extractor=rocksdb.FixedPrefix.1";
/// Most new tables are not read soon. Their pages would cost the kernel's time, and displace those that are.
/// Compactions still read through the cache. Otherwise they would open each table again, and a damaged footer would stop the database.
const DIRECT_IO: &str = "use_direct_io_for_flush_and_compaction=true";
/// Tables that one compaction below level 0 should read. RocksDB's default, 25, would not fit into a full disk's reserve.
const COMPACTION_TABLES: u64 = 4;
/// When a view ends, RocksDB would rewrite each table that reached the last level unmerged, only to reset its sequence numbers.
const KEEP_LAST_LEVEL: &str = "bottommost_file_compaction_delay=4294967295";
/// A heap's memtable against that of the rows. It becomes one table, which the scrub of a single value rewrites.
const HEAP_BUFFER_FACTOR_MAX: usize = 3;
/// A heap's tables do not overlap, so any number of them may wait in level 0.
const HEAP_LEVEL_ZERO_FILES_MAX: i32 = 1 << 20;

impl DataOptions {
    /// About as large as the files of level 0 together, because their compaction rewrites this level too. The default is 256 MiB.
    pub(super) fn base_level_bytes(&self) -> u64 {
        2 * self.table_bytes
    }

    /// About the most that one compaction below level 0 writes. A table may have twice its target size.
    pub(super) fn compaction_output_bytes_max(&self) -> u64 {
        (COMPACTION_TABLES + 2) * self.table_bytes
    }

    /// The memtable of a heap. Each flush also makes a file of rows, and compactions rewrite the messages' ids once for every
    /// [`LEVEL_ZERO_FILES`] of those, however small they are. All memtables of one heap still fit into `unflushed_bytes`.
    pub(super) fn heap_buffer_bytes(&self) -> usize {
        let affordable = self.unflushed_bytes / MEMTABLES_MAX as usize;
        affordable.clamp(self.write_buffer_bytes, HEAP_BUFFER_FACTOR_MAX * self.write_buffer_bytes)
    }

    /// The size of each write-back cache on a node with this many replicas.
    pub(super) fn write_cache_bytes_of(&self, replicas: usize) -> usize {
        self.write_cache_bytes * FULL_CACHES_MAX / replicas.max(FULL_CACHES_MAX)
    }

    /// `has_direct_io`: whether flushes and compactions may bypass the page cache.
    pub(super) fn database(&self, has_direct_io: bool) -> Options {
        let mut options = rocks::database_options(self.open_tables_max, self.threads);
        if has_direct_io {
            options = options.get_options_from_string(DIRECT_IO).expect("RocksDB knows these options");
        }
        options.set_wal_recovery_mode(DBRecoveryMode::PointInTime);
        options.set_db_write_buffer_size(self.unflushed_bytes);
        options.set_atomic_flush(true);
        // A scan fetches a heap's values one at a time, so only the kernel can read ahead.
        options.set_advise_random_on_open(false);
        // Only the default family's few rows are in the WAL.
        options.set_max_total_wal_size(4 << 20);
        options
    }

    /// What the families of rows and of heaps have in common.
    fn any_family(&self, cache: &Cache, mut table: BlockBasedOptions) -> Options {
        table.set_block_cache(cache);
        table.set_cache_index_and_filter_blocks(true);
        let mut options = Options::default();
        options.set_block_based_table_factory(&table);
        options.set_compression_type(DBCompressionType::Lz4);
        options.set_write_buffer_size(self.write_buffer_bytes);
        // What an empty memtable takes, and counts for in `unflushed_bytes`. By default it would be an eighth of
        // the write buffer, so that 64 idle replicas alone would reach the bound.
        options.set_arena_block_size(64 << 10);
        options.set_max_write_buffer_number(MEMTABLES_MAX);
        options.set_soft_pending_compaction_bytes_limit(0);
        options.set_target_file_size_base(self.table_bytes);
        options.set_max_compaction_bytes(COMPACTION_TABLES * self.table_bytes);
        options
    }

    /// Options of a heap's family, whose tables RocksDB only moves.
    pub(super) fn heap_family(&self, cache: &Cache, heap: &Heap) -> Options {
        let mut options = self.any_family(cache, BlockBasedOptions::default());
        options.set_write_buffer_size(self.heap_buffer_bytes());
        // A collection rewrites a table at each level that it passes.
        options.set_num_levels(2);
        options.set_level_compaction_dynamic_level_bytes(false);
        options.set_level_zero_slowdown_writes_trigger(HEAP_LEVEL_ZERO_FILES_MAX);
        options.set_level_zero_stop_writes_trigger(HEAP_LEVEL_ZERO_FILES_MAX);
        // RocksDB's estimate counts the whole next level.
        options.set_hard_pending_compaction_bytes_limit(0);
        // With a filter, it would rewrite every table once a month.
        options.set_periodic_compaction_seconds(0);
        options.set_ttl(0);
        let mut options = options
            .get_options_from_string([KEEP_LAST_LEVEL, EXACT_INDEX].join(";"))
            .expect("RocksDB knows these options");
        options.set_compaction_filter_factory(heap.filter.clone());
        options
    }

    /// Options of the families of rows and, so that ingested files are like those written here, of snapshot
    /// files. `cache` is shared by all of them.
    pub(super) fn family(&self, cache: &Cache) -> Options {
        let mut table = BlockBasedOptions::default();
        table.set_pin_l0_filter_and_index_blocks_in_cache(true);
        // Every message asks once for an id that is not there, to find duplicates.
        table.set_bloom_filter(10.0, false);
        table.set_whole_key_filtering(true);
        // The filters of some 20 million ids outgrow the cache. A miss then reads a partition of 4 KiB, and not a file's whole
        // filter of a megabyte. RocksDB partitions filters only along with the index.
        table.set_partition_filters(true);
        table.set_index_type(BlockBasedIndexType::TwoLevelIndexSearch);
        let mut options = self.any_family(cache, table);
        options.set_memtable_whole_key_filtering(true);
        options.set_memtable_prefix_bloom_ratio(0.02);
        options.set_level_zero_file_num_compaction_trigger(LEVEL_ZERO_FILES);
        options.set_max_bytes_for_level_base(self.base_level_bytes());
        // RocksDB's own slowdown would delay all replicas, so `Throttle` takes its place. The full stop remains.
        options.set_level_zero_slowdown_writes_trigger(LEVEL_ZERO_FILES_MAX);
        options.set_level_zero_stop_writes_trigger(LEVEL_ZERO_FILES_MAX);
        options
            .get_options_from_string([FILE_PER_TABLE, EXACT_INDEX, SORTED_INSERTS].join(";"))
            .expect("RocksDB knows these options")
    }
}
