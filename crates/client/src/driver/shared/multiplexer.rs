//! The socket's end of the channels: names the room in each request, and routes replies and pushes.
//!
//! A session expects of a new channel what it expects of a new socket: no subscription, no views, no late reply, and a node that takes
//! publishes again after one with an unknown result. So when a channel closes, the multiplexer awaits its replies and then resets the
//! room at the node. Only then does the room's next channel open.

use std::collections::{HashMap, HashSet, VecDeque};
use std::future::pending;
use std::sync::Arc;

use roomkeeper_protocol::{
    Command, CommandId, CommandKind, ErrorCode, HelloOk, Push, Request, RoomRef, ServerFrame, Watch,
};
use roomkeeper_types::RoomName;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

use super::channel::{Deliveries, Delivery, Message, Opened};
use crate::Error;
use crate::driver::BATCH;

/// Deliveries that the rooms' tasks have yet to take. Those tasks never wait for a subscriber, so the socket pauses only briefly.
const UNREAD_MAX: usize = 4 * BATCH;

/// The rooms on one socket.
#[derive(Debug)]
pub(crate) struct Multiplexer {
    /// Bounded by the permits of the channels.
    messages: Option<mpsc::UnboundedReceiver<(RoomName, Message)>>,
    opening: HashMap<RoomName, (Deliveries, Opened)>,
    rooms: HashMap<RoomName, RoomState>,
    /// The rooms whose reset a rate limit has refused, until the next tick.
    throttled: HashSet<RoomName>,
    unsent: VecDeque<(RoomName, Request, Option<OwnedSemaphorePermit>)>,
    /// By the socket's numbers.
    unanswered: HashMap<CommandId, Sent>,
    unread: Arc<Semaphore>,
}

#[derive(Debug)]
struct RoomState {
    phase: Phase,
    /// Its unsent and unanswered commands.
    in_flight: usize,
    watches: Vec<Watch>,
}

#[derive(Debug)]
enum Phase {
    Open(Deliveries),
    /// The channel has closed, and its commands await their replies.
    Draining,
    Resetting,
}

#[derive(Debug)]
struct Sent {
    room: RoomName,
    /// The room's number for it.
    id: CommandId,
    kind: CommandKind,
}

impl Multiplexer {
    /// Without `messages` it stays empty, as on a room socket.
    pub(crate) fn new(messages: Option<mpsc::UnboundedReceiver<(RoomName, Message)>>) -> Self {
        Self {
            messages,
            opening: HashMap::new(),
            rooms: HashMap::new(),
            throttled: HashSet::new(),
            unsent: VecDeque::new(),
            unanswered: HashMap::new(),
            unread: Arc::new(Semaphore::new(UNREAD_MAX)),
        }
    }

    /// Whether a room waits for a connection.
    pub(crate) fn has_work(&self) -> bool {
        !self.opening.is_empty()
    }

    /// Whether the node owes a reply.
    pub(crate) fn awaits_answer(&self) -> bool {
        !self.unanswered.is_empty()
    }

    /// Whether the rooms must take their deliveries before the socket is read again.
    pub(crate) fn is_full(&self) -> bool {
        self.unread.available_permits() < BATCH
    }

    /// Waits for messages of the rooms, and takes them. If it `was_full`, it also returns when that is over. Cancel-safe.
    pub(crate) async fn changed(&mut self, was_full: bool) {
        let Some(messages) = &mut self.messages else { return pending().await };
        let mut taken = Vec::new();
        tokio::select! {
            1.. = messages.recv_many(&mut taken, BATCH) => {}
            _ = self.unread.acquire_many(BATCH as u32), if was_full => {}
            else => pending().await,
        }
        taken.into_iter().for_each(|(room, message)| self.take(room, message));
    }

    fn take(&mut self, room: RoomName, message: Message) {
        match (message, self.rooms.get_mut(&room)) {
            (Message::Open(deliveries, opened), _) => drop(self.opening.insert(room, (deliveries, opened))),
            (Message::Request(request, permit), Some(state)) => {
                if let Command::Watch(watch) | Command::Unwatch(watch) = &request.command {
                    state.watches.retain(|it| (&it.view, &it.args) != (&watch.view, &watch.args));
                }
                if let Command::Watch(watch) = &request.command {
                    state.watches.push(watch.clone());
                }
                state.in_flight += 1;
                self.unsent.push_back((room, *request, Some(permit)));
            }
            (Message::Close, Some(RoomState { phase: phase @ Phase::Open(_), .. })) => {
                *phase = Phase::Draining;
                self.reset(&room);
            }
            (Message::Close, _) => drop(self.opening.remove(&room)),
            // Its channel was lost with the previous connection.
            (Message::Request(..), None) => {}
        }
    }

