//! The messages of a room that are in memory, and what is missing between them.

use std::collections::{BTreeMap, HashSet};
use std::ops::Range;

use roomkeeper_protocol::Data;
use roomkeeper_types::{DirectAnswer, ItemKind, ItemRole, Offset, UserId};

use crate::LogItem;

/// Messages in memory. Beyond that the older half is dropped; it can be loaded again.
const ITEMS_MAX: usize = 10_000;
/// About a screen of messages.
const MESSAGES_MIN: usize = 20;

/// See the module.
#[derive(Debug)]
pub(crate) struct Log {
    items: BTreeMap<Offset, LogItem>,
    /// The oldest offset that the server keeps, as far as known.
    pub(crate) first: Offset,
    pub(super) counted: Option<Counted>,
}

/// The server's last count of unread messages.
#[derive(Debug)]
pub(super) struct Counted {
    pub(super) offsets: Range<Offset>,
    pub(super) count: u64,
    /// The mentions of `reader` among these offsets, outside threads.
    pub(super) mentions: u64,
    /// The unread ones in threads. The server pushes each change.
    pub(super) thread_mentions: u64,
    /// The user of a summary. `None`: the count is a join's, which serves as an estimate.
    pub(super) reader: Option<UserId>,
}

impl Counted {
    /// Counts items by the same rule.
    fn among<'a>(&self, items: impl Iterator<Item = &'a LogItem>) -> u64 {
        let counts = |item: &&LogItem| match &self.reader {
            Some(reader) => item.is_unread_for(Some(reader)),
            None => item.attributes.is_counted(),
        };
        items.filter(counts).count() as u64
    }

    fn mentions_among<'a>(&self, items: impl Iterator<Item = &'a LogItem>) -> u64 {
        items.filter(|item| self.reader.as_ref().is_some_and(|reader| mentions_in_room(item, reader))).count()
            as u64
    }
}

fn mentions_in_room(item: &LogItem, user: &UserId) -> bool {
    !item.attributes.in_thread && item.mentions(user)
}

/// Messages that are missing, from one offset to another, both inclusive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Gap {
    /// The first one.
    pub first: Offset,
    /// The last one.
    pub last: Offset,
    /// Why.
    pub reason: GapReason,
}

/// Why messages are missing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum GapReason {
    /// Deleted by the room's retention.
    Trimmed,
    /// [`Timeline::load_older`](crate::Timeline::load_older) loads them.
    NotLoaded,
}

/// A message, or what is missing before the next one.
pub(crate) enum Part<'a> {
    Item(&'a LogItem),
    Gap(Gap),
}

impl Default for Log {
    fn default() -> Self {
        Self { items: BTreeMap::new(), first: Offset::FIRST, counted: None }
    }
}

impl Log {
    pub(crate) fn last(&self) -> Option<Offset> {
        self.items.last_key_value().map(|(offset, _)| *offset)
    }

    /// Adds messages that the server has sent, in any order.
    pub(super) fn add(&mut self, items: impl IntoIterator<Item = LogItem>) {
        self.items.extend(items.into_iter().map(|item| (item.offset, item)));
        if self.items.len() > ITEMS_MAX
            && let Some(middle) = self.items.keys().nth(ITEMS_MAX / 2).copied()
        {
            if let Some(counted) = self.counted.as_mut().filter(|counted| counted.offsets.end < middle) {
                let dropped = self.items.range(counted.offsets.end..middle).map(|(_, item)| item);
                counted.count += counted.among(dropped.clone());
                counted.mentions += counted.mentions_among(dropped);
                counted.offsets.end = middle;
            }
            self.items = self.items.split_off(&middle);
        }
    }

    /// Whether it has few messages that people see, and the server has older items.
    pub(crate) fn lacks_messages(&self) -> bool {
        let mut messages = self.items.values().filter(|item| item.role() == ItemRole::Message);
        messages.nth(MESSAGES_MIN - 1).is_none() && self.missing().is_some()
    }

    /// The parts and latest edits of these older messages that came without content, because the user's grant hid the messages then.
    pub(super) fn hidden_content_of(&self, older: &[LogItem]) -> Vec<Offset> {
        let readable: HashSet<_> =
            older.iter().filter(|it| it.data != Data::Withheld).map(|it| it.id).collect();
        let (mut edited, mut hidden) = (HashSet::new(), Vec::new());
        for item in self.items.values().rev().filter(|item| !item.attributes.is_redacted) {
            let Some(message) = item.attributes.content_of().filter(|id| readable.contains(id)) else {
                continue;
            };
            let is_shown = item.attributes.kind != ItemKind::Edit || edited.insert(message);
            if is_shown && item.data == Data::Withheld {
                hidden.push(item.offset);
            }
        }
        hidden.reverse();
        hidden
    }

