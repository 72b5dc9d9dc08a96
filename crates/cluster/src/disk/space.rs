//! Refuses writes before the disk is full, so that Raft itself always has space.
//!
//! A write that finds no space is retried for a while, and then stops the node. To avoid that, an owner with less free
//! space than a reserve refuses writes. Reads go on, and it offers its shards to replicas that have space (`failover::offers`).
//! The reserve is for elections, and for appends of leaders on other nodes. When space returns, writes are accepted
//! again.
//!
//! The Raft logs take only a part of the disk. While it is full they are cut further, and what makes room is still
//! written: deleted rooms and expired messages.
//!
//! A disk that fills up suddenly leaves no reserve. Then the [`ballast`](super::ballast) is deleted. When half of its space is used
//! too, appends of leaders on other nodes are refused, as if this node were not reached. They are sent again later.
//!
//! Files that this process may still open ([`files`](super::files)) are treated like free space: without any, RocksDB cannot write,
//! and accepts no writes until the process restarts.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use roomkeeper_consensus::{Consensus, LogRoom};
use roomkeeper_datadir::DataDir;
use roomkeeper_detector::Pings;
use roomkeeper_net::shared_tick;
use roomkeeper_platform::DiskSpace;
use roomkeeper_storage::{Ballast, StorageBudget, open_files};
use roomkeeper_telemetry::{Event, EventKind, Events};
use roomkeeper_types::NodeId;
use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;

use crate::config::Tuning;

/// How often the disk is asked when it is close to a reserve, and how often otherwise.
const INTERVAL: Duration = Duration::from_millis(100);
const ROOMY_INTERVAL: Duration = Duration::from_secs(1);
/// More bytes and files than a node uses up within the longer interval.
const ROOMY_BYTES: u64 = 2 << 30;
const ROOMY_FILES: u64 = 1_024;
/// Before Linux 6.2 and on macOS, counting the open files lists them all. The next count waits this many times as long as the last one took.
const COUNT_PAUSE_FACTOR: u32 = 200;
const COUNT_PAUSE_MAX: Duration = Duration::from_secs(2);
/// The reserve is this part of the disk, or more where the configuration says so.
const PART: u64 = 100;
/// The ballast is at most this part of the disk.
const BALLAST_PART: u64 = 8;

/// All Raft logs of the node take at most this part of the disk, and this many bytes.
const LOG_PART: u64 = 8;
const LOG_BYTES_MAX: u64 = 4 << 30;
/// While the disk is full, they take at most this part of that.
const SHORT_LOG_PART: u64 = 8;

/// Writes stop below `reserve` and start again at `resume`. The gap prevents flapping.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Watermarks {
    reserve: u64,
    resume: u64,
}

impl Watermarks {
    /// With a gap of a quarter of the reserve.
    pub(crate) fn new(reserve: u64) -> Self {
        Self { reserve, resume: reserve.saturating_add(reserve / 4) }
    }

    /// For a disk of `total` bytes. A full node flushes its Raft logs, which deletes their write-ahead file. At the next write, however
    /// small, RocksDB preallocates 1.1 write buffers for a new one, so the gap must be wider than that.
    fn of_disk(reserve: u64, total: u64, write_buffer: u64) -> Self {
        let gap = (write_buffer * 3 / 2).min(total / 4).max(reserve / 4);
        Self { reserve, resume: reserve.saturating_add(gap) }
    }
}

/// The data directory's file system, in bytes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct DiskUsage {
    /// Used or free for this process.
    pub size: u64,
    /// Free for this process. The space of a deleted ballast file does not count.
    pub free: u64,
    /// Writes are refused when less is free.
    pub reserve: u64,
}

/// Whether there is room for more writes.
#[derive(Debug, Default)]
pub(crate) struct Space {
    /// The disk has less than its reserve.
    full: AtomicBool,
    /// This process may open fewer files than its reserve.
    few_files: AtomicBool,
    starved: AtomicBool,
    usage: Mutex<DiskUsage>,
    /// Woken when there is no room any more.
    pub(crate) filled: Notify,
    /// A caller that waits for deleted rows to be compacted, and is told whether all were.
    pub(crate) awaiting_reclaim: Mutex<Option<oneshot::Sender<bool>>>,
}

impl Space {
    /// New writes are refused.
    pub(crate) fn is_full(&self) -> bool {
        self.full.load(Ordering::Acquire) || self.few_files.load(Ordering::Acquire)
    }

