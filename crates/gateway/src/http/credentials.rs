//! Identifies the sender of a request or handshake.

use std::net::IpAddr;
use std::time::{SystemTime, UNIX_EPOCH};

use axum::extract::Query;
use http::header::{AUTHORIZATION, SEC_WEBSOCKET_PROTOCOL};
use http::{HeaderMap, HeaderName, request};
use roomkeeper_auth::{Behalf, Identity, Role, TokenRef, UnknownVoucher, is_session_token};
use roomkeeper_identity::{Access, Principal, invalid, missing};
use roomkeeper_limits::Peer;
use roomkeeper_net::Party;
use roomkeeper_owner::Rooms;
use roomkeeper_protocol::{Error, ErrorCode};
use roomkeeper_relay::{RELAY_HEADER, USER_HEADER};
use roomkeeper_tls::Person;
use roomkeeper_types::{Timestamp, UserId};
use serde::Deserialize;

/// Prefix of the subprotocol by which a client offers a token.
pub(crate) const TOKEN: &str = "roomkeeper.token.";
const SCHEME: &str = "bearer ";

/// Whether another node relays a request, and in whose name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Caller {
    /// A client asks.
    Client,
    /// The request claims to be relayed, but no node of this cluster vouches for it. It counts as a client's, and is not relayed further.
    Unproven,
    /// A node of this cluster relays it, but by a clock that disagrees with this node's. The client has done nothing wrong.
    Untimely,
    /// Another node relays it.
    Relay(Behalf),
}

impl Caller {
    /// Whether another node relays it, which has kept the limits of its client.
    pub(crate) fn is_relay(&self) -> bool {
        matches!(self, Self::Relay(_))
    }

    /// Checks the relay header, if there is one.
    pub(crate) fn of(rooms: &Rooms, parts: &request::Parts) -> Self {
        let Some(mark) = parts.headers.get(RELAY_HEADER) else { return Self::Client };
        if parts.extensions.get().is_some_and(|peer: &Peer| !peer.may_relay) {
            // Anybody can send that.
            tracing::debug!("a request is not taken as relayed: its connection shows no node's certificate");
            return Self::Unproven;
        }
        let path = parts.uri.path_and_query().map_or_else(|| parts.uri.path(), |path| path.as_str());
        let request = format!("{} {path}", parts.method);
        match rooms.access().check_voucher(
            rooms.host().identity().node,
            &request,
            mark.to_str().unwrap_or_default(),
        ) {
            Ok(behalf) => Self::Relay(behalf),
            Err(error @ UnknownVoucher::OtherTime) => {
                tracing::warn!(%error, "a relayed request is refused");
                Self::Untimely
            }
            Err(error) => {
                match error {
                    // Anybody can send that.
                    UnknownVoucher::Unsigned(_) => {
                        tracing::debug!(%error, "a request is not taken as relayed")
                    }
                    _ => tracing::warn!(%error, "a request is not taken as relayed"),
                }
                Self::Unproven
            }
        }
    }
}

/// What a client brings to prove who it is.
#[derive(Clone, Copy)]
pub(crate) struct Credentials<'r> {
    pub(crate) parts: &'r request::Parts,
    pub(crate) caller: &'r Caller,
    /// The token that a handshake offers as a subprotocol.
    pub(crate) offered: Option<&'r str>,
}

/// Who a plain request is by.
///
/// # Errors
/// `unauthorized`: a token is needed, or the one there is not valid; `bad_request`: no user has such a name;
/// `unavailable`: the node that relays it has to try again.
pub(crate) fn of_request(
    access: &Access,
    parts: &request::Parts,
    caller: &Caller,
) -> Result<Identity, Error> {
    let identity = match find(access, Credentials { parts, caller, offered: None })? {
        Found::Vouched(identity) | Found::Proved(identity) => identity,
        Found::Said(_) if access.is_token_needed() => return Err(missing()),
        Found::Said(user) => Identity::at_its_word(user),
    };
    authenticated(parts, caller, identity.user())?;
    Ok(identity)
}

/// The identity of a socket's client, according to its handshake.
///
/// # Errors
/// As [`of_request`].
pub(crate) fn of_handshake(access: &Access, credentials: Credentials<'_>) -> Result<Principal, Error> {
    let who = match find(access, credentials)? {
        Found::Vouched(identity) => Principal::vouched(identity),
        Found::Proved(identity) => Principal::proved(identity),
        Found::Said(_) if access.is_token_needed() => Principal::unknown(),
        Found::Said(user) => Principal::unverified(user),
    };
    // A relay's client may bring its token later; the relay itself is known.
    if !who.awaits_token() || credentials.caller.is_relay() {
        authenticated(credentials.parts, credentials.caller, who.identity().user())?;
    }
    Ok(who)
}

/// The visitor for whom a request begins a session. `None`: an anonymous one, as a session needs no token.
///
/// # Errors
/// `unauthorized`: there is a token that is not valid; `bad_request`: no user has such a name.
pub(crate) fn visitor(
    access: &Access,
    parts: &request::Parts,
    caller: &Caller,
) -> Result<Option<Identity>, Error> {
    Ok(match find(access, Credentials { parts, caller, offered: None })? {
        Found::Vouched(identity) | Found::Proved(identity) => Some(identity),
        Found::Said(_) if access.is_token_needed() => None,
        Found::Said(user) => (user != UserId::anonymous()).then(|| Identity::at_its_word(user)),
    })
}

