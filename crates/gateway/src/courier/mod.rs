//! Brings what apps have told, and what operators did, to the rooms that it is for.
//!
//! What a room's app tells stands in the rows of the room's shard until it is delivered. The shard's owner finds it there when it is
//! due, publishes it in the room that it is for, and sweeps it. An owner that fails in between leaves it to the next one, which
//! publishes it again: its id never changes, so the room takes it once.
//!
//! An event that its room refuses is dropped. One that the room's app fails at waits for a better version, for up to
//! `removed_app_grace`, and later events of the same sender wait behind it, unless they are the room's own timers
//! (docs/decisions/0041-a-failure-is-no-refusal.md).
//!
//! `dispatch` decides when to deliver, and this file how.

mod backoff;
mod dispatch;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::stream::{FuturesUnordered, StreamExt, iter};
use http::{HeaderMap, Method, StatusCode};
use http_body_util::{BodyExt, Limited};
use roomkeeper_auth::{Action, Behalf, Identity};
use roomkeeper_protocol::{Command, Error, ErrorCode, Publish, decode_error_json, encode_command_json};
use roomkeeper_room::row::TellRow;
use roomkeeper_room::{Command as Entry, Due};
use roomkeeper_sabotage::{self as sabotage, Bug};
use roomkeeper_types::{MessageId, RoomName, Timestamp, Via};
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::app::has_app_failed;
use crate::edge::Edge;
use crate::failure;
use crate::host::{Completion, Owned, Owner, Route};
use crate::identity::{forbidden, node_identity};
use crate::metrics::TellOutcome;
use crate::relay::{Answer, Forwarded, Misdirected};
use crate::room::{Ending, LocalRoom, publish_of};
use backoff::{Backoff, Lane, Obstacle};

/// Pause before what could not be delivered is tried again. While nothing can be, each is twice as long.
const RETRY: Duration = Duration::from_millis(250);
/// No such pause is longer.
const RETRY_MAX: Duration = Duration::from_secs(4);
/// Rooms of one app that a shard tells something at the same time.
const AT_ONCE: usize = 64;
/// Events that a room is told with one publish.
const TOGETHER_MAX: usize = 64;
/// Dues of one sweep.
const SWEEP_MAX: usize = 256;
/// How long a room's owner is waited for. Other rooms of its app wait meanwhile.
const PATIENCE: Duration = Duration::from_millis(500);
/// Longest error of another node.
const ERROR_BYTES: usize = 64 << 10;

/// Delivers for as long as the node runs.
pub(crate) async fn run(edge: &Arc<Edge>) {
    edge.apps.first_deployed().await;
    let shards: FuturesUnordered<_> =
        edge.host.shards().iter().map(|shard| dispatch::serve(edge, shard)).collect();
    shards.for_each(|()| async {}).await;
}

/// Zero if `later` is earlier.
fn between(earlier: Timestamp, later: Timestamp) -> Duration {
    Duration::from_millis(later.millis().saturating_sub(earlier.millis()))
}

/// Whether an event has to wait at that time, behind one that could not be delivered.
fn waits(backoff: &Backoff, tell: &TellRow, at: Instant) -> bool {
    backoff.is_paused(&tell.to, None, at) || backoff.is_paused(&tell.to, Some(Lane::of(tell)), at)
}

/// Delivers the events that do not have to wait, to several rooms at once. Returns what is done.
async fn deliver_page(
    edge: &Arc<Edge>,
    page: Vec<(Due, TellRow)>,
    (now, started): (Timestamp, Instant),
    backoff: &mut Backoff,
) -> Vec<Due> {
    // A room is told one thing after the other, in the order in which they became due.
    let mut rooms: BTreeMap<RoomName, Vec<(Due, TellRow)>> = BTreeMap::new();
    for (due, tell) in page.into_iter().filter(|(_, tell)| !waits(backoff, tell, started)) {
        rooms.entry(tell.to.clone()).or_default().push((due, tell));
    }
    let telling = iter(rooms).map(async |(room, tells)| (room, deliver_all(edge, tells, now).await));
    let mut all = Vec::new();
    for (room, (done, obstacles)) in telling.buffer_unordered(AT_ONCE).collect::<Vec<_>>().await {
        for obstacle in obstacles {
            backoff.pause(room.clone(), obstacle, Instant::now());
        }
        all.extend(done);
    }
    all
}

