//! Distributes a client's commands over one pipeline for each room, so that a room without an owner holds up no other.

use std::collections::VecDeque;
use std::sync::Arc;

use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use roomkeeper_delivery::views::ViewId;
use roomkeeper_fair::{Actor, Sent};
use roomkeeper_host::IdleTimer;
use roomkeeper_host::metrics::Limit;
use roomkeeper_host::window::Window;
use roomkeeper_limits::Pause;
use roomkeeper_protocol::{Command, Error, ErrorCode, Heartbeat};
use roomkeeper_types::RoomName;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};
use tokio_util::task::TaskTracker;

use super::joins::Joined;
use super::machine::Machine;
use super::table::{LineTurn, PipelineHandle, Table, Work};
use super::upstream::RelayPool;
use super::{LAST_OUTCOMES, Pipeline};
use crate::client::{Client, Outgoing, Responder};
use crate::limits::CheckedPublishes;

/// The pipelines of a client.
pub(crate) struct Multiplexer {
    client: Arc<Client>,
    relays: Arc<RelayPool>,
    /// A pipeline may lock it too, so none runs under this lock.
    table: Arc<Mutex<Table>>,
    running: TaskTracker,
    /// Made for the first publish to a checked room.
    checked: Option<Box<CheckedPublishes>>,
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
        let mut table = self.table.lock();
        table.beginning.insert(view.clone(), ended);
        if let Some(pipeline) = table.pipelines.get_mut(&view.room) {
            pipeline.is_forbidden = false;
            // If the pipeline has stopped, the turn learns that.
            let sent = pipeline.send(Work::LetLineBegin(may_begin));
            drop(table);
            sent.into_iter().for_each(Sent::run);
        } else {
            let life = table.joins.get(&view.room).map(|joined| joined.delivered.life);
            may_begin.send(life).expect("the receiver is still here");
        }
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
            // A room socket has no other room that this could hold up, so its own units are enough.
            if self.client.room_socket.is_none() {
                let units = self.checked.get_or_insert_default().admit(room, responder.units(), now)?;
                responder.checked = Some(Box::new(units));
            }
            responder.leave_backlog();
        }
        Ok(())
    }

    fn dispatch(&mut self, room: RoomName, work: Work) {
        let mut table = self.table.lock();
        let work = match table.pipelines.get_mut(&room) {
            None => work,
            Some(pipeline) => match pipeline.send(work) {
                Ok(sent) => {
                    pipeline.is_forbidden = false;
                    drop(table);
                    return sent.run();
                }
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
        let pipeline = self.new_pipeline(room.clone(), joined);
        let sent = pipeline.send(work);
        table.pipelines.insert(room, pipeline);
        drop(table);
        sent.into_iter().for_each(Sent::run);
    }

    fn new_pipeline(&self, room: RoomName, joined: Option<Joined>) -> PipelineHandle {
        let pipeline = Pipeline {
            room,
            client: self.client.clone(),
            upstream: None,
            joined,
            resuming: None,
            machine: Machine::default(),
            window: Window::default(),
            outstanding: None,
            returned: VecDeque::new(),
            relays: self.relays.clone(),
            pause: Pause::default(),
            idle: IdleTimer::default(),
            shared: Arc::default(),
            table: Arc::downgrade(&self.table),
            _running: self.running.token(),
        };
        let shared = pipeline.shared.clone();
        let client = self.client.clone();
        let actor = Actor::new(pipeline, Box::new(move |run| spawn(&client, run)));
        PipelineHandle { actor, is_forbidden: false, shared }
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
        let mut sent = Vec::new();
        for (room, pipeline) in &mut table.pipelines {
            rooms.remove(room);
            if !pipeline.is_forbidden && !self.client.may_receive(room) {
                pipeline.is_forbidden = true;
                sent.extend(pipeline.send(Work::Forbidden));
            }
            if pipeline.shared.exemption.note_token(&self.client, room) {
                sent.extend(pipeline.send(Work::Recheck));
            }
        }
        drop(table);
        sent.into_iter().for_each(Sent::run);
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
        let mut sent = Vec::new();
        for (room, seen) in heartbeat.rooms {
            let Some(room) = room else { continue };
            if let Some(pipeline) = table.pipelines.get(&room) {
                if pipeline.shared.beat.lock().replace(Box::new(seen)).is_none() {
                    sent.extend(pipeline.send(Work::Beat));
                }
            } else if table.joins.contains_key(&room) {
                // The subscription has outlasted its pipeline. The heartbeat's units bound these entries.
                self.client.send(Outgoing::Beat(room, Box::new(seen)));
            }
        }
        drop(table);
        sent.into_iter().for_each(Sent::run);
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

/// Gives a waiting pipeline a task. If this node disconnects the client, queued commands are still served, for up to [`LAST_OUTCOMES`].
fn spawn(client: &Client, run: BoxFuture<'static, ()>) {
    let given_up = client.stop.clone().cancelled_owned().then(|()| sleep(LAST_OUTCOMES));
    client.rooms.spawn_for_user(client.user(), async move {
        tokio::select! {
            biased;
            () = run => {}
            () = given_up => {}
        }
    });
}
