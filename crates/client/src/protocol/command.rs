//! The released commands and replies: one list generates the three enums and their conversions.

use roomkeeper_protocol as current;
use roomkeeper_types::{Access, ItemKind};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use super::Error;
use super::message::{
    CommandId, Commit, CommitOk, Create, CreateOk, Credit, Heartbeat, Hello, HelloOk, History, HistoryOk,
    HoldOk, HoldRef, Join, JoinOk, Limits, Presence, PresenceOk, Publish, PublishOk, Push, RoomRef, Rooms,
    RoomsOk, Signal, Watch, WatchOk, too_new,
};

/// Each line is `Name(fields) -> reply`. A macro needs a name to bind an optional reply, hence `ok:`.
macro_rules! commands {
    ($($(#[$doc:meta])* $name:ident($fields:ty) $(-> $ok:ident: $reply:ty)?,)*) => {
        /// The commands. On a room socket `room` may be left out of each (`None`).
        #[derive(Debug, Clone, PartialEq)]
        pub enum Command {
            $($(#[$doc])* $name($fields),)*
        }

        /// What a command returns when it succeeded.
        #[derive(Debug, Clone, PartialEq)]
        pub enum Reply {
            $($(#[$doc])* $name $(($reply))?,)*
        }

        /// Which command, without its fields.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        pub enum CommandKind {
            $($(#[$doc])* $name,)*
        }

        impl CommandKind {
            /// Every variant.
            pub const ALL: &'static [Self] = &[$(Self::$name),*];

            pub(super) const fn current(self) -> current::CommandKind {
                match self {
                    $(Self::$name => current::CommandKind::$name,)*
                }
            }
        }

        impl Command {
            /// Which command it is.
            #[must_use]
            pub const fn kind(&self) -> CommandKind {
                match self {
                    $(Self::$name(_) => CommandKind::$name,)*
                }
            }
        }

        impl Reply {
            /// The command that it answers.
            #[must_use]
            pub const fn kind(&self) -> CommandKind {
                match self {
                    $(Self::$name { .. } => CommandKind::$name,)*
                }
            }
        }

        impl From<Command> for current::Command {
            fn from(command: Command) -> Self {
                match command {
                    $(Command::$name(fields) => Self::$name(fields.into()),)*
                }
            }
        }

        impl TryFrom<current::Command> for Command {
            type Error = Error;

            fn try_from(command: current::Command) -> Result<Self, Error> {
                check_meaning(&command)?;
                match command {
                    $(current::Command::$name(fields) => Ok(Self::$name(fields.into())),)*
                    other => Err(too_new(other.name())),
                }
            }
        }

        impl From<Reply> for current::Reply {
            fn from(reply: Reply) -> Self {
                match reply {
                    $(Reply::$name $(($ok))? => Self::$name $(($ok.into()))?,)*
                }
            }
        }

        impl TryFrom<current::Reply> for Reply {
            type Error = Error;

            fn try_from(reply: current::Reply) -> Result<Self, Error> {
                match reply {
                    $(current::Reply::$name $(($ok))? => Ok(Self::$name $(($ok.into()))?),)*
                    other => Err(too_new(other.kind().name())),
                }
            }
        }
    };
}

commands! {
    /// Say who the client is.
    Hello(Hello) -> ok: HelloOk,
    /// Receive a room's messages.
    Join(Join) -> ok: JoinOk,
    /// Stop receiving them.
    Leave(RoomRef),
    /// Append messages, all or none.
    Publish(Publish) -> ok: PublishOk,
    /// Send to the present subscribers without storing.
    Signal(Signal),
    /// Read a range of a room's log.
    History(History) -> ok: HistoryOk,
    /// Store a consumer's cursor.
    Commit(Commit) -> ok: CommitOk,
    /// Raise the limit of messages that the server may send.
    Credit(Credit),
    /// Say that the client is alive, and which messages have arrived.
    Heartbeat(Heartbeat),
    /// List a room's members.
    Presence(Presence) -> ok: PresenceOk,
    /// List rooms.
    Rooms(Rooms) -> ok: RoomsOk,
    /// Create a room.
    Create(Create) -> ok: CreateOk,
    /// Delete a room and all its messages.
    Delete(RoomRef),
    /// Append held messages.
    Confirm(HoldRef) -> ok: HoldOk,
    /// Drop held messages.
    Rollback(HoldRef),
    /// Receive a view of the room's app, now and after each change.
    Watch(Watch) -> ok: WatchOk,
    /// Stop receiving it.
    Unwatch(Watch),
}

/// Refuses what would mean something else without its new fields: an edit would become a message, and a granted room an open one.
fn check_meaning(command: &current::Command) -> Result<(), Error> {
    match command {
        current::Command::Publish(publish) => {
            let other = publish.messages.iter().find(|message| message.kind() != ItemKind::Message);
            other.map_or(Ok(()), |message| Err(too_new(message.kind().name())))
        }
        current::Command::Create(create) => check_access(create),
        _ => Ok(()),
    }
}

pub(super) fn check_access(create: &current::Create) -> Result<(), Error> {
    if create.access() == Some(Access::Granted) { Err(too_new("options.access")) } else { Ok(()) }
}

impl CommandKind {
    /// The name on the wire.
    #[must_use]
    pub const fn name(self) -> &'static str {
        self.current().name()
    }

    /// The command of that wire name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|kind| kind.name() == name)
    }
}

impl Command {
    /// The name on the wire.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        self.kind().name()
    }

    /// The room and life that it names, or may name. `None`: it is about no room, about several, or, as a create, about a room that
    /// has no life yet.
    pub fn room_mut(&mut self) -> Option<&mut RoomRef> {
        match self {
            Self::Join(Join { room, .. })
            | Self::Publish(Publish { room, .. })
            | Self::Signal(Signal { room, .. })
            | Self::History(History { room, .. })
            | Self::Commit(Commit { room, .. })
            | Self::Credit(Credit { room, .. })
            | Self::Confirm(HoldRef { room, .. })
            | Self::Rollback(HoldRef { room, .. })
            | Self::Presence(Presence { room, .. })
            | Self::Watch(Watch { room, .. })
            | Self::Unwatch(Watch { room, .. })
            | Self::Leave(room)
            | Self::Delete(room) => Some(room),
            Self::Hello(_) | Self::Heartbeat(_) | Self::Rooms(_) | Self::Create(_) => None,
        }
    }
}

/// What a client sends: one command and its number.
#[derive(Debug, Clone, PartialEq)]
pub struct Request {
    /// The command's number, which its reply repeats.
    pub id: CommandId,
    /// What to do.
    pub command: Command,
}

impl From<Request> for current::Request {
    fn from(Request { id, command }: Request) -> Self {
        Self { id, command: command.into() }
    }
}

/// What a server sends.
#[derive(Debug, Clone, PartialEq)]
pub enum ServerFrame {
    /// The one reply to the command of that number.
    Reply(CommandId, Result<Reply, Error>),
    /// Something that happened.
    Push(Push),
}

macro_rules! serialize_through_current {
    ($($name:ident),*) => {$(
        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                Serialize::serialize(&current::$name::from(self.clone()), serializer)
            }
        }
    )*};
}

serialize_through_current!(Command, Reply, Request);

impl<'de> Deserialize<'de> for Command {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        <current::Command as Deserialize>::deserialize(deserializer)?.try_into().map_err(de::Error::custom)
    }
}

/// Checks a command's ranges and combinations.
///
/// # Errors
/// `bad_request` that names the field and says what is expected; `too_large` for what `limits` refuses.
pub fn validate(command: &Command, limits: &Limits) -> Result<(), Error> {
    Ok(current::validate(&command.clone().into(), limits)?)
}
