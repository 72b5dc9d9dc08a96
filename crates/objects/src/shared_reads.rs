//! Reads a piece once for all who want it at the same time. Nothing is kept afterwards.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::error::Error;

/// A read outlives its last reader by this much, so that a client that times out and asks again keeps its place in the queue.
const LINGER: Duration = Duration::from_secs(3);

/// Only readers with the same key and position share the decrypted bytes.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct PieceId {
    pub(crate) object: String,
    pub(crate) key: [u8; 32],
    pub(crate) position: u64,
}

type Outcome = Result<Bytes, Error>;
type Readers = watch::Sender<Option<Outcome>>;

#[derive(Clone, Default)]
pub(crate) struct SharedReads(Arc<Mutex<HashMap<PieceId, Readers>>>);

impl SharedReads {
    /// Waits for the running read of this piece, or else starts `read`.
    pub(crate) async fn join(&self, id: PieceId, read: BoxFuture<'static, Outcome>) -> Outcome {
        let start = |id: &PieceId| {
            let readers = Readers::new(None);
            tokio::spawn(self.clone().run(id.clone(), read, readers.clone()));
            readers
        };
        let mut reader = self.0.lock().entry(id).or_insert_with_key(start).subscribe();
        let outcome = reader.wait_for(Option::is_some).await.ok().and_then(|outcome| (*outcome).clone());
        outcome.unwrap_or(Err(Error::Interrupted))
    }

    async fn run(self, id: PieceId, read: BoxFuture<'static, Outcome>, readers: Readers) {
        tokio::select! {
            outcome = read => {
                self.0.lock().remove(&id);
                readers.send_replace(Some(outcome));
            }
            () = self.remove_when_abandoned(&id, &readers) => {}
        }
    }

    async fn remove_when_abandoned(&self, id: &PieceId, readers: &Readers) {
        loop {
            readers.closed().await;
            sleep(LINGER).await;
            let mut running = self.0.lock();
            if readers.is_closed() {
                running.remove(id);
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::timeout;

    use super::*;

    async fn read(reads: &SharedReads, key: u8, content: &'static str) -> Bytes {
        let id = PieceId { object: "a".to_owned(), key: [key; 32], position: 0 };
        let slow = async move {
            sleep(10 * LINGER).await;
            Ok(Bytes::from(content))
        };
        reads.join(id, Box::pin(slow)).await.unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn only_concurrent_reads_with_one_key_are_shared() {
        let reads = SharedReads::default();
        let all = [read(&reads, 1, "a"), read(&reads, 1, "b"), read(&reads, 2, "c")];
        assert_eq!(futures::future::join_all(all).await, ["a", "a", "c"]);
        assert_eq!(read(&reads, 1, "d").await, "d");
    }

    #[tokio::test(start_paused = true)]
    async fn abandoned_read_waits_a_moment_for_a_retry() {
        let reads = SharedReads::default();
        for (pause, expected) in [(LINGER / 2, "first"), (LINGER * 2, "second")] {
            timeout(LINGER, read(&reads, 1, "first")).await.unwrap_err();
            sleep(pause).await;
            assert_eq!(read(&reads, 1, "second").await, expected);
        }
    }
}
