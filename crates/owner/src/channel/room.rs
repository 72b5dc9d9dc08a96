//! Runs a channel's commands to one room, in order. Each room is an [actor](roomkeeper_fair::Actor), so that a slow one holds up no other.
//!
//! When a publish has an unknown outcome, the room is fenced: it refuses the later ones until the other node sends `leave`.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures::FutureExt;
use futures::future::BoxFuture;
use roomkeeper_fair::{Actor, Machine, Mailbox};
use roomkeeper_host::metrics::ServedBy;
use roomkeeper_host::order::WindowStatus;
use roomkeeper_host::router::{OWNERSHIP_ENDS, SETTLE_TIMEOUT};
use roomkeeper_host::window::Window;
use roomkeeper_host::{Deadline, IdleTimer, Route, errors};
use roomkeeper_protocol::{Command, Error, Publish, Push};
use roomkeeper_types::RoomName;
use tokio::time::{Instant, timeout, timeout_at};

use super::Channel;
use super::replier::Replier;
use crate::call::Call;
use crate::handle::{Respond, RoomHandle};
use crate::local::LocalRoom;

pub(super) struct ChannelRoom {
    pub(super) channel: Arc<Channel>,
    pub(super) name: RoomName,
    /// `None`: the next command checks whether this node owns the room.
    here: Option<Here>,
    /// Only the repliers are kept, because the other node resends.
    window: Window<Replier>,
    /// Whether the other node knows of the fence.
    is_fence_told: bool,
    idle: IdleTimer,
}

struct Here {
    room: RoomHandle,
    /// Resolves when the ownership ends.
    lost: BoxFuture<'static, ()>,
}

pub(super) enum Event {
    /// The ownership has ended, or a publish has failed.
    Over,
    /// A publish may be overdue.
    Deadline,
    Idle,
}

impl Machine for ChannelRoom {
    type Input = Box<(Command, Replier)>;
    type Event = Event;

    /// Rare steps are boxed, because each input's future is as large as the largest of them.
    async fn handle(&mut self, next: Self::Input, _: &Mailbox<Self>) -> ControlFlow<()> {
        self.idle.note_use(next.1.arrived);
        if self.is_over() {
            Box::pin(self.give_up()).await;
        }
        match *next {
            (Command::Publish(publish), replier) => self.publish(publish, replier).await,
            (command, replier) => Box::pin(self.request(command, replier)).await,
        }
        ControlFlow::Continue(())
    }

    fn poll_event(&mut self, context: &mut Context<'_>) -> Poll<Event> {
        if let Some(here) = &mut self.here
            && (!here.room.is_current()
                || here.lost.poll_unpin(context).is_ready()
                || self.window.poll_failure(context, |window| self.has_failed(window)).is_ready())
        {
            return Poll::Ready(Event::Over);
        }
        if self.window.poll_due(context).is_ready() {
            return Poll::Ready(Event::Deadline);
        }
        if self.idle.poll_idle(context).is_ready() && !self.receives() && !self.window.status().is_fenced() {
            return Poll::Ready(Event::Idle);
        }
        Poll::Pending
    }

    async fn react(&mut self, event: Event, mailbox: &Mailbox<Self>) -> ControlFlow<()> {
        match event {
            Event::Over => self.give_up().await,
            Event::Deadline => self.window.expire(),
            Event::Idle if self.end_if_unused(mailbox) => return ControlFlow::Break(()),
            Event::Idle => self.idle.restart(),
        }
        ControlFlow::Continue(())
    }

    async fn finish(&mut self) {
        self.channel.watches.end_all(&self.name);
    }
}

impl ChannelRoom {
    pub(super) fn start(channel: Arc<Channel>, name: RoomName) -> Actor<Self> {
        let rooms = channel.rooms.clone();
        let user = channel.identity().user().clone();
        let room = Self {
            channel,
            name,
            here: None,
            window: Window::default(),
            is_fence_told: false,
            idle: IdleTimer::default(),
        };
        Actor::new(room, Box::new(move |run| rooms.spawn_for_user(user.clone(), run)))
    }

