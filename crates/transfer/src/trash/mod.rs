//! Lists, undeletes and purges the rooms in the [trash](roomkeeper_room::trash) of all shards.
//!
//! - `setting`: whether the cluster keeps deleted rooms.
//! - `wire`: the requests to a shard's owner.
//! - `shard`: that owner's answers.
//! - `undelete`: runs an undelete, `in_place` or as a `copy`.
//! - `eviction`: watches the disk and customers' limits, for which `oldest` purges rooms early.

mod copy;
mod eviction;
mod in_place;
mod oldest;
mod setting;
mod shard;
mod undelete;
mod wire;

use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, stream};
use roomkeeper_cluster::{Node, OperateError};
use roomkeeper_host::Route;
use roomkeeper_owner::Rooms;
use roomkeeper_types::{LifeId, RoomName, ShardId, UserId};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use undelete::Jobs;
use wire::{Operation, Request};

pub use setting::set_keeping;
pub use wire::{DeletedRoom, Progress, TrashError, Undeleted};

/// How long a request is retried after its first failure, which outlasts a failover.
const RETRY_TIME: Duration = Duration::from_secs(4);
const RETRY_PAUSE: Duration = Duration::from_millis(100);
const ASK_TIMEOUT: Duration = Duration::from_secs(8);
/// Shards that are asked at the same time.
const SHARDS_AT_ONCE: usize = 64;
/// What an import copies is on the disk twice for a while: in the log, and in the rows.
const WRITES_PER_BYTE: u64 = 2;

/// A page of the deleted rooms.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct DeletedRooms {
    /// Whether rooms that are deleted from now on are kept.
    pub keeping: bool,
    /// Sorted by name, then by life.
    pub rooms: Vec<DeletedRoom>,
    /// The `after` of the next page, unless this one is the last.
    pub next: Option<String>,
    /// One for each shard whose rooms are missing.
    pub errors: Vec<String>,
}

/// One node's part in the trash.
pub struct Trash {
    node: Node,
    rooms: Arc<Rooms>,
    jobs: Jobs,
}

impl Trash {
    /// Most rooms of a page.
    pub const PAGE_MAX: usize = 1_000;

    /// Answers other nodes until it is dropped. Run [`Trash::evict`] beside it.
    pub fn start(node: Node, rooms: Arc<Rooms>) -> Arc<Self> {
        let trash = Arc::new(Self { node, rooms, jobs: Jobs::default() });
        trash.node.serve_trash(Arc::<Self>::downgrade(&trash));
        trash
    }

    /// Turns the keeping of deleted rooms on or off. The rooms in the trash stay there.
    ///
    /// # Errors
    /// As [`set_keeping`].
    pub async fn set_keeping(&self, is_keeping: bool) -> Result<(), OperateError> {
        set_keeping(&self.node, is_keeping).await
    }

    /// At most `limit` rooms whose names have a prefix.
    pub async fn list(
        &self,
        prefix: String,
        after: Option<(RoomName, LifeId)>,
        limit: usize,
    ) -> DeletedRooms {
        let mut page = DeletedRooms { keeping: self.is_keeping(), ..DeletedRooms::default() };
        // One more shows whether there is a next page.
        let list = Operation::List { prefix, after, limit: limit + 1 };
        for (shard, rooms) in self.ask_each::<Vec<DeletedRoom>>(&self.all_shards(), &list).await {
            match rooms {
                Ok(rooms) => page.rooms.extend(rooms),
                Err(error) => page.errors.push(format!("shard {shard} cannot be read: {error}")),
            }
        }
        page.rooms
            .sort_by(|one, other| (one.room.as_str(), one.life).cmp(&(other.room.as_str(), other.life)));
        if page.rooms.len() > limit {
            page.rooms.truncate(limit);
            page.next = page.rooms.last().map(|last| format!("{}/{}", last.room, last.life));
        }
        page
    }

    /// Begins to bring a room back, unless that is running, and waits for a few seconds. Repeat it until it is done.
    ///
    /// # Errors
    /// The trash has no such room, or the undelete has failed. The room stays in the trash then.
    pub async fn undelete(
        &self,
        life: LifeId,
        name: Option<RoomName>,
        by: UserId,
    ) -> Result<Progress, TrashError> {
        self.check_life(life)?;
        self.ask(life.shard, &Operation::Undelete { life, name, by }).await
    }

    /// Purges a room now, and returns its name.
    ///
    /// # Errors
    /// The trash has no such room, or it is being undeleted.
    pub async fn purge(&self, life: LifeId) -> Result<RoomName, TrashError> {
        self.check_life(life)?;
        self.ask(life.shard, &Operation::Purge(life)).await
    }

    fn is_keeping(&self) -> bool {
        self.rooms.host().keep_deleted_ms().is_some()
    }

    fn check_life(&self, life: LifeId) -> Result<(), TrashError> {
        if life.shard.0 < self.node.shards().get() { Ok(()) } else { Err(TrashError::missing(life)) }
    }

    fn all_shards(&self) -> Vec<ShardId> {
        self.node.shards().iter().collect()
    }

    async fn ask_each<T: DeserializeOwned + Send>(
        &self,
        shards: &[ShardId],
        operation: &Operation,
    ) -> Vec<(ShardId, Result<T, TrashError>)> {
        let ask = |shard: ShardId| async move { (shard, self.ask(shard, operation).await) };
        stream::iter(shards.to_vec()).map(ask).buffered(SHARDS_AT_ONCE).collect().await
    }

    async fn ask<T: DeserializeOwned>(&self, shard: ShardId, operation: &Operation) -> Result<T, TrashError> {
        let request = Request { shard, operation: operation.clone() };
        let mut failed = None;
        loop {
            let answer = match self.rooms.host().route(shard) {
                Route::Elsewhere(owner) => {
                    let answer = self.node.ask_trash(owner.node, wire::encode(&request), ASK_TIMEOUT).await;
                    answer.map_err(TrashError::Unavailable)
                }
                Route::Owned(_) | Route::Electing(_) => Ok(self.answer_request(request.clone()).await),
            };
            match answer.and_then(|answer| wire::decode::<Result<T, TrashError>>(&answer)).flatten() {
                Err(TrashError::Unavailable(_))
                    if failed.get_or_insert_with(Instant::now).elapsed() < RETRY_TIME =>
                {
                    sleep(RETRY_PAUSE).await
                }
                result => return result,
            }
        }
    }
}
