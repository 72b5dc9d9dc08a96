//! Sessions: rooms that belong to one visitor. How one is placed, begins, is used and ends.
//!
//! A session is placed by drawing names until one hashes to the chosen node, because a forward would outlive the session. It has one
//! timer, which is set again if the visitor was active, so that an event costs no new timer.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use roomkeeper_auth::{Identity, SessionGrant, Subject, TokenRef};
use roomkeeper_cluster::NodeState;
use roomkeeper_host::Route;
use roomkeeper_identity::session_over;
use roomkeeper_owner::{LocalRoom, Rooms, publish_of};
use roomkeeper_protocol::{self as protocol, Error, ErrorCode, Publish, PublishOk};
use roomkeeper_relay::Failure;
use roomkeeper_room::RoomOptions;
use roomkeeper_sandbox::SessionPlace;
use roomkeeper_types::{AppName, MessageId, NodeId, RefusalCause, RoomName, ShardId, Timestamp, Via};
use serde::Deserialize;
use tokio::time::Instant;

use crate::executor::{Executor, SessionNode};

/// What an app answers to the event that ended its room's session. Same text in clients/app/src/library.js and crates/room/src/transfer/mod.rs.
const OVER: &[u8] = b"\"over\"";
/// Messages that a session keeps, and bytes of their data: anybody may begin one.
const MESSAGES_MAX: u64 = 1_000;
const BYTES_MAX: u64 = 256 << 10;

/// The sessions of all apps.
pub struct Sessions {
    rooms: Arc<Rooms>,
    executor: Arc<Executor>,
    /// Counts the sessions that were placed round-robin.
    turn: AtomicUsize,
}

impl Sessions {
    /// The sessions of this node's clients.
    #[must_use]
    pub fn new(rooms: Arc<Rooms>, executor: Arc<Executor>) -> Self {
        Self { rooms, executor, turn: AtomicUsize::new(0) }
    }

    /// Grants a new session whose first event is `event`. Its room's name hashes to the node that the app chooses. Without a `visitor`
    /// it has a user of its own. It is revoked together with the visitor's token.
    ///
    /// # Errors
    /// `not_found`: the app has no sessions; `unavailable`: it is not loaded yet; `rate_limited`: too many began at `address`.
    pub async fn grant(
        &self,
        app: &AppName,
        (visitor, address): (Option<Identity>, Option<std::net::IpAddr>),
        event: &Bytes,
    ) -> Result<SessionGrant, Error> {
        let session = self.executor.session(app).await?;
        self.rooms.limiter().begin_session(address, Instant::now())?;
        let shards = self.shards(app, session.place, event).await;
        let now = self.rooms.access().now();
        let expires = Timestamp(now.millis().saturating_add(session.lifetime_ms));
        let token = visitor.as_ref().and_then(Identity::token).cloned();
        let issued = token.as_ref().map_or(Some(now), |token| token.issued);
        let TokenRef { issuer, id, key, .. } = token.unwrap_or_default();
        // Longer ones cannot be revoked.
        let id = id.filter(|id| id.len() <= Subject::NAME_MAX);
        let renewable_until = visitor.as_ref().and_then(Identity::expires);
        let user = match visitor {
            Some(visitor) => visitor.user().clone(),
            None => name(format!("visitor-{:016x}", rand::random::<u64>()))?,
        };
        let room = self.draw_name(app, &shards)?;
        Ok(SessionGrant { room, user, expires, renewable_until, begins: true, issued, id, key, issuer })
    }

    /// An unguessable name that hashes to one of these shards, if there are any.
    fn draw_name(&self, app: &AppName, shards: &[ShardId]) -> Result<RoomName, Error> {
        loop {
            let room: RoomName = name(format!("{app}:{:032x}", rand::random::<u128>()))?;
            if shards.is_empty() || shards.contains(&self.rooms.host().hash_shard(&room)) {
                return Ok(room);
            }
        }
    }

    /// The shards of the node that is to own a new session. None: any will do.
    async fn shards(&self, app: &AppName, place: SessionPlace, event: &Bytes) -> Vec<ShardId> {
        let host = self.rooms.host().as_ref();
        let here = host.identity().node;
        let mut owned: BTreeMap<NodeId, Vec<ShardId>> = BTreeMap::new();
        for shard in host.shards().iter() {
            match host.route(shard) {
                Route::Owned(_) => owned.entry(here).or_default().push(shard),
                Route::Elsewhere(owner) => owned.entry(owner.node).or_default().push(shard),
                Route::Electing(_) => {}
            }
        }
        let node = match place {
            SessionPlace::Local => Some(here),
            SessionPlace::LeastLoaded => return host.least_loaded_shard().into_iter().collect(),
            SessionPlace::RoundRobin => {
                let nodes = self.nodes(&owned);
                let turn = self.turn.fetch_add(1, Ordering::Relaxed);
                nodes.get(turn % nodes.len().max(1)).map(|node| node.node)
            }
            SessionPlace::Function => {
                let nodes = self.nodes(&owned);
                let chosen = self.executor.choose_node(app, event, &nodes).await;
                chosen.filter(|node| owned.contains_key(node)).or(Some(here))
            }
        };
        node.and_then(|node| owned.remove(&node)).unwrap_or_default()
    }

