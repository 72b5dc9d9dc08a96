//! The length of a socket's send queue.

#![allow(unsafe_code, reason = "no crate wraps these calls")]

use std::io;
use std::os::fd::RawFd;

use nix::errno::Errno;
use nix::libc::{self, c_int};

/// Bytes written to a TCP socket that the other end has not acknowledged.
pub fn unacknowledged_bytes(socket: RawFd) -> io::Result<u64> {
    let mut bytes: c_int = 0;
    // SAFETY: the kernel writes one int behind the pointer (tcp(7), SIOCOUTQ).
    #[cfg(not(target_vendor = "apple"))]
    let result = unsafe { libc::ioctl(socket, libc::TIOCOUTQ as _, &raw mut bytes) };
    // SAFETY: the kernel writes at most `size` bytes behind the pointer.
    #[cfg(target_vendor = "apple")]
    let result = unsafe {
        let mut size = size_of::<c_int>() as libc::socklen_t;
        libc::getsockopt(socket, libc::SOL_SOCKET, libc::SO_NWRITE, (&raw mut bytes).cast(), &raw mut size)
    };
    Errno::result(result)?;
    u64::try_from(bytes).map_err(io::Error::other)
}
