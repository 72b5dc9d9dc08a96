//! `connect`, with its server-side subscriptions, and `refresh`.

use std::collections::{BTreeMap, BTreeSet};

use roomkeeper_auth::{CentrifugeToken, Unverified};
use roomkeeper_centrifuge::channel;
use roomkeeper_centrifuge::codes::Disconnect;
use roomkeeper_centrifuge::wire::{
    self, ConnectRequest, ConnectResult, Reply, SubscribeRequest, SubscribeResult,
};
use roomkeeper_protocol::{Command, Error, ErrorCode, Hello};
use roomkeeper_types::{RoomName, UserId};

use super::{PING_INTERVAL_S, Session};
use crate::centrifuge::commands::Waiter;
use crate::centrifuge::rights::ttl;
use crate::centrifuge::subscription::Origin;

/// Longest refused token that is parsed for its expiry.
const REFUSED_TOKEN_BYTES_MAX: usize = 16 << 10;

pub(super) enum Phase {
    New,
    /// A `connect` has failed. The client may come back.
    Refused,
    Connecting(Box<Connecting>),
    Connected,
}

/// A `connect` that waits for its `hello` and its joins.
#[derive(Default)]
pub(super) struct Connecting {
    id: u32,
    is_greeted: bool,
    pub(super) subs: BTreeMap<String, SubscribeResult>,
    /// About how much `subs` has recovered.
    pub(super) collected_bytes: usize,
    /// Rooms whose pushes came before the reply. Instead of a buffer, they are joined again.
    pub(super) behind: BTreeSet<RoomName>,
}

impl Session {
    pub(super) fn connect(&mut self, id: u32, mut request: ConnectRequest) -> Result<(), wire::Error> {
        self.phase = Phase::Refused;
        let Some(named) = self.take_token(&request.token)? else { return Ok(()) };
        let mut rooms: BTreeMap<_, _> = named.into_iter().map(|room| (room, Origin::Token)).collect();
        let user = self.rights.connection().user();
        if self.shared.config.personal_channel && *user != UserId::anonymous() {
            // A name that is too long for a room has no such channel.
            rooms.extend(channel::room(&format!("#{user}")).ok().map(|room| (room, Origin::Personal)));
        }
        self.tasks = Some(self.shared.edge.centrifuge_sockets.add(user.clone(), self.id.clone()).into());
        self.greet(Waiter::Connect);
        self.phase = Phase::Connecting(Box::new(Connecting { id, ..Connecting::default() }));
        for (room, origin) in rooms {
            let position = request.subs.remove(&channel::of(&room)).unwrap_or_default();
            // Without flags, a subscription cannot fail before its join.
            self.start(room, origin, SubscribeRequest { flag: 0, ..position })?;
        }
        Ok(())
    }

    pub(super) fn on_greeted(&mut self) {
        if let Phase::Connecting(connecting) = &mut self.phase {
            connecting.is_greeted = true;
        }
        self.finish_connect();
    }

    /// Answers `connect`, if it waits for nothing more.
    pub(super) fn finish_connect(&mut self) {
        let Phase::Connecting(connecting) = &mut self.phase else { return };
        if !connecting.is_greeted
            || connecting.subs.len() < self.subscriptions.len()
            || self.closing.is_some()
        {
            return;
        }
        for room in &connecting.behind {
            self.subscriptions.get_mut(room).expect("it has begun").join(&self.commands);
            self.output.deferred.get_or_insert_default();
        }
        let id = connecting.id;
        let subs = std::mem::take(&mut connecting.subs);
        self.phase = Phase::Connected;
        let result = ConnectResult { subs, ping: PING_INTERVAL_S, ..self.describe() };
        self.write(Reply { id, connect: Some(result), ..Reply::default() });
    }

    pub(super) fn refresh(&mut self, id: u32, token: &str) -> Result<(), wire::Error> {
        match self.take_token(token) {
            // As in Centrifugo, the SDK reconnects with the new token.
            Ok(Some(rooms)) if self.differs_from(&rooms) => {
                self.close(Disconnect::InsufficientState, "the token names other channels")
            }
            Ok(Some(_)) => {
                self.greet(Waiter::Nobody);
                self.write(Reply { id, refresh: Some(self.describe()), ..Reply::default() });
            }
            Ok(None) => {}
            // The SDKs would not come back after this error.
            Err(error) if error == wire::Error::token_expired() => {
                self.close(Disconnect::Expired, error.message)
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Whether a token with these rooms would add or end a subscription.
    fn differs_from(&self, rooms: &BTreeSet<RoomName>) -> bool {
        rooms.iter().any(|room| !self.subscriptions.contains_key(room))
            || self.subscriptions.iter().any(|(room, it)| it.origin == Origin::Token && !rooms.contains(room))
    }

    /// Verifies a token. `None`: the SDK should fetch a new one.
    ///
    /// That includes an expired token that cannot be verified. Its key may have been retired while the client was offline, and any other
    /// refusal stops the SDK for good.
    pub(super) fn verify_token(&self, token: &str) -> Result<Option<CentrifugeToken>, Error> {
        let access = self.access();
        let is_expired = || matches!(CentrifugeToken::believe(token, access.now()), Err(Unverified::Expired));
        match access.by_centrifuge_token(token, &self.shared.config.tokens) {
            Err(_) if token.len() <= REFUSED_TOKEN_BYTES_MAX && is_expired() => Ok(None),
            verified => verified,
        }
    }

    /// Takes a connection token, and returns the rooms of its channels. `None`: the socket closes.
    fn take_token(&mut self, token: &str) -> Result<Option<BTreeSet<RoomName>>, wire::Error> {
        let known = self.is_connected().then(|| self.rights.connection().user());
        let error = match self.verify_token(token) {
            Ok(None) => return Err(wire::Error::token_expired()),
            Ok(Some(token)) if token.channel.is_some() => {
                Error::new(ErrorCode::Unauthorized, "this is a subscription token")
            }
            Ok(Some(token)) if known.is_some_and(|user| user != token.identity.user()) => {
                Error::new(ErrorCode::Unauthorized, "the token is another user's")
            }
            Ok(Some(token)) => return Ok(Some(self.rights.connect(token)?.into_iter().collect())),
            Err(error) if error.code.is_retryable() => return Err(error.into()),
            Err(_) if token.is_empty() => Error::new(ErrorCode::Unauthorized, "a token is needed"),
            Err(error) => error,
        };
        self.close(Disconnect::InvalidToken, error.message);
        Ok(None)
    }

    /// Gives the connection the present rights, for all commands that follow.
    pub(super) fn greet(&self, waiter: Waiter) {
        self.client.offer_identity(self.rights.identity());
        self.commands
            .send(Command::Hello(Hello { device: Some(self.id.clone()), ..Hello::default() }), waiter);
    }

    fn describe(&self) -> ConnectResult {
        let ttl = ttl(self.rights.connection(), self.access().now());
        let version = env!("CARGO_PKG_VERSION").to_owned();
        ConnectResult { client: self.id.clone(), version, expires: ttl > 0, ttl, ..ConnectResult::default() }
    }
}
