//! Most of the nodes are gone, or seem to be. The claim: what an operator is shown is true now and says what to do first,
//! and no command gives up a node that still runs somewhere.

use std::time::{Duration, Instant};

use chaos_tests::cluster::{Cluster, SHARDS, Setup};
use chaos_tests::net::{Link, Links};
use roomkeeper_client::NewRoom;
use roomkeeper_types::Epoch;
use tokio::time::sleep;

const LIMIT: Duration = Duration::from_secs(60);
const LOOK: Duration = Duration::from_millis(200);

/// Repeats a command until it says all of this, with that exit code.
pub(crate) async fn until_said(cluster: &Cluster, args: &[&str], expected: i32, words: &[&str]) {
    let begun = Instant::now();
    loop {
        let (code, said) = cluster.roomkeeper(args).await.unwrap();
        if code == expected && words.iter().all(|words| said.contains(words)) {
            return;
        }
        assert!(
            begun.elapsed() < LIMIT,
            "{args:?} does not say {words:?} with code {expected}, but {code}: {said}"
        );
        sleep(LOOK).await;
    }
}

async fn until_meta_has_a_leader(cluster: &Cluster, asked: usize) {
    let begun = Instant::now();
    while !cluster.map(asked).await.is_ok_and(|map| map.meta_leader.is_some()) {
        assert!(begun.elapsed() < LIMIT, "node {asked} never heard of a leader of meta");
        sleep(LOOK).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn status_of_a_cluster_without_a_majority_is_down_and_names_whom_to_start() {
    let mut cluster = Cluster::start_with(Setup::plain(3).with_production_timers()).await.unwrap();
    until_said(&cluster, &["status"], 0, &["healthy: 3 of 3 nodes ready"]).await;
    let [n1, n2] = [cluster.node_id(1).await.unwrap(), cluster.node_id(2).await.unwrap()];
    cluster.kill9_at_once(&[1, 2]).await.unwrap();
    let (first, second) = (n1.min(n2), n1.max(n2));
    let start = format!("First start {first}, {second} again");
    let ownerless = format!("{SHARDS} of {SHARDS} shards have no owner");
    let down = ["down: meta", "no majority", "0 of 3 nodes ready", &ownerless, &start];
    until_said(&cluster, &["status"], 1, &down).await;
    until_said(&cluster, &["node", "list"], 1, &["not ready", "silent", start.as_str()]).await;
    until_said(&cluster, &["status", "--json"], 1, &[r#""status": "down""#]).await;

    // It knows nothing of the cluster any more but where the others were.
    cluster.kill9(0).await.unwrap();
    cluster.start_unready(0).unwrap();
    let missing = cluster.addresses(1).peer.to_string();
    until_said(
        &cluster,
        &["status"],
        1,
        &["down: meta", "0 of 1 nodes ready", missing.as_str(), "First start"],
    )
    .await;
    until_said(
        &cluster,
        &["node", "list"],
        1,
        &["not ready", "First start the other nodes", missing.as_str()],
    )
    .await;
    cluster.start_all().await.unwrap();
    cluster.wait_whole().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn meta_is_not_recovered_while_a_lost_node_runs_or_the_others_have_a_majority() {
    let mut cluster = Cluster::start_with(Setup::plain(3).with_production_timers()).await.unwrap();
    let [n0, n1, n2] =
        [cluster.node_id(0).await, cluster.node_id(1).await, cluster.node_id(2).await].map(Result::unwrap);
    let data = format!("--data-dir={}", cluster.data_dir(0).display());
    let recover = |lost: &str| ["recover", "meta", data.as_str(), "--yes", lost].map(str::to_owned);
    let refused = async |cluster: &Cluster, lost: String, words: &str| {
        let command = recover(&lost);
        let (code, said) = cluster.roomkeeper(&command.each_ref().map(String::as_str)).await.unwrap();
        assert!(code == 1 && said.contains(words), "{lost}: {code}: {said}");
    };
    let both = format!("--lost={},{}", n1.0, n2.0);
    cluster.stop(0).await.unwrap();
    refused(&cluster, both.clone(), "is not lost: it answers at 127.0.0.1:").await;
    cluster.kill9(1).await.unwrap();
    refused(&cluster, both.clone(), &format!("{n2} is not lost")).await;
    cluster.pause(2).unwrap();
    refused(&cluster, both.clone(), "which hangs").await;
    cluster.resume(2).unwrap();
    cluster.start_unready(1).unwrap();
    cluster.wait_ready().await.unwrap();
    cluster.start_node(0).await.unwrap();
    cluster.wait_whole().await.unwrap();

    // A third node is really lost, but the one that is stopped here is not needed for a majority.
    let k = cluster.add_node().await.unwrap();
    let n3 = cluster.node_id(k).await.unwrap();
    cluster.stop(0).await.unwrap();
    cluster.kill9(k).await.unwrap();
    until_meta_has_a_leader(&cluster, 1).await;
    refused(&cluster, format!("--lost={}", n3.0), &format!("meta has a majority without {n0}")).await;

    // They are only down when the question is asked, and are back when the node starts.
    cluster.kill9_at_once(&[1, 2]).await.unwrap();
    let command = recover(&format!("{both},{}", n3.0));
    let (code, said) = cluster.roomkeeper(&command.each_ref().map(String::as_str)).await.unwrap();
    assert_eq!(code, 0, "{said}");
    // Meta opens when most of the four nodes are there.
    for back in [1, 2, k] {
        cluster.start_unready(back).unwrap();
    }
    until_meta_has_a_leader(&cluster, 1).await;
    cluster.start_all().await.unwrap();
    cluster.wait_whole().await.unwrap();
    assert_eq!(cluster.map(0).await.unwrap().nodes.len(), 4, "nobody was given up");
    assert!(std::fs::read_to_string(cluster.log(0)).unwrap().contains("meta is not recovered"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs root"]
async fn shards_are_not_recovered_while_their_voters_are_cut_off_from_meta_s_leader_only() {
    let cluster = Cluster::start_with(Setup { bridged: true, ..Setup::plain(5).with_production_timers() })
        .await
        .unwrap();
    let map = cluster.map(0).await.unwrap();
    let leader = map.meta_leader.expect("meta has a majority");
    let leader = map.nodes.iter().find(|node| node.node == leader).unwrap();
    let leader = cluster.urls().iter().position(|url| *url == leader.url).unwrap();
    let away = [(leader + 1) % 5, (leader + 2) % 5];
    let links = away.iter().flat_map(|k| [Link { from: leader, to: *k }, Link { from: *k, to: leader }]);
    let cut = cluster.net().cut(&links.collect::<Links>()).unwrap();

    let admin = format!("--admin={}", cluster.addresses(leader).admin);
    until_said(&cluster, &["recover", "shards", "--yes", admin.as_str()], 1, &["runs, though", "hears it"])
        .await;
    let epochs = cluster.epochs().await.unwrap();
    assert!(epochs.values().all(|epoch| *epoch < Epoch(1_000_000)), "shards were recovered: {epochs:?}");
    cut.heal().unwrap();
    cluster.client().room("after".parse().unwrap()).create_with(NewRoom::default()).await.unwrap();
}
