//! `POST /api/{method}`: Centrifugo's HTTP API.

use std::sync::Arc;

use axum::extract::{Path, Request, State};
use axum::response::Response;
use futures::{StreamExt, stream};
use http::header::AUTHORIZATION;
use http::{HeaderMap, StatusCode};
use roomkeeper_auth::{Identity, api_sender};
use roomkeeper_centrifuge::api::{self, Message, Outcome};
use roomkeeper_centrifuge::wire::{HistoryResult, PresenceStatsResult};
use roomkeeper_centrifuge::{Encoding, channel, history, presence};
use roomkeeper_identity::Principal;
use roomkeeper_protocol::{Error, ErrorCode};
use roomkeeper_rooms::{Delivery, Rooms, Scope, Setup};
use roomkeeper_types::{MessageId, Token};
use subtle::ConstantTimeEq;

use super::commands::{Commands, Waiter};
use super::config::Centrifuge;
use crate::http::credentials::{self, Caller};
use crate::http::request::body;
use crate::http::response::{Rejection, json, long_json};

pub(crate) const API_KEY_HEADER: &str = "x-api-key";
/// Publishes of one broadcast that are in flight.
const CONCURRENT_PUBLISHES: usize = 64;

pub(crate) async fn call(
    State(centrifuge): State<Arc<Centrifuge>>,
    Path(method): Path<String>,
    request: Request,
) -> Result<Response, Rejection> {
    let Centrifuge { edge, config, .. } = &*centrifuge;
    let (parts, unread) = request.into_parts();
    if !config.api_key.as_ref().is_some_and(|key| has_key(&parts.headers, key)) {
        let text = "expected the setting centrifuge.api_key in X-API-Key, or as `Authorization: apikey KEY`";
        return Err(Error::new(ErrorCode::Unauthorized, text).into());
    }
    credentials::authenticated(&parts, &Caller::Client, &api_sender())?;
    let body = body(edge, edge.rooms.limits(false).max_frame, unread).await?;
    let response: api::Response = match api::Request::decode(&method, &body) {
        Ok(request) => run(&edge.rooms, request).await.into(),
        Err(error) => api::Response::Error(error),
    };
    Ok(match response.may_be_long().then(|| edge.rooms.limiter.reply(&api_sender())) {
        None => json(StatusCode::OK, &response),
        Some(Ok(charge)) => long_json(charge, &response),
        Some(Err(exceeded)) => json(StatusCode::OK, &api::Response::Error(Error::from(exceeded).into())),
    })
}

fn has_key(headers: &HeaderMap, key: &Token) -> bool {
    let text = |name: &str| headers.get(name)?.to_str().ok();
    let authorization = text(AUTHORIZATION.as_str()).and_then(|value| value.split_once(' '));
    let authorization = authorization.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("apikey"));
    let given = text(API_KEY_HEADER).or(authorization.map(|(_, key)| key));
    given.is_some_and(|given| given.as_bytes().ct_eq(key.secret().as_bytes()).into())
}

async fn run(rooms: &Arc<Rooms>, request: api::Request) -> Result<Outcome, Error> {
    let reader = |name: &str| Ok::<_, Error>(connect(rooms, Identity::of_api_reader(&channel::room(name)?)));
    Ok(match request {
        api::Request::Publish(name, message) => publish(rooms, name, &message).await?,
        api::Request::Broadcast(names, message) => {
            let publishes = stream::iter(names).map(|name| publish(rooms, name, &message));
            Outcome::Broadcast {
                responses: publishes.buffered(CONCURRENT_PUBLISHES).map(Into::into).collect().await,
            }
        }
        api::Request::History(request) => {
            let (commands, serving) = reader(&request.channel)?;
            let reading = history::read(&*commands, request, Encoding::Json);
            let HistoryResult { publications, offset, epoch } = unless_closed(serving, reading).await?;
            Outcome::History { publications, offset, epoch }
        }
        api::Request::Presence(request) => {
            let (commands, serving) = reader(&request.channel)?;
            let listing = presence::list(&*commands, &request.channel);
            Outcome::Presence { presence: unless_closed(serving, listing).await?.presence }
        }
        api::Request::PresenceStats(request) => {
            let (commands, serving) = reader(&request.channel)?;
            let counting = presence::stats(&*commands, &request.channel);
            let PresenceStatsResult { num_clients, num_users } = unless_closed(serving, counting).await?;
            Outcome::PresenceStats { num_clients, num_users }
        }
    })
}

async fn publish(rooms: &Arc<Rooms>, name: String, message: &Message) -> Result<Outcome, Error> {
    let room = channel::room(&name)?;
    let (commands, serving) = connect(rooms, Identity::of_api_publisher(&room));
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
fn connect(rooms: &Arc<Rooms>, identity: Identity) -> (Arc<Commands>, impl Future<Output = Error> + use<>) {
    let setup = Setup { principal: Principal::proved(identity), peer: None, scope: Scope::Multiplexed };
    let (connection, mut deliveries) = rooms.connect(setup);
    let (commands, requests) = Commands::new(rooms.clone(), connection.client().limits());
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

async fn unless_closed<T>(
    serving: impl Future<Output = Error>,
    work: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    tokio::select! {
        biased;
        result = work => result,
        error = serving => Err(error),
    }
}
