//! Reads the items of one round, and indexes them so that choosing a user's message takes little work.
//!
//! A user's read position only moves forward, in the room and in each thread. So of the messages that concern a user for one
//! reason in one of these places, only the newest is kept.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use roomkeeper_room::read::{self, PageQuery, RoomInfo, Tail};
use roomkeeper_room::{Item, Rows, RowsError};
use roomkeeper_types::{
    Direction, ItemRole, MessageId, Offset, Progress, Start, StreamStep, Timestamp, UserId, Via,
};
use serde::Serialize;

use super::audience::{Listener, Pace, Reach, read_position};
use super::query::Query;
use crate::webhook::NotifyOptions;

/// Most pending items, and bytes of them, that are read. Those behind the round show who has answered meanwhile.
const ITEMS_MAX: usize = 10_000;
const BYTES_MAX: usize = 4 << 20;
/// A round ends early after this many mentions and further rows.
const WORK_MAX: usize = 20_000;
/// The rows that finding a message by its id takes.
const LOOKUP_WORK: usize = 3;
/// A thread costs this much besides its replies, because each of its users has a cursor to read.
const THREAD_WORK: usize = 200;
/// How many of a thread's newest replies, and bytes of them, are read for their authors.
const REPLIES_MAX: usize = 500;
const REPLIES_BYTES_MAX: usize = 1 << 20;
/// How many items are searched for the message before another one.
const LOOK_BACK: usize = 100;

/// Why a user is notified. The first that applies wins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Reason {
    /// The message mentions the user, or everyone.
    Mention,
    /// It replies to the user's message, or in a thread in which the user has written.
    Reply,
    /// The user has the level `all`.
    Message,
}

/// The root of a thread. `None`: the room itself.
type Place = Option<MessageId>;

/// A message that concerns a user.
#[derive(Debug, Clone, Copy)]
pub(super) struct Lead {
    pub(super) reason: Reason,
    pub(super) thread: Place,
    pub(super) offset: Offset,
}

/// The newest message for each reason and place.
#[derive(Debug, Default)]
struct Leads(BTreeMap<(Reason, Place), Offset>);

impl Leads {
    fn add(&mut self, Lead { reason, thread, offset }: Lead) {
        let newest = self.0.entry((reason, thread)).or_default();
        *newest = offset.max(*newest);
    }

    fn iter(&self) -> impl Iterator<Item = Lead> {
        self.0.iter().map(|(&(reason, thread), &offset)| Lead { reason, thread, offset })
    }
}

#[derive(Debug)]
pub(super) struct Round {
    /// The offset behind it.
    pub(super) end: Offset,
    /// The next round is due one delay after this time.
    pub(super) wait_from: Timestamp,
    pace: Pace,
    /// For each message that can notify, the offset that completes it: its own, or that of its stream's end.
    pub(super) completed: BTreeMap<Offset, Offset>,
    named: BTreeMap<UserId, Leads>,
    everyone: Leads,
    /// The messages outside threads. With [`Pace::FirstUnread`], each has the offset of the message before it.
    ordinary: BTreeMap<Offset, Option<Offset>>,
    /// The newest of them that is the first in its repeat period.
    reminder: Option<Offset>,
    /// Each author's newest message in each place. Writing there counts as having read.
    written: BTreeMap<Place, BTreeMap<UserId, Offset>>,
}

impl Round {
    pub(super) fn read<R: Rows>(
        rows: &R,
        room: &RoomInfo,
        query: Query<'_>,
        pace: Pace,
    ) -> Result<Self, RowsError> {
        let round = Self {
            end: query.start.max(room.first),
            wait_from: query.now,
            pace,
            completed: BTreeMap::new(),
            named: BTreeMap::new(),
            everyone: Leads::default(),
            ordinary: BTreeMap::new(),
            reminder: None,
            written: BTreeMap::new(),
        };
        let options = query.webhook.notify.unwrap_or_default();
        let reader = Reader { rows, room, query, options, round, threads: BTreeMap::new(), work: 0 };
        reader.read(&read::history(rows, room.life, query.start, room.next, ITEMS_MAX, BYTES_MAX)?)
    }

    pub(super) fn reach(&self) -> Reach {
        if !self.everyone.0.is_empty() {
            Reach::Everyone
        } else if self.ordinary.is_empty() {
            Reach::Nobody
        } else {
            Reach::LevelAll
        }
    }

    /// The users who are mentioned by name or replied to, in order.
    pub(super) fn named(&self) -> impl Iterator<Item = &UserId> {
        self.named.keys()
    }

