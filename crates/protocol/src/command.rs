//! The commands' names: one list for both codecs.

use roomkeeper_types::{ItemKind, RoomName};

use crate::{Command, Reply, RoomRef};

/// The wire names of a [`Command::Publish`] of edits, and of one of redactions.
pub(crate) const EDIT: &str = "edit";
pub(crate) const REDACT: &str = "redact";

macro_rules! kinds {
    ($($kind:ident = $name:literal),* $(,)?) => {
        /// Which command, without its fields. `edit` and `redact` count as `publish`.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        #[allow(missing_docs, reason = "docs/protocol.md explains each command once")]
        pub enum CommandKind {
            $($kind),*
        }

        impl CommandKind {
            /// Every command of the protocol.
            pub const ALL: &'static [Self] = &[$(Self::$kind),*];

            /// The name on the wire.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$kind => $name),*
                }
            }

            /// The command of that wire name.
            #[must_use]
            pub fn from_name(name: &str) -> Option<Self> {
                match name {
                    $($name => Some(Self::$kind),)*
                    _ => None,
                }
            }
        }
    };
}

kinds! {
    Hello = "hello",
    Join = "join",
    Leave = "leave",
    Publish = "publish",
    Signal = "signal",
    History = "history",
    Commit = "commit",
    Credit = "credit",
    Heartbeat = "heartbeat",
    Presence = "presence",
    Rooms = "rooms",
    Create = "create",
    Delete = "delete",
    Confirm = "confirm",
    Rollback = "rollback",
    Watch = "watch",
    Unwatch = "unwatch",
    Grant = "grant",
    Revoke = "revoke",
    Grants = "grants",
    Life = "life",
    Page = "page",
    Summaries = "summaries",
    Describe = "describe",
    Notify = "notify",
    Restrict = "restrict",
    Unread = "unread",
    Search = "search",
    Links = "links",
}

impl Command {
    /// Which command it is: what [`Codec::decode_server`](crate::Codec::decode_server) must know of the
    /// commands sent.
    #[must_use]
    pub const fn kind(&self) -> CommandKind {
        match self {
            Self::Hello(_) => CommandKind::Hello,
            Self::Join(_) => CommandKind::Join,
            Self::Leave(_) => CommandKind::Leave,
            Self::Publish(_) => CommandKind::Publish,
            Self::Signal(_) => CommandKind::Signal,
            Self::History(_) => CommandKind::History,
            Self::Commit(_) => CommandKind::Commit,
            Self::Credit(_) => CommandKind::Credit,
            Self::Heartbeat(_) => CommandKind::Heartbeat,
            Self::Presence(_) => CommandKind::Presence,
            Self::Rooms(_) => CommandKind::Rooms,
            Self::Create(_) => CommandKind::Create,
            Self::Delete(_) => CommandKind::Delete,
            Self::Confirm(_) => CommandKind::Confirm,
            Self::Rollback(_) => CommandKind::Rollback,
            Self::Watch(_) => CommandKind::Watch,
            Self::Unwatch(_) => CommandKind::Unwatch,
            Self::Grant(_) => CommandKind::Grant,
            Self::Revoke(_) => CommandKind::Revoke,
            Self::Grants(_) => CommandKind::Grants,
            Self::Life(_) => CommandKind::Life,
            Self::Page(_) => CommandKind::Page,
            Self::Summaries(_) => CommandKind::Summaries,
            Self::Describe(_) => CommandKind::Describe,
            Self::Notify(_) => CommandKind::Notify,
            Self::Restrict(_) => CommandKind::Restrict,
            Self::Unread(_) => CommandKind::Unread,
            Self::Search(_) => CommandKind::Search,
            Self::Links(_) => CommandKind::Links,
        }
    }

