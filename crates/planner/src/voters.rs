//! Chooses meta's voters: an odd number of nodes, five at most, spread over the zones. The other nodes learn.

use std::collections::BTreeMap;

use roomkeeper_consensus::Member;
use roomkeeper_meta::{MetaState, NodeState};
use roomkeeper_types::NodeId;

use crate::steps::Wanted;

/// More voters cost every commit, and tolerate failures that lose shards anyway.
const VOTERS_MAX: usize = 5;
/// The fewest voters that tolerate a failure.
const VOTERS_FEW: usize = 3;

/// A node's claim to a vote, the strongest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Claim {
    /// It is active, and votes already or is well.
    Active,
    /// It is lost, but keeps its vote until an active node can replace it.
    Lost,
    /// It is not well. A voter that leaves waits for it, rather than leave fewer voters.
    Successor,
}

#[derive(Debug, Clone, Copy)]
struct Candidate<'s> {
    member: Member,
    zone: Option<&'s str>,
    claim: Claim,
    votes: bool,
    is_well: bool,
}

/// The members that meta should have, given its voters `now`. With two nodes one votes, since two voters would both be needed.
///
/// A vote moves only to improve the spread over zones, or away from a node that is lost or leaves.
pub fn meta_members(state: &MetaState, now: &[Member], is_well: impl Fn(NodeId) -> bool) -> Wanted {
    let mut members = Vec::new();
    let mut candidates = Vec::new();
    for (&node, record) in &state.nodes {
        let member = Member { replica: record.meta_replica, node };
        members.push(member);
        let votes = now.contains(&member);
        let is_well = is_well(node);
        let claim = match record.state {
            NodeState::Active if votes || is_well => Claim::Active,
            NodeState::Active => Claim::Successor,
            NodeState::Lost if votes => Claim::Lost,
            NodeState::Lost | NodeState::Draining => continue,
        };
        candidates.push(Candidate { member, zone: record.spec.zone.as_deref(), claim, votes, is_well });
    }
    let replicas = state.founded.map_or(0, |founded| founded.replicas as usize);
    let mut voters: Vec<Member> =
        choose(&candidates, now.len(), replicas).iter().map(|it| it.member).collect();
    voters.sort();
    members.sort();
    members.retain(|member| !voters.contains(member));
    Wanted { voters, learners: members }
}

fn choose<'s>(candidates: &[Candidate<'s>], voters_now: usize, replicas: usize) -> Vec<Candidate<'s>> {
    let eligible = candidates.iter().filter(|it| it.claim != Claim::Successor).count();
    let count = eligible.max(voters_now).min(candidates.len()).min(VOTERS_MAX);
    let count = if count.is_multiple_of(2) { count.saturating_sub(1) } else { count };
    // Meta would stop until the silent nodes return if it changed to voters of which too few are well.
    let is_safe = |chosen: &[Candidate<'_>]| {
        let is_unchanged = chosen.len() == voters_now && chosen.iter().all(|it| it.votes);
        is_unchanged || chosen.iter().filter(|it| it.is_well).count() * 2 > chosen.len()
    };

    let most = spread(candidates, count);
    // In the zones a, a, a, b, c, only three voters survive every zone. Shards with five replicas cannot, so they gain nothing by it.
    if count == VOTERS_MAX && replicas < VOTERS_MAX && !survives_any_zone(&most) {
        let few = spread(candidates, VOTERS_FEW);
        if survives_any_zone(&few) && few.iter().all(|it| it.claim == Claim::Active) && is_safe(&few) {
            return few;
        }
    }
    if is_safe(&most) {
        return most;
    }
    let mut well_first = candidates.to_vec();
    well_first.sort_by_key(|it| (it.claim, !it.votes, !it.is_well));
    well_first.truncate(count);
    well_first
}

/// Takes `count` candidates, each from the zone that has the fewest so far. Ties go to present voters, then to the oldest node.
fn spread<'s>(candidates: &[Candidate<'s>], count: usize) -> Vec<Candidate<'s>> {
    let mut left: BTreeMap<NodeId, Candidate<'s>> =
        candidates.iter().map(|it| (it.member.node, *it)).collect();
    let mut chosen = Vec::new();
    while chosen.len() < count {
        let rank = |it: &&Candidate<'s>| (it.claim, in_zone(&chosen, it.zone), !it.votes, !it.is_well);
        let Some(next) = left.values().min_by_key(rank).copied() else { break };
        left.remove(&next.member.node);
        chosen.push(next);
    }
    chosen
}

/// How many of these are in that zone. Nodes without a zone share none.
fn in_zone(voters: &[Candidate<'_>], zone: Option<&str>) -> usize {
    voters.iter().filter(|it| zone.is_some() && it.zone == zone).count()
}

fn survives_any_zone(voters: &[Candidate<'_>]) -> bool {
    voters.iter().all(|it| in_zone(voters, it.zone) * 2 < voters.len())
}

#[cfg(test)]
#[path = "voters_test.rs"]
mod tests;
