//! What processes use. `None` means that the process has ended, or that the system does not say.

use std::time::Duration;
use std::{fs, io};

use nix::time::{clock_getcpuclockid, clock_gettime};
use nix::unistd::{Pid, SysconfVar, sysconf};

/// The user and system CPU time of all threads of a process.
pub fn cpu_time(pid: u32) -> Option<Duration> {
    let clock = clock_getcpuclockid(Pid::from_raw(pid.try_into().ok()?)).ok()?;
    clock_gettime(clock).ok().map(Duration::from)
}

/// The resident memory of a process.
pub fn resident_bytes(pid: u32) -> Option<u64> {
    // `/proc` may belong to another PID namespace.
    let process = if pid == std::process::id() { "self".to_owned() } else { pid.to_string() };
    // Pages: the whole, then what is resident.
    let statm = fs::read_to_string(format!("/proc/{process}/statm")).ok()?;
    let pages: u64 = statm.split_whitespace().nth(1)?.parse().ok()?;
    let page = sysconf(SysconfVar::PAGE_SIZE).ok()??;
    Some(pages * u64::try_from(page).ok()?)
}

/// The ids of this process's children.
pub fn children() -> Vec<u32> {
    let threads = fs::read_dir("/proc/self/task").into_iter().flatten().flatten();
    let lists: Vec<String> =
        threads.filter_map(|thread| fs::read_to_string(thread.path().join("children")).ok()).collect();
    lists.iter().flat_map(|list| list.split_whitespace()).filter_map(|pid| pid.parse().ok()).collect()
}

/// Counts this process's file descriptors. Blocks for a moment.
pub fn open_files() -> io::Result<u64> {
    const OPEN: &str = "/proc/self/fd";
    // The size is their number since Linux 6.2, and 0 before.
    match fs::metadata(OPEN)?.len() {
        // One of them reads the folder.
        0 => Ok(fs::read_dir(OPEN)?.skip(1).count() as u64),
        count => Ok(count),
    }
}
