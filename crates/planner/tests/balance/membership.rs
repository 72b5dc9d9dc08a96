//! Joins, drains and losses in a cluster whose shards were moved by load.

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use roomkeeper_meta::{MetaCommand, NodeState};
use roomkeeper_types::NodeId;

use crate::world::{DISK_BYTES, World};

const HOT: NodeId = NodeId(1);

/// The load of one node has spread, and then ended.
fn spread(nodes: u32) -> World {
    let mut world = World::new(nodes, 32);
    world.heat(HOT, 1_000.0);
    assert!(world.run(120) > 3);
    world.rates.fill(0.0);
    world
}

fn moved_back(world: &World) -> usize {
    let from_hot = world.moves.iter().filter(|plan| plan.with.as_ref().unwrap().from == HOT);
    from_hot.filter(|plan| world.owners[plan.shard.0 as usize] == HOT).count()
}

#[test]
fn join_undoes_no_move() {
    let mut world = spread(3);
    let new = world.join();
    world.run(300);
    assert_eq!(world.state.replicas_on(new), 24);
    assert!(world.owned(new).len() >= 8);
    assert_eq!(moved_back(&world), 0);
    assert!(world.is_whole());
}

#[test]
fn drain_undoes_no_move() {
    let mut world = spread(5);
    world.apply(MetaCommand::Drain { node: NodeId(2), force: false });
    world.run(300);
    assert_eq!(world.state.replicas_on(NodeId(2)), 0);
    assert_eq!(moved_back(&world), 0);
    assert!(world.is_whole());
}

#[test]
fn copy_to_a_node_that_falls_silent_is_given_up() {
    let mut world = World::new(5, 32);
    world.bytes.fill(DISK_BYTES / 50);
    world.other_bytes.insert(HOT, DISK_BYTES / 2);
    world.is_stalled = true;
    assert_eq!(world.run(300), 1);
    let to = world.moves[0].with.as_ref().unwrap().to;
    world.silent.insert(to);
    world.run(5);
    assert!(!world.state.shard(world.moves[0].shard).unwrap().wanted_nodes().contains(&to));
}

#[test]
fn random_changes_amid_moves_end_in_a_whole_cluster_at_rest() {
    for seed in 0..10 {
        let mut world = World::new(6, 24);
        world.random = StdRng::seed_from_u64(seed);
        world.bytes.fill(DISK_BYTES / 40);
        for _ in 0..15 {
            change_at_random(&mut world);
            let seconds = world.random.random_range(5..120);
            world.run(seconds);
        }
        world.is_stalled = false;
        world.run(1_200);
        let ring_plans = world.ring_plans;
        assert_eq!(world.run(600), 0, "seed {seed}");
        assert_eq!(world.ring_plans, ring_plans, "seed {seed}");
        assert!(world.is_whole(), "seed {seed}");
        for (node, record) in &world.state.nodes {
            assert!(
                record.state == NodeState::Active || world.state.replicas_on(*node) == 0,
                "seed {seed}: {node}"
            );
        }
    }
}

pub(crate) fn change_at_random(world: &mut World) {
    let nodes = world.state.nodes.iter();
    let active: Vec<NodeId> =
        nodes.filter(|(_, it)| it.state == NodeState::Active).map(|(node, _)| *node).collect();
    let node = active[world.random.random_range(0..active.len())];
    match world.random.random_range(0..8) {
        0 => drop(world.join()),
        1 if active.len() > 3 => world.apply(MetaCommand::Drain { node, force: false }),
        2 if active.len() > 3 => world.apply(MetaCommand::Lose { node }),
        3 if active.len() > 3 => world.apply(MetaCommand::Remove { node, force: true }),
        4 => world.other_bytes = [(node, DISK_BYTES * 6 / 10)].into(),
        5 => world.is_stalled = !world.is_stalled,
        _ => {
            world.rates.fill(100.0);
            world.heat(node, 1_000.0);
        }
    }
}
