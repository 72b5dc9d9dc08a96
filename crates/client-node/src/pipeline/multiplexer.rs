//! Distributes a client's commands over one pipeline for each room. Each pipeline is a task, so a room without an owner holds up no other.

use std::pin::pin;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::channel::mpsc::{self, UnboundedReceiver};
use futures::{Stream, StreamExt};
use parking_lot::Mutex;
use roomkeeper_delivery::views::ViewId;
use roomkeeper_host::metrics::Limit;
use roomkeeper_protocol::{Command, Error, ErrorCode, Heartbeat, Seen};
use roomkeeper_types::RoomName;
use tokio::sync::oneshot;
use tokio::task::coop::cooperative;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::task::TaskTracker;

use super::admit::Urgent;
use super::table::{LineTurn, PipelineHandle, Table, Work};
use super::upstream::RelayPool;
use super::{LAST_OUTCOMES, Pipeline};
use crate::client::{Client, Outgoing, Responder};
use crate::limits::CheckedPublishes;

/// A pipeline that nothing depends on ends after this long without a command. A backend may publish to any number of rooms.
const IDLE_MAX: Duration = Duration::from_secs(3);

/// The pipelines of a client that uses many rooms.
pub(crate) struct Multiplexer {
    client: Arc<Client>,
    relays: Arc<RelayPool>,
    table: Arc<Mutex<Table>>,
    running: TaskTracker,
    /// Made for the first publish to a checked room.
    checked: Option<Box<CheckedPublishes>>,
}

/// What a pipeline's task shares with its multiplexer.
struct Shared {
    /// See [`PipelineHandle::beat`].
    beat: Arc<Mutex<Option<Box<Seen>>>>,
    /// Weak, so that the queues close with the multiplexer.
    table: Weak<Mutex<Table>>,
}

impl Multiplexer {
    /// A multiplexer without pipelines. They start with their first command.
    pub(crate) fn new(client: Arc<Client>) -> Self {
        let relays = RelayPool::new(client.clone());
        Self { client, relays, table: Arc::default(), running: TaskTracker::new(), checked: None }
    }

    /// Hands a command to its room's pipeline.
    pub(crate) fn send(&mut self, room: RoomName, command: Command, mut responder: Responder) {
        if matches!(command, Command::Publish(_))
            && let Err(error) = self.admit_checked(&room, &mut responder)
        {
            return responder.answer(Err(error));
        }
        if let Command::Watch(watch) | Command::Unwatch(watch) = &command {
            self.await_line(&ViewId::new(&room, watch));
        }
        self.dispatch(room, Work::Command(Box::new((command, responder))));
    }

    /// Puts a line that begins without a pipeline behind the room's earlier commands.
    pub(crate) fn take_turn(&mut self, view: Arc<ViewId>) -> LineTurn {
        self.await_line(&view);
        let (may_begin, joined_life) = oneshot::channel();
        let (running, ended) = oneshot::channel();
        let table = &mut *self.table.lock();
        if let Some(pipeline) = table.pipelines.get_mut(&view.room) {
            pipeline.is_forbidden = false;
            // If the pipeline has stopped, the turn learns that.
            drop(pipeline.send(Work::LetLineBegin(may_begin)));
        } else {
            let life = table.joins.get(&view.room).map(|joined| joined.delivered.life);
            may_begin.send(life).expect("the receiver is still here");
        }
        table.beginning.insert(view.clone(), ended);
        LineTurn { view, joined_life, running: Some(running), table: Arc::downgrade(&self.table) }
    }

    /// Makes the room's later commands wait, if this line has yet to get its first value.
    fn await_line(&mut self, view: &ViewId) {
        let ended = self.table.lock().beginning.remove(view);
        if let Some(ended) = ended {
            self.dispatch(view.room.clone(), Work::AwaitLine(ended));
        }
    }

