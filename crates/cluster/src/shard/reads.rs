//! Reads of rows that clients ask for.

use std::time::Duration;

use futures::future::OptionFuture;
use roomkeeper_fair::{FairSemaphore, KeyedSemaphore, Steps};
use roomkeeper_room::RowsError;
use roomkeeper_storage::from_memory;
use roomkeeper_types::UserId;

/// Reads that may wait for the disk at once.
const WAITING_MAX: u32 = 32;
/// Reads of one user that may wait for the disk at once.
const USER_WAITING_MAX: u32 = 8;
/// Long reads together use one of this many cores.
const CORES_PER_TURN: usize = 2;
/// Far below the time after which a read that makes no progress counts as a hanging disk.
const PAUSE_MAX: Duration = Duration::from_millis(100);

/// Reads of rows that clients ask for. What is in memory is read at once. At most 32 reads wait for the disk, which
/// bounds threads and the memory of what is on its way; further ones queue up by user. Cheap to clone.
#[derive(Clone)]
pub struct Reads {
    user_threads: KeyedSemaphore<UserId>,
    /// `None` is the node's own account.
    threads: FairSemaphore<Option<UserId>>,
    steps: Steps<Option<UserId>>,
}

impl Default for Reads {
    fn default() -> Self {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        Self {
            user_threads: KeyedSemaphore::new(USER_WAITING_MAX),
            threads: FairSemaphore::new(WAITING_MAX),
            steps: Steps::new(cores.div_ceil(CORES_PER_TURN) as u32, PAUSE_MAX),
        }
    }
}

impl Reads {
    /// Reads from memory, or else where blocking is allowed: then `read` is called a second time.
    ///
    /// # Errors
    /// The rows cannot be read.
    pub async fn read<R, T>(
        &self,
        rows: &R,
        read: impl Fn(&R) -> Result<T, RowsError> + Send + 'static,
    ) -> Result<T, RowsError>
    where
        R: Clone + Send + Sync + 'static,
        T: Send + 'static,
    {
        match from_memory(|| read(rows)) {
            Err(RowsError::NotInMemory) => {}
            read => return read,
        }
        let rows = rows.clone();
        self.wait(move || read(&rows)).await
    }

    /// Reads where blocking is allowed, on the node's own account.
    ///
    /// # Errors
    /// The rows cannot be read.
    pub async fn wait<T: Send + 'static>(
        &self,
        read: impl FnOnce() -> Result<T, RowsError> + Send + 'static,
    ) -> Result<T, RowsError> {
        self.wait_for(None, read).await
    }

    /// Reads where blocking is allowed, on a user's account. A read that [reports its rows](roomkeeper_fair::spend) takes turns with
    /// other long reads.
    ///
    /// # Errors
    /// The rows cannot be read.
    pub async fn wait_for<T: Send + 'static>(
        &self,
        user: Option<UserId>,
        read: impl FnOnce() -> Result<T, RowsError> + Send + 'static,
    ) -> Result<T, RowsError> {
        let share = OptionFuture::from(user.clone().map(|user| self.user_threads.acquire(user, 1))).await;
        let thread = self.threads.acquire(&user, 1).await;
        let steps = self.steps.clone();
        let reading = tokio::task::spawn_blocking(move || {
            // Over when the disk has answered, not when nobody waits for it any more.
            let _permits = (share, thread);
            steps.run(user, read)
        });
        reading.await.unwrap_or_else(|stopped| Err(RowsError::Io(stopped.into())))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, mpsc};

    use super::*;

    /// Clients that ask, hang up and ask again must not pile up threads on a disk that hangs.
    #[tokio::test]
    async fn read_that_nobody_waits_for_any_more_keeps_its_turn() {
        let (reads, (let_go, hung)) = (Reads::default(), mpsc::channel::<()>());
        let hung = Arc::new(parking_lot::Mutex::new(hung));
        for _ in 0..WAITING_MAX {
            let hung = hung.clone();
            let mut reading = Box::pin(reads.wait(move || Ok(hung.lock().recv().is_err())));
            assert!(futures::poll!(&mut reading).is_pending());
        }
        let waits = tokio::time::timeout(Duration::from_millis(20), reads.wait(|| Ok(())));
        assert!(waits.await.is_err());
        drop(let_go);
        reads.wait(|| Ok(())).await.unwrap();
    }

    #[tokio::test]
    async fn one_user_cannot_take_all_threads() {
        let reads = Reads::default();
        let (_releases, gates): (Vec<_>, Vec<_>) = (0..WAITING_MAX).map(|_| mpsc::channel::<()>()).unzip();
        for gate in gates {
            let mut reading = Box::pin(reads.wait_for("eve".parse().ok(), move || Ok(gate.recv().is_ok())));
            assert!(futures::poll!(&mut reading).is_pending());
        }
        let mut other = Box::pin(reads.threads.acquire(&None, WAITING_MAX - USER_WAITING_MAX));
        assert!(futures::poll!(&mut other).is_ready());
    }

    #[tokio::test]
    async fn rows_that_are_not_in_memory_are_read_where_blocking_is_allowed() {
        let runtime = std::thread::current().id();
        let read = move |here: &&str| match std::thread::current().id() == runtime {
            true => Err(RowsError::NotInMemory),
            false => Ok((*here).to_owned()),
        };
        assert_eq!(Reads::default().read(&"rows", read).await.unwrap(), "rows");
    }
}
