//! Says what is new for a user. Summaries, badges, lists, joins and notifications all ask here. `docs/unread.md` specifies the rule.

use std::collections::BTreeMap;
use std::ops::Range;

use roomkeeper_types::{Access, MessageId, Offset, ReadMark, UnreadCounts, UnreadThread, UserId};

use super::items::backlog;
use super::tail::{Addressed, Concerned, Tail, sender_of};
use super::thread::{Thread, replies_to};
use super::{RoomInfo, blocked, cursor};
use crate::entry::command::CursorId;
use crate::entry::command::blocks::BlockList;
use crate::message_log::MessageLog;
use crate::row::CursorRow;
use crate::tables::keys;
use crate::tables::scan::Order;
use crate::{Rows, RowsError};

/// Replies in threads count up to this many items before the user's position in the room. A user who has read everything costs as many.
const THREAD_REACH: u64 = 1_000;
/// Most threads that count for one user, each of which has a cursor to read.
const THREADS_MAX: usize = 200;
/// Most threads of [`News::threads`].
const THREADS_LISTED: usize = 20;
/// The search for a user's last answer begins with this many items, and then takes four times as many.
const FIRST_STEP: u64 = 64;
/// Most unread replies that a page counts for one message, and the bytes of them that it reads for their authors.
const PAGE_REPLIES_MAX: usize = 100;
const PAGE_REPLIES_BYTES: usize = 32 << 10;

/// Why a message is new for a user. The first that applies wins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reason {
    /// It mentions the user, or everyone.
    Mention,
    /// It replies to the user's message, or in a thread in which the user has written.
    Reply,
    /// It is any other message outside threads.
    Message,
}

impl Reason {
    /// The name on the wire.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Mention => "mention",
            Self::Reply => "reply",
            Self::Message => "message",
        }
    }
}

/// A message that is new for a user.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UnreadMessage {
    /// Its offset.
    pub offset: Offset,
    /// Why it is new.
    pub reason: Reason,
    /// The root of the thread in which it stands. `None`: it stands in the room.
    pub thread: Option<MessageId>,
}

/// What is new for one user in one room.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct News {
    /// The user's cursor, or 0.
    pub committed: Offset,
    /// The messages outside threads are read up to this offset, inclusive. At least `committed`.
    pub read: Offset,
    /// How much is unread.
    pub counts: UnreadCounts,
    /// The unread mentions and replies, the newest first.
    pub addressed: Vec<UnreadMessage>,
    /// The senders whose messages it leaves out. Empty if the user has read all items.
    pub blocked: BlockList,
}

impl News {
    /// The threads with the newest unread replies, the newest first.
    #[must_use]
    pub fn threads(&self) -> Vec<UnreadThread> {
        let mut threads: Vec<UnreadThread> = Vec::new();
        for message in &self.addressed {
            let Some(root) = message.thread else { continue };
            let mentions = u64::from(message.reason == Reason::Mention);
            if let Some(thread) = threads.iter_mut().find(|thread| thread.root == root) {
                thread.unread += 1;
                thread.mentions += mentions;
            } else if threads.len() < THREADS_LISTED {
                threads.push(UnreadThread { root, unread: 1, mentions, last: message.offset });
            }
        }
        threads
    }
}

impl Tail {
    /// What is new for the user of a cursor, who may read from `room.first` on.
    ///
    /// # Errors
    /// The rows could not be read.
    pub fn news<R: Rows>(&mut self, rows: &R, room: &RoomInfo, mark: &CursorId) -> Result<News, RowsError> {
        let user = &mark.user;
        let committed = cursor(rows, room.life, mark)?.unwrap_or_default();
        if committed.next() >= room.next && !room.may_have_threads() {
            return Ok(News {
                committed,
                read: committed,
                counts: UnreadCounts::default(),
                addressed: Vec::new(),
                blocked: BlockList::default(),
            });
        }
        let start = grant_start(rows, room, user)?;
        let read = self.read_position(rows, room, user, committed.max(start))?;
        let reach = if room.may_have_threads() { THREAD_REACH } else { 0 };
        let from = Offset(read.get().saturating_sub(reach)).max(start).next().max(room.first);
        self.reach(rows, room, from)?;
        let blocked = blocked(rows, user)?;
        let addressed = self.unread_addressed(rows, room, (user, &blocked), from, read)?;

        let unread = self.count_unread(rows, room, (user, &blocked), read)?;
        let mut counts = UnreadCounts { unread, ..UnreadCounts::default() };
        for message in &addressed {
            let is_mention = message.reason == Reason::Mention;
            let in_thread = message.thread.is_some();
            counts.mentions += u64::from(is_mention);
            counts.replies += u64::from(!is_mention && !in_thread);
            counts.thread_unread += u64::from(in_thread);
            counts.thread_mentions += u64::from(is_mention && in_thread);
        }
        Ok(News { committed, read, counts, addressed, blocked })
    }

