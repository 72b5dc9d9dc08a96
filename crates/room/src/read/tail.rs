//! Indexes a room's newest items, so that each is read once for all users. [`Tail::news`] counts from this index.
//!
//! A stored count would have to know each message's author and follow redactions, which every publish would pay for.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::ops::Range;

use roomkeeper_types::{
    DirectAnswer, ItemKind, LifeId, Mentions, MessageId, Offset, StreamStep, Timestamp, UserId, Via,
};

use super::RoomInfo;
use super::current::{CurrentMessage, Detail};
use super::thread::Thread;
use crate::entry::command::blocks::BlockList;
use crate::item::Item;
use crate::message_log::MessageLog;
use crate::tables::scan::Order;
use crate::{Rows, RowsError};

/// How far back a tail reaches. It begins again when it has grown to twice as many items or names.
const ITEMS_MAX: u64 = 10_000;
const BYTES_MAX: usize = 16 << 20;
const NAMES_MAX: usize = 10_000;
/// Most users that a [`Growth`] lists.
const LISTED_MAX: usize = 1_000;

/// A room's newest messages: whose they are, and whom they address. It reaches only as far back as its users need. It notices an
/// erasure only at its last step. Replace it after an error, unless that is [`RowsError::NotInMemory`] and the call is repeated
/// with the same rows.
#[derive(Debug, Default)]
pub struct Tail {
    life: Option<LifeId>,
    /// Replaces the bound on items.
    lowest: Option<Offset>,
    /// The room's end when the tail began. An older snapshot may lack a redaction.
    began: Offset,
    covered: Range<Offset>,
    /// The room's first offset.
    pub(super) first: Offset,
    /// It may not reach below this offset.
    floor: Offset,
    /// The time of the first covered item, once it has read backward.
    pub(super) oldest_time: Option<Timestamp>,
    bytes_read_backward: usize,
    /// The bytes that it may read until its next advance.
    allowance: usize,
    /// The messages that can be unread, outside threads.
    pub(super) messages: VecDeque<Stored>,
    pub(super) authors: HashMap<UserId, Author>,
    /// The messages that can be unread, and have mentions or a `ref`.
    pub(super) addressed: BTreeMap<Offset, Addressed>,
    /// How many users those mention, and how many earlier replies `threads` has.
    names: usize,
    earlier_replies: usize,
    pub(super) threads: BTreeMap<MessageId, Thread>,
    stream_openings: BTreeMap<Offset, MessageId>,
    stream_ends: BTreeMap<MessageId, Offset>,
    /// The newest item that gives or changes each user's grant.
    grants: HashMap<UserId, Stored>,
    /// Where a failed [`Tail::grow`] began, and what it has found.
    unfinished: Option<Box<(Offset, Growth)>>,
}

/// Where and when an item was stored.
#[derive(Debug, Clone, Copy)]
pub struct Stored {
    /// Its offset.
    pub offset: Offset,
    /// Its time.
    pub time: Timestamp,
}

/// What one user has sent outside threads, oldest first.
#[derive(Debug, Default)]
pub(super) struct Author {
    /// Their part of [`Tail::messages`].
    pub(super) messages: VecDeque<Offset>,
    pub(super) answers: VecDeque<DirectAnswer>,
}

/// A message with mentions or a `ref`.
#[derive(Debug)]
pub(super) struct Addressed {
    pub(super) time: Timestamp,
    pub(super) sender: Option<UserId>,
    pub(super) mentions: Mentions,
    pub(super) reference: Option<MessageId>,
    pub(super) in_thread: bool,
}

/// What the items since a tail's last advance mean for unread counts.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Growth {
    /// How many are unread in the room for users other than their senders.
    pub messages: u64,
    /// How many of those each user has sent.
    pub authors: BTreeMap<UserId, u64>,
    /// The users whose grants the items change.
    pub grantees: BTreeSet<UserId>,
    /// Whose counts have also changed by a mention or their own answer, which a subscriber can tell from the items.
    pub in_room: Concerned,
    /// Whose counts have changed by a reply, which only the owner can tell.
    pub by_replies: Concerned,
}

/// Some users, or all.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Concerned {
    /// The users, unless `is_everyone`.
    pub users: BTreeSet<UserId>,
    /// Whether any other user may be concerned too.
    pub is_everyone: bool,
}

impl Concerned {
    fn add(&mut self, Self { users, is_everyone }: Self) {
        self.users.extend(users);
        self.is_everyone |= is_everyone || self.users.len() > LISTED_MAX;
        if self.is_everyone {
            self.users.clear();
        }
    }
}

