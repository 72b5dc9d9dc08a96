//! The webhook's receiver. It has regular outages, and refuses each new room for a while.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use parking_lot::Mutex;
use roomkeeper_types::{MessageId, Offset, RoomName};
use serde::Deserialize;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::check::counts::WEBHOOK_REFUSALS;
use crate::history::chat::ChatEvent;
use crate::history::{Event, Recorder};

/// Each period begins with an outage. A new room's first requests are refused for as long.
const PERIOD: Duration = Duration::from_secs(15);
const OUTAGE: Duration = Duration::from_secs(3);
/// How long the backlog may take in the end. The refusals above cause retry delays of up to 16 s.
const DRAIN_LIMIT: Duration = Duration::from_secs(40);
const POLL: Duration = Duration::from_millis(50);
const BODY_BYTES_MAX: usize = 1 << 20;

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
    url: String,
    backlog: Backlog,
    server: JoinSet<Result<()>>,
}

impl Receiver {
    pub(super) async fn start(host: IpAddr, recorder: Recorder) -> Result<Self> {
        let listener =
            TcpListener::bind((host, 0)).await.with_context(|| format!("cannot listen on {host}"))?;
        let url = format!("http://{}/", listener.local_addr()?);
        let (backlog, mut server) = (Backlog::default(), JoinSet::new());
        server.spawn(serve(listener, backlog.clone(), recorder));
        Ok(Self { url, backlog, server })
    }

    pub(super) fn url(&self) -> &str {
        &self.url
    }

    pub(super) fn backlog(&self) -> Backlog {
        self.backlog.clone()
    }

    /// Accepts everything from now on, and waits for the backlog. I35 reports what is still missing then.
    pub(super) async fn finish(mut self) -> Result<()> {
        self.backlog.0.lock().is_draining = true;
        let end = Instant::now() + DRAIN_LIMIT;
        while !self.backlog.is_empty() && Instant::now() < end {
            sleep(POLL).await;
        }
        self.server.try_join_next().transpose()?.transpose().context("the webhook's receiver failed")?;
        Ok(())
    }
}

/// Ends only with an error.
async fn serve(listener: TcpListener, backlog: Backlog, recorder: Recorder) -> Result<()> {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => {
                connections.spawn(answer(accepted?.0, backlog.clone(), recorder.clone()));
            }
            Some(ended) = connections.join_next() => ended??,
        }
    }
}

/// A broken connection is no error, because nodes are killed. A malformed request is.
async fn answer(socket: TcpStream, backlog: Backlog, recorder: Recorder) -> Result<()> {
    let (mut socket, mut line, mut length) = (BufReader::new(socket), String::new(), 0);
    while socket.read_line(&mut line).await.is_ok() && line.ends_with('\n') {
        if let Some(value) = line.to_ascii_lowercase().strip_prefix("content-length:") {
            length = value.trim().parse()?;
            ensure!(length <= BODY_BYTES_MAX, "a request has {length} bytes");
        } else if line == "\r\n" {
            let mut body = vec![0; length];
            let Ok(_) = socket.read_exact(&mut body).await else { break };
            let is_accepted = backlog.offer(&recorder, serde_json::from_slice::<Body>(&body)?.data);
            let status = if is_accepted { "200 OK" } else { "503 Service Unavailable" };
            let response = format!("HTTP/1.1 {status}\r\ncontent-length: 0\r\n\r\n");
            let Ok(()) = socket.write_all(response.as_bytes()).await else { break };
        }
        line.clear();
    }
    Ok(())
}
