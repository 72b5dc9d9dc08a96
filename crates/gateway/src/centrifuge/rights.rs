//! One identity from a connection token and its subscription tokens. A token adds a scope, and never replaces a stored grant.
//!
//! The connection enforces the end of each token. The session only tells its client.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use roomkeeper_auth::{Action, Actions, CentrifugeToken, Identity, Vouching};
use roomkeeper_centrifuge::channel;
use roomkeeper_identity::Access;
use roomkeeper_protocol::{Error, ErrorCode};
use roomkeeper_types::{RoomName, Timestamp, UserId};

/// A client is told to refresh a token this many seconds before it expires.
const REFRESH_LEAD_S: u64 = 10;
/// JavaScript's timers overflow above this many seconds.
const TTL_MAX_S: u32 = 2_000_000;

pub(super) struct Rights {
    connection: Identity,
    /// The holder of each subscription token, which tells when it ends.
    subscriptions: BTreeMap<RoomName, Box<Identity>>,
    /// The rooms to which the backend has subscribed the connection.
    ordered: BTreeSet<RoomName>,
    /// The actions of a token for a channel.
    actions: Actions,
}

impl Rights {
    /// The rights of a client without a token.
    pub(super) fn none(subscriber_actions: Actions) -> Self {
        Self {
            connection: Identity::new(UserId::anonymous(), Vec::new(), None),
            subscriptions: BTreeMap::new(),
            ordered: BTreeSet::new(),
            actions: subscriber_actions.and([Action::Subscribe, Action::Create].into_iter().collect()),
        }
    }

    pub(super) fn connection(&self) -> &Identity {
        &self.connection
    }

    pub(super) fn identity(&self) -> Identity {
        self.with_subscriptions(&self.connection)
    }

    /// The identity that reads the latest data of messages which a subscription has delivered. The user's grant still applies.
    pub(super) fn reader_of(&self, room: &RoomName) -> Identity {
        let actions: Actions = [Action::History].into_iter().collect();
        self.connection.clone().with_channel(room.clone(), actions, &self.connection)
    }

    /// Like `reader_of`, but exempt from the user's grant. The caller must check that grant before it passes anything on.
    pub(super) fn exempt_reader_of(&self, room: &RoomName) -> Identity {
        let actions: Actions = [Action::History, Action::Manage].into_iter().collect();
        // Not from `connection`: where nobody needs a token, a channel adds nothing to it.
        let user = Identity::new(self.connection.user().clone(), Vec::new(), None);
        user.with_channel(room.clone(), actions, &self.connection)
    }

    fn with_subscriptions(&self, connection: &Identity) -> Identity {
        let with_tokens = self.subscriptions.iter().map(|(room, holder)| (room, &**holder));
        let ordered = self.ordered.iter().map(|room| (room, connection));
        with_tokens.chain(ordered).fold(connection.clone(), |all, (room, holder)| {
            all.with_channel(room.clone(), self.actions, holder)
        })
    }

    /// Takes a connection token, and returns the rooms of its channels.
    pub(super) fn connect(&mut self, token: CentrifugeToken) -> Result<Vec<RoomName>, Error> {
        let rooms: Vec<_> =
            token.channels.iter().map(|name| channel::room(name)).collect::<Result<_, _>>()?;
        let open =
            |all: Identity, room: &RoomName| all.with_channel(room.clone(), self.actions, &token.identity);
        let connection = rooms.iter().fold(token.identity.clone(), open);
        if !Vouching::has_room_for(&self.with_subscriptions(&connection)) {
            return Err(too_many());
        }
        self.connection = connection;
        Ok(rooms)
    }

    /// Takes a subscription token. Those of rooms that are not `in_use` make way for it.
    pub(super) fn subscribe(
        &mut self,
        room: &RoomName,
        token: CentrifugeToken,
        in_use: impl Fn(&RoomName) -> bool,
    ) -> Result<(), Error> {
        if token.identity.user() != self.connection.user() || token.channel != Some(channel::of(room)) {
            return Err(Error::new(ErrorCode::Forbidden, "the token is for another user (sub) or channel"));
        }
        self.subscriptions.retain(|other, _| in_use(other));
        if self.subscriptions.insert(room.clone(), token.identity.into()).is_none()
            && !Vouching::has_room_for(&self.identity())
        {
            self.subscriptions.remove(room);
            return Err(too_many());
        }
        Ok(())
    }

    /// Opens a room at the backend's request, in place of a subscription token.
    pub(super) fn open(&mut self, room: &RoomName) -> Result<(), Error> {
        self.ordered.insert(room.clone());
        if !Vouching::has_room_for(&self.identity()) {
            self.ordered.remove(room);
            return Err(too_many());
        }
        self.subscriptions.remove(room);
        Ok(())
    }

    /// Takes back what the backend or a subscription token has allowed in a room.
    pub(super) fn close(&mut self, room: &RoomName) {
        self.ordered.remove(room);
        self.subscriptions.remove(room);
    }

    pub(super) fn has_subscription_tokens(&self) -> bool {
        !self.subscriptions.is_empty()
    }

    /// Drops the subscription tokens that have expired or were revoked, and returns their rooms.
    pub(super) fn drop_invalid(&mut self, access: &Access) -> Vec<RoomName> {
        self.subscriptions
            .extract_if(.., |_, holder| !access.is_valid(holder))
            .map(|(room, _)| room)
            .collect()
    }

    /// The time until the first subscription token expires.
    pub(super) fn time_left(&self, now: Timestamp) -> Option<Duration> {
        let first = self.subscriptions.values().filter_map(|holder| holder.expires()).min()?;
        Some(Duration::from_millis(first.millis().saturating_sub(now.millis())))
    }
}

/// The seconds after which a client has to refresh a token. 0: never.
pub(super) fn ttl(holder: &Identity, now: Timestamp) -> u32 {
    holder.expires().map_or(0, |expires| {
        let left = expires.millis().saturating_sub(now.millis()) / 1_000;
        u32::try_from(left.saturating_sub(REFRESH_LEAD_S)).unwrap_or(u32::MAX).clamp(1, TTL_MAX_S)
    })
}

fn too_many() -> Error {
    Error::new(ErrorCode::TooLarge, "too many channels have tokens of their own: use scopes and grants")
}
