//! Counts unread messages for many users, while reading each of a room's newest items once.
//!
//! A stored count would have to know each message's author and follow redactions, which every publish would pay for.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::ops::Range;

use roomkeeper_types::{ItemKind, LifeId, Mentions, Offset, Timestamp, UserId, Via};

use super::RoomInfo;
use super::current::{CurrentMessage, Detail};
use super::items::unread;
use super::mentions::MentionIndex;
use crate::message_log::MessageLog;
use crate::scan::Order;
use crate::{Item, Rows, RowsError};

/// How far back a tail reaches.
const ITEMS_MAX: u64 = 10_000;
const BYTES_MAX: usize = 16 << 20;
/// Most users in [`Growth::mentioned`].
const MENTIONED_MAX: usize = 1_000;

/// Which of a room's newest items are [unread](Item::is_unread), whose they are, and whom they mention. It reaches only as far back as its users
/// need. Replace it after a step of an erasure, which appends no item, and after an error.
#[derive(Debug, Default)]
pub struct Tail {
    life: Option<LifeId>,
    covered: Range<Offset>,
    /// It may not reach below this offset.
    floor: Offset,
    bytes_read_backward: usize,
    messages: VecDeque<Offset>,
    by_author: HashMap<UserId, VecDeque<Offset>>,
    mentions: MentionIndex,
}

/// What the items since a tail's last advance mean for unread counts.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Growth {
    /// How many are unread for users other than their senders.
    pub messages: u64,
    /// How many of those each user has sent.
    pub authors: BTreeMap<UserId, u64>,
    /// The users whose grants the items change.
    pub grantees: BTreeSet<UserId>,
    /// The users whom the messages of others name. Empty if `mentions_all`.
    pub mentioned: BTreeSet<UserId>,
    /// Whether any user's count of mentions may have grown: a message mentions everyone, or the messages name too many users to list.
    pub mentions_all: bool,
}

impl Growth {
    fn add(&mut self, item: &Item) {
        self.grantees.extend(item.attributes().user);
        if item.is_unread() {
            self.messages += 1;
            if let Some(author) = author_of(item) {
                *self.authors.entry(author.clone()).or_default() += 1;
            }
        }
        if let Some(mentions) = mentions_of(item).filter(|_| !self.mentions_all) {
            self.mentioned.extend(mentions.users.into_iter().filter(|user| Some(user) != author_of(item)));
            self.mentions_all = mentions.all || self.mentioned.len() > MENTIONED_MAX;
            if self.mentions_all {
                self.mentioned.clear();
            }
        }
    }
}

impl Tail {
    /// Catches up with the room. Call it before the other methods, with their rows and the room's true `first`. Returns `None` if
    /// the tail begins again, so that earlier counts cannot be continued: after a redaction, in another life, or after very many items.
    ///
    /// # Errors
    /// The rows could not be read.
    pub fn advance<R: Rows>(&mut self, rows: &R, room: &RoomInfo) -> Result<Option<Growth>, RowsError> {
        let floor = room.first.max(Offset(room.next.get().saturating_sub(ITEMS_MAX)));
        let mut growth = Growth::default();
        if self.life == Some(room.life) && self.covered.end >= floor {
            let mut bytes = 0;
            MessageLog::scan(rows, room.life, self.covered.end..room.next, Order::Forward, |item| {
                // Its target may be among the counted messages, so the tail begins again below.
                if item.attributes().kind == ItemKind::Redaction {
                    return false;
                }
                self.covered.end = item.offset.next();
                bytes += item.size();
                growth.add(&item);
                self.add(&item, VecDeque::push_back);
                bytes < BYTES_MAX
            })?;
        }
        let continues = self.life == Some(room.life) && self.covered.end == room.next;
        if !continues {
            *self = Self { life: Some(room.life), covered: room.next..room.next, ..Self::default() };
        }
        self.floor = floor;
        self.covered.start = self.covered.start.max(floor);
        self.mentions.trim(floor);
        if self.messages.front().is_some_and(|oldest| *oldest < floor) {
            let trim = |offsets: &mut VecDeque<Offset>| drop(offsets.drain(..count_below(offsets, floor)));
            trim(&mut self.messages);
            self.by_author.values_mut().for_each(trim);
            self.by_author.retain(|_, offsets| !offsets.is_empty());
        }
        Ok(continues.then_some(growth))
    }

