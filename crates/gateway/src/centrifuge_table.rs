//! This node's Centrifuge sockets by user, through which the backend's orders reach them.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::StreamExt;
use futures::channel::{mpsc, oneshot};
use parking_lot::Mutex;
use roomkeeper_centrifuge::order::{Action, Order};
use roomkeeper_protocol::{Error, ErrorCode};
use roomkeeper_types::UserId;

/// Orders that may wait for one socket.
const WAITING_MAX: usize = 1_024;

/// The user, and the socket's id.
type Key = (UserId, String);

#[derive(Clone, Default)]
pub(crate) struct CentrifugeTable(Arc<Mutex<BTreeMap<Key, mpsc::Sender<Task>>>>);

/// An order for one socket. Dropping it counts as success.
pub(crate) struct Task {
    pub(crate) order: Arc<Order>,
    failure: oneshot::Sender<Error>,
}

/// A socket's entry in the table.
pub(crate) struct Tasks {
    table: CentrifugeTable,
    key: Key,
    queue: mpsc::Receiver<Task>,
}

impl CentrifugeTable {
    pub(crate) fn add(&self, user: UserId, client: String) -> Tasks {
        let (sender, queue) = mpsc::channel(WAITING_MAX);
        let key = (user, client);
        self.0.lock().insert(key.clone(), sender);
        Tasks { table: self.clone(), key, queue }
    }

    /// Passes an order to its sockets, and waits until they have subscribed. Other orders need no wait, because a socket takes its
    /// orders before any further command or delivery.
    ///
    /// # Errors
    /// The first failure. The other sockets still follow the order.
    pub(crate) async fn run(&self, order: &Arc<Order>) -> Result<(), Error> {
        let failures = self.enqueue(order)?;
        if matches!(order.action, Action::Subscribe { .. }) {
            for failure in failures {
                if let Ok(error) = failure.await {
                    return Err(error);
                }
            }
        }
        Ok(())
    }

    fn enqueue(&self, order: &Arc<Order>) -> Result<Vec<oneshot::Receiver<Error>>, Error> {
        let mut failures = Vec::new();
        let mut is_any_full = false;
        let mut sockets = self.0.lock();
        for ((user, client), queue) in sockets.range_mut((order.user.clone(), String::new())..) {
            if *user != order.user {
                break;
            }
            if order.is_for(client) {
                let (failure, awaited) = oneshot::channel();
                is_any_full |= queue.try_send(Task { order: order.clone(), failure }).is_err();
                failures.push(awaited);
            }
        }
        if is_any_full {
            let text = "a connection of this user has not taken its earlier requests yet; try again";
            return Err(Error::new(ErrorCode::Unavailable, text));
        }
        Ok(failures)
    }
}

impl Task {
    pub(crate) fn fail(self, error: Error) {
        // The request may have timed out, or have failed at another socket.
        drop(self.failure.send(error));
    }
}

impl Tasks {
    /// Cancel-safe.
    pub(crate) async fn next(&mut self) -> Option<Task> {
        self.queue.next().await
    }

    pub(crate) fn try_next(&mut self) -> Option<Task> {
        self.queue.try_recv().ok()
    }
}

impl Drop for Tasks {
    fn drop(&mut self) {
        self.table.0.lock().remove(&self.key);
    }
}
