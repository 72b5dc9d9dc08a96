//! Connects this node's lines in one shard to their stream.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::channel::mpsc::{self, UnboundedSender};
use futures::stream::BoxStream;
use parking_lot::Mutex;
use roomkeeper_delivery::summaries::schedule::{Due, Schedule};
use roomkeeper_delivery::summaries::wire::{self, Interest, Report, Request};
use roomkeeper_delivery::watches::Line;
use roomkeeper_host::{Owned, Owner};
use roomkeeper_owner::Rooms;
use roomkeeper_relay::link::SUMMARIES_PATH;
use roomkeeper_types::RoomName;
use tokio::sync::Notify;
use tokio::task::coop::consume_budget;
use tokio::time::Instant;

use super::lines::{Calls, LineId, Lines, NewLine};
use crate::following::{DOUBT_CHECK, Recency, ShardFollower, StreamEnd};

/// Most rooms that get a round while the lock is held.
const STEP_ROOMS: usize = 16;
/// No further room gets one after this many values, because each is in memory until it is passed to its client.
const STEP_VALUES: usize = 128;

/// This node's lines in one shard.
pub(crate) struct Follower {
    rooms: Arc<Rooms>,
    state: Mutex<State>,
    changed: Notify,
}

#[derive(Default)]
struct State {
    rooms: HashMap<RoomName, Box<Room>>,
    schedule: Schedule,
    added: u64,
}

#[derive(Default)]
struct Room {
    lines: Lines,
    /// What the owner was last told on the present stream.
    told: Option<Interest>,
}

/// Dropping it ends a line.
pub(crate) struct LineGuard {
    follower: Arc<Follower>,
    room: RoomName,
    id: LineId,
}

impl Line for LineGuard {
    fn recheck(&self) {
        self.follower.change(&self.room, |lines| lines.hurry(&self.id));
    }
}

impl Drop for LineGuard {
    fn drop(&mut self) {
        drop(self.follower.change(&self.room, |lines| lines.remove(&self.id)));
    }
}

/// One stream to the shard's owner.
struct Stream<'a> {
    /// Unbounded by type. Each line has at most one ask without an answer.
    requests: &'a UnboundedSender<Request>,
    reports: BoxStream<'a, Report>,
    /// `None`: this node is the owner.
    recency: Option<&'a Recency>,
}

impl ShardFollower for Follower {
    fn new(rooms: Arc<Rooms>) -> Self {
        Self { rooms, state: Mutex::default(), changed: Notify::new() }
    }

    async fn follow_own(self: &Arc<Self>, owned: Owned) -> StreamEnd {
        let (requests, outgoing) = mpsc::unbounded();
        let reports = self.rooms.report_own_summaries(owned, outgoing.boxed());
        self.serve(Stream { requests: &requests, reports, recency: None }).await
    }

    async fn follow_other(self: &Arc<Self>, owner: &Owner, due: Instant, hold: Duration) -> StreamEnd {
        let (requests, outgoing) = mpsc::unbounded();
        let opened =
            Recency::open(&self.rooms, owner, SUMMARIES_PATH, wire::encode(outgoing.boxed()), due).await;
        let Some((recency, frames)) = opened else { return StreamEnd::Unserved };
        let pong = Notify::new();
        let ping = || async {
            let is_sent = requests.unbounded_send(Request::ping(self.rooms.host().identity().node)).is_ok();
            if is_sent {
                pong.notified().await;
            }
            is_sent
        };
        let note_pong = |report: Report| {
            if report.is_pong() {
                pong.notify_one();
            }
            report
        };
        let reports = wire::decode(frames).map(note_pong).take_until(recency.confirm(ping)).boxed();
        let stream = Stream { requests: &requests, reports, recency: Some(&recency) };
        recency.unless_stalled(hold, self.serve(stream)).await
    }

    fn orphan(&self) {
        let calls = self.state.lock().orphan();
        calls.into_iter().for_each(|call| call());
    }

    fn is_unused(&self) -> bool {
        self.state.lock().rooms.values().all(|room| room.lines.interest().is_none())
    }

    fn close(&self) {
        let ended = std::mem::take(&mut *self.state.lock());
        // Answers the watches that have no value yet.
        drop(ended);
    }
}

