//! Node heartbeats prolong an idle shard's ownership only while its followers have voted for no other leader.

use roomkeeper_consensus::Role;
use roomkeeper_types::NodeId;
use tokio::time::Instant;

use crate::support::{Cluster, Flow, elect, eventually, leader, leader_after_heartbeats, switch_to_a_shard};

#[tokio::test(flavor = "multi_thread")]
async fn idle_leader_that_was_replaced_unawares_gets_no_confirmation() {
    let cluster = Cluster::new();
    let mut valves = Vec::new();
    for node in 1..=3 {
        valves.push(cluster.valve(NodeId(node)).await);
    }
    let mut nodes = cluster.begin(&[1, 2, 3]).await;
    switch_to_a_shard(&mut nodes).await;
    elect(&nodes).await;
    let (lead, epoch) = leader_after_heartbeats(&nodes).await;
    let former = nodes.remove(lead).group;

    // It still reaches its followers, but no candidate reaches it.
    valves[lead].set(Flow::Nothing);
    let candidate = &nodes[0].group;
    eventually("the whole log", || (candidate.status().last == former.status().last).then_some(())).await;
    candidate.take_over(epoch).await.unwrap();
    leader(&nodes).await;
    let replaced = Instant::now();

    eventually("the former leader to step down", || {
        let status = former.status();
        assert!(status.quorum_acked < Some(replaced), "confirmed after its successor's election");
        (status.role != Role::Leader).then_some(())
    })
    .await;
}
