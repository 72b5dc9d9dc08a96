//! Nodes and disks are replaced. The claims: a majority of the present voters is enough at every moment, and a founder whose
//! disk was emptied founds no second cluster.

use std::time::{Duration, Instant};

use chaos_tests::cluster::{Cluster, Setup};

use crate::lost_majority::until_said;

const LIMIT: Duration = Duration::from_secs(60);

/// Node 3 replaces node 1, all are killed, and only nodes 2 and 3 return. Their rows on disk still name the former voters.
async fn replace_and_crash(is_node_2_absent: bool) {
    let mut cluster = Cluster::start_with(Setup::plain(3).with_production_timers()).await.unwrap();
    until_said(&cluster, &["room", "publish", "hello", "first"], 0, &[]).await;
    // A clean stop flushes the rows.
    for k in 0..3 {
        cluster.wait_whole().await.unwrap();
        cluster.stop(k).await.unwrap();
        // With this weight node 2 keeps a replica of every shard. Otherwise the new node may take one over, and the drain of that
        // shard then waits until node 2 is back.
        cluster.start_unready_with(k, &[("ROOMKEEPER_WEIGHT", if k == 2 { "10" } else { "1" })]).unwrap();
        cluster.wait_ready().await.unwrap();
    }
    cluster.wait_whole().await.unwrap();
    let leaving = cluster.node_id(1).await.unwrap();
    if is_node_2_absent {
        cluster.stop(2).await.unwrap();
    }
    let new = cluster.add_node().await.unwrap();
    cluster.drain_node(leaving).await.unwrap();
    cluster.retire(1).await.unwrap();
    cluster.remove_node(leaving, false).await.unwrap();

    let running: Vec<usize> = (0..cluster.size()).filter(|k| cluster.runs(*k)).collect();
    cluster.kill9_at_once(&running).await.unwrap();
    cluster.start_unready(2).unwrap();
    cluster.start_unready(new).unwrap();
    until_said(&cluster, &["status"], 1, &["degraded: 2 of 3 nodes ready", "shards are served"]).await;
    assert_eq!(
        cluster.roomkeeper(&["room", "publish", "hello", "second"]).await.unwrap(),
        (0, "2".to_owned())
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn majority_of_the_new_voters_serves_after_a_crash() {
    replace_and_crash(false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_that_missed_the_replacement_counts_towards_the_new_majority() {
    replace_and_crash(true).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn founder_with_an_empty_disk_founds_no_second_cluster() {
    let mut cluster = Cluster::start(3).await.unwrap();
    cluster.wait_whole().await.unwrap();
    let id = cluster.map(2).await.unwrap().cluster;
    cluster.kill9_at_once(&[0, 1]).await.unwrap();
    // The survivor is running, and then it is starting and waits for a majority.
    for is_restarted in [false, true] {
        if is_restarted {
            cluster.kill9(2).await.unwrap();
            cluster.start_unready(2).unwrap();
        }
        std::fs::remove_dir_all(cluster.data_dir(0)).unwrap();
        cluster.start_unready_with(0, &[("ROOMKEEPER_CLUSTER_BOOTSTRAP_WAIT", "30s")]).unwrap();
        let begun = Instant::now();
        let status = loop {
            if let Some(status) = cluster.take_ended(0).unwrap() {
                break status;
            }
            assert!(begun.elapsed() < LIMIT, "the node still runs");
            tokio::time::sleep(Duration::from_millis(50)).await;
        };
        assert_eq!(status.code(), Some(5));
    }
    let log = std::fs::read_to_string(cluster.log(0)).unwrap();
    assert_eq!(log.matches(&format!("of cluster {id} calls this address")).count(), 2, "{log}");
}

/// The founder does not listen long enough, as if the survivor were cut off.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn status_does_not_mix_two_clusters_and_says_what_to_do() {
    let mut cluster = Cluster::start(3).await.unwrap();
    cluster.wait_whole().await.unwrap();
    let id = format!("cluster {}\n", cluster.map(2).await.unwrap().cluster);
    cluster.kill9_at_once(&[0, 1]).await.unwrap();
    std::fs::remove_dir_all(cluster.data_dir(0)).unwrap();
    cluster.start_unready(0).unwrap();
    let words =
        [&id, "0 of 3 nodes ready", "Another cluster answers at the addresses of n1,", "recover meta"];
    until_said(&cluster, &["status", "--url", &cluster.url(2)], 1, &words).await;
    // Also where the second cluster is named first.
    let both = format!("{},{}", cluster.url(0), cluster.url(2));
    until_said(&cluster, &["status", "--url", &both], 1, &words).await;
}
