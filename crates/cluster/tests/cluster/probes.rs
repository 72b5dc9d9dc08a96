//! A node stays routable while shards or meta lack a majority, but not while it is cut off or drained.

use std::time::Duration;

use roomkeeper_cluster::{Operation, Start};
use roomkeeper_types::NodeId;

use crate::common::*;

/// Starts five or more nodes, and waits until five of them vote in meta.
async fn start(size: u32) -> Vec<Site> {
    let mut sites: Vec<Site> = Vec::new();
    for _ in 0..size {
        let mut site = Site::new().await;
        site.tune = |tuning| tuning.quorum_age_max = Duration::from_millis(1_500);
        site.start(sites.first().map_or(bootstrap(2, size), Site::join)).await;
        sites.push(site);
    }
    for site in &sites {
        until_ready(&[site.node()]).await;
        until(|| match voters(site).len() {
            5 => Ok(()),
            count => Err(format!("meta has {count} voters")),
        })
        .await;
    }
    sites
}

fn voters(site: &Site) -> Vec<NodeId> {
    site.node().map().nodes.iter().filter(|entry| entry.votes).map(|entry| entry.node).collect()
}

async fn stop(sites: &mut Vec<Site>, is_chosen: impl Fn(NodeId) -> bool) {
    for mut site in sites.extract_if(.., |site| is_chosen(site.node().identity().node)) {
        site.stop().await;
    }
}

fn fails_with(verdict: Result<(), String>, reason: &str) -> Result<(), String> {
    match verdict {
        Err(why) if why.contains(reason) => Ok(()),
        other => Err(format!("expected `{reason}`, not {other:?}")),
    }
}

async fn until_only_routable(sites: &[Site], reason: &str) {
    for node in sites.iter().map(Site::node) {
        until(|| fails_with(node.ready(), reason).and_then(|()| node.routable())).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shard_without_owner_leaves_nodes_routable_unless_they_are_cut_off() {
    let mut sites = start(5).await;
    let shard = sites[0].node().map().shards.remove(0);
    // The owner stops last. A successor without a quorum would still pass for the owner at other nodes.
    let follower = shard.replicas.iter().find(|replica| Some(replica.node) != shard.owner).unwrap().node;
    stop(&mut sites, |node| node == follower).await;
    // The owner may have changed meanwhile, even to that follower.
    let mut owner = None;
    until(|| {
        owner = sites[0].node().map().shards[0].owner.filter(|owner| *owner != follower);
        owner.map(drop).ok_or_else(|| "no running node owns the shard".to_owned())
    })
    .await;
    stop(&mut sites, |node| Some(node) == owner).await;
    until_only_routable(&sites, "no owner").await;

    sites[0].stop().await;
    for site in &sites[1..] {
        until(|| fails_with(site.node().routable(), "meta")).await;
        assert!(site.node().is_isolated().await);
    }

    // This process is never ready.
    sites[0].start(Start::Existing).await;
    until_only_routable(&sites, "no owner").await;
    stop(&mut sites, |_| true).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn majority_of_nodes_is_routable_without_meta() {
    let mut sites = start(7).await;
    let voters = voters(&sites[0]);
    stop(&mut sites, |node| voters[..3].contains(&node)).await;
    until_only_routable(&sites, "meta").await;
    stop(&mut sites, |_| true).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn drained_node_is_ready_but_not_routable() {
    let sites = three(2).await;
    let drained = sites[2].node();
    sites[0].node().operate(Operation::Drain { node: drained.identity().node, force: true }).await.unwrap();
    until(|| fails_with(drained.routable(), "drained").and_then(|()| drained.ready())).await;
    until(|| sites[0].node().routable()).await;
    stop_all(sites).await;
}
