//! Brings a plain HTTP request to its room's owner: this node, or another one to which the request is redirected or
//! relayed.

use std::future::Future;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::response::Response;
use bytes::Bytes;
use http::{StatusCode, request};
use roomkeeper_auth::Behalf;
use roomkeeper_protocol::Error;
use roomkeeper_types::RoomName;
use tokio::time::Instant;

use super::answer::{Failure, misdirected, redirect};
use super::redirect::{Ask, Place, Way, place, relay_path};
use super::request::{RoomRequest, body};
use crate::edge::Edge;
use crate::failure;
use crate::host::{Owner, Route, Tenure};
use crate::limits::Peer;
use crate::metrics::{RedirectKind, RelayKind, ServedBy};
use crate::relay::{Answer, Forwarded, Misdirected, RelayError};
use crate::room::LocalRoom;
use crate::route::{FAREWELL, route_after};

/// Longer than any owner takes: a publish waits for its outcome for up to a minute.
const OWNER_TIMEOUT: Duration = Duration::from_secs(70);

/// An owner that has not answered after so long is watched for signs of life.
const WATCH_AFTER: Duration = Duration::from_secs(1);

/// A request on its way to its room's owner.
pub(crate) struct Delivery {
    edge: Arc<Edge>,
    pub(crate) room: RoomName,
    ask: Ask,
    pub(crate) parts: request::Parts,
    pub(crate) body: Bytes,
    /// Until when an owner is waited for.
    deadline: Instant,
    /// The last ownership that did not answer the request.
    stale: Option<Tenure>,
    /// An owner whose answer was lost may have carried the request out.
    may_be_done: bool,
}

impl Delivery {
    /// Reads the request's body.
    ///
    /// # Errors
    /// `too_large`, `bad_request`.
    pub(crate) async fn new(edge: &Arc<Edge>, request: RoomRequest) -> Result<Self, Error> {
        let RoomRequest { room, ask, parts, body: unread, .. } = request;
        let body = body(edge, edge.limits(ask.relayed).max_frame, unread).await?;
        let deadline = Instant::now() + edge.config.hold;
        Ok(Self { edge: edge.clone(), room, ask, parts, body, deadline, stale: None, may_be_done: false })
    }

    /// The client's address, unless another node relays for it.
    pub(crate) fn address(&self) -> Option<IpAddr> {
        self.parts.extensions.get::<Peer>().filter(|_| !self.ask.relayed).map(|peer| peer.address.ip())
    }

    /// Puts the room on a shard with little load, unless the room has a shard already.
    ///
    /// # Errors
    /// `unavailable`: the owner of the name's hash shard did not answer.
    pub(crate) async fn place_room(&self) -> Result<(), Error> {
        // The node that relays the request has done so.
        if !self.ask.relayed {
            self.edge.whereabouts.place(&self.room, self.deadline).await?;
        }
        Ok(())
    }

    /// Lets the room's owner `act` on the request. Where the room moves meanwhile the next owner does, if `is_repeatable` or
    /// nothing was done. `act` is told whether an earlier owner may have carried the request out.
    ///
    /// # Errors
    /// The answer, if `act` failed or another node is the owner: a redirect, that node's own answer, `421`, `503`.
    pub(crate) async fn run<T, F>(
        mut self,
        is_repeatable: bool,
        act: impl Fn(LocalRoom, bool) -> F,
    ) -> Result<(LocalRoom, T), Failure>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let reads = self.parts.method.is_safe();
        loop {
            let room = self.find_owner(is_repeatable).await?;
            let done = match act(room.clone(), self.may_be_done).await {
                // This node may have been stopped since it read.
                Ok(_) if reads && !room.owned.is_current() => Err(failure::no_owner()),
                done => done,
            };
            match done {
                Err(error)
                    if Instant::now() < self.deadline && room.has_moved(&error, is_repeatable).await =>
                {
                    self.stale = Some(room.owned.tenure());
                    self.may_be_done |= !room.is_elsewhere();
                }
                done => return Ok((room, done?)),
            }
        }
    }

    /// Waits until this node owns the room, unless another one does.
    ///
    /// # Errors
    /// The answer: see [`Delivery::run`].
    async fn find_owner(&mut self, is_repeatable: bool) -> Result<LocalRoom, Failure> {
        let edge = self.edge.clone();
        let mut asked = ServedBy::Nobody;
        let answered = |asked: ServedBy, mut response: Response| {
            response.extensions_mut().insert(asked);
            Failure(response)
        };
        let unknown = || Failure::from(failure::no_owner()).0;
        loop {
            match place(&edge, &self.room, self.ask, self.stale, self.deadline).await {
                Place::Here(owned) => return Ok(LocalRoom::new(edge, owned, self.room.clone())),
                Place::Misdirected(route) => return Err(misdirected(edge.host.as_ref(), &route).into()),
                Place::Nowhere => return Err(answered(asked, unknown())),
                Place::There(owner, Way::Redirect | Way::Frame) => {
                    edge.metrics.redirected(RedirectKind::Http);
                    let hint = edge.owner_hint(&self.room, &Route::Elsewhere(owner));
                    return Err(redirect(&hint, &self.parts.uri, self.ask.hops, false).into());
                }
                Place::There(owner, Way::Proxy) => {
                    self.stale = Some(owner.tenure());
                    asked = ServedBy::Other(owner.node);
                    match self.relay(&owner).await {
                        // This owner's limit says nothing about what the one before did with the request.
                        Ok(Answer::Final(response))
                            if self.may_be_done && response.status() == StatusCode::TOO_MANY_REQUESTS =>
                        {
                            return Err(answered(asked, unknown()));
                        }
                        Ok(Answer::Final(response)) => return Err(answered(asked, response)),
                        Ok(Answer::Misdirected(body)) => {
                            Misdirected::learn(&edge.whereabouts, &self.room, &body);
                            // It may have lost the room, and the outcome, a moment ago.
                            self.may_be_done = true;
                        }
                        Err(RelayError::Unsent(_)) => {}
                        Err(RelayError::Unanswered(_)) if is_repeatable => self.may_be_done = true,
                        Err(RelayError::Unanswered(_)) => return Err(answered(asked, unknown())),
                    }
                }
            }
            if Instant::now() >= self.deadline {
                return Err(answered(asked, unknown()));
            }
        }
    }

    /// Relays the request to another owner. Gives that one up soon after the room has a newer owner.
    async fn relay(&self, owner: &Owner) -> Result<Answer, RelayError> {
        let edge = &self.edge;
        edge.metrics.relayed(RelayKind::Http);
        let forwarded = Forwarded {
            method: self.parts.method.clone(),
            path: relay_path(&self.parts.uri),
            headers: self.parts.headers.clone(),
            body: self.body.clone(),
            behalf: Behalf::Client,
        };
        let overtaken = async {
            route_after(edge.host.as_ref(), owner.shard, owner.epoch).await;
            tokio::time::sleep(FAREWELL).await;
        };
        let silent = async {
            tokio::time::sleep(WATCH_AFTER).await;
            edge.links.lost(owner).await;
        };
        let answer = tokio::select! {
            answer = edge.peers.send(owner, &forwarded, OWNER_TIMEOUT) => answer,
            () = overtaken => Err(RelayError::Unanswered("the room has another owner".to_owned())),
            () = silent => Err(RelayError::Unanswered("it gives no sign of life".to_owned())),
        };
        if let Err(error) = &answer {
            tracing::info!(node = owner.node.0, %error, "cannot relay");
        }
        answer
    }
}
