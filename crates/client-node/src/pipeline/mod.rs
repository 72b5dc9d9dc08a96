//! A client's commands to one room, in order.
//!
//! A pipeline is an [actor](roomkeeper_fair::Actor): the connection's task runs it, and it has a task of its own only while it waits.
//! Each command comes with a [`Responder`], which answers it once, and goes to the pipeline's upstream: the room on this node, or a
//! relay to its owner. When the room moves, the pipeline changes its upstream and resends the publishes in flight.
//!
//! - `machine`: the decisions, without I/O. The other modules carry them out.
//! - `publishes`: how a publish is admitted and sent.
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

use std::collections::VecDeque;
use std::future::poll_fn;
use std::ops::ControlFlow;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};
use std::time::Duration;

use parking_lot::Mutex;
use roomkeeper_delivery::views::ViewId;
use roomkeeper_fair::Mailbox;
use roomkeeper_host::metrics::ServedBy;
use roomkeeper_host::window::Window;
use roomkeeper_host::{IdleTimer, errors};
use roomkeeper_limits::Pause;
use roomkeeper_protocol::{Command, OwnerHint, Push};
use roomkeeper_types::{LifeId, RoomName};
use tokio_util::task::task_tracker::TaskTrackerToken;

use crate::client::{Client, Outgoing, Outstanding, Responder, Returned};
use admit::Urgent;
use joins::Joined;
use machine::Machine;
use publishes::Kept;
use resume::{Resuming, Waited};
use table::{Shared, Table, Work};
use upstream::{Notice, RelayPool, Upstream};

pub(crate) use multiplexer::Multiplexer;

/// How long a client that this node disconnects waits for the outcomes in flight.
pub(crate) const LAST_OUTCOMES: Duration = Duration::from_secs(2);

/// What can happen to a pipeline between two commands.
enum Event {
    /// The upstream is lost or has returned a command, or a publish ended unknown.
    Over,
    /// A publish may be overdue.
    Deadline,
    /// The client has a new token, which needs a grant.
    NewToken,
    /// A resumption can take its next step.
    Resume(Waited),
    /// It has had no command for a while.
    Idle,
}

/// One room for one client.
struct Pipeline {
    room: RoomName,
    client: Arc<Client>,
    /// Where the room's commands go. `None`: the next command looks for the owner.
    upstream: Option<Box<dyn Upstream>>,
    /// `None` until the client joins, and after it has left.
    joined: Option<Joined>,
    /// Set while a view has yet to reach the next owner.
    resuming: Option<Box<Resuming>>,
    machine: Machine,
    window: Window<Kept>,
    /// The other commands that the upstream has got. Made for the first one.
    outstanding: Option<Arc<Outstanding>>,
    /// The commands that former owners have not run. They go to the next one before any new command.
    returned: VecDeque<Returned>,
    /// The client's relays to other owners.
    relays: Arc<RelayPool>,
    pause: Pause,
    idle: IdleTimer,
    shared: Arc<Shared>,
    /// Weak, so that the pipelines close with the multiplexer.
    table: Weak<Mutex<Table>>,
    _running: TaskTrackerToken,
}

impl roomkeeper_fair::Machine for Pipeline {
    type Input = Work;
    type Event = Event;

    /// All but the steps of a publish are boxed, because each input's future is as large as the largest of them.
    async fn handle(&mut self, work: Work, mailbox: &Mailbox<Self>) -> ControlFlow<()> {
        match work {
            Work::Command(next) => {
                let (command, responder) = *next;
                self.idle.note_use(responder.taken());
                if Urgent::includes(&command) {
                    self.shared.urgent.remove();
                }
                let leaves = matches!(command, Command::Leave(_) | Command::Unwatch(_));
                self.run(command, responder).await;
                if leaves && self.joined.is_none() {
                    return self.end_if_unused(mailbox);
                }
            }
            Work::Beat => self.beat(),
            Work::Forbidden if self.receives() && self.client.end_if_room_socket() => {}
            Work::Forbidden => self.forbid(),
            Work::LetLineBegin(line) => {
                Box::pin(self.finish_earlier_commands()).await;
                // The line's connection may have stopped.
                line.send(self.life()).ok();
            }
            Work::AwaitLine(ended) => drop(ended.await),
            // The event follows.
            Work::Recheck => {}
        }
        ControlFlow::Continue(())
    }

    fn poll_event(&mut self, context: &mut Context<'_>) -> Poll<Event> {
        if self.shared.exemption.is_due() {
            return Poll::Ready(Event::NewToken);
        }
        // Without an upstream, nothing is in flight.
        if let Some(upstream) = &mut self.upstream
            && (upstream.poll_lost(context).is_ready()
                || self.outstanding.as_ref().is_some_and(|it| it.poll_returned(context).is_ready())
                || self.window.poll_failure(context, |window| self.machine.has_failed(window)).is_ready())
        {
            return Poll::Ready(Event::Over);
        }
        if let Some(Poll::Ready(waited)) = self.resuming.as_mut().map(|it| it.poll_waited(context)) {
            return Poll::Ready(Event::Resume(waited));
        }
        if self.window.poll_due(context).is_ready() {
            return Poll::Ready(Event::Deadline);
        }
        if self.idle.poll_idle(context).is_ready() && !self.receives_from_upstream() {
            return Poll::Ready(Event::Idle);
        }
        Poll::Pending
    }

