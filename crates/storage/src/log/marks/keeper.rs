//! Writes the log marks at once, and syncs them in the background.
//!
//! After an error nothing more is written, and every later call fails: what the disk holds is unknown.

use std::fs::{File, OpenOptions};
use std::io::{self, Read};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};

use crate::Error;
use crate::mark_table::Table;

/// Where marks are written to. A trait so that tests can let it fail, or cut its power.
pub(in crate::log) trait MarkDisk: Send + Sync + 'static {
    /// Writes bytes at an offset, growing the file if need be. They survive a kill, but not a power cut.
    fn write(&self, at: u64, bytes: &[u8]) -> io::Result<()>;

    /// Returns when all earlier writes are on disk.
    fn sync(&self) -> io::Result<()>;
}

/// The file of marks.
pub(in crate::log) struct MarkFile(File);

impl MarkFile {
    /// Opens or creates it, and reads what is in it.
    pub(in crate::log) fn open(path: &Path) -> io::Result<(Self, Vec<u8>)> {
        let mut file = OpenOptions::new().read(true).write(true).create(true).truncate(false).open(path)?;
        // A killed process may have lowered a mark only in the page cache.
        file.sync_data()?;
        if let Some(folder) = path.parent() {
            File::open(folder)?.sync_all()?;
        }
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes)?;
        Ok((Self(file), bytes))
    }
}

impl MarkDisk for MarkFile {
    fn write(&self, at: u64, bytes: &[u8]) -> io::Result<()> {
        self.0.write_all_at(bytes, at)
    }

    fn sync(&self) -> io::Result<()> {
        self.0.sync_data()
    }
}

/// The table, its file, and the thread that syncs the file.
pub(super) struct Keeper {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

struct Shared {
    disk: Box<dyn MarkDisk>,
    state: Mutex<State>,
    /// Wakes the thread for the first write after a sync, and for closing.
    wanted: Condvar,
    /// Held during a sync. The kernel reports an error to only one of two concurrent syncs.
    syncing: Mutex<()>,
}

struct State {
    table: Table,
    has_unsynced_writes: bool,
    failed: Option<Error>,
    is_closing: bool,
}

impl Keeper {
    /// The thread begins a sync `sync_delay` after the first write that needs one.
    pub(super) fn start(disk: impl MarkDisk, table: Table, sync_delay: Duration) -> io::Result<Self> {
        let state = Mutex::new(State { table, has_unsynced_writes: false, failed: None, is_closing: false });
        let shared =
            Arc::new(Shared { disk: Box::new(disk), state, wanted: Condvar::new(), syncing: Mutex::new(()) });
        let thread = std::thread::Builder::new().name("raft-log-marks".to_owned()).spawn({
            let shared = Arc::clone(&shared);
            move || shared.sync_until_closed(sync_delay)
        })?;
        Ok(Self { shared, thread: Some(thread) })
    }

    /// Looks at the table or changes it.
    pub(super) fn with<T>(&self, look: impl FnOnce(&mut Table) -> T) -> T {
        look(&mut self.shared.state.lock().table)
    }

    /// Writes the table's changes to the file, without a sync.
    pub(super) fn write(&self) -> Result<(), Error> {
        let mut state = self.shared.state.lock();
        state.check()?;
        let Some((at, bytes)) = state.table.take_dirty() else { return Ok(()) };
        self.shared.disk.write(at, &bytes).map_err(|error| state.fail(error))?;
        if !std::mem::replace(&mut state.has_unsynced_writes, true) {
            self.shared.wanted.notify_one();
        }
        Ok(())
    }

    /// Writes the table's changes, and returns when they are on disk.
    pub(super) fn write_and_sync(&self) -> Result<(), Error> {
        self.write()?;
        self.shared.sync()
    }
}

impl Drop for Keeper {
    /// What was written is synced first.
    fn drop(&mut self) {
        self.shared.state.lock().is_closing = true;
        self.shared.wanted.notify_one();
        if let Some(thread) = self.thread.take()
            && thread.join().is_err()
        {
            tracing::error!("the log mark thread panicked");
        }
    }
}

impl Shared {
    fn sync_until_closed(&self, delay: Duration) {
        loop {
            let mut state = self.state.lock();
            self.wanted.wait_while(&mut state, |state| !state.has_unsynced_writes && !state.is_closing);
            self.wanted.wait_while_for(&mut state, |state| !state.is_closing, delay);
            let is_closing = state.is_closing;
            drop(state);
            // The writer's next call reports the error.
            if self.sync().is_err() || is_closing {
                return;
            }
        }
    }

    fn sync(&self) -> Result<(), Error> {
        let _alone = self.syncing.lock();
        let mut state = self.state.lock();
        state.check()?;
        if !std::mem::take(&mut state.has_unsynced_writes) {
            return Ok(());
        }
        drop(state);
        self.disk.sync().map_err(|error| self.state.lock().fail(error))
    }
}

impl State {
    fn check(&self) -> Result<(), Error> {
        self.failed.clone().map_or(Ok(()), Err)
    }

    fn fail(&mut self, error: io::Error) -> Error {
        tracing::error!(%error, "cannot write the log marks");
        self.failed.insert(Error::io("writing the log marks")(error)).clone()
    }
}
