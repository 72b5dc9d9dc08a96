//! A client's commands to one room, in order.
//!
//! Each command comes with a [`Responder`], which answers it once, and goes to the pipeline's upstream: the room on this node, or a
//! relay to its owner. When the room moves, the pipeline changes its upstream and resends the publishes in flight. A client that is
//! bound to the room is closed soon afterwards.
//!
//! - `machine`: the decisions, without I/O. The other modules carry them out.
//! - `publishes`: how a publish is admitted and sent. `window`: those in flight.
//! - `admit`: how reads wait.
//! - `requests`: all other commands. `joins`: the subscription.
//! - `views`, `lines`, `first_value`: how watches begin and end. `exemption`: tokens that lose `manage`.
//! - `upstream`: where commands go. `moves`: finding the owner, and following the room.
//! - `resume`: continuing views under the next owner.
//! - `multiplexer`: all pipelines of a client. `table`: what it keeps of them.

mod admit;
mod exemption;
mod first_value;
mod joins;
mod lines;
mod machine;
mod moves;
mod multiplexer;
mod publishes;
mod requests;
mod resume;
mod table;
mod upstream;
mod views;
mod window;

use std::collections::VecDeque;
use std::future::pending;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::OptionFuture;
use roomkeeper_delivery::views::ViewId;
use roomkeeper_host::errors::{self, Outage};
use roomkeeper_host::metrics::ServedBy;
use roomkeeper_limits::Pause;
use roomkeeper_owner::RoomHandle;
use roomkeeper_protocol::{CloseCode, Command, OwnerHint, Push};
use roomkeeper_types::{LifeId, RoomName};
use tokio::time::{Instant, Sleep, timeout_at};

use crate::client::{Client, Outgoing, Outstanding, Responder, Returned};
use admit::Urgent;
use exemption::Exemption;
use joins::{Joined, Served};
use machine::{Machine, Role};
use publishes::Submission;
use resume::{Resuming, Waited};
use upstream::{LocalUpstream, Notice, RelayPool, Upstream};
use window::Window;

pub(crate) use multiplexer::Multiplexer;

/// How long a client that this node disconnects waits for the outcomes in flight.
pub(crate) const LAST_OUTCOMES: Duration = Duration::from_secs(2);

/// Whether the connection stays open.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Flow {
    /// It does.
    On,
    /// The client is bound to the room, and is closed.
    End,
}

/// What can happen to a pipeline between two commands.
pub(crate) enum PipelineEvent {
    /// The upstream is lost or has returned a command, or a publish ended unknown.
    Over,
    /// A publish may be overdue.
    Deadline,
    /// The room has moved, and every command of this bound client is answered.
    Left,
    /// The client has a new token, which needs a grant.
    NewToken,
    /// A resumption can take its next step.
    Resume(Waited),
}

/// One room for one client.
pub(crate) struct Pipeline {
    room: RoomName,
    client: Arc<Client>,
    /// Where the room's commands go. `None`: the next command looks for the owner.
    upstream: Option<Box<dyn Upstream>>,
    /// `None` until the client joins, and after it has left.
    joined: Option<Joined>,
    /// Set while a view has yet to reach the next owner.
    resuming: Option<Box<Resuming>>,
    machine: Machine,
    window: Arc<Window>,
    /// The other commands that the upstream has got. Made for the first one.
    outstanding: Option<Arc<Outstanding>>,
    /// The commands that former owners have not run. They go to the next one before any new command.
    returned: VecDeque<Returned>,
    /// The client's relays to other owners.
    relays: Arc<RelayPool>,
    pause: Pause,
    /// Shared with the multiplexer.
    exemption: Arc<Exemption>,
    urgent: Arc<Urgent>,
    timer: Pin<Box<Sleep>>,
    armed: Option<Instant>,
}

impl Pipeline {
    /// The only pipeline of a bound client. `here` is the room if this node owns it.
    pub(crate) fn bound(client: Arc<Client>, room: RoomName, here: Option<RoomHandle>) -> Self {
        let relays = RelayPool::new(client.clone());
        let upstream = here.map(|room| LocalUpstream::boxed(client.clone(), room));
        Self { upstream, ..Self::with_relays(client, room, relays) }
    }

    fn with_relays(client: Arc<Client>, room: RoomName, relays: Arc<RelayPool>) -> Self {
        let role = if client.is_bound { Role::Bound } else { Role::Multiplexed };
        Self {
            room,
            client,
            machine: Machine::new(role),
            upstream: None,
            joined: None,
            resuming: None,
            window: Arc::default(),
            outstanding: None,
            returned: VecDeque::new(),
            relays,
            pause: Pause::default(),
            exemption: Arc::default(),
            urgent: Arc::default(),
            timer: Box::pin(tokio::time::sleep(Duration::ZERO)),
            armed: None,
        }
    }

