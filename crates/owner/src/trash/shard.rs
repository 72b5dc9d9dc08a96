//! Answers the requests about the trash of a shard that this node owns.

use bytes::Bytes;
use futures::future::BoxFuture;
use roomkeeper_cluster::BackupHandler;
use roomkeeper_room::trash::{self, TrashedRoom};
use roomkeeper_room::{Command, Rows, RowsError};
use roomkeeper_types::{LifeId, RoomName};
use tokio::sync::oneshot;

use super::Trash;
use super::wire::{self, DeletedRoom, Oldest, Operation, Request, TrashError};
use crate::errors;
use crate::host::{Completion, Owned, Route, View};
use crate::local::current_view;
use crate::rooms::Rooms;

/// Most rooms of an [`Oldest`], and so of one sweep.
pub(super) const OLDEST_MAX: usize = 256;

impl BackupHandler for Trash {
    fn answer(&self, request: Bytes) -> BoxFuture<'_, Bytes> {
        Box::pin(async move {
            match wire::decode(&request) {
                Ok(request) => self.answer_request(request).await,
                Err(error) => failure(error),
            }
        })
    }
}

impl Trash {
    pub(super) async fn answer_request(&self, Request { shard, operation }: Request) -> Bytes {
        let Route::Owned(owned) = self.rooms.host.route(shard) else {
            return failure(TrashError::Unavailable("the shard has no owner at the moment".to_owned()));
        };
        match operation {
            Operation::List { prefix, after, limit } => {
                wire::encode(&self.read(&owned, move |rows| list(rows, &prefix, after, limit)).await)
            }
            Operation::Measure(prefixes) => {
                let measure_all = move |rows: &View| -> Result<Vec<u64>, RowsError> {
                    prefixes.iter().map(|prefix| measure(rows, prefix)).collect()
                };
                wire::encode(&self.read(&owned, measure_all).await)
            }
            Operation::Oldest(prefix) => {
                let spared = self.jobs.running();
                wire::encode(&self.read(&owned, move |rows| oldest(rows, &prefix, &spared)).await)
            }
            Operation::Undelete { life, name, by } => {
                wire::encode(&self.undelete_here(owned, life, name, by).await)
            }
            Operation::Purge(life) => wire::encode(&self.purge_here(&owned, life).await),
            Operation::Evict(lives) => wire::encode(&submit_purge(&owned, lives).await),
        }
    }

    pub(super) async fn find(&self, owned: &Owned, life: LifeId) -> Result<TrashedRoom, TrashError> {
        self.read(owned, move |rows| trash::find(rows, life)).await?.ok_or_else(|| TrashError::missing(life))
    }

    async fn purge_here(&self, owned: &Owned, life: LifeId) -> Result<RoomName, TrashError> {
        let name = self.find(owned, life).await?.row.name;
        if self.jobs.running().contains(&life) {
            return Err(TrashError::Refused("the room is being undeleted".to_owned()));
        }
        submit_purge(owned, vec![life]).await?;
        Ok(name)
    }

    /// Reads rows that hold everything acked before the call.
    async fn read<T: Send + 'static>(
        &self,
        owned: &Owned,
        read: impl FnOnce(&View) -> Result<T, RowsError> + Send + 'static,
    ) -> Result<T, TrashError> {
        let view = current_view(&self.rooms, owned).await?;
        Ok(self.rooms.read_rows(move || read(&view)).await?)
    }
}

fn failure(error: TrashError) -> Bytes {
    wire::encode(&Err::<(), _>(error))
}

pub(super) async fn submit_purge(owned: &Owned, lives: Vec<LifeId>) -> Result<(), TrashError> {
    submit(owned, trash::purge(lives)).await
}

/// Drops the undelivered deletion of a room that has returned in another shard, because its name was placed there meanwhile. Webhooks
/// notice a return only within one shard (`webhooks/returned.rs`).
pub(super) async fn withdraw_deletion(rooms: &Rooms, owned: &Owned, life: LifeId) -> Result<(), TrashError> {
    let view = owned.view();
    match rooms.read_rows(move || roomkeeper_room::DeletedRoom::removal_for_all(&view, life)).await? {
        Some(removal) => submit(owned, removal).await,
        None => Ok(()),
    }
}

async fn submit(owned: &Owned, command: Command) -> Result<(), TrashError> {
    let (done, outcome) = oneshot::channel();
    owned.submit(command, Completion::new(move |result| drop(done.send(result)))).await;
    let submitted = outcome.await.map_err(|_| errors::no_owner())?;
    submitted.map_err(|error| errors::unsubmitted(&error))?;
    Ok(())
}

fn list(
    rows: &impl Rows,
    prefix: &str,
    after: Option<(RoomName, LifeId)>,
    limit: usize,
) -> Result<Vec<DeletedRoom>, RowsError> {
    let mut found = Vec::new();
    trash::scan(rows, prefix, after.as_ref().map(|(name, life)| (name, *life)), |room| {
        found.push(DeletedRoom::from(room));
        found.len() < limit
    })?;
    Ok(found)
}

fn measure(rows: &impl Rows, prefix: &str) -> Result<u64, RowsError> {
    let mut bytes = 0;
    trash::scan(rows, prefix, None, |room| {
        bytes += DeletedRoom::from(room).bytes;
        true
    })?;
    Ok(bytes)
}

fn oldest(rows: &impl Rows, prefix: &str, spared: &[LifeId]) -> Result<Oldest, RowsError> {
    let mut oldest = Oldest::default();
    trash::scan(rows, prefix, None, |room| {
        if !spared.contains(&room.life) {
            let room = DeletedRoom::from(room);
            oldest.bytes += room.bytes;
            oldest.rooms.push(room);
        }
        if oldest.rooms.len() == 2 * OLDEST_MAX {
            oldest.sort_and_bound();
        }
        true
    })?;
    oldest.sort_and_bound();
    Ok(oldest)
}

impl Oldest {
    pub(super) fn sort_and_bound(&mut self) {
        self.rooms.sort_by_key(|room| (room.deleted, room.life));
        self.rooms.truncate(OLDEST_MAX);
    }
}
