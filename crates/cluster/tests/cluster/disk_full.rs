//! A node without room on its disk refuses writes, serves reads, and takes writes again when there is room.

use std::hash::{BuildHasher, RandomState};

use crate::common::*;
use roomkeeper_cluster::{EventKind, Node, Start, SubmitError};
use roomkeeper_room::{Command, Outcome, SetOptions, read};
use roomkeeper_types::OptionsChange;
use tokio::net::TcpListener;
use tokio::time::Instant;

/// A node with this disk reserve, in bytes.
async fn start(site: &Site, how: Start, reserve: u64) -> Node {
    let listener = TcpListener::bind(site.address).await.unwrap();
    let mut config = site.config(how);
    config.tuning.disk_reserve = reserve;
    let node = Node::start(config, listener, site.seen.clone()).await.unwrap();
    until_ready(&[&node]).await;
    until_owned(&[&node]).await;
    node
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_without_room_refuses_writes_and_serves_reads_until_there_is_room() {
    let site = Site::new().await;
    let room = rooms(1).remove(0);
    let node = start(&site, bootstrap(2, 1), 0).await;
    publish_for_sure(&[&node], &room, "first").await;
    node.shutdown().await;
    drop(node);

    let node = start(&site, Start::Existing, u64::MAX).await;
    let full = "the disk is full";
    until(|| match node.events(0).iter().any(|recorded| recorded.event.reason.starts_with(full)) {
        true => Ok(()),
        false => Err("it did not say so".to_owned()),
    })
    .await;
    let ownership = owner(&[&node], node.shard_of(&room)).unwrap();
    let refused = submit(&ownership, publish(&room, message("second"))).await;
    assert_eq!(refused.unwrap_err(), SubmitError::DiskFull);
    let rows = ownership.read().await.unwrap();
    assert!(read::room(&rows, &room).unwrap().is_some());
    node.shutdown().await;
    drop((node, ownership, rows));

    let node = start(&site, Start::Existing, 0).await;
    let ownership = owner(&[&node], node.shard_of(&room)).unwrap();
    let stored = submit(&ownership, publish(&room, message("second"))).await.unwrap();
    assert!(matches!(stored, Outcome::Published { .. }), "{stored:?}");
    drop(ownership);
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_nodes_are_not_asked_to_take_shards() {
    let sites = three_tuned(3, |tuning| tuning.disk_reserve = u64::MAX).await;
    let node = sites[0].node();
    let attempts =
        || node.events(0).iter().filter(|recorded| recorded.event.kind == EventKind::HandOver).count();
    let deadline = Instant::now() + PATIENCE;
    // Until the pings have told this node that the others are full.
    loop {
        let before = attempts();
        let drained = node.drain(Instant::now()).await;
        assert!(drained.handed_over == 0 && !drained.left.is_empty(), "{drained:?}");
        if attempts() == before {
            break;
        }
        assert!(Instant::now() < deadline, "full nodes are still asked: {drained:?}");
    }
    stop_all(sites).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shorter_retention_frees_space_on_a_full_disk() {
    let site = Site::new().await;
    let room = rooms(1).remove(0);
    let node = start(&site, bootstrap(2, 1), 0).await;
    for _ in 0..20 {
        let text: String = (0..2_000).map(|_| RandomState::new().hash_one(0).to_string()).collect();
        publish_for_sure(&[&node], &room, &text).await;
    }
    node.local(node.shard_of(&room)).unwrap().store.flush().unwrap();
    node.shutdown().await;
    drop(node);

    let node = start(&site, Start::Existing, u64::MAX).await;
    let shard = node.shard_of(&room);
    let stored = || node.local(shard).unwrap().store.table_bytes().unwrap();
    let before = stored();
    let mut change = OptionsChange::default();
    change.retain_bytes = Some(Some(1));
    let command = Command::SetOptions(SetOptions { room, life: None, change });
    submit(&owner(&[&node], shard).unwrap(), command).await.unwrap();
    until(|| {
        if stored() < before / 4 { Ok(()) } else { Err(format!("{} of {before} bytes are left", stored())) }
    })
    .await;
    node.shutdown().await;
}
