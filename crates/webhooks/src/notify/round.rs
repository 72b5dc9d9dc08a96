//! Reads the pending items of a room, and chooses among each user's [`News`].
//!
//! Only a message that is older than the delay causes a notification. That notification then covers the younger ones too.

use std::collections::{BTreeMap, BTreeSet};

use roomkeeper_room::read::{self, News, Reason, RoomInfo, Tail, UnreadMessage};
use roomkeeper_room::{Item, Rows, RowsError, lineage};
use roomkeeper_types::{Offset, StreamStep, Timestamp, UserId};

use super::audience::{Listener, Pace, Reach};
use super::query::Query;

/// Most pending items that are read, their bytes, and the users that they mention.
const ITEMS_MAX: usize = 10_000;
const BYTES_MAX: usize = 4 << 20;
const MENTIONS_MAX: usize = 5_000;
/// A round ends early once its messages have this many addressees.
const ADDRESSEES_MAX: usize = 100_000;
/// How many items before the pending ones are examined for a user who has not read them.
pub(super) const LOOK_BACK: u64 = 1_000;
/// How many are searched for the message before the first pending one.
const PERIOD_LOOK_BACK: u64 = 100;

#[derive(Debug)]
pub(super) struct Round {
    /// The offset behind it.
    pub(super) end: Offset,
    /// The next round is due one delay after this time.
    pub(super) wait_from: Timestamp,
    /// The room up to the last pending item that was read.
    pub(super) room: RoomInfo,
    pub(super) tail: Tail,
    pace: Pace,
    /// For each pending message that can notify, the offset that completes it: its own, or that of its stream's end.
    pub(super) completed: BTreeMap<Offset, Offset>,
    /// The users whom its messages mention by name or reply to.
    pub(super) named: BTreeSet<UserId>,
    pub(super) reach: Reach,
    /// Its newest message that is the room's first in a repeat period.
    reminder: Option<Offset>,
}

impl Round {
    pub(super) fn read<R: Rows>(
        rows: &R,
        whole: &RoomInfo,
        query: Query<'_>,
        pace: Pace,
    ) -> Result<Self, RowsError> {
        let items = read_pending(rows, whole, query.start)?;
        let next = items.last().map_or(whole.next, |item| item.offset.next());
        let room = RoomInfo { next, ..whole.clone() };
        let mut messages = BTreeMap::new();
        let appended = lineage::appended(rows, room.life)?;
        for item in items.iter().filter(|item| !appended.iter().any(|range| range.contains(&item.offset))) {
            let is_kept = |offset: &Offset| query.webhook.next_skip(room.life, *offset) != Some(*offset);
            let message = completed_by(rows, &room, item)?.filter(is_kept);
            messages.extend(message.map(|message| (item.offset, message)));
        }
        let oldest = messages.values().min().copied().unwrap_or(next);
        let mut tail = Tail::down_to(Offset(oldest.get().saturating_sub(LOOK_BACK)));
        tail.advance(rows, &room)?;
        tail.reach(rows, &room, oldest)?;
        let mut round = Self {
            end: query.start.max(room.first),
            wait_from: query.now,
            room,
            tail,
            pace,
            completed: messages.iter().map(|(completion, message)| (*message, *completion)).collect(),
            named: BTreeSet::new(),
            reach: Reach::Nobody,
            reminder: None,
        };
        let left_over = round.take(rows, query, &items, &messages)?;
        let has_messages = messages.range(..round.end).next().is_some();
        round.wait_from = match (query.rest, left_over) {
            (Some(rest), _) => rest.wait_from,
            // A room has at most one round in each delay, unless the round was cut short or had no message.
            (None, Some(item)) if is_young(item, query) && has_messages => query.now,
            (None, None) if round.end >= whole.next => query.now,
            (None, _) => left_over.or(items.last()).map_or(query.now, |item| item.time),
        };
        if pace == Pace::FirstUnread && has_messages {
            round.tail.reach(rows, &round.room, Offset(oldest.get().saturating_sub(PERIOD_LOOK_BACK)))?;
            round.reminder = round.find_reminder(query.webhook.notify.unwrap_or_default().repeat_ms.max(1));
        }
        Ok(round)
    }

