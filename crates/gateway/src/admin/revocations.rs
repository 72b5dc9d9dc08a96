//! The paths of revoked tokens.

use axum::extract::{Extension, State};
use axum::http::StatusCode;
use axum::routing::get;
use axum::{Json, Router};
use roomkeeper_auth::{Revocation, Subject};
use roomkeeper_cluster::{Node, OperateError};
use roomkeeper_types::{NodeId, Timestamp, UserId};
use serde::{Deserialize, Serialize};

use super::{Note, Refused, not_operated, refused};

/// How long a revocation is kept if the lifetime of tokens is unknown, in milliseconds: a year.
const KEPT_MS: u64 = 365 * 24 * 3_600_000;

pub(super) fn router() -> Router<Node> {
    Router::new().route("/v1/revocations", get(list).post(revoke).delete(unrevoke))
}

/// Which tokens are to be revoked.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Revoke {
    /// A user, a token or a key.
    pub subject: Subject,
    /// Only those issued before then.
    #[serde(default)]
    pub issued_before: Option<Timestamp>,
    /// When all of them have expired.
    #[serde(default)]
    pub until: Option<Timestamp>,
}

/// The result of revoking tokens, or of taking that back.
#[derive(Debug, Serialize, Deserialize)]
pub struct Revoked {
    /// Nodes that have not confirmed it within a second.
    pub unconfirmed: Vec<NodeId>,
}

/// `GET /v1/revocations`.
async fn list(State(node): State<Node>) -> Json<Vec<Revocation>> {
    Json(node.revocations().borrow().iter().cloned().collect())
}

/// `POST /v1/revocations` with `{"subject": {"user": "ann"}, "issued_before": 1797791400000}`: these tokens are not valid
/// any more. The parameter `force` is accepted and ignored.
async fn revoke(
    State(node): State<Node>,
    Extension(user): Extension<UserId>,
    Json(Revoke { subject, issued_before, until }): Json<Revoke>,
) -> Changed {
    let at = node.clock().now();
    let until = until.unwrap_or(Timestamp(at.millis().saturating_add(KEPT_MS)));
    if until <= at {
        return Err(refused(StatusCode::BAD_REQUEST, "until: expected a time that is still to come"));
    }
    let note = Note::new(&subject);
    let revocation = Revocation { subject, issued_before, until, by: user.to_string(), at };
    told(note, node.revoke(revocation).await)
}

/// `DELETE /v1/revocations` with `{"user": "ann"}`: they are valid again, unless they have expired.
async fn unrevoke(State(node): State<Node>, Json(subject): Json<Subject>) -> Changed {
    told(Note::new(&subject), node.unrevoke(subject).await)
}

/// With what is recorded of the request.
type Changed = Result<(Extension<Note>, Json<Revoked>), Refused>;

fn told(note: Extension<Note>, changed: Result<Vec<NodeId>, OperateError>) -> Changed {
    changed.map(|unconfirmed| (note, Json(Revoked { unconfirmed }))).map_err(not_operated)
}
