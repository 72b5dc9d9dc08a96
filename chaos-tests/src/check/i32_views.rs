//! I32, views show what is stored: each value that a client is shown is a state that the room's log leads to, no older one follows
//! a newer one, and the last one is the room's last.

use super::Findings;
use super::apps::{State, folds};
use crate::history::History;

pub(super) fn check(history: &History) -> Findings {
    let mut findings = Findings::default();
    for fold in folds(history) {
        findings.look(fold.room.viewed.len());
        let mut ahead = &fold.states[..];
        for &(at, left) in &fold.room.viewed {
            match ahead.iter().position(|state| *state == State::Purse(left)) {
                Some(place) => ahead = &ahead[place..],
                None => findings.wrong(fold.name, Some(at), || {
                    format!("a view showed {left}, which the purse never had since the value before")
                }),
            }
        }
        if let (Some(&(at, left)), Some(State::Purse(last))) = (fold.room.viewed.last(), fold.states.last())
            && left != *last
        {
            findings
                .wrong(fold.name, Some(at), || format!("a view stayed at {left}, and the purse has {last}"));
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::super::PURSE;
    use super::super::sample::apps::{Apps, pay};
    use super::super::sample::{assert_fine, assert_found};
    use super::*;
    use crate::history::At;

    /// A purse pays 10 three times, and its view shows that this much is gone.
    fn viewed(spent: &[i64]) -> Findings {
        let mut apps = Apps::default();
        apps.stored("purse:a", &vec![pay("purse:b", 10); 3], &[]);
        let room = apps.history.rooms.values_mut().next().unwrap();
        room.viewed = spent.iter().map(|spent| (At(1), PURSE - spent)).collect();
        check(&apps.history)
    }

    #[test]
    fn view_that_skips_or_repeats_values_is_fine() {
        assert_fine(&viewed(&[0, 20, 20, 30]), 4);
    }

    #[test]
    fn view_of_what_was_not_stored_or_that_goes_back_or_stays_behind_is_found() {
        assert_found(&viewed(&[0, 15, 30]), "showed 99985");
        assert_found(&viewed(&[20, 10, 30]), "showed 99990");
        assert_found(&viewed(&[0, 20]), "stayed at 99980");
    }
}