    fn end_if_unused(&self, mailbox: &Mailbox<Self>) -> bool {
        let is_paused = self.here.as_ref().is_some_and(|here| here.room.pause().is_active(Instant::now()));
        if is_paused || !self.window.status().is_clear() {
            return false;
        }
        let mut actors = self.channel.actors.lock();
        mailbox.is_empty() && actors.remove(&self.name).is_some()
    }

    fn receives(&self) -> bool {
        self.channel.watches.has(&self.name)
    }

    fn has_failed(&self, window: WindowStatus) -> bool {
        window.is_broken || (window.is_fenced() && !self.is_fence_told)
    }

    fn is_over(&self) -> bool {
        self.here
            .as_ref()
            .is_some_and(|here| !here.room.is_current() || self.has_failed(self.window.status()))
    }

    /// Takes publishes again.
    pub(super) fn reopen(&mut self) {
        if std::mem::take(&mut self.is_fence_told) {
            self.window.reopen();
        }
    }

    /// The room, if this node owns it. Otherwise the other node learns whom to ask.
    pub(super) async fn owned_room(&mut self, deadline: Deadline) -> Result<RoomHandle, Error> {
        if let Some(here) = &self.here {
            return Ok(here.room.clone());
        }
        let rooms = &self.channel.rooms;
        let call = Call { is_relayed: true, ..Call::new(&self.name, deadline) };
        match Box::pin(rooms.route(&call)).await {
            Route::Owned(owned) => {
                let lost = owned.lost();
                let room = LocalRoom::new(rooms.clone(), owned, self.name.clone()).into();
                Ok(self.here.insert(Here { room, lost }).room.clone())
            }
            elsewhere @ (Route::Elsewhere(_) | Route::Electing(_)) => {
                self.channel.push(Push::Moved(rooms.owner_hint(&self.name, &elsewhere)));
                Err(errors::not_owner(rooms.host.identity().node))
            }
        }
    }

    /// Returns when the room has taken the publish, or one in flight is overdue.
    async fn publish(&mut self, publish: Publish, mut replier: Replier) {
        let deadline =
            Deadline::of_publish(&self.channel.rooms.config(), replier.arrived, publish.timeout_ms);
        replier.trace.set("roomkeeper.room", &self.name);
        let window = self.window.status();
        if window.is_fenced() {
            return replier.respond(Err(window.fence_error()));
        }
        let room = match self.owned_room(deadline).await {
            Ok(room) => room,
            Err(error) => {
                self.window.fence();
                self.is_fence_told = true;
                return replier.respond(Err(error));
            }
        };
        replier.served_by = ServedBy::Here;
        let Some((proposal, answer)) = self.window.enter(replier, deadline.reply) else { return };
        tokio::select! {
            biased;
            () = room.publish(self.channel.identity(), publish, proposal, |reply| answer.give(reply)) => {}
            () = self.window.expired() => {}
        }
    }

    /// Ends the views and the publishes in flight, and pushes `moved` if there were any.
    pub(super) async fn give_up(&mut self) {
        let Some(Here { room, .. }) = self.here.take() else { return };
        let until = Instant::now() + SETTLE_TIMEOUT;
        if self.window.status().is_broken && room.is_current() {
            // Raft may refuse a write before this node has noticed that its ownership is over.
            drop(timeout(OWNERSHIP_ENDS, room.owned().lost()).await);
        } else {
            drop(timeout_at(until, self.window.settled()).await);
        }
        let window = self.window.status();
        let must_tell = self.receives() || !(window.is_clear() || self.is_fence_told);
        self.channel.watches.end_all(&self.name);
        let stale = (!room.is_current()).then(|| room.owned().tenure());
        if stale.is_none() && window.outage.is_some() {
            // Before `moved`, so that the other node learns the cause and does not resend.
            self.window.give_up();
        }
        if must_tell {
            let hint = self.channel.rooms.find_owner(&self.name, stale, until).await;
            self.channel.push(Push::Moved(hint));
        }
        // After `moved`, so that the other node brings them to the next owner.
        self.window.give_up();
        self.is_fence_told = self.window.status().is_fenced();
    }
}
