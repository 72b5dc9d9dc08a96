//! Sizes the databases for the memory, the cores and the disk that the process may use.

use std::io;
use std::num::NonZero;
use std::path::Path;

use roomkeeper_platform::DiskSpace;

use crate::{DataOptions, LogOptions};

/// The databases get this part of the memory. The rest is for connections, apps and the kernel's page cache.
const MEMORY_PART: u64 = 4;
/// More threads would mostly wait for the disk.
const DERIVED_THREADS_MAX: usize = 16;
/// The largest memtable of the log. At a checkpoint, each of 32 equally busy shards then has 3 MiB to flush and purge.
const MEMTABLE_BYTES_MAX: usize = 128 << 20;
/// It exceeds its default only up to this part of the disk, so that the reserve, a hundredth, holds two.
const MEMTABLE_DISK_PART: u64 = 200;
/// A memtable exceeds its default only up to this part of the free space, because a larger write-ahead file and ballast must fit.
const MEMTABLE_FREE_PART: u64 = 16;

/// What a node's two databases may use together.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StorageBudget {
    /// For caches and memtables.
    pub memory_bytes: u64,
    /// A quarter of them, and at least one, flush. The others compact.
    pub threads: usize,
}

impl StorageBudget {
    /// The smallest budget that works.
    pub const MIN: Self = Self { memory_bytes: 64 << 20, threads: 2 };

    /// The budget of each of `nodes` that share this process's memory and cores, within its cgroup's limits.
    #[must_use]
    pub fn of_machine(nodes: usize) -> Self {
        let memory = roomkeeper_platform::usable_memory_bytes();
        // This honours the affinity mask and the cgroup's quota.
        let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
        Self::derive(memory.unwrap_or(0) / nodes as u64, cores / nodes)
    }

    /// Lowers the memory so that the memtables do not grow, nor the ballast and the write-ahead files with them. For nodes that share a disk.
    #[must_use]
    pub fn with_default_memtables(self) -> Self {
        let memory_bytes_max = 8 * LogOptions::default().write_buffer_bytes as u64;
        Self { memory_bytes: self.memory_bytes.min(memory_bytes_max), ..self }
    }

    fn derive(memory_bytes: u64, cores: usize) -> Self {
        Self {
            memory_bytes: (memory_bytes / MEMORY_PART).max(Self::MIN.memory_bytes),
            threads: cores.clamp(Self::MIN.threads, DERIVED_THREADS_MAX),
        }
    }

    /// The sizes of both databases of a node whose data is in `dir`. Blocks.
    ///
    /// # Errors
    /// The disk cannot be measured.
    pub fn options(self, dir: &Path) -> io::Result<(LogOptions, DataOptions)> {
        let log = self.log_options(DiskSpace::of(dir)?);
        let data = self.data_options(&log);
        Ok((log, data))
    }

    /// The size of the ballast beside a log with this memtable. `configured` suits the default memtables, and 0 stays 0.
    #[must_use]
    pub fn ballast_bytes(configured: u64, log_memtable_bytes: u64) -> u64 {
        let growth = log_memtable_bytes.saturating_sub(LogOptions::default().write_buffer_bytes as u64);
        // For a new write-ahead file, a flush of the log, and a flush of the rows.
        if configured == 0 { 0 } else { configured.saturating_add(3 * growth) }
    }

    fn log_options(self, disk: DiskSpace) -> LogOptions {
        let default = LogOptions::default();
        let affordable = (disk.total / MEMTABLE_DISK_PART).min(disk.available / MEMTABLE_FREE_PART);
        let affordable = usize::try_from(affordable).unwrap_or(usize::MAX);
        let memtable_bytes_max = affordable.clamp(default.write_buffer_bytes, MEMTABLE_BYTES_MAX);
        LogOptions {
            cache_bytes: self.part(8).min(default.cache_bytes),
            write_buffer_bytes: self.part(8).min(memtable_bytes_max),
            threads: self.threads,
            ..default
        }
    }

    /// The block cache gets all remaining memory. The memtables hold as much as the log's, so that rows can wait for the next
    /// checkpoint. They grow no further: a full disk must flush them into the ballast's space, and a crash replays them.
    fn data_options(self, log: &LogOptions) -> DataOptions {
        let default = DataOptions::default();
        let unflushed_bytes = self.part(4).min(default.unflushed_bytes.max(log.write_buffer_bytes));
        // One of the log's memtables fills while another is flushed.
        let block_cache_bytes = self.part(1) - unflushed_bytes - log.cache_bytes - 2 * log.write_buffer_bytes;
        DataOptions { block_cache_bytes, unflushed_bytes, threads: self.threads, ..default }
    }

    fn part(self, divisor: usize) -> usize {
        usize::try_from(self.memory_bytes).unwrap_or(usize::MAX) / divisor
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn disk(total_gib: u64, available_gib: u64) -> DiskSpace {
        DiskSpace { available: available_gib << 30, reserved: 0, total: total_gib << 30 }
    }

    #[test]
    fn cache_memtables_and_threads_grow_with_the_machine() {
        let sizes = |memory_mib: u64, cores| {
            let budget = StorageBudget::derive(memory_mib << 20, cores);
            let log = budget.log_options(disk(100, 50));
            let data = budget.data_options(&log);
            let bytes = [data.block_cache_bytes, data.unflushed_bytes, log.write_buffer_bytes];
            (bytes.map(|bytes| bytes >> 20), data.threads)
        };
        assert_eq!(sizes(128, 1), ([24, 16, 8], 2));
        assert_eq!(sizes(2_048, 2), ([256, 64, 64], 2));
        assert_eq!(sizes(4_096, 4), ([576, 128, 128], 4));
        assert_eq!(sizes(65_536, 64), ([15_936, 128, 128], 16));
    }

    #[test]
    fn memtables_stay_small_on_a_small_or_nearly_full_disk() {
        let budget = StorageBudget::derive(64 << 30, 2);
        let memtables = [disk(4, 4), disk(100, 0), disk(100, 1), disk(25, 2)].map(|disk| {
            let log = budget.log_options(disk);
            (log.write_buffer_bytes >> 20, budget.data_options(&log).unflushed_bytes >> 20)
        });
        assert_eq!(memtables, [(32, 64), (32, 64), (64, 64), (128, 128)]);
    }

    #[test]
    fn budget_for_a_shared_disk_keeps_the_default_memtables() {
        let budget = StorageBudget::derive(64 << 30, 2).with_default_memtables();
        let log = budget.log_options(disk(100, 50));
        assert_eq!((log.write_buffer_bytes >> 20, budget.data_options(&log).unflushed_bytes >> 20), (32, 64));
    }

    #[test]
    fn ballast_grows_with_the_memtables_unless_there_is_none() {
        let ballast = |memtable_mib: u64| StorageBudget::ballast_bytes(128 << 20, memtable_mib << 20) >> 20;
        assert_eq!([8, 32, 64, 128].map(ballast), [128, 128, 224, 416]);
        assert_eq!(StorageBudget::ballast_bytes(0, 128 << 20), 0);
    }
}
