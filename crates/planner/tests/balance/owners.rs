//! Moves by load and disk space respect the weight 0 and the owner zones.

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use roomkeeper_planner::members;
use roomkeeper_types::NodeId;

use crate::membership::change_at_random;
use crate::world::{DISK_BYTES, World, three_zones};

/// Nodes 1 and 4 are in this zone.
const OWNER_ZONE: &str = "z1";

fn with_owner_zone() -> World {
    let mut world = World::with(6, 24, three_zones);
    world.owner_zones = vec![OWNER_ZONE.to_owned()];
    world.run(300);
    world
}

fn owners_are_in_their_zone(world: &World) -> bool {
    world.owners.iter().all(|owner| [NodeId(1), NodeId(4)].contains(owner))
}

#[test]
fn load_spreads_only_within_the_owner_zones() {
    let mut world = with_owner_zone();
    world.heat(NodeId(1), 1_000.0);
    assert!(world.run(600) > 0);
    assert!(owners_are_in_their_zone(&world) && world.is_whole(), "{:?}", world.owners);
    assert!(world.rate(NodeId(4)) >= 4_000.0);
    assert_eq!(world.run(600), 0, "idle voters do not make the owners look overloaded");
}

#[test]
fn full_disk_of_a_mere_voter_is_relieved_by_another() {
    let mut world = with_owner_zone();
    world.bytes.fill(DISK_BYTES / 50);
    world.other_bytes.insert(NodeId(2), DISK_BYTES * 7 / 10);
    assert!(world.run(600) > 0);
    assert!(world.state.replicas_on(NodeId(2)) < 12 && owners_are_in_their_zone(&world) && world.is_whole());
}

#[test]
fn earlier_moves_give_way_to_a_new_weight_or_owner_zone() {
    let mut world = World::with(3, 24, three_zones);
    world.heat(NodeId(1), 1_000.0);
    world.run(120);
    assert!(world.moves.iter().any(|plan| plan.nodes[0] == NodeId(3)));

    world.state.nodes.get_mut(&NodeId(3)).unwrap().spec.weight = 0;
    world.run(600);
    assert!(world.owned(NodeId(3)).is_empty() && world.is_whole());
    world.owner_zones = vec![OWNER_ZONE.to_owned()];
    world.run(600);
    assert_eq!(world.owned(NodeId(1)).len(), 24);
}

#[test]
fn random_weights_and_owner_zones_amid_other_changes_end_at_rest_on_possible_owners() {
    for seed in 0..10 {
        let mut world = World::new(6, 24);
        world.random = StdRng::seed_from_u64(seed);
        world.bytes.fill(DISK_BYTES / 40);
        for _ in 0..15 {
            change_at_random(&mut world);
            for (node, record) in &mut world.state.nodes {
                record.spec.zone = Some(format!("z{}", node.0));
                if world.random.random_bool(0.2) {
                    record.spec.weight = world.random.random_range(0..3);
                }
            }
            world.owner_zones =
                (1..8).filter(|_| world.random.random_bool(0.2)).map(|zone| format!("z{zone}")).collect();
            let seconds = world.random.random_range(5..120);
            world.run(seconds);
        }
        world.is_stalled = false;
        world.run(1_200);
        let ring_plans = world.ring_plans;
        assert_eq!((world.run(600), world.ring_plans), (0, ring_plans), "seed {seed}");
        let members = members(&world.state, &world.owner_zones, |_| false);
        let may_own = |owner: &NodeId| members.iter().any(|member| member.node == *owner && member.may_own);
        assert!(world.is_whole() && world.owners.iter().all(may_own), "seed {seed}");
    }
}
