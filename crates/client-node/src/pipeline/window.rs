//! The publishes of one client to one room that are in flight, and the rule that keeps their order.
//!
//! Where the log refuses one of them or leaves its outcome open, the window is broken: nothing more is handed to
//! that owner, and what is still to come of it does not count. If the room has moved, all that is in flight goes
//! to the next owner, in its order; the ids tell what is known there. If not, or if one is overdue, all end
//! unknown, at once, and no further one is taken: the client sends them again, in order, after a join or a leave.
//! (The owner's log keeps the other half of the promise: of the publishes handed to it in one epoch, none is
//! stored unless those before it are.)

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use roomkeeper_protocol::{Error, ErrorCode, Publish, Reply};
use roomkeeper_rooms::errors::{self, Outage};
use roomkeeper_rooms::host::Sequence;
use roomkeeper_rooms::{Admitted, Proposal};
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::client::Responder;

/// The publishes of one client to one room that are in flight. Bounded by the client's units.
#[derive(Default)]
pub(crate) struct Window {
    state: Mutex<State>,
    /// Notified when the window is fenced or broken. Every pipeline waits for this, so an ack must not notify it.
    failed: Notify,
    /// Notified then too, and when the last publish is answered.
    changed: Notify,
}

#[derive(Default)]
struct State {
    pending: BTreeMap<u64, Pending>,
    next: u64,
    /// Since when no publish is taken.
    fenced: Option<Instant>,
    broken: bool,
    /// The owner's outage that broke the window. It stays set while the window is fenced for that reason.
    outage: Option<Outage>,
    /// Incremented for each owner that gets the publishes; outcomes of earlier rounds are ignored.
    round: u64,
    /// Replaced when the publishes in flight are given up or go to the next owner.
    sequence: Sequence,
}

impl State {
    fn fence(&mut self) {
        self.fenced.get_or_insert_with(Instant::now);
        self.sequence = Sequence::default();
    }
}

struct Pending {
    responder: Responder,
    deadline: Instant,
    /// Kept to be sent again. Shares its data with what was sent.
    publish: Publish,
    /// How many owners it was handed to.
    handed: u32,
    /// Why its owner left the outcome open, for the client if no other owner takes over.
    cause: Option<String>,
}

impl Window {
    /// Takes a publish and returns where its outcome goes. `None`: it must not be proposed now. A fenced window has
    /// answered it, a broken one keeps it with the others.
    pub(crate) fn enter(
        self: &Arc<Self>,
        responder: Responder,
        deadline: Instant,
        publish: Publish,
        admitted: Admitted,
    ) -> Option<InFlight> {
        let mut state = self.state.lock();
        if state.fenced.is_some() {
            drop(state);
            responder.answer(Err(self.fence_error()));
            return None;
        }
        let number = state.next;
        state.next += 1;
        let handed = u32::from(!state.broken);
        let trace = responder.trace.clone();
        let arrived = responder.taken();
        state.pending.insert(number, Pending { responder, deadline, publish, handed, cause: None });
        let (round, sequence) = (state.round, state.sequence.clone());
        (!state.broken).then(|| InFlight {
            window: Some(self.clone()),
            number,
            round,
            proposal: Proposal { arrived, deadline, sequence, trace },
            admitted,
        })
    }

    /// Everything in flight, in order, for the next owner.
    pub(crate) fn again(self: &Arc<Self>) -> Vec<(Publish, InFlight)> {
        let mut state = self.state.lock();
        state.broken = false;
        state.outage = None;
        state.round += 1;
        state.sequence = Sequence::default();
        let (round, sequence) = (state.round, state.sequence.clone());
        let again = state.pending.iter_mut().map(|(number, pending)| {
            pending.handed += 1;
            pending.cause = None;
            let (deadline, sequence) = (pending.deadline, sequence.clone());
            let trace = pending.responder.trace.clone();
            let answer = InFlight {
                window: Some(self.clone()),
                number: *number,
                round,
                proposal: Proposal { arrived: pending.responder.taken(), deadline, sequence, trace },
                admitted: Admitted::default(),
            };
            (pending.publish.clone(), answer)
        });
        again.collect()
    }

    /// The earliest deadline of the publishes in flight.
    pub(crate) fn first_deadline(&self) -> Option<Instant> {
        self.state.lock().pending.values().map(|pending| pending.deadline).min()
    }

    /// Whether the owner left the outcome of a publish open.
    pub(crate) fn is_broken(&self) -> bool {
        self.state.lock().broken
    }

    /// The owner's outage, if that is why it is broken or fenced.
    pub(crate) fn outage(&self) -> Option<Outage> {
        self.state.lock().outage
    }

    /// The error for publishes behind the one that failed.
    pub(crate) fn fence_error(&self) -> Error {
        self.outage().map_or_else(errors::fenced, |outage| errors::fenced_by(outage.error().message))
    }

    /// Whether no publish is taken.
    pub(crate) fn is_fenced(&self) -> bool {
        self.state.lock().fenced.is_some()
    }

