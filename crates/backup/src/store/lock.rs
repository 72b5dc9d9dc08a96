//! Lets one backup or prune at a time change a place.
//!
//! A process writes its own lock, and then lists all locks. Of two that start together, at least one sees the other. The age of a lock is
//! measured by the storage's clock alone. A holder that has not renewed its lock stops well before others may ignore it.

use std::time::{Duration, SystemTime};

use bytes::Bytes;
use object_store::path::Path;
use parking_lot::Mutex;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::{LOCKS, Repository, path};
use crate::error::Error;

const RENEW_EVERY: Duration = Duration::from_secs(15);
/// A holder stops this long after it began its last successful renewal.
const VALID_FOR: Duration = Duration::from_secs(90);
/// Others remove a lock of this age.
const EXPIRED_SECONDS: i64 = 120;
/// Two processes that start together both back off, for a random time.
const ATTEMPTS: u32 = 3;
const BACKOFF_MS: std::ops::Range<u64> = 50..400;

pub(crate) struct Lock<'r> {
    repository: &'r Repository,
    path: Path,
    /// Not an `Instant`, which stands still while the machine is suspended.
    renewed: Mutex<SystemTime>,
}

impl<'r> Lock<'r> {
    pub(crate) async fn take(repository: &'r Repository) -> Result<Self, Error> {
        for attempt in 0..ATTEMPTS {
            if attempt > 0 {
                sleep(Duration::from_millis(rand::random_range(BACKOFF_MS))).await;
            }
            let name = format!("{:032x}.lock", rand::random::<u128>());
            let lock = Self { repository, path: path(LOCKS, &name), renewed: Mutex::new(SystemTime::now()) };
            repository.put(&lock.path, Bytes::new()).await?;
            match lock.is_alone(&name).await {
                Ok(true) => return Ok(lock),
                other => {
                    lock.release().await;
                    other?;
                }
            }
        }
        Err(Error::Locked(repository.name.clone()))
    }

    async fn is_alone(&self, name: &str) -> Result<bool, Error> {
        let mut locks = self.repository.objects_in(LOCKS).await?;
        let Some(own) = locks.remove(name) else { return Ok(false) };
        for (_, other) in locks.iter().filter(|(name, _)| name.len() == 37 && name.ends_with(".lock")) {
            if own.last_modified.timestamp() - other.last_modified.timestamp() < EXPIRED_SECONDS {
                return Ok(false);
            }
            self.repository.delete(&other.location).await?;
        }
        Ok(true)
    }

    /// Call this before each step that would do harm without the lock.
    pub(crate) fn check(&self) -> Result<(), Error> {
        match self.renewed.lock().elapsed().unwrap_or_default() < VALID_FOR {
            true => Ok(()),
            false => Err(Error::LockLost(self.repository.name.clone())),
        }
    }

    /// Renews the lock during `work`, which is dropped if the lock is lost or `stop` is cancelled.
    pub(crate) async fn during<T>(
        &self,
        stop: &CancellationToken,
        work: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let renewing = async {
            loop {
                sleep(RENEW_EVERY).await;
                let begun = SystemTime::now();
                self.check()?;
                self.repository.put(&self.path, Bytes::new()).await?;
                self.check()?;
                *self.renewed.lock() = begun;
            }
        };
        tokio::select! {
            biased;
            () = stop.cancelled() => Err(Error::Interrupted),
            lost = renewing => lost,
            done = work => done,
        }
    }

    pub(crate) async fn release(self) {
        if let Err(error) = self.repository.delete(&self.path).await {
            tracing::warn!(%error, "a backup's lock stays until it expires");
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use object_store::memory::InMemory;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn holder_that_was_frozen_stops_instead_of_renewing() {
        let repository = Repository::new(Arc::new(InMemory::new()), "memory".to_owned(), None);
        let lock = Lock::take(&repository).await.unwrap();
        *lock.renewed.lock() -= VALID_FOR;
        let held = lock.during(&CancellationToken::new(), std::future::pending::<Result<(), Error>>()).await;
        assert!(matches!(held, Err(Error::LockLost(_))));
    }
}
