//! Sizes the databases for the memory and the cores that the process may use.

use std::num::NonZero;

use crate::{DataOptions, LogOptions};

/// The databases get this part of the memory. The rest is for connections, apps and the kernel's page cache.
const MEMORY_PART: u64 = 4;
/// More threads would mostly wait for the disk.
const DERIVED_THREADS_MAX: usize = 16;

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

    fn derive(memory_bytes: u64, cores: usize) -> Self {
        Self {
            memory_bytes: (memory_bytes / MEMORY_PART).max(Self::MIN.memory_bytes),
            threads: cores.clamp(Self::MIN.threads, DERIVED_THREADS_MAX),
        }
    }

    /// The sizes of the log database.
    #[must_use]
    pub fn log_options(self) -> LogOptions {
        let most = LogOptions::default();
        LogOptions {
            cache_bytes: self.part(8).min(most.cache_bytes),
            write_buffer_bytes: self.part(8).min(most.write_buffer_bytes),
            threads: self.threads,
            ..most
        }
    }

    /// The sizes of the data database, whose block cache gets all remaining memory. Memtables only shrink with the budget: a full
    /// disk must flush them into the ballast's space, and a crash replays them.
    #[must_use]
    pub fn data_options(self) -> DataOptions {
        let log = self.log_options();
        let most = DataOptions::default();
        let unflushed_bytes = self.part(4).min(most.unflushed_bytes);
        // One of the log's memtables fills while another is flushed.
        let block_cache_bytes = self.part(1) - unflushed_bytes - log.cache_bytes - 2 * log.write_buffer_bytes;
        DataOptions { block_cache_bytes, unflushed_bytes, threads: self.threads, ..most }
    }

    fn part(self, divisor: usize) -> usize {
        usize::try_from(self.memory_bytes).unwrap_or(usize::MAX) / divisor
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cache_and_threads_grow_with_the_machine() {
        let sizes = |memory_mib: u64, cores| {
            let data = StorageBudget::derive(memory_mib << 20, cores).data_options();
            (data.block_cache_bytes >> 20, data.unflushed_bytes >> 20, data.threads)
        };
        assert_eq!(sizes(128, 1), (24, 16, 2));
        assert_eq!(sizes(4_096, 4), (832, 64, 4));
        assert_eq!(sizes(65_536, 64), (16_192, 64, 16));
    }
}
