//! Proofs of what is in a room, over plain HTTP: `/v1/rooms/{room}/checkpoint`, `…/proofs` and `…/consistency`.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::response::Response;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::StatusCode;
use roomkeeper_auth::Action;
use roomkeeper_owner::{LocalRoom, Proven, Wanted};
use roomkeeper_protocol::{Error, ErrorCode};
use roomkeeper_room::TreeHash;
use roomkeeper_types::Offset;
use serde::{Deserialize, Serialize};

use super::credentials::{self, Caller};
use super::forward::HttpCall;
use super::request::{RoomRequest, life, query};
use super::response::{Rejection, json, long_json, text};
use crate::edge::Edge;

/// `GET /v1/rooms/{room}/checkpoint`: the size and root hash of the room's log, signed (C2SP tlog-checkpoint).
pub(crate) async fn checkpoint(
    State(edge): State<Arc<Edge>>,
    request: RoomRequest,
) -> Result<Response, Rejection> {
    let reader = &request.allow_any(&edge, &[Action::History])?;
    let life = life(&request.parts.uri)?;
    let call = HttpCall::new(&edge, request).await?.for_user(reader.user());
    // It returns only if this node has owned the room all the time: nothing else is signed.
    let read = |room: LocalRoom, _| async move {
        // Before the last check of the ownership: an old tree has an old time.
        let now = room.ownership().now();
        Ok::<_, Error>((room.checkpoint(reader, life).await?, now))
    };
    let (_, (checkpoint, now)) = call.run(true, read).await?;
    let signers = edge.rooms.signers();
    if signers.is_empty() {
        return Err(Error::new(ErrorCode::Unavailable, "this node has no key for checkpoints yet").into());
    }
    let (body, seconds) = (checkpoint.to_string(), now.millis() / 1_000);
    let lines = signers.iter().map(|signer| signer.sign(&body) + &signer.cosign(&body, seconds));
    Ok(text(format!("{body}\n{}", lines.collect::<String>())))
}

#[derive(Deserialize)]
struct ProofsQuery {
    from: Option<u64>,
    limit: Option<u64>,
    size: Option<u64>,
}

#[derive(Serialize)]
struct ProofsBody {
    items: Vec<ProofBody>,
}

#[derive(Serialize)]
struct ProofBody {
    offset: Offset,
    #[serde(skip_serializing_if = "Option::is_none")]
    message: Option<String>,
    proof: Vec<String>,
}

/// `GET /v1/rooms/{room}/proofs?from=&limit=&size=`: messages, each with its proof (RFC 6962, 2.1.1).
pub(crate) async fn proofs(
    State(edge): State<Arc<Edge>>,
    request: RoomRequest,
) -> Result<Response, Rejection> {
    let reader = &request.allow_any(&edge, &[Action::History])?;
    let life = life(&request.parts.uri)?;
    let ProofsQuery { from, limit, size } = query(&request.parts.uri)?;
    let charge = edge.rooms.limiter().reply(reader.user()).map_err(Error::from)?;
    let call = HttpCall::new(&edge, request).await?.for_user(reader.user());
    let read = |room: LocalRoom, _| async move {
        room.proofs(reader, life, Wanted { from: from.map(Offset), limit, size }).await
    };
    let (_, proven) = call.run(true, read).await?;
    let body = |Proven { offset, message, proof }| ProofBody { offset, message, proof: hashes(&proof) };
    Ok(long_json(charge, &ProofsBody { items: proven.into_iter().map(body).collect() }))
}

#[derive(Deserialize)]
struct ConsistencyQuery {
    from: u64,
    to: Option<u64>,
}

#[derive(Serialize)]
struct ConsistencyBody {
    proof: Vec<String>,
}

/// `GET /v1/rooms/{room}/consistency?from=&to=`: proves that nothing was changed or removed between two checkpoints (RFC 6962,
/// 2.1.2).
pub(crate) async fn consistency(
    State(edge): State<Arc<Edge>>,
    request: RoomRequest,
) -> Result<Response, Rejection> {
    let reader = &request.allow_any(&edge, &[Action::History])?;
    let life = life(&request.parts.uri)?;
    let ConsistencyQuery { from, to } = query(&request.parts.uri)?;
    let call = HttpCall::new(&edge, request).await?.for_user(reader.user());
    let (_, proof) =
        call.run(true, |room, _| async move { room.consistency(reader, life, from, to).await }).await?;
    Ok(json(StatusCode::OK, &ConsistencyBody { proof: hashes(&proof) }))
}

fn hashes(proof: &[TreeHash]) -> Vec<String> {
    proof.iter().map(|hash| STANDARD.encode(hash)).collect()
}

#[derive(Serialize)]
struct KeysBody {
    keys: Vec<String>,
}

/// `GET /v1/proof-keys`: what checkpoints are signed with, the present key last.
pub(crate) async fn keys(State(edge): State<Arc<Edge>>, request: Request) -> Result<Response, Rejection> {
    let (parts, _) = request.into_parts();
    credentials::of_request(edge.rooms.access(), &parts, &Caller::of(&edge.rooms, &parts))?;
    let keys = edge.rooms.signers().iter().map(|signer| signer.key().to_string()).collect();
    Ok(json(StatusCode::OK, &KeysBody { keys }))
}
