//! The users whose erasure has reached a shard. Their commands that were waiting then, in a check, an app or a queue, are never proposed.

use std::collections::HashMap;
use std::time::Duration;

use parking_lot::Mutex;
use roomkeeper_types::UserId;
use tokio::time::Instant;

/// How long a user is remembered: far longer than any command waits.
const KEPT_FOR: Duration = Duration::from_secs(600);

/// When the erasure of each user reached the shard. Later commands belong to a new user of the name.
#[derive(Default)]
pub(crate) struct ErasedUsers(Mutex<HashMap<UserId, Instant>>);

impl ErasedUsers {
    pub(crate) fn add(&self, users: impl IntoIterator<Item = UserId>) {
        let now = Instant::now();
        let mut erased = self.0.lock();
        erased.retain(|_, at| now - *at < KEPT_FOR);
        erased.extend(users.into_iter().map(|user| (user, now)));
    }

    /// Whether the user was erased after a command had arrived at this node.
    pub(crate) fn is_erased_since(&self, user: &UserId, arrived: Instant) -> bool {
        self.0.lock().get(user).is_some_and(|at| arrived <= *at)
    }
}
