//! Granted rooms: who may use them, and notices of changes.

use std::future::ready;

use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt, stream};
use roomkeeper_protocol::{
    self as protocol, Command, CommandKind, Conversation, Create, Placement, Reply, RoomOptions, RoomRef,
};
use roomkeeper_types::{Access, Actions, Member, Offset, RoomName, Since, UserId, Via};
use serde::Deserialize;

use crate::rest::reply_to;
use crate::room::wrong_reply;
use crate::{Client, Error, Event, Grant, LogItem, SubscribeOptions};

/// The settings of a room, for [`Room::create_with`](crate::Room::create_with). The default leaves all of them to the cluster.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct NewRoom {
    /// Retention, presence and proofs.
    pub options: RoomOptions,
    /// Takes precedence over `options.access`, so that new options cannot open a private room. The cluster or the room's app may make the
    /// room granted anyway. Without either, it is granted if the token has `manage` and no role, as a backend's does, and open otherwise.
    pub access: Option<Access>,
    /// Where to put it; `None`: by its name's hash.
    pub placement: Option<Placement>,
    /// Its description: the text of a JSON object of at most 4,096 bytes. By convention it has `title` and `picture`.
    pub meta: Option<Bytes>,
    /// Whether members see how far the others have read. Only a granted room can have receipts.
    pub receipts: bool,
    /// Up to 100 distinct users who get a grant. They make the room granted, whatever `access` says. A creator whose token has
    /// `manage` then gets no grant.
    pub members: Option<Vec<Member>>,
}

impl NewRoom {
    /// A room that only users with a grant can use. Its creator gets all actions.
    #[must_use]
    pub fn granted() -> Self {
        Self { access: Some(Access::Granted), ..Self::default() }
    }

    /// A room that every token can use whose scopes name it, except with the action `member`.
    #[must_use]
    pub fn open() -> Self {
        Self { access: Some(Access::Token), ..Self::default() }
    }

    /// A granted room in which these users have [`Actions::MEMBER`].
    #[must_use]
    pub fn with_members(users: impl IntoIterator<Item = UserId>) -> Self {
        let members = users.into_iter().map(|user| Member { user, actions: Actions::MEMBER }).collect();
        Self { members: Some(members), ..Self::granted() }
    }

    /// Sets the room's [description](NewRoom::meta).
    #[must_use]
    pub fn with_meta(self, meta: impl Into<Bytes>) -> Self {
        Self { meta: Some(meta.into()), ..self }
    }

    pub(crate) fn into_create(self) -> Create {
        let access =
            if self.members.is_some() { Some(Access::Granted) } else { self.access.or(self.options.access) };
        let options = RoomOptions { access, ..self.options };
        let conversation =
            Box::new(Conversation { meta: self.meta, receipts: self.receipts, members: self.members });
        Create { options, placement: self.placement, conversation, ..Create::default() }
    }
}

impl From<RoomOptions> for NewRoom {
    fn from(options: RoomOptions) -> Self {
        Self { options, ..Self::default() }
    }
}

/// A grant to give or change, for [`Client::grant`].
#[derive(Debug, Clone)]
#[must_use]
pub struct NewGrant {
    user: UserId,
    actions: Option<Actions>,
    since: Option<Since>,
    unread: Option<bool>,
}

impl NewGrant {
    /// Gives this user [`Actions::MEMBER`].
    pub fn to(user: UserId) -> Self {
        Self { user, actions: None, since: None, unread: None }
    }

    /// Gives these actions instead.
    pub fn actions(self, actions: impl IntoIterator<Item = roomkeeper_types::Action>) -> Self {
        Self { actions: Some(actions.into_iter().collect()), ..self }
    }

    /// How much of the room's past the user sees. Without it, a new grant shows all of it, and an existing one keeps its start.
    pub fn since(self, since: Since) -> Self {
        Self { since: Some(since), ..self }
    }

    /// A new member starts with nothing unread.
    pub fn without_unread(self) -> Self {
        Self { unread: Some(false), ..self }
    }
}