/// The user of a request's token, and the cluster role that it grants. `None`: there is no token, or tokens are not checked.
///
/// # Errors
/// `unauthorized`: the token is not valid; `forbidden`: it grants nothing.
pub(crate) fn operator_by_token(
    access: &Access,
    parts: &request::Parts,
) -> Result<Option<(Role, UserId)>, Error> {
    let token = if access.looks_at_tokens() { bearer(&parts.headers)? } else { None };
    let Some(token) = token else { return Ok(None) };
    let identity = access.by_token(token, address(parts))?;
    let none = "the token has no cluster_role: `roomkeeper token create --role operator` makes one that has, and rules of \
                auth.providers can grant one";
    let role = identity.role().ok_or_else(|| Error::new(ErrorCode::Forbidden, none))?;
    Ok(Some((role, identity.user().clone())))
}

/// The user of the connection's client certificate, and the role that it grants. `None`: none was shown, or it grants nothing. It can be
/// revoked like a token: by its user, or by its serial number as the id.
///
/// # Errors
/// `unauthorized`: it has expired since, or was revoked; `forbidden`: there is no such role or user.
pub(crate) fn operator_by_certificate(
    access: &Access,
    parts: &request::Parts,
) -> Result<Option<(Role, UserId)>, Error> {
    let person = parts.extensions.get::<Peer>().and_then(|peer| peer.person.as_deref());
    let Some(Person { name, role, serial, since, until }) = person else { return Ok(None) };
    let wrong = |why: &dyn std::fmt::Display| {
        Error::new(ErrorCode::Forbidden, format!("the certificate is for {name} with the role {role}: {why}"))
    };
    let role: Role = role.parse().map_err(|error| wrong(&error))?;
    let user: UserId = name.parse().map_err(|error| wrong(&error))?;
    let (id, issued) = (Some(serial.clone()), Some(timestamp(*since)));
    let token = TokenRef { id, issued, ..TokenRef::default() };
    let identity = Identity::new(user.clone(), Vec::new(), Some(timestamp(*until))).with_token(token);
    if identity.is_expired(access.now()) || access.is_revoked(&identity) {
        let text = "the certificate has expired or was revoked: get a new one";
        return Err(Error::new(ErrorCode::Unauthorized, text));
    }
    Ok(Some((role, user)))
}

/// The user that a request's certificate or token proves, with or without a role. `None`: neither is there and valid.
pub(crate) fn proved_user(access: &Access, parts: &request::Parts) -> Option<UserId> {
    if let Ok(Some((_, user))) = operator_by_certificate(access, parts) {
        return Some(user);
    }
    let token = bearer(&parts.headers).ok().flatten().filter(|token| !is_session_token(token))?;
    access.by_token(token, address(parts)).ok().map(|identity| identity.user().clone())
}

fn find(access: &Access, Credentials { parts, caller, offered }: Credentials<'_>) -> Result<Found, Error> {
    match caller {
        Caller::Relay(Behalf::Of(identity)) => return Ok(Found::Vouched(identity.clone())),
        Caller::Untimely => {
            let text = "two nodes disagree about the time; try again";
            return Err(Error::new(ErrorCode::Unavailable, text));
        }
        Caller::Relay(Behalf::Client) | Caller::Client | Caller::Unproven => {}
    }
    let token = match access.looks_at_tokens() {
        true => bearer(&parts.headers)?.or(offered),
        false => session_token(&parts.headers).or(offered.filter(|token| is_session_token(token))),
    };
    match token {
        Some(token) => access.by_token(token, address(parts)).map(Found::Proved),
        None => said(parts).map(Found::Said),
    }
}

/// Moves the request's connection to the slots of authenticated connections.
///
/// # Errors
/// `unavailable`: this node has no free connection slot; `rate_limited`: the user has too many.
pub(crate) fn authenticated(parts: &request::Parts, caller: &Caller, user: &UserId) -> Result<(), Error> {
    match parts.extensions.get::<Peer>() {
        Some(peer) => peer.authenticated(if caller.is_relay() { Party::Relay } else { Party::Client }, user),
        None => Ok(()),
    }
}

fn timestamp(time: SystemTime) -> Timestamp {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
}

/// The address whose limits a request counts against. `None`: many clients share it, or it is this machine.
pub(crate) fn counted_address(rooms: &Rooms, parts: &request::Parts) -> Option<IpAddr> {
    rooms.connections().counted_as(address(parts)?)
}

pub(crate) fn address(parts: &request::Parts) -> Option<IpAddr> {
    parts.extensions.get::<Peer>().map(|peer| peer.address.ip())
}

enum Found {
    /// A node of the cluster vouches for it.
    Vouched(Identity),
    /// It has a token.
    Proved(Identity),
    /// It says so.
    Said(UserId),
}

