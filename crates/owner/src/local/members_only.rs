//! Keeps the writes of a token with the action `member` out of open rooms.
//!
//! The log checks grants only in rooms that have them. A life never changes its access, so the owner finds a life with grants and names it
//! in the command. If the room is replaced meanwhile, the log refuses the command.

use roomkeeper_auth::{Action, Identity};
use roomkeeper_host::errors;
use roomkeeper_protocol::{Command, Error};
use roomkeeper_room::read::RoomInfo;
use roomkeeper_types::{Access, LifeId};

use super::LocalRoom;

/// A life with grants that had the room's name.
#[derive(Clone, Copy)]
pub(super) struct GrantedLife {
    life: LifeId,
    /// The node's count from before the room was read. While it stays, the life still has the name.
    ended_lives: u64,
}

impl LocalRoom {
    /// The life that a write must name, which names `life` now. If the room is missing and `may_create`, this creates it.
    ///
    /// # Errors
    /// `forbidden`: the room is open; `not_found`, `recreated`; `unavailable`, …
    pub(super) async fn confine(
        &self,
        identity: &Identity,
        life: Option<LifeId>,
        may_create: bool,
    ) -> Result<Option<LifeId>, Error> {
        if !identity.is_member_only(&self.name) {
            return Ok(life);
        }
        let is_meant = |known: &GrantedLife| match life {
            Some(named) => named == known.life,
            None => known.ended_lives == self.rooms.hub().ended_lives(),
        };
        let known = *self.learned.granted.lock();
        if let Some(known) = known.filter(is_meant) {
            return Ok(Some(known.life));
        }
        // Boxed, so that it does not enlarge the future of every write.
        Box::pin(self.find_granted_life(identity, life, may_create)).await.map(Some)
    }

    /// [`LocalRoom::confine`] for the commands whose rights only the log checks, except publishes.
    pub(super) async fn confine_command(
        &self,
        identity: &Identity,
        command: &mut Command,
    ) -> Result<(), Error> {
        let room = match command {
            Command::Grant(grant) => &mut grant.room,
            Command::Revoke(revoke) => &mut revoke.room,
            Command::Describe(describe) => &mut describe.room,
            Command::Notify(notify) => &mut notify.room,
            Command::Restrict(restrict) => &mut restrict.room,
            Command::Confirm(hold) | Command::Rollback(hold) => &mut hold.room,
            _ => return Ok(()),
        };
        room.life = self.confine(identity, room.life, false).await?;
        Ok(())
    }

    async fn find_granted_life(
        &self,
        identity: &Identity,
        named: Option<LifeId>,
        may_create: bool,
    ) -> Result<LifeId, Error> {
        let is_granted = |room: &RoomInfo| room.options.access == Access::Granted;
        let ended_lives = self.rooms.hub().ended_lives();
        let room = match self.find_in(&self.owned.view(), None).await?.filter(is_granted) {
            Some(room) => room,
            // A refusal is final, so it needs rows that hold everything acked.
            None if may_create => self.open(identity, None).await?,
            None => self.info(None).await?,
        };
        if is_granted(&room) {
            *self.learned.granted.lock() = Some(GrantedLife { life: room.life, ended_lives });
            // The log answers for a former life: it may know a repeated publish.
            Ok(named.unwrap_or(room.life))
        } else if named.is_some_and(|life| life != room.life) {
            Err(errors::recreated(room.life))
        } else {
            Err(errors::members_only(Action::Publish))
        }
    }
}
