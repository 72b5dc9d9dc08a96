//! Brings the pending changes of a shard's block lists to every shard.
//!
//! A shard that misses a delivery holds up no other. The changes then stay pending, and are delivered again once all shards have an
//! owner. A backup pauses deliveries as it pauses the outbox, so that its views of the shards agree.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::join_all;
use roomkeeper_host::{Owned, Owner, Route};
use roomkeeper_net::shared_tick;
use roomkeeper_protocol::Error;
use roomkeeper_room::read::BlockDelivery;
use roomkeeper_room::{BlockCopy, Blocks, Command, Effect};
use roomkeeper_sabotage::{self as sabotage, Bug};
use roomkeeper_types::{NodeId, ShardId};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout_at};

use super::migration::migrate;
use super::submit;
use crate::rooms::Rooms;

/// Between two checks whether this node owns a shard, and before a failed step is repeated.
const RETRY: Duration = Duration::from_secs(1);
/// Pause after a delivery. The changes that arrive meanwhile share the next one.
const PAUSE: Duration = Duration::from_millis(20);
/// How long a delivery waits for a node.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(5);

impl Rooms {
    /// Copies the block lists of the shards that this node owns, for as long as it runs.
    pub(crate) async fn copy_blocks(&self) {
        let shards = self.host.shards();
        let changed: Arc<[Notify]> = shards.iter().map(|_| Notify::new()).collect();
        let listener = changed.clone();
        self.hub.listen_to_effects(Box::new(move |shard, effects| {
            if effects.iter().any(|effect| Effect::changed_block_room(effect).is_some()) {
                listener[shard.0 as usize].notify_one();
            }
        }));
        let copiers =
            shards.iter().zip(changed.iter()).map(|(shard, changed)| self.copy_blocks_of(shard, changed));
        join_all(copiers).await;
    }

    async fn copy_blocks_of(&self, shard: ShardId, changed: &Notify) {
        loop {
            if let Route::Owned(owned) = self.host.route(shard)
                && self.host.is_upgrade_finished()
            {
                let copier = Copier { rooms: self, owned: &owned, changed };
                tokio::select! {
                    Err(error) = copier.run() => tracing::info!(%shard, %error, "cannot copy block lists, will retry"),
                    () = owned.lost() => {}
                }
                shared_tick(RETRY).await;
                continue;
            }
            tokio::select! {
                () = shared_tick(RETRY) => {}
                () = changed.notified() => {}
            }
        }
    }
}

/// Works for one ownership.
struct Copier<'a> {
    rooms: &'a Rooms,
    owned: &'a Owned,
    changed: &'a Notify,
}

impl Copier<'_> {
    async fn run(&self) -> Result<!, Error> {
        let migrating = migrate(self.rooms, self.owned, self.changed);
        let (never, ()) = tokio::try_join!(self.deliver_changes(), migrating)?;
        never
    }

    async fn deliver_changes(&self) -> Result<!, Error> {
        let mut sent = 0;
        let mut has_missed = false;
        loop {
            let view = self.owned.view();
            let BlockDelivery { versions, copies } =
                self.rooms.read_rows(move || BlockDelivery::read(&view, sent)).await?;
            let Some(&newest) = versions.last() else {
                tokio::select! {
                    () = self.changed.notified() => {}
                    () = shared_tick(RETRY), if has_missed => if self.all_have_owners() {
                        (sent, has_missed) = (0, false);
                    },
                }
                continue;
            };
            sent = newest;
            self.rooms.host.outbox_resumed().await;
            if self.deliver(&copies).await {
                self.rooms.host.outbox_resumed().await;
                submit(self.owned, Command::Blocks(Blocks::Delivered(versions))).await?;
            } else {
                has_missed = true;
            }
            sleep(PAUSE).await;
        }
    }

    fn all_have_owners(&self) -> bool {
        let host = &self.rooms.host;
        host.shards().iter().all(|shard| !matches!(host.route(shard), Route::Electing(_)))
    }

    /// Sends one request to each node. Returns whether every shard has stored the copies.
    async fn deliver(&self, copies: &[BlockCopy]) -> bool {
        let Rooms { host, peers, .. } = self.rooms;
        let mut here = Vec::new();
        let mut there: BTreeMap<NodeId, (Owner, Vec<ShardId>)> = BTreeMap::new();
        let mut is_complete = true;
        for shard in host.shards().iter() {
            match host.route(shard) {
                Route::Owned(_) => here.push(shard),
                Route::Elsewhere(_) if sabotage::is(Bug::DroppedBlockEvent) => {}
                Route::Elsewhere(owner) => {
                    there.entry(owner.node).or_insert((owner, Vec::new())).1.push(shard)
                }
                Route::Electing(_) => is_complete = false,
            }
        }
        let deadline = Instant::now() + DELIVERY_TIMEOUT;
        let body = BlockCopy::encode_all(copies);
        let local =
            self.rooms.store_blocks(&here, copies).map(|stored| stored.map_err(|error| error.to_string()));
        let mut deliveries = vec![local.boxed()];
        for (owner, shards) in there.values() {
            let remote = self.rooms.relay(owner, peers.store_blocks(owner, shards, body.clone(), deadline));
            deliveries.push(remote.map(|stored| stored.map_err(|error| error.to_string())).boxed());
        }
        for stored in join_all(deliveries.into_iter().map(|delivery| timeout_at(deadline, delivery))).await {
            if let Err(error) = stored.unwrap_or_else(|elapsed| Err(elapsed.to_string())) {
                tracing::debug!(shard = %self.owned.shard(), %error, "a node gets block lists later");
                is_complete = false;
            }
        }
        is_complete
    }
}
