//! The upstream of a room that another node owns.
//!
//! Each client has its own channel to each owner that it needs. The channel carries the client's commands in order, and brings back
//! replies and views. It brings messages only to the reader of a range or of held messages.

use std::sync::Arc;

use futures::future::OptionFuture;
use roomkeeper_protocol::{
    Command, Error, ErrorCode, Heartbeat, Join, OwnerHint, Publish, Reply, RoomRef, Seen, Watch,
};
use roomkeeper_relay::Done;
use roomkeeper_rooms::host::{Owner, Tenure};
use roomkeeper_rooms::{ViewId, errors};
use roomkeeper_types::{LifeId, NodeId, RoomName};
use tokio::sync::oneshot;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::joins::{Begun, Joining, Served};
use super::relays::{Relay, RelayState, RelayedRoom};
use super::window::InFlight;
use crate::client::{Attempt, Client, Outgoing, Responder};

/// The longest `timeout_ms` that a publish may have.
const TIMEOUT_MS_MAX: u64 = 60_000;

/// A client's upstream for a room that another node owns.
pub(crate) struct RemoteUpstream {
    client: Arc<Client>,
    relay: Arc<Relay>,
    room: RoomName,
    owner: Owner,
    state: Arc<RelayedRoom>,
    /// Cancelled when a mirror loses this owner, if the client's subscription ends with that.
    messages_lost: Option<CancellationToken>,
    /// Cancelled when the room has a newer owner, as this one may have died silently.
    overtaken: CancellationToken,
    /// Shared with each `watch` of the client until the owner has answered it.
    asked_views: Arc<()>,
    /// The same for the commands of [`RemoteUpstream::ask`].
    asked: Arc<()>,
    /// Known to be lost.
    is_over: bool,
}

impl RemoteUpstream {
    pub(crate) fn new(client: Arc<Client>, relay: Arc<Relay>, room: RoomName, owner: Owner) -> Self {
        let state = relay.rooms.add(&room);
        let overtaken = client.node.tenures.overtaken(owner.tenure());
        Self {
            client,
            relay,
            room,
            owner,
            state,
            messages_lost: None,
            overtaken,
            asked_views: Arc::default(),
            asked: Arc::default(),
            is_over: false,
        }
    }

    /// The ownership that the upstream depends on.
    pub(crate) fn tenure(&self) -> Tenure {
        self.owner.tenure()
    }

    /// The node that owns the room.
    pub(crate) fn owner(&self) -> NodeId {
        self.owner.node
    }

    /// Marks the upstream as lost, because the room is in another shard.
    pub(crate) fn give_up(&mut self) {
        self.is_over = true;
    }

    /// Whether the upstream is usable, as far as this node knows.
    pub(crate) fn is_current(&self) -> bool {
        !self.is_over
            && !self.relay.is_gone()
            && !matches!(*self.state.get(), RelayState::Moved(_))
            && !self.messages_lost.as_ref().is_some_and(CancellationToken::is_cancelled)
    }

    /// Resolves when it is lost.
    pub(crate) async fn lost(&mut self) {
        if self.is_over {
            return;
        }
        let messages_lost = OptionFuture::from(self.messages_lost.as_ref().map(CancellationToken::cancelled));
        tokio::select! {
            // The owner says so, or its channel has ended.
            () = self.state.lost() => {}
            Some(()) = messages_lost => {}
            () = self.overtaken.cancelled() => {}
        }
        self.is_over = true;
    }

    /// What the former owner said about the new one.
    pub(crate) fn hint(&self) -> Option<OwnerHint> {
        match &*self.state.get() {
            RelayState::Moved(hint) if hint.node.is_some() => Some((**hint).clone()),
            _ => None,
        }
    }