    /// The user's unread messages above `committed`, from `room.first` on. Those before the tail are counted as `join` counts them.
    ///
    /// # Errors
    /// The rows could not be read.
    pub fn unread<R: Rows>(
        &mut self,
        rows: &R,
        room: &RoomInfo,
        user: &UserId,
        committed: Offset,
    ) -> Result<u64, RowsError> {
        let from = room.first.max(committed.next());
        self.reach_back(rows, room.life, |tail| tail.covered.start <= from)?;
        let count = |offsets: &VecDeque<Offset>| (offsets.len() - count_below(offsets, from)) as u64;
        let covered = count(&self.messages) - self.by_author.get(user).map_or(0, count);
        if self.covered.start <= from {
            return Ok(covered);
        }
        let before = Offset(self.covered.start.get() - 1);
        Ok(covered + unread(rows, room, committed)?.saturating_sub(unread(rows, room, before)?))
    }

    /// How many messages of others above `committed` mention the user, from `room.first` on. Replies that stay in their thread count
    /// too. Messages before the tail do not, nor those before its newest 10,000 mentions.
    ///
    /// # Errors
    /// The rows could not be read.
    pub fn mentions<R: Rows>(
        &mut self,
        rows: &R,
        room: &RoomInfo,
        user: &UserId,
        committed: Offset,
    ) -> Result<u64, RowsError> {
        if !room.has_mentions_or_threads {
            return Ok(0);
        }
        let from = room.first.max(committed.next());
        self.reach_back(rows, room.life, |tail| tail.covered.start <= from)?;
        Ok(self.mentions.count(user, from))
    }

    /// A preview of the newest message that is unread for users other than its sender.
    ///
    /// # Errors
    /// The rows could not be read.
    pub fn last<R: Rows>(
        &mut self,
        rows: &R,
        room: &RoomInfo,
        now: Timestamp,
    ) -> Result<Option<CurrentMessage>, RowsError> {
        self.reach_back(rows, room.life, |tail| !tail.messages.is_empty())?;
        let Some(offset) = self.messages.back() else { return Ok(None) };
        let item = MessageLog::new(room.life).item(rows, *offset)?;
        CurrentMessage::read(rows, room, item, Detail::Preview, now).map(Some)
    }

    fn reach_back<R: Rows>(
        &mut self,
        rows: &R,
        life: LifeId,
        is_enough: impl Fn(&Self) -> bool,
    ) -> Result<(), RowsError> {
        let goes_on = |tail: &Self| !is_enough(tail) && tail.bytes_read_backward < BYTES_MAX;
        if !goes_on(self) {
            return Ok(());
        }
        MessageLog::scan(rows, life, self.floor..self.covered.start, Order::Backward, |item| {
            self.covered.start = item.offset;
            self.bytes_read_backward += item.size();
            self.add(&item, VecDeque::push_front);
            goes_on(self)
        })
    }

    fn add(&mut self, item: &Item, push: fn(&mut VecDeque<Offset>, Offset)) {
        if let Some(mentions) = mentions_of(item) {
            self.mentions.add(item.offset, author_of(item), mentions);
        }
        if !item.is_unread() {
            return;
        }
        push(&mut self.messages, item.offset);
        if let Some(author) = author_of(item) {
            push(self.by_author.entry(author.clone()).or_default(), item.offset);
        }
    }
}

/// The user who has sent an item. A room may have the name of a user.
fn author_of(item: &Item) -> Option<&UserId> {
    (item.via == Via::Client).then_some(&item.from)
}

/// Whom an item mentions, if it can notify them.
fn mentions_of(item: &Item) -> Option<Mentions> {
    item.payload.attributes()?.mentions.filter(|_| item.can_notify())
}

fn count_below(offsets: &VecDeque<Offset>, end: Offset) -> usize {
    offsets.partition_point(|offset| *offset < end)
}
