//! Ends a subscription whose user loses its grant.
//!
//! Messages stop at the item that records the loss, which is the same on every node. Signals and presence have no offsets and come from
//! the owner alone, which reads the grant again after each change of access.

use roomkeeper_protocol::{Error, Item};
use roomkeeper_room::read;
use roomkeeper_types::{Action, ItemKind, Offset, UserId};

use crate::errors;
use crate::fanout::{Batch, Subscriber};
use crate::host::Owned;
use crate::rooms::Rooms;

/// Watches the grant of a subscriber that is not exempt.
pub(super) struct Guard {
    user: UserId,
    /// How many changes of access the feed had seen when the grant was last read.
    checked: u64,
}

impl Guard {
    pub(super) fn new(user: UserId) -> Self {
        Self { user, checked: 0 }
    }

    /// The first offset of the batch, from `from` on, at which the user loses the action `subscribe`.
    pub(super) fn end_in(&self, batch: &Batch, from: Offset) -> Option<Offset> {
        let ends = |item: &&Item| {
            item.attributes.as_ref().is_some_and(|it| {
                matches!(it.kind, ItemKind::Grant | ItemKind::Revocation)
                    && it.user.as_ref() == Some(&self.user)
                    && !it.actions.has(Action::Subscribe)
            })
        };
        let items = if batch.changes_grants() { batch.items() } else { &[] };
        items.iter().filter(|item| item.offset >= from).find(ends).map(|item| item.offset)
    }

    /// Whether the user has lost `subscribe` since the last call. Reads only if somebody's access has changed.
    pub(super) async fn is_lost(
        &mut self,
        rooms: &Rooms,
        owned: &Owned,
        subscriber: &Subscriber,
    ) -> Result<bool, Error> {
        let changes = subscriber.access_changes();
        if std::mem::replace(&mut self.checked, changes) == changes {
            return Ok(false);
        }
        let (life, user) = (subscriber.life(), self.user.clone());
        let grant =
            Box::pin(rooms.reads.read(&owned.view(), move |view| read::grant(view, life, &user))).await;
        let grant = grant.map_err(|error| errors::unreadable(&error))?;
        Ok(!grant.is_some_and(|grant| grant.actions.has(Action::Subscribe)))
    }
}
