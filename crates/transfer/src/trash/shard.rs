//! Answers the requests about the trash of a shard that this node owns.

use bytes::Bytes;
use futures::future::BoxFuture;
use roomkeeper_cluster::BackupHandler;
use roomkeeper_host::{Completion, Owned, Route, View, errors};
use roomkeeper_owner::{Rooms, current_view};
use roomkeeper_room::{Command, Outcome, Rows, RowsError, trash};
use roomkeeper_types::{LifeId, RoomName, Timestamp};
use tokio::sync::oneshot;

use super::wire::{self, DeletedRoom, Evicted, Operation, Request, TrashError};
use super::{Trash, oldest};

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
        let Route::Owned(owned) = self.rooms.host().route(shard) else {
            return failure(TrashError::Unavailable("the shard has no owner at the moment".to_owned()));
        };
        match operation {
            Operation::List { prefix, after, limit } => wire::encode(
                &read_current(&self.rooms, &owned, move |rows| list(rows, &prefix, after, limit)).await,
            ),
            Operation::Measure(prefixes) => {
                let measure_all = move |rows: &View| -> Result<Vec<u64>, RowsError> {
                    prefixes.iter().map(|prefix| measure(rows, prefix)).collect()
                };
                wire::encode(&read_current(&self.rooms, &owned, measure_all).await)
            }
            Operation::Ages { prefix, span, step_ms } => {
                let spared = self.jobs.running();
                let ages = move |rows: &View| oldest::ages(rows, &prefix, (span, step_ms), &spared);
                wire::encode(&read_current(&self.rooms, &owned, ages).await)
            }
            Operation::Undelete { life, name, by } => {
                wire::encode(&self.undelete_here(owned, life, name, by).await)
            }
            Operation::Purge(life) => wire::encode(&self.purge_here(&owned, life).await),
            Operation::EvictBefore { prefix, before, after } => {
                wire::encode(&self.evict_here(&owned, prefix, before, after).await)
            }
        }
    }

    async fn purge_here(&self, owned: &Owned, life: LifeId) -> Result<RoomName, TrashError> {
        let room = read_current(&self.rooms, owned, move |rows| trash::find(rows, life)).await?;
        let name = room.ok_or_else(|| TrashError::missing(life))?.row.name;
        if self.jobs.running().contains(&life) {
            return Err(TrashError::Refused("the room is being undeleted".to_owned()));
        }
        submit(owned, trash::purge_for_good(life)).await?;
        Ok(name)
    }

    async fn evict_here(
        &self,
        owned: &Owned,
        prefix: String,
        before: Timestamp,
        after: Option<(RoomName, LifeId)>,
    ) -> Result<Evicted, TrashError> {
        let victims = move |rows: &View| oldest::victims(rows, &prefix, before, after);
        let mut page = read_current(&self.rooms, owned, victims).await?;
        let spared = self.jobs.running();
        page.lives.retain(|life| !spared.contains(life));
        if !page.lives.is_empty() {
            submit_purge(owned, page.lives.clone()).await?;
        }
        Ok(page)
    }
}

/// Reads rows that hold everything acked before the call.
pub(super) async fn read_current<T: Send + 'static>(
    rooms: &Rooms,
    owned: &Owned,
    read: impl FnOnce(&View) -> Result<T, RowsError> + Send + 'static,
) -> Result<T, TrashError> {
    let view = current_view(rooms, owned).await?;
    Ok(rooms.read_rows(move || read(&view)).await?)
}

fn failure(error: TrashError) -> Bytes {
    wire::encode(&Err::<(), _>(error))
}

pub(super) async fn submit_purge(owned: &Owned, lives: Vec<LifeId>) -> Result<(), TrashError> {
    submit(owned, trash::purge(lives)).await.map(drop)
}

pub(super) async fn submit(owned: &Owned, command: Command) -> Result<Outcome, TrashError> {
    let (done, outcome) = oneshot::channel();
    owned.submit(command, Completion::new(move |result| drop(done.send(result)))).await;
    let submitted = outcome.await.map_err(|_| errors::no_owner())?;
    Ok(submitted.map_err(|error| errors::unsubmitted(&error))?)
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
