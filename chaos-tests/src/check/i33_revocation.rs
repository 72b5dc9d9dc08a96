//! I33, revocation: a user receives no item or signal after the offset of a revocation until a new grant, and nothing before a grant with
//! `since: "now"`, on any node. Nothing that the user publishes while revoked is stored.
//!
//! The final log says where each grant begins and ends. Acks bound when that happened, even if the change's own outcome is unknown.

use roomkeeper_types::{Offset, RoomName, Since, UserId};

use super::Findings;
use super::counts::{PUBLISHES_WITHOUT_GRANT, REVOKED_DIRECT, REVOKED_RELAYED, SIGNALS_HEARD};
use crate::history::chat::{ChatEvent, Item, Kind, Path, Receipt};
use crate::history::{At, History};

/// A grant, from its item to that of its revocation, both inclusive.
struct Tenure {
    first: Offset,
    last: Offset,
    /// It did not exist before this time, when a message that precedes it was sent.
    earliest: At,
    /// An ack showed at this time that it had ended.
    ended: Option<At>,
}

pub(super) fn check(history: &History) -> Findings {
    let mut findings = Findings::default();
    for (room, events) in &history.chat {
        let log = events.iter().find_map(|(_, event)| match event {
            ChatEvent::Final(log) => Some(log),
            _ => None,
        });
        for (at, event) in events {
            if let ChatEvent::DownloadedEarlierFile { user, file } = event {
                findings.wrong(room, Some(*at), || {
                    format!("{user} downloaded file {file} from before its grant")
                });
            }
            if let (ChatEvent::Member { user, since }, Some(log)) = (event, log) {
                check_member(&mut findings, room, events, log, (user, *since));
            }
        }
    }
    findings
}

fn check_member(
    findings: &mut Findings,
    room: &RoomName,
    events: &[(At, ChatEvent)],
    log: &[Item],
    (member, since): (&UserId, Since),
) {
    let tenures = tenures(events, log, member);
    let is_granted = |offset| tenures.iter().any(|tenure| (tenure.first..tenure.last).contains(&offset));
    for Item { offset, .. } in log.iter().filter(|item| item.from == *member) {
        findings.look(1);
        if !is_granted(*offset) {
            findings.wrong(room, None, || format!("{member} stored {offset} without a grant"));
        }
    }
    for (at, event) in events {
        match event {
            ChatEvent::Revoked { user, offset } if user == member && is_granted(*offset) => {
                findings
                    .wrong(room, Some(*at), || format!("the log lacks the revocation of {user} at {offset}"));
            }
            ChatEvent::Signalled { user, joined, revoked, offset } if user == member => {
                findings.look(1);
                if revoked == user && joined <= offset {
                    findings.wrong(room, Some(*at), || {
                        format!("{user} received a signal from after its revocation at {offset}")
                    });
                }
            }
            _ => {
                let receipt = event.receipt().filter(|receipt| receipt.user == member);
                let Some(Receipt { user, began, path, items }) = receipt else { continue };
                findings.look(items.len());
                let may_hold =
                    |it: &&Tenure| it.earliest <= *at && it.ended.is_none_or(|ended| began <= ended);
                let held: Vec<&Tenure> = tenures.iter().filter(may_hold).collect();
                for Item { offset, .. } in items {
                    let shows =
                        |it: &&Tenure| *offset <= it.last && (since != Since::Now || it.first <= *offset);
                    if !held.iter().any(shows) {
                        findings.wrong(room, Some(*at), || {
                            format!("{user} received {offset} ({path:?}), which no grant showed then")
                        });
                    }
                }
            }
        }
    }
}

fn tenures(events: &[(At, ChatEvent)], log: &[Item], member: &UserId) -> Vec<Tenure> {
    let is = |item: &Item, kind: fn(UserId) -> Kind| item.kind == kind(member.clone());
    let tenure = |(index, grant): (usize, &Item)| {
        let revocation = log[index..].iter().find(|item| is(item, Kind::Revocation));
        let (first, last) = (grant.offset, revocation.map_or(Offset(u64::MAX), |item| item.offset));
        let sent_before = events.iter().filter_map(|(_, event)| match event {
            ChatEvent::Stored { began, offset, .. } if *offset < first => Some(*began),
            _ => None,
        });
        let ended = events.iter().find_map(|(at, event)| match event {
            ChatEvent::Stored { offset, .. } | ChatEvent::Revoked { offset, .. } if *offset >= last => {
                Some(*at)
            }
            _ => None,
        });
        Tenure { first, last, earliest: sent_before.max().unwrap_or_default(), ended }
    };
    log.iter().enumerate().filter(|(_, item)| is(item, Kind::Grant)).map(tenure).collect()
}

