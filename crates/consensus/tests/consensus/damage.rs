//! Damaged rows quarantine their replica, instead of stopping its node.

use std::fs;

use bytes::Bytes;
use roomkeeper_consensus::{GroupId, OpenError};
use roomkeeper_rows::Write;

use crate::support::{Cluster, Counters, TIMING, elect};

/// The row that names the last applied entry.
const APPLIED_KEY: &[u8] = &[0, 1];

#[tokio::test(flavor = "multi_thread")]
async fn replica_whose_replay_meets_damaged_rows_is_quarantined() {
    let (cluster, nodes) = Cluster::three().await;
    let node = &nodes[elect(&nodes).await];
    let store = node.group.store();
    // Without an older view, RocksDB would compact the table and meet the damage first.
    let _older_view = store.view();
    node.group.propose(None, Bytes::from_static(b"a")).await.unwrap();
    node.consensus.close(GroupId::Meta, node.member.replica).await;
    store.flush().unwrap();
    // The next start reads this from memory, and replays the whole log.
    store.write(&[Write::Delete(Bytes::from_static(APPLIED_KEY))]).unwrap();

    let files = fs::read_dir(cluster.data_dir(node.member.node.0).join("data")).unwrap();
    let paths = files.map(|entry| entry.unwrap().path());
    let newest_table = paths.filter(|path| path.extension().is_some_and(|end| end == "sst")).max().unwrap();
    let mut bytes = fs::read(&newest_table).unwrap();
    bytes[20] ^= 0x10;
    fs::write(newest_table, bytes).unwrap();

    let error = node.consensus.open(GroupId::Meta, node.member.replica, TIMING, Counters, &[]).await.err();
    let Some(OpenError::Quarantined { reason, .. }) = &error else { panic!("{error:?}") };
    assert!(reason.starts_with("a part of its rows is unreadable"), "{reason}");
}
