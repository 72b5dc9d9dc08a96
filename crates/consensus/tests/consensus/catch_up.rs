//! A new replica of a busy group needs one snapshot.

use bytes::Bytes;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use roomkeeper_consensus::{Change, LogRoom};
use roomkeeper_types::{NodeId, TransferPhase};

use crate::support::{Cluster, Flow, TestNode, Valve, counted, elect, eventually};

const SMALL_LOG: LogRoom = LogRoom { bytes: 1 << 20, is_short: false, spare: u64::MAX };

struct Rebuild {
    _cluster: Cluster,
    _followers: Vec<TestNode>,
    leader: TestNode,
    learner: TestNode,
    valve: Valve,
    /// The leader's last entry when the snapshot was on its way.
    exported: u64,
}

/// Commits 4 MiB that cannot be compressed.
async fn write(leader: &TestNode, seed: u64) {
    let mut rng = StdRng::seed_from_u64(seed);
    for _ in 0..64 {
        let name: Vec<u8> = (0..8 << 10).flat_map(|_| rng.random::<u64>().to_le_bytes()).collect();
        leader.group.propose(None, name.into()).await.unwrap();
    }
}

/// A learner whose snapshot is held up half way, while the group writes several times what its logs keep.
async fn interrupted_rebuild() -> Rebuild {
    let (cluster, mut nodes) = Cluster::three().await;
    nodes.iter().for_each(|node| node.consensus.set_log_room(SMALL_LOG));
    let leader = nodes.remove(elect(&nodes).await);
    write(&leader, 1).await;
    eventually("a purge", || leader.group.log_begins_after()).await;

    let valve = cluster.valve(NodeId(4)).await;
    valve.close_after(3 << 20);
    let learner = cluster.start(4, 40).await;
    let learn = Change::Learn(vec![learner.member]);
    leader.group.change_members(leader.group.status().members_at, &learn).await.unwrap();
    let is_sending = || {
        let mut transfers = leader.consensus.transfers().into_iter();
        transfers.find(|transfer| transfer.phase == TransferPhase::Sending && transfer.sent_bytes > 0)
    };
    let transfer = eventually("a transfer", is_sending).await;
    assert!(transfer.to == NodeId(4) && transfer.total_bytes > 4 << 20, "{transfer:?}");
    let exported = leader.group.status().last.unwrap().0;

    // The followers have no pins, so their logs show when the leader's would have been cut.
    for seed in [2, 3] {
        let last = leader.group.status().last;
        write(&leader, seed).await;
        eventually("a follower's purge", || (nodes[0].group.log_begins_after() > last).then_some(())).await;
    }
    leader.group.propose(None, Bytes::from_static(b"end")).await.unwrap();
    Rebuild { _cluster: cluster, _followers: nodes, leader, learner, valve, exported }
}

#[tokio::test(flavor = "multi_thread")]
async fn log_is_kept_until_the_receiver_of_a_snapshot_has_caught_up() {
    let rebuild = interrupted_rebuild().await;
    let Rebuild { leader, learner, valve, exported, .. } = &rebuild;
    valve.set(Flow::Everything);
    counted(learner, b"end", 1).await;
    // A second snapshot would have moved the beginning of its log.
    assert!(learner.group.log_begins_after().unwrap().0 <= *exported);
    eventually("the end of the pin", || leader.group.log_begins_after().filter(|index| index.0 > *exported))
        .await;
    eventually("the end of the transfer", || leader.consensus.transfers().is_empty().then_some(())).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn disk_without_spare_space_breaks_the_pin_and_a_newer_snapshot_follows() {
    let rebuild = interrupted_rebuild().await;
    let Rebuild { leader, learner, valve, exported, .. } = &rebuild;
    leader.consensus.set_log_room(LogRoom { spare: 0, ..SMALL_LOG });
    eventually("a purge", || leader.group.log_begins_after().filter(|index| index.0 > *exported)).await;
    leader.consensus.set_log_room(SMALL_LOG);
    valve.set(Flow::Everything);
    counted(learner, b"end", 1).await;
}
