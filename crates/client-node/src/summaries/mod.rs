//! The summaries that this node's clients watch. Each is a **line**, which the node advances from the
//! [owner's reports](roomkeeper_owner::summaries).
//!
//! `follower` keeps the stream of one shard, and `lines` decides for one room.

mod follower;
mod lines;
#[cfg(test)]
mod lines_test;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use roomkeeper_owner::Rooms;
use roomkeeper_types::ShardId;

use follower::Follower;

pub(crate) use follower::LineGuard;
pub(crate) use lines::NewLine;

/// The lines of this node's clients.
pub(crate) struct Summaries {
    rooms: Arc<Rooms>,
    followers: Mutex<HashMap<ShardId, Arc<Follower>>>,
}

impl Summaries {
    pub(crate) fn new(rooms: Arc<Rooms>) -> Self {
        Self { rooms, followers: Mutex::default() }
    }

    /// Sends the values of a summary to its viewer until the guard is dropped. `shard` holds the room, and `hold` is how long lines wait
    /// for an owner.
    pub(crate) fn watch(&self, shard: ShardId, mut line: NewLine, hold: Duration) -> LineGuard {
        let start = || Follower::start(self.rooms.clone(), shard, hold);
        let mut followers = self.followers.lock();
        loop {
            match followers.entry(shard).or_insert_with(start).add(line, hold) {
                Ok(guard) => return guard,
                Err(refused) => line = *refused,
            }
            followers.remove(&shard);
        }
    }
}