    /// The message to notify a user about. `committed` is the user's position in the room.
    pub(super) fn choose<R: Rows>(
        &self,
        rows: &R,
        room: &RoomInfo,
        user: &UserId,
        listener: Listener,
        committed: Offset,
    ) -> Result<Option<Lead>, RowsError> {
        let first_unread = |place: Place, position: Offset| {
            let written = self.written.get(&place).and_then(|authors| authors.get(user)).copied();
            position.max(written.unwrap_or_default()).next().max(listener.since)
        };
        let own = self.named.get(user).into_iter().flat_map(Leads::iter);
        let mut leads: Vec<Lead> = own.chain(self.everyone.iter()).collect();
        leads.sort_by_key(|lead| (lead.reason, Reverse(lead.offset)));
        for lead in leads {
            let position = match lead.thread {
                Some(_) => read_position(rows, room.life, user, lead.thread)?,
                None => committed,
            };
            if lead.offset >= first_unread(lead.thread, position) {
                return Ok(Some(lead));
            }
        }
        let offset = self.choose_ordinary(first_unread(None, committed)).filter(|_| listener.wants_all);
        Ok(offset.map(|offset| Lead { reason: Reason::Message, thread: None, offset }))
    }

    /// `from` is the first offset that the user has not read.
    fn choose_ordinary(&self, from: Offset) -> Option<Offset> {
        let mut unread = self.ordinary.range(from..);
        match self.pace {
            Pace::EveryRound => unread.next_back().map(|(newest, _)| *newest),
            Pace::FirstUnread => {
                let (oldest, previous) = unread.next()?;
                let is_first = previous.is_none_or(|previous| previous < from);
                self.reminder.filter(|reminder| *reminder >= from).or(is_first.then_some(*oldest))
            }
            Pace::Never => None,
        }
    }

    fn note_author(&mut self, item: &Item) {
        let Some(author) = author_of(item) else { return };
        let attributes = item.attributes();
        let in_room = (!attributes.in_thread).then_some(None);
        for place in in_room.into_iter().chain(attributes.reference.map(Some)) {
            let newest = self.written.entry(place).or_default().entry(author.clone()).or_default();
            *newest = item.offset.max(*newest);
        }
    }
}

/// The replies of a round that stay in one thread.
struct Thread {
    /// The root's author, and the authors of the replies before the round.
    users: BTreeSet<UserId>,
    newest: Offset,
}

/// Builds a [`Round`].
struct Reader<'a, R> {
    rows: &'a R,
    room: &'a RoomInfo,
    query: Query<'a>,
    options: NotifyOptions,
    round: Round,
    threads: BTreeMap<MessageId, Thread>,
    work: usize,
}

