//! Keeps a node's events across restarts, as a checksummed JSON array. They only inform operators, so no failure here stops the node.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use roomkeeper_meta::Format;
use roomkeeper_storage::{read_checked, write_checked};
use roomkeeper_telemetry::Events;
use tokio::time::{sleep, timeout};

use crate::directory::{DataDir, EVENTS};

/// Older releases refuse a directory that has the file.
const SINCE: Format = Format(3);
/// Events come in bursts, during which the disk is needed for elections. A crash loses the events of this time.
const SAVE_DELAY: Duration = Duration::from_secs(1);
/// How long a stopping node waits for its disk.
const LAST_SAVE_MAX: Duration = Duration::from_secs(1);

/// The events of earlier runs. Blocks.
pub fn load(dir: &DataDir) -> Events {
    let read = || -> Result<_, Box<dyn Error>> {
        Ok(read_checked(&dir.path().join(EVENTS))?.map(|json| serde_json::from_slice(&json)).transpose()?)
    };
    let earlier =
        read().inspect_err(|error| tracing::warn!(%error, "the events of earlier runs are unreadable"));
    Events::resume(earlier.ok().flatten().unwrap_or_default())
}

/// Saves the events soon after each change. Never returns.
pub async fn keep_saved(dir: Arc<DataDir>, events: Arc<Events>) {
    loop {
        events.changed().await;
        sleep(SAVE_DELAY).await;
        save(&dir, &events).await;
    }
}

/// Saves the events of a node that stops.
pub async fn save_last(dir: &DataDir, events: &Arc<Events>) {
    if timeout(LAST_SAVE_MAX, save(dir, events)).await.is_err() {
        tracing::warn!("the last events were not saved in time");
    }
}

async fn save(dir: &DataDir, events: &Arc<Events>) {
    /// A write outlives the cancellation of `keep_saved`, and must not mix with the last one.
    static WRITING: Mutex<()> = Mutex::new(());
    if dir.format() < SINCE || !dir.is_locked() {
        return;
    }
    let (path, events) = (dir.path().join(EVENTS), events.clone());
    let written = tokio::task::spawn_blocking(move || -> Result<(), Box<dyn Error + Send + Sync>> {
        let _only_writer = WRITING.lock();
        Ok(write_checked(&path, &serde_json::to_vec(&events.after(0))?)?)
    });
    if let Err(error) = written.await.map_err(Into::into).flatten() {
        tracing::warn!(%error, "cannot save the events");
    }
}
