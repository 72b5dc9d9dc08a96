//! Which loads make shards move, and where the moves end.

use std::collections::BTreeSet;

use rand::RngExt;
use roomkeeper_meta::{Format, MoveCause};
use roomkeeper_planner::{Balancer, Load};
use roomkeeper_types::{NodeId, ShardId};

use crate::world::{World, three_zones};

const HOT: NodeId = NodeId(1);
const HOUR: u64 = 3_600;

fn hot_world(nodes: u32, shards: u32) -> World {
    let mut world = World::new(nodes, shards);
    world.heat(HOT, 1_000.0);
    world
}

#[test]
fn load_of_one_node_spreads_within_two_minutes_and_then_rests() {
    for (nodes, shards) in [(3, 32), (4, 32), (5, 128), (9, 256)] {
        let mut world = hot_world(nodes, shards);
        world.noise = 0.2;
        assert_eq!(world.run(30), 0, "the load is not sustained yet");
        world.run(90);
        assert!(world.peak() <= 1.3, "{nodes} nodes: {}", world.peak());
        world.run(600);
        let mut left = BTreeSet::new();
        for plan in &world.moves {
            let moved = plan.with.as_ref().unwrap();
            assert!(!left.contains(&(plan.shard, moved.to)), "{} moved back", plan.shard);
            left.insert((plan.shard, moved.from));
        }
        assert_eq!(world.run(600), 0, "{nodes} nodes");
        assert_eq!(world.ring_plans, 0, "the ring undid a move");
    }
}

#[test]
fn noise_trades_no_shards_where_they_cannot_be_spread_evenly() {
    let mut world = hot_world(3, 12);
    world.noise = 0.3;
    assert_eq!(world.run(120), 2);
    assert_eq!(world.peak(), 1.5);
    assert_eq!(world.run(HOUR), 0);
}

#[test]
fn smallest_possible_shards_move_too_a_bounded_number_at_a_time() {
    let mut world = hot_world(3, 4_096);
    assert_eq!(world.run_balancer(35), 64);
}

#[test]
fn move_records_its_cause() {
    let mut world = hot_world(3, 32);
    world.run(60);
    let stored = &world.state.overrides[&world.moves[0].shard];
    assert_eq!((stored.from, stored.cause), (HOT, MoveCause::Load { percent: 300 }));
    assert_eq!(stored.to, world.owners[world.moves[0].shard.0 as usize]);
}

#[test]
fn skewed_and_shifting_load_on_200_nodes_converges_and_then_rests() {
    let mut world = World::with(200, 1_600, three_zones);
    for shift in 0..3 {
        // Most shards are light, and a few carry up to half of a node's share. Five nodes get only heavy ones.
        world.rates = (0..1_600).map(|_| 50.0 + 2_000.0 * world.random.random::<f64>().powi(4)).collect();
        for _ in 0..5 {
            let node = NodeId(world.random.random_range(1..=200));
            world.heat(node, 2_000.0);
        }
        assert!(world.peak() > 3.0, "shift {shift}: {}", world.peak());
        world.noise = 0.1;
        let moves = world.run_balancer(300);
        assert!(world.peak() <= 1.3, "shift {shift}: {}", world.peak());
        assert!(moves < 1_600 / 5, "shift {shift}: {moves} moves");
        // Noise delays the last moves, of nodes that are close to the limit.
        world.noise = 0.0;
        assert!(world.run_balancer(120) < moves / 10, "shift {shift}");
        assert_eq!(world.run_balancer(360), 0, "shift {shift}");
        world.plan_by_count();
        assert_eq!(world.ring_plans, 0, "the ring undid a move");
        assert!(world.is_whole());
    }
}

#[test]
fn light_load_and_idle_subscribers_move_nothing() {
    let mut world = World::new(3, 32);
    assert_eq!(world.run(120), 0);
    world.heat(HOT, 20.0);
    world.relayed.insert(HOT, Load { subscribers: 100_000, ..Load::default() });
    assert_eq!(world.run(600), 0);
}

#[test]
fn burst_moves_nothing() {
    let mut world = World::new(3, 32);
    world.heat(HOT, 100_000.0);
    world.run(15);
    world.heat(HOT, 0.0);
    world.run(300);
    assert_eq!(world.moves, []);
}

#[test]
fn lone_hot_shard_stays_and_so_do_its_light_neighbours() {
    let mut world = World::new(5, 32);
    world.noise = 0.2;
    world.rates.fill(10.0);
    world.rates[0] = 10_000.0;
    assert_eq!(world.run(HOUR), 0);
}

#[test]
fn load_that_follows_the_moves_moves_a_shard_at_most_every_five_minutes() {
    let mut world = World::new(3, 12);
    for minute in 0..30 {
        world.rates.fill(0.0);
        world.heat(NodeId(minute % 3 + 1), 1_000.0);
        world.run(60);
    }
    assert!(world.moves.len() > 12);
    for shard in (0..12).map(ShardId) {
        let moves = world.moves.iter().filter(|plan| plan.shard == shard);
        let times: Vec<u64> = moves.map(|plan| plan.with.as_ref().unwrap().at.0).collect();
        assert!(times.windows(2).all(|pair| pair[1] - pair[0] >= 300_000), "{shard}: {times:?}");
    }
}

#[test]
fn replica_moves_only_if_the_other_voters_are_busy() {
    let mut world = World::with(9, 36, three_zones);
    let hot = world.owned(HOT);
    hot[..2].iter().for_each(|shard| world.rates[*shard] = 1_000.0);
    let voters: BTreeSet<NodeId> =
        hot[..2].iter().flat_map(|it| world.state.shards[*it].wanted_nodes()).collect();
    for voter in voters.iter().filter(|voter| **voter != HOT) {
        world.relayed.insert(*voter, Load { deliveries_per_s: 10_000, ..Load::default() });
    }
    assert_eq!(world.run(60), 0, "a copy waits for twice as long");
    assert_eq!(world.run(600), 1);
    let moved = &world.moves[0];
    assert!(!voters.contains(&moved.nodes[0]) && !moved.nodes.contains(&HOT), "{moved:?}");
    assert!(world.is_whole());
    assert_eq!(world.ring_plans, 0);
}

#[test]
fn node_of_twice_the_weight_gets_twice_the_load() {
    let mut world = World::with(3, 128, |node, spec| spec.weight = if node == NodeId(2) { 2 } else { 1 });
    world.heat(HOT, 1_000.0);
    world.run(120);
    let ratio = world.rate(NodeId(2)) / world.rate(NodeId(3));
    assert!((1.7..2.3).contains(&ratio), "{ratio}");
}

#[test]
fn node_without_a_report_neither_gives_nor_gets() {
    let mut world = hot_world(3, 32);
    world.unreported.insert(HOT);
    assert_eq!(world.run(300), 0);
    world.unreported = BTreeSet::from([NodeId(2)]);
    assert!(world.run(120) > 0);
    assert_eq!(world.rate(NodeId(2)), 0.0);
}

#[test]
fn pending_hand_overs_count_as_done_also_for_a_new_leader() {
    let mut world = hot_world(3, 32);
    world.is_stalled = true;
    assert!(world.run(60) > 0);
    world.balancer = Balancer::default();
    assert_eq!(world.run(600), 0);
    world.is_stalled = false;
    assert_eq!(world.run(600), 0);
    assert!(world.peak() <= 1.3);
}

#[test]
fn nothing_moves_before_format_4() {
    let mut world = hot_world(3, 32);
    world.state.founded.as_mut().unwrap().format = Format(3);
    assert_eq!(world.run(300), 0);
}
