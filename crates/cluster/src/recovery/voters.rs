//! Which voters a replica has to hear before it is opened.
//!
//! Its own log may lack a change of members that a majority of the present voters has. So a replica that waits asks all known nodes,
//! and goes by the most up-to-date log among those that name it as a member, as a Raft election would.

use std::collections::BTreeSet;

use futures::future::join_all;
use roomkeeper_consensus::{DurablePosition, OpenError};
use roomkeeper_types::{NodeId, ReplicaId};

use crate::peer::message::{Answer, Request};
use crate::peer::payload::LoggedMembers;
use crate::recovery::admission::{Candidate, ROUND_MAX};
use crate::recovery::quarantine::Quarantine;

impl LoggedMembers {
    fn has(&self, replica: ReplicaId) -> bool {
        self.members.all.iter().any(|member| member.replica == replica)
    }
}

impl Quarantine {
    /// The sets of nodes of which a majority each must answer for the candidate, whose own log ends as `standing` says.
    pub(crate) async fn voter_sets(
        &self,
        candidate: &Candidate,
        standing: DurablePosition,
    ) -> Result<Vec<BTreeSet<NodeId>>, OpenError> {
        let known = self.waiting.lock().get(&candidate.replica).cloned();
        let members = match known.filter(|known| known.log_end >= standing.last) {
            Some(known) => known.members,
            None => {
                let members = self.consensus.members_on_disk(candidate.replica).await?;
                let own = LoggedMembers { log_end: standing.last, members: members.clone() };
                self.waiting.lock().insert(candidate.replica, own);
                members
            }
        };
        if members.all.is_empty() {
            return Ok(vec![candidate.nodes.clone()]);
        }
        Ok(members.voter_sets.iter().map(|set| set.iter().map(|member| member.node).collect()).collect())
    }

    /// Asks all other nodes for the members of these replicas' groups, and keeps what is newer for the next round.
    pub(crate) async fn learn_members(&self, replicas: Vec<ReplicaId>) {
        if replicas.is_empty() {
            return;
        }
        let request = Request::Members(replicas).encode();
        let nodes = self.contacts.known_nodes().into_iter().filter(|node| *node != self.me);
        for answer in join_all(nodes.map(|node| self.consensus.ask(node, request.clone(), ROUND_MAX))).await {
            match answer.map(|answer| Answer::decode(&answer)) {
                Ok(Ok(Answer::Members(groups))) => {
                    for (replica, known) in self.waiting.lock().iter_mut() {
                        let is_newer =
                            |group: &&LoggedMembers| group.has(*replica) && group.log_end > known.log_end;
                        if let Some(newer) = groups.iter().find(is_newer) {
                            known.clone_from(newer);
                        }
                    }
                }
                other => tracing::debug!(?other, "a node did not report the group's members"),
            }
        }
    }

    /// What this node knows of the groups that have these replicas as members.
    pub(crate) fn members_of(&self, replicas: &[ReplicaId]) -> Vec<LoggedMembers> {
        let running = self.consensus.running().into_iter();
        let mut groups: Vec<_> =
            running.map(|it| LoggedMembers { log_end: it.standing.last, members: it.members }).collect();
        groups.extend(self.waiting.lock().values().cloned());
        groups.retain(|group| replicas.iter().any(|replica| group.has(*replica)));
        groups
    }
}
