//! I43, managers: however its members leave or are erased, a group in which one member stays has a manager at every moment.

use super::Findings;
use super::counts::{HAND_OVERS_BY_ERASURE, HAND_OVERS_BY_LEAVING};
use crate::history::History;
use crate::history::people::GroupEvent;

pub(super) fn check(history: &History) -> Findings {
    let mut findings = Findings::default();
    for (room, events) in &history.groups {
        for (at, event) in events {
            let GroupEvent::Grants { members, managers } = event else { continue };
            findings.look(1);
            if managers.is_empty() {
                findings
                    .wrong(room, Some(*at), || format!("it has {} members and no manager", members.len()));
            }
        }
    }
    findings
}

pub(super) fn count(history: &History, add: &mut impl FnMut(&str, usize)) {
    for events in history.groups.values() {
        if let [(_, GroupEvent::Created { manager, is_erased }), .., (_, GroupEvent::Grants { members, .. })] =
            &events[..]
            && !members.contains(manager)
        {
            add(if *is_erased { HAND_OVERS_BY_ERASURE } else { HAND_OVERS_BY_LEAVING }, 1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::counts::counts;
    use super::super::sample::chat::user;
    use super::super::sample::people::of_group;
    use super::super::sample::{assert_fine, assert_found};
    use super::*;

    fn grants(members: &[&str], managers: &[&str]) -> GroupEvent {
        let users = |names: &[&str]| names.iter().copied().map(user).collect();
        GroupEvent::Grants { members: users(members), managers: users(managers) }
    }

    #[test]
    fn moment_without_a_manager_is_found_although_one_follows() {
        let last = grants(&["eve"], &["eve"]);
        assert_fine(&check(&of_group(&[grants(&["bob", "eve"], &["bob"]), last.clone()])), 2);
        assert_found(&check(&of_group(&[grants(&["bob", "eve"], &[]), last])), "2 members and no manager");
    }

    #[test]
    fn group_that_was_deleted_under_its_last_member_is_found() {
        assert_found(&check(&of_group(&[grants(&[], &[])])), "0 members and no manager");
    }

    #[test]
    fn erasure_counts_only_once_it_has_reached_the_group() {
        let created = GroupEvent::Created { manager: user("ann"), is_erased: true };
        let count = |last| counts(&of_group(&[created.clone(), last])).get(HAND_OVERS_BY_ERASURE).copied();
        assert_eq!(count(grants(&["ann", "eve"], &["ann"])), None);
        assert_eq!(count(grants(&["eve"], &["eve"])), Some(1));
    }
}