    /// The first and last offset of each run of items before `end` that the server still has.
    pub(super) fn runs_before(&self, end: Offset) -> Vec<(Offset, Offset)> {
        let offsets: Vec<_> =
            self.items_from(self.first).map(|item| item.offset).take_while(|at| *at < end).collect();
        offsets
            .chunk_by(|before, offset| before.next() == *offset)
            .map(|run| (run[0], run[run.len() - 1]))
            .collect()
    }

    /// All items, oldest first.
    pub(super) fn items_mut(&mut self) -> impl Iterator<Item = &mut LogItem> {
        self.items.values_mut()
    }

    /// Drops all that precedes the newest gap below `next`, because the gap may hide its redaction. Returns whether there was any.
    pub(super) fn drop_before_gap(&mut self, next: Offset) -> bool {
        let mut start = next;
        while self.items.contains_key(&Offset(start.get().saturating_sub(1))) {
            start = Offset(start.get() - 1);
        }
        let kept = self.items.split_off(&start);
        !std::mem::replace(&mut self.items, kept).is_empty()
    }

    /// Takes out the items from this offset on.
    pub(super) fn split_off(&mut self, from: Offset) -> BTreeMap<Offset, LogItem> {
        self.items.split_off(&from)
    }

    /// Drops the oldest items while they match. Returns whether any did.
    pub(super) fn trim_while(&mut self, is_gone: impl Fn(&LogItem) -> bool) -> bool {
        let before = self.items.len();
        while let Some(oldest) = self.items.first_entry().filter(|oldest| is_gone(oldest.get())) {
            self.first = self.first.max(oldest.remove().offset.next());
        }
        self.items.len() < before
    }

    /// The newest messages, oldest first.
    pub(super) fn newest(&self, count: usize) -> Vec<LogItem> {
        let mut newest: Vec<_> = self.items.values().rev().take(count).cloned().collect();
        newest.reverse();
        newest
    }

    /// The offset to join from: behind the last message, or in the newest gap if that is at most `missing_max` back.
    pub(super) fn resume_from(&self, missing_max: u64) -> Option<Offset> {
        let (start, last) = (*self.items.first_key_value()?.0, self.last()?);
        let gap = self.missing().map(|(first, _)| first).filter(|first| *first > start);
        let gap = gap.filter(|first| last.get() + 1 - first.get() <= missing_max);
        Some(gap.unwrap_or(last.next()))
    }

    /// First and last offset of the newest gap that the server can fill, also before the first message.
    pub(crate) fn missing(&self) -> Option<(Offset, Offset)> {
        let mut items = self.items.keys().rev().peekable();
        while let Some(here) = items.next() {
            if *here <= self.first {
                return None;
            }
            let before = items.peek().map_or(0, |before| before.get()).max(self.first.get() - 1);
            if here.get() - before > 1 {
                return Some((Offset(before + 1), Offset(here.get() - 1)));
            }
        }
        None
    }

    /// How far the room is read: up to the user's mark, the server's position, or the newest item that an own answer marks.
    pub(crate) fn read_position(&self, marked: Offset, user: Option<&UserId>) -> Offset {
        let reported = self.counted.as_ref().map_or(0, |counted| counted.offsets.start.get() - 1);
        let known = marked.max(Offset(reported));
        let mut answers: Vec<DirectAnswer> = Vec::new();
        for (offset, item) in self.items.range(known.next()..).rev() {
            if answers.iter().any(|answer| answer.marks(*offset, item.time)) {
                return *offset;
            }
            answers.extend(user.and_then(|user| item.answer_of(user)).filter(|_| !item.attributes.in_thread));
        }
        known
    }

