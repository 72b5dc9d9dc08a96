//! Slows down the writer of a replica whose compactions lag, before RocksDB stops the writers of all replicas.

use std::time::Duration;

use super::ReplicaStore;
use super::options::LEVEL_ZERO_FILES_MAX;
use crate::Error;

/// A writer pauses once for this many bytes.
const STEP_BYTES: usize = 256 << 10;
/// Pauses begin when this many files wait to be compacted, and double with every second file.
const THROTTLED_FILES: u64 = LEVEL_ZERO_FILES_MAX as u64 - 16;
const PAUSE_MIN: Duration = Duration::from_millis(4);
/// The longest pause still admits an entry of the largest size in about a second.
const DOUBLINGS_MAX: u64 = 6;

/// Backpressure for the writer of one replica.
#[derive(Debug, Default)]
pub struct Throttle {
    /// Admitted since the last step.
    bytes: usize,
}

impl Throttle {
    /// Waits until `bytes` more may be written to `store`. Returns at once while its compactions keep up.
    ///
    /// # Errors
    /// The store was removed.
    pub async fn admit(&mut self, store: &ReplicaStore, bytes: usize) -> Result<(), Error> {
        self.bytes += bytes;
        while self.bytes >= STEP_BYTES {
            self.bytes -= STEP_BYTES;
            if let Some(excess) = store.level_zero_files()?.checked_sub(THROTTLED_FILES) {
                tokio::time::sleep(PAUSE_MIN * (1 << (excess / 2).min(DOUBLINGS_MAX))).await;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use roomkeeper_rows::Write;
    use roomkeeper_types::ReplicaId;
    use tokio::time::Instant;

    use super::*;
    use crate::data::{DataStore, keys};

    async fn millis_for_a_mebibyte(store: &ReplicaStore) -> u128 {
        let mut throttle = Throttle::default();
        let began = Instant::now();
        for _ in 0..1024 {
            throttle.admit(store, 1024).await.unwrap();
        }
        began.elapsed().as_millis()
    }

    #[tokio::test(start_paused = true)]
    async fn only_the_replica_whose_compactions_lag_is_slowed_until_they_catch_up() {
        let dir = tempfile::tempdir().unwrap();
        let data = DataStore::open(dir.path()).unwrap();
        let flooded = data.replica(ReplicaId(1)).unwrap();
        let neighbour = data.replica(ReplicaId(2)).unwrap();
        let db = &data.database().db;
        let family = data.database().family(&keys::family(ReplicaId(1), 1)).unwrap();
        db.set_options_cf(&family, &[("disable_auto_compactions", "true")]).unwrap();

        for (files, millis) in [(19, 0), (20, 16), (26, 128), (35, 1024)] {
            while flooded.level_zero_files().unwrap() < files {
                flooded.write(&[Write::Put("key".into(), "value".into())]).unwrap();
                flooded.flush().unwrap();
            }
            assert_eq!(millis_for_a_mebibyte(&flooded).await, millis, "with {files} files");
        }
        assert_eq!(millis_for_a_mebibyte(&neighbour).await, 0);

        db.compact_range_cf(&family, None::<&[u8]>, None::<&[u8]>);
        assert_eq!(millis_for_a_mebibyte(&flooded).await, 0);
    }
}
