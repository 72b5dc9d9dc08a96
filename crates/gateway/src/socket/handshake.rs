//! `/v1/ws` and `/v1/rooms/{room}/ws`: WebSocket handshakes. They are read by hand, as the same port serves plain HTTP.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use futures::FutureExt;
use http::header::{
    CONNECTION, ORIGIN, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_PROTOCOL,
    SEC_WEBSOCKET_VERSION, UPGRADE,
};
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode, request};
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use roomkeeper_client_node::{Scope, Setup};
use roomkeeper_host::{Deadline, Owner, Route};
use roomkeeper_identity::{Principal, forbidden};
use roomkeeper_net::Connection;
use roomkeeper_owner::{Call, CallError, RoomHandle};
use roomkeeper_protocol::{CloseCode, Codec, Error, ErrorCode, Limits};
use roomkeeper_types::RoomName;
use tokio::time::Instant;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;
use tracing::Instrument;

use super::conn::Conn;
use super::settled::settled;
use super::{Purpose, Socket, serve};
use crate::edge::Edge;
use crate::http::credentials::{self, Caller, Credentials, TOKEN, offered_token, offers, tokens};
use crate::http::redirect::{Ask, Way, way_to};
use crate::http::request::{RoomRequest, ask};
use crate::http::response::{Rejection, misdirected, redirect, upgrade_required};
use crate::metrics::{ConnectionKind, RedirectKind};

impl From<HandshakeError> for Rejection {
    fn from(error: HandshakeError) -> Self {
        match error {
            HandshakeError::NotWebSocket => upgrade_required().into(),
            HandshakeError::Bad(error) => error.into(),
        }
    }
}

/// `GET /v1/ws`: a multiplexed socket.
pub(crate) async fn multiplexed(
    State(edge): State<Arc<Edge>>,
    request: Request<Body>,
) -> Result<Response, Rejection> {
    let (mut parts, _) = request.into_parts();
    let handshake = Handshake::read(&mut parts)?;
    let caller = Caller::of(&edge.rooms, &parts);
    let ask = ask(&parts, &caller)?;
    let accepting = Accepting { edge, handshake, parts, ask };
    let who = accepting.who(&caller, None)?;
    if ask.relayed {
        return Err(Error::new(ErrorCode::Unavailable, "nodes relay over links, not over sockets").into());
    }
    Ok(accepting.serve(who, Scope::Multiplexed, Purpose::Serve))
}

/// `GET /v1/rooms/{room}/ws`: a room socket.
pub(crate) async fn room(State(edge): State<Arc<Edge>>, request: RoomRequest) -> Result<Response, Rejection> {
    let RoomRequest { room, ask, caller, mut parts, .. } = request;
    let ask = Ask { socket: true, ..ask };
    let handshake = Handshake::read(&mut parts)?;
    let accepting = Accepting { edge: edge.clone(), handshake, parts, ask };
    let who = accepting.who(&caller, Some(&room))?;
    let rooms = &edge.rooms;
    let call = Call {
        is_relayed: ask.relayed,
        ..Call::new(&room, Deadline::of_command(&rooms.config(), Instant::now()))
    };
    let found =
        rooms.call(call, |here, _| async { Ok::<_, Error>(Ok(here)) }, |owner, _| async { Ok(Err(owner)) });
    let owner: Owner = match found.await {
        Ok(Ok(here)) => {
            let route = Route::Owned(RoomHandle::from(here).owned().clone());
            return Ok(accepting.serve(who, Scope::Room { room, route }, Purpose::Serve));
        }
        Ok(Err(owner)) => owner,
        Err(CallError::Misdirected(route)) => return Ok(misdirected(rooms.host().as_ref(), &route)),
        Err(CallError::Failed(failure)) => return Err(failure.error.into()),
    };
    let way = way_to(rooms, &owner, ask);
    let route = Route::Elsewhere(owner);
    let hint = rooms.owner_hint(&room, &route);
    Ok(match way {
        Way::Proxy => accepting.serve(who, Scope::Room { room, route }, Purpose::Serve),
        Way::Frame => {
            edge.metrics.redirected(RedirectKind::Frame);
            accepting.serve(who, Scope::Multiplexed, Purpose::Redirect(hint))
        }
        Way::Redirect => {
            edge.metrics.redirected(RedirectKind::Http);
            redirect(&hint, &accepting.parts.uri, ask.hops, true)
        }
    })
}

