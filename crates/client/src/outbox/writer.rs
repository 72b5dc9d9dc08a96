//! Keeps an outbox's folder equal to its queue.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;

use super::journal::Journal;
use super::{CLOSED, Mode, Shared, StorageError};

/// Between two attempts while the disk does not take anything.
const RETRY: Duration = Duration::from_secs(5);

/// Writes what changes, until the outbox is closed and its other tasks have ended. Changes that come during a write share the
/// next one.
pub(super) async fn run(shared: Arc<Shared>, mut journal: Journal) {
    loop {
        let is_failing = shared.state.lock().failure.is_some();
        if is_failing {
            // Tries again after that time, changes or not.
            let _ = timeout(RETRY, shared.to_write.notified()).await;
        } else {
            shared.to_write.notified().await;
        }
        // Before the last look at the changes.
        let is_last = *shared.mode.borrow() == Mode::Closed && shared.state.lock().has_ended();
        let (revision, result);
        (journal, revision, result) = write(&shared, journal).await;
        if matches!(result, Err(StorageError::Full { .. }))
            && let Some(history) = shared.history()
            && tokio::fs::remove_dir_all(history).await.is_ok()
        {
            // Copies of rooms have made place.
            shared.to_write.notify_one();
            continue;
        }
        if let Err(error) = &result {
            tracing::warn!(%error, "unsent messages are not saved");
        }
        let had_failed = std::mem::replace(&mut shared.state.lock().failure, result.clone().err()).is_some();
        if had_failed != result.is_err() {
            shared.changes.send_replace(());
        }
        shared.written.send_replace(revision);
        if is_last {
            // Those who wait for a result are told that there will be none.
            shared.state.lock().receipts.clear();
            // Gives the lock back first.
            drop(journal);
            shared.written.send_replace(CLOSED);
            return;
        }
    }
}

/// Writes what has changed; everything, if the file has grown or the last write has failed. Returns which revision that was.
async fn write(shared: &Shared, mut journal: Journal) -> (Journal, u64, Result<(), StorageError>) {
    let (revision, changes, all) = {
        let mut state = shared.state.lock();
        journal.set_users(&state.users);
        let (changes, must_purge) = (state.queue.take_changes(), std::mem::take(&mut state.must_purge));
        let all = journal.needs_all(&changes, must_purge).then(|| state.queue.to_save());
        (state.revision, changes, all)
    };
    if changes.is_empty() && all.is_none() {
        return (journal, revision, Ok(()));
    }
    let work = move || {
        let result = match all {
            Some(all) => journal.replace(&all),
            None => journal.write(&changes),
        };
        (journal, result)
    };
    let (journal, result) = tokio::task::spawn_blocking(work).await.expect("writing does not panic");
    (journal, revision, result)
}