    /// Counts a publish to a checked room. That precedes the pipeline's queue, because a pipeline may itself wait for a check.
    fn admit_checked(&mut self, room: &RoomName, responder: &mut Responder) -> Result<(), Error> {
        let now = responder.taken();
        let is_paused = self.checked.as_ref().is_some_and(|checked| checked.is_paused(room, now));
        if is_paused || self.client.rooms.checks().covers(room) {
            let units = self.checked.get_or_insert_default().admit(room, responder.units(), now)?;
            responder.leave_backlog();
            responder.checked = Some(Box::new(units));
        }
        Ok(())
    }

    fn dispatch(&mut self, room: RoomName, work: Work) {
        let mut table = self.table.lock();
        let work = match table.pipelines.get_mut(&room) {
            None => work,
            Some(pipeline) => match pipeline.send(work) {
                Ok(()) => return pipeline.is_forbidden = false,
                Err(work) => work,
            },
        };
        table.pipelines.remove(&room);
        let joined = table.joins.remove(&room);
        let others = table.pipelines.len() + table.joins.len();
        let is_full = joined.is_none() && others >= self.client.rooms.config().max_rooms_per_socket;
        let work = match work {
            Work::Command(refused) if is_full => {
                drop(table);
                self.client.rooms.metrics().limited(Limit::SocketRooms);
                let text = "too many rooms on one socket: leave some first";
                return refused.1.answer(Err(Error::new(ErrorCode::RateLimited, text)));
            }
            work => work,
        };
        let (sender, receiver) = mpsc::unbounded();
        let pipeline = Pipeline {
            joined,
            ..Pipeline::with_relays(self.client.clone(), room.clone(), self.relays.clone())
        };
        let handle = PipelineHandle {
            work: sender,
            beat: Arc::default(),
            is_forbidden: false,
            exemption: pipeline.exemption.clone(),
            urgent: pipeline.urgent.clone(),
        };
        let shared = Shared { beat: handle.beat.clone(), table: Arc::downgrade(&self.table) };
        // Cannot fail: the receiver is still here.
        drop(handle.send(work));
        table.pipelines.insert(room, handle);
        drop(table);
        let running = self.running.track_future(run_pipeline(Box::new(pipeline), receiver, shared));
        self.client.rooms.spawn_for_client(running);
    }

    /// Tells the pipelines of rooms whose messages the client may not have any more. Once after each command is enough,
    /// as only commands subscribe.
    pub(crate) fn forbid(&mut self) {
        // First, because a line that has left this list is among the watches.
        let beginning: Vec<_> = self.table.lock().beginning.keys().cloned().collect();
        let mut rooms = self.client.watches.recheck_lines();
        for view in beginning {
            if !self.client.may_receive(&view.room) {
                self.await_line(&view);
                rooms.insert(view.room.clone());
            }
        }
        let mut table = self.table.lock();
        rooms.extend(table.joins.keys().cloned());
        for (room, pipeline) in &mut table.pipelines {
            rooms.remove(room);
            if !pipeline.is_forbidden && !self.client.may_receive(room) {
                pipeline.is_forbidden = true;
                drop(pipeline.send(Work::Forbidden));
            }
            if pipeline.exemption.note_token(&self.client, room) {
                drop(pipeline.send(Work::Recheck));
            }
        }
        drop(table);
        // These lines and subscriptions have no pipeline.
        for room in rooms {
            if !self.client.may_receive(&room) {
                self.dispatch(room, Work::Forbidden);
            }
        }
    }

    /// Passes a heartbeat on to the rooms' pipelines. A busy pipeline gets only the newest.
    pub(crate) fn beat(&self, heartbeat: Heartbeat) {
        let table = self.table.lock();
        for (room, seen) in heartbeat.rooms {
            let Some(room) = room else { continue };
            if let Some(pipeline) = table.pipelines.get(&room) {
                if pipeline.beat.lock().replace(Box::new(seen)).is_none() {
                    drop(pipeline.send(Work::Beat));
                }
            } else if table.joins.contains_key(&room) {
                // The subscription has outlasted its pipeline. The heartbeat's units bound these entries.
                self.client.send(Outgoing::Beat(room, Box::new(seen)));
            }
        }
    }

