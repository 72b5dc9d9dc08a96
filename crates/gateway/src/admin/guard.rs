//! Who may use the admin port, and the audit record of each request.

use std::sync::Arc;

use axum::extract::{Extension, MatchedPath, Request, State};
use axum::middleware::Next;
use axum::response::Response;
use http::header::ORIGIN;
use http::request;
use roomkeeper_auth::Role;
use roomkeeper_protocol::{Error, ErrorCode};
use roomkeeper_rooms::audit::Act;
use roomkeeper_types::UserId;

use crate::edge::Edge;
use crate::http::credentials::{self, find_key, said};
use crate::http::redirect::check_parameters;
use crate::http::response::refused;
use crate::origins::check_near;

/// Header that requests to the admin port need if they change something. Browsers do not send it for pages of other
/// sites.
const ADMIN_HEADER: &str = "roomkeeper-admin";
/// Release 324a01a served these paths without [`ADMIN_HEADER`], so only browsers need it there. They send `Origin` with every
/// request that changes something.
const PATHS_BEFORE_ADMIN_HEADER: [&str; 3] =
    ["/v1/nodes/{node}", "/v1/nodes/{node}/drain", "/v1/nodes/{node}/undrain"];

/// Paths that begin so return every room and the cluster's keys. Where clients need tokens, they need one too, even on loopback.
const BACKUP_PATHS: &str = "/v1/backup";

/// A handler's remark for the audit log: what the request was about, or why it was refused. Crates that do not depend on this
/// one attach a plain `String` to the response instead.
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

/// Says which query parameters a path takes, as its router has it: `/v1/nodes/{node}`.
pub type Parameters = fn(path: &str) -> &'static [&'static str];

/// The admin port.
#[derive(Clone)]
pub(crate) struct AdminPort {
    pub(crate) edge: Arc<Edge>,
    /// Only this machine can reach it, so its programs need no token, except for [`BACKUP_PATHS`].
    pub(crate) is_on_loopback: bool,
    /// Of the paths that the binary adds.
    pub(crate) parameters: Parameters,
}

/// Serves operators, and refuses unknown query parameters. Their [`Role`] and [`UserId`] are extensions of the request. What is to change
/// something, and each refusal, is recorded.
pub(crate) async fn check_operator(State(port): State<AdminPort>, request: Request, next: Next) -> Response {
    // In a task, because hyper drops this future when the operator disconnects, and the act may have happened by then.
    let serving = port.edge.rooms.clone().spawn_for_client(serve_operator(port, request, next));
    serving.await.unwrap_or_else(|_| refused(&Error::new(ErrorCode::Internal, "the request failed")))
}

async fn serve_operator(port: AdminPort, request: Request, next: Next) -> Response {
    let (mut parts, body) = request.into_parts();
    let path = parts.extensions.get::<MatchedPath>().map_or("", MatchedPath::as_str);
    let known = (port.parameters)(path);
    find_key(&port.edge.rooms.access, &parts.headers).await;
    let operator = port.operator(&parts);
    let (role, user) = operator.clone().ok().unzip();
    let path = parts.uri.path_and_query().map_or_else(|| parts.uri.path(), |path| path.as_str());
    let (request, from) = (format!("{} {path}", parts.method), credentials::address(&parts));
    let (mut act, changes) =
        (Act { request, user, role, from, status: 0, note: None }, !parts.method.is_safe());
    if operator.as_ref().is_err_and(|error| error.code == ErrorCode::Forbidden) {
        // A valid token without a role still says who asked.
        act.user = credentials::proved_user(&port.edge.rooms.access, &parts);
    }
    let admitted = port.admit(&parts, operator);
    let answer = match admitted.and_then(|operator| check_parameters(&parts.uri, &[known]).map(|()| operator))
    {
        Ok((role, user)) => {
            parts.extensions.insert(role);
            parts.extensions.insert(user);
            next.run(Request::from_parts(parts, body)).await
        }
        Err(error) => refused(&error),
    };
    let extensions = answer.extensions();
    let changes = changes && extensions.get::<Continuation>().is_none();
    let note = extensions.get::<Note>().map(|note| note.0.clone());
    let note = note.or_else(|| extensions.get::<String>().cloned());
    let note = note.or_else(|| extensions.get::<Error>().map(|error| error.message.clone()));
    port.edge.rooms.audit.record(Act { status: answer.status().as_u16(), note, ..act }, changes);
    answer
}

/// The caller and its role, or why they are unknown.
type Operator = Result<(Role, UserId), Error>;

impl AdminPort {
    fn admit(&self, parts: &request::Parts, operator: Operator) -> Operator {
        let needed = if parts.method.is_safe() { Role::Viewer } else { Role::Operator };
        let path = parts.extensions.get::<MatchedPath>().map_or("", MatchedPath::as_str);
        let is_exempt = PATHS_BEFORE_ADMIN_HEADER.contains(&path) && !parts.headers.contains_key(ORIGIN);
        if needed > Role::Viewer && !is_exempt && !parts.headers.contains_key(ADMIN_HEADER) {
            let text =
                format!("header {ADMIN_HEADER}: expected, with any value, on requests that change something");
            return Err(Error::new(ErrorCode::Forbidden, text));
        }
        let (role, user) = operator?;
        if role < needed {
            let text = format!("this takes the role {needed}, and you have {role}");
            return Err(Error::new(ErrorCode::Forbidden, text));
        }
        Ok((role, user))
    }

    fn operator(&self, parts: &request::Parts) -> Operator {
        let text = "expected a token with a cluster_role, as `Authorization: Bearer …`, or a client certificate with a role";
        let is_private =
            self.edge.rooms.access.is_token_needed() && parts.uri.path().starts_with(BACKUP_PATHS);
        let near = if self.is_on_loopback && !is_private {
            // With keys, the advice to make one would mislead.
            check_near(&parts.headers, &[&self.edge.rooms.host.identity().client_url]).map_err(|error| {
                if self.edge.rooms.access.is_token_needed() { Error::new(error.code, text) } else { error }
            })
        } else {
            Err(Error::new(ErrorCode::Unauthorized, text))
        };
        match near {
            Ok(()) => Ok((
                Role::Admin,
                credentials::proved_user(&self.edge.rooms.access, parts).map_or_else(|| said(parts), Ok)?,
            )),
            Err(error) => match credentials::operator_by_certificate(&self.edge.rooms.access, parts)? {
                Some(operator) => Ok(operator),
                None => credentials::operator_by_token(&self.edge.rooms.access, parts)?.ok_or(error),
            },
        }
    }
}