    /// The examined messages outside threads within these offsets, without the user's own and those of blocked senders. Those above
    /// [`News::read`] are unread.
    pub fn messages_of_others(
        &self,
        user: &UserId,
        blocked: &BlockList,
        within: Range<Offset>,
    ) -> impl DoubleEndedIterator<Item = Offset> + use<'_> {
        self.messages_without(self.skipped_authors(Some(user), blocked), within)
    }

    /// The users whom an examined message mentions or replies to.
    ///
    /// # Errors
    /// The rows could not be read.
    pub fn addressees<R: Rows>(
        &mut self,
        rows: &R,
        room: &RoomInfo,
        offset: Offset,
    ) -> Result<Concerned, RowsError> {
        self.complete_thread(rows, room.life, offset)?;
        let Some(message) = self.addressed.get(&offset) else { return Ok(Concerned::default()) };
        let in_thread = self.thread_of(message).into_iter().flat_map(Thread::users);
        let candidates = message.mentions.users.iter().chain(in_thread);
        let users = candidates.filter(|user| self.reason(offset, message, user).is_some()).cloned().collect();
        Ok(Concerned { users, is_everyone: message.mentions.all })
    }

    fn thread_of(&self, message: &Addressed) -> Option<&Thread> {
        self.threads.get(&message.reference?)
    }

    /// `None`: the message neither mentions the user nor replies to them.
    fn reason(&self, offset: Offset, message: &Addressed, user: &UserId) -> Option<Reason> {
        if message.sender.as_ref() == Some(user) {
            return None;
        }
        if message.mentions.names(user) {
            return Some(Reason::Mention);
        }
        let thread = self.thread_of(message)?;
        let takes_part = message.in_thread && thread.has_reply_of(user, self.first..offset);
        (takes_part || thread.was_begun_by(user, self.first..offset)).then_some(Reason::Reply)
    }

    /// How far the user has read the room, by their answers or else up to `marked`. Examines the items after that position.
    fn read_position<R: Rows>(
        &mut self,
        rows: &R,
        room: &RoomInfo,
        user: &UserId,
        marked: Offset,
    ) -> Result<Offset, RowsError> {
        let from = marked.next().max(room.first);
        let mut step = FIRST_STEP;
        let mut can_reach = true;
        loop {
            let answered = from..self.answered_end(user, room.next);
            if let Some(newest) = self.messages_of_others(user, &BlockList::default(), answered).next_back() {
                return Ok(newest);
            }
            if self.start() <= from {
                return Ok(marked);
            }
            if !can_reach {
                let before = Offset(self.start().get() - 1);
                let mut answers = self.authors.get(user).into_iter().flat_map(|author| &author.answers);
                let is_answered = self
                    .oldest_time
                    .is_some_and(|time| answers.any(|it| it.offset < room.next && it.marks(before, time)));
                return Ok(if is_answered { before } else { marked });
            }
            can_reach = self.reach(rows, room, Offset(self.start().get().saturating_sub(step)).max(from))?;
            step *= 4;
        }
    }

    /// The offset after the newest examined message that an answer of the user below `end` marks.
    fn answered_end(&self, user: &UserId, end: Offset) -> Offset {
        let answers = self.authors.get(user).into_iter().flat_map(|author| author.answers.iter().rev());
        let mut answered = Offset(0);
        for answer in answers.filter(|answer| answer.offset < end) {
            if answer.offset <= answered {
                break;
            }
            let marked = self.messages.partition_point(|message| answer.marks(message.offset, message.time));
            if let Some(newest) = self.messages.range(..marked).next_back() {
                answered = answered.max(newest.offset.next());
            }
        }
        answered
    }

    /// The messages outside threads above `read`. Those before the tail are counted as a consumer's backlog.
    fn count_unread<R: Rows>(
        &self,
        rows: &R,
        room: &RoomInfo,
        (user, blocked): (&UserId, &BlockList),
        read: Offset,
    ) -> Result<u64, RowsError> {
        let from = read.next().max(room.first);
        let examined = from.max(self.start()).min(room.next)..room.next;
        let skipped = self.skipped_authors(Some(user), blocked).into_iter().map(|author| {
            let index = |end: Offset| author.messages.partition_point(|offset| *offset < end);
            index(examined.end) - index(examined.start)
        });
        let skipped: usize = skipped.sum();
        let count = (self.messages(examined).len() - skipped) as u64;
        if self.start() <= from {
            return Ok(count);
        }
        let before = Offset(self.start().get() - 1);
        Ok(count + backlog(rows, room, read)?.saturating_sub(backlog(rows, room, before)?))
    }

    /// The unread mentions and replies from `from` on, the newest first. `read` is the user's position in the room.
    fn unread_addressed<R: Rows>(
        &mut self,
        rows: &R,
        room: &RoomInfo,
        (user, blocked): (&UserId, &BlockList),
        from: Offset,
        read: Offset,
    ) -> Result<Vec<UnreadMessage>, RowsError> {
        let within = from.max(self.start()).min(room.next)..room.next;
        let may_be_unread = |(offset, message): &(&Offset, &Addressed)| message.in_thread || **offset > read;
        let candidates = self.addressed.range(within.clone()).rev().filter(may_be_unread);
        let incomplete: Vec<Offset> = candidates
            .filter(|(_, message)| {
                self.thread_of(message).is_some_and(|it| !it.is_complete(message.in_thread))
            })
            .map(|(offset, _)| *offset)
            .collect();
        for offset in incomplete {
            if self.allowance() > 0 {
                self.complete_thread(rows, room.life, offset)?;
            }
        }

        let mut marks: BTreeMap<MessageId, Offset> = BTreeMap::new();
        let mut unread = Vec::new();
        for (&offset, message) in self.addressed.range(within).rev().filter(may_be_unread) {
            let Some(reason) = self.reason(offset, message, user) else { continue };
            if message.sender.as_ref().is_some_and(|sender| blocked.contains(sender)) {
                continue;
            }
            let thread = message.reference.filter(|_| message.in_thread);
            if let Some(root) = thread {
                if self.threads[&root].is_answered(user, offset, message.time, room.next) {
                    continue;
                }
                if marks.len() < THREADS_MAX && !marks.contains_key(&root) {
                    marks.insert(root, read_mark(rows, room, user, ReadMark::Thread(root))?);
                }
                if marks.get(&root).is_none_or(|marked| offset <= *marked) {
                    continue;
                }
            }
            unread.push(UnreadMessage { offset, reason, thread });
        }
        Ok(unread)
    }
}

