//! Distributes a client's commands over one pipeline for each room. Each pipeline is a task, so a room without an owner holds up no other.

use std::collections::HashMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::channel::mpsc::{self, TrySendError, UnboundedReceiver, UnboundedSender};
use futures::{Stream, StreamExt};
use parking_lot::Mutex;
use roomkeeper_owner::metrics::Limit;
use roomkeeper_protocol::{Command, Error, ErrorCode, Heartbeat, Seen};
use roomkeeper_types::RoomName;
use tokio::task::coop::cooperative;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::task::TaskTracker;

use super::admit::Urgent;
use super::exemption::Exemption;
use super::joins::Joined;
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
    rooms: HashMap<RoomName, PipelineHandle>,
    /// The size of `rooms` at which the handles of ended pipelines are removed.
    prune_at: usize,
    running: TaskTracker,
    /// Made for the first publish to a checked room.
    checked: Option<Box<CheckedPublishes>>,
}

/// The sending side of a pipeline's queue.
struct PipelineHandle {
    /// Unbounded by type; the client's units bound the commands in all pipelines together.
    work: UnboundedSender<Work>,
    shared: Arc<Shared>,
    /// Whether the pipeline was last told that its client may not have the room's messages.
    is_forbidden: bool,
    exemption: Arc<Exemption>,
    urgent: Arc<Urgent>,
}

/// What a pipeline shares with its handle.
#[derive(Default)]
struct Shared {
    /// The heartbeat that is waiting. A newer one replaces it, because a compact client does not repeat what it has reported.
    beat: Mutex<Option<Box<Seen>>>,
    /// Held to send a command and to close the queue, so that an ending pipeline never gets a command that its successor could overtake.
    /// An ended pipeline leaves the client's join here.
    gate: Mutex<Option<Joined>>,
}

impl PipelineHandle {
    /// Whether the pipeline runs, or the client has joined its room.
    fn is_in_use(&self) -> bool {
        // In this order, because the pipeline stores the join before it closes its queue.
        !self.work.is_closed() || self.shared.gate.lock().is_some()
    }

    /// Returns the command if the pipeline has ended.
    fn send(&self, command: Work) -> Result<(), Work> {
        let _gate = self.shared.gate.lock();
        if command.is_urgent() {
            self.urgent.add();
        }
        self.work.unbounded_send(command).map_err(TrySendError::into_inner)
    }
}

/// An entry of a pipeline's queue. Boxed, because even an empty queue has room for one. Tokio's has room for 32.
enum Work {
    Command(Box<(Command, Responder)>),
    /// A heartbeat is waiting.
    Beat,
    /// The client may not have the room's messages any more.
    Forbidden,
    /// Wakes the pipeline, whose client may need a grant from now on.
    Recheck,
}

impl Work {
    fn is_urgent(&self) -> bool {
        matches!(self, Self::Command(next) if Urgent::includes(&next.0))
    }
}

impl Multiplexer {
    /// A multiplexer without pipelines. They start with their first command.
    pub(crate) fn new(client: Arc<Client>) -> Self {
        let relays = RelayPool::new(client.clone());
        Self {
            client,
            relays,
            rooms: HashMap::new(),
            prune_at: 0,
            running: TaskTracker::new(),
            checked: None,
        }
    }

