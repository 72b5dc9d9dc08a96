//! I39, readers catch up: after the load, every permanent subscription has reached the end of the log, and every watcher has received a
//! summary with the last item and the last read mark. I38 checks that summary's unread count.

use std::collections::BTreeMap;

use roomkeeper_types::Offset;

use super::Findings;
use super::chat_subscriptions::subscriptions;
use super::counts::FINAL_UNREAD_COUNTS;
use crate::history::chat::ChatEvent;
use crate::history::readers::{Position, ReaderEvent, Summary, Transport};
use crate::history::{At, History, Id};

pub(super) fn check(history: &History) -> Findings {
    let mut findings = Findings::default();
    for (room, events) in &history.chat {
        let Some(goal) = goal(events) else { continue };
        for subscription in subscriptions(events).filter(|subscription| subscription.is_permanent) {
            findings.look(1);
            let next = subscription.items.last().map_or(subscription.from, |(_, item)| item.offset.next());
            if next < goal.head {
                findings.wrong(room, None, || {
                    format!("subscriber {subscription} was sent nothing from {next} to {}", goal.head)
                });
            }
        }
        for (watcher, (transport, last)) in last_summaries(events) {
            findings.look(1);
            let position = last.map(Summary::position).unwrap_or_default();
            if !position.has_reached(goal) {
                findings.wrong(room, None, || {
                    format!("watcher {watcher} on {transport:?} ended at {position:?}, not {goal:?}")
                });
            }
        }
    }
    findings
}

fn goal(events: &[(At, ChatEvent)]) -> Option<Position> {
    events.iter().find_map(|(_, event)| match event {
        ChatEvent::Reader(ReaderEvent::Settled(goal)) => Some(*goal),
        _ => None,
    })
}

fn last_summaries(events: &[(At, ChatEvent)]) -> BTreeMap<Id, (Transport, Option<&Summary>)> {
    let mut watchers = BTreeMap::new();
    for (_, event) in events {
        if let ChatEvent::Reader(ReaderEvent::Watching { watcher, transport }) = event {
            watchers.insert(*watcher, (*transport, None));
        } else if let ChatEvent::Reader(ReaderEvent::Summary { watcher, summary, .. }) = event {
            watchers.entry(*watcher).and_modify(|(_, last)| *last = Some(summary));
        }
    }
    watchers
}

/// Counts the final summaries that have both a read mark and unread messages.
pub(super) fn count(history: &History, add: &mut impl FnMut(&str, usize)) {
    for events in history.chat.values() {
        let Some(goal) = goal(events) else { continue };
        let last = last_summaries(events).into_values().filter_map(|(_, last)| last);
        let counts =
            |it: &&Summary| it.position().has_reached(goal) && it.committed > Offset(0) && it.unread > 0;
        add(FINAL_UNREAD_COUNTS, last.filter(counts).count());
    }
}

#[cfg(test)]
mod tests {
    use super::super::sample::chat::Chat;
    use super::super::sample::readers::{logged, summary};
    use super::super::sample::{assert_fine, assert_found};
    use super::*;

    fn judge(offsets: &[u8], summaries: &[(u64, u64)]) -> Findings {
        let at =
            |(head, mark): &(u64, u64)| Summary { committed: Offset(*mark), ..summary(*head, 2, logged(8)) };
        let mut chat = Chat::with_log();
        chat.follow(Transport::Polling, 9, offsets);
        chat.watch("eve", &summaries.iter().map(at).collect::<Vec<_>>());
        chat.read(ReaderEvent::Settled(Position { head: Offset(11), committed: Offset(2) }));
        check(&chat.history)
    }

    #[test]
    fn readers_at_the_end_are_fine() {
        assert_fine(&judge(&[9, 10], &[(10, 0), (11, 2)]), 2);
    }

    #[test]
    fn stalled_subscription_is_found() {
        assert_found(&judge(&[9], &[(11, 2)]), "(eve on Polling) was sent nothing from o10");
        assert_found(&judge(&[], &[(11, 2)]), "was sent nothing from o9");
    }

    #[test]
    fn watcher_without_the_last_item_or_read_mark_is_found() {
        for summaries in [&[][..], &[(10, 2)], &[(11, 0)]] {
            assert_found(&judge(&[9, 10], summaries), "on Stream ended at");
        }
    }
}
