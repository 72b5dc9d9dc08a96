//! The summaries that this node's clients watch. Each is a **line**, which the node advances from the
//! [owner's reports](roomkeeper_owner::summaries).
//!
//! `follower` keeps the stream of one shard, and `lines` decides for one room.

mod follower;
mod lines;
#[cfg(test)]
mod lines_test;

use std::sync::Arc;
use std::time::Duration;

use roomkeeper_types::ShardId;

use crate::following::Followers;

pub(crate) use follower::LineGuard;
pub(crate) use lines::NewLine;

/// The lines of this node's clients.
pub(crate) type Summaries = Followers<follower::Follower>;

impl Summaries {
    /// Sends the values of a summary to its viewer until the guard is dropped. `shard` holds the room, and `hold` is how long lines wait
    /// for an owner.
    pub(crate) fn watch(self: &Arc<Self>, shard: ShardId, line: NewLine, hold: Duration) -> LineGuard {
        self.with(shard, hold, |follower| follower.add(line))
    }
}
