//! The claim: **for a slow disk, a slow link and a frozen node, `doctor` names the right one.** That it names nothing else is tested
//! without processes, in `monitoring`: here the machine's own load may add findings.

use std::time::Duration;

use chaos_tests::cluster::{Cluster, Setup};
use chaos_tests::disk::{DiskKind, Slowed};
use chaos_tests::net::Distance;

use crate::lost_majority::until_said;

async fn until_doctor_says(cluster: &Cluster, words: &str) {
    until_said(cluster, &["doctor"], 1, &[words]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs root"]
async fn slow_disk_is_named_on_an_idle_cluster() {
    let setup = Setup { disk: DiskKind::Image { mib: 1_024 }, ..Setup::plain(3) };
    let cluster = Cluster::start_with(setup).await.unwrap();
    let node = cluster.node_id(1).await.unwrap();
    let slowed = Slowed::new(cluster.disk(1).image().unwrap(), 10).unwrap();
    until_doctor_says(&cluster, &format!("PROBLEM: {node}'s disk is slow")).await;
    slowed.lift().unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs root"]
async fn slow_link_is_named() {
    let mut cluster = Cluster::start_with(Setup { bridged: true, ..Setup::plain(2) }).await.unwrap();
    let distance = Distance { round_trip: Duration::from_millis(250), jitter: Duration::ZERO, loss: 0.0 };
    cluster.net_mut().set_distance(distance, 1).unwrap();
    until_doctor_says(&cluster, "PROBLEM: The link between n1 and n2 is slow").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn frozen_node_is_named_while_it_is_frozen_and_afterwards_and_told_from_a_dead_one() {
    let mut cluster = Cluster::start(3).await.unwrap();
    // The first node, whose admin port would be asked first.
    cluster.pause(0).unwrap();
    until_doctor_says(&cluster, "PROBLEM: n1 seems frozen").await;
    cluster.resume(0).unwrap();
    until_doctor_says(&cluster, "PROBLEM: n1 was frozen").await;
    cluster.kill9(0).await.unwrap();
    until_doctor_says(&cluster, "PROBLEM: n1 is not running").await;
}
