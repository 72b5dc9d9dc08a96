//! `POST /api/{method}` and `POST /api`: Centrifugo's HTTP API.

use std::sync::Arc;

use axum::extract::{Path, Request, State};
use axum::response::Response;
use bytes::Bytes;
use futures::{StreamExt, stream};
use http::header::AUTHORIZATION;
use http::{HeaderMap, StatusCode};
use roomkeeper_auth::{Identity, api_sender};
use roomkeeper_centrifuge::api::{self, Message, Outcome};
use roomkeeper_centrifuge::batch::Batch;
use roomkeeper_centrifuge::wire::{self, Empty};
use roomkeeper_centrifuge::{Encoding, channel, history, presence};
use roomkeeper_client_node::{Delivery, Scope, Setup};
use roomkeeper_identity::Principal;
use roomkeeper_limits::Charge;
use roomkeeper_owner::Rooms;
use roomkeeper_protocol::{Error, ErrorCode};
use roomkeeper_types::{MessageId, Token};
use subtle::ConstantTimeEq;

use super::commands::{Commands, Waiter};
use super::config::Centrifuge;
use super::nodes;
use crate::edge::Edge;
use crate::http::credentials::{self, Caller};
use crate::http::request::body;
use crate::http::response::{Rejection, json_bytes};

pub(crate) const API_KEY_HEADER: &str = "x-api-key";
/// Publishes of one broadcast that are in flight.
const CONCURRENT_PUBLISHES: usize = 64;
/// Requests of one parallel batch that are in flight.
const CONCURRENT_REQUESTS: usize = 16;
/// Most bytes of histories and lists of members in one response.
const LONG_BYTES_MAX: usize = 4 << 20;

/// `POST /api/{method}`.
pub(crate) async fn call(
    State(centrifuge): State<Arc<Centrifuge>>,
    Path(method): Path<String>,
    request: Request,
) -> Result<Response, Rejection> {
    let body = authorised_body(&centrifuge, request).await?;
    let batch = Batch::of_method(&method, &body)?;
    Ok(answer(&centrifuge.edge, batch).await)
}

/// `POST /api`.
pub(crate) async fn call_older(
    State(centrifuge): State<Arc<Centrifuge>>,
    request: Request,
) -> Result<Response, Rejection> {
    let body = authorised_body(&centrifuge, request).await?;
    let batch = Batch::of_lines(&body)?;
    Ok(answer(&centrifuge.edge, batch).await)
}

async fn authorised_body(centrifuge: &Centrifuge, request: Request) -> Result<Bytes, Error> {
    let Centrifuge { edge, config, .. } = centrifuge;
    let (parts, unread) = request.into_parts();
    if !config.api_key.as_ref().is_some_and(|key| has_key(&parts.headers, key)) {
        let text = "expected the setting centrifuge.api_key in X-API-Key, or as `Authorization: apikey KEY`";
        return Err(Error::new(ErrorCode::Unauthorized, text));
    }
    credentials::authenticated(&parts, &Caller::Client, &api_sender())?;
    body(edge, edge.rooms.limits(false).max_frame, unread).await
}

async fn answer(edge: &Edge, Batch { requests, is_parallel, form }: Batch) -> Response {
    let concurrency = if is_parallel { CONCURRENT_REQUESTS } else { 1 };
    let mut running = stream::iter(requests).map(|request| respond(edge, request)).buffered(concurrency);
    let mut responses = Vec::new();
    let mut charge = None;
    let mut long_bytes = 0;
    while let Some(mut response) = running.next().await {
        if let Some(bytes) = response.long_size() {
            long_bytes += bytes;
            if let Err(error) = admit_long(&edge.rooms, long_bytes, &mut charge) {
                response = api::Response::Error(error.into());
            }
        }
        responses.push(response);
    }
    let body = Bytes::from(form.encode(&responses));
    match charge {
        Some(charge) => json_bytes(StatusCode::OK, charge.hold(body)),
        None => json_bytes(StatusCode::OK, body),
    }
}

/// Checks that a response may have so many bytes of long results, and charges it to the budget of unread bytes once.
fn admit_long(rooms: &Rooms, bytes: usize, charge: &mut Option<Charge>) -> Result<(), Error> {
    if bytes > LONG_BYTES_MAX {
        let text = "the results of this batch exceed 4 MiB: send this command in another one";
        return Err(Error::new(ErrorCode::TooLarge, text));
    }
    if charge.is_none() {
        *charge = Some(rooms.limiter().reply(&api_sender())?);
    }
    Ok(())
}