impl Growth {
    fn add(&mut self, item: &Item) {
        let attributes = item.attributes();
        self.grantees.extend(attributes.user);
        if item.is_unread() {
            self.messages += 1;
            if let Some(sender) = sender_of(item) {
                *self.authors.entry(sender.clone()).or_default() += 1;
            }
        }
        if item.direct_answer().is_some() {
            self.concerned_by(attributes.reference).users.insert(item.from.clone());
        }
    }

    fn concerned_by(&mut self, reference: Option<MessageId>) -> &mut Concerned {
        if reference.is_some() { &mut self.by_replies } else { &mut self.in_room }
    }
}

impl Tail {
    /// A tail that reaches back to this offset at most.
    #[must_use]
    pub fn down_to(lowest: Offset) -> Self {
        Self { lowest: Some(lowest), ..Self::default() }
    }

    /// Catches up with the room. Call it before the other methods, with their rows and the room's true `first`. The rows may be older
    /// than those of the last call.
    ///
    /// # Errors
    /// The rows could not be read.
    pub fn advance<R: Rows>(&mut self, rows: &R, room: &RoomInfo) -> Result<(), RowsError> {
        self.advance_within(rows, room, 2 * BYTES_MAX)
    }

    /// Like `advance`, but the tail reads only about this many bytes until its next advance.
    ///
    /// # Errors
    /// The rows could not be read.
    pub fn advance_within<R: Rows>(
        &mut self,
        rows: &R,
        room: &RoomInfo,
        bytes: usize,
    ) -> Result<(), RowsError> {
        self.read_forward(rows, room, bytes, |_| {}).map(drop)
    }

    /// As [`Tail::advance`]. Returns `None` if earlier counts cannot be continued: after a redaction, in another life, or after very
    /// many items.
    ///
    /// # Errors
    /// The rows could not be read.
    pub fn grow<R: Rows>(&mut self, rows: &R, room: &RoomInfo) -> Result<Option<Growth>, RowsError> {
        let (from, mut growth) =
            self.unfinished.take().map_or_else(|| (self.covered.end, Growth::default()), |begun| *begun);
        match self.add_growth(rows, room, from, &mut growth) {
            Ok(continues) => Ok(continues.then_some(growth)),
            Err(error) => {
                self.unfinished = Some(Box::new((from, growth)));
                Err(error)
            }
        }
    }

    /// Returns false if the tail begins again.
    fn add_growth<R: Rows>(
        &mut self,
        rows: &R,
        room: &RoomInfo,
        from: Offset,
        growth: &mut Growth,
    ) -> Result<bool, RowsError> {
        if !self.read_forward(rows, room, 2 * BYTES_MAX, |item| growth.add(item))? {
            return Ok(false);
        }
        let new: Vec<_> = self.addressed.range(from..).map(|(offset, it)| (*offset, it.reference)).collect();
        for (offset, reference) in new {
            let concerned = growth.concerned_by(reference);
            concerned.is_everyone |= self.allowance == 0;
            if !concerned.is_everyone {
                concerned.add(self.addressees(rows, room, offset)?);
            }
        }
        Ok(true)
    }

    /// Returns false if the tail begins again.
    fn read_forward<R: Rows>(
        &mut self,
        rows: &R,
        room: &RoomInfo,
        allowance: usize,
        mut visit: impl FnMut(&Item),
    ) -> Result<bool, RowsError> {
        let lowest = self.lowest.unwrap_or(Offset(room.next.get().saturating_sub(ITEMS_MAX)));
        let floor = lowest.max(room.first).min(room.next);
        let is_usable = self.life == Some(room.life)
            && self.began <= room.next
            && self.covered.end >= floor
            && room.next.get() - self.covered.start.get() <= 2 * ITEMS_MAX;
        let mut bytes = 0;
        if is_usable {
            MessageLog::scan(rows, room.life, self.covered.end..room.next, Order::Forward, |item| {
                // Their targets may be among the counted messages.
                let removes = matches!(item.attributes().kind, ItemKind::Redaction | ItemKind::Erasure);
                if removes || self.names + self.earlier_replies > 2 * NAMES_MAX {
                    return false;
                }
                self.covered.end = item.offset.next();
                bytes += item.size();
                visit(&item);
                self.add(&item, Order::Forward);
                bytes < allowance / 2
            })?;
        }
        let continues = is_usable && self.covered.end >= room.next;
        if !continues {
            let covered = room.next..room.next;
            *self = Self {
                life: Some(room.life),
                lowest: self.lowest,
                began: room.next,
                covered,
                ..Self::default()
            };
        }
        self.first = room.first;
        self.floor = floor;
        self.allowance = allowance.saturating_sub(bytes);
        Ok(continues)
    }

