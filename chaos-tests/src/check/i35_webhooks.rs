//! I35, webhooks: every acked message of a chat room reaches the receiver, in its room's order. Items may be repeated, but never
//! skipped or changed.

use std::collections::BTreeMap;

use roomkeeper_types::Offset;

use super::Findings;
use super::counts::BACKLOGS_INHERITED;
use crate::history::chat::ChatEvent;
use crate::history::event::Change;
use crate::history::{History, Own};

pub(super) fn check(history: &History) -> Findings {
    let mut findings = Findings::default();
    for (room, events) in &history.chat {
        let (mut posted, mut next) = (BTreeMap::new(), Offset::FIRST);
        for (at, event) in events {
            let ChatEvent::Posted(items) = event else { continue };
            for (offset, id) in items {
                if *offset > next {
                    findings.wrong(room, Some(*at), || format!("the webhook got {offset} before {next}"));
                }
                if posted.insert(*offset, *id).is_some_and(|earlier| earlier != *id) {
                    findings.wrong(room, Some(*at), || format!("the webhook got two items as {offset}"));
                }
                next = next.max(offset.next());
            }
        }
        for (at, event) in events {
            let ChatEvent::Stored { id, offset, .. } = event else { continue };
            findings.look(1);
            if posted.get(offset) != Some(id) {
                findings.wrong(room, Some(*at), || format!("the acked {offset} never reached the webhook"));
            }
        }
    }
    findings
}

/// Counts the quiet rooms that changed their owner before the receiver accepted their message. No publish tells the new owner of them.
pub(super) fn count(history: &History, add: &mut impl FnMut(&str, usize)) {
    for events in history.chat.values() {
        let posted = events.iter().find(|(_, event)| matches!(event, ChatEvent::Posted(_)));
        for (_, event) in events {
            let ChatEvent::Quiet { shard, epoch } = event else { continue };
            let is_later =
                |own: &&Own| own.change == Change::Gain && own.shard == *shard && own.epoch > *epoch;
            let gain = history.owns.iter().find(is_later);
            let is_inherited = gain.is_some_and(|gain| posted.is_none_or(|(at, _)| gain.at < *at));
            add(BACKLOGS_INHERITED, usize::from(is_inherited));
        }
    }
}

#[cfg(test)]
mod tests {
    use roomkeeper_types::{Epoch, ShardId};

    use super::super::counts::counts;
    use super::super::sample::chat::{Chat, id};
    use super::super::sample::{assert_fine, assert_found};
    use super::*;

    /// Three messages are acked, and the receiver accepts these offsets.
    fn posted(offsets: &[u8]) -> Chat {
        let mut chat = Chat::default();
        (1..=3).for_each(|offset| chat.store(offset));
        chat.record(ChatEvent::Posted(offsets.iter().map(|n| (Offset((*n).into()), id(*n))).collect()));
        chat
    }

    #[test]
    fn repeats_are_fine() {
        assert_fine(&check(&posted(&[1, 2, 1, 2, 3]).history), 3);
    }

    #[test]
    fn skipped_missing_and_changed_items_are_found() {
        assert_found(&check(&posted(&[1, 3, 2]).history), "got o3 before o2");
        let mut chat = posted(&[1, 2]);
        chat.record(ChatEvent::Posted(vec![(Offset(1), id(9))]));
        assert_found(&check(&chat.history), "the acked o3 never reached");
        assert_found(&check(&chat.history), "two items as o1");
    }

    #[test]
    fn backlog_is_inherited_only_if_the_owner_changed_before_its_delivery() {
        let (mut chat, shard) = (Chat::default(), ShardId(1));
        chat.record(ChatEvent::Quiet { shard, epoch: Epoch(1) });
        let before = chat.tick();
        chat.record(ChatEvent::Posted(vec![(Offset(1), id(1))]));
        for (at, epoch, expected) in [(before, 2, 1), (before, 1, 0), (chat.tick(), 2, 0)] {
            chat.history.owns = vec![Own { at, shard, epoch: Epoch(epoch), node: 0, change: Change::Gain }];
            assert_eq!(counts(&chat.history)[BACKLOGS_INHERITED], expected);
        }
    }
}
