//! What an item of a room's log is, apart from its content.

use serde::{Deserialize, Serialize};

use crate::{Actions, Attachment, Mentions, MessageId, Offset, UserId, Via};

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

/// An item's place in a stream, which is one message that grows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StreamStep {
    /// The message itself.
    Open,
    /// A part of the message `ref`.
    Part,
    /// Its last part.
    End,
}

impl StreamStep {
    /// Every step. Its index plus one is its number on disk.
    pub const ALL: [Self; 3] = [Self::Open, Self::Part, Self::End];

    /// The name on the wire.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Open => "open",
            Self::Part => "part",
            Self::End => "end",
        }
    }
}

/// How people see an item. `docs/reading.md` has the rules.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ItemRole {
    /// They do not.
    Hidden,
    /// As a message, which may reply to another.
    Message,
    /// As a reaction to the message `ref`.
    Reaction,
    /// As a part of the message `ref`.
    Part,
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
    /// Its place in a stream.
    pub stream: Option<StreamStep>,
    /// Only in a publish, and never stored: how many parts the stream must have before this part or end.
    pub part_index: Option<u32>,
    /// Only between nodes, and never stored: the offset of an edit's or a part's message, or the start of a grant.
    pub anchor: Option<Offset>,
    /// Whom the message mentions. Never `Some` of an empty value.
    pub mentions: Option<Mentions>,
    /// `"thread": true`: the reply stays in its thread, and is read there.
    pub in_thread: bool,
    /// The message's files. `Some` of an empty list is never stored: on the wire it stands for a withheld list.
    pub files: Option<Vec<Attachment>>,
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

    /// Makes the message a step of a stream. A part becomes quiet, so that older clients count the stream once.
    #[must_use]
    pub fn in_stream(mut self, step: Option<StreamStep>) -> Self {
        self.stream = step;
        self.is_quiet |= self.is_part();
        self
    }

    /// Sets the step's [index](Self::part_index). Only a part or an end has one.
    #[must_use]
    pub fn at_part_index(mut self, index: Option<u32>) -> Self {
        self.part_index = index.filter(|_| self.is_part());
        self
    }

    /// Sets the mentions. Empty ones count as none, and repeated users once.
    #[must_use]
    pub fn mentioning(mut self, mentions: Option<Mentions>) -> Self {
        self.mentions = mentions.filter(|mentions| !mentions.is_empty()).map(Mentions::merged);
        self
    }

    /// Sets [`in_thread`](Self::in_thread).
    #[must_use]
    pub fn staying_in_thread(mut self, in_thread: bool) -> Self {
        self.in_thread = in_thread;
        self
    }

    /// Sets the files. An empty list counts as none.
    #[must_use]
    pub fn with_files(mut self, files: Vec<Attachment>) -> Self {
        self.files = (!files.is_empty()).then_some(files);
        self
    }

    /// The message's files, in the sender's order.
    #[must_use]
    pub fn files(&self) -> &[Attachment] {
        self.files.as_deref().unwrap_or_default()
    }

    /// Whether it continues or ends a stream.
    #[must_use]
    pub fn is_part(&self) -> bool {
        matches!(self.stream, Some(StreamStep::Part | StreamStep::End))
    }

    /// The message whose content this edit or part carries. The item is hidden and redacted together with that message.
    #[must_use]
    pub fn content_of(&self) -> Option<MessageId> {
        self.reference.filter(|_| self.kind == ItemKind::Edit || self.is_part())
    }

    /// The ids whose redaction removes the content of the item `id`: that of its message if it is an edit or part, then its own.
    pub fn covering_ids(&self, id: MessageId) -> impl Iterator<Item = MessageId> + use<> {
        self.content_of().into_iter().chain([id])
    }

    /// How people see an item with these attributes.
    #[must_use]
    pub fn role(&self, via: Via, has_data: bool) -> ItemRole {
        let is_private = !has_data && !self.is_redacted;
        if self.is_part() {
            ItemRole::Part
        } else if self.kind != ItemKind::Message || is_private || via == Via::Timer {
            ItemRole::Hidden
        } else if !self.is_quiet || self.stream.is_some() {
            ItemRole::Message
        } else if self.reference.is_some() {
            ItemRole::Reaction
        } else if via == Via::Client {
            ItemRole::Message
        } else {
            ItemRole::Hidden
        }
    }

    /// Whether summaries count the item as unread for users other than its sender.
    #[must_use]
    pub fn is_unread(&self, via: Via, has_data: bool) -> bool {
        !self.in_thread && self.can_notify(via, has_data)
    }

    /// Whether the item can notify users: it is [unread](Self::is_unread), or would be if it did not stay in its thread.
    #[must_use]
    pub fn can_notify(&self, via: Via, has_data: bool) -> bool {
        let is_answer = self.stream.is_some() && via != Via::Client;
        self.role(via, has_data) == ItemRole::Message && !self.is_redacted && (!self.is_quiet || is_answer)
    }

    /// Whether it is a message that a user has written. A quiet one may come from a device that nobody looks at.
    #[must_use]
    pub fn is_authored(&self, via: Via, has_data: bool) -> bool {
        via == Via::Client && !self.is_quiet && self.role(via, has_data) == ItemRole::Message
    }

    /// Whether the item counts in a consumer's backlog.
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
