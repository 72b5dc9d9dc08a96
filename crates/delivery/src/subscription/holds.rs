//! What a reader of held messages has been told, and has yet to be told. Does no I/O.
//!
//! The reader first gets the open holds from the owner's rows, and then the events. If it may have missed an event, because it was slow
//! or the owner has changed, the rows are read again and it gets the difference. No message is delivered while rows are read, so a hold
//! never follows its confirmation.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use roomkeeper_protocol::{Item, Push};
use roomkeeper_room::HoldId;
use roomkeeper_types::{MessageId, Offset, RoomName};

use crate::fanout::{EventKind, EventNumber, Found, SharedPush, Subscriber};

/// Most held messages that a reader's record has. Without a record, a reader that misses an event has to join again.
const TOLD_MAX: usize = 16_384;

/// The reader has missed an event, and its record is too incomplete to make up for that.
#[derive(Debug, thiserror::Error)]
#[error("the client may have missed what became of a hold")]
pub struct HoldsMissed;

/// A part of a room's open holds.
pub struct OpenHolds {
    /// `held` pushes.
    pub pushes: Vec<Arc<SharedPush>>,
    /// The last of them. `None`: there are no more.
    pub last: Option<HoldId>,
    /// The room's next offset at that time.
    pub next: Offset,
}

pub(super) struct Holds {
    number: EventNumber,
    /// Pushes that are not sent yet.
    queued: VecDeque<Arc<SharedPush>>,
    stage: Stage,
    /// The holds that the reader takes for open, by their first id. `None`: there were too many.
    told: Option<Record>,
}

#[derive(Clone, Copy)]
enum Stage {
    /// The rows are read on after this hold, as the reader takes them.
    Reading(Option<HoldId>),
    /// A hold that the rows lacked was rolled back, unless it is confirmed before this offset.
    Comparing(Offset),
    Following,
    /// The record was dropped before the comparison.
    Lost,
}

#[derive(Default)]
struct Record {
    holds: HashMap<MessageId, Told>,
    messages: usize,
}

struct Told {
    ids: Vec<MessageId>,
    /// Whether a row or an event has shown it since the last miss.
    is_seen: bool,
}

impl Holds {
    /// Misses no event from `number` on.
    pub(super) fn new(number: EventNumber) -> Self {
        Self { number, queued: VecDeque::new(), stage: Stage::Reading(None), told: Some(Record::default()) }
    }

    /// After which hold to read on in the rows, once the reader has taken everything so far.
    pub(super) fn wanted(&self) -> Option<Option<HoldId>> {
        match self.stage {
            Stage::Reading(after) if self.queued.is_empty() => Some(after),
            _ => None,
        }
    }

    pub(super) fn read(&mut self, OpenHolds { pushes, last, next }: OpenHolds) {
        self.stage = if last.is_some() { Stage::Reading(last) } else { Stage::Comparing(next) };
        for push in pushes {
            if self.is_news(push.push()) {
                self.queued.push_back(push);
            }
        }
    }

    /// These items are delivered.
    pub(super) fn confirm(&mut self, items: &[Item]) {
        if let Some(told) = self.told.as_mut().filter(|told| told.messages > 0) {
            for item in items {
                told.remove(item.id);
            }
        }
    }

    /// The next push for a reader at `position`. After `None`, look at [`Holds::wanted`].
    pub(super) fn next(
        &mut self,
        subscriber: &Subscriber,
        position: Offset,
    ) -> Result<Option<Arc<SharedPush>>, HoldsMissed> {
        match self.stage {
            Stage::Comparing(next) if position >= next => {
                self.stage = Stage::Following;
                self.roll_back_unseen(subscriber.room());
            }
            Stage::Lost => return Err(HoldsMissed),
            Stage::Reading(_) | Stage::Comparing(_) | Stage::Following => {}
        }
        if !self.queued.is_empty() || matches!(self.stage, Stage::Reading(_)) {
            return Ok(self.queued.pop_front());
        }
        loop {
            match subscriber.event(EventKind::Hold, self.number) {
                Found::Event(event) => {
                    self.number += 1;
                    if self.is_news(event.push()) {
                        return Ok(Some(event));
                    }
                }
                Found::None => return Ok(None),
                Found::Missed(_) => {
                    self.told
                        .as_mut()
                        .ok_or(HoldsMissed)?
                        .holds
                        .values_mut()
                        .for_each(|it| it.is_seen = false);
                    // The rows will show the outcome of all events so far.
                    self.number = subscriber.next_event(EventKind::Hold);
                    self.stage = Stage::Reading(None);
                    return Ok(None);
                }
            }
        }
    }

    fn roll_back_unseen(&mut self, room: &RoomName) {
        let Some(Record { holds, messages }) = &mut self.told else { return };
        for (_, Told { ids, .. }) in holds.extract_if(|_, told| !told.is_seen) {
            *messages -= ids.len();
            self.queued.push_back(SharedPush::new(Push::RolledBack { room: room.clone(), ids }));
        }
    }

    /// Notes a push. Returns `false` if the reader knows it already, or has never heard of the hold that it ends.
    fn is_news(&mut self, push: &Push) -> bool {
        let Some(told) = &mut self.told else { return true };
        let is_news = match push {
            Push::Held { items, .. } => told.add(items.iter().map(|item| item.id).collect()),
            Push::RolledBack { ids, .. } => ids.first().is_some_and(|first| told.remove(*first)),
            _ => true,
        };
        let dropped = self.told.take_if(|told| told.messages > TOLD_MAX);
        if dropped.is_some_and(|told| told.holds.values().any(|hold| !hold.is_seen)) {
            self.stage = Stage::Lost;
        }
        is_news
    }
}

impl Record {
    /// Returns whether the hold is new.
    fn add(&mut self, ids: Vec<MessageId>) -> bool {
        let Some(&first) = ids.first() else { return false };
        let was_told = self.remove(first);
        self.messages += ids.len();
        self.holds.insert(first, Told { ids, is_seen: true });
        !was_told
    }

    /// Returns whether there was such a hold.
    fn remove(&mut self, first: MessageId) -> bool {
        self.holds.remove(&first).inspect(|told| self.messages -= told.ids.len()).is_some()
    }
}
