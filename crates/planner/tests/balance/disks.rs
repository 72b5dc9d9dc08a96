//! Replicas leave a disk that fills.

use roomkeeper_meta::MoveCause;
use roomkeeper_types::NodeId;

use crate::world::{DISK_BYTES, World, three_zones};

const FULL: NodeId = NodeId(1);
const PERCENT: u64 = DISK_BYTES / 100;

/// Six nodes in three zones. Each has 16 replicas, which take 48% of its disk.
fn half_full() -> World {
    let mut world = World::with(6, 32, three_zones);
    world.bytes.fill(3 * PERCENT);
    world
}

#[test]
fn nearly_full_disk_gives_up_just_enough_replicas() {
    let mut world = half_full();
    world.other_bytes.insert(FULL, 47 * PERCENT);
    assert_eq!(world.run(30), 0);
    assert_eq!(world.run(1_800), 4);
    assert_eq!(world.used_bytes(FULL), 83 * PERCENT);
    assert_eq!(world.moves[0].with.as_ref().unwrap().cause, MoveCause::Disk { percent: 95 });
    assert!(world.is_whole());
    assert_eq!(world.ring_plans, 0);
}

#[test]
fn replica_fills_no_other_disk() {
    let mut world = half_full();
    world.other_bytes.insert(FULL, 47 * PERCENT);
    // The only other node of its zone.
    world.other_bytes.insert(NodeId(4), 22 * PERCENT);
    assert_eq!(world.run(1_800), 1);
    assert_eq!(world.used_bytes(NodeId(4)), 73 * PERCENT);
}

#[test]
fn disk_that_other_files_fill_keeps_its_replicas() {
    let mut world = half_full();
    world.bytes.fill(10);
    world.other_bytes.insert(FULL, 95 * PERCENT);
    assert_eq!(world.run(600), 0);
}
