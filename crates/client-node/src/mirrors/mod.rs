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
//! - `followed`: one subscription's access to its room. `pages`, `holds`: the reads that subscriptions wait for.
//! - `shedding`: the events that give way while joins wait.

mod followed;
mod follower;
mod holds;
mod pages;
mod rooms;
#[cfg(test)]
mod rooms_test;
mod shedding;

use std::sync::Arc;
use std::time::Duration;

use roomkeeper_delivery::fanout::Waiter;
use roomkeeper_delivery::mirror_wire::{JoinAsk, Refusal};
use roomkeeper_types::ShardId;

use crate::following::Followers;

pub(crate) use followed::Followed;
pub(crate) use follower::Joined;

/// A client's join on its way to a mirror.
pub(crate) struct NewJoin {
    pub(crate) ask: JoinAsk,
    /// Wakes the subscription for messages.
    pub(crate) waiter: Arc<Waiter>,
    /// How long subscriptions wait for an owner.
    pub(crate) hold: Duration,
}

/// This node's mirrors.
pub(crate) type Mirrors = Followers<follower::Follower>;

impl Mirrors {
    /// Joins a room of a shard at its owner.
    ///
    /// # Errors
    /// The owner has refused the join, or was lost; `rate_limited`: too many joins wait for it.
    pub(crate) async fn join(self: &Arc<Self>, shard: ShardId, join: NewJoin) -> Result<Joined, Refusal> {
        let reply = self.with(shard, join.hold, |follower| follower.join(join));
        let reply = reply.map_err(|error| Refusal { error, has_moved: false })?;
        reply.await.unwrap_or_else(|_| Err(Refusal::moved()))
    }
}
