//! Who may use the admin port, and the audit record of each request.

use std::sync::Arc;

use axum::extract::{MatchedPath, Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::{Json, Router};
use http::request;
use roomkeeper_auth::Role;
use roomkeeper_limits::Peer;
use roomkeeper_net::Party;
use roomkeeper_owner::audit::Act;
use roomkeeper_protocol::{Error, ErrorCode};
use roomkeeper_types::UserId;

use super::Method::Get;
use super::{Continuation, Note, Route, Routes, require_role};
use crate::edge::Edge;
use crate::http::credentials::{self, find_key, said};
use crate::http::redirect::check_parameters;
use crate::http::response::refused;
use crate::http::show;
use crate::origins::check_near;

/// Header that requests to the admin port need if they change something. Browsers do not send it for pages of other
/// sites.
const ADMIN_HEADER: &str = "roomkeeper-admin";

const MAP: Route = Route::new(
    Get,
    "/v1/cluster",
    Role::Viewer,
    "Nodes with `state` and `votes`; shards with `replicas` and `moving_to`; `moves` for load or disk space, with `shard`, `from`, `to`, `at` and `reason`; `shard_usage` with each shard's [load and size](../placement.md#see-each-shards-load-and-size).",
);
const ROUTES: Route = Route::new(Get, "/v1/routes", Role::Viewer, "The routes of this table.");

/// The admin port.
#[derive(Clone)]
struct AdminPort {
    edge: Arc<Edge>,
    /// Only this machine can reach it, so its programs need no token unless clients do.
    is_on_loopback: bool,
    routes: Arc<[Route]>,
}

/// Serves routes to the callers that their declarations allow.
pub(crate) fn guarded(edge: Arc<Edge>, added: Routes, is_on_loopback: bool) -> Router {
    let all = Routes::default().route(MAP, show::map).with_state(edge.clone()).merge(added);
    let declared = [all.declared(), &[ROUTES]].concat();
    let port = AdminPort { edge, is_on_loopback, routes: declared.as_slice().into() };
    all.route(ROUTES, Json(declared)).into_unguarded().layer(from_fn_with_state(port, check_operator))
}

/// Serves operators, and refuses unknown query parameters. Their [`Role`] and [`UserId`] are extensions of the request. What is to change
/// something, and each refusal, is recorded.
async fn check_operator(State(port): State<AdminPort>, request: Request, next: Next) -> Response {
    // In a task, because hyper drops this future when the operator disconnects, and the act may have happened by then.
    let serving = port.edge.rooms.clone().spawn_for_client(serve_operator(port, request, next));
    serving.await.unwrap_or_else(|_| refused(&Error::new(ErrorCode::Internal, "the request failed")))
}

async fn serve_operator(port: AdminPort, request: Request, next: Next) -> Response {
    let (mut parts, body) = request.into_parts();
    let path = parts.extensions.get::<MatchedPath>().map_or("", MatchedPath::as_str);
    // `None`: the router answers 404 or 405.
    let route = port.routes.iter().find(|route| route.serves(&parts.method, path));
    let known = route.map_or(&[][..], |route| route.query);
    find_key(port.edge.rooms.access(), &parts.headers).await;
    let operator = port.operator(&parts, route);
    let (role, user) = operator.clone().ok().unzip();
    let path = parts.uri.path_and_query().map_or_else(|| parts.uri.path(), |path| path.as_str());
    let (request, from) = (format!("{} {path}", parts.method), credentials::address(&parts));
    let (mut act, changes) =
        (Act { request, user, role, from, status: 0, note: None }, !parts.method.is_safe());
    if operator.as_ref().is_err_and(|error| error.code == ErrorCode::Forbidden) {
        // A valid token without a role still says who asked.
        act.user = credentials::proved_user(port.edge.rooms.access(), &parts);
    }
    let admitted = port.admit(&parts, operator);
    let answer = match admitted.and_then(|operator| check_parameters(&parts.uri, &[known]).map(|()| operator))
    {
        Ok((role, user)) => {
            parts.extensions.insert(role);
            parts.extensions.insert(user);
            match route.map_or(Ok(()), |route| require_role(role, route.role)) {
                Ok(()) => next.run(Request::from_parts(parts, body)).await,
                Err(refusal) => refusal.into_response(),
            }
        }
        Err(error) => refused(&error),
    };
    let extensions = answer.extensions();
    let changes = changes && extensions.get::<Continuation>().is_none();
    let note = extensions.get::<Note>().map(|note| note.0.clone());
    let note = note.or_else(|| extensions.get::<Error>().map(|error| error.message.clone()));
    port.edge.rooms.audit().record(Act { status: answer.status().as_u16(), note, ..act }, changes);
    answer
}

/// The caller and its role, or why they are unknown.
type Operator = Result<(Role, UserId), Error>;

impl AdminPort {
    /// Gives the caller a connection slot. No viewer changes anything, whatever a route declares.
    fn admit(&self, parts: &request::Parts, operator: Operator) -> Operator {
        let needed = if parts.method.is_safe() { Role::Viewer } else { Role::Operator };
        if needed > Role::Viewer && !parts.headers.contains_key(ADMIN_HEADER) {
            let text =
                format!("header {ADMIN_HEADER}: expected, with any value, on requests that change something");
            return Err(Error::new(ErrorCode::Forbidden, text));
        }
        let (role, user) = operator?;
        if role < needed {
            let text = format!("this takes the role {needed}, and you have {role}");
            return Err(Error::new(ErrorCode::Forbidden, text));
        }
        // Otherwise newer connections would displace this one while its request runs.
        if let Some(peer) = parts.extensions.get::<Peer>() {
            peer.authenticated(Party::Operator, &user)?;
        }
        Ok((role, user))
    }

    fn operator(&self, parts: &request::Parts, route: Option<&Route>) -> Operator {
        if let Ok(Some(token)) = credentials::bearer(&parts.headers)
            && self.edge.rooms.access().is_dev_token(token)
        {
            return Ok((Role::Admin, said(parts)?));
        }
        let text = "expected a token with a cluster_role, as `Authorization: Bearer …`, or a client certificate with a role";
        let is_private =
            self.edge.rooms.access().is_token_needed() && route.is_none_or(|route| route.is_private);
        let near = if self.is_on_loopback && !is_private {
            // With keys, the advice to make one would mislead.
            check_near(&parts.headers, &[&self.edge.rooms.host().identity().client_url]).map_err(|error| {
                if self.edge.rooms.access().is_token_needed() { Error::new(error.code, text) } else { error }
            })
        } else {
            Err(Error::new(ErrorCode::Unauthorized, text))
        };
        match near {
            Ok(()) => Ok((
                Role::Admin,
                credentials::proved_user(self.edge.rooms.access(), parts).map_or_else(|| said(parts), Ok)?,
            )),
            Err(error) => match credentials::operator_by_certificate(self.edge.rooms.access(), parts)? {
                Some(operator) => Ok(operator),
                None => credentials::operator_by_token(self.edge.rooms.access(), parts)?.ok_or(error),
            },
        }
    }
}