    /// The bytes that it may still read.
    #[must_use]
    pub fn allowance(&self) -> usize {
        self.allowance
    }

    /// Its approximate bytes in memory.
    #[must_use]
    pub fn size(&self) -> usize {
        let items = (self.covered.end.get() - self.covered.start.get()) as usize;
        let small = items + self.names + self.earlier_replies + self.stream_openings.len();
        let large = self.authors.len() + self.addressed.len();
        1_024 * (1 + self.threads.len()) + 384 * large + 128 * self.grants.len() + 64 * small
    }

    /// The first offset that it has examined.
    pub(super) fn start(&self) -> Offset {
        self.covered.start.max(self.floor)
    }

    /// The examined messages outside threads that can be unread, within these offsets.
    pub fn messages(
        &self,
        within: Range<Offset>,
    ) -> impl DoubleEndedIterator<Item = Stored> + ExactSizeIterator {
        let index = |offset: Offset| self.messages.partition_point(|message| message.offset < offset);
        let end = index(within.end);
        self.messages.range(index(within.start.max(self.floor)).min(end)..end).copied()
    }

    /// The examined authors who are `own` or blocked.
    pub(super) fn skipped_authors(&self, own: Option<&UserId>, blocked: &BlockList) -> Vec<&Author> {
        if blocked.is_empty() {
            return own.and_then(|own| self.authors.get(own)).into_iter().collect();
        }
        let is_skipped = |user: &UserId| Some(user) == own || blocked.contains(user);
        self.authors.iter().filter(|(user, _)| is_skipped(user)).map(|(_, author)| author).collect()
    }