impl<R: Rows> Reader<'_, R> {
    fn read(mut self, items: &[Item]) -> Result<Round, RowsError> {
        items.iter().for_each(|item| self.round.note_author(item));
        let mut previous: Option<&Item> = None;
        let mut left_over = None;
        for item in items {
            if self.ends_before(item) {
                left_over = Some(item);
                break;
            }
            if item.attributes().stream == Some(StreamStep::End) {
                let opening = self.add_stream(item)?;
                let index =
                    opening.and_then(|offset| items.binary_search_by_key(&offset, |it| it.offset).ok());
                previous =
                    previous.into_iter().chain(index.map(|index| &items[index])).max_by_key(|it| it.offset);
            } else if is_news(item) {
                self.add(item, item.offset, previous)?;
            }
            if item.is_unread() && is_news(item) {
                previous = Some(item);
            }
            self.round.end = item.offset.next();
        }
        self.round.wait_from = match (self.query.rest, left_over) {
            (Some(rest), _) => rest.wait_from,
            // A room has at most one round in each delay, unless the round was cut short or had no message.
            (None, Some(item)) if self.is_young(item) && !self.round.completed.is_empty() => self.query.now,
            (None, None) if self.round.end >= self.room.next => self.query.now,
            (None, _) => left_over.or(items.last()).map_or(self.query.now, |item| item.time),
        };
        Ok(self.finish())
    }

    /// Other items before the first message are passed at any age, so that they do not postpone that message's round.
    fn ends_before(&self, item: &Item) -> bool {
        if let Some(rest) = self.query.rest {
            return item.offset >= rest.end;
        }
        let may_notify = || is_news(item) || item.attributes().stream == Some(StreamStep::End);
        self.work > WORK_MAX || (self.is_young(item) && (!self.round.completed.is_empty() || may_notify()))
    }

    /// Only an import has times in the future. Such an item must not hold up its room.
    fn is_young(&self, item: &Item) -> bool {
        self.query.now.millis().checked_sub(item.time.millis()).is_some_and(|age| age < self.options.delay_ms)
    }

    /// Returns the offset of the stream's message, if that counts as unread in the room.
    fn add_stream(&mut self, end: &Item) -> Result<Option<Offset>, RowsError> {
        let Some(opening) = self.find(end.attributes().reference)? else { return Ok(None) };
        let is_opening = opening.attributes().stream == Some(StreamStep::Open) && opening.offset < end.offset;
        if is_opening && opening.can_notify() {
            self.round.note_author(&opening);
            self.add(&opening, end.offset, None)?;
        }
        Ok((is_opening && opening.is_unread()).then_some(opening.offset))
    }

    /// `previous` is the unread message before this one, if that is known.
    fn add(&mut self, message: &Item, completed: Offset, previous: Option<&Item>) -> Result<(), RowsError> {
        let offset = message.offset;
        if self.query.webhook.next_skip(self.room.life, offset) == Some(offset) {
            return Ok(());
        }
        self.round.completed.insert(offset, completed);
        let attributes = message.attributes();
        let thread = attributes.reference.filter(|_| attributes.in_thread);
        if let Some(mentions) = attributes.mentions {
            let lead = Lead { reason: Reason::Mention, thread, offset };
            self.work += mentions.users.len();
            for user in mentions.users {
                self.round.named.entry(user).or_default().add(lead);
            }
            if mentions.all {
                self.round.everyone.add(lead);
            }
        }
        if let Some(root) = thread {
            return self.add_to_thread(root, offset);
        }
        if let Some(author) = self.find(attributes.reference)?.as_ref().and_then(author_of) {
            let lead = Lead { reason: Reason::Reply, thread: None, offset };
            self.round.named.entry(author.clone()).or_default().add(lead);
        }
        self.add_ordinary(message, previous)
    }

    fn add_ordinary(&mut self, message: &Item, previous: Option<&Item>) -> Result<(), RowsError> {
        let previous = match (self.round.pace, previous) {
            (Pace::Never, _) => return Ok(()),
            (Pace::EveryRound, _) => None,
            (Pace::FirstUnread, Some(previous)) => Some(previous.clone()),
            (Pace::FirstUnread, None) => self.message_before(message.offset)?,
        };
        let repeat_ms = self.options.repeat_ms.max(1);
        let period = |item: &Item| item.time.millis() / repeat_ms;
        if previous.as_ref().map(period) != Some(period(message)) {
            self.round.reminder = self.round.reminder.max(Some(message.offset));
        }
        self.round.ordinary.insert(message.offset, previous.map(|previous| previous.offset));
        Ok(())
    }

    /// Passes over streams without an end, because they have notified nobody.
    fn message_before(&mut self, offset: Offset) -> Result<Option<Item>, RowsError> {
        let first = self.room.first.max(Offset(offset.get().saturating_sub(LOOK_BACK as u64)));
        let mut earlier = RoomInfo { first, next: offset, ..self.room.clone() };
        loop {
            let mut tail = Tail::default();
            tail.advance(self.rows, &earlier)?;
            self.work += LOOK_BACK;
            let Some(message) = tail.last(self.rows, &earlier, self.query.now)? else { return Ok(None) };
            self.round.note_author(&message.item);
            match message.progress {
                None | Some(Progress::Ended) => return Ok(Some(message.item)),
                Some(Progress::Streaming | Progress::Abandoned) => earlier.next = message.item.offset,
            }
        }
    }

    fn add_to_thread(&mut self, root: MessageId, offset: Offset) -> Result<(), RowsError> {
        if let Some(thread) = self.threads.get_mut(&root) {
            thread.newest = thread.newest.max(offset);
            return Ok(());
        }
        // A page refuses to reach below the index of replies.
        let first = self.room.first.max(self.room.relations.from).min(offset);
        let earlier = RoomInfo { first, next: offset, ..self.room.clone() };
        let query = PageQuery {
            from: Start::Latest,
            direction: Direction::Backward,
            thread: Some(root),
            only: None,
            limit: REPLIES_MAX,
            max_bytes: REPLIES_BYTES_MAX,
            now: self.query.now,
        };
        let replies = read::page(self.rows, &earlier, &query, None)?.map_or(Vec::new(), |page| page.messages);
        self.work += THREAD_WORK + replies.len() * LOOKUP_WORK;
        let root_message = self.find(Some(root))?;
        let messages = root_message.iter().chain(replies.iter().map(|reply| &reply.item));
        let users = messages.filter_map(author_of).cloned().collect();
        self.threads.insert(root, Thread { users, newest: offset });
        Ok(())
    }

    fn find(&mut self, id: Option<MessageId>) -> Result<Option<Item>, RowsError> {
        let Some(id) = id else { return Ok(None) };
        self.work += LOOKUP_WORK;
        read::message(self.rows, self.room.life, id)
    }

    fn finish(self) -> Round {
        let Self { mut round, threads, .. } = self;
        for (root, Thread { users, newest }) in threads {
            let lead = Lead { reason: Reason::Reply, thread: Some(root), offset: newest };
            let later_users = round.written.get(&Some(root)).into_iter().flat_map(BTreeMap::keys).cloned();
            for user in users.into_iter().chain(later_users) {
                round.named.entry(user).or_default().add(lead);
            }
        }
        round
    }
}

/// Whether it is a complete message that can notify. A stream waits for its end.
fn is_news(item: &Item) -> bool {
    item.can_notify() && item.attributes().stream.is_none()
}

/// The user who wrote a message. A room may have the name of a user, and a quiet message may come from a device that nobody looks at.
fn author_of(item: &Item) -> Option<&UserId> {
    let is_written =
        item.via == Via::Client && item.role() == ItemRole::Message && !item.attributes().is_quiet;
    is_written.then_some(&item.from)
}
