//! Linux, on any processor.

mod container;
mod memory;
mod usage;

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::fcntl::{OFlag, PosixFadviseAdvice, posix_fadvise, posix_fallocate};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use socket2::SockRef;

use crate::UNCACHED_ALIGNMENT;
use container::ContainerMemory;
pub use memory::usable_memory_bytes;
pub use usage::{children, cpu_time, open_files, resident_bytes};

/// Added to a thread's niceness. At 10, it gets a tenth of the share of a normal one, so a backup still ends on a busy node.
const NICENESS: i32 = 10;

/// The documented guarantees that this system does not give, as warnings for the user.
pub fn weaker_guarantees() -> Vec<&'static str> {
    Vec::new()
}

/// A path that starts this program, even after its file was replaced.
pub fn own_program() -> PathBuf {
    "/proc/self/exe".into()
}

/// Lets the other threads have the CPU before the calling one. Linux applies `nice` to one thread.
#[allow(unsafe_code, reason = "nix has no wrapper for this call")]
pub fn lower_thread_priority() -> io::Result<()> {
    // SAFETY: the call takes and returns plain numbers.
    Errno::result(unsafe { nix::libc::nice(NICENESS) })?;
    Ok(())
}

/// The highest limit of open files that this process may set.
pub fn file_limit_max() -> io::Result<u64> {
    Ok(getrlimit(Resource::RLIMIT_NOFILE)?.1)
}

/// Grows a file to at least `bytes`, and takes their space on the disk. Blocks.
pub fn allocate(file: &File, bytes: u64) -> io::Result<()> {
    Ok(posix_fallocate(file, 0, i64::try_from(bytes).map_err(io::Error::other)?)?)
}

/// Opens a file for [aligned](crate::UNCACHED_ALIGNMENT) reads from the disk, which neither use nor displace the kernel's cache. On a
/// file system without such reads, it evicts the file from that cache instead. Blocks.
pub fn open_uncached(path: &Path) -> io::Result<File> {
    match File::options().read(true).custom_flags(OFlag::O_DIRECT.bits()).open(path) {
        Err(error) if error.kind() == io::ErrorKind::InvalidInput => {
            let file = File::open(path)?;
            posix_fadvise(&file, 0, 0, PosixFadviseAdvice::POSIX_FADV_DONTNEED)?;
            Ok(file)
        }
        opened => opened,
    }
}

/// Checks that the file system takes writes which bypass the kernel's cache. Creates the file `probe`, and removes it. Blocks.
pub fn check_direct_io(probe: &Path) -> io::Result<()> {
    let buffer = vec![0; 2 * UNCACHED_ALIGNMENT];
    let aligned = &buffer[buffer.as_ptr().align_offset(UNCACHED_ALIGNMENT)..][..UNCACHED_ALIGNMENT];
    File::create(probe)?;
    let file = File::options().write(true).custom_flags(OFlag::O_DIRECT.bits()).open(probe);
    fs::remove_file(probe)?;
    file?.write_all(aligned)
}

/// Makes a TCP socket writable only while it holds fewer unsent bytes than this.
pub fn limit_unsent(socket: &impl AsFd, bytes: u32) -> io::Result<()> {
    SockRef::from(socket).set_tcp_notsent_lowat(bytes)
}

/// Limits this process's address space, and makes it the kernel's first victim when memory runs out.
///
/// Where that would not protect the parent, it returns a check that opens no file. Call it often, and exit when it fails.
pub fn limit_memory(bytes: u64) -> io::Result<Option<impl FnMut() -> io::Result<()>>> {
    setrlimit(Resource::RLIMIT_AS, bytes, bytes)?;
    fs::write("/proc/self/oom_score_adj", "1000")?;
    let container = ContainerMemory::open(Path::new("/sys/fs/cgroup"))?;
    Ok(container.map(|mut container| move || container.check()))
}
