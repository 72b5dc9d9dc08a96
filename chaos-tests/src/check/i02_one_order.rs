//! I2, one total order for all: an offset of a room names one message, with one epoch, to everybody who was ever
//! shown it: senders, subscribers, readers, replicas.

use std::collections::HashMap;

use roomkeeper_types::RoomName;

use super::Findings;
use super::chat_log::ChatLog;
use crate::history::chat::{ChatEvent, Item, Kind, Path, Receipt};
use crate::history::{At, History};

pub(super) fn check(history: &History) -> Findings {
    let mut findings = Findings::default();
    for (name, room) in &history.rooms {
        let mut known = HashMap::new();
        for (seen, witness) in room.shown() {
            findings.look(1);
            let (first, by) = known.entry(seen.offset).or_insert((seen, witness));
            if *first != seen {
                findings.wrong(name, None, || {
                    format!(
                        "{} is {} in {} to {by}, and {} in {} to {witness}",
                        seen.offset, first.id, first.epoch, seen.id, seen.epoch
                    )
                });
            }
        }
        for pair in room.copies.windows(2) {
            findings.look(1);
            let [one, other] = pair else { continue };
            if one.next == other.next && one.hash != other.hash {
                findings
                    .wrong(name, None, || format!("the copies on {} and {} differ", one.node, other.node));
            }
        }
    }
    for (name, events) in &history.chat {
        look_at_chat(&mut findings, name, events);
    }
    findings
}

/// I37 and I38 compare pages and summaries, whose messages have the text of their edits.
fn look_at_chat(findings: &mut Findings, name: &RoomName, events: &[(At, ChatEvent)]) {
    let Some(log) = ChatLog::of(events) else { return };
    for (at, event) in events {
        let receipt = event.receipt().filter(|receipt| !matches!(receipt.path, Path::Page | Path::Summary));
        let Some(Receipt { user, path, items, .. }) = receipt else { continue };
        findings.look(items.len());
        for item in items {
            let stored = log.item(item.offset);
            if !stored.is_some_and(|stored| is_same(item, stored)) {
                findings.wrong(name, Some(*at), || {
                    format!("{user} received {item:?} ({path:?}), but the final log has {stored:?}")
                });
            }
        }
    }
}

/// A later redaction may have removed the stored text, and a grant may hide the text of an edit.
fn is_same(received: &Item, stored: &Item) -> bool {
    let has_right_text = match received.text {
        Some(text) => text == stored.id,
        None => stored.text.is_none() || stored.kind != Kind::Message,
    };
    has_right_text && received.id == stored.id && received.from == stored.from && received.kind == stored.kind
}

#[cfg(test)]
mod tests {
    use super::super::sample::chat::{Chat, id};
    use super::super::sample::readers::{logged, redacted, with_text};
    use super::super::sample::{Story, assert_fine, assert_found, seen};
    use super::*;

    #[test]
    fn one_log_shown_to_all_is_fine() {
        assert_fine(&check(&Story::right().load()), 14);
    }

    #[test]
    fn subscriber_that_was_sent_another_message_is_found() {
        let mut story = Story::right();
        let sub = story.subscribe(1, 5);
        story.deliver(sub, &[(1, 2)]);
        assert_found(&check(&story.load()), "to subscriber");
    }

    #[test]
    fn acks_of_one_offset_for_two_messages_are_found() {
        let mut story = Story::right();
        let op = story.send(0, &[9]);
        story.ok(op, 1, &[4]);
        assert_found(&check(&story.load()), "to the ack of publish");
    }

    #[test]
    fn message_with_another_epoch_or_other_bytes_is_found() {
        let mut story = Story::right();
        let sub = story.subscribe(1, 5);
        let mut other = seen(1, 1);
        other.epoch = other.epoch.next();
        story.deliver_seen(sub, other);
        assert_found(&check(&story.load()), "in e2 to subscriber");
        let mut story = Story::right();
        let sub = story.subscribe(1, 5);
        story.deliver_seen(sub, crate::history::event::Seen { hash: 77, ..seen(1, 1) });
        assert_found(&check(&story.load()), "to subscriber");
    }

    #[test]
    fn copies_that_differ_are_found() {
        let story = Story::right().with_copies(&[(1, 5, "a"), (2, 5, "b"), (3, 5, "a")]);
        assert_found(&check(&story.load()), "the copies on n1 and n2 differ");
    }

    #[test]
    fn chat_item_that_differs_from_the_final_log_is_found() {
        let judge = |item| {
            let mut chat = Chat::with_log();
            chat.receive(At(0), item);
            check(&chat.history)
        };
        for item in [logged(4), logged(5), redacted(5), redacted(6)] {
            assert_fine(&judge(item), 1);
        }
        for item in [Item { id: id(2), ..logged(4) }, with_text(4, 2), redacted(4), logged(11)] {
            assert_found(&judge(item), "but the final log has");
        }
    }
}
