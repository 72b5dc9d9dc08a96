//! Lets one backup or prune at a time change a place.
//!
//! A process writes its own lock, and then lists all locks. Of two that start together, at least one sees the other. The age of a lock is
//! measured by the storage's clock alone. A holder that has not renewed its lock counts it as lapsed well before others may ignore it.
//! A prune then stops. A backup takes the lock again, and checks that its files are still there.

use std::pin::pin;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use object_store::path::Path;
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::{LOCKS, Repository, path};
use crate::error::Error;

const RENEW_EVERY: Duration = Duration::from_secs(15);
const CHECK_EVERY: Duration = Duration::from_secs(1);
/// An outage must not keep a process from ending.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(10);
/// A lock lapses this long after its holder began its last successful renewal.
const VALID_FOR: Duration = Duration::from_secs(90);
/// Others remove a lock of this age.
const EXPIRED_SECONDS: i64 = 120;
/// Two processes that start together both back off, for a random time.
const ATTEMPTS: u32 = 3;
const BACKOFF_MS: std::ops::Range<u64> = 50..400;

pub(crate) struct Lock<'r> {
    repository: &'r Repository,
    path: Path,
    lease: Mutex<Lease>,
}

struct Lease {
    /// Not an `Instant`, which stands still while the machine is suspended.
    renewed: SystemTime,
    /// How often the lock was taken.
    term: u32,
}

impl<'r> Lock<'r> {
    pub(crate) async fn take(repository: &'r Repository) -> Result<Self, Error> {
        for attempt in 0..ATTEMPTS {
            if attempt > 0 {
                sleep(Duration::from_millis(rand::random_range(BACKOFF_MS))).await;
            }
            let name = format!("{:032x}.lock", rand::random::<u128>());
            let lease = Mutex::new(Lease { renewed: SystemTime::UNIX_EPOCH, term: 0 });
            let lock = Self { repository, path: path(LOCKS, &name), lease };
            match lock.renew().await {
                Ok(true) => return Ok(lock),
                other => {
                    lock.release().await;
                    other?;
                }
            }
        }
        Err(Error::Locked(repository.name.clone()))
    }

    /// Like [`Lock::take`], but fails with [`Error::Interrupted`] once `stop` is cancelled.
    pub(crate) async fn take_unless_stopped(
        repository: &'r Repository,
        stop: &CancellationToken,
    ) -> Result<Self, Error> {
        let mut taking = pin!(Self::take(repository));
        if let Some(taken) = stop.run_until_cancelled(&mut taking).await {
            return taken;
        }
        // A dropped attempt would leave its lock, and hold up all other processes until that expires.
        if let Ok(Ok(lock)) = timeout(RELEASE_TIMEOUT, taking).await {
            lock.release().await;
        }
        Err(Error::Interrupted)
    }

    /// Extends the lock, or takes it again if it has lapsed. `false`: another process has it.
    async fn renew(&self) -> Result<bool, Error> {
        loop {
            let begun = SystemTime::now();
            self.repository.put(&self.path, Bytes::new()).await?;
            if self.check().is_err() {
                if !self.is_alone().await? {
                    return Ok(false);
                }
                self.lease.lock().term += 1;
            }
            self.lease.lock().renewed = begun;
            // These requests may have waited for an outage.
            if self.check().is_ok() {
                return Ok(true);
            }
        }
    }

    async fn is_alone(&self) -> Result<bool, Error> {
        let name = self.path.filename().unwrap_or_default();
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

    /// Returns the term. If two calls return the same, no other process had the lock between them.
    pub(crate) fn check(&self) -> Result<u32, Error> {
        let lease = self.lease.lock();
        match lease.renewed.elapsed().unwrap_or_default() < VALID_FOR {
            true => Ok(lease.term),
            false => Err(self.lost()),
        }
    }

    /// Call this before each step that would do harm if the lock had lapsed since `term`.
    pub(crate) fn check_term(&self, term: u32) -> Result<(), Error> {
        if self.check()? == term { Ok(()) } else { Err(self.lost()) }
    }

    /// Waits for [`Lock::during`] to take a lapsed lock again. Returns the term.
    pub(crate) async fn held(&self) -> u32 {
        loop {
            match self.check() {
                Ok(term) => return term,
                Err(_) => sleep(CHECK_EVERY).await,
            }
        }
    }

    /// Fails when the term is over.
    pub(crate) async fn lapse(&self, term: u32) -> Result<!, Error> {
        loop {
            self.check_term(term)?;
            sleep(CHECK_EVERY).await;
        }
    }

    pub(crate) fn lost(&self) -> Error {
        Error::LockLost(self.repository.name.clone())
    }

    /// Renews the lock during `work`, which is dropped if another process has taken the lock or `stop` is cancelled.
    pub(crate) async fn during<T>(
        &self,
        stop: &CancellationToken,
        work: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let renewing = async {
            loop {
                let age = self.lease.lock().renewed.elapsed().unwrap_or_default();
                sleep(RENEW_EVERY.saturating_sub(age)).await;
                if !self.renew().await? {
                    return Err(self.lost());
                }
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
        let deleted = timeout(RELEASE_TIMEOUT, self.repository.delete(&self.path)).await;
        if let Err(error) = deleted.unwrap_or(Err(Error::Interrupted)) {
            tracing::warn!(%error, "a backup's lock stays until it expires");
        }
    }

    #[cfg(test)]
    pub(crate) fn expire(&self) {
        self.lease.lock().renewed -= VALID_FOR;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use object_store::memory::InMemory;
    use object_store::throttle::{ThrottleConfig, ThrottledStore};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn stop_between_writing_the_lock_and_listing_the_others_leaves_no_lock() {
        let slow = ThrottleConfig { wait_list_per_call: CHECK_EVERY, ..ThrottleConfig::default() };
        let objects = Arc::new(ThrottledStore::new(InMemory::new(), slow));
        let repository = Repository::new(objects, "memory".to_owned(), None);
        let stop = CancellationToken::new();
        let stopping = async {
            sleep(CHECK_EVERY / 2).await;
            stop.cancel();
        };
        let (taken, ()) = tokio::join!(Lock::take_unless_stopped(&repository, &stop), stopping);
        assert!(matches!(taken, Err(Error::Interrupted)));
        assert!(repository.objects_in(LOCKS).await.unwrap().is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn lapsed_lock_is_taken_again_in_a_new_term_unless_another_process_has_it() {
        let repository = Repository::new(Arc::new(InMemory::new()), "memory".to_owned(), None);
        let stop = CancellationToken::new();
        let lock = Lock::take(&repository).await.unwrap();
        let term = lock.check().unwrap();
        lock.expire();
        let held = async || lock.during(&stop, async { Ok(lock.held().await) }).await;
        assert_eq!(held().await.unwrap(), term + 1);
        assert!(lock.lapse(term).await.is_err());

        lock.expire();
        repository.delete(&lock.path).await.unwrap();
        let _other = Lock::take(&repository).await.unwrap();
        assert!(matches!(held().await, Err(Error::LockLost(_))));
    }
}
