//! What a subscription delivers besides messages: signals, presence, and held messages if the client wants them.

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;

use roomkeeper_protocol::{Isolation, Push};
use roomkeeper_room::HoldId;
use roomkeeper_types::MessageId;

use super::Source;
use super::membership::Counted;
use crate::fanout::{EventKind, EventNumber, Found, Newcomer, SharedPush, Subscriber, Told, Waiter};

/// The client missed that messages were held or dropped. It must join again to get all open holds.
#[derive(Debug, thiserror::Error)]
#[error("the client was too slow to hear of every hold")]
pub struct HoldsMissed;

/// A subscription's position in the events of its room.
pub struct Events {
    waiter: Arc<Waiter>,
    signals: EventNumber,
    /// `None`: the client does not want held messages.
    holds: Option<Box<Holds>>,
    presence: Option<Presence>,
}

/// A subscriber's part in the room's presence.
struct Presence {
    /// Whether it asked to hear of the members.
    is_wanted: bool,
    /// `None`: it does not hear of them.
    told: Option<Told>,
    attendance: Attendance,
}

/// How a subscriber counts as a member.
pub enum Attendance {
    /// This node owns the room, and counts it.
    Counted(Box<Counted>),
    /// The owner counts it for a mirror. `None` once the client has had its first list, or has said that it is away.
    Relayed(Option<Box<Newcomer>>),
    /// It is a mirror, and no member.
    Mirror,
}

struct Holds {
    number: EventNumber,
    /// Holds that were read from the rows and not sent yet.
    open: VecDeque<Push>,
    /// The first id of each hold that was read from the rows, as it may also come as an event.
    known: HashSet<MessageId>,
    /// The last hold that was read, if there may be more. They are read as the client takes them.
    unread: Option<HoldId>,
    /// While the rows are read in parts, holds may end that the client never heard of, and it must not hear that they
    /// ended. The first ids of those that it did hear of by events.
    catching_up: Option<HashSet<MessageId>>,
}

impl Events {
    /// Misses nothing from here on. Open holds must be read after this call.
    pub fn new(subscriber: &Subscriber, waiter: Arc<Waiter>, isolation: Isolation) -> Self {
        let numbers = subscriber.listen(waiter.clone());
        let holds = || Holds {
            number: numbers[EventKind::Hold as usize],
            open: VecDeque::new(),
            known: HashSet::new(),
            unread: None,
            catching_up: None,
        };
        let holds = (isolation == Isolation::Uncommitted).then(|| Box::new(holds()));
        Self { waiter, signals: numbers[EventKind::Signal as usize], holds, presence: None }
    }

    /// `is_wanted`: the subscriber asks to hear of the members, which [`Events::show_members`] allows.
    pub fn with_presence(self, attendance: Attendance, is_wanted: bool) -> Self {
        Self { presence: Some(Presence { is_wanted, told: None, attendance }), ..self }
    }

    /// Wakes the subscription for events.
    pub(super) fn waiter(&self) -> &Arc<Waiter> {
        &self.waiter
    }

    /// Starts or stops presence pushes, as the client's grant allows. They start with the whole list. Returns whether that is a change.
    pub(super) fn show_members(&mut self, is_allowed: bool) -> bool {
        let Some(presence) = &mut self.presence else { return false };
        let is_shown = is_allowed && presence.is_wanted;
        let was_shown = presence.told.is_some();
        presence.told = is_shown.then(|| presence.told.unwrap_or(Told::Nothing));
        is_shown != was_shown
    }

    /// Notes whether the client is present.
    pub(crate) fn note_here(&mut self, here: bool) {
        match self.presence.as_mut().map(|presence| &mut presence.attendance) {
            Some(Attendance::Counted(counted)) => counted.note_here(here),
            Some(Attendance::Relayed(newcomer)) if !here => *newcomer = None,
            Some(Attendance::Relayed(_) | Attendance::Mirror) | None => {}
        }
    }

