//! Shards that nobody serves are told as such, and so are those that the next failure would take.

use std::time::Duration;

use futures::future::join_all;
use roomkeeper_cluster::{Node, OperateError, Operation, Start, StartError, recover_meta};
use roomkeeper_types::{Epoch, NodeId, Offset, ReplicaId, RoomName};

use crate::common::*;

const SHARDS: u32 = 4;

async fn until_without_owner(node: &Node, shards: usize) {
    until(|| match node.counts().shards_without_owner {
        found if found == shards => Ok(()),
        found => Err(format!("{found} shards are told to be without an owner, not {shards}")),
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shards_without_a_majority_have_no_owner() {
    let mut sites = three_tuned(SHARDS, |tuning| tuning.quorum_age_max = Duration::from_millis(1_500)).await;
    sites[1].stop().await;
    sites[2].stop().await;
    until_without_owner(sites[0].node(), SHARDS as usize).await;
    stop_all(sites).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dead_owner_is_none_and_the_node_that_is_left_is_not_ready() {
    let (mut a, mut b) = (Site::new().await, Site::new().await);
    a.start(bootstrap(SHARDS, 2)).await;
    b.start(a.join()).await;
    until_ready(&[a.node(), b.node()]).await;
    until_owned(&[a.node(), b.node()]).await;
    let lost = b.node().counts().shards_owned;
    assert!(lost > 0 && lost < SHARDS as usize, "{lost}");
    b.stop().await;
    until_without_owner(a.node(), lost).await;
    until(|| match a.node().ready() {
        Err(why) if why.contains("no owner") => Ok(()),
        ready => Err(format!("{ready:?}")),
    })
    .await;
    a.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removal_that_leaves_fewer_voters_is_refused_unless_that_is_accepted() {
    let mut sites = three(SHARDS).await;
    let dead = sites[2].node().identity().node;
    sites[2].stop().await;
    let refused = sites[0]
        .node()
        .operate(Operation::Remove { node: dead, force: true, fewer_copies: false })
        .await
        .unwrap_err();
    assert!(matches!(&refused, OperateError::Refused(why) if why.contains("node join")), "{refused}");
    stop_all(sites).await;
}

/// Has all shards that have lost their majority go on from their best copies; returns how many there were.
async fn recover_all(node: &Node) -> usize {
    let lost = node.lost_shards().await.unwrap();
    let best: Vec<ReplicaId> = lost.iter().map(|lost| lost.copies[0].replica).collect();
    node.operate(Operation::Recover(best.clone())).await.unwrap();
    // Again, as after an answer that was lost.
    node.operate(Operation::Recover(best)).await.unwrap();
    lost.len()
}

async fn publish_to_all(nodes: &[&Node], rooms: &[RoomName], offset: u64) {
    for room in rooms {
        assert_eq!(publish_for_sure(nodes, room, "x").await, Offset(offset), "{room}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shards_whose_only_voter_is_lost_go_on_from_the_copy_that_is_left() {
    let (mut a, mut b) = (Site::new().await, Site::new().await);
    a.start(bootstrap(SHARDS, 2)).await;
    b.start(a.join()).await;
    let rooms = rooms(16);
    let owned = {
        let both = [a.node(), b.node()];
        until_ready(&both).await;
        until_owned(&both).await;
        publish_to_all(&both, &rooms, 1).await;
        until_equal(&both, &rooms, Offset(2)).await;
        assert_eq!(both[0].lost_shards().await.unwrap(), [], "nothing is lost while all is well");
        both[1].counts().shards_owned
    };
    b.stop().await;
    until_without_owner(a.node(), owned).await;

    assert_eq!(recover_all(a.node()).await, owned);
    until_owned(&[a.node()]).await;
    publish_to_all(&[a.node()], &rooms, 2).await;

    // The former voter comes back, with all that it had: it follows.
    b.start(Start::Existing).await;
    let nodes = [a.node(), b.node()];
    until_equal(&nodes, &rooms, Offset(3)).await;
    publish_to_all(&nodes, &rooms, 3).await;
    let recovered = a.node().map().shards.iter().filter(|shard| shard.epoch > Epoch(1_000_000)).count();
    assert_eq!(recovered, owned);
    a.stop().await;
    b.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn last_node_of_three_goes_on_alone_and_the_lost_ones_stay_out() {
    let mut sites = three(SHARDS).await;
    let rooms = rooms(16);
    {
        let nodes: Vec<&Node> = sites.iter().map(Site::node).collect();
        publish_to_all(&nodes, &rooms, 1).await;
        until(|| {
            match rooms.iter().find(|room| copy_of(nodes[0], room).is_none_or(|copy| copy.0 < Offset(2))) {
                Some(room) => Err(format!("the first node misses a message of {room}")),
                None => Ok(()),
            }
        })
        .await;
    }
    let lost = [1, 2].map(|k: usize| sites[k].node().identity().node);
    for site in &mut sites {
        site.stop().await;
    }
    let dir = sites[0].dir.path().join("node");
    assert!(recover_meta(&dir, &[NodeId(1)]).is_err(), "a node is not lost to itself");
    recover_meta(&dir, &lost).unwrap();

    sites[0].start(Start::Existing).await;
    until(|| match sites[0].node().map().nodes.len() {
        1 => Ok(()),
        nodes => Err(format!("{nodes} nodes are listed")),
    })
    .await;
    assert_eq!(recover_all(sites[0].node()).await, SHARDS as usize);
    until_owned(&[sites[0].node()]).await;
    publish_to_all(&[sites[0].node()], &rooms, 2).await;

    let refused = sites[1].try_start(Start::Existing).await.expect_err("a lost node stays out");
    assert!(matches!(refused, StartError::Removed(_)), "{refused}");
    // It restarts as any other node, and grows.
    sites[0].stop().await;
    sites[0].start(Start::Existing).await;
    let mut new = Site::new().await;
    new.start(sites[0].join()).await;
    publish_to_all(&[sites[0].node(), new.node()], &rooms, 3).await;
    new.stop().await;
    stop_all(sites).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_that_was_not_lost_takes_part_in_the_recovered_meta_after_a_restart() {
    let mut sites = three(SHARDS).await;
    let mut fourth = Site::new().await;
    fourth.start(sites[0].join()).await;
    let rooms = rooms(16);
    until(|| match (fourth.node().counts().shards_held, fourth.node().map()) {
        (0, _) => Err("the fourth node holds nothing yet".to_owned()),
        (_, map) if map.shards.iter().any(|shard| shard.moving_to.is_some()) => {
            Err("shards still move".to_owned())
        }
        _ => Ok(()),
    })
    .await;
    publish_to_all(&[sites[0].node(), sites[1].node(), sites[2].node(), fourth.node()], &rooms, 1).await;
    // The two nodes that will be lost may have acked a message alone.
    for room in &rooms {
        let has_it = |site: &Site| copy_of(site.node(), room).is_some_and(|(next, _)| next == Offset(2));
        until(|| match has_it(&sites[0]) || has_it(&fourth) {
            true => Ok(()),
            false => Err(format!("no survivor has the message of {room}")),
        })
        .await;
    }
    let lost = [1, 2].map(|k: usize| sites[k].node().identity().node);
    for site in &mut sites {
        site.stop().await;
    }
    recover_meta(&sites[0].dir.path().join("node"), &lost).unwrap();
    sites[0].start(Start::Existing).await;

    let failed = tokio::time::timeout(PATIENCE, fourth.node().failed()).await.expect("it hears of it");
    assert!(failed.contains("start this node again"), "{failed}");
    fourth.stop().await;
    fourth.start(Start::Existing).await;
    until(|| match fourth.node().map().nodes.len() {
        2 => Ok(()),
        nodes => Err(format!("{nodes} nodes are listed")),
    })
    .await;
    recover_all(sites[0].node()).await;
    let nodes = [sites[0].node(), fourth.node()];
    until_owned(&nodes).await;
    publish_to_all(&nodes, &rooms, 2).await;
    fourth.stop().await;
    stop_all(sites).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restarted_cluster_has_owners_before_any_election_timer() {
    let mut sites = three_tuned(SHARDS, |tuning| {
        for timing in [&mut tuning.meta, &mut tuning.shard] {
            timing.election_min = PATIENCE - Duration::from_secs(1);
            timing.election_max = PATIENCE;
        }
    })
    .await;
    let room = &rooms(1)[0];
    assert_eq!(publish_for_sure(&sites.each_ref().map(Site::node), room, "before").await, Offset(1));
    join_all(sites.iter_mut().map(Site::stop)).await;
    join_all(sites.iter_mut().map(|site| site.start(Start::Existing))).await;
    let nodes = sites.each_ref().map(Site::node);
    until(|| nodes[0].shards().iter().try_for_each(|shard| owner(&nodes, shard).map(drop))).await;
    assert_eq!(publish_for_sure(&nodes, room, "after").await, Offset(2));
    stop_all(sites).await;
}
