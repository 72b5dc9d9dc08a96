//! What a client's multiplexer keeps of its rooms: the pipelines, the joins that have outlasted theirs, and the lines
//! that begin without one. Whatever ends removes its own entry, because a resting client sends no command that could do so.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use roomkeeper_delivery::views::ViewId;
use roomkeeper_fair::{Actor, Sent};
use roomkeeper_protocol::{Command, Seen};
use roomkeeper_types::{LifeId, RoomName};
use tokio::sync::oneshot;
use tokio::sync::oneshot::error::TryRecvError;

use super::Pipeline;
use super::admit::Urgent;
use super::exemption::Exemption;
use super::joins::Joined;
use crate::client::Responder;

/// Locked to send a command and to end a pipeline, so that an ending pipeline never gets a command that its successor could overtake.
#[derive(Default)]
pub(super) struct Table {
    pub(super) pipelines: HashMap<RoomName, PipelineHandle>,
    /// Only of rooms without a pipeline.
    pub(super) joins: HashMap<RoomName, Joined>,
    /// Each is closed when its [`LineTurn`] ends. The first command that must wait for that takes it into the room's pipeline.
    pub(super) beginning: HashMap<Arc<ViewId>, oneshot::Receiver<()>>,
}

/// The sending side of a pipeline.
pub(super) struct PipelineHandle {
    /// The client's units bound the commands in all pipelines together.
    pub(super) actor: Actor<Pipeline>,
    /// Whether the pipeline was last told that its client may not have the room's messages.
    pub(super) is_forbidden: bool,
    pub(super) shared: Arc<Shared>,
}

/// What reaches a pipeline past its queue.
#[derive(Default)]
pub(super) struct Shared {
    /// The heartbeat that is waiting. A newer one replaces it, because a compact client does not repeat what it has reported.
    pub(super) beat: Mutex<Option<Box<Seen>>>,
    pub(super) exemption: Exemption,
    pub(super) urgent: Urgent,
}

/// An entry of a pipeline's queue.
pub(super) enum Work {
    Command(Box<(Command, Responder)>),
    /// A heartbeat is waiting.
    Beat,
    /// The client may not have the room's messages any more.
    Forbidden,
    /// Wakes the pipeline, whose client may need a grant from now on.
    Recheck,
    /// See [`LineTurn::joined_life`].
    LetLineBegin(oneshot::Sender<Option<LifeId>>),
    /// Waits for the end of a [`LineTurn`].
    AwaitLine(oneshot::Receiver<()>),
}

/// The place of a watch of a `summaries` among the client's commands. Until it is dropped, later commands for the same view wait.
pub(crate) struct LineTurn {
    pub(super) view: Arc<ViewId>,
    /// The life that the client has joined. It arrives when the room's earlier commands are done.
    pub(super) joined_life: oneshot::Receiver<Option<LifeId>>,
    /// `None` only while the turn is dropped.
    pub(super) running: Option<oneshot::Sender<()>>,
    pub(super) table: Weak<Mutex<Table>>,
}

impl Table {
    /// Forgets a pipeline that has ended, except for its join.
    pub(super) fn end_pipeline(&mut self, room: &RoomName, joined: Option<Joined>) {
        self.pipelines.remove(room);
        self.pipelines.shrink_to(2 * self.pipelines.len());
        self.joins.extend(joined.map(|joined| (room.clone(), joined)));
    }
}

impl PipelineHandle {
    /// Returns the command if the pipeline has stopped with its connection, or has panicked.
    pub(super) fn send(&self, work: Work) -> Result<Sent<Pipeline>, Work> {
        if matches!(&work, Work::Command(next) if Urgent::includes(&next.0)) {
            self.shared.urgent.add();
        }
        self.actor.send(work)
    }
}

impl Drop for LineTurn {
    fn drop(&mut self) {
        self.running = None;
        let Some(table) = self.table.upgrade() else { return };
        let beginning = &mut table.lock().beginning;
        // An entry that is still open belongs to a later turn.
        if beginning.get_mut(&self.view).is_some_and(|ended| ended.try_recv() == Err(TryRecvError::Closed)) {
            beginning.remove(&self.view);
        }
        beginning.shrink_to(2 * beginning.len());
    }
}