    /// The name on the wire: that of its kind, or `edit` or `redact` for a publish of such items.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            Self::Publish(publish) if publish.kind() == ItemKind::Edit => EDIT,
            Self::Publish(publish) if publish.kind() == ItemKind::Redaction => REDACT,
            _ => self.kind().name(),
        }
    }

    /// The room that it names. `None`: it leaves the room out, or is about no single room.
    #[must_use]
    pub fn room(&self) -> Option<&RoomName> {
        let named = match self {
            Self::Join(join) => &join.room,
            Self::Publish(publish) => &publish.room,
            Self::Signal(signal) => &signal.room,
            Self::History(history) => &history.room,
            Self::Commit(commit) => &commit.room,
            Self::Credit(credit) => &credit.room,
            Self::Confirm(hold) | Self::Rollback(hold) => &hold.room,
            Self::Presence(presence) => &presence.room,
            Self::Watch(watch) | Self::Unwatch(watch) => &watch.room,
            Self::Grant(grant) => &grant.room,
            Self::Revoke(revoke) => &revoke.room,
            Self::Grants(grants) => &grants.room,
            Self::Page(page) => &page.room,
            Self::Describe(describe) => &describe.room,
            Self::Notify(notify) => &notify.room,
            Self::Restrict(restrict) => &restrict.room,
            Self::Search(search) => &search.room,
            Self::Links(links) => &links.room,
            Self::Leave(room) | Self::Delete(room) | Self::Life(room) => room,
            Self::Create(create) => return create.room.as_ref(),
            Self::Hello(_) | Self::Heartbeat(_) | Self::Rooms(_) | Self::Summaries(_) | Self::Unread(_) => {
                return None;
            }
        };
        named.room.as_ref()
    }

    /// The room and life that it names, or may name. `None`: it is about no room, about several, or, as a
    /// create, about a room that has no life yet.
    pub fn room_mut(&mut self) -> Option<&mut RoomRef> {
        match self {
            Self::Join(join) => Some(&mut join.room),
            Self::Publish(publish) => Some(&mut publish.room),
            Self::Signal(signal) => Some(&mut signal.room),
            Self::History(history) => Some(&mut history.room),
            Self::Commit(commit) => Some(&mut commit.room),
            Self::Credit(credit) => Some(&mut credit.room),
            Self::Confirm(hold) | Self::Rollback(hold) => Some(&mut hold.room),
            Self::Presence(presence) => Some(&mut presence.room),
            Self::Watch(watch) | Self::Unwatch(watch) => Some(&mut watch.room),
            Self::Grant(grant) => Some(&mut grant.room),
            Self::Revoke(revoke) => Some(&mut revoke.room),
            Self::Grants(grants) => Some(&mut grants.room),
            Self::Page(page) => Some(&mut page.room),
            Self::Describe(describe) => Some(&mut describe.room),
            Self::Notify(notify) => Some(&mut notify.room),
            Self::Restrict(restrict) => Some(&mut restrict.room),
            Self::Search(search) => Some(&mut search.room),
            Self::Links(links) => Some(&mut links.room),
            Self::Leave(room) | Self::Delete(room) | Self::Life(room) => Some(room),
            Self::Hello(_)
            | Self::Heartbeat(_)
            | Self::Rooms(_)
            | Self::Create(_)
            | Self::Summaries(_)
            | Self::Unread(_) => None,
        }
    }
}

impl Reply {
    /// The command that it answers.
    #[must_use]
    pub const fn kind(&self) -> CommandKind {
        match self {
            Self::Hello(_) => CommandKind::Hello,
            Self::Join(_) => CommandKind::Join,
            Self::Leave => CommandKind::Leave,
            Self::Publish(_) => CommandKind::Publish,
            Self::Signal => CommandKind::Signal,
            Self::History(_) => CommandKind::History,
            Self::Commit(_) => CommandKind::Commit,
            Self::Credit => CommandKind::Credit,
            Self::Heartbeat => CommandKind::Heartbeat,
            Self::Presence(_) => CommandKind::Presence,
            Self::Rooms(_) => CommandKind::Rooms,
            Self::Create(_) => CommandKind::Create,
            Self::Delete => CommandKind::Delete,
            Self::Confirm(_) => CommandKind::Confirm,
            Self::Rollback => CommandKind::Rollback,
            Self::Watch(_) => CommandKind::Watch,
            Self::Unwatch => CommandKind::Unwatch,
            Self::Grant(_) => CommandKind::Grant,
            Self::Revoke(_) => CommandKind::Revoke,
            Self::Grants(_) => CommandKind::Grants,
            Self::Life(_) => CommandKind::Life,
            Self::Page(_) => CommandKind::Page,
            Self::Summaries(_) => CommandKind::Summaries,
            Self::Describe => CommandKind::Describe,
            Self::Notify(_) => CommandKind::Notify,
            Self::Restrict => CommandKind::Restrict,
            Self::Unread(_) => CommandKind::Unread,
            Self::Search(_) => CommandKind::Search,
            Self::Links(_) => CommandKind::Links,
        }
    }
}