fn has_key(headers: &HeaderMap, key: &Token) -> bool {
    let text = |name: &str| headers.get(name)?.to_str().ok();
    let authorization = text(AUTHORIZATION.as_str()).and_then(|value| value.split_once(' '));
    let authorization = authorization.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("apikey"));
    let given = text(API_KEY_HEADER).or(authorization.map(|(_, key)| key));
    given.is_some_and(|given| given.as_bytes().ct_eq(key.secret().as_bytes()).into())
}

async fn respond(edge: &Edge, request: Result<api::Request, wire::Error>) -> api::Response {
    match request {
        Ok(request) => run(edge, request).await.into(),
        Err(error) => api::Response::Error(error),
    }
}

async fn run(edge: &Edge, request: api::Request) -> Result<Outcome, Error> {
    let rooms = &edge.rooms;
    let reader = |name: &str| Ok::<_, Error>(connect(edge, Identity::of_api_reader(&channel::room(name)?)));
    Ok(match request {
        api::Request::Publish(name, message) => publish(edge, name, &message).await?,
        api::Request::Broadcast(names, message) => {
            let publishes = stream::iter(names).map(|name| publish(edge, name, &message));
            Outcome::Broadcast {
                responses: publishes.buffered(CONCURRENT_PUBLISHES).map(Into::into).collect().await,
            }
        }
        api::Request::History(request) => {
            let (commands, serving) = reader(&request.channel)?;
            let reading = history::read(&*commands, request, Encoding::Json);
            Outcome::History(unless_closed(serving, reading).await?)
        }
        api::Request::Presence(request) => {
            let (commands, serving) = reader(&request.channel)?;
            let listing = presence::list(&*commands, &request.channel);
            Outcome::Presence(unless_closed(serving, listing).await?)
        }
        api::Request::PresenceStats(request) => {
            let (commands, serving) = reader(&request.channel)?;
            let counting = presence::stats(&*commands, &request.channel);
            Outcome::PresenceStats(unless_closed(serving, counting).await?)
        }
        api::Request::HistoryRemove(request) => {
            let room = channel::room(&request.channel)?;
            Box::pin(nodes::trim(rooms, &room)).await?;
            Outcome::Done(Empty {})
        }
        api::Request::Order(order) => {
            Box::pin(nodes::order(edge, order)).await?;
            Outcome::Done(Empty {})
        }
    })
}

async fn publish(edge: &Edge, name: String, message: &Message) -> Result<Outcome, Error> {
    let room = channel::room(&name)?;
    let (commands, serving) = connect(edge, Identity::of_api_publisher(&room));
    let id = message.id_in(&room).unwrap_or_else(MessageId::generate);
    tokio::pin!(serving);
    let offset = unless_closed(&mut serving, message.publish(&*commands, &room, id)).await?;
    // The message is stored, so an error would cause a duplicate. An empty epoch matches any life.
    let epoch = unless_closed(serving, api::epoch(&*commands, &room)).await.unwrap_or_else(|error| {
        tracing::debug!(%room, %error, "a publish is answered without an epoch");
        String::new()
    });
    Ok(Outcome::Publish { offset, epoch })
}

/// A connection for one request, and the future that serves it until the node closes it.
pub(super) fn connect(
    edge: &Edge,
    identity: Identity,
) -> (Arc<Commands>, impl Future<Output = Error> + use<>) {
    let setup = Setup { principal: Principal::proved(identity), peer: None, scope: Scope::Multiplexed };
    let (connection, mut deliveries) = edge.clients.connect(setup);
    let (commands, requests) = Commands::new(connection.client().limits());
    let commands = Arc::new(commands);
    let waiting = commands.clone();
    let answering = async move {
        loop {
            match deliveries.wait().await {
                Delivery::Reply(id, reply, _) => {
                    if let Waiter::Caller(caller) = waiting.answered(id) {
                        // The caller lives as long as this future.
                        drop(caller.send(*reply));
                    }
                }
                Delivery::Push(_) => {}
                Delivery::Close(_, reason) => return Error::new(ErrorCode::Unavailable, reason),
            }
        }
    };
    (commands, async { tokio::join!(connection.serve(requests), answering).1 })
}

pub(super) async fn unless_closed<T>(
    serving: impl Future<Output = Error>,
    work: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    tokio::select! {
        biased;
        result = work => result,
        error = serving => Err(error),
    }
}
