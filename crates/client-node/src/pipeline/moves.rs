//! How a pipeline finds its room's owner, and goes on when the room moves.
//!
//! Publishes in flight go to the next owner from here, in their order, and so do the commands that the former owner has not run. Views
//! follow too (`resume`).

use std::time::Duration;

use futures::future::Either;
use roomkeeper_host::metrics::ServedBy;
use roomkeeper_host::router::{OWNERSHIP_ENDS, SETTLE_TIMEOUT, route_after};
use roomkeeper_host::{Deadline, Owner, Tenure, errors};
use roomkeeper_owner::{Call, FORMER_OWNER_GRACE, RoomHandle};
use roomkeeper_protocol::{Command, Create, Error, Placement, Push};
use roomkeeper_relay::{Failure, RelayError};
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_util::sync::CancellationToken;

use super::Pipeline;
use super::machine::{Machine, OwnerState, Step, Wait};
use super::upstream::{LinkedUpstream, LocalUpstream, Notice, Status, Upstream};
use crate::client::{Responder, Sent};

impl Pipeline {
    /// Connects to the room's owner, unless the pipeline has an upstream.
    ///
    /// # Errors
    /// `unavailable`, `timeout`: no owner can be reached before `deadline`.
    pub(super) async fn ensure_upstream(
        &mut self,
        stale: Option<Tenure>,
        deadline: Deadline,
    ) -> Result<(), Error> {
        if self.upstream.is_none() {
            self.upstream = Some(Box::pin(self.connect(stale, deadline)).await?);
        }
        Ok(())
    }

    fn connect(
        &self,
        stale: Option<Tenure>,
        deadline: Deadline,
    ) -> impl Future<Output = Result<Box<dyn Upstream>, Error>> + use<> {
        let client = self.client.clone();
        let relays = self.relays.clone();
        let room = self.room.clone();
        let shard = self.life().map(|life| life.shard);
        async move {
            let rooms = &client.rooms;
            let relays = &relays;
            let room = &room;
            let local = |room, _| async move { Ok::<_, Error>(Either::Left(RoomHandle::from(room))) };
            let remote = |owner: Owner, _| async move {
                tokio::select! {
                    relay = relays.relay(&owner) => Ok(Either::Right((relay?, owner.clone()))),
                    // Nothing is sent yet, so there is no reason to wait for a former owner.
                    () = route_after(rooms.host().as_ref(), owner.shard, owner.epoch) => {
                        Err(RelayError::Unsent("the room has another owner".to_owned()))
                    }
                }
            };
            let call = Call { is_repeatable: true, stale, shard, ..Call::new(room, deadline) };
            let found = rooms.call(call, local, remote).await.map_err(|error| Failure::from(error).error)?;
            Ok(match found {
                Either::Left(here) => LocalUpstream::boxed(client.clone(), here),
                Either::Right((relay, owner)) => {
                    LinkedUpstream::boxed(client.clone(), relay, room.clone(), owner)
                }
            })
        }
    }

    /// Before a `create`: puts the room on the shard that it asks for, unless the room has one already, and gives up an upstream in
    /// another shard. `None`: the command is answered.
    pub(super) async fn place(
        &mut self,
        create: Create,
        responder: Responder,
        deadline: Deadline,
    ) -> Option<(Create, Responder)> {
        let rooms = self.client.rooms.clone();
        let placed = match create.placement {
            Some(Placement::LeastLoaded) => rooms.router().place(&self.room, deadline.owner).await.map(Some),
            _ => Ok(None),
        };
        let shard = match placed {
            Ok(shard) => shard,
            Err(error) => {
                responder.answer(Err(error));
                return None;
            }
        };
        let present = self.upstream.as_ref().map(|upstream| upstream.status().tenure.shard);
        if shard.zip(present).is_some_and(|(placed, present)| placed != present) {
            self.tell(Notice::Superseded);
            Box::pin(self.lose()).await;
        }
        Some((create, responder))
    }
}

/// How long to wait for the next owner once the node stops.
const STOPPING: Duration = Duration::from_secs(1);
/// Pause between two attempts to reach the next owner.
const RETRY: Duration = Duration::from_millis(50);

impl Pipeline {
    /// Gives the upstream up, and brings the commands that it has not run to the next owner.
    pub(super) async fn follow_room(&mut self) {
        self.lose().await;
        self.resend_returned().await;
    }

    pub(super) async fn resend_returned(&mut self) {
        while let Some((Sent { command, owner, deadline }, responder)) = self.returned.pop_front() {
            // A new token may have ended the room's views meanwhile.
            let is_forbidden = matches!(command, Command::Watch(_)) && !self.client.may_receive(&self.room);
            if self.client.is_revoked() {
                responder.answer(Err(errors::revoked_meanwhile()));
            } else if is_forbidden || !deadline.allows_retry() {
                responder.answer(Err(errors::no_owner()));
            } else {
                self.send_to_owner(command, responder, Some(owner), deadline).await;
            }
            if self.is_over() {
                self.lose().await;
            }
        }
    }

