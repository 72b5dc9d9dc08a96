//! Tells a shard's other replicas which of its rooms are searched. They build their own filters, so the next owner has them.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use futures::future::join_all;
use roomkeeper_net::shared_tick;
use roomkeeper_protocol::{Error, ErrorCode};
use roomkeeper_relay::{Destination, Peers};
use roomkeeper_types::{LifeId, ReplicaId};
use tokio::time::Instant;

use super::Searches;
use super::indexer::{Indexer, REVIEW_EVERY};

const ANNOUNCE_EVERY: Duration = Duration::from_secs(5);
/// Most rooms of one request.
const ROOMS_MAX: usize = 4_096;

/// Never returns.
pub(super) async fn announce_rooms(indexer: &Indexer, peers: &Peers) {
    loop {
        // A replica that lagged has ignored the rooms that it lacked, so all are repeated now and then.
        let mut told: HashMap<ReplicaId, HashSet<LifeId>> = HashMap::new();
        let begun = Instant::now();
        while begun.elapsed() < REVIEW_EVERY {
            shared_tick(ANNOUNCE_EVERY).await;
            let lives = indexer.rooms();
            if !lives.is_empty() {
                announce_new(indexer, peers, &lives, &mut told).await;
            }
        }
    }
}

async fn announce_new(
    indexer: &Indexer,
    peers: &Peers,
    lives: &[LifeId],
    told: &mut HashMap<ReplicaId, HashSet<LifeId>>,
) {
    let map = indexer.host.map();
    let deadline = Instant::now() + ANNOUNCE_EVERY;
    let mut requests = Vec::new();
    for of_shard in lives.chunk_by(|one, other| one.shard == other.shard) {
        let Some(shard) = map.shards.iter().find(|entry| entry.shard == of_shard[0].shard) else { continue };
        for replica in shard.replicas.iter().filter(|replica| replica.node != map.node) {
            let Some(node) = map.nodes.iter().find(|it| it.node == replica.node && it.alive) else {
                continue;
            };
            let known = told.entry(replica.replica).or_default();
            let new: Vec<LifeId> =
                of_shard.iter().copied().filter(|life| !known.contains(life)).take(ROOMS_MAX).collect();
            if new.is_empty() {
                continue;
            }
            let to = Destination { node: node.node, url: &node.url };
            requests.push(async move {
                let sent = peers.announce_searched(to, &new, deadline).await;
                (replica.replica, sent.map(|()| new))
            });
        }
    }
    for (replica, sent) in join_all(requests).await {
        match sent {
            Ok(lives) => told.entry(replica).or_default().extend(lives),
            Err(error) => tracing::debug!(%replica, %error, "cannot announce searched rooms, will retry"),
        }
    }
}

impl Searches {
    /// Starts to store the filters of rooms that another replica has announced.
    ///
    /// # Errors
    /// `unavailable`: this node's replica has no rows yet.
    pub fn index_announced(&self, lives: &[LifeId]) -> Result<(), Error> {
        let not_ready = || Error::new(ErrorCode::Unavailable, "this node cannot build search filters yet");
        let indexer = self.indexer.get().ok_or_else(not_ready)?;
        for of_shard in lives.chunk_by(|one, other| one.shard == other.shard) {
            indexer.host.local(of_shard[0].shard).and_then(|copy| copy.applied).ok_or_else(not_ready)?;
            of_shard.iter().filter(|life| !indexer.has(**life)).for_each(|life| indexer.schedule(*life));
        }
        Ok(())
    }
}
