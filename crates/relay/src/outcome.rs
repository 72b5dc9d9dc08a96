//! How relaying ends.

use std::io;

use bytes::Bytes;
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Limited};
use roomkeeper_protocol::Error;
use roomkeeper_tls::explain;
use roomkeeper_types::{Epoch, NodeId, ShardId};
use serde::{Deserialize, Serialize};

/// Longest body of a `421`.
const MISDIRECTED_BYTES: usize = 16 << 10;

/// Why another node did not serve a request.
#[derive(Debug, thiserror::Error)]
pub enum RelayError {
    /// The node did not get the request.
    #[error("cannot connect: {0}")]
    Unsent(String),
    /// The node may have carried out the request.
    #[error("no answer: {0}")]
    Unanswered(String),
    /// The node does not own the room.
    #[error("it does not own the room")]
    Misdirected(OwnerElsewhere),
}

/// The result of relaying.
pub type Relayed<T> = Result<T, RelayError>;

/// The node that owns a room instead.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnerElsewhere {
    /// The shard that holds the room.
    #[serde(default)]
    pub shard: Option<ShardId>,
    /// `None` during an election.
    pub node: Option<NodeId>,
    /// Its client URL.
    pub url: Option<String>,
    /// Its epoch, or the last known.
    pub epoch: Epoch,
}

/// The body of a `421`, which answers a relayed request for a room that the node does not own.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Misdirected {
    /// The refusal.
    pub error: Error,
    /// The owner, as far as the node knows.
    pub owner: OwnerElsewhere,
}

/// The body of another node's response.
pub type ResponseBody = UnsyncBoxBody<Bytes, io::Error>;

pub(crate) fn unsent(why: impl ToString) -> RelayError {
    RelayError::Unsent(why.to_string())
}

pub(crate) fn unanswered(why: impl ToString) -> RelayError {
    RelayError::Unanswered(why.to_string())
}

/// Why there is no connection to another node: the fault of its certificate, or the innermost error.
pub(crate) fn reason(error: &(dyn std::error::Error + 'static)) -> String {
    explain(error, "those that this node trusts (cluster.ca, tls.ca)").unwrap_or_else(|| {
        let behind = std::iter::successors(Some(error), |error| error.source()).last();
        behind.unwrap_or(error).to_string()
    })
}

/// The error for the body of a `421`.
pub(crate) async fn misdirected(body: ResponseBody) -> RelayError {
    let parse = |body: Bytes| serde_json::from_slice::<Misdirected>(&body).map_err(unanswered);
    match read(body, MISDIRECTED_BYTES).await.and_then(parse) {
        Ok(Misdirected { owner, .. }) => RelayError::Misdirected(owner),
        Err(error) => error,
    }
}

/// Reads a whole body of at most `limit` bytes.
pub(crate) async fn read(body: ResponseBody, limit: usize) -> Relayed<Bytes> {
    Ok(Limited::new(body, limit).collect().await.map_err(unanswered)?.to_bytes())
}
