//! Admits a client's publishes, and hands them to the upstream.

use std::future::pending;

use roomkeeper_owner::customers::Denial;
use roomkeeper_owner::limits::{Exceeded, Publisher};
use roomkeeper_owner::metrics::ServedBy;
use roomkeeper_owner::{Admitted, Deadline, Unadmitted};
use roomkeeper_protocol::{Error, OwnerHint, Publish, Push, RoomRef};
use tokio::time::Instant;

use super::Pipeline;
use super::window::InFlight;
use crate::client::Responder;

impl Pipeline {
    pub(super) async fn publish(&mut self, publish: Publish, mut responder: Responder) {
        let limits = Deadline::of_publish(&self.client.rooms.config(), responder.taken(), publish.timeout_ms);
        let deadline = limits.reply;
        responder.trace.set("roomkeeper.room", &self.room);
        if self.upstream.is_none()
            && let Err(error) = Box::pin(self.connect_for_publish(limits)).await
        {
            return responder.answer(Err(error));
        }
        responder.note_owner(self.owner());
        if let Err(exceeded) = self.admit(publish.messages.len(), Instant::now()) {
            return responder.answer(Err(exceeded.into()));
        }
        let life = publish.room.life.or(self.life());
        let publish = Publish { room: RoomRef { life, ..publish.room }, ..publish };
        let admitted = match self.admit_at_owner(&publish, responder.taken()).await {
            Ok(admitted) => admitted,
            Err(error) => return responder.answer(Err(error)),
        };
        let entered = self.window.enter(responder, deadline, publish.clone(), admitted);
        if self.armed.is_none_or(|armed| deadline < armed) {
            self.arm(Some(deadline));
        }
        if let Some(answer) = entered {
            self.submit(publish, answer).await;
        }
    }

    /// Whether a rate limit still refuses its publishes.
    pub(super) fn is_limited(&self) -> bool {
        self.limited.is_some_and(|(_, until)| Instant::now() < until) || self.denial().is_some()
    }

    /// The limit of a customer that still refuses its publishes.
    fn denial(&self) -> Option<&Denial> {
        self.denied.as_deref().filter(|denial| denial.until.is_some_and(|until| Instant::now() < until))
    }

    /// Checks the rates for `messages` more messages. Not called when publishes go to the next owner: the former one
    /// may have stored them, so a definite refusal would be wrong.
    pub(super) fn admit(&mut self, messages: usize, now: Instant) -> Result<(), Exceeded> {
        let limiter = self.client.rooms.limiter();
        if !limiter.limits_messages() && !limiter.work.is_limited() {
            return Ok(());
        }
        if let Some((exceeded, until)) = self.limited.filter(|(_, until)| now < *until) {
            return Err(limiter.still(exceeded, until - now));
        }
        let meter = self.client.meter();
        let user = meter.map(|_| self.client.user());
        let room = (self.owner() == ServedBy::Here).then_some(&self.room);
        let by = Publisher { meter, user: user.as_ref(), room };
        let has_paid = room.map_or(Ok(()), |_| limiter.work.check(&self.client.user(), now));
        let admitted = has_paid.and_then(|()| limiter.publish(by, messages, now));
        self.limited = admitted.err().and_then(|exceeded| Some((exceeded, exceeded.until(now)?)));
        admitted
    }

    /// Checks the owner's limits, and remembers a refusal.
    async fn admit_at_owner(&mut self, publish: &Publish, arrived: Instant) -> Result<Admitted, Error> {
        if self.denial().is_none() {
            self.denied = None;
        }
        let upstream = self.upstream.as_mut().expect("a publish has found its upstream");
        let admitted = upstream.admit(publish, arrived, self.denied.as_deref()).await;
        admitted.map_err(|refusal| match refusal {
            Unadmitted::Work(exceeded) => {
                self.limited = exceeded.until(Instant::now()).map(|until| (exceeded, until));
                exceeded.into()
            }
            Unadmitted::Customer(denial, error) => {
                self.denied = Some(denial);
                *error
            }
        })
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

    /// Hands a publish to the upstream. Waits while the owner's queue is full, until a publish in flight is overdue.
    pub(super) async fn submit(&mut self, publish: Publish, answer: InFlight) {
        let Self { upstream, window, timer, armed, .. } = self;
        let mut submitting =
            upstream.as_mut().expect("a publish has found its upstream").publish(publish, answer);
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
                () = overdue => {}
            }
            *armed = window.expire(Instant::now());
            // `None`: everything is answered, including this publish.
            let Some(at) = *armed else { return };
            timer.as_mut().reset(at);
        }
    }
}
