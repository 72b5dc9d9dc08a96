//! One room as server-sent events: the requests. `stream` has the events.

mod stream;

use std::sync::Arc;

use axum::extract::State;
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use http::header::ACCEPT;
use roomkeeper_auth::{Action, Identity, Ticket};
use roomkeeper_client_node::{Scope, Setup};
use roomkeeper_identity::Principal;
use roomkeeper_protocol::{Command, Error, ErrorCode, From, Join, RoomRef, validate};
use roomkeeper_types::{ConsumerId, Lineage, Offset};
use serde::Deserialize;

use crate::edge::Edge;
use crate::follower::Follower;
use crate::http::credentials::{self, tokens};
use crate::http::request::{RoomRequest, lineage, query};
use crate::http::response::{Rejection, json, refused};
use crate::sse;
use stream::{END, RoomEvents, last_event};

pub(crate) const LAST_EVENT_ID: &str = "last-event-id";

#[derive(Deserialize)]
struct Query {
    from: Option<String>,
    last: Option<u64>,
    consumer: Option<ConsumerId>,
    ticket: Option<String>,
}

/// `POST /v1/rooms/{room}/tickets`.
pub(crate) async fn ticket(
    State(edge): State<Arc<Edge>>,
    request: RoomRequest,
) -> Result<Response, Rejection> {
    let identity = request.allow_any(&edge, &[Action::Subscribe])?;
    let ticket = Ticket::new(&identity, request.room, edge.rooms.access().now());
    let sealed = edge.rooms.access().seal(&ticket)?;
    Ok(json(StatusCode::OK, &serde_json::json!({ "ticket": sealed, "expires": ticket.expires() })))
}

/// `GET /v1/rooms/{room}/events`.
pub(crate) async fn open(State(edge): State<Arc<Edge>>, request: RoomRequest) -> Response {
    let headers = &request.parts.headers;
    if headers.get(LAST_EVENT_ID).is_some_and(|id| id == END) {
        return StatusCode::NO_CONTENT.into_response();
    }
    let hides_statuses = tokens(headers, &ACCEPT).any(|accepted| accepted.starts_with(sse::MEDIA_TYPE));
    match join(edge, request).await {
        Ok(response) => response,
        Err(error) if hides_statuses => sse::whole(last_event(&error)),
        Err(error) => refused(&error),
    }
}

async fn join(edge: Arc<Edge>, request: RoomRequest) -> Result<Response, Error> {
    let query: Query = query(&request.parts.uri)?;
    let identity = match &query.ticket {
        Some(ticket) => holder(&edge, &request, ticket)?,
        None => request.allow_any(&edge, &[Action::Subscribe])?,
    };
    let (lineage, from) = match request.parts.headers.get(LAST_EVENT_ID).filter(|id| !id.is_empty()) {
        Some(id) => {
            let position = id.to_str().ok().and_then(position_after);
            let (lineage, next) =
                position.ok_or_else(|| Error::bad_request("Last-Event-ID: expected LIFE:OFFSET"))?;
            (Some(lineage), From::Offset(next))
        }
        None => (lineage(&request.parts.uri)?, query.start()?),
    };
    let room = RoomRef { room: Some(request.room), life: None };
    let join = Join { room, from, consumer: query.consumer, presence: Some(false), ..Join::default() };
    validate(&Command::Join(join.clone()), &edge.rooms.limits(false))?;
    let peer = request.parts.extensions.get().cloned();
    let setup = Setup { principal: Principal::proved(identity), peer, scope: Scope::Multiplexed };
    RoomEvents::open(edge, setup, Follower::new(join, lineage)).await.map(sse::streamed)
}

fn holder(edge: &Edge, request: &RoomRequest, ticket: &str) -> Result<Identity, Error> {
    let access = edge.rooms.access();
    let holder = access.unseal(ticket).and_then(|ticket: Ticket| ticket.holder(&request.room));
    let holder = holder.filter(|holder| access.is_valid(holder)).ok_or_else(|| {
        Error::new(
            ErrorCode::Unauthorized,
            "the ticket has expired, was revoked, or is not one of this room: get a new one",
        )
    })?;
    credentials::authenticated(&request.parts, &request.caller, holder.user())?;
    Ok(holder)
}

fn position_after(id: &str) -> Option<(Lineage, Offset)> {
    let (life, offset) = id.split_once(':')?;
    Some((life.parse().ok()?, Offset(offset.parse::<u64>().ok()?.checked_add(1)?)))
}

impl Query {
    fn start(&self) -> Result<From, Error> {
        match (self.from.as_deref(), self.last) {
            (Some(_), Some(_)) => Err(Error::bad_request("expected either from or last")),
            (None, Some(count)) => Ok(From::Last(count)),
            (None | Some("latest"), None) => Ok(From::Latest),
            (Some("beginning"), None) => Ok(From::Beginning),
            (Some("committed"), None) => Ok(From::Committed),
            (Some(text), None) => roomkeeper_types::json::whole_number(text)
                .map(|offset| From::Offset(Offset(offset)))
                .ok_or_else(|| {
                    Error::bad_request("from: expected an offset, beginning, latest or committed")
                }),
        }
    }
}
