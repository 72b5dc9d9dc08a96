//! Runs a channel's commands to one room, in order. Each room has a task, so that a slow one holds up no other.
//!
//! When a publish has an unknown outcome, the room is fenced: it refuses the later ones until the other node sends `leave` or `join`.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::channel::mpsc::{self, UnboundedReceiver, UnboundedSender};
use futures::future::{BoxFuture, Fuse};
use futures::{FutureExt, Stream, StreamExt};
use roomkeeper_delivery::subscription::DeliveredFrom;
use roomkeeper_host::metrics::ServedBy;
use roomkeeper_host::order::Order;
use roomkeeper_host::router::{OWNERSHIP_ENDS, SETTLE_TIMEOUT};
use roomkeeper_host::{Deadline, Route, errors};
use roomkeeper_protocol::{Command, Error, Publish, Push};
use roomkeeper_types::RoomName;
use tokio::task::coop::cooperative;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

use super::Channel;
use super::output::Outgoing;
use super::publishes::Publishes;
use super::replier::Replier;
use crate::call::Call;
use crate::handle::{Respond, RoomHandle};
use crate::local::LocalRoom;

/// A task that nothing depends on ends after this long without a command. A customer's limit pauses a sender for no longer.
const IDLE_MAX: Duration = Duration::from_secs(3);

pub(super) struct RoomTask {
    pub(super) channel: Arc<Channel>,
    pub(super) name: RoomName,
    /// `None`: the next command checks whether this node owns the room.
    room: Option<RoomHandle>,
    /// Resolves when the ownership of `room` ends.
    lost: Fuse<BoxFuture<'static, ()>>,
    publishes: Arc<Publishes>,
    /// No publish is overdue before this.
    due: Option<Instant>,
    /// Whether the other node knows of the fence.
    is_fence_told: bool,
    pub(super) is_subscribed: bool,
    /// Where the subscriptions since the last `leave` began.
    pub(super) delivered: Option<DeliveredFrom>,
}

impl RoomTask {
    /// Returns the task's queue.
    pub(super) fn spawn(channel: Arc<Channel>, name: RoomName) -> UnboundedSender<(Command, Replier)> {
        let (sender, queue) = mpsc::unbounded();
        let task = Self {
            channel: channel.clone(),
            name,
            room: None,
            lost: Fuse::terminated(),
            publishes: Arc::default(),
            due: None,
            is_fence_told: false,
            is_subscribed: false,
            delivered: None,
        };
        channel.rooms.spawn_for_client(task.run(queue));
        sender
    }

    /// Rare steps are boxed, because an idle task is as large as its largest future.
    async fn run(mut self, mut queue: UnboundedReceiver<(Command, Replier)>) {
        let mut idle_at = Instant::now() + IDLE_MAX;
        // Postponing a timer takes no lock, unlike starting one.
        let mut timer = pin!(sleep_until(idle_at));
        loop {
            let may_end = !self.receives() && !self.publishes.status().is_fenced();
            let wake_at = self.due.into_iter().chain(may_end.then_some(idle_at)).min();
            if let Some(at) = wake_at {
                timer.as_mut().reset(at);
            }
            let next = tokio::select! {
                biased;
                next = cooperative(queue.next()) => match next {
                    Some(next) => Some(next),
                    None => break,
                },
                () = &mut self.lost => None,
                () = self.publishes.failure() => None,
                () = &mut timer, if wake_at.is_some() => None,
            };
            self.check().await;
            match next {
                Some((Command::Publish(publish), replier)) => self.publish(publish, replier).await,
                Some((command, replier)) => Box::pin(self.request(command, replier)).await,
                None if Instant::now() < idle_at => continue,
                None if self.end_if_unused(&queue) => return,
                None => {}
            }
            self.check().await;
            idle_at = Instant::now() + IDLE_MAX;
        }
        self.unsubscribe();
        self.channel.watches.end_all(&self.name);
    }

