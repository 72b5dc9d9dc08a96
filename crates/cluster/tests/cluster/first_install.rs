//! The first installation, with a node that dies or has a wrong address at each step: there is always a way on.

use std::time::Duration;

use crate::common::*;
use roomkeeper_cluster::{Node, Operation, Start, StartError, Tuning};
use roomkeeper_types::{NodeId, RoomName};
use tokio::net::TcpListener;
use tokio::time::Instant;

const SHARDS: u32 = 4;

async fn until_serving(nodes: &[&Node]) {
    until_ready(nodes).await;
    until_owned(nodes).await;
    for room in rooms(8) {
        publish_for_sure(nodes, &room, "there").await;
    }
}

/// Every shard has three copies, none of them on a node that is gone.
async fn until_whole(node: &Node, on: &[u32]) {
    until(|| {
        let map = node.map();
        let nodes = |entry: &roomkeeper_cluster::ShardEntry| {
            let mut nodes: Vec<u32> = entry.replicas.iter().map(|replica| replica.node.0).collect();
            nodes.sort_unstable();
            nodes
        };
        match map.shards.iter().find(|entry| nodes(entry) != on || entry.moving_to.is_some()) {
            Some(entry) => Err(format!("{entry:?}")),
            None => Ok(()),
        }
    })
    .await;
}

/// Tries to join, with a short timeout, until the error contains all these words. On a slow machine an attempt may time out
/// before the cluster has found the cause.
async fn until_join_fails_with(site: &Site, start: Start, words: [&str; 2]) {
    let begun = Instant::now();
    loop {
        let listener = TcpListener::bind(site.address).await.unwrap();
        let mut config = site.config(start.clone());
        config.tuning.join_timeout = Duration::from_millis(500);
        let refused = Node::start(config, listener, site.seen.clone()).await.err().expect("a refusal");
        assert!(matches!(refused, StartError::JoinTimeout { .. }), "{refused:?}");
        let why = refused.to_string();
        if words.iter().all(|word| why.contains(word)) {
            return;
        }
        assert!(begun.elapsed() < PATIENCE, "{why}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_that_dies_before_the_last_one_joins_is_not_needed_and_can_be_replaced() {
    let (mut a, mut b, mut c) = (Site::new().await, Site::new().await, Site::new().await);
    // The shards that prefer the dead node get their first leaders by Raft's election timers.
    let usual_elections = |tuning: &mut Tuning| tuning.shard = Tuning::default().shard;
    (a.tune, c.tune) = (usual_elections, usual_elections);
    a.start(bootstrap(SHARDS, 3)).await;
    b.start(a.join()).await;
    b.stop().await;
    c.start(a.join()).await;
    until_serving(&[a.node(), c.node()]).await;

    let mut d = Site::new().await;
    d.start(a.join()).await;
    a.node().operate(Operation::Remove { node: NodeId(2), force: true, fewer_copies: false }).await.unwrap();
    until_serving(&[a.node(), c.node(), d.node()]).await;
    until_whole(a.node(), &[1, 3, 4]).await;
    stop_all([a, c, d]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn joiner_that_is_not_reached_at_its_address_is_told_so_and_joins_when_that_is_right() {
    let (mut a, mut b, mut c) = (Site::new().await, Site::new().await, Site::new().await);
    a.start(bootstrap(SHARDS, 3)).await;
    // Connections are accepted for it, and nobody answers.
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    for wrong in [silent.local_addr().unwrap().to_string(), a.address.to_string()] {
        b.advertised = Some(wrong.clone());
        until_join_fails_with(&b, a.join(), [&wrong, "advertise.peer"]).await;
    }
    assert_eq!(a.node().map().nodes.len(), 1, "nobody was let in");

    b.advertised = None;
    b.start(a.join()).await;
    c.start(a.join()).await;
    assert_eq!(b.node().identity().node, NodeId(2));
    until_serving(&[a.node(), b.node(), c.node()]).await;
    stop_all([a, b, c]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn founder_with_a_wrong_address_lets_nobody_in_until_it_is_corrected() {
    let (mut a, mut b, mut c) = (Site::new().await, Site::new().await, Site::new().await);
    let (_unused, wrong) = nowhere();
    a.advertised = Some(wrong.clone());
    a.start(bootstrap(SHARDS, 3)).await;
    until_join_fails_with(&b, a.join(), [&wrong, "restart n1 with the right advertise.peer"]).await;
    let unready = a.node().ready().unwrap_err();
    assert!(unready.contains(&wrong) && unready.contains("right advertise.peer"), "{unready}");
    assert_eq!(a.node().map().nodes.len(), 1, "somebody was let in");

    let seed = a.join();
    let corrected = async {
        a.stop().await;
        a.advertised = None;
        a.start(bootstrap(SHARDS, 3)).await;
    };
    let (b_up, c_up, ()) = tokio::join!(b.try_start(seed.clone()), c.try_start(seed), corrected);
    b_up.unwrap();
    c_up.unwrap();
    until_serving(&[a.node(), b.node(), c.node()]).await;
    stop_all([a, b, c]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn member_corrects_its_address_by_a_restart_and_a_wrong_one_is_not_believed() {
    let mut sites = three(SHARDS).await;
    let seed = sites[0].join();
    let right = sites[1].address.to_string();
    let (_unused, wrong) = nowhere();
    sites[1].stop().await;
    sites[1].advertised = Some(wrong);
    sites[1].start(seed.clone()).await;
    let me = sites[1].node().identity().node;
    let told =
        |node: &Node| node.map().nodes.iter().find(|entry| entry.node == me).unwrap().peer.clone().unwrap();
    until_ready(&[sites[0].node(), sites[2].node()]).await;
    let room: RoomName = "general".parse().unwrap();
    publish_for_sure(&[sites[0].node(), sites[1].node(), sites[2].node()], &room, "on").await;
    assert_eq!(told(sites[0].node()), right);

    sites[1].stop().await;
    sites[1].advertised = None;
    sites[1].move_to_another_port();
    sites[1].start(seed).await;
    let right = sites[1].address.to_string();
    until(|| if told(sites[0].node()) == right { Ok(()) } else { Err("the old address".to_owned()) }).await;
    until_serving(&[sites[0].node(), sites[1].node(), sites[2].node()]).await;
    stop_all(sites).await;
}
