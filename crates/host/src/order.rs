//! The publishes of one sender to one room that are in flight, and the rule that keeps their order. Both ends of a channel follow it.
//!
//! Where the log refuses one of them or leaves its outcome open, the window is broken: nothing more is handed to
//! that owner, and what is still to come of it does not count. If the room has moved, all that is in flight goes
//! to the next owner, in its order; the ids tell what is known there. If not, or if one is overdue, all end
//! unknown, at once, and no further one is taken: the client sends them again, in order, after a join or a leave.
//! (The owner's log keeps the other half of the promise: of the publishes handed to it in one epoch, none is
//! stored unless those before it are.)

use std::collections::BTreeMap;

use roomkeeper_protocol::{Error, ErrorCode};
use tokio::time::Instant;

use crate::errors::{self, Outage};
use crate::host::Sequence;

/// The state of a window. `T` is a publish with the recipient of its answer, and leaves exactly once.
pub struct Order<T> {
    pending: BTreeMap<u64, Pending<T>>,
    next: u64,
    fenced: Option<Instant>,
    is_broken: bool,
    outage: Option<Outage>,
    /// Incremented for each owner that gets the publishes; outcomes of earlier rounds are ignored.
    round: u64,
    /// Replaced when the publishes in flight are given up or go to the next owner.
    sequence: Sequence,
}

struct Pending<T> {
    publish: T,
    deadline: Instant,
    /// How many owners it was handed to.
    handed: u32,
    /// Why its owner left the outcome open, for the client if no other owner takes over.
    cause: Option<Box<Error>>,
}

/// A window at one moment.
#[derive(Debug, Clone, Copy)]
pub struct WindowStatus {
    /// Whether any is in flight.
    pub has_publishes: bool,
    /// Since when no publish is taken.
    pub fenced: Option<Instant>,
    /// Whether the owner has left the outcome of a publish open.
    pub is_broken: bool,
    /// The owner's outage that broke the window. It stays set while the window is fenced for that reason.
    pub outage: Option<Outage>,
}

impl WindowStatus {
    /// Whether publishes are refused.
    pub fn is_fenced(self) -> bool {
        self.fenced.is_some()
    }

    /// Whether nothing is in flight, and publishes are taken.
    pub fn is_clear(self) -> bool {
        !self.is_fenced() && !self.has_publishes
    }

    /// The error for publishes behind the one that failed.
    pub fn fence_error(self) -> Error {
        self.outage.map_or_else(errors::fenced, |outage| errors::fenced_by(outage.error()))
    }
}

/// Names one publish at one owner.
#[derive(Debug, Clone, Copy)]
pub struct Ticket {
    round: u64,
    number: u64,
}

/// What becomes of a new publish.
pub enum Entered<T> {
    /// It goes to the owner.
    Send(Ticket),
    /// The window is broken, so it waits with the others.
    Kept,
    /// The window is fenced.
    Refused(T),
}

/// What an owner's outcome means.
pub enum Completed<T> {
    /// The publish is answered already, or was handed to another owner.
    Ignored,
    /// The outcome is open, and the publish stays in flight.
    Broken,
    /// The client gets the outcome.
    Answered(T),
    /// It gets the unknown outcome, and all others fail behind it.
    Fenced(T, Failed<T>),
}

/// Publishes with their errors, in the order in which they are answered.
pub type Failed<T> = Vec<(T, Error)>;

impl<T> Default for Order<T> {
    fn default() -> Self {
        Self {
            pending: BTreeMap::new(),
            next: 0,
            fenced: None,
            is_broken: false,
            outage: None,
            round: 0,
            sequence: Sequence::default(),
        }
    }
}

impl<T> Order<T> {
    /// The window now.
    pub fn status(&self) -> WindowStatus {
        let has_publishes = !self.pending.is_empty();
        assert!(self.fenced.is_none() || !has_publishes, "a fenced window has answered all its publishes");
        WindowStatus { has_publishes, fenced: self.fenced, is_broken: self.is_broken, outage: self.outage }
    }

