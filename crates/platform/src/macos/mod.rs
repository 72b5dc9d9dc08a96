//! macOS, for development.

#![allow(unsafe_code, reason = "nix has no wrappers for these calls")]

mod usage;

use std::ffi::CStr;
use std::fs::File;
use std::os::fd::{AsFd, AsRawFd};
use std::path::{Path, PathBuf};
use std::{env, io, process, ptr};

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, fcntl};
use nix::libc;
use nix::sys::resource::{Resource, getrlimit};

pub use usage::{children, cpu_time, open_files, resident_bytes};

/// From `netinet/tcp.h`; the crate `libc` lacks it.
const TCP_NOTSENT_LOWAT: libc::c_int = 0x201;

/// The documented guarantees that this system does not give, as warnings for the user.
pub fn weaker_guarantees() -> Vec<&'static str> {
    vec![
        "the app sandbox is weaker on macOS: the kernel does not limit a worker's memory, and a worker can reach system \
         services. Run only apps that you trust, and use Linux in production",
    ]
}

/// A path that starts this program, or the one that has replaced its file.
pub fn own_program() -> PathBuf {
    // If its name does not start it either, the caller gets that error.
    env::current_exe().unwrap_or_else(|_| env::args_os().next().unwrap_or_default().into())
}

/// Lets the other threads have the CPU before the calling one. `nice` would slow the whole process down.
pub fn lower_thread_priority() -> io::Result<()> {
    // SAFETY: the call takes and returns plain numbers.
    match unsafe { libc::pthread_set_qos_class_self_np(libc::qos_class_t::QOS_CLASS_UTILITY, 0) } {
        0 => Ok(()),
        error => Err(io::Error::from_raw_os_error(error)),
    }
}

/// The highest limit of open files that this process may set. The hard limit usually claims to be infinite.
pub fn file_limit_max() -> io::Result<u64> {
    let (_, hard) = getrlimit(Resource::RLIMIT_NOFILE)?;
    Ok(hard.min(u32::from_ne_bytes(sysctl(c"kern.maxfilesperproc")?).into()))
}

/// The machine's memory.
pub fn usable_memory_bytes() -> Option<u64> {
    sysctl(c"hw.memsize").ok().map(u64::from_ne_bytes)
}

/// Grows a file to at least `bytes`, and takes their space on the disk. Blocks.
pub fn allocate(file: &File, bytes: u64) -> io::Result<()> {
    let missing = bytes.saturating_sub(file.metadata()?.len());
    if missing == 0 {
        return Ok(());
    }
    let mut request = libc::fstore_t {
        fst_flags: libc::F_ALLOCATEALL,
        fst_posmode: libc::F_PEOFPOSMODE,
        fst_offset: 0,
        fst_length: missing.try_into().map_err(io::Error::other)?,
        fst_bytesalloc: 0,
    };
    fcntl(file, FcntlArg::F_PREALLOCATE(&mut request))?;
    file.set_len(bytes)
}

/// Opens a file for reads that do not fill the kernel's cache. Unlike on Linux, they still use the pages that it has. Blocks.
pub fn open_uncached(path: &Path) -> io::Result<File> {
    let file = File::open(path)?;
    // SAFETY: the call takes and returns plain numbers.
    Errno::result(unsafe { libc::fcntl(file.as_raw_fd(), libc::F_NOCACHE, 1) })?;
    Ok(file)
}

/// Always fails: only Linux writes past the kernel's cache.
pub fn check_direct_io(_probe: &Path) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Makes a TCP socket writable only while it holds fewer unsent bytes than this.
pub fn limit_unsent(socket: &impl AsFd, bytes: u32) -> io::Result<()> {
    let socket = socket.as_fd().as_raw_fd();
    let size = size_of_val(&bytes) as libc::socklen_t;
    // SAFETY: the kernel reads `size` bytes behind the pointer.
    Errno::result(unsafe {
        libc::setsockopt(socket, libc::IPPROTO_TCP, TCP_NOTSENT_LOWAT, (&raw const bytes).cast(), size)
    })?;
    Ok(())
}

/// Returns a check of this process's resident memory that opens no file. Call it often, and exit when it fails.
///
/// `RLIMIT_AS` cannot serve here: a new process has already mapped more than any useful limit.
pub fn limit_memory(bytes: u64) -> io::Result<Option<impl FnMut() -> io::Result<()>>> {
    Ok(Some(move || match resident_bytes(process::id()) {
        Some(used) if used > bytes => Err(io::Error::new(
            io::ErrorKind::OutOfMemory,
            format!("the process uses more than {bytes} bytes"),
        )),
        _ => Ok(()),
    }))
}

/// Reads a kernel variable of `N` bytes.
fn sysctl<const N: usize>(name: &CStr) -> io::Result<[u8; N]> {
    let mut value = [0; N];
    let mut size = N;
    // SAFETY: the name ends with a zero, and the kernel writes at most `size` bytes behind the pointer.
    Errno::result(unsafe {
        libc::sysctlbyname(name.as_ptr(), value.as_mut_ptr().cast(), &raw mut size, ptr::null_mut(), 0)
    })?;
    Ok(value)
}
