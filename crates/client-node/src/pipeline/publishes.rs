//! Admits a client's publishes, and hands them to the upstream.

use std::future::pending;

use futures::future::BoxFuture;
use roomkeeper_host::Deadline;
use roomkeeper_limits::{Exceeded, Pause};
use roomkeeper_protocol::{Error, OwnerHint, Publish, Push, RoomRef};
use tokio::time::Instant;

use super::Pipeline;
use super::window::InFlight;
use crate::client::Responder;

/// A publish that the upstream has yet to take.
pub(super) type Submission = BoxFuture<'static, ()>;

impl Pipeline {
    /// As [`Pipeline::publish`], for a pipeline that may have no upstream.
    pub(super) async fn connect_and_publish(
        &mut self,
        publish: Publish,
        responder: Responder,
    ) -> Option<Submission> {
        let deadline =
            Deadline::of_publish(&self.client.rooms.config(), responder.taken(), publish.timeout_ms);
        if self.upstream.is_none()
            && let Err(error) = Box::pin(self.connect_for_publish(deadline)).await
        {
            responder.trace.set("roomkeeper.room", &self.room);
            responder.answer(Err(error));
            return None;
        }
        self.publish(publish, responder)
    }

    /// Takes a publish into the window. `None`: it is answered, or waits for the next owner.
    pub(super) fn publish(&mut self, publish: Publish, mut responder: Responder) -> Option<Submission> {
        let deadline =
            Deadline::of_publish(&self.client.rooms.config(), responder.taken(), publish.timeout_ms).reply;
        responder.trace.set("roomkeeper.room", &self.room);
        responder.note_owner(self.owner());
        if let Err(exceeded) = self.charge_sender(publish.messages.len()) {
            responder.answer(Err(exceeded.into()));
            return None;
        }
        let life = publish.room.life.or(self.life());
        let publish = Publish { room: RoomRef { life, ..publish.room }, ..publish };
        let entered = self.window.enter(responder, deadline, publish.clone());
        if self.armed.is_none_or(|armed| deadline < armed) {
            self.arm(Some(deadline));
        }
        entered.map(|answer| self.submission(publish, answer))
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
        if self.machine.on_no_owner(Instant::now()) {
            self.end_subscriptions();
            self.client.push(Push::Moved(OwnerHint::unknown(self.room.clone())));
        }
        Err(error)
    }

    pub(super) fn submission(&self, publish: Publish, answer: InFlight) -> Submission {
        self.upstream.as_ref().expect("a publish has found its upstream").publish(publish, answer)
    }

    /// Waits until the upstream has taken a publish or is lost, or a publish in flight is overdue.
    pub(super) async fn submit(&mut self, mut submitting: Submission) {
        let Self { upstream, window, timer, armed, .. } = self;
        let upstream = upstream.as_mut().expect("a publish has found its upstream");
        loop {
            let overdue = async {
                match armed {
                    Some(_) => timer.as_mut().await,
                    None => pending().await,
                }
            };
            tokio::select! {
                biased;
                () = &mut submitting => return,
                () = upstream.lost() => return,
                () = overdue => {}
            }
            *armed = window.expire(Instant::now());
            // `None`: everything is answered, including this publish.
            let Some(at) = *armed else { return };
            timer.as_mut().reset(at);
        }
    }
}
