//! Keeps a subscription within its reader's [`Visibility`] while grants and tokens change.
//!
//! Messages follow the items that record the changes of a grant, which are the same on every node. Signals and presence have no offsets
//! and come from the owner alone, which reads the grant again after each change of access.

use std::ops::RangeInclusive;

use roomkeeper_auth::Identity;
use roomkeeper_protocol::{Error, Item, JoinOk};
use roomkeeper_types::{Access, Action, ItemKind, Offset, RoomName};

use crate::errors;
use crate::fanout::{Batch, Subscriber};
use crate::host::{Owned, View};
use crate::rooms::Rooms;
use crate::visibility::{Horizon, Reader, Visibility};

/// Why a subscriber may receive its room.
pub(super) enum Guard {
    /// It joined with a token that needs a grant wherever rooms have them.
    Member {
        reader: Reader,
        since: Horizon,
        /// How many changes of access the feed had seen when the grant was last read.
        checked: u64,
    },
    /// It joined with a token that needs no grant.
    Exempt { access: Access, is_lost: bool },
    /// It is another node's mirror. That node guards each of its clients.
    Mirror { access: Access },
}

impl Guard {
    pub(super) fn new(identity: &Identity, ok: &JoinOk) -> Self {
        let reader = Reader::new(identity, &ok.room);
        let access = if ok.since.is_some() { Access::Granted } else { Access::Token };
        if identity.is_of_node() {
            Self::Mirror { access }
        } else if reader.needs_grant(Access::Granted) {
            // Not by `access`: an owner of format 3 sends no `since`.
            Self::Member { reader, since: ok.since.map_or(Horizon::NONE, Horizon), checked: 0 }
        } else {
            Self::Exempt { access, is_lost: false }
        }
    }

    pub(super) fn note_token(&mut self, identity: &Identity, room: &RoomName) {
        if let Self::Exempt { access, is_lost } = self {
            *is_lost = Reader::new(identity, room).needs_grant(*access);
        }
    }

    pub(super) fn has_lost_exemption(&self) -> bool {
        matches!(self, Self::Exempt { is_lost: true, .. })
    }

    /// Whether a batch's anchors must be read before the guard sees it.
    pub(super) fn needs_anchors(&self) -> bool {
        match self {
            Self::Member { since, .. } => *since != Horizon::NONE,
            Self::Exempt { .. } => false,
            Self::Mirror { access } => *access == Access::Granted,
        }
    }

    /// Applies the batch's changes of the user's grant, from `from` on. Returns the offset at which it loses `subscribe`, if it does.
    pub(super) fn follow_grants(&mut self, batch: &Batch, from: Offset) -> Option<Offset> {
        let Self::Member { reader, since, .. } = self else { return None };
        let items = if batch.changes_grants() { batch.items() } else { &[] };
        for item in items.iter().filter(|item| item.offset >= from) {
            let Some(change) = &item.attributes else { continue };
            if !matches!(change.kind, ItemKind::Grant | ItemKind::Revocation)
                || change.user.as_ref() != Some(&reader.user)
            {
                continue;
            }
            if !change.actions.has(Action::Subscribe) {
                return Some(item.offset);
            }
            if let Some(start) = batch.anchors().and_then(|anchors| anchors.get()?.of(item)) {
                *since = Horizon(start).min(*since);
            }
        }
        None
    }

    /// The batch's items at these offsets as the subscriber gets them. `None`: unchanged, so it can share the batch.
    pub(super) fn filter(&self, batch: &Batch, offsets: RangeInclusive<Offset>) -> Option<Vec<Item>> {
        let anchors = batch.anchors().filter(|_| self.needs_anchors())?;
        let anchors = anchors.get().expect("the subscription has prepared the batch");
        let part = || batch.items().iter().filter(|item| offsets.contains(&item.offset));
        match self {
            Self::Member { since, .. } => part().any(|item| since.hides(item, anchors)).then(|| {
                let mut items: Vec<_> = part().cloned().collect();
                since.conceal(&mut items, anchors);
                items
            }),
            Self::Exempt { .. } => None,
            Self::Mirror { .. } => {
                let mut items: Vec<_> = part().cloned().collect();
                anchors.attach(&mut items);
                Some(items)
            }
        }
    }

    /// The reader's visibility now, if somebody's access has changed since the last call.
    pub(super) async fn changed(
        &mut self,
        rooms: &Rooms,
        owned: &Owned,
        subscriber: &Subscriber,
    ) -> Result<Option<Visibility>, Error> {
        let Self::Member { reader, checked, .. } = self else { return Ok(None) };
        let changes = subscriber.access_changes();
        if std::mem::replace(checked, changes) == changes {
            return Ok(None);
        }
        let life = subscriber.life();
        let reader = reader.clone();
        let read = move |view: &View| reader.visibility(view, life, Access::Granted);
        let visibility = Box::pin(rooms.reads.read(&owned.view(), read)).await;
        visibility.map(Some).map_err(|error| errors::unreadable(&error))
    }
}