    /// Whether it was fenced after `then`: a client that sent something at that time did not know.
    pub(crate) fn is_fenced_since(&self, then: Instant) -> bool {
        self.state.lock().fenced.is_some_and(|fenced| fenced > then)
    }

    /// Whether nothing is in flight, and publishes are taken.
    pub(crate) fn is_clear(&self) -> bool {
        let state = self.state.lock();
        state.fenced.is_none() && state.pending.is_empty()
    }

    /// Resolves when the window is broken or, with `fenced_too`, fenced.
    pub(crate) async fn over(&self, fenced_too: bool) {
        self.until(&self.failed, |state| state.broken || (fenced_too && state.fenced.is_some())).await;
    }

    /// Resolves when no further outcome is expected.
    pub(crate) async fn settled(&self) {
        self.until(&self.changed, |state| state.broken || state.pending.is_empty()).await;
    }

    /// Resolves when nothing is in flight.
    pub(crate) async fn idle(&self) {
        self.until(&self.changed, |state| state.pending.is_empty()).await;
    }

    /// Answers everything in flight as unknown, and fences the window if there was anything. Returns whether it is
    /// fenced.
    pub(crate) fn give_up(&self) -> bool {
        let mut state = self.state.lock();
        if !state.pending.is_empty() {
            state.fence();
        }
        state.broken = false;
        state.round += 1;
        let fenced = state.fenced.is_some();
        let pending = std::mem::take(&mut state.pending);
        drop(state);
        self.fail(pending);
        fenced
    }

    /// Takes no more publishes, as the outcome of one that never entered is unknown to its client.
    pub(crate) fn fence(&self) {
        self.state.lock().fence();
    }

    /// Takes publishes again: the client has joined or left.
    pub(crate) fn reopen(&self) {
        let mut state = self.state.lock();
        if state.fenced.take().is_some() {
            state.outage = None;
        }
    }

    /// Answers overdue publishes with `timeout`. If there are any, the window is fenced and all others end unknown.
    /// Returns the earliest deadline left.
    pub(crate) fn expire(&self, now: Instant) -> Option<Instant> {
        let mut state = self.state.lock();
        if state.pending.values().all(|pending| pending.deadline > now) {
            return state.pending.values().map(|pending| pending.deadline).min();
        }
        state.fence();
        let pending = std::mem::take(&mut state.pending);
        drop(state);
        let (overdue, others) = pending.into_iter().partition(|(_, pending)| pending.deadline <= now);
        let overdue: BTreeMap<u64, Pending> = overdue;
        for (_, pending) in overdue {
            pending.responder.answer(Err(errors::timed_out()));
        }
        self.fail(others);
        None
    }

    fn complete(&self, (round, number): (u64, u64), result: Result<Reply, Error>) {
        let mut state = self.state.lock();
        // It may be answered already, or handed to another owner.
        let pending = state.pending.get(&number).filter(|_| round == state.round);
        let Some(handed) = pending.map(|pending| pending.handed) else { return };
        let open = |error: &Error| match error.code {
            ErrorCode::Unavailable => true,
            // This owner's limit says nothing about what the former owner did with it.
            ErrorCode::RateLimited => handed > 1,
            _ => false,
        };
        if let Some(error) = result.as_ref().err().filter(|error| open(error)) {
            state.pending.entry(number).and_modify(|pending| pending.cause = Some(error.message.clone()));
            state.broken = true;
            state.outage = Outage::of(error);
            state.round += 1;
            drop(state);
            return self.notify_failure();
        }
        let Some(Pending { responder, .. }) = state.pending.remove(&number) else { return };
        let unknown = result.as_ref().is_err_and(|error| error.code.is_unknown());
        let failed = if unknown {
            state.fence();
            std::mem::take(&mut state.pending)
        } else {
            BTreeMap::new()
        };
        let settled = state.pending.is_empty();
        drop(state);
        responder.answer(result);
        if unknown {
            self.fail(failed);
        } else if settled {
            self.changed.notify_waiters();
        }
    }

    fn fail(&self, pending: BTreeMap<u64, Pending>) {
        for (_, Pending { responder, cause, .. }) in pending {
            responder.answer(Err(cause.map_or_else(|| self.fence_error(), errors::fenced_by)));
        }
        self.notify_failure();
    }

    fn notify_failure(&self) {
        self.failed.notify_waiters();
        self.changed.notify_waiters();
    }

    async fn until(&self, changes: &Notify, reached: impl Fn(&State) -> bool) {
        loop {
            let changed = changes.notified();
            tokio::pin!(changed);
            // Before the check, so that no change is missed.
            changed.as_mut().enable();
            if reached(&self.state.lock()) {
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
    number: u64,
    round: u64,
    pub(super) proposal: Proposal,
    admitted: Admitted,
}

impl InFlight {
    pub(crate) fn give(mut self, result: Result<Reply, Error>) {
        self.complete(|| result);
    }

    fn complete(&mut self, result: impl FnOnce() -> Result<Reply, Error>) {
        drop(std::mem::take(&mut self.admitted));
        if let Some(window) = self.window.take() {
            window.complete((self.round, self.number), result());
        }
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        self.complete(|| Err(errors::fenced()));
    }
}
