//! I42, blocks converge: after the load, a user's list has each acked block that was not lifted, even a `pending` one. On every shard,
//! a pair refuses the partner's publish exactly if the list has the partner.

use super::Findings;
use super::counts::{SETTLED_BLOCKS, SETTLED_UNBLOCKS};
use crate::history::History;
use crate::history::people::BlockEvent;

pub(super) fn check(history: &History) -> Findings {
    let mut findings = Findings::default();
    for (user, events) in &history.blocks {
        let mut must_be_listed = false;
        for (at, event) in events {
            match event {
                BlockEvent::Blocked { .. } => must_be_listed = true,
                BlockEvent::Unblocking => must_be_listed = false,
                BlockEvent::Published { .. } => {}
                BlockEvent::Settled { is_listed, pairs } => {
                    findings.look(pairs.len());
                    if must_be_listed && !is_listed {
                        findings
                            .wrong_of_run(Some(*at), || format!("the list of {user} lacks an acked block"));
                    }
                    let what = if *is_listed { "lacks a block" } else { "keeps a lifted block" };
                    for (room, _) in pairs.iter().filter(|(_, is_stored)| is_stored == is_listed) {
                        findings.wrong(room, Some(*at), || format!("its shard {what} of {user}"));
                    }
                }
            }
        }
    }
    findings
}

pub(super) fn count(history: &History, add: &mut impl FnMut(&str, usize)) {
    for (_, event) in history.blocks.values().flatten() {
        if let BlockEvent::Settled { is_listed, .. } = event {
            add(if *is_listed { SETTLED_BLOCKS } else { SETTLED_UNBLOCKS }, 1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::sample::people::{blocked, of_blocker, pair};
    use super::super::sample::{assert_fine, assert_found};
    use super::*;

    fn settled(is_listed: bool, stored: [bool; 2]) -> BlockEvent {
        BlockEvent::Settled { is_listed, pairs: (0..).map(pair).zip(stored).collect() }
    }

    #[test]
    fn shard_without_a_listed_block_is_found() {
        assert_fine(&check(&of_blocker(&[blocked(true), settled(true, [false, false])])), 2);
        let history = of_blocker(&[blocked(true), settled(true, [false, true])]);
        assert_found(&check(&history), "pair:1: its shard lacks a block of ann");
    }

    #[test]
    fn shard_that_keeps_a_lifted_block_is_found() {
        let after_unblock =
            |stored| of_blocker(&[blocked(false), BlockEvent::Unblocking, settled(false, stored)]);
        assert_fine(&check(&after_unblock([true, true])), 2);
        assert_found(&check(&after_unblock([false, true])), "pair:0: its shard keeps a lifted block of ann");
    }

    #[test]
    fn list_that_lost_a_pending_block_is_found() {
        let history = of_blocker(&[blocked(true), settled(false, [true, true])]);
        assert_found(&check(&history), "the list of ann lacks an acked block");
    }
}
