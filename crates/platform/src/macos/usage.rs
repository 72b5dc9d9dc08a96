//! What processes use. `None` means that the process has ended, or that the system does not say.

use std::mem::MaybeUninit;
use std::time::Duration;
use std::{fs, io};

use nix::libc::{self, c_int};
use nix::unistd::getpid;

/// Far more than a node has workers.
const CHILDREN_MAX: usize = 1_024;

/// The user and system CPU time of all threads of a process.
#[allow(
    deprecated,
    reason = "libc points to another crate for the time base, which is all we would use of it"
)]
pub fn cpu_time(pid: u32) -> Option<Duration> {
    let task = task_info(pid)?;
    // A tick is a nanosecond on Intel's processors, but not on Apple's.
    let mut tick = libc::mach_timebase_info { numer: 0, denom: 0 };
    // SAFETY: the call fills the struct behind the pointer.
    if unsafe { libc::mach_timebase_info(&raw mut tick) } != libc::KERN_SUCCESS {
        return None;
    }
    let ticks = task.pti_total_user + task.pti_total_system;
    Duration::from_nanos(ticks).checked_mul(tick.numer)?.checked_div(tick.denom)
}

/// The resident memory of a process.
pub fn resident_bytes(pid: u32) -> Option<u64> {
    task_info(pid).map(|task| task.pti_resident_size)
}

/// The ids of this process's children.
pub fn children() -> Vec<u32> {
    let mut pids = [0_u32; CHILDREN_MAX];
    let size = size_of_val(&pids) as c_int;
    // SAFETY: the kernel writes at most `size` bytes behind the pointer.
    let count = unsafe { libc::proc_listchildpids(getpid().as_raw(), pids.as_mut_ptr().cast(), size) };
    pids.into_iter().take(count.try_into().unwrap_or(0)).collect()
}

/// Counts this process's file descriptors. Blocks for a moment.
pub fn open_files() -> io::Result<u64> {
    // One of them reads the folder.
    Ok(fs::read_dir("/dev/fd")?.skip(1).count() as u64)
}

fn task_info(pid: u32) -> Option<libc::proc_taskinfo> {
    let pid = pid.try_into().ok()?;
    let mut task = MaybeUninit::<libc::proc_taskinfo>::uninit();
    let size = size_of_val(&task) as c_int;
    // SAFETY: the kernel writes at most `size` bytes behind the pointer, and the struct is read only if it wrote them all.
    unsafe {
        let written = libc::proc_pidinfo(pid, libc::PROC_PIDTASKINFO, 0, task.as_mut_ptr().cast(), size);
        (written == size).then(|| task.assume_init())
    }
}