    /// Hands a command to its room's pipeline.
    pub(crate) fn send(&mut self, room: RoomName, command: Command, mut responder: Responder) {
        if matches!(command, Command::Publish(_))
            && let Err(error) = self.admit_checked(&room, &mut responder)
        {
            return responder.answer(Err(error));
        }
        self.dispatch(room, Work::Command(Box::new((command, responder))));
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
        let work = match self.rooms.get_mut(&room) {
            None => work,
            Some(pipeline) => match pipeline.send(work) {
                Ok(()) => return pipeline.is_forbidden = false,
                Err(work) => work,
            },
        };
        let joined = self.rooms.remove(&room).and_then(|ended| ended.shared.gate.lock().take());
        let is_full = matches!(work, Work::Command(_))
            && joined.is_none()
            && self.rooms.len() >= self.client.rooms.config().max_rooms_per_socket;
        if is_full || self.rooms.len() >= self.prune_at {
            self.rooms.retain(|_, pipeline| pipeline.is_in_use());
            self.prune_at = 2 * self.rooms.len();
        }
        if is_full && self.rooms.len() >= self.client.rooms.config().max_rooms_per_socket {
            self.client.rooms.metrics().limited(Limit::SocketRooms);
            let text = "too many rooms on one socket: leave some first";
            if let Work::Command(work) = work {
                let (_, responder) = *work;
                responder.answer(Err(Error::new(ErrorCode::RateLimited, text)));
            }
            return;
        }
        let (sender, receiver) = mpsc::unbounded();
        let pipeline = Pipeline {
            joined,
            ..Pipeline::with_relays(self.client.clone(), room.clone(), self.relays.clone())
        };
        let (shared, exemption) = (Arc::<Shared>::default(), pipeline.exemption.clone());
        let urgent = pipeline.urgent.clone();
        let handle =
            PipelineHandle { work: sender, shared: shared.clone(), is_forbidden: false, exemption, urgent };
        // Cannot fail: the receiver is still here.
        drop(handle.send(work));
        let running = self.running.track_future(run_pipeline(Box::new(pipeline), receiver, shared));
        self.client.rooms.spawn_for_client(running);
        self.rooms.insert(room, handle);
    }

    /// Tells the pipelines of rooms whose messages the client may not have any more. Once after each command is enough,
    /// as only commands subscribe.
    pub(crate) fn forbid(&mut self) {
        let mut ended = self.client.watches.recheck_lines();
        for (room, pipeline) in &mut self.rooms {
            if !pipeline.is_forbidden && !self.client.may_receive(room) {
                pipeline.is_forbidden = true;
                match pipeline.send(Work::Forbidden) {
                    Ok(()) => ended.remove(room),
                    Err(_) => ended.insert(room.clone()),
                };
            }
            if pipeline.exemption.note_token(&self.client, room) {
                drop(pipeline.work.unbounded_send(Work::Recheck));
            }
        }
        // A line or a subscription may have outlasted its pipeline.
        for room in ended {
            if !self.client.may_receive(&room) {
                self.dispatch(room, Work::Forbidden);
            }
        }
    }

    /// Passes a heartbeat on to the rooms' pipelines. A busy pipeline gets only the newest.
    pub(crate) fn beat(&self, heartbeat: Heartbeat) {
        for (room, seen) in heartbeat.rooms {
            // A room without a handle is not joined: nothing can be missing.
            let Some((room, pipeline)) = room.and_then(|room| self.rooms.get_key_value(&room)) else {
                continue;
            };
            if pipeline.shared.beat.lock().replace(Box::new(seen)).is_some() {
                continue;
            }
            if pipeline.send(Work::Beat).is_err()
                && let Some(seen) = pipeline.shared.beat.lock().take()
            {
                // The subscription has outlasted its pipeline. The heartbeat's units bound these entries.
                self.client.send(Outgoing::Beat(room.clone(), seen));
            }
        }
    }

    /// Waits briefly for the outcomes of the commands in flight, and then closes the client.
    pub(crate) async fn finish(mut self) {
        let until = Instant::now() + LAST_OUTCOMES;
        self.rooms.clear();
        self.running.close();
        self.running.wait().await;
        // Other owners may still have to answer.
        self.client.close(until).await;
    }
}

/// Runs a pipeline until its client is gone, or it is idle. If this node disconnects the client, queued commands are still
/// served, for up to [`LAST_OUTCOMES`].
async fn run_pipeline(mut pipeline: Box<Pipeline>, mut work: UnboundedReceiver<Work>, shared: Arc<Shared>) {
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

/// Closes the queue if nothing is lost by that. Returns whether it did.
fn end_if_idle(pipeline: &mut Pipeline, work: &mut UnboundedReceiver<Work>, shared: &Shared) -> bool {
    let mut gate = shared.gate.lock();
    let (queued, _) = work.size_hint();
    let ends = queued == 0 && pipeline.is_unused() && !pipeline.awaits_reply();
    if ends {
        *gate = pipeline.joined.take();
        pipeline.release();
        work.close();
    }
    ends
}
