//! Keeps this node's lines in one shard current, whichever node owns the shard. One task does so, over one stream at a time.

use std::collections::HashMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::channel::mpsc::{self, UnboundedSender};
use futures::stream::BoxStream;
use parking_lot::Mutex;
use roomkeeper_relay::link::SUMMARIES_PATH;
use roomkeeper_types::{RoomName, ShardId};
use tokio::sync::Notify;
use tokio::task::coop::consume_budget;
use tokio::time::{Instant, sleep};

use super::lines::{Calls, LineId, Lines, NewLine};
use super::reporter::Reporters;
use super::schedule::{Due, Schedule};
use super::wire::{self, Interest, Report, Request};
use crate::host::Route;
use crate::mirrors::Node;
use crate::router::next_route;

/// How often the task checks whether it still has lines.
const UNUSED_CHECK: Duration = Duration::from_secs(10);
/// Pause after an attempt that brought no report.
const RETRY: Duration = Duration::from_millis(20);
/// Most rooms that get a round while the lock is held.
const STEP_ROOMS: usize = 16;
/// No further room gets one after this many values, because each is in memory until it is passed to its client.
const STEP_VALUES: usize = 128;

/// This node's lines in one shard.
pub(super) struct Follower {
    node: Node,
    /// For a shard that this node owns.
    reporters: Arc<Reporters>,
    shard: ShardId,
    state: Mutex<State>,
    changed: Notify,
}

#[derive(Default)]
struct State {
    rooms: HashMap<RoomName, Box<Room>>,
    schedule: Schedule,
    added: u64,
    /// How long lines wait for an owner.
    hold: Duration,
    /// The task has ended, or is about to.
    is_over: bool,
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

impl LineGuard {
    /// The client has a new token, which may show it more or less.
    pub(crate) fn recheck(&self) {
        self.follower.change(&self.room, |lines| lines.hurry(&self.id));
    }
}

impl Drop for LineGuard {
    fn drop(&mut self) {
        drop(self.follower.change(&self.room, |lines| lines.remove(&self.id)));
    }
}

/// One stream to the shard's owner.
struct Stream {
    /// Unbounded by type. Each line has at most one ask without an answer.
    requests: UnboundedSender<Request>,
    reports: BoxStream<'static, Report>,
}

impl Follower {
    pub(super) fn start(node: Node, reporters: Arc<Reporters>, shard: ShardId, hold: Duration) -> Arc<Self> {
        let state = Mutex::new(State { hold, ..State::default() });
        let follower = Arc::new(Self { node, reporters, shard, state, changed: Notify::new() });
        follower.node.tasks.spawn(follower.clone().run());
        follower
    }

    /// Adds a line, or returns it if the task has ended.
    pub(super) fn add(self: &Arc<Self>, line: NewLine, hold: Duration) -> Result<LineGuard, Box<NewLine>> {
        let state = &mut *self.state.lock();
        if state.is_over {
            return Err(Box::new(line));
        }
        let room = line.view.room.clone();
        state.hold = hold;
        state.added += 1;
        let id = state.rooms.entry(room.clone()).or_default().lines.add(state.added, line);
        state.schedule.add(&room, Due::Now);
        self.changed.notify_one();
        Ok(LineGuard { follower: self.clone(), room, id })
    }

    /// Changes a room's lines, and gives the room a round.
    fn change<T>(&self, name: &RoomName, change: impl FnOnce(&mut Lines) -> T) -> Option<T> {
        let mut state = self.state.lock();
        let result = change(&mut state.rooms.get_mut(name)?.lines);
        state.schedule.add(name, Due::Now);
        self.changed.notify_one();
        Some(result)
    }

    async fn run(self: Arc<Self>) {
        tokio::select! {
            never = self.follow() => match never {},
            () = self.unused() => {}
            () = self.node.stop.cancelled() => {}
        }
        let ended = std::mem::replace(&mut *self.state.lock(), State { is_over: true, ..State::default() });
        // Answers the watches that have no value yet.
        drop(ended);
    }

    async fn unused(&self) {
        loop {
            sleep(UNUSED_CHECK).await;
            let mut state = self.state.lock();
            state.is_over = state.rooms.values().all(|room| room.lines.interest().is_none());
            if state.is_over {
                return;
            }
        }
    }

    fn owner_due(&self) -> Instant {
        Instant::now() + self.state.lock().hold
    }

    /// Opens a stream to each owner in turn.
    async fn follow(&self) -> Infallible {
        let mut stale = None;
        let mut owner_due = self.owner_due();
        loop {
            let route = next_route(self.node.host.as_ref(), self.shard, stale, owner_due).await;
            stale = Some(route.tenure().epoch);
            // An owner of an earlier release has no such stream. The pipelines relay the watches to it.
            let is_released = matches!(route, Route::Elsewhere(_)) && !self.node.host.has_format_5();
            if !is_released && self.follow_owner(route).await {
                owner_due = self.owner_due();
                continue;
            }
            if is_released || Instant::now() >= owner_due {
                let calls = self.state.lock().orphan();
                calls.into_iter().for_each(|call| call());
                owner_due = self.owner_due();
            }
            sleep(RETRY).await;
        }
    }

    /// Runs until the stream to this owner ends. Returns whether the owner has sent a report.
    async fn follow_owner(&self, route: Route) -> bool {
        let (requests, outgoing) = mpsc::unbounded();
        let reports = match route {
            Route::Electing(_) => return false,
            Route::Owned(owned) => self.reporters.serve(owned, outgoing.boxed()),
            Route::Elsewhere(owner) => {
                let opening = self.node.open_stream(&owner, SUMMARIES_PATH, wire::encode(outgoing.boxed()));
                let Some(frames) = opening.await else { return false };
                wire::decode(frames)
            }
        };
        self.serve(Stream { requests, reports }).await
    }

    async fn serve(&self, mut stream: Stream) -> bool {
        self.state.lock().restart();
        let mut has_reported = false;
        loop {
            let due = self.state.lock().schedule.due();
            let report = tokio::select! {
                report = stream.reports.next() => match report {
                    Some(report) => Some(report),
                    None => return has_reported,
                },
                () = self.changed.notified() => None,
                () = due.wait() => None,
            };
            let mut calls = Calls::new();
            if let Some(report) = report {
                has_reported = true;
                if let Some(shard) = report.update.as_ref().and_then(|update| update.forward) {
                    self.node.router.learn_forward(&report.room, shard);
                }
                self.state.lock().apply(report, &mut calls);
            }
            let requests = self.state.lock().step(Instant::now(), &mut calls);
            calls.into_iter().for_each(|call| call());
            if requests.into_iter().any(|request| stream.requests.unbounded_send(request).is_err()) {
                return has_reported;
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

    fn apply(&mut self, Report { room: name, update, answers }: Report, calls: &mut Calls) {
        let Some(room) = self.rooms.get_mut(&name) else { return };
        if let Some(update) = update {
            room.lines.update(update);
        }
        answers.into_iter().for_each(|answer| room.lines.answer(answer, calls));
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
