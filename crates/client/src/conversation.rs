//! Descriptions of rooms, notification settings, restrictions and badges. docs/conversations.md and docs/notifications.md specify
//! them.

use std::collections::BTreeMap;

use bytes::Bytes;
use reqwest::Method;
use roomkeeper_protocol::{
    self as protocol, Badge, Command, CommandKind, CreateOk, Reply, RoomRef, encode_command_json,
};
use roomkeeper_types::{NotifySetting, RoomName, Timestamp, UserId};

use crate::rest::{Purpose, reply_to};
use crate::room::wrong_reply;
use crate::{Client, Error, NewRoom, Room};

/// A change for [`Client::describe`]. A field that is `None` keeps its value.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
#[must_use]
pub struct Description {
    /// Replaces all of [`NewRoom::meta`]. `{}` removes it.
    pub meta: Option<Bytes>,
    /// Replaces [`NewRoom::receipts`].
    pub receipts: Option<bool>,
}

impl Description {
    /// Sets the description: the text of a JSON object.
    pub fn with_meta(self, meta: impl Into<Bytes>) -> Self {
        Self { meta: Some(meta.into()), ..self }
    }

    /// Turns read receipts on or off.
    pub fn with_receipts(self, receipts: bool) -> Self {
        Self { receipts: Some(receipts), ..self }
    }
}

/// The result of [`Client::unread`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Badges {
    /// A badge for each user.
    pub users: BTreeMap<UserId, Badge>,
    /// Whether some shards did not answer. The counts may then be too low, so keep the badges that you have.
    pub is_incomplete: bool,
}

impl Room {
    /// As [`Room::create_with`], but an existing room is no error, and stays unchanged. [`CreateOk::existed`] is also true if an
    /// earlier attempt of this call has created the room, and its answer was lost.
    ///
    /// ```no_run
    /// # use roomkeeper_client::{NewRoom, Room};
    /// # async fn example(room: Room) -> Result<(), Box<dyn std::error::Error>> {
    /// let pair = NewRoom::with_members(["ann".parse()?, "bob".parse()?]).with_meta(r#"{"title":"Red bicycle"}"#);
    /// if !room.create_if_missing(pair).await?.existed {
    ///     println!("a new conversation");
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// `already_exists`: the room is granted, and this user has no grant there.
    pub async fn create_if_missing(&self, settings: NewRoom) -> Result<CreateOk, Error> {
        self.send_create(protocol::Create { if_missing: true, ..settings.into_create() }).await
    }
}

impl Client {
    /// Changes a room's description, which the summaries of all members carry. Requires `manage`.
    ///
    /// # Errors
    /// `forbidden`, `not_found`, `too_large`; `bad_request`: the change is empty or invalid.
    /// After an [unknown](Error::is_unknown) outcome it is not sent again, because that could undo another client's change.
    pub async fn describe(&self, room: &RoomName, change: Description) -> Result<(), Error> {
        let Description { meta, receipts } = change;
        let describe = protocol::Describe { room: RoomRef::default(), meta, receipts };
        self.change_once(room, &Command::Describe(describe)).await.map(drop)
    }

    /// Replaces a user's notification setting in a room, and returns it. `user`: whose it is, if not your own.
    ///
    /// # Errors
    /// As [`Client::describe`]. It requires `subscribe`, and for another user `manage` in the token.
    pub async fn notify(
        &self,
        room: &RoomName,
        user: Option<UserId>,
        setting: NotifySetting,
    ) -> Result<NotifySetting, Error> {
        let NotifySetting { level, muted_until } = setting;
        let notify = protocol::Notify { room: RoomRef::default(), user, level, muted_until, sent: None };
        match self.change_once(room, &Command::Notify(notify)).await? {
            Reply::Notify(setting) => Ok(setting),
            other => Err(wrong_reply("notify", &other)),
        }
    }

    /// Keeps a user from publishing and editing until this time; `None` lifts the restriction. The user can still read, and redact
    /// own messages. Requires `manage`.
    ///
    /// # Errors
    /// As [`Client::describe`].
    pub async fn restrict(
        &self,
        room: &RoomName,
        user: UserId,
        until: Option<Timestamp>,
    ) -> Result<(), Error> {
        let restrict =
            protocol::Restrict { room: RoomRef::default(), user, until: until.unwrap_or_default() };
        self.change_once(room, &Command::Restrict(restrict)).await.map(drop)
    }

    /// The badges of 1 to 100 users, or with `None` your own. `prefix` limits them to the rooms whose names begin with it.
    ///
    /// # Errors
    /// `forbidden`: other users require `manage` in the token.
    /// [`Error::Deadline`].
    pub async fn unread(&self, users: Option<Vec<UserId>>, prefix: Option<String>) -> Result<Badges, Error> {
        let body = encode_command_json(&Command::Unread(protocol::Unread { users, prefix }));
        let answer = self.send_any(Purpose::List, Method::POST, "/v1/unread", &body).await?;
        match reply_to(CommandKind::Unread, &answer)? {
            Reply::Unread(ok) => Ok(Badges { users: ok.users, is_incomplete: ok.incomplete }),
            other => Err(wrong_reply("unread", &other)),
        }
    }
}
