//! Where a room is: the shard that holds it, and that shard's owner.
//!
//! A room's name hashes to a shard, which holds the room or forwards to the shard that does. A forward is never removed, so
//! a node may remember one for as long as it likes, and may believe any copy of the hash shard that has one. Only the hash
//! shard's owner knows that there is none. So a room is looked up in this order: what is remembered, this node's copy of
//! the hash shard, its owner if that is another node. The owner's answer may be outdated a moment later; then the
//! room's log says so, see `LocalRoom` in the crate `owner`.

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use lru::LruCache;
use roomkeeper_cluster::Reads;
use roomkeeper_fair::Mutex;
use roomkeeper_protocol::{Error, ErrorCode, OwnerHint};
use roomkeeper_room::read;
use roomkeeper_room::row::NameRow;
use roomkeeper_types::{Epoch, NodeId, RoomName, ShardId};
use tokio::time::Instant;

use crate::errors::LOG_TARGET;
use crate::host::{Host, Route, Tenure};

/// A command that the log refused may be the first to learn that the ownership is over; the owner itself learns it within this
/// time.
pub const OWNERSHIP_ENDS: Duration = Duration::from_millis(250);
/// How long to wait for the last outcomes of a lost ownership, and for the name of the new owner.
pub const SETTLE_TIMEOUT: Duration = Duration::from_millis(50);
/// Pause before an owner that did not answer is asked again, if there is no newer one.
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// How long one wait for a newer owner lasts before it is renewed.
const WATCH_ROUND: Duration = Duration::from_secs(60);
/// Most forwards that are remembered, at about 200 bytes each. The least recently used is dropped.
const REMEMBERED: NonZeroUsize = NonZeroUsize::MIN.saturating_add(16_383);
/// How long to wait for the owner of a hash shard to say where a room is. Then the client is sent to that owner.
const ASK_TIMEOUT: Duration = Duration::from_secs(1);
/// How long to wait for the disk when this node's own copy is read.
const COPY_TIMEOUT: Duration = Duration::from_millis(500);

/// Finds the shard that holds a room, and its owner.
pub struct Router {
    host: Arc<dyn Host>,
    reads: Reads,
    forwards: Mutex<LruCache<RoomName, ShardId>>,
}

/// The shard that holds a room, as far as this node knows by itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Found {
    /// The shard that holds it, or would.
    pub shard: ShardId,
    /// Known only by the hash of the room's name.
    pub by_hash_only: bool,
}

impl Router {
    /// A router that knows no forwards yet.
    pub fn new(host: Arc<dyn Host>, reads: Reads) -> Self {
        Self { host, reads, forwards: Mutex::new(LruCache::new(REMEMBERED)) }
    }

    /// The shard that holds the room, as far as this node knows. At most one get.
    pub async fn find(&self, room: &RoomName) -> Found {
        let known = |shard| Found { shard, by_hash_only: false };
        if let Some(shard) = self.forwards.lock().get(room) {
            return known(*shard);
        }
        let hash = self.host.hash_shard(room);
        let unknown = Found { shard: hash, by_hash_only: true };
        let Some(copy) = self.host.local(hash) else { return unknown };
        let name = room.clone();
        let reading = self.reads.read(&copy.view, move |view| read::name_row(view, &name));
        match tokio::time::timeout(COPY_TIMEOUT, reading).await {
            Ok(Ok(Some(NameRow::Forward { shard, .. }))) => {
                self.learn_forward(room, shard);
                known(shard)
            }
            Ok(Ok(Some(NameRow::Life(_)))) => known(hash),
            Ok(Ok(None)) | Err(_) => unknown,
            Ok(Err(error)) => {
                tracing::error!(target: LOG_TARGET, %room, %error, "cannot read where a room is");
                unknown
            }
        }
    }

    /// The shard that holds the room. Asks the owner of its hash shard if this node does not know.
    pub async fn locate(&self, room: &RoomName, deadline: Instant) -> ShardId {
        let found = self.find(room).await;
        if found.by_hash_only { self.ask(room, deadline).await } else { found.shard }
    }

    /// Asks the owner of the room's hash shard which shard holds the room.
    async fn ask(&self, room: &RoomName, deadline: Instant) -> ShardId {
        let deadline = deadline.min(Instant::now() + ASK_TIMEOUT);
        match self.host.locate(room, deadline).await {
            Ok(shard) => {
                self.learn_forward(room, shard);
                shard
            }
            Err(error) => {
                tracing::debug!(target: LOG_TARGET, %room, %error, "cannot ask where a room is");
                self.host.hash_shard(room)
            }
        }
    }

