//! Confirms and rolls back a room's holds. A publish creates them.

use roomkeeper_limits::customers::Reservation;
use roomkeeper_protocol::{Error, HoldOk, HoldRef};
use roomkeeper_room::{Command, HoldRef as HoldRefEntry, Outcome};
use roomkeeper_sabotage::{self as sabotage, Bug};
use roomkeeper_types::UserId;

use super::LocalRoom;
use super::write::unexpected;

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
