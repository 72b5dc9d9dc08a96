//! Reads of rows that clients ask for.

use std::sync::Arc;

use roomkeeper_room::RowsError;
use roomkeeper_storage::from_memory;
use tokio::sync::Semaphore;

/// Reads that may wait for the disk at once.
const WAITING_MAX: usize = 32;

/// Reads of rows that clients ask for. What is in memory is read at once. At most 32 reads wait for the disk, which
/// bounds threads and the memory of what is on its way; further ones queue up. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Reads {
    turns: Arc<Semaphore>,
}

impl Default for Reads {
    fn default() -> Self {
        Self { turns: Arc::new(Semaphore::new(WAITING_MAX)) }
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

    /// Reads where blocking is allowed.
    ///
    /// # Errors
    /// The rows cannot be read.
    pub async fn wait<T: Send + 'static>(
        &self,
        read: impl FnOnce() -> Result<T, RowsError> + Send + 'static,
    ) -> Result<T, RowsError> {
        let turn = self.turns.clone().acquire_owned().await.map_err(|closed| RowsError::Io(closed.into()))?;
        let reading = tokio::task::spawn_blocking(move || {
            // Over when the disk has answered, not when nobody waits for it any more.
            let _turn = turn;
            read()
        });
        reading.await.unwrap_or_else(|stopped| Err(RowsError::Io(stopped.into())))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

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
        assert_eq!(reads.turns.available_permits(), 0);
        let waits = tokio::time::timeout(std::time::Duration::from_millis(20), reads.wait(|| Ok(())));
        assert!(waits.await.is_err());
        drop(let_go);
        reads.wait(|| Ok(())).await.unwrap();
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
