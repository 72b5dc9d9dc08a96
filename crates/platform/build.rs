//! Refuses to build a node whose syncs would not reach the drive.

use std::env;

/// On macOS, `fsync` leaves data in the drive's cache. Rust's `sync_all` and `sync_data` flush it; RocksDB does only with this flag.
const FULL_SYNC: &str = "-DHAVE_FULLFSYNC";

fn main() {
    println!("cargo::rerun-if-env-changed=CXXFLAGS");
    let is_node = env::var_os("CARGO_FEATURE_SERVER").is_some();
    let is_macos = env::var("CARGO_CFG_TARGET_OS").is_ok_and(|system| system == "macos");
    if is_node && is_macos && !env::var("CXXFLAGS").is_ok_and(|flags| flags.contains(FULL_SYNC)) {
        println!(
            "cargo::error=build with CXXFLAGS={FULL_SYNC}, or a power failure could lose acknowledged messages"
        );
    }
}
