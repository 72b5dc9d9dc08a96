//! I41, blocks: once a block is acked without `pending`, no pair stores a later publish of the blocked user, until an unblock is sent.

use roomkeeper_types::{RoomName, UserId};

use super::Findings;
use super::counts::{BLOCKS_DURING_FAULTS, PUBLISHES_WHILE_BLOCKED};
use crate::history::people::BlockEvent;
use crate::history::{At, Fault, History};

pub(super) fn check(history: &History) -> Findings {
    let mut findings = Findings::default();
    for_each_blocked_publish(history, |user, room, at, is_stored| {
        findings.look(1);
        if is_stored {
            findings.wrong(room, Some(at), || {
                format!("a publish is stored although {user} has blocked its sender")
            });
        }
    });
    findings
}

pub(super) fn count(history: &History, add: &mut impl FnMut(&str, usize)) {
    for_each_blocked_publish(history, |_, _, _, _| add(PUBLISHES_WHILE_BLOCKED, 1));
    for (acked, event) in history.blocks.values().flatten() {
        if let BlockEvent::Blocked { began, .. } = event {
            let overlaps = |fault: &Fault| fault.begun < *acked && fault.ended.is_none_or(|end| end > *began);
            add(BLOCKS_DURING_FAULTS, usize::from(history.faults.iter().any(overlaps)));
        }
    }
}

/// Visits the publishes that began after a block's ack, and were answered before its unblock was sent.
fn for_each_blocked_publish(history: &History, mut visit: impl FnMut(&UserId, &RoomName, At, bool)) {
    for (user, events) in &history.blocks {
        let mut blocked_since = None;
        for (at, event) in events {
            match event {
                BlockEvent::Blocked { is_pending: false, .. } => blocked_since = Some(*at),
                BlockEvent::Unblocking => blocked_since = None,
                BlockEvent::Published { began, room, is_stored }
                    if blocked_since.is_some_and(|since| since <= *began) =>
                {
                    visit(user, room, *at, *is_stored);
                }
                _ => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::sample::people::{blocked, of_blocker, pair};
    use super::super::sample::{assert_fine, assert_found};
    use super::*;

    fn published(began: u64, is_stored: bool) -> BlockEvent {
        BlockEvent::Published { began: At(began), room: pair(0), is_stored }
    }

    #[test]
    fn publish_stored_after_the_ack_is_found() {
        assert_fine(&check(&of_blocker(&[blocked(false), published(2, false)])), 1);
        assert_found(
            &check(&of_blocker(&[blocked(false), published(2, true)])),
            "ann has blocked its sender",
        );
    }

    #[test]
    fn publish_may_be_stored_if_it_overlaps_a_change_or_the_block_is_pending() {
        assert_fine(&check(&of_blocker(&[blocked(false), published(0, true)])), 0);
        assert_fine(&check(&of_blocker(&[blocked(false), BlockEvent::Unblocking, published(1, true)])), 0);
        assert_fine(&check(&of_blocker(&[blocked(true), published(2, true)])), 0);
    }
}
