//! What the cluster knows of a user: their blocks, and whether they are locked out. The owner of the user's block list serves it.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, Request, State};
use axum::response::Response;
use http::{Method, StatusCode, request};
use roomkeeper_auth::Action;
use roomkeeper_owner::LocalRoom;
use roomkeeper_protocol::{Error, ErrorCode};
use roomkeeper_room::{BlockCopy, block_room};
use roomkeeper_types::{RoomName, ShardId, Timestamp, UserId};
use serde::Serialize;

use super::credentials::{self, Caller};
use super::forward::HttpCall;
use super::request::{RoomRequest, ask, body, param};
use super::response::{Rejection, json};
use crate::edge::Edge;

#[derive(Serialize)]
struct UserBody {
    blocked: Vec<UserId>,
    locked_out: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    valid_from: Option<Timestamp>,
}

#[derive(Serialize)]
struct BlockBody {
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pending: bool,
}

/// `GET /v1/users/{user}`.
pub(crate) async fn show(State(edge): State<Arc<Edge>>, request: Request) -> Result<Response, Rejection> {
    let (mut parts, body) = request.into_parts();
    let (user, caller) = authorize(&edge, &mut parts).await?;
    let blocked = match block_room(&user) {
        Some(room) => {
            let call = call_owner(&edge, room, caller, (parts, body)).await?.for_user(&user);
            call.run(true, |room: LocalRoom, _| async move { room.blocked().await }).await?.1
        }
        None => Vec::new(),
    };
    let standing = edge.rooms.access().standing(&user);
    let answer = UserBody { blocked, locked_out: standing.locked_out, valid_from: standing.valid_from };
    Ok(json(StatusCode::OK, &answer))
}

/// `PUT` and `DELETE /v1/users/{user}/blocks/{other}`.
pub(crate) async fn set_block(
    State(edge): State<Arc<Edge>>,
    request: Request,
) -> Result<Response, Rejection> {
    let (mut parts, body) = request.into_parts();
    let (user, caller) = authorize(&edge, &mut parts).await?;
    let other = user_in_path(&edge, &mut parts, "other").await?;
    if other == user {
        return Err(Error::bad_request("other: users cannot block themselves").into());
    }
    let too_long = || {
        Error::bad_request(
            "user: a user with blocks has an id of at most 120 bytes, where % and : count as three",
        )
    };
    let room = block_room(&user).ok_or_else(too_long)?;
    let is_blocked = parts.method == Method::PUT;
    let call = call_owner(&edge, room, caller, (parts, body)).await?;
    call.charge_sender(&user, 1)?;
    let (user, other, deadline) = (&user, &other, call.deadline.reply);
    let set = |room: LocalRoom, _| async move { room.set_blocked(user, other, is_blocked, deadline).await };
    let (_, is_copied) = call.run(true, set).await?;
    Ok(json(StatusCode::OK, &BlockBody { pending: !is_copied }))
}

/// Another node brings copies of block lists for these shards.
pub(crate) async fn store_copies(
    State(edge): State<Arc<Edge>>,
    Path(shards): Path<String>,
    unread: Body,
) -> Result<StatusCode, Rejection> {
    let count = edge.rooms.host().shards().get();
    let shards =
        shards.split(',').map(|number| number.parse().ok().filter(|number| *number < count).map(ShardId));
    let shards: Option<Vec<ShardId>> = shards.collect();
    let shards =
        shards.ok_or_else(|| Error::bad_request("expected numbers of shards, separated by commas"))?;
    let bytes = body(&edge, edge.rooms.limits(true).max_frame, unread).await?;
    let copies = BlockCopy::decode_all(&bytes).map_err(Error::bad_request)?;
    edge.rooms.store_blocks(&shards, &copies).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// The user in the path, if the request comes from that user or from a backend of all rooms.
async fn authorize(edge: &Arc<Edge>, parts: &mut request::Parts) -> Result<(UserId, Caller), Error> {
    let caller = Caller::of(&edge.rooms, parts);
    let identity = credentials::of_request(edge.rooms.access(), parts, &caller)?;
    let user = user_in_path(edge, parts, "user").await?;
    // Visitors share a name, and have no rooms of their own.
    let is_own = *identity.user() == user
        && block_room(&user).is_none_or(|room| identity.allows(Action::Publish, &room));
    if is_own || identity.manages_all_rooms() {
        Ok((user, caller))
    } else {
        Err(Error::new(
            ErrorCode::Forbidden,
            "this needs the user's own token, or one that allows manage in the rooms *",
        ))
    }
}

async fn user_in_path(
    edge: &Arc<Edge>,
    parts: &mut request::Parts,
    name: &'static str,
) -> Result<UserId, Error> {
    param(parts, edge, name).await?.parse().map_err(|error| Error::bad_request(format!("{name}: {error}")))
}

async fn call_owner(
    edge: &Arc<Edge>,
    room: RoomName,
    caller: Caller,
    (parts, body): (request::Parts, Body),
) -> Result<HttpCall, Error> {
    let ask = ask(&parts, &caller)?;
    HttpCall::new(edge, RoomRequest { room, ask, caller, parts, body }).await
}
