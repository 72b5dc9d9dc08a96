use roomkeeper_types::ReplicaId;

use super::*;

const FOLLOWER: Member = Member { replica: ReplicaId(20), node: NodeId(2) };

struct Leader {
    followers: Followers,
    now: Instant,
}

impl Leader {
    /// With a follower that has all 100 entries.
    fn new() -> Self {
        let mut leader = Self { followers: Followers::default(), now: Instant::now() };
        leader.after(1, 100, 100);
        leader
    }

    fn after(&mut self, seconds: u64, last: u64, matched: u64) {
        self.now += Duration::from_secs(seconds);
        self.followers.observe(last, &[(FOLLOWER, Some(matched))].into(), self.now);
    }

    fn snapshot(&mut self, progress: SnapshotProgress) {
        self.followers.note_snapshot(FOLLOWER, progress, self.now);
    }

    fn pin(&self) -> Option<u64> {
        self.followers.pin(self.now)
    }

    fn transfer(&self) -> Option<Transfer> {
        self.followers.transfers(GroupId::Meta, NodeId(1), self.now).pop()
    }

    fn obstacle(&self) -> Option<TransferObstacle> {
        self.transfer().unwrap().obstacle
    }
}

#[test]
fn dead_follower_pins_nothing() {
    let mut leader = Leader::new();
    leader.after(1, 200, 150);
    assert_eq!((leader.pin(), leader.transfer()), (Some(150), None));
    leader.after(1, 300, 150);
    assert_eq!((leader.pin(), leader.transfer()), (None, None));
}

#[test]
fn pin_lasts_from_the_export_until_the_follower_has_caught_up() {
    let mut leader = Leader::new();
    leader.after(1, 500, 100);
    leader.snapshot(SnapshotProgress::Exporting { base: 400 });
    leader.after(600, 9_000, 100);
    assert_eq!((leader.pin(), leader.obstacle()), (Some(400), None));
    leader.followers.note_installed(FOLLOWER, 400, leader.now);
    // Raft has not heard of the installation yet.
    leader.after(1, 9_100, 100);
    assert_eq!(leader.pin(), Some(400));
    leader.after(1, 9_200, 5_000);
    leader.after(30, 9_300, 5_000);
    assert_eq!((leader.pin(), leader.transfer().unwrap().entries_behind), (Some(5_000), 4_300));
    leader.after(1, 9_400, 9_350);
    assert_eq!(leader.transfer(), None);
}

#[test]
fn slow_follower_is_reported_and_a_stalled_one_loses_its_pin() {
    let mut leader = Leader::new();
    leader.after(1, 500, 100);
    leader.after(1, 600, 200);
    leader.after(60, 2_000, 500);
    assert_eq!((leader.pin(), leader.obstacle()), (Some(500), Some(TransferObstacle::TooSlow)));
    leader.after(60, 2_100, 1_900);
    assert_eq!(leader.obstacle(), None);
    leader.after(60, 2_200, 1_900);
    assert_eq!((leader.pin(), leader.obstacle()), (None, Some(TransferObstacle::Stalled)));
}

#[test]
fn released_entries_break_the_pin_and_the_third_snapshot_is_reported() {
    let mut leader = Leader::new();
    for (base, obstacle) in [(200, None), (300, None), (400, Some(TransferObstacle::Repeating))] {
        leader.snapshot(SnapshotProgress::Exporting { base });
        leader.followers.release(Some(base));
        assert_eq!((leader.pin(), leader.obstacle()), (Some(base), obstacle));
        leader.followers.release(Some(base + 1));
        assert_eq!(leader.pin(), None);
    }
}
