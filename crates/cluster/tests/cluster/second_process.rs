//! A copy of a data directory is started beside the original. The cluster never counts both: the copy ends before it has
//! opened a replica, and the original goes on.

use roomkeeper_cluster::{EventKind, Node, RecordTable, Start, StartError};
use roomkeeper_types::Offset;

use crate::common::*;

/// A cluster of three, and a copy of the second node's directory from before the node's last start. With `moved` the node
/// has another address since.
async fn three_and_a_copy(moved: bool) -> ([Site; 3], Site) {
    let mut sites = three(4).await;
    let copy = Site::new().await;
    sites[1].stop().await;
    copy_dir(&sites[1].data_dir(), &copy.data_dir());
    if moved {
        sites[1].move_to_another_port();
    }
    sites[1].start(Start::Existing).await;
    until_ready(&[sites[0].node(), sites[1].node(), sites[2].node()]).await;
    (sites, copy)
}

/// Why the copy does not start. A copy starts if the original does not answer within 300 ms, as on a stalled machine. Its
/// directory is then restored for another attempt.
async fn refusal_of(copy: &mut Site) -> StartError {
    let backup = tempfile::tempdir().unwrap();
    copy_dir(&copy.data_dir(), backup.path());
    for _ in 0..3 {
        if let Err(refused) = copy.try_start(Start::Existing).await {
            return refused;
        }
        copy.stop().await;
        std::fs::remove_dir_all(copy.data_dir()).unwrap();
        copy_dir(backup.path(), &copy.data_dir());
    }
    panic!("the copy starts beside the original");
}

/// The original serves as before, at its address, and nobody has taken the copy for it.
async fn assert_untouched(sites: &[Site; 3]) {
    let nodes: Vec<&Node> = sites.iter().map(Site::node).collect();
    until_ready(&nodes).await;
    for room in rooms(8) {
        assert_eq!(publish_for_sure(&nodes, &room, "x").await, Offset(1));
    }
    for node in &nodes {
        let events = node.events(0);
        assert!(events.iter().all(|recorded| recorded.event.kind != EventKind::Quarantine), "{events:?}");
        let suspicions = events.iter().filter(|recorded| recorded.event.kind == EventKind::Suspicion);
        let restarts = suspicions.filter(|recorded| recorded.event.reason.contains("was restarted"));
        assert!(restarts.count() <= 1, "{events:?}");
        let (map, address) = (node.map(), &nodes[1].identity().client_url);
        assert!(map.nodes.iter().any(|entry| entry.url == *address), "{map:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn copy_that_reaches_the_original_is_refused_at_its_start() {
    let (sites, mut copy) = three_and_a_copy(false).await;
    // Also with the original's settings, as in a copied service file.
    for advertised in [None, Some(sites[1].address.to_string())] {
        copy.advertised = advertised;
        let refused = refusal_of(&mut copy).await;
        let (node, address) = (sites[1].node().identity().node, sites[1].address);
        let found = format!("another process of {node} is running at {address}");
        assert!(matches!(refused, StartError::SecondProcess { .. }), "{refused}");
        assert!(refused.to_string().starts_with(&found), "{refused}");
    }
    assert_untouched(&sites).await;
    stop_all(sites).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn copy_that_does_not_reach_the_original_is_refused_by_the_other_nodes() {
    let (sites, mut copy) = three_and_a_copy(true).await;
    copy.start(sites[0].join()).await;
    let reason = tokio::time::timeout(PATIENCE, copy.node().failed()).await.unwrap();
    let found = format!("another process of {} is running", sites[1].node().identity().node);
    assert!(reason.contains(&found), "{reason}");
    let held = copy.node().counts().shards_held;
    assert_eq!((held, copy.node().map().nodes.len()), (0, 0), "it has opened replicas");
    let progress = copy.node().progress_of_all(RecordTable::Webhooks).await;
    assert!(
        matches!(&progress[..], [(_, Err(_))]),
        "an empty map passes for a complete answer: {progress:?}"
    );
    copy.stop().await;
    assert_untouched(&sites).await;
    stop_all(sites).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn copy_of_the_only_node_is_refused() {
    let (mut site, mut copy) = (Site::new().await, Site::new().await);
    site.start(bootstrap(2, 1)).await;
    until_ready(&[site.node()]).await;
    site.stop().await;
    copy_dir(&site.data_dir(), &copy.data_dir());
    site.start(Start::Existing).await;
    let refused = refusal_of(&mut copy).await;
    assert!(matches!(refused, StartError::SecondProcess { .. }), "{refused}");
    // Once the original is gone, its copy may take its place.
    site.stop().await;
    copy.start(Start::Existing).await;
    until_ready(&[copy.node()]).await;
    copy.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn directory_copied_before_its_node_joined_joins_once() {
    let (mut first, mut one, mut two) = (Site::new().await, Site::new().await, Site::new().await);
    first.start(bootstrap(2, 1)).await;
    // What an attempt to join leaves behind, in the image of a machine for example.
    for site in [&one, &two] {
        let dir = site.data_dir();
        std::fs::create_dir_all(&dir).unwrap();
        roomkeeper_storage::write_checked(&dir.join("join-nonce"), &[7; 16]).unwrap();
    }
    one.start(first.join()).await;
    until_ready(&[first.node(), one.node()]).await;
    let refused = two.try_start(first.join()).await.unwrap_err();
    assert!(matches!(&refused, StartError::JoinRefused(why) if why.contains("empty")), "{refused}");
    one.stop().await;
    first.stop().await;
}
