//! This node's copies of the rooms that its clients are subscribed to, whichever node owns them.
//!
//! A node has one **mirror** of each shard that it needs, with one stream to the shard's owner, also if it is the owner itself. The stream
//! brings each message, signal and change of presence once, and fills a feed from which the node's subscribers pull. The mirror outlasts
//! its stream: it tells the next owner where each feed ends, so a feed has no gaps, and a subscription needs no request of its own.
//!
//! The mirror always reads, and a full feed drops its oldest batches. Clients that are too far behind read pages of the log over the same
//! stream. So a slow client holds up neither the mirror nor the owner.
//!
//! - `wire`: the requests and reports on the stream. [`feeder`](crate::feeder) is the owner's end.
//! - `follower` keeps the stream, and `rooms` decides what to ask and what a report means.
//! - `followed`: one subscription's access to its room. `pages`: the pages that subscriptions wait for.
//! - `lease`: whether an owner has answered recently. A node that was paused finds outdated messages in its sockets.
//! - `recency`: the same for one stream, also of summaries.
//! - `shedding`: the events that give way while joins wait.

mod followed;
mod follower;
mod lease;
mod pages;
mod recency;
mod rooms;
#[cfg(test)]
mod rooms_test;
mod shedding;
pub(crate) mod wire;

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use roomkeeper_relay::{OwnerElsewhere, Peers, RelayError};
use roomkeeper_types::ShardId;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::fanout::{Hub, Waiter};
use crate::host::{Host, Owner, Tenure};
use crate::limits::{Admission, refuse_mirror_join};
use crate::metrics::Limited;
use crate::router::{Router, route_after};
use follower::{Follower, Unqueued};
use rooms::JOINS_MAX;
use wire::{JoinAsk, Refusal};

pub(crate) use followed::Followed;
pub(crate) use follower::{Joined, LocalFeeder};
pub(crate) use lease::Probes;
pub(crate) use pages::{Page, PageAsk, Reading};
pub(crate) use recency::{DOUBT_CHECK, Recency, StreamEnd};

/// A node of the cluster accepts a stream at once or is not there.
const OPEN_TIMEOUT: Duration = Duration::from_secs(2);

/// What mirrors, and the followers of summaries, need of their node.
#[derive(Clone)]
pub(crate) struct Node {
    pub(crate) host: Arc<dyn Host>,
    pub(crate) router: Arc<Router>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) admission: Arc<Admission>,
    /// Counts what the mirrors deliver.
    pub(crate) hub: Arc<Hub>,
    pub(crate) tasks: TaskTracker,
    /// Cancelled when the node stops.
    pub(crate) stop: CancellationToken,
}

impl Node {
    /// Exchanges frames with a shard's owner under `path`. They end when the shard has a newer owner, as this one may have died
    /// silently. `None`: it cannot be reached, or is not the owner.
    async fn open_stream(
        &self,
        owner: &Owner,
        path: &str,
        outgoing: BoxStream<'static, Bytes>,
    ) -> Option<BoxStream<'static, io::Result<Bytes>>> {
        let host = self.host.clone();
        let Tenure { shard, epoch } = owner.tenure();
        let mut overtaken = Box::pin(async move { route_after(host.as_ref(), shard, epoch).await });
        let path = format!("{path}/{}", shard.0);
        let opened = tokio::select! {
            opened = timeout(OPEN_TIMEOUT, self.peers.exchange_frames(owner, &path, outgoing)) => opened,
            () = &mut overtaken => return None,
        };
        match opened.unwrap_or_else(|_| Err(RelayError::Unsent("it took too long".to_owned()))) {
            Ok(frames) => Some(frames.take_until(overtaken).boxed()),
            Err(RelayError::Misdirected(OwnerElsewhere { node: Some(node), epoch, .. })) => {
                self.host.learn_owner(shard, node, epoch);
                None
            }
            Err(error) => {
                tracing::debug!(node = owner.node.0, path, %error, "cannot follow a shard");
                None
            }
        }
    }
}

/// Whether messages may be handed out now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Readiness {
    /// They may.
    Ready,
    /// The ownership is in doubt: it may be over, or this node was held up.
    Doubtful,
}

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
    node: Node,
    shards: Mutex<HashMap<ShardId, Arc<Follower>>>,
    pub(crate) probes: Arc<Probes>,
    /// Counts the subscriptions that could not be continued under a new owner.
    failures: Counter,
    limited: Limited,
}

impl Mirrors {
    pub(crate) fn new(node: Node, failures: Counter, limited: Limited) -> Self {
        Self { shards: Mutex::default(), probes: Probes::new(node.clone()), failures, limited, node }
    }

    /// Joins a room of a shard at its owner. `feeder` serves the shard while this node owns it.
    ///
    /// # Errors
    /// The owner has refused the join, or was lost; `rate_limited`: too many joins wait for it.
    pub(crate) async fn join(
        &self,
        shard: ShardId,
        mut join: NewJoin,
        feeder: impl Fn() -> LocalFeeder,
    ) -> Result<Joined, Refusal> {
        let hold = join.hold;
        let start = || {
            Follower::start(
                self.node.clone(),
                self.probes.clone(),
                self.failures.clone(),
                shard,
                feeder(),
                hold,
            )
        };
        let reply = {
            let mut shards = self.shards.lock();
            loop {
                match shards.entry(shard).or_insert_with(start).join(join) {
                    Ok(reply) => break reply,
                    Err(Unqueued::Ended(returned)) => join = *returned,
                    Err(Unqueued::Full) => {
                        let error = refuse_mirror_join(&self.limited, JOINS_MAX).into();
                        return Err(Refusal { error, has_moved: false });
                    }
                }
                shards.remove(&shard);
            }
        };
        reply.await.unwrap_or_else(|_| Err(Refusal::moved()))
    }

    /// Resolves when the owner cannot be reached, or gives no sign of life.
    pub(crate) async fn lost(&self, owner: &Owner) {
        self.probes.watch(owner).ended().await;
    }
}
