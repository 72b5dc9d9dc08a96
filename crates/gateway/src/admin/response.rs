//! Refusals, and what a handler tells the audit log.

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use roomkeeper_auth::Role;
use roomkeeper_cluster::OperateError;
use serde_json::json;

/// A handler's remark for the audit log: what the request was about, or why it was refused.
#[derive(Debug, Clone)]
pub struct Note(pub String);

impl Note {
    /// The remark as an extension of the response.
    pub fn new(text: impl ToString) -> Extension<Self> {
        Extension(Self(text.to_string()))
    }
}

/// Marks the successful response to a request that only continues a recorded one, which keeps it out of the audit log.
#[derive(Debug, Clone, Copy)]
pub struct Continuation;

/// A response with `{"error": …}`. The reason also goes into the audit log.
#[derive(Debug)]
pub struct Refused {
    status: StatusCode,
    reason: String,
}

impl Refused {
    /// With any status.
    pub fn new(status: StatusCode, reason: impl ToString) -> Self {
        Self { status, reason: reason.to_string() }
    }

    /// 400: the request is malformed.
    pub fn bad_request(reason: impl ToString) -> Self {
        Self::new(StatusCode::BAD_REQUEST, reason)
    }

    /// 409: the cluster's state does not allow the request.
    pub fn conflict(reason: impl ToString) -> Self {
        Self::new(StatusCode::CONFLICT, reason)
    }
}

impl IntoResponse for Refused {
    fn into_response(self) -> Response {
        (self.status, Note::new(&self.reason), Json(json!({ "error": self.reason }))).into_response()
    }
}

impl From<OperateError> for Refused {
    fn from(error: OperateError) -> Self {
        match error {
            OperateError::Refused(_) => Self::conflict(error),
            OperateError::Unavailable(_) => Self::new(StatusCode::SERVICE_UNAVAILABLE, error),
        }
    }
}

/// Compares the caller's role with the one that is needed.
///
/// # Errors
/// 403.
pub fn require_role(role: Role, needed: Role) -> Result<(), Refused> {
    if role < needed {
        return Err(Refused::new(
            StatusCode::FORBIDDEN,
            format!("this takes the role {needed}, and you have {role}"),
        ));
    }
    Ok(())
}
