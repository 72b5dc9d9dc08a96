//! What an item of a room's log is, apart from its content.

use crate::{Actions, MessageId, Offset, UserId};

/// What an item does. `docs/protocol.md` describes each kind.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ItemKind {
    /// A message.
    #[default]
    Message,
    /// New content for an earlier message.
    Edit,
    /// Removes the content of an earlier message and of its edits.
    Redaction,
    /// Sets a user's actions in the room.
    Grant,
    /// Removes a user's grant.
    Revocation,
    /// Removes the content of all earlier messages of a user.
    Erasure,
    /// A kind of a later version, to be skipped.
    Unknown,
}

impl ItemKind {
    /// The kinds that this version stores. A kind's index is its stored number, so add new ones at the end.
    pub const STORED: [Self; 6] =
        [Self::Message, Self::Edit, Self::Redaction, Self::Grant, Self::Revocation, Self::Erasure];

    /// The name on the wire.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Message => "message",
            Self::Edit => "edit",
            Self::Redaction => "redaction",
            Self::Grant => "grant",
            Self::Revocation => "revocation",
            Self::Erasure => "erasure",
            Self::Unknown => "unknown",
        }
    }

    /// The kind of that name, or [`ItemKind::Unknown`].
    #[must_use]
    pub fn from_name(name: &str) -> Self {
        Self::STORED.into_iter().find(|kind| kind.name() == name).unwrap_or(Self::Unknown)
    }
}

/// The optional fields of an item. The default describes a plain message.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Attributes {
    /// What the item does.
    pub kind: ItemKind,
    /// `ref`: the message that it replies to, edits or redacts.
    pub reference: Option<MessageId>,
    /// `"unread": false`: the message does not count as unread. Items of other kinds never count, and leave this unset.
    pub is_quiet: bool,
    /// `redacted`: the content of this message or edit was removed.
    pub is_redacted: bool,
    /// The user of a grant, revocation or erasure.
    pub user: Option<UserId>,
    /// The actions of a grant.
    pub actions: Actions,
    /// Only between nodes, and never stored: the offset of an edit's message, or the start of a grant.
    pub anchor: Option<Offset>,
}

impl Attributes {
    /// For a message that may refer to another one.
    #[must_use]
    pub fn of_message(reference: Option<MessageId>, is_quiet: bool) -> Self {
        Self { reference, is_quiet, ..Self::default() }
    }

    /// For an edit or redaction of this message.
    #[must_use]
    pub fn of_target(kind: ItemKind, target: MessageId) -> Self {
        Self { kind, reference: Some(target), ..Self::default() }
    }

    /// For a grant, revocation or erasure of this user.
    #[must_use]
    pub fn of_user(kind: ItemKind, user: UserId, actions: Actions) -> Self {
        Self { kind, user: Some(user), actions, ..Self::default() }
    }

    /// Whether the item counts as unread.
    #[must_use]
    pub fn is_counted(&self) -> bool {
        self.kind == ItemKind::Message && !self.is_quiet
    }

    /// The form that items carry: `None` for a plain message.
    #[must_use]
    pub fn boxed(self) -> Option<Box<Self>> {
        (self != Self::default()).then(|| Box::new(self))
    }
}