    /// The room.
    pub(crate) fn room(&self) -> &RoomName {
        &self.room
    }

    /// The life that the client joined. Commands without a `life` mean this one, also under a new owner.
    fn life(&self) -> Option<LifeId> {
        self.joined.as_ref().map(|joined| joined.delivered.life)
    }

    /// Whether the client has a subscription or a view that depends on the upstream.
    fn receives_from_upstream(&self) -> bool {
        let is_joined_there = match self.served() {
            Some(Served::Upstream) => true,
            Some(Served::Mirror(_)) => self.client.is_bound,
            None => false,
        };
        is_joined_there || self.resuming.is_some() || self.client.watches.has_upstream(&self.room)
    }

    /// Whether the client expects messages or the values of a view.
    fn receives(&self) -> bool {
        self.served().is_some() || self.resuming.is_some() || self.client.watches.has(&self.room)
    }

    /// Gives up the upstream of an idle pipeline.
    fn release(&mut self) {
        self.tell(Notice::Released);
        self.upstream = None;
    }

    /// Tells the upstream, if there is one.
    fn tell(&mut self, notice: Notice<'_>) {
        if let Some(upstream) = &mut self.upstream {
            upstream.tell(notice);
        }
    }

    /// The node of the upstream.
    fn owner(&self) -> ServedBy {
        self.upstream.as_ref().map_or(ServedBy::Nobody, |upstream| upstream.owner())
    }

    /// Whether nothing that the client sent or expects depends on the upstream, so that the pipeline can end.
    fn is_unused(&self) -> bool {
        self.window.status().is_clear() && !self.receives_from_upstream()
    }

    /// Whether the owner has yet to answer a command, which a later join must not overtake, and which may have to follow the room.
    fn awaits_reply(&self) -> bool {
        self.upstream.as_ref().is_some_and(|upstream| upstream.status().owes_reply)
            || self.outstanding.as_ref().is_some_and(|outstanding| !outstanding.is_empty())
    }

    /// Whether the upstream has answered that it no longer owns the room.
    fn has_returned(&self) -> bool {
        self.outstanding.as_ref().is_some_and(|outstanding| outstanding.has_returned())
    }

    /// Carries out a command. Returns when the pipeline can take the next one: publishes may still be in flight, every
    /// other command is answered.
    pub(crate) fn handle(
        &mut self,
        command: Command,
        responder: Responder,
    ) -> impl Future<Output = Flow> + Send {
        match command {
            Command::Publish(publish)
                if self.upstream.is_some() && !self.is_over() && !self.client.is_revoked() =>
            {
                let submission = self.publish(publish, responder);
                self.conclude(submission).left_future()
            }
            // Boxed, because an idle pipeline's task is as large as its largest future.
            command => self.handle_any(command, responder).boxed().right_future(),
        }
    }

    async fn handle_any(&mut self, command: Command, responder: Responder) -> Flow {
        if self.is_over() && Box::pin(self.follow_room()).await == Flow::End {
            // Before the client is closed.
            let error = self.window.status().outage.map_or_else(errors::no_owner, Outage::error);
            responder.answer(Err(error));
            return self.close();
        }
        let mut submission = None;
        match command {
            _ if self.client.is_revoked() => responder.answer(Err(errors::revoked_meanwhile())),
            Command::Publish(publish) => submission = self.connect_and_publish(publish, responder).await,
            other => self.request(other, responder).await,
        }
        self.conclude(submission).await
    }

    async fn conclude(&mut self, submission: Option<Submission>) -> Flow {
        if let Some(submission) = submission {
            self.submit(submission).await;
        }
        if self.is_over() {
            return self.let_go().await;
        }
        if !self.returned.is_empty() && Box::pin(self.resend_returned()).await == Flow::End {
            return self.close();
        }
        Flow::On
    }

    /// Waits until nothing that takes another way to the owner can overtake the commands so far.
    async fn finish_earlier_commands(&mut self) {
        self.conclude(None).await;
        self.await_earlier_commands().await;
    }

    /// Ends the subscription and the views, as the client's new token does not allow them. The next join is refused and says
    /// why.
    pub(crate) fn forbid(&mut self) {
        if !self.receives() {
            return;
        }
        self.end_subscriptions();
        self.joined = None;
        self.client.push(Push::Moved(OwnerHint::unknown(self.room.clone())));
    }

    /// Ends the subscription and the views, here and at the owner. The upstream stays.
    fn end_subscriptions(&mut self) {
        if !self.receives() {
            return;
        }
        let views = self.unsubscribe();
        self.tell(Notice::Unwatched(&views));
        self.tell(Notice::Unsubscribed);
    }