    /// Why new writes are refused, in words, if they are.
    pub(crate) fn warning(&self) -> Option<String> {
        let full = "its disk is full, so it refuses writes: enlarge the disk, or find rooms with `roomkeeper room largest` \
            and remove their messages for good with `room set --retain-messages` or `room delete`";
        let files =
            "it may open too few files, so it refuses writes: raise its limit (ulimit -n, LimitNOFILE)";
        match (self.full.load(Ordering::Acquire), self.few_files.load(Ordering::Acquire)) {
            (true, _) => Some(full.to_owned()),
            (false, true) => Some(files.to_owned()),
            (false, false) => None,
        }
    }

    /// The last measurement.
    pub(crate) fn usage(&self) -> DiskUsage {
        *self.usage.lock()
    }

    /// Not even entries of leaders elsewhere have room.
    pub(crate) fn is_starved(&self) -> bool {
        self.starved.load(Ordering::Acquire)
    }

    /// Whether bytes are short, as opposed to file descriptors.
    pub(crate) fn is_below_reserve(&self) -> bool {
        self.full.load(Ordering::Acquire)
    }

    /// Updates the number of free bytes. Returns whether that changes anything.
    pub(crate) fn observe(&self, free: u64, marks: Watermarks) -> bool {
        self.observe_reserve(&self.full, free, marks)
    }

    fn observe_reserve(&self, short: &AtomicBool, free: u64, marks: Watermarks) -> bool {
        let was_short = short.load(Ordering::Acquire);
        let is_short = free < if was_short { marks.resume } else { marks.reserve };
        short.store(is_short, Ordering::Release);
        if is_short && !was_short {
            self.filled.notify_one();
        }
        is_short != was_short
    }
}

/// The reserve of a disk with `total` bytes.
pub(crate) fn reserve_of(tuning: &Tuning, total: u64) -> u64 {
    tuning.disk_reserve.max(total / PART)
}

/// Bytes that are free for this process, and bytes of the whole file system. Blocks.
pub(crate) fn free_and_total(path: &Path) -> io::Result<(u64, u64)> {
    let space = DiskSpace::of(path)?;
    Ok((space.available, space.total))
}

/// Like [`free_and_total`], but the total leaves out free blocks that are reserved for root, as the percentage of `df` does.
pub(crate) fn free_and_usable(path: &Path) -> io::Result<(u64, u64)> {
    let space = DiskSpace::of(path)?;
    Ok((space.available, space.total.saturating_sub(space.reserved)))
}

/// Checks how full the disk is, and tells operators.
pub(crate) struct SpaceWatch {
    pub(crate) me: NodeId,
    pub(crate) dir: Arc<DataDir>,
    pub(crate) space: Arc<Space>,
    pub(crate) pings: Pings,
    pub(crate) events: Arc<Events>,
    pub(crate) tuning: Arc<Tuning>,
    pub(crate) consensus: Consensus,
}

/// Watches the disk until the node stops.
pub(crate) async fn watch_space(watch: SpaceWatch) {
    let watch = Arc::new(watch);
    let mut files: Option<FileCount> = None;
    loop {
        let looking = watch.clone();
        let observe = move || {
            let files = FileCount::refreshed(files)?;
            looking.observe(files.left).map(|()| files)
        };
        match tokio::task::spawn_blocking(observe).await {
            Ok(Ok(counted)) => files = Some(counted),
            Ok(Err(error)) => tracing::warn!(%error, "cannot tell how much of the disk is free"),
            Err(error) => tracing::error!(%error, "the disk check failed"),
        }
        let DiskUsage { free, reserve, .. } = watch.space.usage();
        let is_roomy = free.saturating_sub(reserve) >= ROOMY_BYTES
            && files.is_some_and(|files| files.left >= ROOMY_FILES);
        shared_tick(if is_roomy { ROOMY_INTERVAL } else { INTERVAL }).await;
    }
}

/// How many more files this process may open.
#[derive(Clone, Copy)]
struct FileCount {
    left: u64,
    expires: Instant,
}

impl FileCount {
    /// Counts again, unless the last count is recent enough. Blocks.
    fn refreshed(last: Option<Self>) -> io::Result<Self> {
        let began = Instant::now();
        if let Some(recent) = last.filter(|last| began < last.expires) {
            return Ok(recent);
        }
        let left = open_files::left()?;
        Ok(Self { left, expires: began + COUNT_PAUSE_MAX.min(began.elapsed() * COUNT_PAUSE_FACTOR) })
    }
}

