//! Shares an [`Order`] with the owner's callbacks, answers the publishes that leave it, and wakes the actor that sends them.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use roomkeeper_fair::Mutex;
use roomkeeper_protocol::{Error, Reply};
use roomkeeper_telemetry::Trace;
use tokio::time::{Instant, Sleep, sleep_until};

use crate::errors;
use crate::host::Sequence;
use crate::order::{Completed, Entered, Failed, Order, Ticket, WindowStatus};

/// A publish in a window.
pub trait Pending: Send + 'static {
    /// When it reached this node.
    fn arrived(&self) -> Instant;

    /// Records its stages.
    fn trace(&self) -> &Trace;

    /// Called under the window's lock, so that nothing which follows a failure overtakes an ack.
    fn answer(self, reply: Result<Reply, Error>);
}

/// How a publish is proposed.
#[derive(Clone)]
pub struct Proposal {
    /// When it reached this node.
    pub arrived: Instant,
    /// After this time the sender is told `timeout`.
    pub deadline: Instant,
    /// No publish is stored unless the earlier ones of its sequence are.
    pub sequence: Sequence,
    /// Records its stages.
    pub trace: Trace,
    /// Whether it follows its room from a former owner. That one may have stored it, so it is not admitted again.
    pub is_resent: bool,
}

/// The publishes of one sender to one room that are in flight. Bounded by the sender's units. It wakes only its last poller.
pub struct Window<T> {
    state: Arc<Mutex<State<T>>>,
    /// No publish is overdue before it fires. An ack does not move it.
    due: Option<Pin<Box<Sleep>>>,
}

struct State<T> {
    order: Order<T>,
    waker: Option<Waker>,
    /// Whether the last ack wakes it too, and not only a failure.
    wakes_when_idle: bool,
}

/// Receives the outcome of one publish. If it is dropped, the outcome is unknown.
pub struct InFlight<T: Pending> {
    /// `None` once the outcome is given.
    state: Option<Arc<Mutex<State<T>>>>,
    ticket: Ticket,
}

impl<T> Default for Window<T> {
    fn default() -> Self {
        let state = State { order: Order::default(), waker: None, wakes_when_idle: false };
        Self { state: Arc::new(Mutex::new(state)), due: None }
    }
}

impl<T: Pending> Window<T> {
    /// The window now.
    pub fn status(&self) -> WindowStatus {
        self.state.lock().order.status()
    }

    /// Takes a publish. `None`: it is answered, or waits with the others for the next owner.
    pub fn enter(&mut self, publish: T, deadline: Instant) -> Option<(Proposal, InFlight<T>)> {
        if self.due.as_ref().is_none_or(|due| deadline < due.deadline()) {
            self.due = Some(Box::pin(sleep_until(deadline)));
        }
        let order = &mut self.state.lock().order;
        let proposal = proposal(order, &publish, deadline);
        match order.enter(publish, deadline) {
            Entered::Send(ticket) => Some((proposal, InFlight { state: Some(self.state.clone()), ticket })),
            Entered::Kept => None,
            Entered::Refused(publish) => {
                publish.answer(Err(order.status().fence_error()));
                None
            }
        }
    }

    /// A `copy` of everything in flight, in order, for the next owner.
    pub fn again<C>(&self, copy: impl Fn(&T) -> C) -> Vec<(C, Proposal, InFlight<T>)> {
        let order = &mut self.state.lock().order;
        order.begin_round();
        let again = order.in_flight().map(|(ticket, publish, deadline)| {
            let proposal = Proposal { is_resent: true, ..proposal(order, publish, deadline) };
            (copy(publish), proposal, InFlight { state: Some(self.state.clone()), ticket })
        });
        again.collect()
    }

    /// The earliest deadline of the publishes in flight.
    pub fn first_deadline(&self) -> Option<Instant> {
        self.state.lock().order.first_deadline()
    }

    /// Ready when the window has failed in a way that `matters`.
    pub fn poll_failure(&self, context: &Context<'_>, matters: impl Fn(WindowStatus) -> bool) -> Poll<()> {
        self.poll_until(context, false, matters)
    }

    /// Ready when nothing is in flight.
    pub fn poll_idle(&self, context: &Context<'_>) -> Poll<()> {
        self.poll_until(context, true, |status| !status.has_publishes)
    }

    /// Resolves when no further outcome is expected.
    pub async fn settled(&self) {
        poll_fn(|context| self.poll_until(context, true, |status| status.is_broken || !status.has_publishes))
            .await;
    }

    /// See [`Order::give_up`].
    pub fn give_up(&self) {
        answer(self.state.lock().order.give_up(Instant::now()));
    }

    /// Takes no more publishes, as the outcome of one that never entered is unknown to its sender.
    pub fn fence(&self) {
        answer(self.state.lock().order.fence(Instant::now()));
    }

    /// Takes publishes again.
    pub fn reopen(&self) {
        self.state.lock().order.reopen();
    }

    /// Ready when a publish may be overdue, until [`Window::expire`] is called.
    pub fn poll_due(&mut self, context: &mut Context<'_>) -> Poll<()> {
        self.due.as_mut().map_or(Poll::Pending, |due| due.as_mut().poll(context))
    }

    /// See [`Order::expire`].
    pub fn expire(&mut self) {
        answer(self.state.lock().order.expire(Instant::now()));
        self.due = self.first_deadline().map(|first| Box::pin(sleep_until(first)));
    }

    /// Lets publishes expire, until a deadline leaves none in flight.
    pub async fn expired(&mut self) {
        loop {
            poll_fn(|context| self.poll_due(context)).await;
            self.expire();
            if self.due.is_none() {
                return;
            }
        }
    }

    fn poll_until(
        &self,
        context: &Context<'_>,
        wakes_when_idle: bool,
        is_reached: impl Fn(WindowStatus) -> bool,
    ) -> Poll<()> {
        let mut state = self.state.lock();
        if is_reached(state.order.status()) {
            return Poll::Ready(());
        }
        state.waker.get_or_insert_with(|| context.waker().clone()).clone_from(context.waker());
        state.wakes_when_idle = wakes_when_idle;
        Poll::Pending
    }
}

fn proposal<T: Pending>(order: &Order<T>, publish: &T, deadline: Instant) -> Proposal {
    Proposal {
        arrived: publish.arrived(),
        deadline,
        sequence: order.sequence().clone(),
        trace: publish.trace().clone(),
        is_resent: false,
    }
}

fn answer<T: Pending>(failed: Failed<T>) {
    for (publish, error) in failed {
        publish.answer(Err(error));
    }
}

impl<T: Pending> InFlight<T> {
    /// Passes the owner's reply to the window.
    pub fn give(mut self, reply: Result<Reply, Error>) {
        self.complete(|| reply);
    }

    fn complete(&mut self, reply: impl FnOnce() -> Result<Reply, Error>) {
        let Some(state) = self.state.take() else { return };
        let reply = reply();
        let mut state = state.lock();
        let wakes = match state.order.complete(self.ticket, reply.as_ref().err(), Instant::now) {
            Completed::Ignored => false,
            Completed::Broken => true,
            Completed::Answered(publish) => {
                publish.answer(reply);
                state.wakes_when_idle && !state.order.status().has_publishes
            }
            Completed::Fenced(publish, others) => {
                publish.answer(reply);
                answer(others);
                true
            }
        };
        let waker = state.waker.take_if(|_| wakes);
        drop(state);
        waker.into_iter().for_each(Waker::wake);
    }
}

impl<T: Pending> Drop for InFlight<T> {
    fn drop(&mut self) {
        self.complete(|| Err(errors::fenced()));
    }
}
