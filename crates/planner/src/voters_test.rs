//! Who votes in meta, for each set of nodes.

use std::collections::BTreeSet;

use roomkeeper_meta::MetaCommand;
use roomkeeper_meta::testing::cluster_of;
use roomkeeper_types::{ReplicaId, ShardCount};

use super::*;

fn cluster(count: u32) -> MetaState {
    cluster_of(count, ShardCount::DEFAULT)
}

/// One node for each letter, which is its zone.
fn zoned(zones: &str) -> MetaState {
    let mut state = cluster(zones.len() as u32);
    for (record, zone) in state.nodes.values_mut().zip(zones.chars()) {
        record.spec.zone = Some(zone.to_string());
    }
    state
}

fn nodes(numbers: &[u32]) -> Vec<Member> {
    let member = |number: &u32| Member { replica: ReplicaId((*number).into()), node: NodeId(*number) };
    numbers.iter().map(member).collect()
}

fn voters(state: &MetaState, now: &[u32], silent: &[u32]) -> Vec<u32> {
    let wanted = meta_members(state, &nodes(now), |node| !silent.contains(&node.0));
    let all: BTreeSet<NodeId> =
        wanted.voters.iter().chain(&wanted.learners).map(|member| member.node).collect();
    assert!(all.iter().eq(state.nodes.keys()), "who does not vote learns");
    wanted.voters.iter().map(|member| member.node.0).collect()
}

#[test]
fn voters_are_odd_and_five_at_most() {
    let table: [&[u32]; 7] =
        [&[1], &[1], &[1, 2, 3], &[1, 2, 3], &[1, 2, 3, 4, 5], &[1, 2, 3, 4, 5], &[1, 2, 3, 4, 5]];
    for (count, expected) in (1..).zip(table) {
        assert_eq!(voters(&cluster(count), &[1], &[]), expected, "{count} nodes");
    }
}

#[test]
fn voters_that_vote_already_stay() {
    assert_eq!(voters(&cluster(5), &[3, 4, 5], &[]), [1, 2, 3, 4, 5]);
    assert_eq!(voters(&cluster(4), &[2, 3, 4], &[]), [2, 3, 4]);
}

#[test]
fn silent_node_keeps_its_vote_and_gets_none() {
    assert_eq!(voters(&cluster(3), &[1], &[2]), [1]);
    assert_eq!(voters(&cluster(3), &[1, 2, 3], &[2]), [1, 2, 3]);
}

#[test]
fn lost_voter_is_replaced_only_by_another_node() {
    let mut state = cluster(3);
    state.apply(MetaCommand::Lose { node: NodeId(2) });
    assert_eq!(voters(&state, &[1, 2, 3], &[2]), [1, 2, 3]);
    let mut state = cluster(4);
    state.apply(MetaCommand::Lose { node: NodeId(2) });
    assert_eq!(voters(&state, &[1, 2, 3], &[2]), [1, 3, 4]);
}

#[test]
fn draining_and_removed_nodes_lose_their_votes() {
    let mut state = cluster(5);
    state.apply(MetaCommand::Drain { node: NodeId(4), force: true });
    state.apply(MetaCommand::Remove { node: NodeId(5), force: true });
    assert_eq!(voters(&state, &[1, 2, 3, 4, 5], &[]), [1, 2, 3]);
    state.apply(MetaCommand::Drain { node: NodeId(1), force: true });
    state.apply(MetaCommand::Drain { node: NodeId(2), force: true });
    assert_eq!(voters(&state, &[1, 2, 3], &[]), [3]);
}

#[test]
fn voter_that_leaves_waits_for_its_silent_successor() {
    let mut state = cluster(4);
    state.apply(MetaCommand::Drain { node: NodeId(3), force: false });
    assert_eq!(voters(&state, &[1, 2, 3], &[4]), [1, 2, 4]);
    state.apply(MetaCommand::Lose { node: NodeId(4) });
    assert_eq!(voters(&state, &[1, 2, 3], &[4]), [1]);
}

#[test]
fn renewed_replica_votes_in_the_place_of_the_lost_one() {
    let mut state = cluster(3);
    state.apply(MetaCommand::Renew { replica: ReplicaId(2) });
    let wanted = meta_members(&state, &nodes(&[1, 2, 3]), |_| true);
    let ids: Vec<u64> = wanted.voters.iter().map(|member| member.replica.0).collect();
    assert_eq!(ids, [1, 3, 4]);
}

#[test]
fn votes_that_a_release_gave_to_the_oldest_nodes_spread_over_the_zones() {
    assert_eq!(voters(&zoned("aabc"), &[1, 2, 3], &[]), [1, 3, 4]);
    assert_eq!(voters(&zoned("aaabbbccc"), &[1, 2, 3, 4, 5], &[]), [1, 2, 4, 5, 7]);
    assert_eq!(voters(&zoned("aaabc"), &[1, 2, 3, 4, 5], &[]), [1, 4, 5]);
}

#[test]
fn five_nodes_vote_where_three_would_survive_no_more() {
    assert_eq!(voters(&zoned("aaabb"), &[1, 2, 4], &[]), [1, 2, 3, 4, 5]);
    let mut state = zoned("aaabc");
    state.founded.as_mut().unwrap().replicas = 5;
    assert_eq!(voters(&state, &[1, 4, 5], &[]), [1, 2, 3, 4, 5]);
}

#[test]
fn restart_of_any_node_moves_no_vote() {
    for (zones, now) in [("aaabc", &[2, 4, 5][..]), ("aabc", &[2, 3, 4]), ("aabbcc", &[2, 3, 4, 5, 6])] {
        for restarted in 1..=zones.len() as u32 {
            assert_eq!(voters(&zoned(zones), now, &[restarted]), now, "{zones} without n{restarted}");
        }
    }
}

#[test]
fn spreading_never_gives_the_majority_to_silent_nodes() {
    let mut state = zoned("aaabc");
    assert_eq!(voters(&state, &[1, 2, 3, 4, 5], &[4, 5]), [1, 2, 3, 4, 5]);
    state.apply(MetaCommand::Drain { node: NodeId(3), force: true });
    assert_eq!(voters(&state, &[1, 2, 3, 4, 5], &[4, 5]), [1, 2, 4]);
}

#[test]
fn lost_zone_gets_its_vote_back_when_it_returns() {
    let mut state = zoned("aabc");
    state.apply(MetaCommand::Lose { node: NodeId(4) });
    assert_eq!(voters(&state, &[1, 3, 4], &[4]), [1, 2, 3]);
    state.apply(MetaCommand::Find { node: NodeId(4) });
    assert_eq!(voters(&state, &[1, 2, 3], &[]), [1, 3, 4]);
}
