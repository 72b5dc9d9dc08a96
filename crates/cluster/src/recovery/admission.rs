//! Admits a replica only if its disk has at least the position that the group's voters remember.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use roomkeeper_consensus::{DurablePosition, GroupId, OpenError};
use roomkeeper_sabotage::{self as sabotage, Bug};
use roomkeeper_types::{NodeId, ReplicaId};

use crate::peer::message::{Answer, Request};
use crate::peer::payload::RememberedPositions;
use crate::recovery::quarantine::Quarantine;

/// Longest wait for the answers of one round.
pub(crate) const ROUND_MAX: Duration = Duration::from_millis(500);

/// A replica that wants to be opened.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Candidate {
    pub(crate) group: GroupId,
    pub(crate) replica: ReplicaId,
    /// Nodes of its group, for a replica that has never heard of any.
    pub(crate) nodes: BTreeSet<NodeId>,
}

/// What is to be done with a candidate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// It may be opened.
    Admitted,
    /// Too few voters have answered, or one speaks with another process of this node.
    Waits,
    /// It is less than it was.
    Refused(String),
}

impl Quarantine {
    /// Asks once, all voters of all candidates at the same time, one message per node. The candidates are meta's
    /// replica, or all of shards that are not open yet.
    pub(crate) async fn judge(&self, candidates: &[Candidate]) -> Vec<Result<Verdict, OpenError>> {
        let meta = candidates.iter().any(|candidate| candidate.group == GroupId::Meta);
        let mut have_waited: Vec<ReplicaId> = candidates.iter().map(|candidate| candidate.replica).collect();
        have_waited.retain(|replica| self.waiting.lock().contains_key(replica));
        let mut found = Vec::with_capacity(candidates.len());
        let mut questions: BTreeMap<NodeId, Vec<ReplicaId>> = BTreeMap::new();
        for candidate in candidates {
            let inspected = self.inspect(candidate).await;
            if let Ok((_, voter_sets)) = &inspected {
                let voters: BTreeSet<&NodeId> = voter_sets.iter().flatten().collect();
                for node in voters.into_iter().filter(|node| **node != self.me) {
                    questions.entry(*node).or_default().push(candidate.replica);
                }
            }
            found.push(inspected);
        }
        self.set_checked(meta);
        let asking = questions.into_iter().map(|(node, replicas)| self.recall_at(node, meta, replicas));
        let (answers, ()) = tokio::join!(join_all(asking), self.learn_members(have_waited));
        let answers: BTreeMap<NodeId, RememberedPositions> = answers.into_iter().flatten().collect();
        if self.consensus.incarnations().is_disputed() {
            return candidates.iter().map(|_| Ok(Verdict::Waits)).collect();
        }
        let judged = candidates.iter().zip(found).map(|(candidate, found)| {
            let judged =
                found.map(|(standing, sets)| verdict(self.me, candidate.replica, standing, &sets, &answers));
            if !matches!(judged, Ok(Verdict::Waits)) {
                self.waiting.lock().remove(&candidate.replica);
            }
            judged
        });
        judged.collect()
    }

    async fn inspect(
        &self,
        candidate: &Candidate,
    ) -> Result<(DurablePosition, Vec<BTreeSet<NodeId>>), OpenError> {
        let inspection = self.consensus.inspect(candidate.replica).await?;
        // A node must inspect its own disk before it answers others.
        self.memory.remember(inspection.candidate.as_slice());
        Ok((inspection.standing, self.voter_sets(candidate, inspection.standing).await?))
    }

    /// What this node remembers, for one that asks. A leader knows more of its followers than they have told since.
    pub(crate) fn recall(&self, meta: bool, replicas: &[ReplicaId]) -> RememberedPositions {
        let memory = &self.memory;
        memory.remember(&self.consensus.known_of_others());
        let recollection = memory.recall(replicas);
        RememberedPositions { complete: recollection.complete && self.has_checked(meta), ..recollection }
    }

    async fn recall_at(
        &self,
        node: NodeId,
        meta: bool,
        replicas: Vec<ReplicaId>,
    ) -> Option<(NodeId, RememberedPositions)> {
        let request = Request::Recall { meta, replicas }.encode();
        match self.consensus.ask(node, request, ROUND_MAX).await.map(|answer| Answer::decode(&answer)) {
            Ok(Ok(Answer::Recalled(recollection))) => Some((node, recollection)),
            Ok(Ok(other)) => {
                tracing::debug!(%node, ?other, "a node did not report the replica positions that it remembers");
                None
            }
            Ok(Err(error)) => {
                tracing::warn!(%node, %error, "a node's report of replica positions is unreadable");
                None
            }
            Err(error) => {
                tracing::debug!(%node, %error, "a node did not report the replica positions that it remembers");
                None
            }
        }
    }
}

