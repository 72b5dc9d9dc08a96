//! Entries that all members have are purged before the log's memtable is full.

use bytes::Bytes;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use roomkeeper_consensus::{GroupId, Member};
use roomkeeper_types::{ReplicaId, ShardId};

use crate::support::{Cluster, Counters, TestNode, counted, elect, eventually, open_databases};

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

#[tokio::test(flavor = "multi_thread")]
async fn even_load_on_many_shards_stays_out_of_the_tables() {
    let cluster = Cluster::new();
    let mut node = cluster.start(1, 10).await;
    let mut groups = Vec::new();
    for shard in 0..8 {
        let voter = Member { replica: ReplicaId(100 + u64::from(shard)), ..node.member };
        let id = GroupId::Shard(ShardId(shard));
        node.group =
            node.consensus.open(id, voter.replica, cluster.timing, Counters, &[voter]).await.unwrap();
        elect(std::slice::from_ref(&node)).await;
        groups.push(node.group.clone());
    }
    let mut rng = StdRng::seed_from_u64(1);
    let noise: Bytes = (0..32 << 10).flat_map(|_| rng.random::<u64>().to_le_bytes()).collect();
    // 26 MiB that do not compress, and less than 4 in each log.
    for group in groups.iter().cycle().take(8 * 13) {
        group.propose(None, noise.clone()).await.unwrap();
    }
    for group in groups {
        eventually("a checkpoint", || group.log_begins_after()).await;
    }
    node.stop().await;
    // Opening moves the remaining entries to a table.
    let (log, _data) = open_databases(&cluster.data_dir(1)).await;
    let copied = log.table_bytes().unwrap();
    assert!(copied < 6 << 20, "{copied}");
}
