//! The command line leads an operator from a refused publish to the rooms that fill the disks.

use chaos_tests::cluster::Cluster;
use serde_json::Value;

async fn run(cluster: &Cluster, args: &[&str]) -> String {
    let (code, said) = cluster.roomkeeper(args).await.unwrap();
    assert_eq!(code, 0, "{args:?}: {said}");
    said
}

async fn largest(cluster: &Cluster) -> Vec<Value> {
    let said = run(cluster, &["room", "largest", "--limit", "3", "--json"]).await;
    said.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()["room"].take()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_cluster_says_so_and_lists_its_largest_rooms() {
    let mut cluster = Cluster::start(3).await.unwrap();
    for (room, bytes) in [("a", 10_000), ("b", 40_000), ("c", 20_000), ("~ann:notes", 30_000)] {
        run(&cluster, &["room", "publish", room, &"x".repeat(bytes), "--user", "ann"]).await;
    }
    cluster.change_settings(&[("ROOMKEEPER_DISK_RESERVE", "1000TiB")], true);
    for node in 0..3 {
        cluster.kill9(node).await.unwrap();
        cluster.start_node(node).await.unwrap();
    }

    let (code, said) = cluster.roomkeeper(&["room", "publish", "a", "more"]).await.unwrap();
    assert!(code == 2 && said.contains("error: the disk is full"), "{said}");
    let with_file = ["room", "publish", "a", "more", "--file", env!("CARGO_MANIFEST_PATH")];
    let (code, said) = cluster.roomkeeper(&with_file).await.unwrap();
    assert!(code == 2 && said.contains("error: the disk of n"), "{said}");
    let (_, said) = cluster.roomkeeper(&["status"]).await.unwrap();
    assert!(said.contains("roomkeeper room largest"), "{said}");
    assert_eq!(largest(&cluster).await, ["b", "~ann:notes", "c"]);
    run(&cluster, &["room", "delete", "b", "--yes"]).await;
    assert_eq!(largest(&cluster).await, ["~ann:notes", "c", "a"]);
}
