//! Shares a pipeline's [`Order`] with the owner's callbacks, answers the publishes that leave it, and wakes the pipeline.

use std::sync::Arc;

use parking_lot::Mutex;
use roomkeeper_host::errors;
use roomkeeper_host::order::{Completed, Entered, Failed, Order, Ticket, WindowStatus};
use roomkeeper_owner::Proposal;
use roomkeeper_protocol::{Error, Publish, Reply};
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::client::Responder;

/// The publishes of one client to one room that are in flight. Bounded by the client's units.
#[derive(Default)]
pub(crate) struct Window {
    order: Mutex<Order<Entry>>,
    /// Notified when the window is fenced or broken. Every pipeline waits for this, so an ack must not notify it.
    failed: Notify,
    /// Notified then too, and when the last publish is answered.
    changed: Notify,
}

struct Entry {
    responder: Responder,
    /// Kept to be sent again. Shares its data with what was sent.
    publish: Publish,
}

impl Window {
    pub(crate) fn status(&self) -> WindowStatus {
        self.order.lock().status()
    }

    /// Takes a publish and returns where its outcome goes. `None`: it must not be proposed now.
    pub(crate) fn enter(
        self: &Arc<Self>,
        responder: Responder,
        deadline: Instant,
        publish: Publish,
    ) -> Option<InFlight> {
        let mut order = self.order.lock();
        let proposal = Proposal {
            arrived: responder.taken(),
            deadline,
            sequence: order.sequence().clone(),
            trace: responder.trace.clone(),
            is_resent: false,
        };
        let entered = order.enter(Entry { responder, publish }, deadline);
        drop(order);
        match entered {
            Entered::Send(ticket) => Some(InFlight { window: Some(self.clone()), ticket, proposal }),
            Entered::Kept => None,
            Entered::Refused(entry) => {
                entry.responder.answer(Err(self.status().fence_error()));
                None
            }
        }
    }

    /// Everything in flight, in order, for the next owner.
    pub(crate) fn again(self: &Arc<Self>) -> Vec<(Publish, InFlight)> {
        let mut order = self.order.lock();
        order.begin_round();
        let again = order.in_flight().map(|(ticket, Entry { responder, publish }, deadline)| {
            let proposal = Proposal {
                arrived: responder.taken(),
                deadline,
                sequence: order.sequence().clone(),
                trace: responder.trace.clone(),
                is_resent: true,
            };
            let answer = InFlight { window: Some(self.clone()), ticket, proposal };
            (publish.clone(), answer)
        });
        again.collect()
    }

    /// The earliest deadline of the publishes in flight.
    pub(crate) fn first_deadline(&self) -> Option<Instant> {
        self.order.lock().first_deadline()
    }

    /// Resolves when the window has failed in a way that `matters`.
    pub(crate) async fn failure(&self, matters: impl Fn(WindowStatus) -> bool) {
        self.until(&self.failed, matters).await;
    }

    /// Resolves when no further outcome is expected.
    pub(crate) async fn settled(&self) {
        self.until(&self.changed, |status| status.is_broken || !status.has_publishes).await;
    }

    /// Resolves when nothing is in flight.
    pub(crate) async fn idle(&self) {
        self.until(&self.changed, |status| !status.has_publishes).await;
    }

    /// See [`Order::give_up`].
    pub(crate) fn give_up(&self) {
        let failed = self.order.lock().give_up(Instant::now());
        self.fail(failed);
    }

    /// Takes no more publishes, as the outcome of one that never entered is unknown to its client.
    pub(crate) fn fence(&self) {
        let failed = self.order.lock().fence(Instant::now());
        self.fail(failed);
    }

    /// Takes publishes again: the client has joined or left.
    pub(crate) fn reopen(&self) {
        self.order.lock().reopen();
    }

    /// See [`Order::expire`]. Returns the earliest deadline left.
    pub(crate) fn expire(&self, now: Instant) -> Option<Instant> {
        let failed = self.order.lock().expire(now);
        if !failed.is_empty() {
            self.fail(failed);
        }
        self.first_deadline()
    }

    fn complete(&self, ticket: Ticket, result: Result<Reply, Error>) {
        let mut order = self.order.lock();
        let completed = order.complete(ticket, result.as_ref().err(), Instant::now());
        let is_idle = !order.status().has_publishes;
        drop(order);
        match completed {
            Completed::Ignored => {}
            Completed::Broken => self.fail(Failed::new()),
            Completed::Answered(entry) => {
                entry.responder.answer(result);
                if is_idle {
                    self.changed.notify_waiters();
                }
            }
            Completed::Fenced(entry, others) => {
                entry.responder.answer(result);
                self.fail(others);
            }
        }
    }

    fn fail(&self, failed: Failed<Entry>) {
        for (entry, error) in failed {
            entry.responder.answer(Err(error));
        }
        self.failed.notify_waiters();
        self.changed.notify_waiters();
    }

    async fn until(&self, changes: &Notify, reached: impl Fn(WindowStatus) -> bool) {
        loop {
            let changed = changes.notified();
            tokio::pin!(changed);
            // Before the check, so that no change is missed.
            changed.as_mut().enable();
            if reached(self.status()) {
                return;
            }
            changed.await;
        }
    }
}

/// Receives the outcome of one publish. If it is dropped, the outcome is unknown.
pub(crate) struct InFlight {
    /// `None` once the outcome is given.
    window: Option<Arc<Window>>,
    ticket: Ticket,
    pub(super) proposal: Proposal,
}

impl InFlight {
    pub(crate) fn give(mut self, result: Result<Reply, Error>) {
        self.complete(|| result);
    }

    fn complete(&mut self, result: impl FnOnce() -> Result<Reply, Error>) {
        if let Some(window) = self.window.take() {
            window.complete(self.ticket, result());
        }
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        self.complete(|| Err(errors::fenced()));
    }
}
