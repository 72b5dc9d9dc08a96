//! The paths of revoked tokens.

use axum::Json;
use axum::extract::{Extension, State};
use roomkeeper_auth::{Revocation, Role, Subject};
use roomkeeper_cluster::{Node, OperateError};
use roomkeeper_types::{NodeId, Timestamp, UserId};
use serde::{Deserialize, Serialize};

use super::Method::{Delete, Get, Post};
use super::{Note, Refused, Route, Routes};

/// How long the revocation of a token or key is kept if the lifetime of tokens is unknown, in milliseconds: a year.
const KEPT_MS: u64 = 365 * 24 * 3_600_000;

const LIST: Route = Route::new(
    Get,
    "/v1/revocations",
    Role::Viewer,
    "The revocations of tokens. `force` is ignored on this path.",
)
.with_query(&["force"]);
const REVOKE: Route = Route::new(Post, "/v1/revocations", Role::Operator, r#"Takes `{"subject": {"user": "ann"}}`, or an `id` or `key` as subject, and optionally `issued_before` and `until` in Unix milliseconds. Without `until`, a user's revocation never ends. Returns the `unconfirmed` nodes."#).with_query(&["force"]);
const UNREVOKE: Route = Route::new(
    Delete,
    "/v1/revocations",
    Role::Operator,
    r#"Takes a subject, such as `{"user": "ann"}`, whose tokens become valid again."#,
)
.with_query(&["force"]);

pub(super) fn routes() -> Routes<Node> {
    Routes::default().route(LIST, list).route(REVOKE, revoke).route(UNREVOKE, unrevoke)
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
    /// From when on new tokens are valid again. `None`: never for a user, and otherwise in a year.
    #[serde(default)]
    pub until: Option<Timestamp>,
}

/// The result of revoking tokens, or of taking that back.
#[derive(Debug, Serialize, Deserialize)]
pub struct Revoked {
    /// Nodes that have not confirmed it within a second.
    pub unconfirmed: Vec<NodeId>,
}

async fn list(State(node): State<Node>) -> Json<Vec<Revocation>> {
    Json(node.revocations().borrow().iter().cloned().collect())
}

async fn revoke(
    State(node): State<Node>,
    Extension(user): Extension<UserId>,
    Json(Revoke { subject, issued_before, until }): Json<Revoke>,
) -> Changed {
    let at = node.clock().now();
    let until = until.unwrap_or(match subject {
        Subject::User(_) => Revocation::NEVER,
        Subject::Id(_) | Subject::Key(_) => Timestamp(at.millis().saturating_add(KEPT_MS)),
    });
    if until <= at {
        return Err(Refused::bad_request("until: expected a time that is still to come"));
    }
    let note = Note::new(&subject);
    let revocation = Revocation { subject, issued_before, until, by: user.to_string(), at };
    told(note, node.revoke(revocation).await)
}

async fn unrevoke(State(node): State<Node>, Json(subject): Json<Subject>) -> Changed {
    told(Note::new(&subject), node.unrevoke(subject).await)
}

/// With what is recorded of the request.
type Changed = Result<(Extension<Note>, Json<Revoked>), Refused>;

fn told(note: Extension<Note>, changed: Result<Vec<NodeId>, OperateError>) -> Changed {
    changed.map(|unconfirmed| (note, Json(Revoked { unconfirmed }))).map_err(Refused::from)
}
