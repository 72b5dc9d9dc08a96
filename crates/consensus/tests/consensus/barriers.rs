//! A barrier's view has exactly the entries before it, on every replica.

use bytes::Bytes;
use futures::future::join_all;

use crate::support::{Cluster, counted, elect};

#[tokio::test(flavor = "multi_thread")]
async fn entries_that_are_applied_together_with_a_barrier_stay_out_of_its_view() {
    let (_cluster, nodes) = Cluster::three().await;
    let group = &nodes[elect(&nodes).await].group;
    let twenty = || join_all((0..20).map(|_| group.propose(None, Bytes::from_static(b"a"))));
    let (_, barrier, _) =
        tokio::join!(biased; twenty(), group.propose_barrier(group.status().epoch), twenty());
    let barrier = barrier.unwrap();

    let views = join_all(nodes.iter().map(|node| node.group.view_at(barrier))).await;
    for (node, view) in nodes.iter().zip(views) {
        counted(node, b"a", 40).await;
        assert_eq!(roomkeeper_consensus::applied_position(&view.unwrap()).unwrap(), barrier);
        assert!(node.group.view_at(barrier).await.is_none());
    }
}
