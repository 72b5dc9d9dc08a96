//! When the node last ran, so that it notices a start with a clock that is far ahead. No failure here stops the node.
//!
//! The file is checksummed, and holds milliseconds since 1970 as a big-endian u64.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use roomkeeper_meta::Format;
use roomkeeper_storage::{read_checked, write_checked};
use tokio::time::sleep;

use crate::directory::{DataDir, LAST_RUN};

/// An older release would not update the file.
const SINCE: Format = Format(5);
const SAVE_EVERY: Duration = Duration::from_secs(5 * 60);
/// The pause while there is nothing to save.
const WAIT: Duration = Duration::from_secs(1);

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
