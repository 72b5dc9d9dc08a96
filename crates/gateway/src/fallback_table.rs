//! The open connections over plain HTTP, through which requests find their connection's task.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc, oneshot};

/// Bounded by the node's client slots, of which each entry holds one.
#[derive(Default)]
pub(crate) struct FallbackTable {
    entries: Mutex<HashMap<u128, Arc<Entry>>>,
    removed: Notify,
}

pub(crate) struct Entry {
    /// The last `seq`. Locked while its request waits.
    pub(crate) sent: tokio::sync::Mutex<u64>,
    /// The bodies of `send`. The connection ends when this is dropped, after their commands.
    pub(crate) bodies: mpsc::Sender<Bytes>,
    pub(crate) polls: mpsc::Sender<Poll>,
    /// Notified by each request.
    pub(crate) used: Arc<Notify>,
}

/// A request for events.
pub(crate) struct Poll {
    pub(crate) after: u64,
    pub(crate) wait: Duration,
    pub(crate) events: oneshot::Sender<Bytes>,
}

impl FallbackTable {
    pub(crate) fn insert(&self, id: u128, entry: Entry) {
        self.entries.lock().insert(id, Arc::new(entry));
    }

    /// The entry for a request.
    pub(crate) fn touch(&self, id: u128) -> Option<Arc<Entry>> {
        self.entries.lock().get(&id).cloned().inspect(|entry| entry.used.notify_one())
    }

    pub(crate) fn has(&self, id: u128) -> bool {
        self.entries.lock().contains_key(&id)
    }

    pub(crate) fn remove(&self, id: u128) {
        self.entries.lock().remove(&id);
        self.removed.notify_one();
    }

    /// Resolves when the connections that are open now have ended, however many follow them. For one caller at a time.
    pub(crate) async fn open_ones_ended(&self) {
        let open: Vec<u128> = self.entries.lock().keys().copied().collect();
        for id in open {
            while self.has(id) {
                self.removed.notified().await;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn client_that_connects_again_does_not_prolong_a_stop() {
        let table = FallbackTable::default();
        let connect = |id| {
            let (bodies, polls) = (mpsc::channel(1).0, mpsc::channel(1).0);
            table.insert(id, Entry { sent: 0.into(), bodies, polls, used: Arc::default() });
        };
        connect(1);
        let mut ended = table.open_ones_ended().boxed();
        assert_eq!(ended.as_mut().now_or_never(), None);
        connect(2);
        table.remove(1);
        assert_eq!(ended.now_or_never(), Some(()));
    }
}