    /// Joins over the client's channel. The reply is passed on where it arrives, because pushes follow it there.
    pub(super) async fn join(&mut self, join: &Join, responder: Responder) -> Joining<Begun> {
        let (joined, outcome) = oneshot::channel();
        let client = self.client.clone();
        let rooms = self.relay.rooms.clone();
        let done = move |reply: Result<Reply, Error>| {
            let outcome = match reply {
                Ok(Reply::Join(ok)) => {
                    rooms.set(&ok.room, RelayState::Joined);
                    // Only messages of the new subscription follow the reply.
                    client.send(Outgoing::Unsubscribe(ok.room.clone()));
                    let begun = Begun::new(&ok, Served::Upstream);
                    responder.answer(Ok(Reply::Join(ok)));
                    Ok(begun)
                }
                Ok(_) => Err((errors::mixed_up(), responder)),
                Err(error) => Err((error, responder)),
            };
            // If the receiver is dropped, the client is gone.
            drop(joined.send(outcome));
        };
        self.relay.call(self.name(Command::Join(join.clone())), Box::new(done)).await;
        match outcome.await {
            Ok(Ok(joined)) => {
                self.messages_lost = None;
                Ok(Some(joined))
            }
            // The owner sent `moved` before its reply.
            Ok(Err((error, responder))) if error.code == ErrorCode::Unavailable && !self.is_current() => {
                Err(responder)
            }
            Ok(Err((error, responder))) => {
                responder.answer(Err(error));
                Ok(None)
            }
            // The responder has answered as it was dropped.
            Err(_) => Ok(None),
        }
    }

    /// The client reads a mirror from now on. The upstream is lost with `messages_lost`.
    pub(super) fn replace_subscription(&mut self, messages_lost: Option<CancellationToken>) {
        if self.is_joined() {
            self.unsubscribe();
        }
        self.messages_lost = messages_lost;
    }

    /// Whether the owner sends the client's messages over the client's own channel.
    pub(crate) fn is_joined(&self) -> bool {
        matches!(*self.state.get(), RelayState::Joined)
    }

    /// Tells the owner what the client has received, and ignores the reply.
    pub(crate) async fn beat(&mut self, seen: Seen) {
        let heartbeat = Heartbeat { rooms: vec![(Some(self.room.clone()), seen)] };
        self.send(Command::Heartbeat(heartbeat), Box::new(drop)).await;
    }

    /// Ends the subscription at the owner, and answers.
    pub(crate) async fn leave(&mut self, responder: Responder) {
        self.messages_lost = None;
        self.ask(Command::Leave(RoomRef::default()), responder).await;
    }

    /// Has the owner show a view. `responder` gets the first value; the others come as pushes.
    pub(crate) async fn begin_view(
        &mut self,
        view: Arc<ViewId>,
        attempt: Attempt,
        watch: Watch,
        mut responder: Responder,
    ) {
        let client = self.client.clone();
        let relay = Arc::downgrade(&self.relay);
        let room = self.named(None);
        let command = self.name(Command::Watch(watch));
        let asked = (!responder.is_internal()).then(|| self.asked_views.clone());
        let done = move |reply: Result<Reply, Error>| {
            let _asked = asked;
            let is_watched = reply.is_ok();
            let reply = reply.and_then(|reply| responder.charge_value(reply));
            if reply.is_ok() {
                responder.supersede(&view);
            } else if client.watches.fail(&view, attempt) && is_watched {
                let ViewId { view, args, .. } = ViewId::clone(&view);
                if let Some(relay) = relay.upgrade() {
                    relay.channel.tell(Command::Unwatch(Watch { room, view, args }));
                }
            }
            responder.answer(reply);
        };
        self.send(command, Box::new(done)).await;
    }

    /// Whether the owner has yet to answer a `watch` of the client.
    pub(crate) fn awaits_view(&self) -> bool {
        Arc::strong_count(&self.asked_views) > 1
    }

    /// Ends a view at the owner. Does not wait.
    pub(crate) fn end_view(&self, view: &ViewId) {
        let ViewId { view, args, .. } = view.clone();
        self.relay.channel.tell(Command::Unwatch(Watch { room: self.named(None), view, args }));
    }

