//! I7, monotonic delivery: offsets that a subscriber is sent strictly increase, also across reconnects, since it
//! comes back with the last offset it has.

use std::fmt::Display;

use roomkeeper_types::{Offset, RoomName};

use super::Findings;
use super::chat_subscriptions::subscriptions;
use crate::history::{At, History};

pub(super) fn check(history: &History) -> Findings {
    let mut findings = Findings::default();
    for (name, room) in &history.rooms {
        for sub in &room.subs {
            let offsets = sub.items().map(|(at, item)| (at, item.offset));
            look_at_offsets(&mut findings, name, sub.sub, sub.place.from, offsets);
        }
    }
    for (name, events) in &history.chat {
        for subscription in subscriptions(events) {
            let offsets = subscription.items.iter().map(|(at, item)| (*at, item.offset));
            look_at_offsets(&mut findings, name, &subscription, subscription.from, offsets);
        }
    }
    findings
}

fn look_at_offsets(
    findings: &mut Findings,
    name: &RoomName,
    subscriber: impl Display,
    from: Offset,
    offsets: impl Iterator<Item = (At, Offset)>,
) {
    let mut last = None;
    for (at, offset) in offsets {
        findings.look(1);
        if offset < from {
            findings.wrong(name, Some(at), || {
                format!("subscriber {subscriber} began at {from} and was sent {offset}")
            });
        }
        if let Some(last) = last.filter(|last| offset <= *last) {
            findings
                .wrong(name, Some(at), || format!("subscriber {subscriber} was sent {offset} after {last}"));
        }
        last = last.max(Some(offset));
    }
}

#[cfg(test)]
mod tests {
    use super::super::sample::chat::Chat;
    use super::super::sample::{Story, assert_fine, assert_found};
    use super::*;
    use crate::history::readers::Transport;

    #[test]
    fn increasing_offsets_are_fine() {
        assert_fine(&check(&Story::right().load()), 4);
    }

    #[test]
    fn repeat_and_step_back_are_found() {
        for (second, words) in [((2, 2), "was sent o2 after o2"), ((1, 1), "was sent o1 after o2")] {
            let mut story = Story::right();
            let sub = story.subscribe(1, 5);
            story.deliver(sub, &[(1, 1), (2, 2)]);
            story.resume(sub, 3, 5);
            story.deliver(sub, &[second]);
            assert_found(&check(&story.load()), words);
        }
    }

    #[test]
    fn message_below_the_start_is_found() {
        let mut story = Story::right();
        let sub = story.subscribe(3, 5);
        story.deliver(sub, &[(2, 2)]);
        assert_found(&check(&story.load()), "began at o3 and was sent o2");
    }

    #[test]
    fn repeat_in_a_chat_subscription_is_found() {
        let mut chat = Chat::default();
        chat.follow(Transport::Polling, 2, &[2, 3]);
        assert_fine(&check(&chat.history), 2);
        chat.follow(Transport::Polling, 2, &[2, 3, 3]);
        assert_found(&check(&chat.history), "(eve on Polling) was sent o3 after o3");
    }
}