/// The token of an `Authorization`, if there is one.
///
/// # Errors
/// The header is given twice, or is not a bearer token.
pub(crate) fn bearer(headers: &HeaderMap) -> Result<Option<&str>, Error> {
    let mut values = headers.get_all(AUTHORIZATION).into_iter();
    let Some(value) = values.next() else { return Ok(None) };
    let parts = value.to_str().ok().and_then(|text| text.split_at_checked(SCHEME.len()));
    match parts {
        Some((scheme, token)) if values.next().is_none() && scheme.eq_ignore_ascii_case(SCHEME) => {
            Ok(Some(token.trim()))
        }
        _ => Err(invalid()),
    }
}

/// The token that a handshake offers as a subprotocol.
pub(crate) fn offered_token(headers: &HeaderMap) -> Option<&str> {
    offers(headers).find_map(|offer| offer.strip_prefix(TOKEN))
}

/// The subprotocols that a client offers.
pub(crate) fn offers(headers: &HeaderMap) -> impl Iterator<Item = &str> {
    tokens(headers, &SEC_WEBSOCKET_PROTOCOL)
}

/// The comma-separated values of a header, over all its lines.
pub(crate) fn tokens<'h>(headers: &'h HeaderMap, name: &HeaderName) -> impl Iterator<Item = &'h str> {
    let lines = headers.get_all(name).into_iter().filter_map(|value| value.to_str().ok());
    lines.flat_map(|line| line.split(',')).map(str::trim).filter(|token| !token.is_empty())
}

/// Waits for the key of a request's token, if its provider has to be asked for it.
pub(crate) async fn find_key(access: &Access, headers: &HeaderMap) {
    access.find_key(bearer(headers).ok().flatten().or_else(|| offered_token(headers))).await;
}

/// The token of a session, if the request has one. Where no other tokens are looked at, whatever else stands in the header is for
/// somebody else.
pub(crate) fn session_token(headers: &HeaderMap) -> Option<&str> {
    bearer(headers).ok().flatten().filter(|token| is_session_token(token))
}

/// The user that a request names: by the header, else the query's `user`, else `anonymous`.
pub(crate) fn said(parts: &request::Parts) -> Result<UserId, Error> {
    #[derive(Deserialize)]
    struct Said {
        user: Option<String>,
    }
    let query = Query::<Said>::try_from_uri(&parts.uri);
    let Query(Said { user }) =
        query.map_err(|error| Error::bad_request(format!("query: {}", error.body_text())))?;
    let header = parts.headers.get(USER_HEADER).map(|value| {
        std::str::from_utf8(value.as_bytes())
            .map_err(|_| Error::bad_request(format!("header {USER_HEADER}: expected UTF-8")))
    });
    match header.transpose()?.or(user.as_deref()) {
        Some(name) => name.parse().map_err(|error| Error::bad_request(format!("user: {error}"))),
        None => Ok(UserId::anonymous()),
    }
}

#[cfg(test)]
mod tests {
    use roomkeeper_auth::Vouching;

    use super::*;

    fn open() -> Access {
        Access::open(Vouching::new("nodes").unwrap())
    }

    fn request(uri: &str, headers: &[(&str, &[u8])]) -> request::Parts {
        let mut request = http::Request::get(uri);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        request.body(()).unwrap().into_parts().0
    }

    #[test]
    fn request_names_its_user_by_header_before_query() {
        let user = |uri: &str, headers: &[(&str, &[u8])]| {
            let found = of_request(&open(), &request(uri, headers), &Caller::Client);
            found.map(|identity| identity.user().to_string()).map_err(|error| error.code.name())
        };
        assert_eq!(user("/", &[]), Ok("anonymous".to_owned()));
        assert_eq!(user("/?user=ann", &[]), Ok("ann".to_owned()));
        assert_eq!(user("/?user=ann", &[(USER_HEADER, b"bob")]), Ok("bob".to_owned()));
        assert_eq!(user("/", &[("authorization", b"Basic YTpi")]), Ok("anonymous".to_owned()));
        assert_eq!(user("/", &[(USER_HEADER, b"\xff")]), Err("bad_request"));
        assert_eq!(user("/?user=", &[]), Err("bad_request"));
    }

    #[test]
    fn authorization_is_one_bearer_token_or_wrong() {
        let token = |headers: &[(&str, &[u8])]| {
            bearer(&request("/", headers).headers)
                .map(|token| token.map(str::to_owned))
                .map_err(|error| error.code.name())
        };
        assert_eq!(token(&[]), Ok(None));
        for text in ["Bearer a.b.c", "bearer a.b.c", "BEARER  a.b.c "] {
            assert_eq!(token(&[("authorization", text.as_bytes())]), Ok(Some("a.b.c".to_owned())), "{text}");
        }
        for text in [&b"Basic YTpi"[..], b"a.b.c", b"Bearer", b"", b"\xff"] {
            assert_eq!(token(&[("authorization", text)]), Err("unauthorized"), "{text:?}");
        }
        let twice = [("authorization", &b"Bearer a.b.c"[..]), ("authorization", b"Bearer a.b.c")];
        assert_eq!(token(&twice), Err("unauthorized"));
    }
}
