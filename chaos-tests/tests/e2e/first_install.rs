//! The first installation of three nodes. The claim: a node may die or have a wrong address at any step of it, and there
//! is a way on that needs no data directory to be deleted.

use std::time::{Duration, Instant};

use chaos_tests::cluster::{Cluster, Setup};
use roomkeeper_client::NewRoom;
use roomkeeper_types::MessageId;
use tokio::time::sleep;

/// Nodes are suspended here, or advertise addresses where nobody answers.
const SETUP: Setup = Setup::plain(3).with_production_timers();
const LIMIT: Duration = Duration::from_secs(60);
const LOOK: Duration = Duration::from_millis(50);

/// Waits until the node's log has these words.
async fn said(cluster: &Cluster, k: usize, words: &str) {
    let begun = Instant::now();
    while !std::fs::read_to_string(cluster.log(k)).unwrap_or_default().contains(words) {
        assert!(begun.elapsed() < LIMIT, "node {k} never said '{words}'");
        sleep(LOOK).await;
    }
}

/// Waits until the founder reports `count` nodes.
async fn joined(cluster: &Cluster, count: usize) {
    let begun = Instant::now();
    while cluster.map(0).await.map_or(0, |map| map.nodes.len()) < count {
        assert!(begun.elapsed() < LIMIT, "{count} nodes never joined");
        sleep(LOOK).await;
    }
}

