//! What differs between Linux, where nodes run in production, and macOS, where developers run `dev` and the command line.
//! [`text`] reads the files that people write, on those systems or on Windows.
//!
//! The modules `linux` and `macos` export the same names. Other crates use only calls that both systems have;
//! `tools/check-targets.sh` type-checks that.

#[cfg(feature = "server")]
mod disk;
#[cfg(all(feature = "server", target_os = "linux"))]
mod linux;
#[cfg(all(feature = "server", target_os = "macos"))]
mod macos;
mod send_queue;
pub mod text;

#[cfg(all(feature = "server", not(any(target_os = "linux", target_os = "macos"))))]
compile_error!("Roomkeeper's server needs Linux or macOS");

#[cfg(feature = "server")]
pub use disk::{DiskSpace, UNCACHED_ALIGNMENT};
#[cfg(all(feature = "server", target_os = "linux"))]
pub use linux::*;
#[cfg(all(feature = "server", target_os = "macos"))]
pub use macos::*;
pub use send_queue::unacknowledged_bytes;

#[cfg(all(test, feature = "server"))]
mod tests;
