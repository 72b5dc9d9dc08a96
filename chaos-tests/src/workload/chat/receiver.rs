//! The webhook's receiver. It has regular outages, and refuses each new room for a while.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use parking_lot::Mutex;
use roomkeeper_types::{MessageId, Offset, RoomName};
use serde::Deserialize;
use tokio::time::{Instant, sleep};

use super::http::{Connection, Server};
use crate::check::counts::WEBHOOK_REFUSALS;
use crate::history::chat::ChatEvent;
use crate::history::{Event, Recorder};

/// Each period begins with an outage. A new room's first requests are refused for as long.
const PERIOD: Duration = Duration::from_secs(15);
const OUTAGE: Duration = Duration::from_secs(3);
/// How long the backlog may take in the end. The refusals above cause retry delays of up to 16 s.
const DRAIN_LIMIT: Duration = Duration::from_secs(40);
const POLL: Duration = Duration::from_millis(50);

/// What was acked and what was accepted, by room.
#[derive(Debug, Clone, Default)]
pub(super) struct Backlog(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    rooms: HashMap<RoomName, Progress>,
    /// Whether the refusals have ended.
    is_draining: bool,
}

#[derive(Debug, Default)]
struct Progress {
    acked: Offset,
    accepted: Offset,
    first_request: Option<Instant>,
}

impl Backlog {
    /// Ends the receiver's refusals.
    pub(super) fn accept_all(&self) {
        self.0.lock().is_draining = true;
    }

    pub(super) fn expect(&self, room: &RoomName, offset: Offset) {
        let mut state = self.0.lock();
        let progress = state.rooms.entry(room.clone()).or_default();
        progress.acked = progress.acked.max(offset);
    }

    /// Returns whether the batch is accepted.
    fn offer(&self, recorder: &Recorder, Batch { room, items }: Batch) -> bool {
        let mut state = self.0.lock();
        let is_draining = state.is_draining;
        let progress = state.rooms.entry(room.clone()).or_default();
        let is_new = progress.first_request.get_or_insert_with(Instant::now).elapsed() < OUTAGE;
        let is_down = u128::from(recorder.now().0) % PERIOD.as_micros() < OUTAGE.as_micros();
        if (is_new || is_down) && !is_draining {
            recorder.count(WEBHOOK_REFUSALS, 1);
            return false;
        }
        progress.accepted = items.iter().map(|item| item.offset).fold(progress.accepted, Offset::max);
        let what = ChatEvent::Posted(items.iter().map(|item| (item.offset, item.id)).collect());
        recorder.record(Event::Chat { room, what });
        true
    }

    fn is_empty(&self) -> bool {
        self.0.lock().rooms.values().all(|room| room.accepted >= room.acked)
    }
}

#[derive(Deserialize)]
struct Body {
    data: Batch,
}

#[derive(Deserialize)]
struct Batch {
    room: RoomName,
    items: Vec<Posted>,
}

#[derive(Deserialize)]
struct Posted {
    offset: Offset,
    id: MessageId,
}

/// Listens until it is dropped.
#[derive(Debug)]
pub(super) struct Receiver {
    backlog: Backlog,
    server: Server,
}

impl Receiver {
    pub(super) async fn start(host: IpAddr, recorder: Recorder) -> Result<Self> {
        let backlog = Backlog::default();
        let shared = backlog.clone();
        let server =
            Server::start(host, move |connection| answer(connection, shared.clone(), recorder.clone()));
        Ok(Self { backlog, server: server.await? })
    }

    pub(super) fn url(&self) -> &str {
        &self.server.url
    }

    pub(super) fn backlog(&self) -> Backlog {
        self.backlog.clone()
    }

    /// Accepts everything from now on, and waits for the backlog. I35 reports what is still missing then.
    pub(super) async fn finish(self) -> Result<()> {
        self.backlog.accept_all();
        let end = Instant::now() + DRAIN_LIMIT;
        while !self.backlog.is_empty() && Instant::now() < end {
            sleep(POLL).await;
        }
        self.server.finish().context("the webhook's receiver failed")
    }
}

async fn answer(mut connection: Connection, backlog: Backlog, recorder: Recorder) -> Result<()> {
    while let Some(request) = connection.request().await? {
        let is_accepted = backlog.offer(&recorder, serde_json::from_slice::<Body>(&request.body)?.data);
        if !connection.respond(if is_accepted { 200 } else { 503 }, "").await {
            break;
        }
    }
    Ok(())
}
