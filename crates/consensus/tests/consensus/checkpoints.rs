//! Entries that all members have are purged before the log's memtable is full.

use bytes::Bytes;

use crate::support::{Cluster, TestNode, counted, elect, eventually};

/// Commits this many MiB. A checkpoint is due from 24 on.
async fn write(leader: &TestNode, mebibytes: usize) {
    for _ in 0..4 * mebibytes {
        leader.group.propose(None, vec![7; 256 << 10].into()).await.unwrap();
    }
}

/// Commits small entries, which tell the followers how far all members are, until all nodes have purged.
async fn until_purged(nodes: &[TestNode], leader: &TestNode) {
    let purged = || nodes.iter().all(|node| node.group.log_begins_after().is_some()).then_some(());
    let writing = async {
        loop {
            leader.group.propose(None, Bytes::from_static(b"small")).await.unwrap();
            tokio::time::sleep(std::time::Duration::from_millis(50)).await;
        }
    };
    tokio::select! {
        () = eventually("a checkpoint on each node", purged) => {}
        () = writing => {}
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn all_replicas_purge_but_keep_the_entries_that_a_stopped_member_lacks() {
    let (_cluster, mut nodes) = Cluster::three().await;
    let lead = elect(&nodes).await;
    nodes.swap(0, lead);
    write(&nodes[0], 23).await;
    nodes[0].group.propose(None, Bytes::from_static(b"end")).await.unwrap();
    let stopped = nodes.remove(2);
    counted(&stopped, b"end", 1).await;
    let last = stopped.group.status().last.unwrap();
    stopped.stop().await;
    write(&nodes[0], 2).await;
    until_purged(&nodes, &nodes[0]).await;
    for node in &nodes {
        assert!(node.group.log_begins_after().unwrap() <= last);
    }
}
