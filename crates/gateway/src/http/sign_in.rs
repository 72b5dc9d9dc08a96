//! Getting tokens of identity providers: `GET /v1/sign-in` lists them, and paths below it ask one.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::response::Response;
use http::header::CACHE_CONTROL;
use http::{HeaderValue, StatusCode};
use roomkeeper_auth::Provider;
use roomkeeper_identity::{ClientChoice, ProviderResponse, SignIn};
use roomkeeper_protocol::Error;
use serde::Serialize;
use tokio::time::Instant;

use super::credentials;
use super::request::{body, param};
use super::response::{Rejection, json};
use crate::edge::Edge;

/// Longest request for tokens, in bytes. Some providers' codes and refresh tokens take several thousand.
const REQUEST_MAX: u32 = 16 << 10;

/// How people sign in.
#[derive(Serialize)]
struct SignIns {
    providers: Vec<SignIn>,
}

/// `GET /v1/sign-in`: where people get tokens.
pub(crate) async fn list(State(edge): State<Arc<Edge>>) -> Response {
    json(StatusCode::OK, &SignIns { providers: edge.rooms.access().sign_ins().await })
}

/// `POST /v1/sign-in/{provider}/token`: exchanges a code or a refresh token of a browser for tokens.
pub(crate) async fn token(State(edge): State<Arc<Edge>>, request: Request) -> Result<Response, Rejection> {
    exchange(&edge, request, Provider::browser_client).await
}

/// `POST /v1/sign-in/{provider}/device/token`: the same for a program without one.
pub(crate) async fn device_token(
    State(edge): State<Arc<Edge>>,
    request: Request,
) -> Result<Response, Rejection> {
    exchange(&edge, request, Provider::device_client).await
}

async fn exchange(edge: &Arc<Edge>, request: Request, client: ClientChoice) -> Result<Response, Rejection> {
    let (mut parts, unread) = request.into_parts();
    let provider = param(&mut parts, edge, "provider").await?;
    let request = body(edge, REQUEST_MAX, unread).await?;
    // What is wrong with it may be a secret.
    let expected = "body: expected JSON with a grant_type, and what belongs to it";
    let grant = serde_json::from_slice(&request).map_err(|_| Error::bad_request(expected))?;
    edge.rooms
        .limiter()
        .sign_in(credentials::counted_address(&edge.rooms, &parts), Instant::now())
        .map_err(Error::from)?;
    Ok(answer(&edge.rooms.access().get_tokens(&provider, client, &grant).await?))
}

/// `POST /v1/sign-in/{provider}/device`: begins to sign in a program without a browser.
pub(crate) async fn device(State(edge): State<Arc<Edge>>, request: Request) -> Result<Response, Rejection> {
    let (mut parts, _) = request.into_parts();
    edge.rooms
        .limiter()
        .sign_in(credentials::counted_address(&edge.rooms, &parts), Instant::now())
        .map_err(Error::from)?;
    let provider = param(&mut parts, &edge, "provider").await?;
    Ok(answer(&edge.rooms.access().begin_device(&provider).await?))
}

/// What a provider has answered, as it would have answered the client (RFC 6749, section 5).
fn answer(answer: &ProviderResponse) -> Response {
    let status = if answer.contains_key("error") { StatusCode::BAD_REQUEST } else { StatusCode::OK };
    let mut response = json(status, answer);
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}