    /// The offsets of [`Tail::messages`] that none of these authors has sent.
    pub(super) fn messages_without<'t>(
        &'t self,
        skipped: Vec<&'t Author>,
        within: Range<Offset>,
    ) -> impl DoubleEndedIterator<Item = Offset> + use<'t> {
        let is_skipped =
            move |offset: &Offset| skipped.iter().any(|author| author.messages.binary_search(offset).is_ok());
        self.messages(within).map(|message| message.offset).filter(move |offset| !is_skipped(offset))
    }

    /// The newest examined message within these offsets that no blocked user has sent.
    fn newest(&self, blocked: &BlockList, within: Range<Offset>) -> Option<Offset> {
        self.messages_without(self.skipped_authors(None, blocked), within).next_back()
    }

    /// The offset of the newest message that is unread for users other than its sender, and that no blocked user has sent.
    ///
    /// # Errors
    /// The rows could not be read.
    pub fn last_offset<R: Rows>(
        &mut self,
        rows: &R,
        room: &RoomInfo,
        blocked: &BlockList,
    ) -> Result<Option<Offset>, RowsError> {
        let mut end = room.next;
        loop {
            if let Some(newest) = self.newest(blocked, room.first..end) {
                return Ok(Some(newest));
            }
            // A flood of blocked messages is passed in doubling steps.
            let examined = self.messages.len();
            end = end.min(self.covered.start);
            self.read_backward(rows, room.life, |tail| {
                tail.messages.len() > 2 * examined || tail.covered.start <= room.first
            })?;
            if self.messages.len() == examined {
                return Ok(None);
            }
        }
    }

    /// The offset that completes an examined message: its own, or that of its stream's end.
    #[must_use]
    pub fn completion(&self, offset: Offset) -> Option<Offset> {
        self.stream_openings.get(&offset).map_or(Some(offset), |id| self.stream_ends.get(id).copied())
    }

    /// A preview of the message at [`Tail::last_offset`].
    ///
    /// # Errors
    /// The rows could not be read.
    pub fn last<R: Rows>(
        &mut self,
        rows: &R,
        room: &RoomInfo,
        blocked: &BlockList,
        now: Timestamp,
    ) -> Result<Option<CurrentMessage>, RowsError> {
        let Some(offset) = self.last_offset(rows, room, blocked)? else { return Ok(None) };
        let item = MessageLog::new(room.life).item(rows, offset)?;
        CurrentMessage::read(rows, room, item, Detail::Preview, now).map(Some)
    }

    /// When a member's grant was given or last changed, unless a message of an unblocked user has followed or the item is below `room.first`. A creator's
    /// grant has no item, and dates from the room's creation. Reads nothing: [`Tail::last`] has examined the items after the last message.
    #[must_use]
    pub fn grant_after_last(&self, room: &RoomInfo, member: &UserId, blocked: &BlockList) -> Option<Stored> {
        let creation = Stored { offset: Offset::FIRST, time: room.created };
        let grant = self.grants.get(member).copied().unwrap_or(creation);
        let is_last = self.newest(blocked, grant.offset..room.next).is_none();
        (is_last && grant.offset >= room.first).then_some(grant)
    }

    /// Examines the items from this offset on. Returns whether its bounds allow that.
    ///
    /// # Errors
    /// The rows could not be read.
    pub fn reach<R: Rows>(&mut self, rows: &R, room: &RoomInfo, from: Offset) -> Result<bool, RowsError> {
        self.read_backward(rows, room.life, |tail| tail.covered.start <= from)?;
        Ok(self.start() <= from)
    }

    fn read_backward<R: Rows>(
        &mut self,
        rows: &R,
        life: LifeId,
        is_enough: impl Fn(&Self) -> bool,
    ) -> Result<(), RowsError> {
        let goes_on = |tail: &Self| {
            tail.allowance > 0
                && tail.bytes_read_backward < BYTES_MAX
                && tail.names < NAMES_MAX
                && !is_enough(tail)
        };
        if !goes_on(self) {
            return Ok(());
        }
        MessageLog::scan(rows, life, self.floor..self.covered.start, Order::Backward, |item| {
            self.covered.start = item.offset;
            self.oldest_time = Some(item.time);
            self.bytes_read_backward += item.size();
            self.allowance = self.allowance.saturating_sub(item.size());
            self.add(&item, Order::Backward);
            goes_on(self)
        })
    }

    /// Reads what the reply at this offset needs from before the examined items.
    pub(super) fn complete_thread<R: Rows>(
        &mut self,
        rows: &R,
        life: LifeId,
        offset: Offset,
    ) -> Result<(), RowsError> {
        let Some(&Addressed { reference: Some(root), in_thread, .. }) = self.addressed.get(&offset) else {
            return Ok(());
        };
        let thread = self.threads.entry(root).or_default();
        let mut bytes = thread.read_root(rows, life, root)?;
        if in_thread {
            let earlier = thread.read_replies(rows, life, root, self.first..self.covered.start)?;
            bytes += earlier.bytes;
            self.earlier_replies += earlier.replies;
        }
        self.allowance = self.allowance.saturating_sub(bytes);
        Ok(())
    }

    fn add(&mut self, item: &Item, order: Order) {
        let attributes = item.attributes();
        let Item { offset, time, .. } = *item;
        let can_be_unread = item.can_notify();
        let answer = item.direct_answer();
        if let Some(thread) = self.threads.get_mut(&item.id) {
            thread.set_root(item);
        }
        match (attributes.stream, attributes.reference) {
            (Some(StreamStep::Open), _) => self.stream_openings.extend([(offset, item.id)]),
            (Some(StreamStep::End), Some(stream)) => self.stream_ends.extend([(stream, offset)]),
            _ => {}
        }
        if let (ItemKind::Grant, Some(user)) = (attributes.kind, &attributes.user)
            && self.grants.get(user).is_none_or(|known| known.offset < offset)
        {
            self.grants.insert(user.clone(), Stored { offset, time });
        }
        if !can_be_unread && answer.is_none() {
            return;
        }
        if let Some(root) = attributes.reference {
            self.threads.entry(root).or_default().add_reply(item);
        }
        if !attributes.in_thread {
            push(&mut self.messages, can_be_unread.then_some(Stored { offset, time }), order);
            if let Some(sender) = sender_of(item) {
                let author = self.authors.entry(sender.clone()).or_default();
                push(&mut author.messages, can_be_unread.then_some(offset), order);
                push(&mut author.answers, answer, order);
            }
        }
        if can_be_unread && (attributes.mentions.is_some() || attributes.reference.is_some()) {
            let message = Addressed {
                time,
                sender: sender_of(item).cloned(),
                mentions: attributes.mentions.unwrap_or_default(),
                reference: attributes.reference,
                in_thread: attributes.in_thread,
            };
            self.names += message.mentions.users.len();
            self.addressed.insert(offset, message);
        }
    }
}

fn push<T>(list: &mut VecDeque<T>, value: Option<T>, order: Order) {
    match (value, order) {
        (Some(value), Order::Forward) => list.push_back(value),
        (Some(value), Order::Backward) => list.push_front(value),
        (None, _) => {}
    }
}

/// The user who has sent an item. A room may have the name of a user.
pub(super) fn sender_of(item: &Item) -> Option<&UserId> {
    (item.via == Via::Client).then_some(&item.from)
}