    /// Ends the subscription and the views at this node, and returns the views.
    fn unsubscribe(&mut self) -> Vec<Arc<ViewId>> {
        if let Some(joined) = &mut self.joined {
            joined.served = None;
        }
        self.resuming = None;
        self.client.send(Outgoing::Unsubscribe(self.room.clone()));
        self.client.watches.end_all(&self.room)
    }

    /// Disconnects a bound client whose new token does not allow its subscription or views.
    pub(crate) fn recheck_bound(&mut self) {
        self.exemption.note_token(&self.client, &self.room);
        if self.receives() && !self.client.may_receive(&self.room) {
            self.client.end(CloseCode::Forbidden, "the new token does not allow this subscription");
        }
    }

    /// Whether a bound client still takes commands. After its room has moved it does so only briefly, or a client that
    /// ignores `moved` would stay.
    pub(crate) fn takes_commands(&self) -> bool {
        self.machine.leaving().is_none_or(|until| Instant::now() < until)
    }

    /// Whether the upstream must be given up: it is lost, or a publish was refused or has an unknown outcome.
    fn is_over(&self) -> bool {
        let Some(upstream) = &self.upstream else { return false };
        !upstream.is_current() || self.machine.has_failed(self.window.status()) || self.has_returned()
    }

    /// Waits for the next event. Cancel-safe.
    pub(crate) async fn watch(&mut self) -> PipelineEvent {
        if self.exemption.is_due() {
            return PipelineEvent::NewToken;
        }
        let lost = async {
            match &mut self.upstream {
                Some(upstream) => tokio::select! {
                    () = upstream.lost() => {}
                    Some(()) = OptionFuture::from(self.outstanding.as_deref().map(Outstanding::any_returned)) => {}
                    () = self.window.failure(|window| self.machine.has_failed(window)) => {}
                },
                // Nothing is in flight.
                None => pending().await,
            }
        };
        let left = async {
            match self.machine.leaving() {
                // Boxed, because it is rare and every idle pipeline waits here.
                Some(at) => Box::pin(tokio::time::sleep_until(at).then(|()| self.window.idle())).await,
                None => pending().await,
            }
        };
        let timer = async {
            match self.armed {
                Some(_) => self.timer.as_mut().await,
                None => pending().await,
            }
        };
        let waited = async {
            match &mut self.resuming {
                Some(resuming) => resuming.waited().await,
                None => pending().await,
            }
        };
        tokio::select! {
            () = lost => PipelineEvent::Over,
            waited = waited => PipelineEvent::Resume(waited),
            () = timer => PipelineEvent::Deadline,
            () = left => PipelineEvent::Left,
        }
    }

    /// Handles an event of [`Pipeline::watch`].
    pub(crate) async fn react(&mut self, event: PipelineEvent) -> Flow {
        match event {
            PipelineEvent::Left => return self.close(),
            PipelineEvent::Over => return self.let_go().await,
            PipelineEvent::NewToken => Box::pin(self.recheck_exemption()).await,
            PipelineEvent::Resume(waited) => Box::pin(self.resume(waited)).await,
            PipelineEvent::Deadline => {
                let next = self.window.expire(Instant::now());
                self.arm(next);
                if self.window.status().is_fenced() {
                    return self.let_go().await;
                }
            }
        }
        Flow::On
    }

    /// Gives the upstream up, and closes a bound client that has nothing left to do.
    async fn let_go(&mut self) -> Flow {
        match Box::pin(self.follow_room()).await {
            Flow::On => Flow::On,
            Flow::End => self.close(),
        }
    }

    /// Waits until no publish is in flight. If the room moves meanwhile, they follow it; those of a bound client do not.
    pub(crate) async fn settle(&mut self) {
        let window = self.window.clone();
        if self.client.is_bound {
            return window.idle().await;
        }
        loop {
            let event = tokio::select! {
                biased;
                () = window.idle() => return,
                event = self.watch() => event,
            };
            self.react(event).await;
        }
    }

    /// Waits briefly for the outcomes of the commands in flight, and then closes a bound client.
    pub(crate) async fn finish(&mut self) {
        let until = Instant::now() + LAST_OUTCOMES;
        drop(timeout_at(until, self.settle()).await);
        self.window.give_up();
        self.client.close(until).await;
    }

    /// Closes a bound client.
    fn close(&self) -> Flow {
        match self.window.status().outage {
            Some(outage) => self.client.close_with(CloseCode::Moved, outage.error().message),
            None => self.client.close_with(CloseCode::Moved, "the room has another owner"),
        }
        Flow::End
    }

    fn arm(&mut self, at: Option<Instant>) {
        self.armed = at;
        if let Some(at) = at {
            self.timer.as_mut().reset(at);
        }
    }
}