    /// The sequence of the next publish.
    pub fn sequence(&self) -> &Sequence {
        &self.sequence
    }

    /// The earliest deadline of the publishes in flight.
    pub fn first_deadline(&self) -> Option<Instant> {
        self.pending.values().map(|pending| pending.deadline).min()
    }

    /// Takes a new publish.
    pub fn enter(&mut self, publish: T, deadline: Instant) -> Entered<T> {
        if self.fenced.is_some() {
            return Entered::Refused(publish);
        }
        let number = self.next;
        self.next += 1;
        let handed = u32::from(!self.is_broken);
        self.pending.insert(number, Pending { publish, deadline, handed, cause: None });
        if self.is_broken { Entered::Kept } else { Entered::Send(Ticket { round: self.round, number }) }
    }

    /// Begins the next owner's round, in which all of [`Order::in_flight`] must be sent.
    pub fn begin_round(&mut self) {
        self.is_broken = false;
        self.outage = None;
        self.round += 1;
        self.sequence = Sequence::default();
        for pending in self.pending.values_mut() {
            pending.handed += 1;
            pending.cause = None;
        }
    }

    /// The publishes in their order, with their deadlines.
    pub fn in_flight(&self) -> impl Iterator<Item = (Ticket, &T, Instant)> {
        let round = self.round;
        self.pending.iter().map(move |(&number, it)| (Ticket { round, number }, &it.publish, it.deadline))
    }

    /// An owner has answered, with this error or an ack.
    pub fn complete(
        &mut self,
        ticket: Ticket,
        error: Option<&Error>,
        now: impl Fn() -> Instant,
    ) -> Completed<T> {
        let Some(pending) = self.pending.get_mut(&ticket.number).filter(|_| ticket.round == self.round)
        else {
            return Completed::Ignored;
        };
        assert!(pending.handed > 0 && !self.is_broken, "only an owner that has the publish answers it");
        let is_open = |error: &&Error| match error.code {
            ErrorCode::Unavailable => true,
            // This owner's limit says nothing about what the former owner did with it.
            ErrorCode::RateLimited => pending.handed > 1,
            _ => false,
        };
        if let Some(error) = error.filter(is_open) {
            pending.cause = Some(Box::new(error.clone()));
            self.is_broken = true;
            self.outage = Outage::of(error);
            self.round += 1;
            return Completed::Broken;
        }
        let publish = self.pending.remove(&ticket.number).expect("it was just found").publish;
        match error.is_some_and(|error| error.code.is_unknown()) {
            true => Completed::Fenced(publish, self.fence(now())),
            false => Completed::Answered(publish),
        }
    }

    /// Takes no more publishes. Those in flight end unknown.
    pub fn fence(&mut self, now: Instant) -> Failed<T> {
        let pending = std::mem::take(&mut self.pending);
        self.fenced.get_or_insert(now);
        self.sequence = Sequence::default();
        let status = self.status();
        let fail = |it: Pending<T>| {
            (it.publish, it.cause.map_or_else(|| status.fence_error(), |cause| errors::fenced_by(*cause)))
        };
        pending.into_values().map(fail).collect()
    }

    /// No owner takes over. Fences the window if anything is in flight.
    pub fn give_up(&mut self, now: Instant) -> Failed<T> {
        self.is_broken = false;
        self.round += 1;
        if self.pending.is_empty() { Failed::new() } else { self.fence(now) }
    }

    /// Overdue publishes get `timeout`. If there are any, the window is fenced.
    pub fn expire(&mut self, now: Instant) -> Failed<T> {
        if self.first_deadline().is_none_or(|first| first > now) {
            return Failed::new();
        }
        let (overdue, others): (BTreeMap<_, _>, _) =
            std::mem::take(&mut self.pending).into_iter().partition(|(_, it)| it.deadline <= now);
        self.pending = others;
        overdue.into_values().map(|it| (it.publish, errors::timed_out())).chain(self.fence(now)).collect()
    }

    /// Takes publishes again.
    pub fn reopen(&mut self) {
        if self.fenced.take().is_some() {
            self.outage = None;
        }
    }
}
