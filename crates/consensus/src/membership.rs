//! A group's members, and how they change one step at a time.

use std::collections::{BTreeMap, BTreeSet};

use openraft::ChangeMembers;
use openraft::raft::Precondition;
use roomkeeper_types::{LogPosition, ReplicaId};

use crate::raft_types::{Home, Membership, log_id};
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
    /// Adds these as learners: they follow without a vote.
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
        let ids =
            |members: &[Member]| members.iter().map(|member| member.replica.0).collect::<BTreeSet<u64>>();
        let change = match change {
            Change::Learn(members) => {
                let homes = members.iter().map(|member| (member.replica.0, Home(member.node)));
                ChangeMembers::AddNodes(homes.collect::<BTreeMap<_, _>>())
            }
            Change::Vote(members) => ChangeMembers::ReplaceAllVoters(ids(members)),
            Change::Forget(members) => ChangeMembers::RemoveNodes(ids(members)),
        };
        let last_membership_log_id = expected.map(|at| log_id(at.epoch.0, at.index.0));
        let only_if = Precondition::LastMembershipLogId { last_membership_log_id };
        // Former voters stay as learners until a later step removes them.
        let retain = true;
        self.raft.change_membership_if(change, retain, [only_if]).await.map_err(GroupError::of)?;
        Ok(())
    }
}
