//! Watched summaries: each user's unread count and the last message of a room. `docs/reading.md` describes them.
//!
//! A watched summary is a **line**, and lives at its client's node. That node follows each shard that it needs over one stream, also if
//! it owns the shard. The owner tells it once how a room has changed, and the node advances all its lines from that. Only where that is
//! not enough does the node ask for a user's position. The owner keeps nothing for a line.
//!
//! - `wire`: the requests and reports on the stream.
//! - At the client's node, `follower` keeps the stream, and `lines` decides for one room.
//! - At the owner, `reporter` serves the streams, `reported` decides which room is due, and `compute` reads its rows.
//! - `conversation`: what a room with `meta` or receipts adds for all its users. Other rooms pay nothing for it.

mod compute;
mod conversation;
mod follower;
mod lines;
#[cfg(test)]
mod lines_test;
mod reported;
mod reporter;
mod schedule;
mod value;
mod wire;

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use parking_lot::Mutex;
use roomkeeper_cluster::Reads;
use roomkeeper_types::ShardId;

use crate::host::Owned;
use crate::limits::WorkAccounts;
use crate::mirrors::{Node, Probes};
use follower::Follower;
use reporter::Reporters;

pub(crate) use compute::read_once;
pub(crate) use conversation::read_meta;
pub(crate) use follower::LineGuard;
pub(crate) use lines::NewLine;

/// The lines of this node's clients, and the reports on its own shards.
pub(crate) struct Summaries {
    node: Node,
    probes: Arc<Probes>,
    followers: Mutex<HashMap<ShardId, Arc<Follower>>>,
    reporters: Arc<Reporters>,
}

impl Summaries {
    pub(crate) fn new(node: Node, probes: Arc<Probes>, reads: Reads, work: Arc<WorkAccounts>) -> Self {
        let reporters = Reporters::new(&node.hub, reads, work);
        Self { node, probes, followers: Mutex::default(), reporters }
    }

    /// Sends the values of a summary to its viewer until the guard is dropped. `shard` holds the room, and `hold` is how long lines wait
    /// for an owner.
    pub(crate) fn watch(&self, shard: ShardId, mut line: NewLine, hold: Duration) -> LineGuard {
        let start =
            || Follower::start(self.node.clone(), self.probes.clone(), self.reporters.clone(), shard, hold);
        let mut followers = self.followers.lock();
        loop {
            match followers.entry(shard).or_insert_with(start).add(line, hold) {
                Ok(guard) => return guard,
                Err(refused) => line = *refused,
            }
            followers.remove(&shard);
        }
    }

    /// Serves another node that follows a shard of this one.
    pub(crate) fn report(
        &self,
        owned: Owned,
        requests: BoxStream<'static, io::Result<Bytes>>,
    ) -> BoxStream<'static, Bytes> {
        let reports = self.reporters.serve(owned, wire::decode(requests));
        wire::encode(reports).take_until(self.node.stop.clone().cancelled_owned()).boxed()
    }
}