/// One who remembers more is enough to refuse; to admit, a majority of each set of voters must have answered, this node
/// included if it is one.
fn verdict(
    me: NodeId,
    replica: ReplicaId,
    standing: DurablePosition,
    voter_sets: &[BTreeSet<NodeId>],
    answers: &BTreeMap<NodeId, RememberedPositions>,
) -> Verdict {
    if is_sabotaged() {
        return Verdict::Admitted;
    }
    for (node, answer) in answers.iter().filter(|(node, _)| voter_sets.iter().any(|set| set.contains(node))) {
        let remembered = answer.positions.iter().find(|(known, _)| *known == replica);
        if let Some((_, remembered)) = remembered.filter(|(_, remembered)| *remembered > standing) {
            return Verdict::Refused(format!(
                "{node} remembers {}, but on disk is {}",
                text(remembered),
                text(&standing)
            ));
        }
    }
    let is_heard = |node: &&NodeId| **node == me || answers.get(node).is_some_and(|answer| answer.complete);
    let has_majority =
        |set: &BTreeSet<NodeId>| set.is_empty() || set.iter().filter(is_heard).count() * 2 > set.len();
    if voter_sets.iter().all(has_majority) { Verdict::Admitted } else { Verdict::Waits }
}

/// Bugs that make a replica less than it was would all be hidden by this one check.
fn is_sabotaged() -> bool {
    let bugs = [
        Bug::ShortLogVotes,
        Bug::ReplicaIdReused,
        Bug::VoteNotKept,
        Bug::AckBeforeWrite,
        Bug::AckBeforeFsync,
    ];
    bugs.into_iter().any(sabotage::is)
}

fn text(standing: &DurablePosition) -> String {
    let last = standing.last.map_or("no entry".to_owned(), |last| format!("entry {last}"));
    format!("{last} and a vote in term {}", standing.term.0)
}

#[cfg(test)]
mod tests {
    use roomkeeper_types::{Epoch, LogIndex, LogPosition};

    use super::*;

    const REPLICA: ReplicaId = ReplicaId(7);

    fn standing(term: u64, index: u64) -> DurablePosition {
        let last = Some(LogPosition { epoch: Epoch(term), index: LogIndex(index) });
        DurablePosition { term: Epoch(term), elected: true, last }
    }

    fn knows(node: u32, standing: Option<DurablePosition>) -> (NodeId, RememberedPositions) {
        let positions = standing.map(|standing| (REPLICA, standing)).into_iter().collect();
        (NodeId(node), RememberedPositions { complete: true, positions })
    }

    fn judged(me: u32, voters: &[u32], answers: &[(NodeId, RememberedPositions)]) -> Verdict {
        let voters = voters.iter().map(|node| NodeId(*node)).collect();
        verdict(NodeId(me), REPLICA, standing(3, 10), &[voters], &answers.iter().cloned().collect())
    }

    #[test]
    fn majority_that_remembers_no_more_admits() {
        assert_eq!(judged(1, &[1], &[]), Verdict::Admitted);
        assert_eq!(judged(1, &[1, 2, 3], &[]), Verdict::Waits);
        assert_eq!(judged(1, &[1, 2, 3], &[knows(2, None)]), Verdict::Admitted);
        assert_eq!(judged(1, &[1, 2, 3], &[knows(3, Some(standing(3, 10)))]), Verdict::Admitted);
        assert_eq!(judged(1, &[1, 2, 3, 4, 5], &[knows(3, None)]), Verdict::Waits);
        assert_eq!(judged(1, &[1, 2, 3, 4, 5], &[knows(3, None), knows(4, None)]), Verdict::Admitted);
    }

    #[test]
    fn change_of_voters_needs_a_majority_of_the_old_and_of_the_new_ones() {
        let sets = [[1, 2, 3], [1, 3, 4]].map(|set| set.map(NodeId).into());
        let judged =
            |other| verdict(NodeId(3), REPLICA, standing(3, 10), &sets, &[knows(other, None)].into());
        assert_eq!([1, 2, 4].map(judged), [Verdict::Admitted, Verdict::Waits, Verdict::Waits]);
    }

    #[test]
    fn node_without_a_vote_waits_for_a_majority_of_the_others() {
        assert_eq!(judged(9, &[1, 2, 3], &[knows(2, None)]), Verdict::Waits);
        assert_eq!(judged(9, &[1, 2, 3], &[knows(2, None), knows(3, None)]), Verdict::Admitted);
        assert_eq!(judged(9, &[1], &[]), Verdict::Waits);
    }

    #[test]
    fn one_who_remembers_more_refuses_whatever_others_say() {
        for more in [standing(3, 11), standing(4, 9)] {
            let answers = [knows(2, None), knows(3, Some(more))];
            assert!(matches!(judged(1, &[1, 2, 3], &answers), Verdict::Refused(_)), "{more:?}");
        }
    }

    #[test]
    fn node_that_lost_its_memory_does_not_count_but_is_heard() {
        let (node, mut forgetful) = knows(2, None);
        forgetful.complete = false;
        assert_eq!(judged(1, &[1, 2, 3], &[(node, forgetful.clone())]), Verdict::Waits);
        forgetful.positions.push((REPLICA, standing(9, 9)));
        assert!(matches!(judged(1, &[1, 2, 3], &[(node, forgetful)]), Verdict::Refused(_)));
    }

    #[test]
    fn answer_of_a_node_that_does_not_vote_is_not_counted() {
        assert_eq!(judged(1, &[1, 2, 3], &[knows(8, Some(standing(9, 9)))]), Verdict::Waits);
    }
}
