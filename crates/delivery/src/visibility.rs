//! The one decision on what a reader may see of a room, from its current token and its current grant.
//!
//! Requests, lists and views make it in the snapshot that they read. A subscription makes it when it joins, and then follows the items that change its grant.

use std::collections::BTreeMap;

use roomkeeper_auth::Identity;
use roomkeeper_protocol::{Data, Item};
use roomkeeper_room::read::{self, RoomInfo};
use roomkeeper_room::{Act, Authority, Rights, Rows, RowsError};
use roomkeeper_types::{Access, Action, Actions, ItemKind, LifeId, Offset, RoomName, UserId};
use serde::{Deserialize, Serialize};

/// A user, and what its token allows in one room.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Reader {
    /// The user.
    pub user: UserId,
    token: Actions,
    is_exempt: bool,
    /// See [`Identity::is_member_only`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_member_only: bool,
}

impl Reader {
    /// How this identity reads the room.
    pub fn new(identity: &Identity, room: &RoomName) -> Self {
        Self {
            user: identity.user().clone(),
            token: identity.actions(room),
            is_exempt: identity.is_exempt(room),
            is_member_only: identity.is_member_only(room),
        }
    }

    /// The reader for a client that looks at the room as this user sees it. For another user than its own, that needs `manage`
    /// in its token: otherwise the reader has no actions.
    pub fn of_user(identity: &Identity, room: &RoomName, user: &UserId) -> Self {
        if user == identity.user() {
            return Self::new(identity, room);
        }
        let actions = identity.actions(room);
        let token = if actions.has(Action::Manage) { actions } else { Actions::NONE };
        Self { user: user.clone(), token, is_exempt: false, is_member_only: false }
    }

    /// A user whom only the grant restricts.
    pub fn member(user: UserId) -> Self {
        Self { user, token: Actions::ALL, is_exempt: false, is_member_only: false }
    }

    /// Whether the token allows nothing in the room.
    pub fn is_shut_out(&self) -> bool {
        self.token.is_empty()
    }

    /// Whether it needs a grant in a room with this access.
    #[must_use]
    pub fn needs_grant(&self, access: Access) -> bool {
        self.is_member_only || Authority::exempt_if(self.is_exempt).needs_grant(access)
    }

    /// What it may see of a life in these rows. Reads one row if it needs a grant.
    ///
    /// # Errors
    /// The rows could not be read.
    pub fn visibility<R: Rows>(
        &self,
        rows: &R,
        life: LifeId,
        access: Access,
    ) -> Result<Visibility, RowsError> {
        let token = self.token;
        if !self.needs_grant(access) {
            return Ok(Visibility { token, grant: Actions::ALL, since: Horizon::NONE });
        }
        Ok(match read::grant(rows, life, &self.user)? {
            Some(grant) => Visibility { token, grant: grant.actions, since: Horizon(grant.since.offset()) },
            None => Visibility { token, grant: Actions::NONE, since: Horizon(Offset::MAX) },
        })
    }
}

/// What one reader may see of one room.
#[derive(Debug, Clone, Copy)]
pub struct Visibility {
    token: Actions,
    /// All actions if the reader needs no grant.
    pub grant: Actions,
    /// Where the messages that the reader may see begin.
    pub since: Horizon,
}

impl Visibility {
    /// The rights for [`Act::Read`], which no restriction changes.
    pub fn rights(&self) -> Rights {
        Rights {
            authority: Authority::Member,
            grant: Some(self.grant),
            is_blocked: false,
            restricted_until: None,
        }
    }

    /// Whether both the token and the grant have one of these actions.
    #[must_use]
    pub fn allows_any(&self, actions: &[Action]) -> bool {
        actions.iter().any(|action| self.token.has(*action) && self.rights().allow(Act::Read(*action)))
    }

    /// Whether the reader has a grant, or needs none.
    pub fn is_admitted(&self) -> bool {
        self.rights().is_admitted()
    }

    /// Whether joins and lists show the room's members. In a token, `subscribe` includes that.
    pub fn shows_members(&self) -> bool {
        self.rights().allow(Act::Read(Action::Presence))
    }

    /// The room without the items before the grant's start.
    pub fn narrow(&self, room: RoomInfo) -> RoomInfo {
        let first = room.first.max(self.since.0).min(room.next);
        RoomInfo { first, messages: room.next.get() - first.get(), ..room }
    }

    /// Withholds the content of hidden edits among items that were read from these rows.
    pub fn conceal<R: Rows>(&self, rows: &R, life: LifeId, items: &mut [Item]) -> Result<(), RowsError> {
        if self.since != Horizon::NONE {
            let anchors = Anchors::read(rows, life, items)?;
            self.since.conceal(items, &anchors);
        }
        Ok(())
    }
}

/// The start of a grant. Earlier messages are hidden, and so are their edits and parts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Horizon(pub Offset);

impl Horizon {
    /// Hides nothing.
    pub(crate) const NONE: Self = Self(Offset::FIRST);

    /// Whether the item edits or continues a hidden message. An unknown message counts as hidden.
    pub fn hides(self, item: &Item, anchors: &Anchors) -> bool {
        item.content_of().is_some() && anchors.of(item).unwrap_or(Offset::FIRST) < self.0
    }

    /// Withholds the content of hidden edits. The items stay, because clients rely on dense offsets.
    pub(crate) fn conceal(self, items: &mut [Item], anchors: &Anchors) {
        for item in items.iter_mut().filter(|item| self.hides(item, anchors)) {
            item.data = Data::Withheld;
        }
    }
}

/// For each edit or part among some items, the offset of its message; for each grant, the start that its user has now.
///
/// Only the owner can read them. It attaches them to the items that it sends to a relaying node, which decides for its own clients.
#[derive(Debug, Default)]
pub struct Anchors(BTreeMap<Offset, Offset>);

impl Anchors {
    /// One get for each edit, part and grant.
    pub fn read<R: Rows>(rows: &R, life: LifeId, items: &[Item]) -> Result<Self, RowsError> {
        let mut anchors = BTreeMap::new();
        for item in items {
            let Some(attributes) = &item.attributes else { continue };
            let anchor = match (attributes.kind, attributes.content_of(), &attributes.user) {
                // A later message may have reused a forgotten id.
                (_, Some(id), _) => read::offset_of(rows, life, id)?.filter(|at| *at < item.offset),
                (ItemKind::Grant, _, Some(user)) => {
                    read::grant(rows, life, user)?.map(|grant| grant.since.offset())
                }
                _ => None,
            };
            anchors.extend(anchor.map(|anchor| (item.offset, anchor)));
        }
        Ok(Self(anchors))
    }

    pub(crate) fn of(&self, item: &Item) -> Option<Offset> {
        self.0.get(&item.offset).copied()
    }

    /// Writes the anchors into the items, for a mirror.
    pub fn attach(&self, items: &mut [Item]) {
        for item in items {
            let anchor = self.of(item);
            if let Some(attributes) = &mut item.attributes {
                attributes.anchor = anchor;
            }
        }
    }

    pub(crate) fn detach(items: &mut [Item]) -> Self {
        let take = |item: &mut Item| Some((item.offset, item.attributes.as_mut()?.anchor.take()?));
        Self(items.iter_mut().filter_map(take).collect())
    }
}
