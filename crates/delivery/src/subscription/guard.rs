//! Keeps a subscription within its reader's [`Visibility`](crate::visibility::Visibility) while grants and tokens change.
//!
//! It follows the items that record the changes of a grant, which are the same on every node. For events, which have no offsets, see
//! [`GrantWatch`](crate::fanout::GrantWatch).

use std::ops::RangeInclusive;
use std::sync::Arc;

use roomkeeper_auth::Identity;
use roomkeeper_protocol::{Item, JoinOk, Push};
use roomkeeper_types::{Access, Action, Offset, RoomName, UserId};

use crate::fanout::{Batch, SharedPush, grant_changes};
use crate::visibility::{Horizon, Reader};

/// Why a subscriber may receive its room.
pub(super) enum Guard {
    /// It joined a room with grants, with a token that needs one.
    Member { user: UserId, since: Horizon },
    /// It needed no grant to join: the room is open, or its token has `manage`.
    Exempt { access: Access, is_lost: bool },
    /// It is a mirror, whose node guards each of its clients.
    Mirror { access: Access },
}

impl Guard {
    pub(super) fn new(identity: &Identity, ok: &JoinOk) -> Self {
        let reader = Reader::new(identity, &ok.room);
        let access = if ok.since.is_some() { Access::Granted } else { Access::Token };
        if identity.is_of_node() {
            Self::Mirror { access }
        } else if reader.needs_grant(access) {
            Self::Member { user: reader.user, since: ok.since.map_or(Horizon::NONE, Horizon) }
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
        let Self::Member { user, since } = self else { return None };
        // A subscriber that lags reads renamed items. They may be its own, which joining again finds out.
        let may_be_own = |named: &UserId| named == user || named.is_alias();
        for change in grant_changes(batch).filter(|change| change.offset >= from && may_be_own(change.user)) {
            if !change.actions.has(Action::Subscribe) {
                return Some(change.offset);
            }
            if change.user == user
                && let Some(start) = batch.anchors().and_then(|anchors| anchors.get()?.of(change.item))
            {
                *since = Horizon(start).min(*since);
            }
        }
        None
    }

    /// The push of the batch's items at these offsets, as the subscriber gets them.
    pub(super) fn select(
        &self,
        batch: Batch,
        room: &RoomName,
        offsets: RangeInclusive<Offset>,
    ) -> Arc<SharedPush> {
        match self.filter(&batch, offsets.clone()) {
            Some(items) => SharedPush::new(Push::Messages { room: room.clone(), items }),
            None => batch.into_push(room, *offsets.start(), *offsets.end()),
        }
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
}
