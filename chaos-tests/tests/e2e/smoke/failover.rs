//! Nodes killed with SIGKILL under load.
//!
//! The claim: **a message that was acked is on the disks of a majority of its room's replicas.** So no `kill -9`
//! of one node, and none of all nodes at once, loses an acked message, doubles it or moves it; the rooms of a
//! dead owner are served by another node without anybody doing anything; and a node that comes back on its
//! data ends with the same logs as the others. What SIGKILL does not show is that the data had reached the
//! disk and not only the kernel: for that the power has to be cut.

use std::pin::pin;
use std::time::Duration;

use chaos_tests::cluster::Cluster;
use nix::sys::wait::{Id, WaitPidFlag, waitid};
use nix::unistd::Pid;
use roomkeeper_client::protocol::Data;
use roomkeeper_client::{Client, ClientConfig, Route, message};
use roomkeeper_types::{Offset, RoomName};

use crate::trial::{LOAD_LIMIT, Trial};

/// Acks of every room before, between and after faults.
const SOME: u64 = 30;
/// Publishes of one client that are unanswered when their owner dies.
const IN_FLIGHT: u64 = 20;
/// How long a wrong ack has to arrive. A correct owner passes at any speed.
const WITHOUT_FOLLOWERS: Duration = Duration::from_secs(3);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn owner_acks_nothing_until_a_follower_has_the_message() {
    let mut cluster = Cluster::start(3).await.unwrap();
    cluster.wait_owners_settled().await.unwrap();
    let name: RoomName = "quiet".parse().unwrap();
    let owner = cluster.owner_of(&name).await.unwrap();
    let config = ClientConfig { deadline: LOAD_LIMIT, ..ClientConfig::new([cluster.url(owner)]) };
    let room = Client::new(config).unwrap().room(name);
    room.publish(vec![message(Data::json_string("replicated"))]).await.unwrap();

    let followers = [(owner + 1) % 3, (owner + 2) % 3];
    // Suspended and not killed: an owner that knows its followers to be dead steps down, and proposes nothing.
    for follower in followers {
        cluster.pause(follower).unwrap();
        let pid = Pid::from_raw(cluster.pid(follower).unwrap());
        waitid(Id::Pid(pid), WaitPidFlag::WSTOPPED).unwrap();
    }
    let mut ack = pin!(room.publish(vec![message(Data::json_string("only at the owner"))]));
    let early = tokio::time::timeout(WITHOUT_FOLLOWERS, &mut ack).await;
    assert!(early.is_err(), "the owner answered while no follower ran: {early:?}");

    cluster.resume(followers[0]).unwrap();
    assert_eq!(ack.await.unwrap().offsets, [Offset(2)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kill9_of_an_owner_under_load_loses_repeats_and_reorders_nothing() {
    let mut trial = Trial::start("failover", 3, 6).await;
    trial.load.more_acks(SOME, LOAD_LIMIT).await.unwrap();

    trial.cluster.wait_owners_settled().await.unwrap();
    let victim = trial.cluster.owner_of(&trial.plan.rooms[0]).await.unwrap();
    // A room of the same owner, without load. Its client uses a node that survives.
    let mut names = (0..).map(|n| format!("quiet-{n}").parse::<RoomName>().unwrap());
    let name = loop {
        let name = names.next().unwrap();
        if trial.cluster.owner_of(&name).await.unwrap() == victim {
            break name;
        }
    };
    let survivor = ClientConfig::new([trial.cluster.url((victim + 1) % 3)]);
    let config = ClientConfig { route: Route::Proxy, deadline: LOAD_LIMIT, ..survivor };
    let room = Client::new(config).unwrap().room(name);
    let messages: Vec<_> = (0..=IN_FLIGHT).map(|n| message(Data::json_string(&n.to_string()))).collect();
    let first = room.publish(messages[..1].to_vec()).await.unwrap();

    let fault = trial.fault("kill", &[victim], "kill -9 of an owner");
    // Suspended first, so that these publishes are unanswered when it dies.
    trial.cluster.pause(victim).unwrap();
    let mut tickets = Vec::new();
    for message in &messages[1..] {
        tickets.push(room.publish_pipelined(vec![message.clone()]).await.unwrap());
    }
    trial.cluster.kill9(victim).await.unwrap();
    for (offset, ticket) in (2..).zip(tickets) {
        let ack = ticket.await.unwrap();
        assert_eq!(ack.offsets, [Offset(offset)], "the next owner stores them in the order sent");
        assert!(ack.epoch > first.epoch, "{ack:?}");
    }
    let again = room.publish(messages[..1].to_vec()).await.unwrap();
    assert_eq!((again.offsets, again.duplicates), (first.offsets, vec![true]), "the next owner knows the id");

    trial.load.more_acks(SOME, LOAD_LIMIT).await.unwrap();
    trial.undone(fault);
    trial.cluster.start_node(victim).await.unwrap();
    trial.load.more_acks(SOME, LOAD_LIMIT).await.unwrap();
    trial.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kill9_of_all_nodes_at_once_under_load_loses_nothing_acked() {
    let mut trial = Trial::start("blackout", 3, 6).await;
    trial.load.more_acks(SOME, LOAD_LIMIT).await.unwrap();

    let fault = trial.fault("kill", &[0, 1, 2], "kill -9 of all nodes");
    trial.cluster.kill9_at_once(&[0, 1, 2]).await.unwrap();
    trial.cluster.start_all().await.unwrap();
    trial.undone(fault);
    trial.load.more_acks(SOME, LOAD_LIMIT).await.unwrap();
    trial.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_node_killed_or_stopped_under_load_comes_back_with_everything_acked() {
    let mut trial = Trial::start("alone", 1, 4).await;
    trial.load.more_acks(SOME, LOAD_LIMIT).await.unwrap();
    let fault = trial.fault("kill", &[0], "kill -9 of the only node");
    trial.cluster.kill9(0).await.unwrap();
    trial.cluster.start_node(0).await.unwrap();
    trial.undone(fault);
    trial.load.more_acks(SOME, LOAD_LIMIT).await.unwrap();
    let fault = trial.fault("stop", &[0], "SIGTERM to the only node");
    trial.cluster.stop(0).await.unwrap();
    trial.cluster.start_node(0).await.unwrap();
    trial.undone(fault);
    trial.load.more_acks(SOME, LOAD_LIMIT).await.unwrap();

    let history = trial.end().await;
    assert!(history.rooms.values().all(|room| room.copies.len() == 1));
}