/// Tells one room these. Returns what is done, and why the rest is not.
///
/// What comes from the same room goes with one publish, as each publish waits for a commit. If the room refuses one of them, or
/// knows some already, each goes alone. So does an event that may end a session: its own outcome decides that.
async fn deliver_all(
    edge: &Arc<Edge>,
    tells: Vec<(Due, TellRow)>,
    now: Timestamp,
) -> (Vec<Due>, Vec<Obstacle>) {
    let (mut done, mut obstacles) = (Vec::with_capacity(tells.len()), Vec::new());
    let goes_alone = |tell: &TellRow| tell.via() == Via::Timer && Ending::of(&tell.event).is_some();
    let is_together = |(due, tell): &(Due, TellRow), (next, other): &(Due, TellRow)| {
        (due.life, &tell.from) == (next.life, &other.from) && !goes_alone(tell) && !goes_alone(other)
    };
    let together = tells.chunk_by(is_together).flat_map(|tells| tells.chunks(TOGETHER_MAX));
    let mut waiting: VecDeque<&[(Due, TellRow)]> = together.collect();
    while let Some(some @ [(due, tell), ..]) = waiting.pop_front() {
        let overdue = between(due.time, now);
        let left = edge.config.removed_app_grace.saturating_sub(overdue);
        match deliver(edge, some, left.is_zero()).await {
            Ok(()) => {
                edge.apps.metrics.tells.of(TellOutcome::Delivered).inc_by(some.len() as u64);
            }
            Err(error) if may_be_told_later(&error) || owner_lacks_app(edge, &tell.to, &error, left) => {
                tracing::debug!(from = %tell.from, to = %tell.to, %error, "a room is told later");
                obstacles.push(Obstacle::Unavailable { has_progressed: !done.is_empty() });
                break;
            }
            Err(_) if some.len() > 1 => {
                some.chunks(1).rev().for_each(|one| waiting.push_front(one));
                continue;
            }
            Err(error) if has_app_failed(&error) && !left.is_zero() => {
                edge.apps.postponed(tell, &error, left);
                let lane = Lane::of(tell);
                waiting.retain(|later| later.iter().all(|(_, later)| Lane::of(later) != lane));
                obstacles.push(Obstacle::AppFailed { lane, overdue, left });
                continue;
            }
            Err(error) => edge.apps.undelivered(tell, &error),
        }
        done.extend(some.iter().map(|(due, _)| due.clone()));
    }
    (done, obstacles)
}

/// Whether the room's owner will create it once it has heard of the app that was just deployed, within the time that is `left`.
fn owner_lacks_app(edge: &Edge, room: &RoomName, error: &Error, left: Duration) -> bool {
    error.code == ErrorCode::NotFound
        && edge.config.auto_create
        && edge.apps.named_by(room).is_some()
        && !left.is_zero()
}

/// Whether the room itself did not refuse the event. Apps and nodes have no token, so `unauthorized` means that the room's owner does
/// not believe this node.
fn may_be_told_later(error: &Error) -> bool {
    error.code.is_retryable() || error.code == ErrorCode::Unauthorized
}

/// Publishes events of one room in the room that they are for: all or none.
///
/// # Errors
/// As the command `publish`.
async fn deliver(edge: &Arc<Edge>, tells: &[(Due, TellRow)], is_last_attempt: bool) -> Result<(), Error> {
    let Some((due, tell)) = tells.first() else { return Ok(()) };
    let identity = Identity::of_app(&tell.from, tell.via());
    // What a room told itself is for the life that told it.
    let life = (tell.via() == Via::Timer).then_some(due.life);
    let event = |(_, tell): &(Due, TellRow)| {
        let id = if sabotage::is(Bug::ToldTwice) { MessageId(rand::random()) } else { tell.id };
        (id, tell.event.clone())
    };
    let publish = publish_of(tells.iter().map(event), life);
    if tell.via() != Via::Timer {
        return self::publish(edge, &tell.to, identity, publish).await;
    }
    match edge.whereabouts.route(&tell.to, false, None, Instant::now() + PATIENCE).await {
        Route::Owned(owned) => {
            LocalRoom::new(edge.clone(), owned, tell.to.clone()).wake(publish, is_last_attempt).await
        }
        // The room's next owner finds it there.
        Route::Elsewhere(_) | Route::Electing(_) => Err(failure::no_owner()),
    }
}