/// Counts the revocations that hit a subscription, the publishes that they stopped, and the signals that members received.
pub(super) fn count(history: &History, add: &mut impl FnMut(&str, usize)) {
    for (_, event) in history.chat.values().flatten() {
        match event {
            ChatEvent::Signalled { .. } => add(SIGNALS_HEARD, 1),
            ChatEvent::Refused => add(PUBLISHES_WITHOUT_GRANT, 1),
            // An earlier revocation, which a new grant shows again, is followed by further items.
            ChatEvent::Received { user, path: path @ (Path::Direct | Path::Relayed), items, .. }
                if items.last().is_some_and(|item| item.kind == Kind::Revocation(user.clone())) =>
            {
                add(if *path == Path::Direct { REVOKED_DIRECT } else { REVOKED_RELAYED }, 1);
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::sample::chat::{Chat, item, user};
    use super::super::sample::readers::{logged, summary};
    use super::super::sample::{assert_fine, assert_found};
    use super::*;

    /// Ann is granted at 2, revoked at 4 and granted at 7. She subscribes after the ack of `joins`, and receives `offset` after the
    /// ack of `receives`. She wrote the message at `wrote`.
    fn story(since: Since, (joins, receives): (u8, u8), offset: u8, wrote: u8) -> Chat {
        let kind = |offset| match offset {
            2 | 7 => Kind::Grant(user("ann")),
            4 => Kind::Revocation(user("ann")),
            _ => Kind::Message,
        };
        let entry = |offset| item(offset, if offset == wrote { "ann" } else { "bob" }, kind(offset));
        let (mut chat, mut began) = (Chat::default(), At(0));
        chat.record(ChatEvent::Member { user: user("ann"), since });
        for acked in [1, 3, 5, 6, 8] {
            chat.store(acked);
            if acked == joins {
                began = chat.tick();
            }
            if acked == receives {
                chat.receive(began, entry(offset));
            }
        }
        chat.record(ChatEvent::Final((1..=8).map(entry).collect()));
        chat
    }

    #[test]
    fn items_that_a_grant_shows_are_fine() {
        for (since, times, offset) in [
            (Since::Beginning, (3, 3), 1),
            (Since::Beginning, (3, 8), 5),
            // A subscriber may lag.
            (Since::Now, (3, 6), 4),
            (Since::Now, (8, 8), 7),
        ] {
            assert_fine(&check(&story(since, times, offset, 3).history), 2);
        }
    }

    #[test]
    fn items_after_a_revocation_or_before_a_grant_since_now_are_found() {
        for (since, times, offset) in [
            (Since::Beginning, (3, 5), 5),
            (Since::Beginning, (5, 5), 3),
            (Since::Now, (3, 3), 1),
            (Since::Now, (3, 8), 5),
            (Since::Now, (8, 8), 3),
        ] {
            assert_found(&check(&story(since, times, offset, 3).history), &format!("ann received o{offset}"));
        }
    }

    #[test]
    fn signal_from_after_a_revocation_is_found_unless_the_user_joined_again() {
        let signalled = |joined, revoked| {
            let mut chat = story(Since::Now, (3, 3), 3, 3);
            let (joined, revoked) = (Offset(joined), user(revoked));
            chat.record(ChatEvent::Signalled { user: user("ann"), joined, revoked, offset: Offset(4) });
            check(&chat.history)
        };
        assert_found(&signalled(4, "ann"), "ann received a signal from after its revocation at o4");
        assert_fine(&signalled(8, "ann"), 3);
        assert_fine(&signalled(4, "bob"), 3);
    }

    #[test]
    fn publish_while_revoked_and_lost_revocation_are_found() {
        let mut chat = story(Since::Now, (3, 3), 3, 5);
        chat.record(ChatEvent::Revoked { user: user("ann"), offset: Offset(8) });
        assert_found(&check(&chat.history), "ann stored o5 without a grant");
        assert_found(&check(&chat.history), "lacks the revocation of ann at o8");
    }

    #[test]
    fn hidden_message_in_a_summary_is_found() {
        let mut chat = Chat::with_log();
        chat.watch("ann", &[summary(4, 0, logged(2))]);
        assert_found(&check(&chat.history), "ann received o2 (Summary)");
    }
}
