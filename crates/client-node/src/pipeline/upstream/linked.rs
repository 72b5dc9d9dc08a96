//! The upstream of a room that another node owns.
//!
//! Each client has its own channel to each owner that it needs. The channel carries the client's commands in order, and brings back
//! replies and views.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures::FutureExt;
use futures::future::BoxFuture;
use roomkeeper_delivery::views::ViewId;
use roomkeeper_host::metrics::ServedBy;
use roomkeeper_host::window::{InFlight, Proposal};
use roomkeeper_host::{Deadline, Owner};
use roomkeeper_limits::Pause;
use roomkeeper_protocol::{Command, Error, Publish, Reply, RoomRef, Watch};
use roomkeeper_relay::Done;
use roomkeeper_types::{LifeId, RoomName};
use tokio::time::Instant;
use tokio_util::sync::WaitForCancellationFutureOwned;

use super::relays::{Relay, RelayedRoom};
use super::{Notice, Status, Unanswered, Upstream};
use crate::client::{Attempt, Client, Responder};
use crate::pipeline::publishes::Kept;

/// The longest `timeout_ms` that a publish may have.
const TIMEOUT_MS_MAX: u64 = 60_000;

/// A client's upstream for a room that another node owns.
pub(crate) struct LinkedUpstream {
    client: Arc<Client>,
    relay: Arc<Relay>,
    room: RoomName,
    owner: Owner,
    state: Arc<RelayedRoom>,
    /// Resolves when the room has a newer owner, as this one may have died silently.
    overtaken: Pin<Box<WaitForCancellationFutureOwned>>,
    /// Shared with each `watch` of the client until the owner has answered it.
    asked_views: Arc<()>,
    /// Shared with each command of [`Upstream::execute`] until the owner has answered it.
    asked: Arc<()>,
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
        let overtaken = Box::pin(client.node.tenures.overtaken(owner.tenure()).cancelled_owned());
        Box::new(Self {
            client,
            relay,
            room,
            owner,
            state,
            overtaken,
            asked_views: Arc::default(),
            asked: Arc::default(),
            is_over: false,
        })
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

impl Upstream for LinkedUpstream {
    fn owner(&self) -> ServedBy {
        ServedBy::Other(self.owner.node)
    }

    fn is_current(&self) -> bool {
        !self.is_over && !self.state.is_lost()
    }

    fn status(&self) -> Status {
        Status {
            tenure: self.owner.tenure(),
            hint: self.state.hint(),
            owes_reply: Arc::strong_count(&self.asked) > 1,
            owes_view: Arc::strong_count(&self.asked_views) > 1,
            pause: Pause::default(),
        }
    }

    fn poll_lost(&mut self, context: &mut Context<'_>) -> Poll<()> {
        self.is_over = self.is_over
            || self.state.poll_lost(context).is_ready()
            || self.overtaken.poll_unpin(context).is_ready();
        if self.is_over { Poll::Ready(()) } else { Poll::Pending }
    }

    fn publish(
        &self,
        publish: Publish,
        proposal: Proposal,
        answer: InFlight<Kept>,
    ) -> Option<BoxFuture<'static, ()>> {
        // The owner gets the time that is left, rounded up. Beyond the protocol's limit it uses its own `command_timeout`.
        let left = proposal.deadline.saturating_duration_since(Instant::now());
        let timeout_ms =
            u64::try_from(left.as_nanos().div_ceil(1_000_000).max(1)).ok().filter(|ms| *ms <= TIMEOUT_MS_MAX);
        let publish = Publish { room: self.named(publish.room.life), timeout_ms, ..publish };
        let done: Done = Box::new(move |reply| answer.give(reply));
        let command = Command::Publish(publish);
        if self.relay.is_ready() {
            self.relay.channel.send(command, done);
            return None;
        }
        let relay = self.relay.clone();
        Some(Box::pin(async move { relay.call(command, done).await }))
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
            Notice::Reopened => self.relay.channel.tell(Command::Leave(self.named(None))),
            Notice::Superseded => self.is_over = true,
            Notice::Abandoned => self.relay.rooms.remove(&self.room),
        }
    }
}