    /// Ends the subscription but keeps the upstream.
    pub(crate) fn unsubscribe(&mut self) {
        self.messages_lost = None;
        // The client must not get what is already on its way.
        self.relay.rooms.set(&self.room, RelayState::Idle);
        self.relay.leave(self.named(None));
    }

    /// Ends the subscription, if there is one. The client is told that the room has moved.
    pub(crate) fn abandon(&mut self) {
        self.messages_lost = None;
        let was_joined = self.relay.rooms.remove(&self.room);
        if was_joined && !self.relay.is_gone() {
            self.relay.leave(self.named(None));
        }
    }

    /// Makes the relay forget a room that the client is not subscribed to.
    pub(crate) fn release(self) {
        self.relay.rooms.remove(&self.room);
    }

    /// Lets the owner take publishes again: after an earlier upstream in the same room it may be waiting for a join.
    pub(crate) fn begin_anew(&self) {
        self.relay.leave(self.named(None));
    }

    /// Sends a command. Waits while too many are waiting to be written. If the upstream is lost meanwhile, the command is
    /// not sent and `done` is dropped.
    async fn send(&mut self, command: Command, done: Done) {
        let relay = self.relay.clone();
        tokio::select! {
            biased;
            () = relay.call(command, done) => {}
            () = self.lost() => {}
        }
    }

    /// Sends a publish. `answer` gets its outcome.
    pub(crate) async fn publish(&mut self, publish: Publish, answer: InFlight) {
        // The owner gets the time that is left, rounded up. Beyond the protocol's limit it uses its own `command_timeout`.
        let left = answer.deadline.saturating_duration_since(Instant::now());
        let timeout_ms =
            u64::try_from(left.as_nanos().div_ceil(1_000_000).max(1)).ok().filter(|ms| *ms <= TIMEOUT_MS_MAX);
        let publish = Publish { room: self.named(publish.room.life), timeout_ms, ..publish };
        self.send(Command::Publish(publish), Box::new(move |reply| answer.give(reply))).await;
    }

    /// Sends a command and waits for the answer.
    ///
    /// # Errors
    /// As the command; `unavailable` if the channel to the owner ends.
    pub(crate) async fn call(&mut self, command: Command) -> Result<Reply, Error> {
        let (done, reply) = oneshot::channel();
        let command = self.name(command);
        self.send(command, Box::new(move |reply| drop(done.send(reply)))).await;
        reply.await.unwrap_or_else(|_| Err(Error::new(ErrorCode::Unavailable, "the owner gave no answer")))
    }

    /// Sends any other command. `responder` gets its reply.
    pub(crate) async fn ask(&mut self, command: Command, responder: Responder) {
        let command = self.name(command);
        let asked = (self.asked.clone(), self.relay.asked.clone());
        let done = move |reply| {
            drop(asked);
            responder.answer(reply);
        };
        self.send(command, Box::new(done)).await;
    }

    /// Whether the owner has yet to answer such a command.
    pub(crate) fn awaits_reply(&self) -> bool {
        Arc::strong_count(&self.asked) > 1
    }

    /// Waits until the owner has answered the client's earlier commands and watches, or is lost.
    pub(super) async fn await_replies(&mut self) {
        if !self.awaits_reply() && !self.awaits_view() {
            return;
        }
        // Any answer shows that they are done.
        let (done, answered) = oneshot::channel();
        self.send(Command::Life(self.named(None)), Box::new(move |reply| drop(done.send(reply)))).await;
        tokio::select! {
            _ = answered => {}
            () = self.lost() => {}
        }
    }

    /// Names the room in a command, as the channel to the owner is not bound to one.
    fn name(&self, mut command: Command) -> Command {
        if let Command::Create(create) = &mut command {
            create.room = Some(self.room.clone());
        } else if let Some(room) = command.room_mut() {
            room.room = Some(self.room.clone());
        }
        command
    }

    fn named(&self, life: Option<LifeId>) -> RoomRef {
        RoomRef { room: Some(self.room.clone()), life }
    }
}
