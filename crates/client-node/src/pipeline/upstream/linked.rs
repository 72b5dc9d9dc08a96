//! The upstream of a room that another node owns.
//!
//! Each client has its own channel to each owner that it needs. The channel carries the client's commands in order, and brings back
//! replies and views. It brings messages only to the reader of a range or of held messages.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures::future::{BoxFuture, OptionFuture};
use roomkeeper_delivery::subscription::DeliveredFrom;
use roomkeeper_delivery::views::ViewId;
use roomkeeper_host::metrics::ServedBy;
use roomkeeper_host::{Deadline, Owner, errors};
use roomkeeper_limits::Pause;
use roomkeeper_protocol::{Command, Error, ErrorCode, Join, Publish, Reply, RoomRef, Watch};
use roomkeeper_relay::Done;
use roomkeeper_types::{LifeId, RoomName};
use tokio::sync::oneshot;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::relays::{Relay, RelayState, RelayedRoom};
use super::{Joining, Notice, Status, Unanswered, Upstream};
use crate::client::{Attempt, Client, Outgoing, Responder};
use crate::pipeline::window::InFlight;

/// The longest `timeout_ms` that a publish may have.
const TIMEOUT_MS_MAX: u64 = 60_000;

/// A client's upstream for a room that another node owns.
pub(crate) struct LinkedUpstream {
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
    /// Shared with each command of [`Upstream::execute`] until the owner has answered it.
    asked: Arc<()>,
    lost: BoxFuture<'static, ()>,
    /// Known to be lost.
    is_over: bool,
}

impl LinkedUpstream {
    pub(in crate::pipeline) fn boxed(
        client: Arc<Client>,
        relay: Arc<Relay>,
        room: RoomName,
        owner: Owner,
    ) -> Box<dyn Upstream> {
        let state = relay.rooms.add(&room);
        let overtaken = client.node.tenures.overtaken(owner.tenure());
        Box::new(Self {
            lost: loss(state.clone(), overtaken.clone(), None),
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
        })
    }

    fn set_messages_lost(&mut self, messages_lost: Option<CancellationToken>) {
        self.lost = loss(self.state.clone(), self.overtaken.clone(), messages_lost.clone());
        self.messages_lost = messages_lost;
    }

    /// Sends a command. Waits while too many are waiting to be written. If the upstream is lost meanwhile, the command is
    /// not sent and `done` is dropped.
    async fn send(&mut self, command: Command, done: Done) {
        let relay = self.relay.clone();
        tokio::select! {
            biased;
            () = relay.call(command, done) => {}
            () = poll_fn(|context| self.poll_lost(context)) => {}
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

/// Resolves at the first sign that the owner is lost.
fn loss(
    state: Arc<RelayedRoom>,
    overtaken: CancellationToken,
    messages_lost: Option<CancellationToken>,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        tokio::select! {
            // The owner says so, or its channel has ended.
            () = state.lost() => {}
            Some(()) = OptionFuture::from(messages_lost.as_ref().map(CancellationToken::cancelled)) => {}
            () = overtaken.cancelled() => {}
        }
    })
}

impl Upstream for LinkedUpstream {
    fn owner(&self) -> ServedBy {
        ServedBy::Other(self.owner.node)
    }

    fn is_current(&self) -> bool {
        !self.is_over
            && !self.relay.is_gone()
            && !matches!(*self.state.get(), RelayState::Moved(_))
            && !self.messages_lost.as_ref().is_some_and(CancellationToken::is_cancelled)
    }

    fn status(&self) -> Status {
        let hint = match &*self.state.get() {
            RelayState::Moved(hint) if hint.node.is_some() => Some((**hint).clone()),
            _ => None,
        };
        Status {
            tenure: self.owner.tenure(),
            hint,
            owes_reply: Arc::strong_count(&self.asked) > 1,
            owes_view: Arc::strong_count(&self.asked_views) > 1,
            pause: Pause::default(),
        }
    }

    fn poll_lost(&mut self, context: &mut Context<'_>) -> Poll<()> {
        self.is_over = self.is_over || self.lost.as_mut().poll(context).is_ready();
        if self.is_over { Poll::Ready(()) } else { Poll::Pending }
    }