/// A change of the rooms that a user may use.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(tag = "type", content = "room", rename_all = "snake_case")]
#[non_exhaustive]
pub enum Notice {
    /// The user has gained a grant in this room.
    Granted(RoomName),
    /// The user has lost it.
    Revoked(RoomName),
}

impl Client {
    /// Gives or changes a user's grant in a granted room, and returns the offset from which it holds. Requires `manage`.
    ///
    /// # Errors
    /// `forbidden`, `not_found`; `bad_request`: the room is not granted; `conflict`: the room would lose its last manager. After an
    /// [unknown](Error::is_unknown) outcome it is not sent again, because that could undo another client's change.
    pub async fn grant(&self, room: &RoomName, grant: NewGrant) -> Result<Offset, Error> {
        let NewGrant { user, actions, since, unread } = grant;
        let grant = protocol::Grant { room: RoomRef::default(), user, actions, since, unread, by: None };
        self.change_grant(room, &Command::Grant(grant)).await
    }

    /// Removes a user's grant, if there is one, and returns the offset after which the user receives nothing. Requires `manage`.
    /// `None` removes this client's own grant, which needs no action.
    ///
    /// # Errors
    /// As [`Client::grant`].
    pub async fn revoke(&self, room: &RoomName, user: Option<UserId>) -> Result<Offset, Error> {
        self.change_grant(room, &Command::Revoke(protocol::Revoke { room: RoomRef::default(), user })).await
    }

    async fn change_grant(&self, room: &RoomName, command: &Command) -> Result<Offset, Error> {
        match self.change_once(room, command).await? {
            Reply::Grant(ok) | Reply::Revoke(ok) => Ok(ok.offset),
            other => Err(wrong_reply(command.name(), &other)),
        }
    }

    /// All grants of a room, sorted by user.
    ///
    /// # Errors
    /// `forbidden`, `not_found`, [`Error::Deadline`].
    pub async fn grants(&self, room: &RoomName) -> Result<Vec<Grant>, Error> {
        let path = format!("/v1/rooms/{}/grants", room.in_path());
        let (mut grants, mut after) = (Vec::new(), None::<UserId>);
        loop {
            let mut query = vec![("limit", "1000".to_owned())];
            query.extend(after.map(|user| ("after", user.as_str().to_owned())));
            match reply_to(CommandKind::Grants, &self.get_any(&path, &query).await?)? {
                Reply::Grants(ok) => {
                    grants.extend(ok.grants);
                    after = ok.next;
                }
                other => return Err(wrong_reply("grants", &other)),
            }
            if after.is_none() {
                return Ok(grants);
            }
        }
    }

    /// Tells from now on when this client's user, `user`, gains or loses a grant. Call it before [`Client::rooms`], so that no
    /// change is missed, and list again after each notice.
    ///
    /// The stream survives reconnects. It ends with [`Error::Trimmed`] if it has missed more than 100 notices; start over then.
    /// After a restore, which changes grants without notices, it yields [`Error::Recreated`] and continues: list the rooms again.
    ///
    /// # Errors
    /// `forbidden`: `user` is somebody else; [`Error::Deadline`].
    pub async fn notices(&self, user: &UserId) -> Result<BoxStream<'static, Result<Notice, Error>>, Error> {
        let name = format!("{}grants", RoomName::private_prefix(user));
        let wrong = |error| protocol::Error::bad_request(format!("{user} cannot receive notices: {error}"));
        let room = self.room(name.parse::<RoomName>().map_err(wrong)?);
        let options = SubscribeOptions { presence: Some(false), ..SubscribeOptions::default() };
        let items = room.subscribe(options).await?.map_ok(|event| {
            stream::iter(match event {
                Event::Items(items) => items.into_iter().map(Ok).collect(),
                Event::Restored { .. } => vec![Err(Error::Recreated)],
                _ => Vec::new(),
            })
        });
        // Clients can publish to this room too, and later servers may send other types.
        let notice =
            |item: LogItem| serde_json::from_slice(item.data.bytes()).ok().filter(|_| item.via == Via::Room);
        Ok(items.try_flatten().try_filter_map(move |item| ready(Ok(notice(item)))).boxed())
    }
}
