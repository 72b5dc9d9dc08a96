//! A leader answers a read only after a quorum has confirmed it, in answer to a request that was sent after the read began.

use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use futures::future::select_ok;
use futures::{FutureExt, poll};
use roomkeeper_types::NodeId;

use crate::support::{
    Cluster, Flow, PATIENCE, elect, eventually, leader_after_heartbeats, switch_to_a_shard,
};

/// A leader that was suspended finds such acks in its sockets. The followers may have elected another leader since they sent them.
#[tokio::test(flavor = "multi_thread")]
async fn acks_of_earlier_requests_do_not_confirm_a_read() {
    let cluster = Cluster::new();
    let mut valves = Vec::new();
    for node in 1..=3 {
        valves.push(cluster.valve(NodeId(node)).await);
    }
    let mut followers = cluster.begin(&[1, 2, 3]).await;
    switch_to_a_shard(&mut followers).await;
    let lead = elect(&followers).await;
    let (node, _open) = (followers.remove(lead), valves.remove(lead));
    let group = &node.group;
    let caught_up = || {
        let status = group.status();
        status.matched.iter().all(|(_, matched)| *matched == status.last).then_some(())
    };
    // Once a follower has caught up, the leader opens a stream to it, which may begin with a request without entries. A valve that held
    // back that ack would stop the stream. The ack of a later entry shows that nothing is in flight.
    eventually("followers that have caught up", caught_up).await;
    let before = group.status().last;
    group.propose(None, Bytes::from_static(b"first")).await.unwrap();
    eventually("the acks of the first entry", || caught_up().filter(|()| group.status().last > before)).await;

    valves.iter().for_each(|valve| valve.set(Flow::RequestsOnly));
    let before = group.status().last;
    let mut proposal = pin!(group.propose(None, Bytes::from_static(b"a")));
    assert!(poll!(&mut proposal).is_pending());
    let have_entry = || followers.iter().all(|node| node.group.status().last > before).then_some(());
    eventually("the entry at both followers", have_entry).await;

    valves.iter().for_each(|valve| valve.set(Flow::Nothing));
    let mut read = select_ok([group.read_index().boxed(), group.lazy_read_index().boxed()]);
    assert!(poll!(&mut read).is_pending());
    // Raft handles requests in order, so both reads have begun when this returns.
    group.last_position().await.unwrap();

    // The first ack commits the entry. The leader tells the other follower so, in a request that its old ack seems to answer.
    valves[0].set(Flow::AnswersOnly);
    tokio::time::timeout(PATIENCE, proposal).await.unwrap().unwrap();
    valves[1].set(Flow::AnswersOnly);
    let answer = tokio::time::timeout(Duration::from_secs(1), read).await;
    assert!(
        !matches!(answer, Ok(Ok(_))),
        "confirmed, though no follower has heard from the leader since the read began"
    );
}

/// All earlier answers to node heartbeats have confirmed the leader, and its ownership has not run out.
#[tokio::test(flavor = "multi_thread")]
async fn answers_to_node_heartbeats_do_not_confirm_a_read() {
    let cluster = Cluster::new();
    let mut valves = Vec::new();
    for node in 1..=3 {
        valves.push(cluster.valve(NodeId(node)).await);
    }
    let mut nodes = cluster.begin(&[1, 2, 3]).await;
    switch_to_a_shard(&mut nodes).await;
    elect(&nodes).await;
    let group = &nodes[leader_after_heartbeats(&nodes).await.0].group;
    tokio::time::timeout(PATIENCE, group.lazy_read_index()).await.unwrap().unwrap();

    valves.iter().for_each(|valve| valve.set(Flow::AnswersOnly));
    let read = select_ok([group.read_index().boxed(), group.lazy_read_index().boxed()]);
    assert!(!matches!(tokio::time::timeout(Duration::from_secs(1), read).await, Ok(Ok(_))));
}

#[tokio::test(flavor = "multi_thread")]
async fn lazy_read_sends_nothing_and_ends_with_the_next_answers() {
    let mut cluster = Cluster::new();
    cluster.timing.heartbeat = cluster.timing.election_min / 2;
    let nodes = cluster.begin(&[1, 2, 3]).await;
    let group = &nodes[elect(&nodes).await].group;
    // A heartbeat or an entry of the election may still confirm one.
    let mut read = group.lazy_read_index().boxed();
    let waiting = async {
        while tokio::time::timeout(Duration::from_millis(200), &mut read).await.is_ok() {
            read = group.lazy_read_index().boxed();
        }
    };
    tokio::time::timeout(PATIENCE, waiting).await.expect("each read has asked the quorum");
    group.read_index().await.unwrap();
    tokio::time::timeout(PATIENCE, read).await.unwrap().unwrap();
}
