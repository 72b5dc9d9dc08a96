//! I38, summaries: every summary, including the final one, has the unread count and the last message of the log below its `head`. Its
//! user has a grant there. It reflects every write and read mark that was acked before the watch began, and never goes backwards.

use std::collections::{HashMap, HashSet};

use roomkeeper_types::{Offset, UserId};

use super::Findings;
use super::chat_log::ChatLog;
use super::counts::SUMMARIES;
use crate::history::chat::{ChatEvent, Item};
use crate::history::readers::{ReaderEvent, Summary};
use crate::history::{At, History};

pub(super) fn check(history: &History) -> Findings {
    let mut findings = Findings::default();
    for (room, events) in &history.chat {
        let Some(log) = ChatLog::of(events) else { continue };
        let mut marks: HashMap<&UserId, Marks> = HashMap::new();
        let mut positions = HashMap::new();
        for (at, event) in events {
            match event {
                ChatEvent::Reader(ReaderEvent::Marking { user, offset }) => {
                    marks.entry(user).or_default().sent.insert(*offset);
                }
                ChatEvent::Reader(ReaderEvent::Marked { user, offset }) => {
                    marks.entry(user).or_default().ack(*at, *offset);
                }
                ChatEvent::Reader(ReaderEvent::Summary { watcher, user, began, summary }) => {
                    findings.look(1);
                    let before = positions.insert(*watcher, summary.position()).unwrap_or_default();
                    let is_backwards = !summary.position().has_reached(before);
                    let problems = [
                        is_backwards.then(|| format!("it goes back from {before:?}")),
                        marks.entry(user).or_default().check(*began, summary.committed).err(),
                        compare(&log, user, *began, summary).err(),
                    ];
                    for why in problems.into_iter().flatten() {
                        findings.wrong(room, Some(*at), || {
                            format!(
                                "{user}'s summary at watcher {watcher} with the head {}: {why}",
                                summary.head
                            )
                        });
                    }
                }
                _ => {}
            }
        }
    }
    findings
}

/// One user's read marks so far.
#[derive(Default)]
struct Marks {
    sent: HashSet<Offset>,
    /// When each was acked, and the highest by then.
    acks: Vec<(At, Offset)>,
}

impl Marks {
    fn ack(&mut self, at: At, offset: Offset) {
        self.acks.push((at, self.acked_before(At(u64::MAX)).max(offset)));
    }

    fn acked_before(&self, time: At) -> Offset {
        let acks = &self.acks[..self.acks.partition_point(|(at, _)| *at < time)];
        acks.last().map_or(Offset(0), |(_, offset)| *offset)
    }

    fn check(&self, began: At, committed: Offset) -> Result<(), String> {
        let acked = self.acked_before(began);
        if committed < acked {
            return Err(format!("its read mark is {committed}, although {acked} was acked before the watch"));
        }
        if committed != Offset(0) && !self.sent.contains(&committed) {
            return Err(format!("its read mark is {committed}, which the user never sent"));
        }
        Ok(())
    }
}

fn compare(log: &ChatLog<'_>, user: &UserId, began: At, summary: &Summary) -> Result<(), String> {
    let first = log.first_visible(user, began, summary.head)?;
    if summary.first != first {
        return Err(format!("it starts at {}, not {first}", summary.first));
    }
    let unredacted = |from: Offset| {
        let messages = log.messages(from, summary.head).iter();
        messages.map(|message| log.current(message, summary.head)).filter(|message| message.has_content)
    };
    let unread =
        unredacted(first.max(summary.committed.next())).filter(|message| message.from != *user).count();
    if summary.unread != unread {
        return Err(format!("it counts {} unread after {}, not {unread}", summary.unread, summary.committed));
    }
    let last: Option<Item> = unredacted(first).next_back();
    if summary.last != last {
        return Err(format!("its last message is {:?}, not {last:?}", summary.last));
    }
    Ok(())
}

pub(super) fn count(history: &History, add: &mut impl FnMut(&str, usize)) {
    let mut transports = HashMap::new();
    for (_, event) in history.chat.values().flatten() {
        if let ChatEvent::Reader(ReaderEvent::Watching { watcher, transport }) = event {
            transports.insert(watcher, transport);
        } else if let ChatEvent::Reader(ReaderEvent::Summary { watcher, .. }) = event
            && let Some(transport) = transports.get(watcher)
        {
            add(&transport.count(SUMMARIES), 1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::sample::chat::Chat;
    use super::super::sample::readers::{logged, summary, with_text};
    use super::super::sample::{assert_fine, assert_found};
    use super::*;

    /// Eve's summary when the log is complete, and she has read up to offset 2.
    fn last() -> Summary {
        Summary { committed: Offset(2), ..summary(11, 2, logged(8)) }
    }

    /// The watch follows the acks of offset 5 and of Eve's read mark at 2.
    fn judge(watcher: &str, summaries: &[Summary]) -> Findings {
        let mut chat = Chat::with_log();
        chat.store(5);
        chat.mark_read("eve", 2);
        chat.watch(watcher, summaries);
        check(&chat.history)
    }

    #[test]
    fn counts_without_read_redacted_hidden_and_own_messages_are_fine() {
        let earlier = |head, unread, last| Summary { committed: Offset(2), ..summary(head, unread, last) };
        assert_fine(&judge("eve", &[earlier(7, 2, logged(5)), earlier(8, 1, with_text(4, 6)), last()]), 3);
        assert_fine(&judge("ann", &[Summary { first: Offset(3), ..summary(9, 1, logged(8)) }]), 1);
    }

    #[test]
    fn wrong_counts_previews_and_read_marks_are_found() {
        for (summary, words) in [
            (Summary { unread: 3, ..last() }, "it counts 3 unread after o2, not 2"),
            (Summary { unread: 1, ..last() }, "it counts 1 unread"),
            (Summary { last: Some(logged(5)), ..last() }, "its last message is Some"),
            (Summary { last: None, ..last() }, "its last message is None"),
            (Summary { first: Offset(3), ..last() }, "it starts at o3, not o1"),
            (Summary { committed: Offset(0), unread: 3, ..last() }, "although o2 was acked"),
            (Summary { committed: Offset(4), unread: 1, ..last() }, "which the user never sent"),
            (Summary { head: Offset(5), ..last() }, "it lacks o5"),
        ] {
            assert_found(&judge("eve", &[summary]), words);
        }
    }

    #[test]
    fn summary_that_goes_backwards_or_follows_a_revocation_is_found() {
        assert_found(&judge("eve", &[last(), Summary { head: Offset(10), ..last() }]), "it goes back");
        assert_found(&judge("ann", &[Summary { first: Offset(3), ..summary(10, 1, logged(8)) }]), "no grant");
    }
}