/// The replies of others to one message that a user has not read in its thread.
pub(super) struct UnreadReplies {
    pub(super) count: u64,
    pub(super) bytes_read: usize,
}

impl UnreadReplies {
    pub(super) fn read<R: Rows>(
        rows: &R,
        room: &RoomInfo,
        user: &UserId,
        root: MessageId,
    ) -> Result<Self, RowsError> {
        let marked = read_mark(rows, room, user, ReadMark::Thread(root))?.max(grant_start(rows, room, user)?);
        let within = marked.next().max(room.first)..room.next;
        let log = MessageLog::new(room.life);
        let blocked = blocked(rows, user)?;
        let mut thread = Thread::default();
        let mut unread = Self { count: 0, bytes_read: 0 };
        for offset in replies_to(room.life, root).offsets(rows, within, Order::Backward, PAGE_REPLIES_MAX)? {
            if unread.bytes_read < PAGE_REPLIES_BYTES {
                let reply = log.item(rows, offset)?;
                unread.bytes_read += reply.size();
                if thread.is_answered(user, offset, reply.time, room.next) {
                    break;
                }
                if sender_of(&reply) == Some(user) {
                    thread.add_reply(&reply);
                    continue;
                }
                if reply.is_from(&blocked) {
                    continue;
                }
            }
            unread.count += 1;
        }
        Ok(unread)
    }
}

/// The last offset before a grant that began with nothing unread, or 0.
fn grant_start<R: Rows>(rows: &R, room: &RoomInfo, user: &UserId) -> Result<Offset, RowsError> {
    match room.options.access {
        Access::Granted => read_mark(rows, room, user, ReadMark::Start),
        Access::Token => Ok(Offset(0)),
    }
}

/// One get: format 1 had no such cursors.
fn read_mark<R: Rows>(rows: &R, room: &RoomInfo, user: &UserId, mark: ReadMark) -> Result<Offset, RowsError> {
    let key = keys::cursor(room.life, &CursorId::of_mark(user, mark));
    rows.get(&key)?.map_or(Ok(Offset(0)), |value| Ok(CursorRow::decode(&key, &value)?.offset))
}