    fn publish(&self, publish: Publish, answer: InFlight) -> BoxFuture<'static, ()> {
        // The owner gets the time that is left, rounded up. Beyond the protocol's limit it uses its own `command_timeout`.
        let left = answer.proposal.deadline.saturating_duration_since(Instant::now());
        let timeout_ms =
            u64::try_from(left.as_nanos().div_ceil(1_000_000).max(1)).ok().filter(|ms| *ms <= TIMEOUT_MS_MAX);
        let publish = Publish { room: self.named(publish.room.life), timeout_ms, ..publish };
        let done: Done = Box::new(move |reply| answer.give(reply));
        let relay = self.relay.clone();
        Box::pin(async move { relay.call(Command::Publish(publish), done).await })
    }

    /// The reply is passed on where it arrives, because pushes follow it there.
    fn join<'a>(
        &'a mut self,
        join: &'a Join,
        _: Option<DeliveredFrom>,
        responder: Responder,
    ) -> BoxFuture<'a, Joining<DeliveredFrom>> {
        Box::pin(async move {
            let (joined, outcome) = oneshot::channel();
            let client = self.client.clone();
            let rooms = self.relay.rooms.clone();
            let done = move |reply: Result<Reply, Error>| {
                let outcome = match reply {
                    Ok(Reply::Join(ok)) => {
                        rooms.set(&ok.room, RelayState::Joined);
                        // Only messages of the new subscription follow the reply.
                        client.send(Outgoing::Unsubscribe(ok.room.clone()));
                        let delivered = DeliveredFrom { life: ok.life, from: ok.from };
                        responder.answer(Ok(Reply::Join(ok)));
                        Ok(delivered)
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
                    self.set_messages_lost(None);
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
        })
    }

    fn watch(
        &mut self,
        view: Arc<ViewId>,
        attempt: Attempt,
        watch: Watch,
        mut responder: Responder,
    ) -> BoxFuture<'_, Unanswered> {
        Box::pin(async move {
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
                } else if !client.watches.fail(&view, attempt) {
                    // The view has ended meanwhile, so no other owner may begin it.
                    responder.retry = None;
                } else if is_watched {
                    let ViewId { view, args, .. } = ViewId::clone(&view);
                    if let Some(relay) = relay.upgrade() {
                        relay.channel.tell(Command::Unwatch(Watch { room, view, args }));
                    }
                }
                responder.answer(reply);
            };
            self.send(command, Box::new(done)).await;
            None
        })
    }

    fn execute(&mut self, command: Command, responder: Responder, _: Deadline) -> BoxFuture<'_, Unanswered> {
        Box::pin(async move {
            let command = self.name(command);
            let asked = (self.asked.clone(), self.relay.asked.clone());
            let done = move |reply| {
                drop(asked);
                responder.answer(reply);
            };
            self.send(command, Box::new(done)).await;
            None
        })
    }

    fn tell(&mut self, notice: Notice<'_>) {
        match notice {
            Notice::Unwatched(views) => {
                for view in views {
                    let ViewId { view, args, .. } = ViewId::clone(view);
                    self.relay.channel.tell(Command::Unwatch(Watch { room: self.named(None), view, args }));
                }
            }
            Notice::Unsubscribed => {
                self.set_messages_lost(None);
                // The client must not get what is already on its way.
                self.relay.rooms.set(&self.room, RelayState::Idle);
                self.relay.leave(self.named(None));
            }
            Notice::Mirrored(messages_lost) => {
                if matches!(*self.state.get(), RelayState::Joined) {
                    self.tell(Notice::Unsubscribed);
                }
                self.set_messages_lost(messages_lost);
            }
            Notice::Reopened => self.relay.leave(self.named(None)),
            Notice::Superseded => self.is_over = true,
            Notice::Abandoned => {
                self.set_messages_lost(None);
                let was_joined = self.relay.rooms.remove(&self.room);
                if was_joined && !self.relay.is_gone() {
                    self.relay.leave(self.named(None));
                }
            }
            Notice::Released => {
                self.relay.rooms.remove(&self.room);
            }
        }
    }
}