    /// Puts the room on a shard with little load, unless it has a shard already. Returns that shard.
    ///
    /// # Errors
    /// `unavailable`: its hash shard's owner did not answer, but may have placed the room.
    pub async fn place(&self, room: &RoomName, deadline: Instant) -> Result<ShardId, Error> {
        let found = self.find(room).await;
        if !found.by_hash_only {
            return Ok(found.shard);
        }
        match self.host.place(room, deadline).await {
            Ok(shard) => {
                self.learn_forward(room, shard);
                Ok(shard)
            }
            Err(error) => Err(Error::new(ErrorCode::Unavailable, error.to_string())),
        }
    }

    /// Remembers a forward, which must come from rows or from another node.
    pub fn learn_forward(&self, room: &RoomName, shard: ShardId) {
        if shard != self.host.hash_shard(room) && shard.0 < self.host.shards().get() {
            self.forwards.lock().put(room.clone(), shard);
        }
    }

    /// Remembers what another node says about the owner of the room's shard, by default its hash shard.
    pub fn learn_owner(
        &self,
        room: &RoomName,
        shard: Option<ShardId>,
        (node, epoch): (Option<NodeId>, Epoch),
    ) {
        let shard = shard.unwrap_or_else(|| self.host.hash_shard(room));
        self.learn_forward(room, shard);
        if let Some(node) = node {
            self.host.learn_owner(shard, node, epoch);
        }
    }

    /// Remembers what a hint says.
    pub fn learn_hint(&self, hint: &OwnerHint) {
        self.learn_owner(&hint.room, hint.shard, (hint.node, hint.epoch));
    }

    /// The owner of the room. Waits until `deadline` while there is none, or none newer than `stale`. Does not wait
    /// for a relayed request: the relaying node does.
    pub async fn route(
        &self,
        room: &RoomName,
        mut found: Found,
        relayed: bool,
        stale: Option<Tenure>,
        deadline: Instant,
    ) -> Route {
        let host = self.host.as_ref();
        loop {
            let shard = found.shard;
            let route = if relayed {
                host.route(shard)
            } else {
                let stale = stale.filter(|stale| stale.shard == shard).map(|stale| stale.epoch);
                next_route(host, shard, stale, deadline).await
            };
            if !found.by_hash_only {
                return route;
            }
            let shard = match &route {
                // This node's copy may have become the authority meanwhile.
                Route::Owned(_) => self.find(room).await.shard,
                Route::Elsewhere(_) => self.ask(room, deadline).await,
                Route::Electing(_) => shard,
            };
            if shard == found.shard {
                return route;
            }
            found = Found { shard, by_hash_only: false };
        }
    }
}

/// The shard's owner, waited for until `deadline`. Prefers one newer than `stale`, but returns the same one after a
/// pause, as it may only have been cut off for a moment.
pub async fn next_route(host: &dyn Host, shard: ShardId, stale: Option<Epoch>, deadline: Instant) -> Route {
    if stale.is_some() {
        let pause = deadline.min(Instant::now() + RETRY_PAUSE);
        match host.wait_route(shard, stale, pause).await {
            Route::Electing(_) => {}
            route => return route,
        }
    }
    if Instant::now() >= deadline {
        // The time is up, and there is no newer owner.
        return match host.route(shard) {
            Route::Owned(owned) => Route::Owned(owned),
            route => Route::Electing(route.tenure()),
        };
    }
    host.wait_route(shard, None, deadline).await
}

/// Resolves when the shard is known to have an owner whose epoch is above `epoch`.
pub async fn route_after(host: &dyn Host, shard: ShardId, epoch: Epoch) {
    loop {
        let found = match host.wait_route(shard, Some(epoch), Instant::now() + WATCH_ROUND).await {
            Route::Owned(owned) => owned.epoch() > epoch,
            Route::Elsewhere(owner) => owner.epoch > epoch,
            Route::Electing(_) => false,
        };
        if found {
            return;
        }
        // A node that stops does not wait for routes any more.
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

/// For few clients.
const SHORTEST: Duration = Duration::from_millis(50);
/// Longest time that a client is asked to wait.
const LONGEST: Duration = Duration::from_secs(5);
/// Clients that a node with two cores can take back in a millisecond.
const PER_MILLISECOND: usize = 4;

/// The time over which `clients` should come back.
pub fn spread(clients: usize) -> Duration {
    let millis = u64::try_from(clients / PER_MILLISECOND).unwrap_or(u64::MAX);
    Duration::from_millis(millis).clamp(SHORTEST, LONGEST)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spread_grows_with_the_clients_between_its_bounds() {
        let millis = [0, 100, 2_000, 10_000, 65_536, usize::MAX].map(|clients| spread(clients).as_millis());
        assert_eq!(millis, [50, 50, 500, 2_500, 5_000, 5_000]);
    }
}