    /// The nodes that own shards and are to keep them.
    fn nodes(&self, owned: &BTreeMap<NodeId, Vec<ShardId>>) -> Vec<SessionNode> {
        let map = self.rooms.host().map();
        let fit = map
            .nodes
            .into_iter()
            .filter(|node| owned.contains_key(&node.node) && node.alive && node.state == NodeState::Active);
        fit.map(|node| SessionNode {
            node: node.node,
            here: node.node == map.node,
            zone: node.zone,
            load: node.load.map(Into::into),
        })
        .collect()
    }

    /// Publishes an event in a session. If the grant `begins` the session, the event creates the room.
    ///
    /// # Errors
    /// As the command `publish`; `gone`: the session is over.
    pub async fn publish(
        &self,
        room: &LocalRoom,
        grant: &SessionGrant,
        publish: Publish,
        deadline: Instant,
    ) -> Result<PublishOk, Error> {
        let create = grant.begins.then(|| self.room_options(&grant.room));
        room.publish_creating(&grant.identity(), publish, create, deadline).await.map_err(
            |Failure { error, cause }| {
                let is_over = matches!(cause, Some(RefusalCause::SessionOver | RefusalCause::AppRemoved));
                if is_over || error.code == ErrorCode::NotFound { session_over() } else { error }
            },
        )
    }

    /// The executor adds the access that the app declares.
    fn room_options(&self, room: &RoomName) -> RoomOptions {
        let defaults = self.rooms.config().options_of_new(room, &protocol::RoomOptions::default());
        let least = |default: Option<u64>, most| Some(default.map_or(most, |default| default.min(most)));
        RoomOptions {
            retain_messages: least(defaults.retain_messages, MESSAGES_MAX),
            retain_bytes: least(defaults.retain_bytes, BYTES_MAX),
            ..defaults
        }
    }

    /// Ends the room's session, if the room exists: the app's `ended` runs, then the room is deleted.
    ///
    /// # Errors
    /// The outcome is unknown. It may be tried again: `ended` runs once.
    pub async fn end(&self, room: &LocalRoom, id: MessageId, deadline: Instant) -> Result<(), Failure> {
        let Some(info) = room.find(None).await? else { return Ok(()) };
        let event = Bytes::from_static(br#"{"type":"end","why":"closed"}"#);
        fire_timer(
            &self.executor,
            room,
            &Identity::of_app(&room.name, Via::Timer),
            publish_of([(id, event)], Some(info.life)),
            (deadline, true),
        )
        .await
    }
}

/// Publishes events that the room has told itself. An [`Ending`] has to come alone: if it ends a session, the room is deleted.
///
/// An owner that fails in between leaves the event due, and the next owner repeats both steps. The event's id is known by then, so it
/// changes nothing, and its answer still says that the session is over.
///
/// # Errors
/// The outcome is unknown, or the app refused the event.
pub(crate) async fn fire_timer(
    executor: &Executor,
    room: &LocalRoom,
    sender: &Identity,
    publish: Publish,
    (deadline, is_last_attempt): (Instant, bool),
) -> Result<(), Failure> {
    if executor.is_waiting(&room.owned, &room.name).await {
        // The log would refuse the event, at the cost of an entry each time.
        return Err(
            Error::new(ErrorCode::Unavailable, "the room's app was removed, and may come back").into()
        );
    }
    let life = publish.room.life;
    let ending = publish.messages.first().and_then(|message| Ending::of(message.data.bytes()));
    let is_gone = |error: &Error| matches!(error.code, ErrorCode::NotFound | ErrorCode::Recreated);
    match room.publish(sender, publish, deadline).await {
        Ok(ok) if ok.answers.first().is_some_and(|answer| **answer == *OVER) => {}
        Ok(_) => return Ok(()),
        // A room's timers end with it.
        Err(failure) if is_gone(&failure.error) => return Ok(()),
        Err(failure) if failure.error.code.is_retryable() || ending.is_none() => return Err(failure),
        // Only the app knows whether the time is up.
        Err(failure) if ending == Some(Ending::Expire) && failure.has_app_failed() && !is_last_attempt => {
            return Err(failure);
        }
        Err(failure) if !executor.is_session(&room.owned, &room.name).await => return Err(failure),
        // The session ends even if its app fails at that. The app's log has the reason.
        Err(_) => {}
    }
    match room.delete(life).await {
        Err(error) if is_gone(&error) => Ok(()),
        deleted => Ok(deleted?),
    }
}

/// An event that may end a session, if its room tells it itself.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Ending {
    /// The session ends if its time is up.
    Expire,
    /// It ends now.
    End,
}

impl Ending {
    /// `None`: it is another event.
    pub(crate) fn of(event: &[u8]) -> Option<Self> {
        #[derive(Deserialize)]
        struct Event<'a> {
            #[serde(rename = "type")]
            kind: &'a str,
        }
        match serde_json::from_slice::<Event<'_>>(event).ok()?.kind {
            "expire" => Some(Self::Expire),
            "end" => Some(Self::End),
            _ => None,
        }
    }
}

/// Parses a name that this node made.
fn name<T: std::str::FromStr<Err: std::fmt::Display>>(text: String) -> Result<T, Error> {
    text.parse().map_err(|error: T::Err| Error::new(ErrorCode::Internal, format!("{text}: {error}")))
}