    /// As [`Pipeline::drop_upstream`], and collects the commands that the upstream returns.
    pub(super) async fn lose(&mut self) {
        if self.has_returned() {
            self.tell(Notice::Superseded);
        }
        let Some(outstanding) = self.outstanding.take() else { return self.drop_upstream().await };
        let grace_ends = Instant::now() + FORMER_OWNER_GRACE;
        // A watch can return only while its view lasts. Publishes need not wait for other replies.
        if self.upstream.as_ref().is_some_and(|upstream| upstream.status().owes_view) {
            drop(timeout_at(grace_ends, outstanding.settled()).await);
        }
        self.drop_upstream().await;
        drop(timeout_at(grace_ends, outstanding.settled()).await);
        for returned in outstanding.take_returned().rev() {
            self.returned.push_front(returned);
        }
    }

    /// Gives the upstream up: it is lost, or a publish was refused or has an unknown outcome. Resumes the views or tells the client where to
    /// go on, and hands publishes in flight to the next owner, or answers them.
    async fn drop_upstream(&mut self) {
        let Some(mut upstream) = self.upstream.take() else { return };
        if upstream.owner() != ServedBy::Here && self.is_unused() {
            // The next command finds the next owner.
            return upstream.tell(Notice::Abandoned);
        }
        if let Some(socket) = self.client.room_socket.as_ref().filter(|_| !upstream.is_current()) {
            socket.send_away();
        }
        let deadline = Instant::now() + SETTLE_TIMEOUT;
        match Machine::before_loss(self.window.status(), owner_state(&*upstream)) {
            Wait::EndOfOwnership => drop(timeout(OWNERSHIP_ENDS, upstream.lost()).await),
            Wait::Outcomes => drop(timeout_at(deadline, self.window.settled()).await),
            Wait::Nothing => {}
        }
        let Status { tenure, pause, .. } = upstream.status();
        if pause.is_active(Instant::now()) {
            self.pause = pause;
        }
        let receiving = self.receiving(&*upstream);
        let steps = self.machine.on_loss(self.window.status(), owner_state(&*upstream), receiving);
        tracing::debug!(room = %self.room, ?steps, "a pipeline gives its upstream up");
        for step in steps {
            match step {
                Step::Resume => self.resume_after(&mut *upstream),
                Step::Unsubscribe => upstream.tell(Notice::Unwatched(&self.unsubscribe())),
                Step::Fail => self.window.give_up(),
                Step::NameNextOwner | Step::NameOwner => {
                    let stale = (step == Step::NameNextOwner).then_some(tenure);
                    let hint = match upstream.status().hint {
                        Some(hint) => hint,
                        None => self.client.rooms.find_owner(&self.room, stale, deadline).await,
                    };
                    self.client.push(Push::Moved(hint));
                }
                Step::Abandon => upstream.tell(Notice::Abandoned),
                Step::ReopenAtOwner => upstream.tell(Notice::Reopened),
                Step::Resend => self.resend(tenure).await,
            }
        }
    }

    /// Hands publishes in flight to the next owner. They end unknown if there is none before the first deadline.
    async fn resend(&mut self, former: Tenure) {
        let first = self.window.first_deadline().unwrap_or_else(Instant::now);
        let deadline = Deadline::of_command(&self.client.rooms.config(), Instant::now()).capped(first);
        let stop = self.client.stop.clone();
        loop {
            let found = tokio::select! {
                found = self.ensure_upstream(Some(former), deadline) => found,
                () = stopped_for(&stop, STOPPING) => Ok(()),
            };
            match found {
                Ok(()) => break,
                Err(error) if Instant::now() + RETRY < deadline.owner => {
                    tracing::debug!(room = %self.room, %error, "the next owner is not reached yet");
                    sleep(RETRY).await;
                }
                Err(_) => break,
            }
        }
        match &mut self.upstream {
            Some(upstream) => upstream.tell(Notice::Reopened),
            None => {
                self.window.give_up();
                if self.machine.on_no_owner() {
                    self.end_subscriptions();
                    let hint = self.client.rooms.find_owner(&self.room, Some(former), Instant::now()).await;
                    self.client.push(Push::Moved(hint));
                }
                return;
            }
        }
        if self.client.is_revoked() {
            self.window.give_up();
            return;
        }
        for (publish, proposal, answer) in self.window.again(|kept| kept.publish.clone()) {
            let window = self.window.status();
            // An earlier one has failed, perhaps before the owner had it.
            if window.is_broken || window.is_fenced() {
                return;
            }
            self.submit(publish, proposal, answer).await;
        }
    }
}

fn owner_state(upstream: &dyn Upstream) -> OwnerState {
    if upstream.is_current() {
        return OwnerState::Current;
    }
    let status = upstream.status();
    match status.hint {
        Some(hint) if hint.epoch == status.tenure.epoch => OwnerState::Fencing,
        Some(_) | None => OwnerState::Gone,
    }
}

async fn stopped_for(stop: &CancellationToken, time: Duration) {
    stop.cancelled().await;
    sleep(time).await;
}
