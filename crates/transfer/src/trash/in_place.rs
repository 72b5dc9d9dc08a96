//! Brings a room back under its own name and life, by [log commands](roomkeeper_room::undelete) that copy nothing. After a change of
//! owner, the request is repeated there.

use futures::future::try_join_all;
use roomkeeper_export::removals::redacted_event;
use roomkeeper_host::Owned;
use roomkeeper_owner::{Rooms, check_app};
use roomkeeper_protocol::{self as protocol, Error};
use roomkeeper_room::trash::TrashedRoom;
use roomkeeper_room::{Command, Outcome, Refusal, Undelete, UndeleteStep, undelete};

use super::shard::{read_current, submit};
use super::wire::{TrashError, Undeleted};
use crate::import::erasures;

/// `None`: only a copy can bring the room back, and it is still in the trash.
pub(super) async fn undelete(
    rooms: &Rooms,
    owned: &Owned,
    room: &TrashedRoom,
) -> Result<Option<Undeleted>, TrashError> {
    if !rooms.host().is_upgrade_finished() || !keeps_access(rooms, room).await? {
        return Ok(None);
    }
    let mut next = Some(Vec::new());
    while let Some(from) = next {
        let searched = room.clone();
        let search = move |rows: &_| undelete::page(rows, &searched, &from, redacted_event);
        let page = read_current(rooms, owned, search).await?;
        let steps = page.steps.into_iter().map(|step| take_step(owned, room, step));
        if try_join_all(steps).await?.contains(&false) {
            return Ok(None);
        }
        next = page.next;
    }
    // An erasure that begins later waits for commands in flight, and so finds the room under its name.
    if may_escape_erasure(rooms, room)? {
        return Ok(None);
    }
    // The ownership adds the webhooks.
    let is_back = take_step(owned, room, UndeleteStep::Finish { webhooks: Vec::new() }).await?;
    Ok(is_back.then(|| Undeleted {
        room: room.row.name.clone(),
        life: room.life,
        messages: room.row.messages,
    }))
}

/// Whether the cluster would still give a room of this name its access. That never changes within a life.
async fn keeps_access(rooms: &Rooms, TrashedRoom { row, .. }: &TrashedRoom) -> Result<bool, TrashError> {
    let app = row.app.as_ref().map(|app| &app.name);
    // Without its app, the room would drop its timers.
    if let Some(app) = app {
        check_app(rooms, &row.name, app).map_err(|error| TrashError::not_undeleted(&error.message))?;
    }
    let asked =
        protocol::RoomOptions { access: Some(row.options.access), ..protocol::RoomOptions::default() };
    Ok(rooms.options_of_new(&row.name, &asked, app).await?.access == row.options.access)
}

/// An erasure looks for a user's own rooms and for apps first among the live rooms, and then in the trash. A room that moves in between
/// would escape it. An import applies a running erasure itself.
fn may_escape_erasure(rooms: &Rooms, TrashedRoom { row, .. }: &TrashedRoom) -> Result<bool, Error> {
    let mut running = erasures(rooms)?.into_iter().filter(|erased| erased.finished.is_none());
    Ok(running.any(|erased| row.app.is_some() || row.name.belongs_to(&erased.user)))
}

/// `false`: the name was placed in another shard meanwhile.
async fn take_step(owned: &Owned, room: &TrashedRoom, step: UndeleteStep) -> Result<bool, TrashError> {
    let undelete = Undelete { room: room.row.name.clone(), life: room.life, step };
    match submit(owned, Command::Undelete(undelete)).await? {
        Outcome::Refused(Refusal::WrongShard(_)) => Ok(false),
        Outcome::Refused(Refusal::AlreadyExists) => Err(TrashError::name_taken()),
        Outcome::Refused(Refusal::NotFound) => Err(TrashError::missing(room.life)),
        Outcome::Refused(refusal) => Err(TrashError::not_undeleted(&refusal.to_string())),
        _ => Ok(true),
    }
}
