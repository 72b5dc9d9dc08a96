//! Reading requests.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{FromRequest, FromRequestParts, Query as AxumQuery, RawPathParams};
use bytes::{Bytes, BytesMut};
use http::header::{AUTHORIZATION, ORIGIN};
use http::{Request, Uri, request};
use http_body_util::{BodyExt, LengthLimitError, Limited};
use roomkeeper_auth::{Action, Identity, Role};
use roomkeeper_identity::forbidden;
use roomkeeper_limits::Peer;
use roomkeeper_protocol::{Error, ErrorCode, SizeLimit};
use roomkeeper_types::{LifeId, Lineage, RoomName};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::credentials::{self, Caller};
use super::redirect::{Ask, Query};
use super::response::Rejection;
use crate::edge::Edge;

/// A request that names a room.
pub(crate) struct RoomRequest {
    pub(crate) room: RoomName,
    pub(crate) ask: Ask,
    pub(crate) caller: Caller,
    pub(crate) parts: request::Parts,
    pub(crate) body: Body,
}

impl RoomRequest {
    /// Who sent the request, if the client is allowed any of these actions in the room.
    ///
    /// # Errors
    /// `unauthorized`, `forbidden`.
    pub(crate) fn allow_any(&self, edge: &Edge, actions: &[Action]) -> Result<Identity, Error> {
        self.allow_if(edge, |identity| actions.iter().any(|action| identity.allows(*action, &self.room)))
    }

    /// Who sent the request, if the client is allowed this action in the room and has the role `admin`. `what` names the operation.
    ///
    /// # Errors
    /// `unauthorized`, `forbidden`.
    pub(crate) fn allow_admin(&self, edge: &Edge, action: Action, what: &str) -> Result<Identity, Error> {
        let identity = self.allow_any(edge, &[action])?;
        if edge.rooms.access().is_token_needed() && identity.role() != Some(Role::Admin) {
            return Err(Error::new(ErrorCode::Forbidden, format!("{what} requires the role admin")));
        }
        Ok(identity)
    }

    /// Who sent the request, if the client may see the room.
    ///
    /// # Errors
    /// `unauthorized`, `forbidden`.
    pub(crate) fn allow_to_see(&self, edge: &Edge) -> Result<Identity, Error> {
        self.allow_if(edge, |identity| identity.sees(&self.room))
    }

    fn allow_if(&self, edge: &Edge, may: impl FnOnce(&Identity) -> bool) -> Result<Identity, Error> {
        let identity = credentials::of_request(edge.rooms.access(), &self.parts, &self.caller)?;
        if may(&identity) { Ok(identity) } else { Err(forbidden(&self.room)) }
    }
}

impl FromRequest<Arc<Edge>> for RoomRequest {
    type Rejection = Rejection;

    async fn from_request(request: Request<Body>, edge: &Arc<Edge>) -> Result<Self, Rejection> {
        let (mut parts, body) = request.into_parts();
        let room = room(&mut parts, edge).await?;
        let caller = Caller::of(&edge.rooms, &parts);
        let ask = ask(&parts, &caller)?;
        Ok(Self { room, ask, caller, parts, body })
    }
}

async fn room(parts: &mut request::Parts, edge: &Arc<Edge>) -> Result<RoomName, Error> {
    let name = param(parts, edge, "room").await?;
    name.parse().map_err(|error| Error::bad_request(format!("room: {error}")))
}

/// A parameter of the path.
///
/// # Errors
/// `bad_request`: it is no text.
pub(crate) async fn param(
    parts: &mut request::Parts,
    edge: &Arc<Edge>,
    name: &'static str,
) -> Result<String, Error> {
    let params = RawPathParams::from_request_parts(parts, edge).await;
    let params = params.map_err(|error| Error::bad_request(format!("{name}: {error}")))?;
    let value = params.iter().find(|(key, _)| *key == name).map(|(_, value)| value).unwrap_or_default();
    Ok(value.to_owned())
}

