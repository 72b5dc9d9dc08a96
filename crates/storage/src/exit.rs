//! Makes a process that exits wait until its databases are closed.
//!
//! RocksDB aborts the process when one thread closes a database while another one runs the destructors of RocksDB's
//! static mutexes. Threads that nothing joins, such as the disk threads, may hold the last handle of a database.

use std::io::Write;
use std::sync::Once;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};

/// How long a process that exits waits for its databases.
const CLOSE_MAX: Duration = Duration::from_secs(5);

/// Databases that this process has open.
static OPEN: Mutex<usize> = Mutex::new(0);
static CLOSED: Condvar = Condvar::new();

/// Counts a database as open until it is dropped.
pub(crate) struct Open;

impl Open {
    pub(crate) fn new() -> Self {
        *OPEN.lock() += 1;
        Self
    }
}

impl Drop for Open {
    fn drop(&mut self) {
        *OPEN.lock() -= 1;
        CLOSED.notify_all();
    }
}

/// Registers the exit handler, once. Call this after opening a database: handlers and destructors run in the reverse
/// order of their registration, and opening a database creates RocksDB's statics.
#[allow(unsafe_code, reason = "nix has no wrapper for this call")]
pub(crate) fn wait_at_exit() {
    static REGISTERED: Once = Once::new();
    REGISTERED.call_once(|| {
        // SAFETY: the handler uses only statics without destructors, and neither unwinds nor calls `exit`.
        if unsafe { nix::libc::atexit(wait_until_closed) } != 0 {
            tracing::warn!("cannot register the exit handler that waits for the databases");
        }
    });
}

extern "C" fn wait_until_closed() {
    if CLOSED.wait_while_for(&mut OPEN.lock(), |open| *open > 0, CLOSE_MAX).timed_out() {
        // `eprintln!` would panic if the stream is closed, and there is no other place to report that.
        drop(writeln!(std::io::stderr(), "the databases did not close within {CLOSE_MAX:?}"));
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;
    use std::process::Command;

    use super::CLOSED;
    use crate::DataStore;

    /// Set in the child, which is this test run again: the folder of its database.
    const FOLDER: &str = "ROOMKEEPER_STORAGE_EXIT_CHILD";

    #[test]
    fn exit_waits_for_a_database_that_another_thread_holds() {
        if let Some(folder) = std::env::var_os(FOLDER).map(PathBuf::from) {
            let store = DataStore::open(&folder.join("data")).unwrap();
            std::thread::spawn(move || {
                // True once the exit handler waits.
                while !CLOSED.notify_one() {
                    std::thread::yield_now();
                }
                std::fs::write(folder.join("closing"), "").unwrap();
                drop(store);
            });
            return;
        }
        let folder = tempfile::tempdir().unwrap();
        let child = Command::new(std::env::current_exe().unwrap())
            .args(["--exact", "exit::tests::exit_waits_for_a_database_that_another_thread_holds"])
            .env(FOLDER, folder.path())
            .output()
            .unwrap();
        assert!(child.status.success() && folder.path().join("closing").exists(), "{child:?}");
    }
}