/// Publishes in a room in the name of somebody for whom this node vouches.
///
/// # Errors
/// As the command `publish`.
async fn publish(edge: &Arc<Edge>, to: &RoomName, identity: Identity, publish: Publish) -> Result<(), Error> {
    if !identity.allows(Action::Publish, to) {
        return Err(forbidden(to));
    }
    match edge.whereabouts.route(to, false, None, Instant::now() + PATIENCE).await {
        Route::Owned(owned) => {
            LocalRoom::new(edge.clone(), owned, to.clone()).publish(&identity, publish).await.map(drop)
        }
        Route::Elsewhere(owner) => {
            let (path, body) = (
                format!("/v1/rooms/{}/messages", to.in_path()),
                encode_command_json(&Command::Publish(publish)),
            );
            send(edge, &owner, (path, to), identity, body).await
        }
        Route::Electing(_) => Err(failure::no_owner()),
    }
}

/// Publishes what operators did in the cluster's own room, for as long as the node runs.
pub(crate) async fn record_acts(edge: &Arc<Edge>) {
    let (room, node) = (RoomName::audit(), edge.host.identity().node);
    loop {
        let mut next = edge.audit.next((node, edge.access.now()));
        next.truncate(edge.config.limits.max_batch as usize);
        if next.is_empty() {
            edge.audit.more().await;
            continue;
        }
        let (records, mut pause) = (publish_of(next.iter().cloned(), None), RETRY);
        // The same ones again: together with others, those that are stored already would be refused.
        while let Err(error) = publish(edge, &room, node_identity(node), records.clone()).await {
            if !may_be_told_later(&error) {
                tracing::error!(%error, "what operators did is only in this node's log");
                break;
            }
            tracing::debug!(%error, "what operators did is recorded later");
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(RETRY_MAX);
        }
        edge.audit.done(next.len());
    }
}

/// Has another node publish.
async fn send(
    edge: &Edge,
    owner: &Owner,
    (path, room): (String, &RoomName),
    identity: Identity,
    body: Bytes,
) -> Result<(), Error> {
    let unanswered = |why: &dyn std::fmt::Display| Error::new(ErrorCode::Unavailable, why.to_string());
    let headers = HeaderMap::new();
    let request = Forwarded { method: Method::POST, path, headers, body, behalf: Behalf::Of(identity) };
    let answer = edge.peers.send(owner, &request, edge.config.command_timeout).await;
    match answer.map_err(|error| unanswered(&error))? {
        Answer::Misdirected(body) => {
            Misdirected::learn(&edge.whereabouts, room, &body);
            Err(failure::no_owner())
        }
        Answer::Final(response) if response.status() == StatusCode::OK => Ok(()),
        Answer::Final(response) => {
            let body = Limited::new(response.into_body(), ERROR_BYTES).collect().await;
            let body = body.map_err(|error| unanswered(&error))?.to_bytes();
            Err(decode_error_json(&body).unwrap_or_else(|error| unanswered(&error)))
        }
    }
}

/// Has the log forget what is delivered. `false`: it is still there, or may be.
async fn sweep(owned: &Owned, done: &[Due]) -> bool {
    for dues in done.chunks(SWEEP_MAX) {
        let (swept, outcome) = oneshot::channel();
        owned
            .submit(Entry::Sweep(dues.to_vec()), Completion::new(move |outcome| drop(swept.send(outcome))))
            .await;
        if !matches!(outcome.await, Ok(Ok(_))) {
            return false;
        }
    }
    true
}
