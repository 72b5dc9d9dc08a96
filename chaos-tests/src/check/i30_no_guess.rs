//! I30, no refusal from a guess: an app that refuses a publish saw a state that the room had, at some time between the question
//! and the answer. A publish that is sent again may have the answer of an earlier try.

use std::collections::HashMap;

use roomkeeper_types::{MessageId, Offset, RefusalCause};

use super::Findings;
use super::acked_before::AckedBefore;
use super::apps::{Fold, State, folds, refusal};
use crate::history::{At, History, Outcome, Room, Send};

pub(super) fn check(history: &History) -> Findings {
    let mut findings = Findings::default();
    for fold in folds(history) {
        let began = first_tries(fold.room);
        let (mut before, later) = (AckedBefore::new(fold.room), Later::new(&fold, &began));
        let asked = |send: &Send| send.invoke.messages.first().map_or(send.invoked, |first| began[&first.id]);
        let mut sends: Vec<_> = fold.room.sends.iter().map(|send| (asked(send), send)).collect();
        sends.sort_by_key(|(asked, _)| *asked);
        for (asked, send) in sends {
            let (Outcome::Fail(why), Some(ended)) = (&send.outcome, send.ended) else { continue };
            let Some(said) = refusal(why) else { continue };
            findings.look(1);
            let first = before.highest_offset(asked).map_or(0, place);
            let last = later.first_after(ended).map_or(fold.states.len(), place);
            let states = fold.states.get(first..last).unwrap_or_default();
            let is_said = |(index, reason): (usize, String)| {
                said == (index, &reason) || said.1 == RefusalCause::REFUSED_EARLIER_REASON
            };
            if !states.iter().filter_map(|state| refuses(state, send)).any(is_said) {
                findings.wrong(fold.name, send.ended, || {
                    format!(
                        "publish {} was refused ({why}), and the room was never so meanwhile",
                        send.invoke.op
                    )
                });
            }
        }
    }
    findings
}

/// When each message was sent first.
fn first_tries(room: &Room) -> HashMap<MessageId, At> {
    let mut began = HashMap::new();
    for send in &room.sends {
        for content in &send.invoke.messages {
            let first = began.entry(content.id).or_insert(send.invoked);
            *first = send.invoked.min(*first);
        }
    }
    began
}

/// Where the state after this offset stands in [`Fold::states`]; logs of the load begin with offset 1.
fn place(offset: Offset) -> usize {
    usize::try_from(offset.get()).unwrap_or(usize::MAX)
}

/// The first message of a publish that the app refuses upon a state, and why.
fn refuses(state: &State, send: &Send) -> Option<(usize, String)> {
    let mut state = state.clone();
    let events = send.invoke.events.iter().enumerate();
    events.map(|(index, event)| Some((index, state.handle(event).err()?))).find_map(|refused| refused)
}

/// Which part of a log was published after some time.
struct Later(Vec<(At, Offset)>);

impl Later {
    fn new(fold: &Fold<'_>, began: &HashMap<MessageId, At>) -> Self {
        let items = fold.handled.iter();
        let mut later: Vec<_> =
            items.filter_map(|(seen, ..)| Some((*began.get(&seen.id)?, seen.offset))).collect();
        later.sort_unstable();
        // With each message the lowest offset of it and all that began later.
        let mut lowest = Offset::MAX;
        for (_, offset) in later.iter_mut().rev() {
            lowest = lowest.min(*offset);
            *offset = lowest;
        }
        Self(later)
    }

    /// The first message in the log that began after this time.
    fn first_after(&self, time: At) -> Option<Offset> {
        self.0.get(self.0.partition_point(|(began, _)| *began <= time)).map(|(_, offset)| *offset)
    }
}

#[cfg(test)]
mod tests {
    use super::super::sample::apps::{Apps, pay, start, stop};
    use super::super::sample::{assert_fine, assert_found};
    use super::*;

    #[test]
    fn refusal_upon_a_state_that_the_room_had_is_fine() {
        let mut apps = Apps::default();
        apps.stored("clock:a", &[start("a")], &[]);
        apps.refused("clock:a", &[stop("a"), start("b"), start("c")], 2, "b is still running");
        apps.refused("clock:a", &[start("b")], 0, "a is still running");
        apps.stored("clock:a", &[stop("a")], &[]);
        apps.refused("purse:a", &[pay("purse:b", 200_000)], 0, "only 100000 left");
        assert_fine(&check(&apps.history), 3);
    }

    #[test]
    fn refusal_upon_an_event_that_was_never_stored_or_only_later_is_found() {
        let mut apps = Apps::default();
        apps.refused("clock:a", &[start("b")], 0, "a is still running");
        apps.stored("clock:a", &[start("a")], &[]);
        assert_found(&check(&apps.history), "a is still running), and the room was never so meanwhile");
    }

    #[test]
    fn remembered_refusal_needs_a_state_that_refuses() {
        let mut apps = Apps::default();
        apps.refused("clock:a", &[stop("a")], 0, RefusalCause::REFUSED_EARLIER_REASON);
        assert_fine(&check(&apps.history), 1);
        apps.refused("clock:a", &[start("a")], 0, RefusalCause::REFUSED_EARLIER_REASON);
        assert_found(&check(&apps.history), "the room was never so meanwhile");
    }

    #[test]
    fn refusal_upon_what_was_over_is_found() {
        let mut apps = Apps::default();
        apps.stored("clock:a", &[start("a")], &[]);
        apps.stored("clock:a", &[stop("a")], &[]);
        apps.refused("clock:a", &[start("b")], 0, "a is still running");
        assert_found(&check(&apps.history), "the room was never so meanwhile");
    }
}
