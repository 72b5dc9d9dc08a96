//! Decides from the voters' standings whether a group lacks a leader, which voter campaigns, and when. Does no I/O, and reads no clock.

use std::collections::BTreeMap;
use std::time::Duration;

use roomkeeper_consensus::Member;
use roomkeeper_net::{Backoff, Jitter};
use roomkeeper_types::{Epoch, NodeId};
use tokio::time::Instant;

use crate::peer::payload::Standing;

/// A campaign counts as failed after this long. The time doubles with each attempt, so that slow disks and Raft's timers get their turn.
const CAMPAIGN_TIME: Backoff =
    Backoff::new(Duration::from_millis(400), Duration::from_millis(12_800), Jitter::None);

/// The voter that should campaign.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Nominee {
    pub(super) node: NodeId,
    pub(super) standing: Standing,
    /// The highest epoch of all voters.
    newest: Epoch,
}

/// `None`: the group may have a leader, or no voter that has answered can win.
pub(super) fn nominate(voters: &[Member], standings: &BTreeMap<NodeId, Standing>) -> Option<Nominee> {
    let of_voter = |voter: &Member| {
        let standing = standings.get(&voter.node).filter(|standing| standing.replica == voter.replica)?;
        Some((voter.node, *standing))
    };
    let standings: BTreeMap<_, _> = voters.iter().filter_map(of_voter).collect();
    // A running node that a voter follows counts as the leader, unless that node itself denies it.
    let may_lead = |node: NodeId| standings.get(&node).is_none_or(|own| own.leader == Some(node));
    if standings.values().filter_map(|standing| standing.leader).any(may_lead) {
        return None;
    }
    let fit = standings.iter().filter(|(_, standing)| standing.is_fit);
    let (node, best) = fit.max_by_key(|(_, it)| (it.last, it.epoch, it.is_preferred, it.replica))?;
    let votes = standings.values().filter(|standing| standing.last <= best.last).count();
    let newest = standings.values().map(|standing| standing.epoch).max()?;
    (votes * 2 > voters.len()).then_some(Nominee { node: *node, standing: *best, newest })
}

/// Paces the campaigns of one group.
#[derive(Default)]
pub(super) struct Campaigns {
    /// The result of the last rounds, and the time of the first of them.
    nominated: Option<(Nominee, Instant)>,
    attempts: u32,
}

impl Campaigns {
    /// Takes a round's result, and returns the voter that should campaign now. Two rounds must agree, because the voters answer at
    /// different times.
    pub(super) fn round(&mut self, nominee: Option<Nominee>, now: Instant) -> Option<Nominee> {
        let Some((nominee, since)) = self.nominated.filter(|(former, _)| Some(*former) == nominee) else {
            self.nominated = nominee.map(|nominee| (nominee, now));
            return None;
        };
        // An epoch with an entry has had its leader, so its campaigns are over.
        let may_be_running =
            self.attempts > 0 || nominee.standing.last.is_none_or(|last| last.epoch < nominee.newest);
        if may_be_running && now < since + CAMPAIGN_TIME.pause_after(self.attempts) {
            return None;
        }
        self.attempts += 1;
        self.nominated = None;
        Some(nominee)
    }
}

#[cfg(test)]
mod tests {
    use roomkeeper_meta::testing::member;
    use roomkeeper_types::{LogIndex, LogPosition};

    use super::*;

    /// A voter in epoch 5, whose log ends at `index`.
    fn voter(number: u32, index: u64, leader: Option<u32>) -> (NodeId, Standing) {
        let Member { replica, node } = member(number);
        let epoch = Epoch(5);
        let last = Some(LogPosition { epoch, index: LogIndex(index) });
        let leader = leader.map(|leader| member(leader).node);
        (node, Standing { replica, epoch, last, leader, is_fit: true, is_preferred: number == 1 })
    }

    fn nominee(standings: &[(NodeId, Standing)]) -> Option<Nominee> {
        nominate(&[1, 2, 3].map(member), &standings.iter().copied().collect())
    }

    #[test]
    fn longest_log_campaigns_once_the_former_leader_denies_leading() {
        for (index, expected) in [(9, 1), (10, 2)] {
            let restarted = [voter(1, 9, None), voter(2, index, Some(1)), voter(3, 9, Some(1))];
            assert_eq!(nominee(&restarted).unwrap().node, member(expected).node);
        }
    }

    #[test]
    fn restarted_voter_deposes_no_running_leader() {
        assert_eq!(nominee(&[voter(1, 9, None), voter(2, 9, Some(3))]), None);
        assert_eq!(nominee(&[voter(1, 9, None), voter(2, 9, None), voter(3, 9, Some(3))]), None);
    }

    #[test]
    fn voter_that_cannot_win_does_not_campaign() {
        let mut unfit = voter(2, 10, None);
        unfit.1.is_fit = false;
        let mut replaced = voter(2, 9, None);
        replaced.1.replica = member(7).replica;
        let learner = voter(4, 9, None);
        for other in [unfit, replaced, learner] {
            assert_eq!(nominee(&[voter(1, 9, None), other]), None, "{other:?}");
        }
    }

    #[test]
    fn first_campaign_needs_two_rounds_and_a_failed_one_is_repeated_ever_later() {
        for (epoch, expected) in [(5, [100, 1_000, 2_700]), (6, [400, 1_300, 3_000])] {
            let mut standings = [voter(1, 9, None), voter(2, 9, None)];
            standings[1].1.epoch = Epoch(epoch);
            let start = Instant::now();
            let mut campaigns = Campaigns::default();
            let is_due =
                |ms: &u64| campaigns.round(nominee(&standings), start + Duration::from_millis(*ms)).is_some();
            assert_eq!((0..5_000).step_by(100).filter(is_due).collect::<Vec<_>>(), expected);
        }
    }
}
