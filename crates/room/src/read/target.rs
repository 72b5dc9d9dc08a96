//! Finds the message that an edit or redaction names. Applying and the screening for apps share this lookup, so that they agree.

use bytes::Bytes;
use roomkeeper_types::{LifeId, MessageId, Offset, UserId, Via};

use super::stored_row;
use crate::item::Item;
use crate::message_log::mask::mask;
use crate::message_log::{IdState, MessageLog};
use crate::row::{Sender, decode_edits};
use crate::tables::keys;
use crate::{Rows, RowsError};

/// What a room has of the item with some id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Target {
    /// The item, which may be of any kind.
    Kept(Item),
    /// It is trimmed, but has edits with content.
    Edited {
        /// The first of them.
        oldest: Item,
        /// The message's sender if that is known, or else the edit's.
        sender: Sender,
    },
    /// It is trimmed. The sender is known if it was a message, and format 4 trimmed it.
    Trimmed(Option<Sender>),
    /// The id is unknown, but the room may have trimmed its message and forgotten it.
    Forgotten,
    /// The room has never stored it.
    Unknown,
}

impl Target {
    /// Looks an id up in stored rows.
    ///
    /// # Errors
    /// The rows could not be read.
    pub fn read<R: Rows>(rows: &R, life: LifeId, id: MessageId) -> Result<Self, RowsError> {
        let Some(room) = stored_row(rows, life)? else { return Ok(Self::Unknown) };
        let mut target = Self::find(rows, &MessageLog::new(life), room.first, id, |key| rows.get(key))?;
        if let Self::Kept(item) = &mut target {
            mask(rows, life, [item])?;
        }
        Ok(target)
    }

    /// The user who wrote it, if that is known. An app's message has none.
    #[must_use]
    pub fn author(&self) -> Option<&UserId> {
        match self {
            Self::Kept(Item { from, via, .. })
            | Self::Edited { sender: Sender { from, via }, .. }
            | Self::Trimmed(Some(Sender { from, via })) => (*via == Via::Client).then_some(from),
            Self::Trimmed(None) | Self::Forgotten | Self::Unknown => None,
        }
    }

    /// Looks an id up in a log that begins at `first`. `get` reads the rows outside the log.
    pub(crate) fn find<R: Rows>(
        rows: &R,
        log: &MessageLog,
        first: Offset,
        id: MessageId,
        mut get: impl FnMut(&[u8]) -> Result<Option<Bytes>, RowsError>,
    ) -> Result<Self, RowsError> {
        let state = log.id(rows, id)?.map(|known| known.state);
        let sender = match state {
            Some(IdState::Stored { offset, .. }) if offset >= first => {
                return Ok(Self::Kept(log.item(rows, offset)?));
            }
            Some(IdState::Stored { offset, .. }) => {
                let key = keys::sender(log.life, offset);
                get(&key)?.map(|value| Sender::decode(&key, &value)).transpose()?
            }
            Some(IdState::Held(_) | IdState::Dropped) | None => None,
        };
        let key = keys::edits(log.life, id);
        if let Some(value) = get(&key)?
            && let Some(oldest) = decode_edits(&key, &value)?.first()
        {
            let oldest = log.item(rows, *oldest)?;
            let sender = sender.unwrap_or_else(|| Sender { from: oldest.from.clone(), via: oldest.via });
            return Ok(Self::Edited { oldest, sender });
        }
        Ok(match state {
            Some(IdState::Stored { .. }) => Self::Trimmed(sender),
            None if first > Offset::FIRST => Self::Forgotten,
            Some(IdState::Held(_) | IdState::Dropped) | None => Self::Unknown,
        })
    }
}