    /// Messages of others behind an offset. Those that are not loaded yet count as theirs.
    pub(crate) fn others_after(&self, offset: Offset, user: Option<&UserId>) -> u64 {
        let Some((start, _)) = self.items.first_key_value() else { return 0 };
        let known = offset.get().max(self.first.get() - 1);
        let loaded =
            self.items.range(Offset(known + 1)..).filter(|(_, item)| item.is_unread_for(user)).count();
        let unloaded = (start.get() - 1).saturating_sub(known);
        // Not all of those are messages. The server's count bounds them, unless it predates some of them.
        let counted = self.counted.as_ref().filter(|counted| *start <= counted.offsets.end);
        let bound = counted.map(|counted| {
            let loaded = self.items.values().filter(|item| counted.offsets.contains(&item.offset));
            counted.count.saturating_sub(counted.among(loaded))
        });
        // The copy of an earlier release does not tell which replies stay in their threads, but a summary leaves them out.
        let summary = counted.filter(|counted| counted.reader.is_some());
        let most = summary.map(|summary| summary.count + summary.among(self.items_from(summary.offsets.end)));
        (loaded as u64 + unloaded.min(bound.unwrap_or(u64::MAX))).min(most.unwrap_or(u64::MAX))
    }

    /// Messages after an offset that mention the user. Only a summary of that read position tells of those that are not loaded.
    pub(crate) fn mentions_after(&self, offset: Offset, user: &UserId) -> u64 {
        let loaded = self
            .items_from(offset.next().max(self.first))
            .filter(|item| mentions_in_room(item, user))
            .count();
        let counted = self.counted.as_ref().filter(|counted| offset < counted.offsets.start);
        let reported = counted.map(|it| it.mentions + it.mentions_among(self.items_from(it.offsets.end)));
        reported.unwrap_or(0).max(loaded as u64) + self.counted.as_ref().map_or(0, |it| it.thread_mentions)
    }

    pub(crate) fn items_from(&self, first: Offset) -> impl DoubleEndedIterator<Item = &LogItem> {
        self.items.range(first..).map(|(_, item)| item)
    }

    /// All messages with the gaps between them. It begins with a gap only if what was there is trimmed.
    pub(crate) fn parts(&self) -> Vec<Part<'_>> {
        let first = self.first.get();
        let start = self.items.first_key_value().map_or(first, |(offset, _)| offset.get());
        let mut next = if start <= first { 1 } else { start };
        let mut parts = Vec::new();
        let gap = |first, last, reason| Part::Gap(Gap { first: Offset(first), last: Offset(last), reason });
        for (offset, item) in &self.items {
            let trimmed = offset.get().min(first) - 1;
            if trimmed >= next {
                parts.push(gap(next, trimmed, GapReason::Trimmed));
                next = trimmed + 1;
            }
            if offset.get() > next {
                parts.push(gap(next, offset.get() - 1, GapReason::NotLoaded));
            }
            parts.push(Part::Item(item));
            next = offset.get() + 1;
        }
        if self.items.is_empty() && first > 1 {
            parts.push(gap(1, first - 1, GapReason::Trimmed));
        }
        parts
    }
}

#[cfg(test)]
mod tests {
    use roomkeeper_types::{Attributes, Epoch, Mentions, MessageId, Timestamp, Via};

    use super::*;

    fn log(first: u64, offsets: &[u64]) -> Log {
        let mut log = Log { first: Offset(first), ..Log::default() };
        log.add(offsets.iter().map(|offset| LogItem {
            offset: Offset(*offset),
            epoch: Epoch(1),
            id: MessageId([0; 16]),
            from: if offset % 2 == 0 { "ann" } else { "bob" }.parse().unwrap(),
            time: Timestamp(0),
            sent: None,
            via: Via::Client,
            data: Data::default(),
            attributes: Attributes::default(),
        }));
        log
    }