    /// Waits briefly for the outcomes of the commands in flight, and then closes the client.
    pub(crate) async fn finish(self) {
        let until = Instant::now() + LAST_OUTCOMES;
        self.table.lock().pipelines.clear();
        self.running.close();
        self.running.wait().await;
        // Other owners may still have to answer.
        self.client.close(until).await;
    }
}

/// Runs a pipeline until its client is gone, or it is idle. If this node disconnects the client, queued commands are still
/// served, for up to [`LAST_OUTCOMES`].
async fn run_pipeline(mut pipeline: Box<Pipeline>, mut work: UnboundedReceiver<Work>, shared: Shared) {
    let stop = pipeline.client.stop.clone();
    {
        let serving = serve_pipeline(&mut pipeline, &mut work, &shared);
        tokio::pin!(serving);
        tokio::select! {
            () = &mut serving => {}
            () = stop.cancelled() => drop(Box::pin(timeout(LAST_OUTCOMES, serving)).await),
        }
    }
    if stop.is_cancelled() {
        pipeline.window.give_up();
    }
}

/// Serves a pipeline until its queue is closed and empty.
async fn serve_pipeline(pipeline: &mut Pipeline, work: &mut UnboundedReceiver<Work>, shared: &Shared) {
    // Postponing a timer takes no lock, unlike starting one.
    let mut idle = pin!(sleep(IDLE_MAX));
    loop {
        let may_end = !pipeline.receives_from_upstream();
        if may_end {
            idle.as_mut().reset(Instant::now() + IDLE_MAX);
        }
        // Unbiased: a busy client must not hold up the timeout of an earlier publish.
        tokio::select! {
            next = cooperative(work.next()) => match next {
                Some(Work::Command(next)) => {
                    if Urgent::includes(&next.0) {
                        pipeline.urgent.remove();
                    }
                    let leaves = matches!(next.0, Command::Leave(_) | Command::Unwatch(_));
                    let handling = pipeline.handle(next.0, next.1);
                    handling.await;
                    if leaves && pipeline.joined.is_none() && end_if_idle(pipeline, work, shared) {
                        return;
                    }
                }
                Some(Work::Beat) => {
                    let seen = shared.beat.lock().take().expect("it was stored before this entry");
                    pipeline.beat(*seen).await;
                }
                Some(Work::Forbidden) => pipeline.forbid(),
                Some(Work::LetLineBegin(line)) => {
                    // Boxed, because an idle pipeline's task is as large as its largest future.
                    Box::pin(pipeline.finish_earlier_commands()).await;
                    // The line's connection may have stopped.
                    line.send(pipeline.life()).ok();
                }
                Some(Work::AwaitLine(ended)) => drop(ended.await),
                // `watch` returns it next.
                Some(Work::Recheck) => {}
                None => break,
            },
            event = pipeline.watch() => {
                pipeline.react(event).await;
            }
            () = &mut idle, if may_end => {
                if !pipeline.is_limited() && end_if_idle(pipeline, work, shared) {
                    return;
                }
            }
        }
    }
    if pipeline.client.stop.is_cancelled() {
        Box::pin(pipeline.settle()).await;
    }
}

/// Takes the pipeline out of its multiplexer if nothing is lost by that. Returns whether it did.
fn end_if_idle(pipeline: &mut Pipeline, work: &UnboundedReceiver<Work>, shared: &Shared) -> bool {
    // Without a multiplexer, the queue is closed.
    let Some(table) = shared.table.upgrade() else { return false };
    let mut table = table.lock();
    let (queued, _) = work.size_hint();
    let ends = queued == 0 && pipeline.is_unused() && !pipeline.awaits_reply();
    if ends {
        table.end_pipeline(&pipeline.room, pipeline.joined.take());
        pipeline.release();
    }
    ends
}
