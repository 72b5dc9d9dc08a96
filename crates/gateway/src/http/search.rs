//! `POST /v1/search`, which searches across rooms. The search of one room is a form in `commands`.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::Response;
use http::StatusCode;
use roomkeeper_owner::SingleCommand;
use roomkeeper_protocol::{Command, Error, Reply, decode_search_json, encode_reply_json};
use roomkeeper_types::LifeId;
use serde::Deserialize;

use super::credentials::{self, Caller};
use super::request::{ask, body, query};
use super::response::{Rejection, json_bytes};
use super::show::owned_shards;
use crate::edge::Edge;

#[derive(Deserialize)]
struct SearchQuery {
    /// From another node: the shards to search, which this node must own.
    shards: Option<String>,
}

pub(crate) async fn across_rooms(
    State(edge): State<Arc<Edge>>,
    request: Request<Body>,
) -> Result<Response, Rejection> {
    let (parts, unread) = request.into_parts();
    let caller = Caller::of(&edge.rooms, &parts);
    let is_relayed = ask(&parts, &caller)?.relayed;
    let identity = credentials::of_request(edge.rooms.access(), &parts, &caller)?;
    let SearchQuery { shards: numbers } = query(&parts.uri)?;
    let json = body(&edge, edge.rooms.limits(is_relayed).max_frame, unread).await?;
    let search = decode_search_json(&json)?;
    if search.room.room.is_some() {
        return Err(Error::bad_request("room: to search one room, post to /v1/rooms/{room}/search").into());
    }
    let accepted =
        SingleCommand::accept(&edge.rooms, identity.clone(), Command::Search(search.clone()), None)?;
    let reply = if is_relayed {
        let owned = owned_shards(&edge, numbers.as_deref().unwrap_or_default())?;
        edge.rooms.search_owned(&identity, &owned, &search).await?.encode()
    } else {
        encode_reply_json(&Reply::Search(edge.rooms.search(&identity, &search).await?))
    };
    Ok(json_bytes(StatusCode::OK, accepted.hold_reply(reply)))
}

/// On a link: another replica names rooms that are searched.
pub(crate) async fn index_announced(
    State(edge): State<Arc<Edge>>,
    unread: Body,
) -> Result<StatusCode, Rejection> {
    let bytes = body(&edge, edge.rooms.limits(true).max_frame, unread).await?;
    let (lives, []) = bytes.as_chunks::<{ LifeId::LEN }>() else {
        return Err(Error::bad_request("expected lives of 16 bytes each").into());
    };
    edge.rooms
        .searches()
        .index_announced(&lives.iter().copied().map(LifeId::from_bytes).collect::<Vec<_>>())?;
    Ok(StatusCode::NO_CONTENT)
}