    async fn react(&mut self, event: Event, mailbox: &Mailbox<Self>) -> ControlFlow<()> {
        if !matches!(event, Event::Idle) {
            self.follow_event(event).await;
            return ControlFlow::Continue(());
        }
        self.idle.restart();
        if self.is_limited() { ControlFlow::Continue(()) } else { self.end_if_unused(mailbox) }
    }

    /// If this node disconnects the client, waits until no publish is in flight. If the room moves meanwhile, they follow it.
    async fn finish(&mut self) {
        while self.client.stop.is_cancelled() {
            let next = poll_fn(|context| {
                let event = self.poll_event(context);
                // Second, because the window wakes for what was polled last.
                if self.window.poll_idle(context).is_ready() { Poll::Ready(None) } else { event.map(Some) }
            });
            let Some(event) = next.await else { return };
            self.follow_event(event).await;
        }
    }
}

impl Drop for Pipeline {
    fn drop(&mut self) {
        if self.client.stop.is_cancelled() {
            self.window.give_up();
        }
    }
}

impl Pipeline {
    /// The life that the client joined. Commands without a `life` mean this one, also under a new owner.
    fn life(&self) -> Option<LifeId> {
        self.joined.as_ref().map(|joined| joined.delivered.life)
    }

    /// Whether the client has a view that depends on the upstream.
    fn receives_from_upstream(&self) -> bool {
        self.resuming.is_some() || self.client.watches.has_upstream(&self.room)
    }

    /// Whether the client expects messages or the values of a view.
    fn receives(&self) -> bool {
        self.followed().is_some() || self.resuming.is_some() || self.client.watches.has(&self.room)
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

    /// Whether nothing that the client sent or expects depends on the upstream.
    fn is_unused(&self) -> bool {
        self.window.status().is_clear() && !self.receives_from_upstream()
    }

    /// Takes the pipeline out of its multiplexer if nothing is lost by that.
    fn end_if_unused(&mut self, mailbox: &Mailbox<Self>) -> ControlFlow<()> {
        // Without a multiplexer, the pipeline is about to finish.
        let Some(table) = self.table.upgrade() else { return ControlFlow::Continue(()) };
        let mut table = table.lock();
        if !mailbox.is_empty() || !self.is_unused() || self.awaits_reply() {
            return ControlFlow::Continue(());
        }
        table.end_pipeline(&self.room, self.joined.take());
        self.tell(Notice::Abandoned);
        ControlFlow::Break(())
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

    /// Carries out a command. Returns when the pipeline can take the next one: publishes may still be in flight.
    async fn run(&mut self, command: Command, responder: Responder) {
        if self.is_over() {
            Box::pin(self.follow_room()).await;
        }
        match command {
            _ if self.client.is_revoked() => responder.answer(Err(errors::revoked_meanwhile())),
            Command::Publish(publish) => self.publish(publish, responder).await,
            other => Box::pin(self.request(other, responder)).await,
        }
        self.conclude().await;
    }

    /// Follows the room if the last command has found that it has moved.
    async fn conclude(&mut self) {
        if self.is_over() {
            Box::pin(self.follow_room()).await;
        } else if !self.returned.is_empty() {
            Box::pin(self.resend_returned()).await;
        }
    }

    /// Waits until nothing that takes another way to the owner can overtake the commands so far.
    async fn finish_earlier_commands(&mut self) {
        self.conclude().await;
        self.await_earlier_commands().await;
    }

    async fn follow_event(&mut self, event: Event) {
        match event {
            Event::Over => self.follow_room().await,
            Event::NewToken => self.recheck_exemption().await,
            Event::Resume(waited) => self.resume(waited).await,
            Event::Idle => self.idle.restart(),
            Event::Deadline => {
                self.window.expire();
                if self.window.status().is_fenced() {
                    self.follow_room().await;
                }
            }
        }
    }

    /// Ends the subscription and the views, as the client's new token does not allow them. The next join is refused and says
    /// why.
    fn forbid(&mut self) {
        if !self.receives() {
            return;
        }
        self.end_subscriptions();
        self.joined = None;
        self.client.push(Push::Moved(OwnerHint::unknown(self.room.clone())));
    }

    /// Ends the subscription and the views, here and at the owner. The upstream stays.
    fn end_subscriptions(&mut self) {
        if self.receives() {
            let views = self.unsubscribe();
            self.tell(Notice::Unwatched(&views));
        }
    }

    /// Ends the subscription and the views at this node, and returns the views.
    fn unsubscribe(&mut self) -> Vec<Arc<ViewId>> {
        if let Some(joined) = &mut self.joined {
            joined.followed = None;
        }
        self.resuming = None;
        self.client.send(Outgoing::Unsubscribe(self.room.clone()));
        self.client.watches.end_all(&self.room)
    }

    /// Whether the upstream must be given up: it is lost, or a publish was refused or has an unknown outcome.
    fn is_over(&self) -> bool {
        let Some(upstream) = &self.upstream else { return false };
        !upstream.is_current() || self.machine.has_failed(self.window.status()) || self.has_returned()
    }
}
