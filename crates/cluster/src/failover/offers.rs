//! Offers the shards of a node without space to other nodes. A separate task, so that a slow hand-over does not delay
//! the checks of the disk.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use roomkeeper_types::{NodeId, ShardId};

use crate::failover::leadership::Leadership;

/// How often shards are offered while there is no room.
const AGAIN: Duration = Duration::from_secs(5);
/// Shards that are offered at the same time.
const AT_ONCE: usize = 4;

/// Offers shards to other nodes whenever the disk is full, until the node stops.
pub(crate) async fn offer_shards(leadership: Arc<Leadership>) {
    loop {
        while !leadership.space.is_full() {
            leadership.space.filled.notified().await;
        }
        let owned = leadership.table.held().into_iter().map(|held| offer(&leadership, held.shard()));
        futures::stream::iter(owned).buffer_unordered(AT_ONCE).collect::<()>().await;
        tokio::time::sleep(AGAIN).await;
    }
}

/// Hands a shard to the first voter that takes it. Voters whose pings say that they are full are not asked.
async fn offer(leadership: &Leadership, shard: ShardId) {
    let Some(local) = leadership.shards.get(shard) else { return };
    let voters = local.group.status().voters;
    let others: Vec<NodeId> =
        voters.iter().map(|voter| voter.node).filter(|node| *node != leadership.me).collect();
    for node in others {
        match leadership.hand_over(shard, node, "it is out of disk space or file descriptors").await {
            Ok(()) => return,
            Err(error) => tracing::debug!(%shard, %node, %error, "not taken"),
        }
    }
}