    /// The client's membership at this node, if the client wants it back.
    pub(super) fn returning(&mut self) -> Option<&mut Counted> {
        match &mut self.presence.as_mut()?.attendance {
            Attendance::Counted(counted) => counted.is_returning.then_some(&mut **counted),
            Attendance::Relayed(_) | Attendance::Mirror => None,
        }
    }

    /// Queues these open holds before all other holds. There may be more after `last`.
    pub fn read_open(&mut self, (open, last): (Vec<Push>, Option<HoldId>)) {
        if let Some(holds) = &mut self.holds {
            if holds.unread.is_some() {
                holds.catching_up.get_or_insert_default();
            }
            holds.unread = last;
            holds.known.extend(open.iter().filter_map(first_id));
            holds.open.extend(open);
        }
    }

    /// After which hold to read on in the rows, once the client has taken everything read so far.
    pub(crate) fn unread_behind(&self) -> Option<HoldId> {
        self.holds.as_ref().filter(|holds| holds.open.is_empty())?.unread
    }

    /// The next event for the client.
    ///
    /// # Errors
    /// The client has missed a hold.
    pub(crate) fn next(
        &mut self,
        subscriber: &Subscriber,
        source: &Source,
    ) -> Result<Option<Arc<SharedPush>>, HoldsMissed> {
        self.waiter.taken();
        if let Some(holds) = &mut self.holds
            && let Some(push) = holds.next(subscriber)?
        {
            return Ok(Some(push));
        }
        if let Some(Presence { told: Some(told), attendance, .. }) = &mut self.presence {
            let newcomer = match attendance {
                Attendance::Relayed(newcomer) => newcomer,
                Attendance::Counted(_) | Attendance::Mirror => &mut None,
            };
            let next = match source {
                Source::Local(_) => subscriber.presence(*told),
                Source::Mirrored(followed) => followed.presence(*told, newcomer.as_deref()),
            };
            if let Some((event, until)) = next {
                *told = until;
                newcomer.take_if(|_| matches!(until, Told::Until(_)));
                return Ok(Some(event));
            }
        }
        loop {
            match subscriber.event(EventKind::Signal, self.signals) {
                Found::Event(event) => {
                    self.signals += 1;
                    return Ok(Some(event));
                }
                // Signals are sent at most once.
                Found::Missed(oldest) => self.signals = oldest,
                Found::None => return Ok(None),
            }
        }
    }
}

impl Holds {
    fn next(&mut self, subscriber: &Subscriber) -> Result<Option<Arc<SharedPush>>, HoldsMissed> {
        if let Some(open) = self.open.pop_front() {
            return Ok(Some(SharedPush::new(open)));
        }
        loop {
            let event = match subscriber.event(EventKind::Hold, self.number) {
                Found::Event(event) => event,
                Found::None => {
                    self.catching_up = None;
                    return Ok(None);
                }
                Found::Missed(_) => return Err(HoldsMissed),
            };
            self.number += 1;
            if !self.is_old(event.push()) {
                return Ok(Some(event));
            }
        }
    }
}

impl Holds {
    /// Whether the client knows this already, or never heard of the hold that this is about.
    fn is_old(&mut self, event: &Push) -> bool {
        match (event, &mut self.catching_up) {
            // Holds made between the registration and the read of the rows were sent already.
            (Push::Held { .. }, told) => first_id(event).is_some_and(|id| {
                if let Some(told) = told {
                    told.insert(id);
                }
                self.known.remove(&id)
            }),
            (Push::RolledBack { ids, .. }, Some(told)) => {
                ids.first().is_some_and(|id| !told.contains(id) && !self.known.remove(id))
            }
            _ => false,
        }
    }
}

/// The first message of a `held` push.
fn first_id(push: &Push) -> Option<MessageId> {
    match push {
        Push::Held { items, .. } => items.first().map(|item| item.id),
        _ => None,
    }
}
