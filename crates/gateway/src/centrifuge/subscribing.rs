//! Orders a user's `connect` behind that user's unanswered subscribes on this node.
//!
//! The SDKs do not wait for the reply to `subscribe`, which Centrifugo gives from memory. Here it may need a replicated write. Programs
//! that subscribe and then open a second connection rely on that order, and so do centrifuge-python's tests.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use roomkeeper_types::UserId;
use tokio::sync::watch;

/// A room without an owner delays a `connect` by this much at most.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// For each user, the number of sockets that have unanswered subscribes. Users with none are not kept.
#[derive(Clone, Default)]
pub(crate) struct Subscribing(Arc<Mutex<HashMap<UserId, watch::Sender<usize>>>>);

/// Counts one such socket.
pub(super) struct Unanswered {
    all: Subscribing,
    user: UserId,
}

impl Subscribing {
    /// `None`: anonymous clients have nothing in common.
    pub(super) fn begin(&self, user: &UserId) -> Option<Unanswered> {
        (*user != UserId::anonymous()).then(|| {
            self.0.lock().entry(user.clone()).or_default().send_modify(|sockets| *sockets += 1);
            Unanswered { all: self.clone(), user: user.clone() }
        })
    }

    pub(super) fn answered(&self, user: &UserId) -> impl Future<Output = ()> + use<> {
        let sockets = self.0.lock().get(user).map(watch::Sender::subscribe);
        async {
            if let Some(mut sockets) = sockets {
                drop(tokio::time::timeout(WAIT_MAX, sockets.wait_for(|sockets| *sockets == 0)).await);
            }
        }
    }
}

impl Drop for Unanswered {
    fn drop(&mut self) {
        let mut users = self.all.0.lock();
        users[&self.user].send_modify(|sockets| *sockets -= 1);
        if *users[&self.user].borrow() == 0 {
            users.remove(&self.user);
        }
    }
}
