//! A group's members, and how they change one step at a time.

use std::collections::{BTreeMap, BTreeSet};

use openraft::async_runtime::watch::WatchReceiver;
use openraft::raft::Precondition;
use openraft::{ChangeMembers, EntryPayload};
use roomkeeper_types::{LogPosition, ReplicaId};

use crate::raft_types::{Home, LogId, Membership, Types, log_id};
use crate::{Group, GroupError, Member};

/// The members of a group, by one entry of its log.
#[derive(Debug, Clone, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Members {
    /// Voters and learners. Empty if the replica has heard of none.
    pub all: Vec<Member>,
    /// A quorum is a majority of each set. There are two sets during a change of voters.
    pub voter_sets: Vec<Vec<Member>>,
}

impl Members {
    pub(crate) fn of(membership: &Membership) -> Self {
        let all: Vec<Member> =
            membership.nodes().map(|(id, home)| Member { replica: ReplicaId(*id), node: home.0 }).collect();
        let voters = |ids: &BTreeSet<u64>| {
            all.iter().copied().filter(|member| ids.contains(&member.replica.0)).collect()
        };
        Self { voter_sets: membership.get_joint_config().iter().map(voters).collect(), all }
    }
}

/// One step of a change of members. Each leaves a working group, regardless of which member leads it next.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// Adds these as learners: they follow without a vote. Also completes an interrupted change of voters.
    Learn(Vec<Member>),
    /// Makes exactly these the voters, through a joint membership. All must be members already. Former voters become
    /// learners.
    Vote(Vec<Member>),
    /// Removes these learners.
    Forget(Vec<Member>),
}

impl Group {
    /// Leader only: changes the members, if they are still those of the entry at `expected`
    /// ([`Status::members_at`](crate::Status::members_at)). Returns when the change is committed and applied here.
    ///
    /// # Errors This replica does not lead, the members have changed, or there is no quorum. Without a quorum the
    /// change may still happen, or stop at the joint membership: making the same change again completes it.
    pub async fn change_members(
        &self,
        expected: Option<LogPosition>,
        change: &Change,
    ) -> Result<(), GroupError> {
        let expected = expected.map(|at| log_id(at.epoch.0, at.index.0));
        let ids =
            |members: &[Member]| members.iter().map(|member| member.replica.0).collect::<BTreeSet<u64>>();
        let change = match change {
            Change::Learn(members) => {
                let homes = members.iter().map(|member| (member.replica.0, Home(member.node)));
                // Adding no voters ends a joint membership, which would need both majorities while the learners catch up.
                ChangeMembers::Batch(vec![
                    ChangeMembers::AddNodes(homes.collect()),
                    ChangeMembers::AddVoterIds(BTreeSet::new()),
                ])
            }
            Change::Vote(members) => return self.change_voters(expected, ids(members)).await,
            Change::Forget(members) => ChangeMembers::RemoveNodes(ids(members)),
        };
        let retain = true;
        self.raft.change_membership_if(change, retain, only_after(expected)).await.map_err(GroupError::of)?;
        Ok(())
    }

    /// Every change passes through a joint membership of two sets. openraft's own method skips that step for some changes, and
    /// joins three sets for others; recovery and the planner are tested with neither.
    async fn change_voters(
        &self,
        mut expected: Option<LogId>,
        voters: BTreeSet<u64>,
    ) -> Result<(), GroupError> {
        let current = self.raft.metrics().borrow_watched().membership_config.clone();
        if *current.log_id() != expected {
            return Err(GroupError::of("the members have changed"));
        }
        let current = current.membership();
        let sets = current.get_joint_config();
        if !sets.contains(&voters) {
            let joint = sets.last().into_iter().chain([&voters]).cloned().collect();
            expected = Some(self.commit_voter_sets(expected, current, joint).await?);
            tracing::debug!(group = %self.id(), "committed a joint membership");
        }
        self.commit_voter_sets(expected, current, vec![voters]).await?;
        Ok(())
    }

    /// Keeps all members of `current`: those in none of the sets become learners.
    async fn commit_voter_sets(
        &self,
        expected: Option<LogId>,
        current: &Membership,
        sets: Vec<BTreeSet<u64>>,
    ) -> Result<LogId, GroupError> {
        let homes: BTreeMap<u64, Home> = current.nodes().map(|(id, home)| (*id, *home)).collect();
        let membership = Membership::new(sets, homes).map_err(GroupError::of)?;
        let written =
            self.raft.append_membership(membership, EntryPayload::Blank, only_after(expected)).await;
        Ok(written.map_err(GroupError::of)?.log_id)
    }
}

fn only_after(last_membership_log_id: Option<LogId>) -> [Precondition<Types>; 1] {
    [Precondition::LastMembershipLogId { last_membership_log_id }]
}
