//! Members: sessions that stay in their rooms as the protocol prescribes, and count what they receive.

use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::OptionFuture;
use parking_lot::Mutex;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

use super::redial::{Redial, join_pause};
use crate::wire::json::unparsed_socket;
use crate::wire::{Closed, Connection, Endpoint, Event};

const REPORT_EVERY: Duration = Duration::from_millis(50);
/// The members of a process first connect this far apart, for each of their rooms.
const START_SPACING: Duration = Duration::from_millis(1);

/// Who joins which of the rooms `r0`, `r1` and so on.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Plan {
    pub(super) nodes: Vec<SocketAddr>,
    pub(super) members: Range<usize>,
    pub(super) rooms: usize,
    pub(super) rooms_each: usize,
    pub(super) has_presence: bool,
}

/// Totals of members.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct Counts {
    /// Subscriptions that are live now.
    pub(super) joined: usize,
    pub(super) messages: usize,
    pub(super) signals: usize,
    /// Connections that have ended.
    pub(super) disconnects: usize,
    /// Dials after the first of each member.
    pub(super) reconnects: usize,
}

/// Runs members, and prints their counts as lines of JSON. Fails if one misses a message, or gets one twice.
pub(crate) async fn run_members(plan: Plan) -> Result<()> {
    let plan = Arc::new(plan);
    let counts = Arc::<Mutex<Counts>>::default();
    let mut members = JoinSet::new();
    for number in plan.members.clone() {
        let room = |k| Room {
            name: format!("r{}", (number * 7 + k * 31) % plan.rooms),
            next: 1,
            refusals: 0,
            state: State::Asked,
        };
        let rooms = (0..plan.rooms_each).map(room).collect();
        members.spawn(Member { number, rooms, plan: plan.clone(), counts: counts.clone() }.run());
    }
    loop {
        tokio::select! {
            () = sleep(REPORT_EVERY) => {
                let line = json!(*counts.lock());
                println!("{line}");
            }
            Some(ended) = members.join_next() => ended??,
        }
    }
}

struct Member {
    number: usize,
    /// A join's id is its room's index plus one.
    rooms: Vec<Room>,
    plan: Arc<Plan>,
    counts: Arc<Mutex<Counts>>,
}

struct Room {
    name: String,
    next: u64,
    /// Refused joins in a row.
    refusals: u32,
    state: State,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Due(Instant),
    Asked,
    Joined,
}

#[derive(Deserialize)]
struct Frame {
    id: Option<usize>,
    error: Option<Body>,
    moved: Option<Body>,
    messages: Option<Body>,
    signal: Option<IgnoredAny>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Body {
    room: String,
    retry_after_ms: u64,
    items: Vec<Item>,
}

#[derive(Deserialize)]
struct Item {
    offset: u64,
}

impl Member {
    async fn run(mut self) -> Result<!> {
        sleep(START_SPACING * u32::try_from((self.number - self.plan.members.start) * self.rooms.len())?)
            .await;
        let mut redial = Redial::new(self.number % self.plan.nodes.len(), self.plan.nodes.len());
        loop {
            let pause = match Connection::open(session(self.plan.nodes[redial.node()], self.number)).await {
                Ok(connection) => {
                    let opened = Instant::now();
                    let close_code = self.serve(connection).await?;
                    self.counts.lock().disconnects += 1;
                    redial.lost(opened.elapsed(), close_code)
                }
                // A node may be dead or full.
                Err(_) => redial.failed(),
            };
            (0..self.rooms.len()).for_each(|index| self.set(index, State::Asked));
            self.counts.lock().reconnects += 1;
            sleep(pause).await;
        }
    }

    /// Returns when the connection has ended, with the close code if there was one.
    async fn serve(&mut self, mut connection: Connection) -> Result<Option<u16>> {
        (0..self.rooms.len()).for_each(|index| self.set(index, State::Due(Instant::now())));
        loop {
            let next_join = self.send_joins(&mut connection);
            let frames = match exchange(&mut connection, next_join).await {
                Ok(frames) => frames,
                Err(error) => return Ok(error.downcast_ref::<Closed>().map(|closed| closed.code)),
            };
            frames.into_iter().try_for_each(|frame| self.receive(frame?))?;
        }
    }

    /// Sends the joins that are due, and returns when the next one is.
    fn send_joins(&mut self, connection: &mut Connection) -> Option<Instant> {
        let mut later = Vec::new();
        for (index, room) in self.rooms.iter_mut().enumerate() {
            match room.state {
                State::Due(at) if at <= Instant::now() => {
                    let join = json!({"room": room.name, "from": {"offset": room.next}, "presence": self.plan.has_presence});
                    connection.send(json!({"id": index + 1, "join": join}).to_string().as_bytes());
                    room.state = State::Asked;
                }
                State::Due(at) => later.push(at),
                State::Asked | State::Joined => {}
            }
        }
        later.into_iter().min()
    }

    fn receive(&mut self, frame: Frame) -> Result<()> {
        let after = |body: &Body| Instant::now() + Duration::from_millis(body.retry_after_ms);
        match frame {
            Frame { id: Some(id @ 1..), error: Some(error), .. } => {
                let room = &mut self.rooms[id - 1];
                let due =
                    Instant::now() + join_pause(Duration::from_millis(error.retry_after_ms), room.refusals);
                room.refusals += 1;
                self.set(id - 1, State::Due(due));
            }
            Frame { id: Some(id @ 1..), .. } => {
                self.rooms[id - 1].refusals = 0;
                self.set(id - 1, State::Joined);
            }
            Frame { moved: Some(moved), .. } => self.set(self.index_of(&moved)?, State::Due(after(&moved))),
            Frame { messages: Some(messages), .. } => {
                let index = self.index_of(&messages)?;
                let room = &mut self.rooms[index];
                for Item { offset } in &messages.items {
                    ensure!(
                        *offset == room.next,
                        "{}: got offset {offset} instead of {}",
                        room.name,
                        room.next
                    );
                    room.next += 1;
                }
                self.counts.lock().messages += messages.items.len();
            }
            Frame { signal, .. } => self.counts.lock().signals += usize::from(signal.is_some()),
        }
        Ok(())
    }

    fn index_of(&self, push: &Body) -> Result<usize> {
        self.rooms.iter().position(|room| room.name == push.room).context("a push is of another room")
    }

    fn set(&mut self, index: usize, state: State) {
        let before = std::mem::replace(&mut self.rooms[index].state, state);
        let mut counts = self.counts.lock();
        counts.joined += usize::from(state == State::Joined);
        counts.joined -= usize::from(before == State::Joined);
    }
}

/// Writes, and waits for frames.
async fn exchange(
    connection: &mut Connection,
    until: Option<Instant>,
) -> Result<Vec<serde_json::Result<Frame>>> {
    connection.flush().await?;
    tokio::select! {
        read = connection.read() => read?,
        Some(()) = OptionFuture::from(until.map(sleep_until)) => {}
    }
    let mut frames = Vec::new();
    connection.parse(&mut |event| {
        if let Event::Reply(frame) = event {
            frames.push(serde_json::from_slice(frame));
        }
        Ok(())
    })?;
    Ok(frames)
}

/// A user's socket, which reports every frame as a reply.
pub(super) fn session(address: SocketAddr, user: usize) -> Endpoint {
    let hello = json!({"id": 1, "hello": {"user": format!("user{user}")}});
    unparsed_socket(address, vec![hello.to_string().into()])
}
