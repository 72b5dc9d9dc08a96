//! Remembers the names of deleted rooms that had grants, so that a member's retry or rejoin cannot bring one back as an open room
//! or with another manager.

use bytes::Bytes;
use roomkeeper_types::{Access, RoomName, UserId};

use crate::apply::run::overlay::Run;
use crate::apply::{Refusal, Stop};
use crate::entry::command::{RoomOptions, Rules};
use crate::row::{self, RoomRow};
use crate::tables::keys;
use crate::{Rows, RowsError};

impl<R: Rows> Run<'_, R> {
    /// Records whether the last room of a name had grants.
    pub(crate) fn release_name(&mut self, deleted: &RoomRow) -> Result<(), RowsError> {
        if self.rules < Rules::Format4 {
            return Ok(());
        }
        let key = keys::private_name(&deleted.name);
        match deleted.options.access {
            Access::Granted => self.put(key, creator_row(deleted.creator.as_ref())),
            Access::Token if self.get(&key)?.is_some() => self.delete(key),
            Access::Token => {}
        }
        Ok(())
    }

    /// Checks that a join, a publish, an app's event or a create with `if_missing` may create a room with these options.
    pub(crate) fn check_implicit_creation(
        &mut self,
        name: &RoomName,
        creator: &UserId,
        options: RoomOptions,
    ) -> Result<(), Stop> {
        if self.rules >= Rules::Format4
            && let Some(former) = self.get(&keys::private_name(name))?
            && (options.access == Access::Token || former != creator_row(Some(creator)))
        {
            return Err(Refusal::WasPrivate.into());
        }
        Ok(())
    }
}

/// The version, and 16 bytes of the hash of the creator's name, which is empty if unknown.
fn creator_row(creator: Option<&UserId>) -> Bytes {
    let hash = blake3::hash(creator.map_or("", UserId::as_str).as_bytes());
    [row::EMPTY, &hash.as_bytes()[..16]].concat().into()
}
