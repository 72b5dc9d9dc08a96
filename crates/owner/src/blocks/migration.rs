//! Brings users' own rooms from before format 8 up to date, once for each shard: also after the restore of an older backup.
//!
//! Each block list gets a pending change, and the product's own rooms lose the limits that they had inherited from the defaults.

use futures::future::try_join_all;
use roomkeeper_host::config::fixed_retention;
use roomkeeper_host::{Owned, View};
use roomkeeper_protocol::Error;
use roomkeeper_room::read::{self, NameRange};
use roomkeeper_room::{Blocks, Command, RowsError, SetOptions, blocker_of};
use roomkeeper_types::{OptionsChange, RoomName};
use tokio::sync::Notify;

use super::submit;
use crate::rooms::Rooms;

/// Names that one step examines.
const PAGE_NAMES: usize = 1_000;

#[derive(Default)]
struct Step {
    lists: Vec<RoomName>,
    limits: Vec<SetOptions>,
    /// The last name that it has examined, unless the shard has no more.
    next: Option<RoomName>,
}

/// Wakes `changed` after each step. A shard without such rooms gets no log entry.
pub(super) async fn migrate(rooms: &Rooms, owned: &Owned, changed: &Notify) -> Result<(), Error> {
    let view = owned.view();
    if rooms.read_rows(move || read::are_blocks_migrated(&view)).await? {
        return Ok(());
    }
    let mut after = None;
    loop {
        let is_first = after.is_none();
        let view = owned.view();
        let Step { lists, limits, next } = rooms.read_rows(move || Step::read(&view, after.as_ref())).await?;
        let is_last = next.is_none();
        if is_first && is_last && lists.is_empty() && limits.is_empty() {
            return Ok(());
        }
        try_join_all(limits.into_iter().map(|limits| submit(owned, Command::SetOptions(limits)))).await?;
        submit(owned, Command::Blocks(Blocks::Migrate { rooms: lists, is_last })).await?;
        changed.notify_one();
        if is_last {
            return Ok(());
        }
        after = next;
    }
}

impl Step {
    fn read(rows: &View, after: Option<&RoomName>) -> Result<Self, RowsError> {
        let range = NameRange { prefix: "~", below: None, after: after.map(RoomName::as_str) };
        let mut looks = PAGE_NAMES;
        let names = read::names(rows, range, PAGE_NAMES, &mut looks, |_, _| Ok(true))?;
        let mut step = Self { next: names.next, ..Self::default() };
        for (room, life) in names.found {
            let Some(count) = fixed_retention(&room) else { continue };
            let Some(options) = read::life(rows, life)?.map(|info| info.options) else { continue };
            if (options.retain_ms, options.retain_messages, options.retain_bytes) != (None, Some(count), None)
            {
                let mut change = OptionsChange::default();
                change.retain_ms = Some(None);
                change.retain_messages = Some(Some(count));
                change.retain_bytes = Some(None);
                step.limits.push(SetOptions { room: room.clone(), life: None, change });
            }
            step.lists.extend(blocker_of(&room).map(|_| room));
        }
        Ok(step)
    }
}
