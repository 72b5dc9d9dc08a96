//! The publishes of a channel to one room that have no outcome yet. Only their repliers are kept, because the other node resends.

use std::sync::Arc;

use roomkeeper_fair::Mutex;
use roomkeeper_host::errors;
use roomkeeper_host::order::{Completed, Entered, Failed, Order, Ticket, WindowStatus};
use roomkeeper_protocol::{Error, Reply};
use tokio::sync::Notify;
use tokio::time::Instant;

use super::replier::Replier;
use crate::handle::Respond;
use crate::local::Proposal;

#[derive(Default)]
pub(super) struct Publishes {
    order: Mutex<Order<Replier>>,
    /// Notified when an outcome is unknown. The room's task always waits for this, so an ack must not notify it.
    failed: Notify,
    /// Notified by every outcome.
    completed: Notify,
}

impl Publishes {
    pub(super) fn status(&self) -> WindowStatus {
        self.order.lock().status()
    }

    /// `None`: the publish must not be proposed, because an earlier one has failed.
    pub(super) fn enter(
        self: &Arc<Self>,
        replier: Replier,
        deadline: Instant,
    ) -> Option<(Proposal, Awaited)> {
        let mut order = self.order.lock();
        let proposal = Proposal {
            arrived: replier.arrived,
            deadline,
            sequence: order.sequence().clone(),
            trace: replier.trace.clone(),
            is_resent: false,
        };
        match order.enter(replier, deadline) {
            Entered::Send(ticket) => Some((proposal, Awaited { publishes: Some(self.clone()), ticket })),
            Entered::Kept => None,
            Entered::Refused(replier) => {
                replier.respond(Err(order.status().fence_error()));
                None
            }
        }
    }

    /// Answers the publishes that a step of [`Order`] fails. Returns the earliest deadline left.
    pub(super) fn fail(&self, step: fn(&mut Order<Replier>, Instant) -> Failed<Replier>) -> Option<Instant> {
        let mut order = self.order.lock();
        answer(step(&mut order, Instant::now()));
        order.first_deadline()
    }

    pub(super) fn reopen(&self) {
        self.order.lock().reopen();
    }

    /// Resolves when an outcome may have become unknown.
    pub(super) async fn failure(&self) {
        self.failed.notified().await;
    }

    /// Resolves when no further outcome is expected.
    pub(super) async fn settled(&self) {
        while matches!(self.status(), WindowStatus { has_publishes: true, is_broken: false, .. }) {
            self.completed.notified().await;
        }
    }

    /// Replies under the lock, so that no `moved` overtakes an ack.
    fn complete(&self, ticket: Ticket, reply: Result<Reply, Error>) {
        let mut order = self.order.lock();
        match order.complete(ticket, reply.as_ref().err(), Instant::now()) {
            Completed::Ignored => {}
            Completed::Answered(replier) => replier.respond(reply),
            Completed::Broken => self.failed.notify_one(),
            Completed::Fenced(replier, others) => {
                replier.respond(reply);
                answer(others);
                self.failed.notify_one();
            }
        }
        self.completed.notify_one();
    }
}

fn answer(failed: Failed<Replier>) {
    for (replier, error) in failed {
        replier.respond(Err(error));
    }
}

/// Receives the outcome of one publish. If it is dropped, the outcome is unknown.
pub(super) struct Awaited {
    publishes: Option<Arc<Publishes>>,
    ticket: Ticket,
}

impl Awaited {
    pub(super) fn give(mut self, reply: Result<Reply, Error>) {
        self.publishes.take().expect("only this takes it").complete(self.ticket, reply);
    }
}

impl Drop for Awaited {
    fn drop(&mut self) {
        if let Some(publishes) = &self.publishes {
            publishes.complete(self.ticket, Err(errors::fenced()));
        }
    }
}
