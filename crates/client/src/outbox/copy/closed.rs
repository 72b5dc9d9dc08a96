//! Brings redactions, erasures, revocations and deletions to the copies of rooms that no view shows, and sends their read marks.
//!
//! A copy only loses content here. It keeps its life and its position, so that its next follower reports a deletion or a restore.

use std::collections::HashMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use roomkeeper_protocol::{ErrorCode, From};
use roomkeeper_types::{LifeId, Offset, RoomName};
use tokio::sync::watch;
use tokio::time::sleep;

use super::cache::{self, About};
use super::follow::CATCH_UP_MAX;
use super::{read_position, removals};
use crate::outbox::{KnownLife, Mode, Shared};
use crate::{Error, LogItem, Room};

/// Open rooms and unsent messages go first after opening.
const FIRST_ROUND: Duration = Duration::from_secs(2);
const ROUND: Duration = Duration::from_secs(300);
const BETWEEN_ROOMS: Duration = Duration::from_millis(500);
const PAGE: u32 = 200;

/// Runs until the outbox is closed.
pub(crate) async fn follow_closed_rooms(outbox: Arc<Shared>) {
    let mut mode = outbox.mode();
    let mut rooms = ClosedRooms { outbox: &outbox, read: HashMap::new() };
    while mode.wait_for(|mode| *mode != Mode::Offline).await.is_ok_and(|mode| *mode == Mode::Online) {
        tokio::select! {
            () = rooms.update_often() => {}
            _ = mode.wait_for(|mode| *mode != Mode::Online) => {}
        }
    }
    outbox.task_ended();
}

struct ClosedRooms<'a> {
    outbox: &'a Arc<Shared>,
    /// The next offset of each log that this process has read. The copy has the removals before it.
    read: HashMap<(RoomName, LifeId), Offset>,
}

/// What a room has removed since its copy was written.
enum Removed {
    /// The content that these items name. The log `life` was read up to `next`, exclusive.
    Items { items: Vec<LogItem>, life: LifeId, next: Offset },
    /// Everything, or the device cannot learn what.
    All,
}

impl ClosedRooms<'_> {
    /// Never returns.
    async fn update_often(&mut self) {
        sleep(FIRST_ROUND).await;
        loop {
            let rooms = cache::with_folder(self.outbox, cache::rooms).await.unwrap_or_default();
            for room in rooms {
                if let Err(error) = self.update(&room).await {
                    tracing::debug!(%room, %error, "the copy of a closed room waits for the next round");
                }
            }
            sleep(ROUND).await;
        }
    }

    async fn update(&mut self, room: &RoomName) -> Result<(), Error> {
        let outbox = self.outbox;
        let generation = *outbox.generation().borrow();
        let Some((user, first)) = outbox.identities(generation) else { return Ok(()) };
        if outbox.is_followed(room) {
            return Ok(());
        }
        let read_copy = {
            let (room, user, first) = (room.clone(), user.clone(), first.clone());
            move |folder: &Path| cache::read(folder, &room, &user, &first)
        };
        let read_again = read_copy.clone();
        let copy = cache::with_folder(outbox, move |folder| Ok(read_copy(folder))).await.flatten();
        let Some((about, items)) = copy else { return Ok(()) };
        let Some(last) = items.last().map(|item| item.offset) else { return Ok(()) };
        sleep(BETWEEN_ROOMS).await;

        let removed = match self.find(generation, &about, about.acked.unwrap_or(last.next())).await {
            Ok(removed) => removed,
            Err(error) if ends_copy(&error) => Removed::All,
            Err(error) => return Err(error),
        };
        let (removals, position) = match removed {
            Removed::Items { items, life, next } => (Some(items), Some((life, next))),
            Removed::All => (None, None),
        };
        if removals.as_ref().is_none_or(|removals| !removals.is_empty()) {
            let rewrite = move |folder: &Path| match read_again(folder) {
                // Otherwise a follower has written the copy meanwhile.
                Some((now, items))
                    if now.life == about.life && items.last().is_some_and(|it| it.offset == last) =>
                {
                    let left = removals.map(|removals| without(items, removals)).unwrap_or_default();
                    cache::write(folder, &now, left, &user, &first).map(|()| true)
                }
                Some(_) | None => Ok(false),
            };
            if cache::with_folder(outbox, rewrite).await != Some(true) {
                return Ok(());
            }
            outbox.purge_sent();
        }
        self.read.extend(position.map(|(life, next)| ((room.clone(), life), next)));
        Ok(())
    }

    /// Reads the log from the end of the copy, or from where a restored room parts from it. Commits an unsent read position first.
    async fn find(&self, generation: u64, about: &About, end: Offset) -> Result<Removed, Error> {
        let About { room, life, .. } = about;
        let open =
            |life| self.outbox.open_room(generation, room.clone(), Some(life), watch::Sender::default());
        let former = open(life.id);
        self.outbox.greeted(generation, &former.connect().await?)?;
        if about.is_read_unsent
            && let Err(error) = former.commit(read_position(), about.read).await
        {
            tracing::debug!(%room, %error, "the read position waits for the next round");
        }
        match self.read_removals(&former, life.id, end).await {
            Err(Error::Recreated) => {}
            removed => return removed,
        }
        let current = KnownLife::from(former.life().await?);
        match life.fork_of(&current) {
            Some(fork) => self.read_removals(&open(current.id), current.id, fork.min(end)).await,
            None => Ok(Removed::All),
        }
    }

    async fn read_removals(&self, room: &Room, life: LifeId, from: Offset) -> Result<Removed, Error> {
        let start = self.read.get(&(room.name().clone(), life)).map_or(from, |next| from.max(*next));
        let mut next = start;
        let mut items = Vec::new();
        while next.get() - start.get() <= CATCH_UP_MAX {
            let page = match room.history(From::Offset(next), PAGE).await {
                Err(error) if error.is_missing_grant() => {
                    // The grant may lack only `history`. Committing 0 changes nothing, and needs `subscribe`.
                    room.commit(read_position(), Offset(0)).await?;
                    return Ok(Removed::Items { items, life, next });
                }
                page => page?,
            };
            items.extend(page.items.into_iter().filter(removals::is_removal));
            if page.next <= next {
                return Ok(Removed::Items { items, life, next });
            }
            next = page.next;
        }
        Ok(Removed::All)
    }
}

/// Whether the room or the user's access is gone, or items that the copy needs are trimmed.
fn ends_copy(error: &Error) -> bool {
    matches!(error, Error::Deleted | Error::Recreated | Error::Trimmed { .. })
        || error.code() == Some(ErrorCode::NotFound)
        || error.is_missing_grant()
        || error.is_revoked_token()
}

/// The items of a copy, without the content that later items remove.
fn without(mut items: Vec<LogItem>, mut removals: Vec<LogItem>) -> Vec<LogItem> {
    // A restored log repeats offsets, and an erasure applies to the items before its own.
    for removal in &mut removals {
        removal.offset = Offset::MAX;
    }
    removals::remove_redacted(items.iter_mut().chain(&mut removals).collect());
    items
}
