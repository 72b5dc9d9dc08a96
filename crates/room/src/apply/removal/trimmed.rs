//! Remembers who sent the messages that retention has trimmed. Devices and webhook receivers may still have them, so redactions and
//! erasures must still be announced. Only trimming writes these rows, from format 4 on.
//!
//! ```text
//! sender    version u8 = 1 │ via u8 │ user     of one trimmed message, while its id is known
//! author    version u8 = 1                     a user with trimmed content, until an erasure of that user is trimmed too
//! ```
//!
//! The author without a name marks the list as complete. It is missing if an earlier format trimmed the room's first item.

use bytes::Bytes;
use roomkeeper_types::{Attributes, ItemKind, LifeId, Offset, UserId, Via};

use crate::apply::run::open::OpenRoom;
use crate::apply::run::overlay::Run;
use crate::entry::command::Rules;
use crate::item::Item;
use crate::row::{EMPTY, Sender};
use crate::tables::keys;
use crate::{Rows, RowsError};

/// Whether a user wrote any of the items that a room has trimmed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Authorship {
    /// The user wrote some.
    Author,
    /// The user wrote none, or was erased since.
    NoAuthor,
    /// An earlier format trimmed items, and kept no authors.
    Unknown,
}

/// Whether a user wrote any of the items below `first`.
///
/// # Errors
/// The rows could not be read.
pub fn authorship<R: Rows>(
    rows: &R,
    life: LifeId,
    first: Offset,
    user: &UserId,
) -> Result<Authorship, RowsError> {
    Ok(if first == Offset::FIRST {
        Authorship::NoAuthor
    } else if rows.get(&keys::author(life, Some(user)))?.is_some() {
        Authorship::Author
    } else if rows.get(&keys::author(life, None))?.is_some() {
        Authorship::NoAuthor
    } else {
        Authorship::Unknown
    })
}

impl OpenRoom {
    /// Remembers the sender of an item that is being trimmed.
    pub(crate) fn remember_sender<R: Rows>(
        &self,
        run: &mut Run<'_, R>,
        item: &Item,
        attributes: Option<&Attributes>,
    ) -> Result<(), RowsError> {
        // A new owner may not have heard of format 4 yet. Its entries must leave no gap in a complete list.
        if run.rules < Rules::Format4 && !self.has_all_authors(run)? {
            return Ok(());
        }
        if item.offset == Offset::FIRST {
            self.add_author(run, None)?;
        }
        let kind = attributes.map_or(ItemKind::Message, |it| it.kind);
        if kind == ItemKind::Message {
            let sender = Sender { from: item.from.clone(), via: item.via };
            run.put(keys::sender(self.life, item.offset), sender.encode());
        }
        match (kind, attributes.and_then(|it| it.user.as_ref())) {
            (ItemKind::Message | ItemKind::Edit, _) if item.via == Via::Client => {
                self.add_author(run, Some(&item.from))?
            }
            (ItemKind::Erasure, Some(user)) => run.delete(keys::author(self.life, Some(user))),
            _ => {}
        }
        Ok(())
    }

    /// Whether the room has trimmed items, and knows all their authors.
    pub(crate) fn has_all_authors<R: Rows>(&self, run: &mut Run<'_, R>) -> Result<bool, RowsError> {
        Ok(run.get(&keys::author(self.life, None))?.is_some())
    }

    /// Whether the user wrote trimmed items, or the room cannot tell.
    pub(crate) fn may_have_trimmed<R: Rows>(
        &self,
        run: &mut Run<'_, R>,
        user: &UserId,
    ) -> Result<bool, RowsError> {
        Ok(self.row.first > Offset::FIRST
            && (run.get(&keys::author(self.life, Some(user)))?.is_some() || !self.has_all_authors(run)?))
    }

    pub(crate) fn add_author<R: Rows>(
        &self,
        run: &mut Run<'_, R>,
        user: Option<&UserId>,
    ) -> Result<(), RowsError> {
        let key = keys::author(self.life, user);
        if run.get(&key)?.is_none() {
            run.put(key, Bytes::from_static(EMPTY));
        }
        Ok(())
    }
}