/// Tells a web page over the socket why its handshake is refused, as browsers hide refusals by HTTP.
pub(crate) async fn tell_pages(State(edge): State<Arc<Edge>>, request: Request, next: Next) -> Response {
    if !request.headers().contains_key(SEC_WEBSOCKET_KEY) {
        return next.run(request).await;
    }
    let (mut parts, body) = request.into_parts();
    let response = next.run(Request::from_parts(parts.clone(), body)).await;
    let Some(error) = response.extensions().get::<Error>().cloned() else { return response };
    match Handshake::of_refused_page(&mut parts) {
        Some(handshake) => {
            let code = close_code(error.code);
            let accepting = Accepting { edge, handshake, parts, ask: Ask::default() };
            accepting.serve(Principal::unknown(), Scope::Multiplexed, Purpose::Refusal(error, code))
        }
        None => response,
    }
}

/// The close code for a handshake that was refused with this error.
pub(crate) fn close_code(code: ErrorCode) -> CloseCode {
    match code {
        ErrorCode::Unauthorized => CloseCode::Unauthorized,
        ErrorCode::Forbidden => CloseCode::Forbidden,
        ErrorCode::RateLimited => CloseCode::TooManySockets,
        code if code.is_retryable() => CloseCode::Moved,
        _ => CloseCode::ProtocolError,
    }
}

/// A handshake about to be accepted.
struct Accepting {
    edge: Arc<Edge>,
    handshake: Handshake,
    parts: request::Parts,
    ask: Ask,
}

impl Accepting {
    /// Who the client is, as far as the handshake tells. A socket bound to a room is refused if the client may do
    /// nothing there.
    fn who(&self, caller: &Caller, room: Option<&RoomName>) -> Result<Principal, Error> {
        let credentials =
            Credentials { parts: &self.parts, caller, offered: self.handshake.token.as_deref() };
        let who = credentials::of_handshake(self.edge.rooms.access(), credentials)?;
        match room {
            Some(room) if !who.may_do_something_in(room) => Err(forbidden(room)),
            _ => Ok(who),
        }
    }

    fn serve(self, principal: Principal, scope: Scope, purpose: Purpose) -> Response {
        let Self { edge, handshake, parts, ask } = self;
        let kind = match (&purpose, &scope) {
            _ if ask.relayed => ConnectionKind::Relay,
            (Purpose::Serve, Scope::Multiplexed) => ConnectionKind::Session,
            (Purpose::Serve, Scope::Room { route: Route::Elsewhere(_), .. }) => ConnectionKind::Proxied,
            _ => ConnectionKind::Room,
        };
        let limits = edge.rooms.config().limits;
        let setup = Setup { principal, scope, peer: parts.extensions.get().cloned() };
        let response = handshake.response();
        let codec = handshake.codec;
        // Kept until the end: it holds this client's connection slot.
        let peer = setup.peer.clone();
        let address = peer.as_ref().map(|peer| peer.address);
        let span = tracing::info_span!("socket", peer = ?address, path = parts.uri.path());
        let rooms = edge.rooms.clone();
        let upgrade = async move {
            let Some(socket) = handshake.socket(&limits).await else { return };
            let held = (edge.metrics.open(kind), peer);
            let (connection, deliveries) = edge.clients.connect(setup);
            let conn = Arc::new(Conn::new(edge.clone(), connection.client().clone()));
            let serving = serve(socket, conn, codec, connection, deliveries, purpose);
            // A task of its own, which needs no room for the handshake.
            edge.rooms.spawn_for_client(settled(Box::pin(serving)).map(|()| drop(held)).in_current_span());
        };
        rooms.spawn_for_client(upgrade.instrument(span));
        response
    }
}