    /// Takes the items that are due, and returns the first other one. `messages` has the message that each item completes.
    fn take<'i, R: Rows>(
        &mut self,
        rows: &R,
        query: Query<'_>,
        items: &'i [Item],
        messages: &BTreeMap<Offset, Offset>,
    ) -> Result<Option<&'i Item>, RowsError> {
        let mut addressees = 0;
        let mut has_messages = false;
        for item in items {
            let message = messages.get(&item.offset).copied();
            let is_full = has_messages && (addressees > ADDRESSEES_MAX || self.tail.allowance() == 0);
            // Other items before the first message are passed at any age, so that they do not postpone that message's round.
            has_messages |= message.is_some();
            let is_behind = match query.rest {
                Some(rest) => item.offset >= rest.end,
                None => is_full || (has_messages && is_young(item, query)),
            };
            if is_behind {
                return Ok(Some(item));
            }
            self.end = item.offset.next();
            let Some(message) = message else { continue };
            let concerned = self.tail.addressees(rows, &self.room, message)?;
            addressees += concerned.users.len();
            self.named.extend(concerned.users);
            if concerned.is_everyone {
                self.reach = Reach::Everyone;
            } else if self.pace != Pace::Never && self.tail.messages(message..message.next()).next().is_some()
            {
                self.reach = self.reach.max(Reach::LevelAll);
            }
        }
        Ok(None)
    }

    /// Passes over streams without an end, because they have notified nobody.
    fn find_reminder(&self, repeat_ms: u64) -> Option<Offset> {
        let mut reminder = None;
        let mut previous_period = None;
        for message in self.tail.messages(self.room.first..self.end) {
            let Some(completion) = self.tail.completion(message.offset) else { continue };
            let period = message.time.millis() / repeat_ms;
            let is_due = completion < self.end && self.completed.contains_key(&message.offset);
            if previous_period.replace(period) != Some(period) && is_due {
                reminder = Some(message.offset);
            }
        }
        reminder
    }

    /// The message to notify a user about. The user's last notification has covered the items below `covered`.
    pub(super) fn choose(
        &self,
        listener: Listener<'_>,
        news: &News,
        covered: Offset,
    ) -> Option<UnreadMessage> {
        let completion = |offset: Offset| self.completed.get(&offset).filter(|at| **at >= covered);
        let is_pending = |offset: Offset| completion(offset).is_some();
        let is_due = |offset: Offset| completion(offset).is_some_and(|at| *at < self.end);
        let mut ordinary = listener.ordinary(&self.tail, &self.room, news);
        let cause = match self.pace {
            Pace::EveryRound => ordinary.rfind(|offset| is_due(*offset)),
            Pace::FirstUnread => {
                let first = ordinary.find(|offset| self.tail.completion(*offset).is_some());
                let reminder = self.reminder.filter(|it| is_due(*it) && ordinary.any(|offset| offset == *it));
                reminder.or(first.filter(|first| is_due(*first)))
            }
            Pace::Never => None,
        };
        if cause.is_none() && !news.addressed.iter().any(|message| is_due(message.offset)) {
            return None;
        }
        let chosen = listener.choose(&self.tail, &self.room, news, is_pending)?;
        let shows_cause = self.pace == Pace::FirstUnread && chosen.reason == Reason::Message;
        Some(UnreadMessage { offset: cause.filter(|_| shows_cause).unwrap_or(chosen.offset), ..chosen })
    }
}

fn read_pending<R: Rows>(rows: &R, room: &RoomInfo, start: Offset) -> Result<Vec<Item>, RowsError> {
    let mut items = read::history(rows, room.life, start, room.next, ITEMS_MAX, BYTES_MAX)?;
    let mut mentions = 0;
    items.retain(|item| {
        mentions += item.attributes().mentions.map_or(0, |mentions| mentions.users.len());
        mentions <= MENTIONS_MAX
    });
    Ok(items)
}

/// The message that can notify once this item is stored. A stream waits for its end.
fn completed_by<R: Rows>(rows: &R, room: &RoomInfo, item: &Item) -> Result<Option<Offset>, RowsError> {
    let attributes = item.attributes();
    Ok(match (attributes.stream, attributes.reference) {
        (None, _) => item.can_notify().then_some(item.offset),
        (Some(StreamStep::End), Some(stream)) => read::message(rows, room.life, stream)?
            .filter(|it| {
                it.attributes().stream == Some(StreamStep::Open) && it.offset < item.offset && it.can_notify()
            })
            .map(|opening| opening.offset),
        (Some(_), _) => None,
    })
}

/// Only an import has times in the future. Such an item must not hold up its room.
fn is_young(item: &Item, query: Query<'_>) -> bool {
    let delay_ms = query.webhook.notify.unwrap_or_default().delay_ms;
    query.now.millis().checked_sub(item.time.millis()).is_some_and(|age| age < delay_ms)
}