    fn end_if_unused(&self, queue: &impl Stream) -> bool {
        let is_paused = self.room.as_ref().is_some_and(|room| room.pause().is_active(Instant::now()));
        if is_paused || self.receives() || !self.publishes.status().is_clear() {
            return false;
        }
        let mut queues = self.channel.queues.lock();
        let (queued, _) = queue.size_hint();
        queued == 0 && queues.remove(&self.name).is_some()
    }

    fn receives(&self) -> bool {
        self.is_subscribed || self.channel.watches.has(&self.name)
    }

    pub(super) fn unsubscribe(&mut self) {
        if std::mem::take(&mut self.is_subscribed) {
            self.channel.send(Outgoing::Unsubscribe(self.name.clone()));
        }
    }

    /// Takes publishes again.
    pub(super) fn reopen(&mut self) {
        if std::mem::take(&mut self.is_fence_told) {
            self.publishes.reopen();
        }
    }

    /// The room, if this node owns it. Otherwise the other node learns whom to ask.
    pub(super) async fn owned_room(&mut self, deadline: Deadline) -> Result<RoomHandle, Error> {
        if let Some(room) = &self.room {
            return Ok(room.clone());
        }
        let rooms = &self.channel.rooms;
        let call = Call { is_relayed: true, ..Call::new(&self.name, deadline) };
        match Box::pin(rooms.route(&call)).await {
            Route::Owned(owned) => {
                self.lost = owned.lost().fuse();
                let room = LocalRoom::new(rooms.clone(), owned, self.name.clone());
                Ok(self.room.insert(room.into()).clone())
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
        let window = self.publishes.status();
        if window.is_fenced() {
            return replier.respond(Err(window.fence_error()));
        }
        let room = match self.owned_room(deadline).await {
            Ok(room) => room,
            Err(error) => {
                self.due = self.publishes.fail(Order::fence);
                self.is_fence_told = true;
                return replier.respond(Err(error));
            }
        };
        replier.served_by = ServedBy::Here;
        self.due = Some(self.due.map_or(deadline.reply, |due| due.min(deadline.reply)));
        let Some((proposal, awaited)) = self.publishes.enter(replier, deadline.reply) else { return };
        let mut submitting =
            room.publish(self.channel.identity(), publish, proposal, |reply| awaited.give(reply));
        while let Some(due) = self.due
            && timeout_at(due, &mut submitting).await.is_err()
        {
            self.due = self.publishes.fail(Order::expire);
        }
    }

    /// Gives the room up if this node has lost it, or if a publish has failed or is overdue.
    async fn check(&mut self) {
        if self.due.is_some_and(|due| due <= Instant::now()) {
            self.due = self.publishes.fail(Order::expire);
        }
        let window = self.publishes.status();
        let has_failed = window.is_broken || (window.is_fenced() && !self.is_fence_told);
        if self.room.as_ref().is_some_and(|room| has_failed || !room.is_current()) {
            Box::pin(self.give_up()).await;
        }
    }

    /// Ends the subscription, the views and the publishes in flight, and pushes `moved` if there were any.
    pub(super) async fn give_up(&mut self) {
        let Some(room) = self.room.take() else { return };
        self.lost = Fuse::terminated();
        let until = Instant::now() + SETTLE_TIMEOUT;
        if self.publishes.status().is_broken && room.is_current() {
            // The log may learn of a move before this node does.
            drop(timeout(OWNERSHIP_ENDS, room.owned().lost()).await);
        } else {
            drop(timeout_at(until, self.publishes.settled()).await);
        }
        let window = self.publishes.status();
        let must_tell = self.receives() || !(window.is_clear() || self.is_fence_told);
        self.unsubscribe();
        self.channel.watches.end_all(&self.name);
        let stale = (!room.is_current()).then(|| room.owned().tenure());
        if stale.is_none() && window.outage.is_some() {
            // Before `moved`, so that the other node learns the cause and does not resend.
            self.publishes.fail(Order::give_up);
        }
        if must_tell {
            let hint = self.channel.rooms.find_owner(&self.name, stale, until).await;
            self.channel.push(Push::Moved(hint));
        }
        // After `moved`, so that the other node brings them to the next owner.
        self.due = self.publishes.fail(Order::give_up);
        self.is_fence_told = self.publishes.status().is_fenced();
    }
}
