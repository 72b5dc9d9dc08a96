//! Remembers the publishes that an app or a check has refused, so that no owner accepts a late copy.
//!
//! A client that gives up on a node sends its publish again elsewhere, and the first node may still pass its copy on, even to a later
//! owner. The row is keyed by the room's name, because a refused first event creates no room. It omits the reason, which may quote
//! a user who is erased later.
//!
//! ```text
//! by an app     version u8 = 1
//! by a check    version u8 = 2 │ index of the first refused message u32
//! ```
//!
//! Applying looks for the row only if an app has handled the publish. In a room with a check, the owner looks before it proposes.

use bytes::Bytes;
use roomkeeper_types::{RefusalCause, RoomName, UserId, Via};

use crate::apply::removal::retention::after;
use crate::apply::run::overlay::{Run, Stamp};
use crate::apply::{Outcome, Refusal, Stop};
use crate::entry::command::{NewMessage, Publish, Refuse};
use crate::entry::due::{Due, DueKind, PublishId};
use crate::entry::wire::WriteExt;
use crate::tables::keys;
use crate::{Rows, RowsError, row};

/// How long a refusal is remembered: twice the longest time for which a node tries a publish.
const REMEMBERED_MS: u64 = 120_000;

impl PublishId {
    fn of(publish: &Publish) -> Self {
        Self::new(&publish.room, &publish.from, publish.via, &publish.messages)
    }

    /// The id of a publish or a hold of these messages.
    #[must_use]
    pub fn new(room: &RoomName, from: &UserId, via: Via, messages: &[NewMessage]) -> Self {
        let mut parts = Vec::new();
        parts.put_name(room.as_str());
        parts.put_name(from.as_str());
        parts.put_via(via);
        parts.extend(messages.iter().flat_map(|new| new.id.0));
        let mut id = [0; 16];
        id.copy_from_slice(&blake3::hash(&parts).as_bytes()[..16]);
        Self(id)
    }

    /// The index of the first refused message, if a check has refused this publish lately. Reads one row.
    ///
    /// # Errors
    /// The rows could not be read.
    pub fn refused_index<R: Rows>(self, rows: &R) -> Result<Option<u32>, RowsError> {
        let key = keys::refusal(self);
        let Some(value) = rows.get(&key)? else { return Ok(None) };
        row::read(&key, &value, row::V2, |version, rest| (version == row::V2).then(|| rest.u32()).transpose())
    }
}

impl<R: Rows> Run<'_, R> {
    pub(crate) fn remember_refusal(&mut self, publish: &Publish, stamp: Stamp) -> Result<(), RowsError> {
        self.put_refusal(PublishId::of(publish), Bytes::from_static(row::EMPTY), stamp)
    }

    pub(crate) fn refuse(&mut self, refuse: &Refuse, stamp: Stamp) -> Result<Outcome, RowsError> {
        for (id, index) in &refuse.publishes {
            let value = [&[row::V2], &index.to_be_bytes()[..]].concat();
            self.put_refusal(*id, value.into(), stamp)?;
        }
        Ok(Outcome::Swept)
    }

    /// A repeated refusal does not extend the time.
    fn put_refusal(&mut self, id: PublishId, value: Bytes, stamp: Stamp) -> Result<(), RowsError> {
        if self.get(&keys::refusal(id))?.is_none() {
            self.put(keys::refusal(id), value);
            let time = after(stamp.time, REMEMBERED_MS);
            self.put_due(Due { time, life: stamp.life, what: DueKind::Refusal(id) });
        }
        Ok(())
    }

    /// Refuses a publish that the app accepts now, if it refused a copy.
    pub(crate) fn check_refusals(&mut self, publish: &Publish) -> Result<(), Stop> {
        if self.get(&keys::refusal(PublishId::of(publish)))?.is_none() {
            return Ok(());
        }
        let (id, reason) = (publish.messages[0].id, RefusalCause::REFUSED_EARLIER_REASON.to_owned());
        Err(Refusal::Invalid { index: 0, id, reason, cause: RefusalCause::Refused }.into())
    }
}
