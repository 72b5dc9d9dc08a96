//! `POST /v1/unread`, which counts across rooms.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::Response;
use http::StatusCode;
use roomkeeper_owner::SingleCommand;
use roomkeeper_protocol::{Command, Error, Reply, decode_unread_json, encode_reply_json};
use serde::Deserialize;

use super::credentials::{self, Caller};
use super::request::{body, query};
use super::response::{Rejection, json_bytes};
use super::show::owned_shards;
use crate::edge::Edge;

#[derive(Deserialize)]
struct BadgesQuery {
    /// From another node: the shards to count in, which this node must own.
    shards: Option<String>,
}

pub(crate) async fn count(
    State(edge): State<Arc<Edge>>,
    request: Request<Body>,
) -> Result<Response, Rejection> {
    let (parts, sent) = request.into_parts();
    let caller = Caller::of(&edge.rooms, &parts);
    let identity = credentials::of_request(edge.rooms.access(), &parts, &caller)?;
    let BadgesQuery { shards: numbers } = query(&parts.uri)?;
    let json = body(&edge, edge.rooms.limits(caller.is_relay()).max_frame, sent).await?;
    let ask = decode_unread_json(&json)?;
    let accepted = SingleCommand::accept(&edge.rooms, identity.clone(), Command::Unread(ask.clone()), None)?;
    let badges = match numbers {
        None => edge.rooms.badges(&identity, &ask).await?,
        Some(numbers) if caller.is_relay() => {
            let owned = owned_shards(&edge, &numbers)?;
            edge.rooms.badges_owned(&identity, &owned, &ask).await?
        }
        // Counting in all shards instead would make the asking node count some of them twice.
        Some(_) => {
            return Err(Error::bad_request("shards: only the nodes of this cluster may name shards").into());
        }
    };
    Ok(json_bytes(StatusCode::OK, accepted.hold_reply(encode_reply_json(&Reply::Unread(badges)))))
}
