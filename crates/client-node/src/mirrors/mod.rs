//! This node's copies of the rooms that its clients are subscribed to, whichever node owns them.
//!
//! A node has one **mirror** of each shard that it needs, with one stream to the shard's owner, also if it is the owner itself. The stream
//! brings each message, signal and change of presence once, and fills a feed from which the node's subscribers pull. The mirror outlasts
//! its stream: it tells the next owner where each feed ends, so a feed has no gaps, and a subscription needs no request of its own.
//!
//! The mirror always reads, and a full feed drops its oldest batches. Clients that are too far behind read pages of the log over the same
//! stream. So a slow client holds up neither the mirror nor the owner.
//!
//! - `follower` keeps the stream, and `rooms` decides what to ask and what a report means.
//! - `followed`: one subscription's access to its room. `pages`: the pages that subscriptions wait for.
//! - `recency`: whether a stream, also of summaries, is recent. A node that was paused finds outdated messages in its sockets.
//! - `shedding`: the events that give way while joins wait.

mod followed;
mod follower;
mod pages;
mod recency;
mod rooms;
#[cfg(test)]
mod rooms_test;
mod shedding;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use roomkeeper_owner::Rooms;
use roomkeeper_owner::fanout::Waiter;
use roomkeeper_owner::limits::refuse_mirror_join;
use roomkeeper_owner::mirror_wire::{JoinAsk, Refusal};
use roomkeeper_types::ShardId;

use follower::{Follower, Unqueued};
use rooms::JOINS_MAX;

pub(crate) use followed::Followed;
pub(crate) use follower::Joined;
pub(crate) use recency::{DOUBT_CHECK, Recency, StreamEnd};

/// A client's join on its way to a mirror.
pub(crate) struct NewJoin {
    pub(crate) ask: JoinAsk,
    /// Wakes the subscription for messages.
    pub(crate) waiter: Arc<Waiter>,
    /// Whether the subscription stops with the present owner, because its client must hear of each move.
    pub(crate) is_bound: bool,
    /// How long subscriptions wait for an owner.
    pub(crate) hold: Duration,
}

/// This node's mirrors.
pub(crate) struct Mirrors {
    rooms: Arc<Rooms>,
    shards: Mutex<HashMap<ShardId, Arc<Follower>>>,
}

impl Mirrors {
    pub(crate) fn new(rooms: Arc<Rooms>) -> Self {
        Self { rooms, shards: Mutex::default() }
    }

    /// Joins a room of a shard at its owner.
    ///
    /// # Errors
    /// The owner has refused the join, or was lost; `rate_limited`: too many joins wait for it.
    pub(crate) async fn join(&self, shard: ShardId, mut join: NewJoin) -> Result<Joined, Refusal> {
        let hold = join.hold;
        let start = || Follower::start(self.rooms.clone(), shard, hold);
        let reply = {
            let mut shards = self.shards.lock();
            loop {
                match shards.entry(shard).or_insert_with(start).join(join) {
                    Ok(reply) => break reply,
                    Err(Unqueued::Ended(returned)) => join = *returned,
                    Err(Unqueued::Full) => {
                        let error = refuse_mirror_join(&self.rooms.metrics().limited, JOINS_MAX).into();
                        return Err(Refusal { error, has_moved: false });
                    }
                }
                shards.remove(&shard);
            }
        };
        reply.await.unwrap_or_else(|_| Err(Refusal::moved()))
    }
}