/// A handshake that may be accepted.
pub(crate) struct Handshake {
    /// The subprotocol agreed on.
    pub(crate) codec: Codec,
    /// The token that the client offers as a subprotocol, as browsers cannot set other headers.
    pub(crate) token: Option<String>,
    /// The subprotocol to name in the answer: browsers want one of those that they offered.
    named: Option<HeaderValue>,
    accept: String,
    upgrade: OnUpgrade,
}

/// Why a request is not accepted as a handshake.
#[derive(Debug, PartialEq)]
pub(crate) enum HandshakeError {
    /// Not a WebSocket handshake of version 13: answered `426`.
    NotWebSocket,
    /// Malformed.
    Bad(Error),
}

impl Handshake {
    /// Reads a handshake.
    ///
    /// # Errors
    /// Not a WebSocket upgrade, or an unsupported subprotocol.
    pub(crate) fn read(parts: &mut request::Parts) -> Result<Self, HandshakeError> {
        let asked = read_headers(&parts.headers)?;
        let upgrade = parts.extensions.remove::<OnUpgrade>().ok_or(HandshakeError::NotWebSocket)?;
        let token = offered_token(&parts.headers).map(str::to_owned);
        let named = asked.offered.then(|| HeaderValue::from_static(asked.codec.subprotocol()));
        Ok(Self { codec: asked.codec, token, named, accept: asked.accept, upgrade })
    }

    /// Reads a handshake for another protocol. `named` is the one of its subprotocols that the client offers.
    pub(crate) fn foreign(
        parts: &mut request::Parts,
        named: Option<&'static str>,
    ) -> Result<Self, HandshakeError> {
        let accept = read_key(&parts.headers)?;
        let upgrade = parts.extensions.remove::<OnUpgrade>().ok_or(HandshakeError::NotWebSocket)?;
        Ok(Self {
            codec: Codec::Json,
            token: None,
            named: named.map(HeaderValue::from_static),
            accept,
            upgrade,
        })
    }

    /// Reads a refused handshake, to tell a web page why over the socket. `None`: not a page's, or not a handshake.
    pub(crate) fn of_refused_page(parts: &mut request::Parts) -> Option<Self> {
        let is_page = parts.headers.contains_key(ORIGIN);
        if !is_page && !offers(&parts.headers).any(|offer| offer.starts_with(TOKEN)) {
            return None;
        }
        let accept = read_key(&parts.headers).ok()?;
        let codec = offers(&parts.headers).find_map(Codec::from_subprotocol);
        let first = || offers(&parts.headers).next().and_then(|offer| HeaderValue::from_str(offer).ok());
        let named = codec.map(|codec| HeaderValue::from_static(codec.subprotocol())).or_else(first);
        let upgrade = parts.extensions.remove::<OnUpgrade>()?;
        Some(Self { codec: codec.unwrap_or(Codec::Json), token: None, named, accept, upgrade })
    }

    /// The answer that accepts it; the socket is there once it is sent.
    pub(crate) fn response<B: Default>(&self) -> Response<B> {
        let mut response = Response::new(B::default());
        *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
        let headers = response.headers_mut();
        headers.insert(CONNECTION, HeaderValue::from_static("upgrade"));
        headers.insert(UPGRADE, HeaderValue::from_static("websocket"));
        // Base64: always a header's value.
        if let Ok(accept) = HeaderValue::from_str(&self.accept) {
            headers.insert(SEC_WEBSOCKET_ACCEPT, accept);
        }
        if let Some(name) = &self.named {
            headers.insert(SEC_WEBSOCKET_PROTOCOL, name.clone());
        }
        response
    }

    /// The socket, once the answer is sent. `None`: the client was gone before.
    pub(crate) async fn socket(self, limits: &Limits) -> Option<Socket> {
        let upgraded = match self.upgrade.await {
            Ok(upgraded) => upgraded,
            Err(error) => {
                tracing::debug!(%error, "a handshake was not completed");
                return None;
            }
        };
        match upgraded.downcast::<TokioIo<Connection>>() {
            Ok(parts) => {
                let stream = parts.io.into_inner().for_socket();
                Some(Socket::new(stream, &parts.read_buf, limits.max_frame as usize).await)
            }
            Err(_) => {
                tracing::error!("a connection is not the one that was accepted");
                None
            }
        }
    }
}

