//! Reads one message in its latest state: with its edit, its counts, its reactions and its parts.

use std::ops::Range;

use bytes::Bytes;
use roomkeeper_types::{LifeId, MessageId, Offset, Progress, Timestamp, UserId};

use super::RoomInfo;
use super::items::apply_latest_edit;
use super::news::UnreadReplies;
use super::reactions::{ReactionTotal, totals};
use crate::entry::command::PayloadKind;
use crate::entry::payload::{PARTS_MAX, STREAM_BYTES_MAX};
use crate::item::Item;
use crate::message_log::MessageLog;
use crate::row::RelationCounts;
use crate::tables::keys::{self, Relation};
use crate::tables::scan::{Budget, Order, collect};
use crate::{Rows, RowsError};

/// Bytes of the reactions that accompany a message, or of the parts in a preview.
const EXCERPT_BYTES: usize = 64 << 10;
const REACTIONS_MAX: usize = 100;
const PREVIEW_PARTS: usize = 32;
/// What reading a part or counting a reply costs a page besides any data, in bytes.
const ROW_OVERHEAD: usize = 32;

/// A message in its latest state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CurrentMessage {
    /// The message, with the content of its latest edit.
    pub item: Item,
    /// The time of that edit.
    pub edited: Option<Timestamp>,
    /// Its replies that are not redacted.
    pub replies: u64,
    /// Other users' replies that the reader has not read in the thread, at most 100. 0 unless the [reader](PageReader::threads) asks for it.
    pub unread_replies: u64,
    /// Its reactions that are not redacted.
    pub reactions: u64,
    /// The newest of those, oldest first.
    pub latest_reactions: Vec<Item>,
    /// The 50 most used kinds among all its reactions, the most used first. Empty without a [`PageReader`].
    pub reaction_totals: Vec<ReactionTotal>,
    /// The JSON of a stream's parts.
    pub parts: Vec<Bytes>,
    /// `None` unless it is a stream with content.
    pub progress: Option<Progress>,
    /// Approximate bytes that were read for it.
    pub(super) cost: usize,
    /// Whether its totals need the room's index to be extended.
    pub(super) lacks_totals: bool,
}

/// The user who reads a page.
#[derive(Debug, Clone)]
pub struct PageReader {
    /// Whose reactions and thread cursors count.
    pub user: UserId,
    /// Whether to count unread replies.
    pub threads: bool,
}

/// How much of a message is read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Detail {
    /// No replies and reactions, and the first parts.
    Preview,
    /// The room's index must cover the message.
    Whole,
}

impl CurrentMessage {
    pub(super) fn read<R: Rows>(
        rows: &R,
        room: &RoomInfo,
        mut item: Item,
        detail: Detail,
        now: Timestamp,
    ) -> Result<Self, RowsError> {
        let edited = apply_latest_edit(rows, room, &mut item)?;
        let key = keys::relation_counts(room.life, item.id);
        let counts =
            RelationCounts::decode(&key, if room.relations.items > 0 { rows.get(&key)? } else { None })?;
        let attributes = item.attributes();
        let mut message = Self {
            cost: item.size(),
            item,
            edited,
            replies: 0,
            unread_replies: 0,
            reactions: 0,
            latest_reactions: Vec::new(),
            reaction_totals: Vec::new(),
            parts: Vec::new(),
            progress: None,
            lacks_totals: false,
        };
        if detail == Detail::Whole {
            message.replies = counts.replies;
            message.reactions = counts.reactions;
        }
        if message.reactions > 0 {
            message.read_reactions(rows, room)?;
        }
        if attributes.stream.is_some() && !attributes.is_redacted {
            let newest = MessageLog::new(room.life).item(rows, counts.last_part.max(message.item.offset))?;
            message.progress = Some(newest.progress(now));
            message.read_parts(rows, room, detail)?;
        }
        Ok(message)
    }

    /// Adds what depends on the reader to a message that was read whole.
    pub(super) fn read_for<R: Rows>(
        &mut self,
        rows: &R,
        room: &RoomInfo,
        reader: &PageReader,
    ) -> Result<(), RowsError> {
        match totals(rows, room, self, &reader.user)? {
            Some(totals) => self.reaction_totals = totals,
            None => self.lacks_totals = true,
        }
        self.cost += self.reaction_totals.iter().map(ReactionTotal::size).sum::<usize>();
        if reader.threads && self.replies > 0 {
            let unread = UnreadReplies::read(rows, room, &reader.user, self.item.id)?;
            self.unread_replies = unread.count;
            self.cost += unread.bytes_read + unread.count as usize * ROW_OVERHEAD;
        }
        Ok(())
    }

    fn read_reactions<R: Rows>(&mut self, rows: &R, room: &RoomInfo) -> Result<(), RowsError> {
        let reactions = Related { life: room.life, target: self.item.id, relation: Relation::Reaction };
        let log = MessageLog::new(room.life);
        let mut budget = Budget::of(EXCERPT_BYTES);
        for offset in reactions.offsets(rows, room.first..room.next, Order::Backward, REACTIONS_MAX)? {
            let mut reaction = log.item(rows, offset)?;
            apply_latest_edit(rows, room, &mut reaction)?;
            self.cost += reaction.size();
            if !budget.takes(reaction.size()) {
                break;
            }
            self.latest_reactions.push(reaction);
        }
        self.latest_reactions.reverse();
        Ok(())
    }

    fn read_parts<R: Rows>(&mut self, rows: &R, room: &RoomInfo, detail: Detail) -> Result<(), RowsError> {
        let (limit, max_bytes) = match detail {
            Detail::Preview => (PREVIEW_PARTS, EXCERPT_BYTES),
            // The end may exceed both bounds of a stream.
            Detail::Whole => (PARTS_MAX + 1, STREAM_BYTES_MAX),
        };
        let parts = Related { life: room.life, target: self.item.id, relation: Relation::Part };
        let log = MessageLog::new(room.life);
        let mut bytes = 0;
        for offset in parts.offsets(rows, self.item.offset..room.next, Order::Forward, limit)? {
            let (_, content) = log.item(rows, offset)?.payload.split();
            bytes += content.bytes.len();
            self.cost += content.bytes.len() + ROW_OVERHEAD;
            if content.kind == PayloadKind::Json {
                // A slice would keep the whole row in memory, which is many times as large as a short part.
                self.parts.push(Bytes::copy_from_slice(&content.bytes));
            }
            if bytes > max_bytes {
                break;
            }
        }
        Ok(())
    }
}

/// The items that have one relation to one message.
pub(crate) struct Related {
    pub(crate) life: LifeId,
    pub(crate) target: MessageId,
    pub(crate) relation: Relation,
}

impl Related {
    /// At most `limit` of their offsets within a range.
    pub(crate) fn offsets<R: Rows>(
        &self,
        rows: &R,
        within: Range<Offset>,
        order: Order,
        limit: usize,
    ) -> Result<Vec<Offset>, RowsError> {
        let key = |offset| keys::related(self.life, self.target, self.relation, offset);
        let limit = if within.is_empty() { 0 } else { limit };
        collect(rows, (key(within.start), key(within.end)), order, limit, |key, _| {
            let offset = key.last_chunk().ok_or_else(|| RowsError::corrupt(key, "it is too short"))?;
            Ok(Some(Offset(u64::from_be_bytes(*offset))))
        })
    }
}
