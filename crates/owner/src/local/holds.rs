//! Confirms, rolls back and lists a room's holds. A publish creates them.

use roomkeeper_protocol::{Error, HoldOk, HoldRef, Push};
use roomkeeper_room::{Command, HoldId, HoldRef as HoldRefEntry, Outcome, RowsError, read};
use roomkeeper_sabotage::{self as sabotage, Bug};
use roomkeeper_types::{LifeId, RoomName, UserId};

use super::LocalRoom;
use super::write::unexpected;
use crate::customers::Reservation;
use crate::fanout::to_protocol;
use crate::host::View;

impl LocalRoom {
    /// Appends the messages of a hold.
    ///
    /// # Errors
    /// `not_found`, `recreated`, `conflict`, `forbidden`, `gone`; `unavailable`, …
    pub(crate) async fn confirm(
        &self,
        user: UserId,
        hold: HoldRef,
        reservation: Reservation,
    ) -> Result<HoldOk, Error> {
        match self.submit_reserved(Command::Confirm(self.hold_entry(user, hold)), reservation).await? {
            Outcome::Confirmed { offsets, .. } => Ok(HoldOk { offsets }),
            other => Err(unexpected(&other)),
        }
    }

    /// Drops the messages of a hold.
    ///
    /// # Errors
    /// `not_found`, `recreated`, `conflict`, `forbidden`, `too_late`; `unavailable`, …
    pub(crate) async fn rollback(&self, user: UserId, hold: HoldRef) -> Result<(), Error> {
        if sabotage::is(Bug::RollbackNotDone) {
            return Ok(());
        }
        match self.submit(Command::Rollback(self.hold_entry(user, hold))).await? {
            Outcome::RolledBack { .. } => Ok(()),
            other => Err(unexpected(&other)),
        }
    }

    fn hold_entry(&self, from: UserId, hold: HoldRef) -> HoldRefEntry {
        HoldRefEntry { room: self.name.clone(), life: hold.room.life, from, ids: hold.ids }
    }
}

/// Open holds of a life after `after`, as pushes, and where to continue. At least one, and then up to `max_bytes`.
///
/// # Errors
/// The rows could not be read.
pub(crate) fn open_holds(
    view: &View,
    (room, life): (&RoomName, LifeId),
    after: Option<HoldId>,
    max_bytes: usize,
) -> Result<(Vec<Push>, Option<HoldId>), RowsError> {
    let open = read::holds(view, life, after, max_bytes)?;
    let last = open.last().map(|hold| hold.id);
    let held = open.into_iter().map(|hold| Push::Held {
        room: room.clone(),
        items: hold.items.into_iter().map(to_protocol).collect(),
        expires: hold.expires,
    });
    Ok((held.collect(), last))
}