struct Asked {
    codec: Codec,
    offered: bool,
    accept: String,
}

/// The answer to the key of a handshake.
fn read_key(headers: &HeaderMap) -> Result<String, HandshakeError> {
    let websocket = has_token(headers, &CONNECTION, "upgrade") && has_token(headers, &UPGRADE, "websocket");
    if !websocket || headers.get(SEC_WEBSOCKET_VERSION).is_none_or(|version| version != "13") {
        return Err(HandshakeError::NotWebSocket);
    }
    let key = headers.get(SEC_WEBSOCKET_KEY).map(HeaderValue::as_bytes).unwrap_or_default();
    if !STANDARD.decode(key).is_ok_and(|key| key.len() == 16) {
        let text = "Sec-WebSocket-Key: expected 16 bytes in base64";
        return Err(HandshakeError::Bad(Error::bad_request(text)));
    }
    Ok(derive_accept_key(key))
}

fn read_headers(headers: &HeaderMap) -> Result<Asked, HandshakeError> {
    let accept = read_key(headers)?;
    let mut offers = offers(headers).peekable();
    let offered = offers.peek().is_some();
    let codec = match offers.find_map(Codec::from_subprotocol) {
        Some(codec) => codec,
        None if !offered => Codec::Json,
        None => {
            let known = Codec::ALL.map(Codec::subprotocol).join(" or ");
            let text = format!("Sec-WebSocket-Protocol: expected {known}, or none");
            return Err(HandshakeError::Bad(Error::bad_request(text)));
        }
    };
    Ok(Asked { codec, offered, accept })
}

fn has_token(headers: &HeaderMap, name: &HeaderName, wanted: &str) -> bool {
    tokens(headers, name).any(|token| token.eq_ignore_ascii_case(wanted))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(changes: &[(&'static str, &str)]) -> HeaderMap {
        let mut headers = HeaderMap::new();
        let usual = [
            ("connection", "keep-alive, Upgrade"),
            ("upgrade", "WebSocket"),
            ("sec-websocket-version", "13"),
            ("sec-websocket-key", "dGhlIHNhbXBsZSBub25jZQ=="),
        ];
        for (name, value) in usual.iter().chain(changes) {
            headers.insert(HeaderName::from_static(name), value.parse().unwrap());
        }
        headers
    }

    fn asked(changes: &[(&'static str, &str)]) -> Result<(Codec, bool), HandshakeError> {
        read_headers(&headers(changes)).map(|asked| (asked.codec, asked.offered))
    }

    #[test]
    fn handshake_of_the_rfc_is_accepted_with_its_key() {
        let asked = read_headers(&headers(&[])).unwrap_or_else(|error| panic!("{error:?}"));
        assert_eq!(asked.accept, "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=");
        assert_eq!((asked.codec, asked.offered), (Codec::Json, false));
    }

    #[test]
    fn handshake_takes_the_first_subprotocol_it_knows() {
        let offer = |offer| asked(&[("sec-websocket-protocol", offer)]);
        assert_eq!(offer("roomkeeper.v1.proto"), Ok((Codec::Proto, true)));
        assert_eq!(offer("bearer.x, roomkeeper.v1.json,roomkeeper.v1.proto"), Ok((Codec::Json, true)));
        assert!(matches!(offer("graphql-ws"), Err(HandshakeError::Bad(_))));
    }

    #[test]
    fn request_that_is_no_handshake_is_told_so() {
        for change in [("connection", "close"), ("upgrade", "h2c"), ("sec-websocket-version", "8")] {
            assert_eq!(asked(&[change]), Err(HandshakeError::NotWebSocket), "{change:?}");
        }
        for key in ["", "abc", "dGhlIHNhbXBsZSBub25jZQ"] {
            assert!(matches!(asked(&[("sec-websocket-key", key)]), Err(HandshakeError::Bad(_))), "{key}");
        }
    }
}