    /// `4` a message, `1-3 Trimmed` a gap.
    fn shown(log: &Log) -> String {
        let show = |part: &Part<'_>| match part {
            Part::Item(item) => item.offset.get().to_string(),
            Part::Gap(gap) => format!("{}-{} {:?}", gap.first.get(), gap.last.get(), gap.reason),
        };
        log.parts().iter().map(show).collect::<Vec<_>>().join(", ")
    }

    #[test]
    fn edit_without_content_is_read_again_with_its_message() {
        let message = LogItem { data: Data::Json("1".into()), ..log(1, &[1]).newest(1).remove(0) };
        let mut edits = log(1, &[3, 4]);
        for edit in edits.items_mut() {
            edit.attributes = Attributes::of_target(ItemKind::Edit, message.id);
            edit.data = Data::Withheld;
        }
        let private = LogItem { data: Data::Withheld, ..message.clone() };
        assert_eq!(edits.hidden_content_of(&[message]), [Offset(4)]);
        assert!(edits.hidden_content_of(&[private]).is_empty());
    }

    #[test]
    fn gaps_say_whether_they_can_be_filled() {
        assert_eq!(shown(&log(1, &[])), "");
        assert_eq!(shown(&log(1, &[1, 2])), "1, 2");
        assert_eq!(shown(&log(1, &[5, 6])), "5, 6");
        assert_eq!(shown(&log(5, &[5, 6])), "1-4 Trimmed, 5, 6");
        assert_eq!(shown(&log(7, &[2, 9])), "1-1 Trimmed, 2, 3-6 Trimmed, 7-8 NotLoaded, 9");
        assert_eq!(shown(&log(4, &[])), "1-3 Trimmed");
    }

    #[test]
    fn newest_gap_is_filled_first() {
        assert_eq!(log(1, &[1, 2]).missing(), None);
        assert_eq!(log(1, &[4, 8, 9]).missing(), Some((Offset(5), Offset(7))));
        assert_eq!(log(1, &[4, 5]).missing(), Some((Offset(1), Offset(3))));
        assert_eq!(log(7, &[4, 8, 9]).missing(), Some((Offset(7), Offset(7))));
        assert_eq!(log(8, &[4, 8, 9]).missing(), None);
    }

    #[test]
    fn join_fills_a_small_gap_and_leaves_a_large_one() {
        assert_eq!(log(1, &[]).resume_from(10), None);
        assert_eq!(log(1, &[3, 4]).resume_from(10), Some(Offset(5)));
        assert_eq!(log(1, &[3, 8]).resume_from(5), Some(Offset(4)));
        assert_eq!(log(1, &[3, 8]).resume_from(4), Some(Offset(9)));
    }

    #[test]
    fn count_of_a_summary_survives_the_dropping_of_items() {
        let ann: UserId = "ann".parse().unwrap();
        let counted = Counted {
            offsets: Offset(1)..Offset(11),
            count: 2,
            mentions: 0,
            thread_mentions: 0,
            reader: Some(ann.clone()),
        };
        let mut counting = Log { counted: Some(counted), ..log(1, &[9, 10]) };
        counting.add(log(1, &(11..).take(ITEMS_MAX).collect::<Vec<_>>()).newest(ITEMS_MAX));
        assert_eq!(counting.others_after(Offset(0), Some(&ann)), 2 + ITEMS_MAX as u64 / 2);
    }

    #[test]
    fn summary_corrects_a_copy_that_lacks_threads_and_mentions() {
        let ann: UserId = "ann".parse().unwrap();
        let mut copy = log(1, &[1, 3, 5, 6]);
        let everyone = Mentions { users: Vec::new(), all: true };
        for item in copy.items_mut().skip(2) {
            item.attributes = Attributes::default().mentioning(Some(everyone.clone()));
        }
        let counts = |log: &Log, read: u64| {
            (log.others_after(Offset(read), Some(&ann)), log.mentions_after(Offset(read), &ann))
        };
        assert_eq!(counts(&copy, 0), (3, 1));
        let reader = Some(ann.clone());
        copy.counted = Some(Counted {
            offsets: Offset(1)..Offset(4),
            count: 1,
            mentions: 1,
            thread_mentions: 0,
            reader,
        });
        assert_eq!([counts(&copy, 0), counts(&copy, 6)], [(2, 2), (0, 0)]);
    }

    #[test]
    fn own_answer_reads_unless_it_has_waited() {
        let ann: UserId = "ann".parse().unwrap();
        let mut copy = log(1, &[3, 4, 5]);
        assert_eq!(copy.read_position(Offset(1), Some(&ann)), Offset(3));
        for item in copy.items_mut() {
            item.sent = Some(Timestamp(0));
            item.time = Timestamp(5_000);
        }
        assert_eq!(copy.read_position(Offset(1), Some(&ann)), Offset(1));
    }

    #[test]
    fn unread_are_messages_of_others_and_those_not_loaded() {
        let ann: UserId = "ann".parse().unwrap();
        assert_eq!(log(1, &[3, 4, 5]).others_after(Offset(3), Some(&ann)), 1);
        assert_eq!(log(1, &[3, 4, 5]).others_after(Offset(0), Some(&ann)), 4);
        assert_eq!(log(2, &[3, 4, 5]).others_after(Offset(0), Some(&ann)), 3);
        assert_eq!(log(1, &[]).others_after(Offset(0), Some(&ann)), 0);
        let counted = Counted {
            offsets: Offset(1)..Offset(6),
            count: 4,
            mentions: 0,
            thread_mentions: 0,
            reader: None,
        };
        let one_edit_before = Log { counted: Some(counted), ..log(1, &[3, 4, 5]) };
        assert_eq!(one_edit_before.others_after(Offset(0), Some(&ann)), 3);
    }
}
