//! Mentions, notification settings and the first members of a room. `docs/conversations.md` describes them.

use std::collections::BTreeSet;

use serde::ser::SerializeStruct;
use serde::{Deserialize, Serialize, Serializer};

use crate::{Actions, ConsumerId, MessageId, ReadMark, Timestamp, UserId};

/// Most users that one message mentions.
pub const MENTIONS_MAX: usize = 50;
/// Most grants of a small room, where the default level is `all` and every member may mention everyone.
pub const SMALL_ROOM_GRANTS: u32 = 100;
/// Longest `meta` of a room, in bytes.
pub const META_BYTES_MAX: usize = 4096;
/// Most `members` of one `create`.
pub const MEMBERS_MAX: usize = 100;

/// Whom a message mentions. JSON leaves out an empty part.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct Mentions {
    /// At most [`MENTIONS_MAX`] distinct users, in the sender's order. They need not be members.
    pub users: Vec<UserId>,
    /// Whether it mentions everyone.
    pub all: bool,
}

impl Mentions {
    /// Whether it mentions nobody.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.users.is_empty() && !self.all
    }

    /// Whether it mentions this user, by name or as one of everyone.
    #[must_use]
    pub fn names(&self, user: &UserId) -> bool {
        self.all || self.users.contains(user)
    }

    /// Approximate bytes that the names take in memory.
    #[must_use]
    pub fn size(&self) -> usize {
        self.users.iter().map(|user| size_of::<UserId>() + user.as_str().len()).sum()
    }

    /// Keeps each user once, at its first place.
    pub(crate) fn merged(mut self) -> Self {
        let mut seen = BTreeSet::new();
        self.users.retain(|user| seen.insert(user.clone()));
        self
    }
}

impl Serialize for Mentions {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // A binary format has no field names, so it needs both fields.
        let is_binary = !serializer.is_human_readable();
        let has_users = is_binary || !self.users.is_empty();
        let has_all = is_binary || self.all;
        let mut fields =
            serializer.serialize_struct("Mentions", usize::from(has_users) + usize::from(has_all))?;
        if has_users {
            fields.serialize_field("users", &self.users)?;
        }
        if has_all {
            fields.serialize_field("all", &self.all)?;
        }
        fields.end()
    }
}

/// Which messages of a room notify a user.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NotifyLevel {
    /// The room's size decides: see [`NotifyLevel::effective`].
    #[default]
    Default,
    /// Every unread message.
    All,
    /// Only messages that concern the user.
    Mentions,
    /// No message.
    None,
}

impl NotifyLevel {
    /// Every level.
    pub const ALL: [Self; 4] = [Self::Default, Self::All, Self::Mentions, Self::None];

    /// The name on the wire.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Default => "default",
            Self::All => "all",
            Self::Mentions => "mentions",
            Self::None => "none",
        }
    }

    /// The level of that wire name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|level| level.name() == name)
    }

    /// The level that applies in a room with this many grants. Never [`NotifyLevel::Default`].
    #[must_use]
    pub const fn effective(self, grants: u32) -> Self {
        match self {
            Self::Default if grants <= SMALL_ROOM_GRANTS => Self::All,
            Self::Default => Self::Mentions,
            Self::All | Self::Mentions | Self::None => self,
        }
    }
}

/// One user's notification setting in one room. The default is that of a user who has set nothing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NotifySetting {
    /// Which messages notify.
    pub level: NotifyLevel,
    /// No message notifies before this time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub muted_until: Option<Timestamp>,
}

impl NotifySetting {
    /// Whether the mute still lasts.
    #[must_use]
    pub fn is_muted(self, now: Timestamp) -> bool {
        self.muted_until.is_some_and(|until| now < until)
    }

    /// The level that applies now, in a room where `default` means `default_level`. A mute makes it `none`.
    #[must_use]
    pub fn level_at(self, default_level: NotifyLevel, now: Timestamp) -> NotifyLevel {
        match self.level {
            _ if self.is_muted(now) => NotifyLevel::None,
            NotifyLevel::Default => default_level,
            chosen => chosen,
        }
    }
}

/// A user who gets a grant when a room is created.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// The user.
    pub user: UserId,
    /// What the user may do: at least one action.
    pub actions: Actions,
}

/// The consumer whose cursor is a user's read position in the thread of `root`.
#[must_use]
pub fn thread_consumer(root: MessageId) -> ConsumerId {
    ReadMark::Thread(root).consumer()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Attributes, Via};

    #[test]
    fn mentions_leave_out_empty_parts_in_json() {
        let bob: UserId = "bob".parse().unwrap();
        let of_bob = Mentions { users: vec![bob.clone()], all: false };
        let of_all = Mentions { users: Vec::new(), all: true };
        for (mentions, text) in [(&of_bob, r#"{"users":["bob"]}"#), (&of_all, r#"{"all":true}"#)] {
            assert_eq!(serde_json::to_string(mentions).unwrap(), text);
            assert_eq!(&serde_json::from_str::<Mentions>(text).unwrap(), mentions);
            assert!(mentions.names(&bob));
        }
        assert!(!of_bob.names(&UserId::anonymous()));
    }

    #[test]
    fn default_level_depends_on_the_number_of_grants() {
        assert_eq!(NotifyLevel::Default.effective(100), NotifyLevel::All);
        assert_eq!(NotifyLevel::Default.effective(101), NotifyLevel::Mentions);
        assert_eq!(NotifyLevel::All.effective(101), NotifyLevel::All);
    }

    #[test]
    fn mute_ends_at_its_time() {
        let setting = NotifySetting { muted_until: Some(Timestamp(5)), ..NotifySetting::default() };
        assert!(setting.is_muted(Timestamp(4)));
        assert!(!setting.is_muted(Timestamp(5)));
    }

    #[test]
    fn thread_cursor_is_named_after_the_root() {
        let consumer = thread_consumer(MessageId([0xab; 16]));
        assert_eq!(consumer.as_str(), "thread:abababab-abab-abab-abab-abababababab");
    }

    #[test]
    fn reply_that_stays_in_its_thread_is_not_unread() {
        let reply = Attributes::of_message(Some(MessageId([1; 16])), false);
        assert!(reply.is_unread(Via::Client, true));
        assert!(!reply.staying_in_thread(true).is_unread(Via::Client, true));
    }

    #[test]
    fn empty_mentions_leave_a_message_plain() {
        assert_eq!(Attributes::default().mentioning(Some(Mentions::default())).boxed(), None);
    }
}