/// The nodes that run are ready, and rooms of all shards are served.
async fn serves(cluster: &mut Cluster, what: &str) {
    cluster.wait_ready().await.unwrap_or_else(|error| panic!("{what}: {error:#}"));
    for room in 0..32 {
        let name = format!("{}-{room}", MessageId::generate()).parse().unwrap();
        let created = cluster.client().room(name).create_with(NewRoom::default()).await;
        created.unwrap_or_else(|error| panic!("{what}: {error}"));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_killed_while_the_cluster_begins_comes_back() {
    for (victim, pause) in (0..3).flat_map(|victim| [(victim, 0), (victim, 300)]) {
        let mut cluster = Cluster::not_started(SETUP).unwrap();
        for k in 0..3 {
            cluster.start_unready(k).unwrap();
            if k == victim {
                sleep(Duration::from_millis(pause)).await;
                cluster.kill9(k).await.unwrap();
            }
        }
        cluster.start_unready(victim).unwrap();
        serves(&mut cluster, &format!("node {victim} was killed after {pause} ms")).await;
        cluster.wait_whole().await.unwrap();
    }
}

/// Two nodes have joined, and the second one is paused while the third one joins. That one is killed as soon as it owns a
/// shard, or after 3 s, and the first two must serve everything. Returns false if this took too long to tell anything: a
/// first owner waits for the second node for 5 s only.
async fn is_replaced_at_once(is_second_still_paused: bool) -> bool {
    let mut cluster = Cluster::not_started(SETUP).unwrap();
    cluster.start_unready(0).unwrap();
    cluster.start_unready(1).unwrap();
    joined(&cluster, 2).await;
    cluster.pause(1).unwrap();
    let begun = Instant::now();
    cluster.start_unready(2).unwrap();
    joined(&cluster, 3).await;
    if !is_second_still_paused {
        cluster.resume(1).unwrap();
    }
    let url = cluster.url(2);
    while begun.elapsed() < Duration::from_secs(3) {
        let map = cluster.map(0).await.unwrap();
        let third = map.nodes.iter().find(|node| node.url == url).map(|node| node.node);
        if map.shards.iter().any(|shard| shard.owner.is_some() && shard.owner == third) {
            break;
        }
        sleep(LOOK / 10).await;
    }
    cluster.kill9(2).await.unwrap();
    let is_quick = begun.elapsed() < Duration::from_secs(4);
    if is_quick {
        if is_second_still_paused {
            cluster.resume(1).unwrap();
        }
        let what =
            format!("its first owner was killed, the second node was paused then: {is_second_still_paused}");
        serves(&mut cluster, &what).await;
    }
    is_quick
}

/// A replica that begins after its shard was born has no vote until the owner has filled it. So there must be no owner
/// while one of the two other nodes has not begun.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn first_owner_that_dies_at_once_is_replaced_though_a_node_was_late() {
    for is_second_still_paused in [true, false] {
        let mut attempts = 0;
        while !is_replaced_at_once(is_second_still_paused).await {
            attempts += 1;
            assert!(attempts < 10, "this machine is too slow to try it");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_with_a_wrong_address_says_so_and_is_started_again_with_the_right_one() {
    // Nobody answers here.
    let unused = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let wrong = unused.local_addr().unwrap().to_string();
    for victim in 0..3 {
        let mut cluster = Cluster::not_started(SETUP).unwrap();
        for k in 0..3 {
            match k == victim {
                true => cluster.start_unready_with(k, &[("ROOMKEEPER_ADVERTISE_PEER", &wrong)]).unwrap(),
                false => cluster.start_unready(k).unwrap(),
            }
        }
        said(&cluster, victim, &wrong).await;
        if victim == 0 {
            // Without a founder that they reach, the others would be lost with the first node that dies.
            for k in [1, 2] {
                said(&cluster, k, &format!("the joining node does not reach n1 at {wrong}")).await;
            }
            let (code, status) = cluster.roomkeeper(&["status"]).await.unwrap();
            assert!(code == 1 && status.contains(&wrong) && status.contains("--advertise-peer"), "{status}");
            assert_eq!(cluster.map(0).await.unwrap().nodes.len(), 1, "somebody was let in");
        }
        cluster.kill9(victim).await.unwrap();
        cluster.start_unready(victim).unwrap();
        joined(&cluster, 3).await;
        serves(&mut cluster, &format!("node {victim} has the right address")).await;
        cluster.wait_whole().await.unwrap();
        assert_eq!(cluster.map(0).await.unwrap().nodes.len(), 3, "nobody joined twice");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_whose_url_leads_clients_elsewhere_stays_out_until_that_is_corrected_or_meant() {
    const URL: &str = "ROOMKEEPER_ADVERTISE_CLIENT";
    // Nobody answers here.
    let unused = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let nowhere = format!("http://{}", unused.local_addr().unwrap());
    let mut cluster = Cluster::not_started(SETUP).unwrap();
    cluster.start_unready_with(0, &[(URL, &nowhere)]).unwrap();
    said(&cluster, 0, &format!("clients do not reach this node at {nowhere}")).await;
    let begun = Instant::now();
    let ended = loop {
        match cluster.take_ended(0).unwrap() {
            Some(ended) => break ended,
            None => assert!(begun.elapsed() < LIMIT, "the founder goes on"),
        }
        sleep(LOOK).await;
    };
    assert_eq!(ended.code(), Some(3), "{ended}");
    cluster.start_unready(0).unwrap();
    joined(&cluster, 1).await;

    let founders = cluster.url(0);
    cluster.start_unready_with(1, &[(URL, &founders)]).unwrap();
    said(&cluster, 1, &format!("at {founders}, the URL that it advertises (n1 of cluster")).await;
    assert_eq!(cluster.map(0).await.unwrap().nodes.len(), 1, "it was let in all the same");
    cluster.kill9(1).await.unwrap();
    cluster.start_unready(1).unwrap();
    joined(&cluster, 2).await;

    let meant = [(URL, nowhere.as_str()), ("ROOMKEEPER_ADVERTISE_CHECK_CLIENT", "false")];
    cluster.start_unready_with(2, &meant).unwrap();
    joined(&cluster, 3).await;
    let urls = async |cluster: &Cluster| -> Vec<String> {
        cluster.map(0).await.unwrap().nodes.into_iter().map(|node| node.url).collect()
    };
    assert!(urls(&cluster).await.contains(&nowhere));

    // At a restart, the right URL is told to the cluster, and a wrong one is not.
    cluster.kill9(2).await.unwrap();
    cluster.start_unready(2).unwrap();
    let begun = Instant::now();
    while urls(&cluster).await != cluster.urls() {
        assert!(begun.elapsed() < LIMIT, "{:?}", urls(&cluster).await);
        sleep(LOOK).await;
    }
    serves(&mut cluster, "all URLs are right").await;
    cluster.stop(2).await.unwrap();
    cluster.start_unready_with(2, &[(URL, &nowhere)]).unwrap();
    said(&cluster, 2, "clients are still sent to the former URL").await;
    assert_eq!(urls(&cluster).await, cluster.urls());
    serves(&mut cluster, "a wrong URL was not accepted").await;
}