impl SpaceWatch {
    /// Blocks.
    fn observe(&self, left_files: u64) -> io::Result<()> {
        if self.space.observe_reserve(&self.space.few_files, left_files, Watermarks::new(open_files::RESERVE))
        {
            self.tell_files(left_files);
        }
        let path = self.dir.path();
        let DiskSpace { available: free, reserved, total } = DiskSpace::of(path)?;
        let reserve = reserve_of(&self.tuning, total);
        let write_buffer = self.dir.log.memtable_bytes();
        let ballast_bytes = StorageBudget::ballast_bytes(self.tuning.disk_ballast, write_buffer);
        let ballast = Ballast::new(self.dir.ballast(), ballast_bytes.min(total / BALLAST_PART));
        let there = ballast.is_there();
        // Without the ballast its room is not to be written to.
        let left = if there { free } else { free.saturating_sub(ballast.bytes()) };
        *self.space.usage.lock() = DiskUsage { size: total.saturating_sub(reserved), free: left, reserve };
        let marks = Watermarks::of_disk(reserve, total, write_buffer);
        if self.space.observe(left, marks) {
            self.tell(left, marks);
        }
        self.pings.set_full(self.space.is_full());
        let full = self.space.full.load(Ordering::Acquire);
        let logs = LOG_BYTES_MAX.min(total / LOG_PART) / if full { SHORT_LOG_PART } else { 1 };
        self.consensus.set_log_room(LogRoom {
            bytes: logs,
            is_short: full,
            spare: left.saturating_sub(reserve),
        });
        let starved = full && !there && free < ballast.bytes() / 2;
        self.space.starved.store(starved || left_files < open_files::RESERVE / 2, Ordering::Release);
        if full {
            return ballast.drop_it();
        }
        if there || left < reserve { Ok(()) } else { ballast.make() }
    }

    fn tell(&self, free: u64, marks: Watermarks) {
        let free = free >> 20;
        let reserve = marks.reserve >> 20;
        let resume = marks.resume >> 20;
        let reason = match self.space.full.load(Ordering::Acquire) {
            true => format!(
                "the disk is full: {free} MiB are free, writes are refused below {reserve} and resume at {resume}"
            ),
            false => format!("the disk has room again: {free} MiB are free"),
        };
        tracing::error!(free_mib = free, reserve_mib = reserve, "space on the disk");
        self.events.record(Event { from: Some(self.me), ..Event::new(EventKind::Disk, reason) });
    }

    fn tell_files(&self, left: u64) {
        let reserve = open_files::RESERVE;
        let reason = match self.space.few_files.load(Ordering::Acquire) {
            true => format!(
                "this process may open only {left} more files, writes are refused below {reserve}: raise its limit \
                 (ulimit -n, LimitNOFILE)"
            ),
            false => format!("this process may open {left} more files again"),
        };
        tracing::error!(left, reserve, "files that this process may open");
        self.events.record(Event { from: Some(self.me), ..Event::new(EventKind::Disk, reason) });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn space_below_the_reserve_is_full_until_a_quarter_more_is_free() {
        let space = Space::default();
        let seen: Vec<(bool, bool)> = [100, 99, 100, 124, 125, 100]
            .into_iter()
            .map(|free| (space.observe(free, Watermarks::new(100)), space.is_full()))
            .collect();
        let expected =
            [(false, false), (true, true), (false, true), (false, true), (true, false), (false, false)];
        assert_eq!(seen, expected);
    }

    #[test]
    fn deleting_a_preallocated_log_file_does_not_end_a_full_disk() {
        let reserve = Tuning::default().disk_reserve;
        let write_buffer = roomkeeper_storage::LogOptions::default().write_buffer_bytes as u64;
        let marks = Watermarks::of_disk(reserve, 256 << 20, write_buffer);
        let preallocated = write_buffer * 11 / 10;
        let space = Space::default();
        assert!(space.observe(reserve - 1, marks));
        assert!(!space.observe(reserve - 1 + preallocated, marks));
        assert!(space.observe(marks.resume, marks));
        assert!(!space.observe(marks.resume - preallocated, marks));
    }

    #[test]
    fn few_files_count_as_no_room_whatever_the_disk_has() {
        let space = Space::default();
        assert!(space.observe_reserve(&space.few_files, 63, Watermarks::new(64)));
        assert!(!space.observe(1_000, Watermarks::new(100)), "the disk was never full");
        assert!(space.is_full());
        assert!(space.observe_reserve(&space.few_files, 80, Watermarks::new(64)));
        assert!(!space.is_full());
    }

    #[test]
    fn free_space_is_part_of_the_whole() {
        let (free, total) = free_and_total(Path::new(".")).unwrap();
        assert!(free <= total && total > 0);
    }
}