    /// Opens the channels that wait, except those whose room is being reset. `greeting`: the reply to the socket's `hello`, if any.
    pub(crate) fn open_channels(&mut self, greeting: impl FnOnce() -> Option<HelloOk>) {
        let Some(hello) = self.has_work().then(greeting).flatten() else { return };
        let ready: Vec<_> = self.opening.extract_if(|room, _| !self.rooms.contains_key(room)).collect();
        for (room, (deliveries, opened)) in ready {
            // If the room has stopped waiting, a `Close` is on its way.
            let _ = opened.send(Ok(hello.clone()));
            self.rooms.insert(
                room,
                RoomState { phase: Phase::Open(deliveries), in_flight: 0, watches: Vec::new() },
            );
        }
    }

    /// The next request to send, with its room's name and a number from `take_id`. It counts as sent from here on.
    pub(crate) fn transmit(&mut self, take_id: impl FnOnce() -> Option<CommandId>) -> Option<Request> {
        let id = self.unsent.front().and_then(|_| take_id())?;
        let (room, Request { id: own_id, mut command }, _) = self.unsent.pop_front()?;
        let name = match &mut command {
            Command::Create(create) => Some(&mut create.room),
            Command::Heartbeat(heartbeat) => heartbeat.rooms.first_mut().map(|(name, _)| name),
            other => other.room_mut().map(|named| &mut named.room),
        };
        if let Some(name) = name {
            *name = Some(room.clone());
        }
        self.unanswered.insert(id, Sent { room, id: own_id, kind: command.kind() });
        Some(Request { id, command })
    }

    /// Which command has that number, if a room has sent it.
    pub(crate) fn kind_of(&self, id: CommandId) -> Option<CommandKind> {
        self.unanswered.get(&id).map(|sent| sent.kind)
    }

    /// Passes on the answer to a room's command.
    pub(crate) fn answered(&mut self, id: CommandId, answer: impl FnOnce(CommandId) -> Delivery) {
        let Some(Sent { room, id, .. }) = self.unanswered.remove(&id) else { return };
        let state = self.rooms.get_mut(&room).expect("a room stays while it has commands in flight");
        state.in_flight -= 1;
        match (&state.phase, answer(id)) {
            (Phase::Open(deliveries), answer) => deliver(deliveries, &self.unread, answer),
            (Phase::Resetting, Delivery::Frame(ServerFrame::Reply(_, Err(error))))
                if error.code == ErrorCode::RateLimited && error.retry_after_ms.is_some() =>
            {
                state.phase = Phase::Draining;
                self.throttled.insert(room);
            }
            _ if self.throttled.contains(&room) => {}
            // Even a `leave` that fails at the owner has ended the subscription at this node.
            _ => self.reset(&room),
        }
    }

    /// Passes a push on to its room, if that has a channel.
    pub(crate) fn pushed(&self, push: Push) {
        if let Some(RoomState { phase: Phase::Open(deliveries), .. }) = self.rooms.get(push.room()) {
            deliver(deliveries, &self.unread, Delivery::Frame(ServerFrame::Push(push)));
        }
    }

    /// Repeats the resets that a rate limit has refused.
    pub(crate) fn tick(&mut self) {
        for room in std::mem::take(&mut self.throttled) {
            self.reset(&room);
        }
    }

    /// Tells all open channels.
    pub(crate) fn broadcast(&self, delivery: &Delivery) {
        for state in self.rooms.values() {
            if let Phase::Open(deliveries) = &state.phase {
                deliver(deliveries, &self.unread, delivery.clone());
            }
        }
    }

    /// The connection has ended, or could not be made. So do all channels.
    pub(crate) fn disconnected(&mut self, cause: &Error) {
        self.broadcast(&Delivery::Lost(cause.clone()));
        for (_, (_, opened)) in self.opening.drain() {
            // The room may have stopped waiting.
            let _ = opened.send(Err(cause.clone()));
        }
        self.rooms.clear();
        self.throttled.clear();
        self.unsent.clear();
        self.unanswered.clear();
    }

    /// Takes the next step of a closed channel's reset, if its room has nothing in flight.
    fn reset(&mut self, room: &RoomName) {
        let Some(state) = self.rooms.get_mut(room).filter(|state| state.in_flight == 0) else { return };
        match state.phase {
            Phase::Draining => {
                // The first `leave` ends the subscription. Only one without a subscription makes the node take publishes again.
                let leaves = std::iter::repeat_n(Command::Leave(RoomRef::default()), 2);
                for command in state.watches.iter().cloned().map(Command::Unwatch).chain(leaves) {
                    state.in_flight += 1;
                    self.unsent.push_back((room.clone(), Request { id: 0, command }, None));
                }
                state.phase = Phase::Resetting;
            }
            Phase::Resetting => drop(self.rooms.remove(room)),
            Phase::Open(_) => {}
        }
    }
}

fn deliver(deliveries: &Deliveries, unread: &Arc<Semaphore>, delivery: Delivery) {
    // If the room has dropped its channel, a `Close` is on its way.
    let _ = deliveries.send((delivery, unread.clone().try_acquire_owned().ok()));
}

#[cfg(test)]
#[path = "multiplexer_test.rs"]
mod tests;