impl Follower {
    pub(super) fn add(self: &Arc<Self>, line: NewLine) -> LineGuard {
        let state = &mut *self.state.lock();
        let room = line.view.room.clone();
        state.added += 1;
        let id = state.rooms.entry(room.clone()).or_default().lines.add(state.added, line);
        state.schedule.add(&room, Due::Now);
        self.changed.notify_one();
        LineGuard { follower: self.clone(), room, id }
    }

    /// Changes a room's lines, and gives the room a round.
    fn change<T>(&self, name: &RoomName, change: impl FnOnce(&mut Lines) -> T) -> Option<T> {
        let mut state = self.state.lock();
        let result = change(&mut state.rooms.get_mut(name)?.lines);
        state.schedule.add(name, Due::Now);
        self.changed.notify_one();
        Some(result)
    }

    /// Applies reports until they end. No line shows a value while the stream is not recent, because a redaction may be on its way.
    async fn serve(&self, mut stream: Stream<'_>) -> StreamEnd {
        self.state.lock().restart();
        let mut end = StreamEnd::Unserved;
        let mut is_recent = true;
        loop {
            let due = if is_recent {
                self.state.lock().schedule.due()
            } else {
                Due::At(Instant::now() + DOUBT_CHECK)
            };
            let report = tokio::select! {
                report = stream.reports.next() => match report {
                    Some(report) => Some(report),
                    None => return end,
                },
                () = self.changed.notified() => None,
                () = due.wait() => None,
            };
            is_recent = stream.recency.is_none_or(Recency::is_recent);
            let mut calls = Calls::new();
            if let Some(report) = report {
                end = StreamEnd::Served;
                if let Some(shard) = report.update.as_ref().and_then(|update| update.forward) {
                    self.rooms.router().learn_forward(&report.room, shard);
                }
                self.state.lock().apply(report, is_recent.then_some(&mut calls));
            }
            let requests =
                if is_recent { self.state.lock().step(Instant::now(), &mut calls) } else { Vec::new() };
            calls.into_iter().for_each(|call| call());
            if requests.into_iter().any(|request| stream.requests.unbounded_send(request).is_err()) {
                return end;
            }
            consume_budget().await;
        }
    }
}

impl State {
    /// A new stream begins.
    fn restart(&mut self) {
        for (name, room) in &mut self.rooms {
            room.told = None;
            room.lines.restart();
            self.schedule.add(name, Due::Now);
        }
    }

    /// The shard has had no owner for too long.
    fn orphan(&mut self) -> Calls {
        let mut calls = Calls::new();
        self.rooms.values_mut().for_each(|room| room.lines.orphan(&mut calls));
        self.rooms.retain(|_, room| room.lines.interest().is_some());
        // The next stream schedules all rooms.
        self.schedule = Schedule::default();
        calls
    }

    /// Without `calls`, the report may be outdated.
    fn apply(&mut self, Report { room: name, update, marks, answers }: Report, calls: Option<&mut Calls>) {
        let Some(room) = self.rooms.get_mut(&name) else { return };
        if let Some(update) = update {
            room.lines.update(update);
        }
        marks.into_iter().for_each(|mark| room.lines.mark(mark));
        match calls {
            Some(calls) => answers.into_iter().for_each(|answer| room.lines.answer(answer, calls)),
            None => answers.into_iter().for_each(|answer| room.lines.answer_late(answer)),
        }
        self.schedule.add(&name, Due::Now);
    }

    /// Gives a round to some of the rooms that are due.
    fn step(&mut self, now: Instant, calls: &mut Calls) -> Vec<Request> {
        let mut requests = Vec::new();
        for _ in 0..STEP_ROOMS {
            if calls.len() >= STEP_VALUES {
                break;
            }
            let Some(name) = self.schedule.pop(now) else { break };
            let Some(room) = self.rooms.get_mut(&name) else { continue };
            let asks = room.lines.round(now, calls);
            let interest = room.lines.interest();
            let told = std::mem::replace(&mut room.told, interest);
            match interest {
                Some(_) => self.schedule.add(&name, room.lines.due()),
                None => drop(self.rooms.remove(&name)),
            }
            if told != interest || !asks.is_empty() {
                requests.push(Request { room: name, interest, asks });
            }
        }
        requests
    }
}
