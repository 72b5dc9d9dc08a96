//! Admits a client's publishes, and hands them to the upstream.

use roomkeeper_host::Deadline;
use roomkeeper_host::window::{InFlight, Pending, Proposal};
use roomkeeper_limits::{Exceeded, Pause};
use roomkeeper_protocol::{Error, OwnerHint, Publish, Push, Reply};
use roomkeeper_telemetry::Trace;
use tokio::time::Instant;

use super::Pipeline;
use crate::client::Responder;

/// A publish in flight.
pub(super) struct Kept {
    responder: Responder,
    /// To be sent again. Shares its data with what was sent.
    pub(super) publish: Publish,
}

impl Pending for Kept {
    fn arrived(&self) -> Instant {
        self.responder.taken()
    }

    fn trace(&self) -> &Trace {
        &self.responder.trace
    }

    fn answer(self, reply: Result<Reply, Error>) {
        self.responder.answer(reply);
    }
}

impl Pipeline {
    /// Returns when the publish is answered, the upstream has taken it, or it waits in the window for the next owner.
    pub(super) async fn publish(&mut self, mut publish: Publish, mut responder: Responder) {
        let deadline =
            Deadline::of_publish(&self.client.rooms.config(), responder.taken(), publish.timeout_ms);
        responder.trace.set("roomkeeper.room", &self.room);
        if self.upstream.is_none()
            && let Err(error) = Box::pin(self.connect_for_publish(deadline)).await
        {
            return responder.answer(Err(error));
        }
        responder.note_owner(self.owner());
        if let Err(exceeded) = self.charge_sender(publish.messages.len()) {
            return responder.answer(Err(exceeded.into()));
        }
        if self.followed().is_some() {
            responder.note_echo(self.room.clone());
        }
        publish.room.life = publish.room.life.or(self.life());
        let kept = Kept { responder, publish: publish.clone() };
        if let Some((proposal, answer)) = self.window.enter(kept, deadline.reply) {
            self.submit(publish, proposal, answer).await;
        }
    }

    /// Whether a rate still refuses its publishes.
    pub(super) fn is_limited(&self) -> bool {
        let now = Instant::now();
        self.pause.is_active(now) || self.upstream.as_ref().is_some_and(|it| it.status().pause.is_active(now))
    }

    /// Counts a command's messages against the rates of its connection and user, once for all owners that it goes to.
    pub(super) fn charge_sender(&mut self, messages: usize) -> Result<(), Exceeded> {
        if messages == 0 {
            return Ok(());
        }
        let limiter = self.client.rooms.limiter();
        let now = Instant::now();
        self.pause.check(limiter, now)?;
        let charged = limiter.charge_sender(Some(&self.client.meter), &self.client.user(), messages, now);
        charged.inspect_err(|exceeded| self.pause = Pause::after(*exceeded, now))
    }

    /// Finds an upstream for a publish. If there is no owner in time, the outcome is unknown and the client has to join
    /// or leave. Until it does, no publish is taken, as none may overtake this one.
    async fn connect_for_publish(&mut self, deadline: Deadline) -> Result<(), Error> {
        if self.window.status().is_fenced() {
            return Err(self.window.status().fence_error());
        }
        let Err(error) = self.ensure_upstream(None, deadline).await else { return Ok(()) };
        self.window.fence();
        if self.machine.on_no_owner() {
            self.end_subscriptions();
            self.client.push(Push::Moved(OwnerHint::unknown(self.room.clone())));
        }
        Err(error)
    }

    /// Waits until the upstream has taken a publish or is lost, or a publish in flight is overdue.
    pub(super) async fn submit(&mut self, publish: Publish, proposal: Proposal, answer: InFlight<Kept>) {
        let upstream = self.upstream.as_mut().expect("a publish has found its upstream");
        if let Some(submitting) = upstream.publish(publish, proposal, answer) {
            self.wait_for(submitting).await;
        }
    }

    /// Waits for something that the upstream does, unless that is lost or a publish in flight is overdue first.
    pub(super) async fn wait_for(&mut self, done: impl Future<Output = ()>) {
        let upstream = self.upstream.as_mut().expect("a command has found its upstream");
        tokio::select! {
            biased;
            () = done => {}
            () = upstream.lost() => {}
            () = self.window.expired() => {}
        }
    }
}
