//! An HTTP request as a call: the room's owner serves it, or the client is redirected there, or the request is relayed as it is.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::response::Response;
use bytes::Bytes;
use http::{StatusCode, request};
use parking_lot::Mutex;
use roomkeeper_auth::Behalf;
use roomkeeper_host::metrics::{RelayKind, ServedBy};
use roomkeeper_host::{Deadline, Owner, Route, errors};
use roomkeeper_owner::{Attempt, Call, CallError, LocalRoom};
use roomkeeper_protocol::Error;
use roomkeeper_relay::{CLIENT_HEADER, Failure, Forwarded, Relayed, TIMEOUT_HEADER};
use roomkeeper_telemetry::Trace;
use roomkeeper_types::{RoomName, UserId};
use tokio::time::Instant;

use super::credentials;
use super::redirect::{Ask, Way, relay_path, way_to};
use super::request::{RoomRequest, body};
use super::response::{Rejection, failed, misdirected, passed_on, redirect, refused};
use crate::edge::Edge;
use crate::metrics::RedirectKind;

/// A request for a room, with its whole body.
pub(crate) struct HttpCall {
    edge: Arc<Edge>,
    pub(crate) room: RoomName,
    ask: Ask,
    pub(crate) parts: request::Parts,
    pub(crate) body: Bytes,
    pub(crate) deadline: Deadline,
    user: Option<UserId>,
    is_read: bool,
}

impl HttpCall {
    /// Reads the request's body.
    ///
    /// # Errors
    /// `too_large`, `bad_request`.
    pub(crate) async fn new(edge: &Arc<Edge>, request: RoomRequest) -> Result<Self, Error> {
        let RoomRequest { room, ask, parts, body: unread, .. } = request;
        let body = body(edge, edge.rooms.limits(ask.relayed).max_frame, unread).await?;
        let deadline = Deadline::of_command(&edge.rooms.config(), Instant::now());
        let is_read = parts.method.is_safe();
        Ok(Self { edge: edge.clone(), room, ask, parts, body, deadline, user: None, is_read })
    }

    /// Lets a read wait for admission in this user's name.
    pub(crate) fn for_user(self, user: &UserId) -> Self {
        Self { user: Some(user.clone()), ..self }
    }

    /// Marks a `POST` that only reads.
    pub(crate) fn reading(self) -> Self {
        Self { is_read: true, ..self }
    }

    /// Gives the call the deadline of a publish. A relayed one gets no more time than the relaying node has left.
    pub(crate) fn limit_as_publish(&mut self, timeout_ms: Option<u64>) {
        let now = Instant::now();
        self.deadline = Deadline::of_publish(&self.edge.rooms.config(), now, timeout_ms);
        let left = self.parts.headers.get(TIMEOUT_HEADER).filter(|_| self.ask.relayed);
        let left = left.and_then(|ms| ms.to_str().ok()?.parse().ok()).map(Duration::from_millis);
        if let Some(end) = left.and_then(|left| now.checked_add(left)) {
            self.deadline = self.deadline.capped(end);
        }
    }

    /// The client's address, also if another node relays for it.
    pub(crate) fn address(&self) -> Option<IpAddr> {
        if !self.ask.relayed {
            return credentials::address(&self.parts);
        }
        self.parts.headers.get(CLIENT_HEADER)?.to_str().ok()?.parse().ok()
    }

    /// Counts the request's messages against its user's rate, unless a relaying node has done so.
    ///
    /// # Errors
    /// `rate_limited`.
    pub(crate) fn charge_sender(&self, user: &UserId, messages: usize) -> Result<(), Error> {
        if self.ask.relayed { Ok(()) } else { self.edge.rooms.charge_request(user, messages) }
    }

    /// Puts the room on a shard with little load, unless the room has a shard already.
    ///
    /// # Errors
    /// `unavailable`: the owner of the name's hash shard did not answer.
    pub(crate) async fn place_room(&self) -> Result<(), Error> {
        // The node that relays the request has done so.
        if !self.ask.relayed {
            self.edge.rooms.router().place(&self.room, self.deadline.owner).await?;
        }
        Ok(())
    }

    /// Runs `local` if this node owns the room, as [`Rooms::call`](roomkeeper_owner::Rooms::call) does.
    ///
    /// # Errors
    /// The response, if `local` failed or another node is the owner: a redirect, that node's own response, `421`, `503`.
    pub(crate) async fn run<T, E, F>(
        &self,
        is_repeatable: bool,
        local: impl Fn(LocalRoom, Attempt) -> F,
    ) -> Result<(LocalRoom, T), Rejection>
    where
        E: Into<Failure>,
        F: Future<Output = Result<T, E>>,
    {
        let served_by = &Mutex::new(ServedBy::Nobody);
        let trace = self.parts.extensions.get::<Trace>().cloned().unwrap_or_default();
        trace.set("roomkeeper.room", &self.room);
        let local = |room: LocalRoom, attempt| {
            let room = room.traced(trace.clone());
            *served_by.lock() = ServedBy::Here;
            let running = local(room.clone(), attempt);
            async move { Ok::<_, E>(Ok((room, running.await?))) }
        };
        let remote = |owner: Owner, attempt| async move {
            *served_by.lock() = ServedBy::Other(owner.node);
            self.serve_elsewhere(owner, attempt).await.map(Err)
        };
        let (is_relayed, is_read) = (self.ask.relayed, self.is_read);
        let call = Call {
            is_relayed,
            is_repeatable,
            is_read,
            user: self.user.as_ref(),
            ..Call::new(&self.room, self.deadline)
        };
        let mut response = match self.edge.rooms.call(call, local, remote).await {
            Ok(Ok(output)) => return Ok(output),
            Ok(Err(response)) => response,
            Err(CallError::Failed(failure)) => failed(&failure, is_relayed),
            Err(CallError::Misdirected(route)) => {
                return Err(misdirected(self.edge.rooms.host().as_ref(), &route).into());
            }
        };
        response.extensions_mut().insert(*served_by.lock());
        Err(response.into())
    }

    async fn serve_elsewhere(&self, owner: Owner, attempt: Attempt) -> Relayed<Response> {
        let rooms = &self.edge.rooms;
        if way_to(rooms, &owner, self.ask) != Way::Proxy {
            self.edge.metrics.redirected(RedirectKind::Http);
            let hint = rooms.owner_hint(&self.room, &Route::Elsewhere(owner));
            return Ok(redirect(&hint, &self.parts.uri, self.ask.hops, false));
        }
        rooms.metrics().relayed(RelayKind::Http);
        let mut headers = self.parts.headers.clone();
        // The owner trusts this header, so the client's own must not reach it.
        headers.remove(CLIENT_HEADER);
        if let Some(address) = self.address().and_then(|address| address.to_string().parse().ok()) {
            headers.insert(CLIENT_HEADER, address);
        }
        let forwarded = Forwarded {
            method: self.parts.method.clone(),
            path: relay_path(&self.parts.uri),
            headers,
            body: self.body.clone(),
            behalf: Behalf::Client,
        };
        let response = rooms.peers().send(&owner, &forwarded, self.deadline.reply).await?;
        // This owner's limit says nothing about what the one before did with the request.
        let is_unknown = attempt.may_be_done && response.status() == StatusCode::TOO_MANY_REQUESTS;
        Ok(if is_unknown { refused(&errors::no_owner()) } else { passed_on(response) })
    }
}