/// What decides how a request reaches the room's owner.
///
/// # Errors
/// `bad_request`: a query parameter is not what it should be.
pub(crate) fn ask(parts: &request::Parts, caller: &Caller) -> Result<Ask, Error> {
    let query = Query::of(&parts.uri)?;
    Ok(Ask {
        socket: false,
        mode: query.mode,
        hops: query.hops,
        origin: parts.headers.contains_key(ORIGIN),
        authorization: parts.headers.contains_key(AUTHORIZATION),
        proxied: parts.headers.keys().any(crate::origins::is_of_proxy)
            || parts.extensions.get::<Peer>().is_some_and(|peer| peer.uses_public_name),
        relayed: caller.is_relay(),
        unproven: matches!(caller, Caller::Unproven | Caller::Untimely),
    })
}

/// The query as a struct. Unknown parameters are ignored.
///
/// # Errors
/// `bad_request`: one of them is not what it should be.
pub(crate) fn query<T: DeserializeOwned>(uri: &Uri) -> Result<T, Error> {
    let read = AxumQuery::<T>::try_from_uri(uri)
        .or_else(|error| with_integers(uri).and_then(|uri| AxumQuery::try_from_uri(&uri).ok()).ok_or(error));
    read.map(|AxumQuery(query)| query)
        .map_err(|error| Error::bad_request(format!("query: {}", error.body_text())))
}

/// The URI with whole numbers such as `2.0` as integers, in the parameters that are numbers.
fn with_integers(uri: &Uri) -> Option<Uri> {
    const NUMBERS: [&str; 13] = [
        "seq",
        "wait_ms",
        "node",
        "from",
        "to",
        "last",
        "limit",
        "size",
        "page",
        "timeout_ms",
        "retain_ms",
        "retain_messages",
        "retain_bytes",
    ];
    let AxumQuery(pairs) = AxumQuery::<Vec<(String, String)>>::try_from_uri(uri).ok()?;
    let texts = uri.query()?.split('&').filter(|text| !text.is_empty());
    let rewritten =
        texts.zip(pairs).map(|(text, (name, value))| match roomkeeper_types::json::whole_number(&value) {
            Some(whole) if NUMBERS.contains(&name.as_str()) => format!("{name}={whole}"),
            _ => text.to_owned(),
        });
    format!("/?{}", rewritten.collect::<Vec<_>>().join("&")).parse().ok()
}

/// The life that a request names.
///
/// # Errors
/// `bad_request`: it is none.
pub(crate) fn life(uri: &Uri) -> Result<Option<LifeId>, Error> {
    Ok(lineage(uri)?.map(|lineage| lineage.life()))
}

/// The life that a request names, with the history that it carries if it is from an event's id.
pub(crate) fn lineage(uri: &Uri) -> Result<Option<Lineage>, Error> {
    #[derive(Deserialize)]
    struct Life {
        life: Option<String>,
    }
    let Life { life } = query(uri)?;
    let parsed = life.map(|life| life.parse()).transpose();
    parsed.map_err(|error| Error::bad_request(format!("life: {error}")))
}

/// Reads a whole body. There is no total time limit, but no pause may exceed `head_timeout`.
///
/// # Errors
/// `too_large` beyond `limit` bytes; `bad_request` where it breaks off.
pub(crate) async fn body(edge: &Edge, limit: u32, body: Body) -> Result<Bytes, Error> {
    let mut body = Limited::new(body, limit as usize);
    let (mut first, mut rest) = (Bytes::new(), BytesMut::new());
    loop {
        let frame = match tokio::time::timeout(edge.rooms.config().head_timeout, body.frame()).await {
            Ok(Some(Ok(frame))) => frame,
            Ok(None) => break,
            Ok(Some(Err(error))) if error.is::<LengthLimitError>() => {
                return Err(Error::too_large(
                    SizeLimit::Frame,
                    format!("body: expected at most {limit} bytes"),
                ));
            }
            Ok(Some(Err(error))) => return Err(Error::bad_request(format!("body: {error}"))),
            Err(_) => return Err(Error::bad_request("body: nothing more of it came in time")),
        };
        match frame.into_data() {
            Ok(data) if first.is_empty() => first = data,
            Ok(data) => rest.extend_from_slice(&data),
            // Trailers say nothing here.
            Err(_) => {}
        }
    }
    if rest.is_empty() {
        return Ok(first);
    }
    Ok([&first[..], &rest].concat().into())
}
