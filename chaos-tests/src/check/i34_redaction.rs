//! I34, redaction: no read or subscription that began after a redaction was acked shows the content of its message, or of an edit of
//! that message.

use std::collections::HashMap;

use roomkeeper_types::RoomName;

use super::Findings;
use super::counts::{REDACTED_EDITS_READ, REDACTED_MESSAGES_READ, REDACTED_READ};
use crate::history::chat::{ChatEvent, Item, Kind, Path, Receipt};
use crate::history::{At, History};

pub(super) fn check(history: &History) -> Findings {
    let mut findings = Findings::default();
    for_each_redacted(history, |room, at, path, item| {
        findings.look(1);
        if item.has_content {
            let what = if item.kind == Kind::Message { "message" } else { "edit" };
            findings.wrong(room, Some(at), || {
                format!("the redacted {what} at {} came with content ({path:?})", item.offset)
            });
        }
    });
    findings
}

pub(super) fn count(history: &History, add: &mut impl FnMut(&str, usize)) {
    for_each_redacted(history, |_, _, path, item| {
        add(if item.kind == Kind::Message { REDACTED_MESSAGES_READ } else { REDACTED_EDITS_READ }, 1);
        if let Path::Over { transport, .. } = path {
            add(&transport.count(REDACTED_READ), 1);
        }
    });
}

/// Visits each received item whose redaction was acked before its read or subscription began.
fn for_each_redacted(history: &History, mut visit: impl FnMut(&RoomName, At, Path, &Item)) {
    for (room, events) in &history.chat {
        let mut redacted = HashMap::new();
        for (at, event) in events {
            if let ChatEvent::Redacted { target } = event {
                redacted.entry(*target).or_insert(*at);
            } else if let Some(Receipt { began, path, items, .. }) = event.receipt() {
                for item in items {
                    let message = if let Kind::Edit(target) = item.kind { target } else { item.id };
                    if redacted.get(&message).is_some_and(|acked| *acked < began) {
                        visit(room, *at, path, item);
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::sample::chat::{Chat, id, item};
    use super::super::sample::readers::{logged, summary};
    use super::super::sample::{assert_fine, assert_found};
    use super::*;
    use crate::history::readers::Transport;

    #[test]
    fn content_is_found_only_in_reads_that_began_after_the_ack() {
        let (message, edit) = (item(1, "bob", Kind::Message), item(2, "bob", Kind::Edit(id(1))));
        let mut chat = Chat::default();
        let before = chat.tick();
        chat.record(ChatEvent::Redacted { target: id(1) });
        let after = chat.tick();
        chat.receive(before, message.clone());
        chat.receive(after, Item { has_content: false, ..edit.clone() });
        chat.receive(after, item(3, "bob", Kind::Message));
        assert_fine(&check(&chat.history), 1);
        chat.receive(after, message);
        chat.receive(after, edit);
        assert_found(&check(&chat.history), "redacted message at o1");
        assert_found(&check(&chat.history), "redacted edit at o2");
    }

    #[test]
    fn content_on_another_transport_or_in_a_summary_is_found() {
        let mut chat = Chat::with_log();
        chat.record(ChatEvent::Redacted { target: id(5) });
        chat.follow(Transport::Centrifuge, 5, &[5]);
        chat.watch("eve", &[summary(8, 3, logged(5))]);
        assert_found(&check(&chat.history), "(Over { transport: Centrifuge");
        assert_found(&check(&chat.history), "came with content (Summary)");
    }
}
