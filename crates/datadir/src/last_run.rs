//! When the node last ran, so that it notices a start with a clock that is far ahead. No failure here stops the node.
//!
//! The file is checksummed, and holds milliseconds since 1970 as a big-endian u64.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use roomkeeper_meta::Format;
use roomkeeper_storage::{Error as StorageError, read_checked, write_checked};
use roomkeeper_telemetry::Events;
use tokio::time::sleep;

use crate::directory::{DataDir, LAST_RUN};

/// An older release would not update the file.
const SINCE: Format = Format(5);
const SAVE_EVERY: Duration = Duration::from_secs(5 * 60);
/// The pause while there is nothing to save.
const WAIT: Duration = Duration::from_secs(1);

/// A node that was killed may have run for long without an event.
const EVENT_AGE_MS_MIN: u64 = 24 * 3_600_000;
/// Restoring a backup of this age is routine, and says nothing about the clock.
const BACKUP_AGE_MS_MAX: u64 = 30 * 24 * 3_600_000;

/// The time that was saved last. Blocks.
pub fn load(dir: &DataDir) -> Option<u64> {
    let read = || -> Result<Option<u64>, Box<dyn Error>> {
        let Some(bytes) = read_checked(&dir.path().join(LAST_RUN))? else { return Ok(None) };
        Ok(Some(u64::from_be_bytes(bytes[..].try_into()?)))
    };
    read()
        .inspect_err(|error| tracing::warn!(%error, "the time of the last run is unreadable"))
        .ok()
        .flatten()
}

/// For a directory whose format has no such file: the time of the last event of earlier runs, if that is over a day before `now_ms`.
pub fn estimate(dir: &DataDir, events: &Events, now_ms: u64) -> Option<u64> {
    if dir.format() >= SINCE {
        return None;
    }
    let last_ms = events.after(0).last()?.at_ms;
    (now_ms.saturating_sub(last_ms) > EVENT_AGE_MS_MIN).then_some(last_ms)
}

/// Gives a restored directory a last run: `now_ms` if that is up to 30 days after the backup, and otherwise the backup's time, so that
/// the first start doubts its clock. Blocks.
///
/// # Errors
/// The disk failed.
pub fn seed(dir: &DataDir, backup_ms: u64, now_ms: u64) -> Result<(), StorageError> {
    let is_plausible = now_ms.checked_sub(backup_ms).is_some_and(|age_ms| age_ms <= BACKUP_AGE_MS_MAX);
    let time = if is_plausible { now_ms } else { backup_ms };
    write_checked(&dir.path().join(LAST_RUN), &time.to_be_bytes())
}

/// Saves the time regularly. `now` returns `None` while it may be wrong. Never returns.
pub async fn keep_saved(dir: Arc<DataDir>, now: impl Fn() -> Option<u64>) {
    loop {
        let Some(time) = now().filter(|_| dir.format() >= SINCE && dir.is_locked()) else {
            sleep(WAIT).await;
            continue;
        };
        let path = dir.path().join(LAST_RUN);
        let written = tokio::task::spawn_blocking(move || -> Result<(), Box<dyn Error + Send + Sync>> {
            Ok(write_checked(&path, &time.to_be_bytes())?)
        });
        if let Err(error) = written.await.map_err(Into::into).flatten() {
            tracing::warn!(%error, "cannot save the time of this run");
        }
        sleep(SAVE_EVERY).await;
    }
}

#[cfg(test)]
mod tests {
    use roomkeeper_net::FileBudget;
    use roomkeeper_telemetry::{Event, EventKind};

    use super::*;

    #[test]
    fn restore_trusts_only_a_clock_that_is_shortly_after_the_backup() {
        const BACKUP: u64 = 1_800_000_000_000;
        const LATEST: u64 = BACKUP + BACKUP_AGE_MS_MAX;
        let folder = tempfile::tempdir().unwrap();
        let dir = DataDir::open(folder.path(), &FileBudget::default()).unwrap();
        for (now_ms, last_run) in
            [(BACKUP + 1, BACKUP + 1), (LATEST + 1, BACKUP), (LATEST, LATEST), (0, BACKUP)]
        {
            seed(&dir, BACKUP, now_ms).unwrap();
            assert_eq!(load(&dir), Some(last_run), "at {now_ms}");
        }
    }

    #[test]
    fn last_event_stands_in_for_the_file_until_the_upgrade_is_finished() {
        let folder = tempfile::tempdir().unwrap();
        let dir = DataDir::open(folder.path(), &FileBudget::default()).unwrap();
        dir.mark(Format(4)).unwrap();
        let events = Events::default();
        assert_eq!(estimate(&dir, &events, u64::MAX), None);
        events.record(Event::new(EventKind::StepDown, "the node stops"));
        let at_ms = events.after(0)[0].at_ms;
        assert_eq!(estimate(&dir, &events, at_ms + EVENT_AGE_MS_MIN), None);
        assert_eq!(estimate(&dir, &events, at_ms + EVENT_AGE_MS_MIN + 1), Some(at_ms));
        dir.mark(SINCE).unwrap();
        assert_eq!(estimate(&dir, &events, u64::MAX), None);
    }
}
