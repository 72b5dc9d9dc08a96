//! Shards leave an overloaded node, and publishes go on meanwhile.

use std::cell::Cell;
use std::time::Duration;

use futures::future::join_all;
use roomkeeper_cluster::{Node, ShardEntry, Start, SubmitError};
use roomkeeper_room::Outcome;
use roomkeeper_types::{NodeId, Offset, RoomName};

use crate::common::*;

/// Publishes until `is_done`, and returns the room's next offset. No outcome may be unknown.
async fn keep_publishing(nodes: &[&Node], room: &RoomName, is_done: &Cell<bool>) -> Offset {
    let mut next = Offset::FIRST;
    while !is_done.get() {
        if let Ok(ownership) = owner(nodes, nodes[0].shard_of(room)) {
            // Large, so that even a slow machine reports a load.
            match submit(&ownership, publish(room, message(&"x".repeat(20_000)))).await {
                Ok(Outcome::Published { offsets, .. }) => {
                    assert_eq!(offsets[0], next);
                    next = next.next();
                }
                Err(SubmitError::NotProposed) => {}
                other => panic!("publish came to {other:?}"),
            }
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    next
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn overloaded_node_hands_over_shards_and_the_moves_survive_it() {
    let mut sites = three_tuned(9, |tuning| {
        tuning.balance = true;
        tuning.balance_after = Duration::from_secs(3);
        tuning.balance_load_min = 1;
        tuning.restore_after = Duration::ZERO;
    })
    .await;
    let nodes: Vec<Node> = sites.iter().map(|site| site.node().clone()).collect();
    let all: Vec<&Node> = nodes.iter().collect();
    let busy = NodeId(1);
    let shards = nodes[0].map().shards.into_iter().filter(|entry| entry.owner == Some(busy));
    let room_of = |shard| rooms(200).into_iter().find(|room| nodes[0].shard_of(room) == shard).unwrap();
    let hot: Vec<RoomName> = shards.map(|entry| room_of(entry.shard)).collect();
    assert_eq!(hot.len(), 3);

    let is_done = Cell::new(false);
    let publishing = join_all(hot.iter().map(|room| keep_publishing(&all, room, &is_done)));
    let spreading = async {
        until(|| {
            let map = nodes[1].map();
            let owner = |room| map.shards[nodes[1].shard_of(room).0 as usize].owner;
            let mut owners: Vec<_> = hot.iter().filter_map(owner).collect();
            owners.sort();
            if owners == [1, 2, 3].map(NodeId) { Ok(()) } else { Err(format!("owned by {owners:?}")) }
        })
        .await;
        is_done.set(true);
    };
    let (ends, ()) = tokio::join!(publishing, spreading);
    for (room, next) in hot.iter().zip(ends) {
        until_equal(&all, std::slice::from_ref(room), next).await;
    }
    let moves = nodes[1].map().moves;
    assert!(moves.iter().any(|it| it.from == busy && it.reason.contains("of the mean load")), "{moves:?}");

    // The busy node founded the cluster, so it probably leads meta too.
    sites[0].stop().await;
    until_ready(&all[1..]).await;
    let map = nodes[2].map();
    assert!(map.moves.len() >= 2, "{:?}", map.moves);
    assert!(map.moves.iter().all(|it| map.shards[it.shard.0 as usize].preferred == Some(it.to)), "{map:?}");
    stop_all(sites).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_of_weight_zero_votes_and_owns_only_while_no_other_voter_can() {
    let mut sites = three_tuned(6, |tuning| tuning.restore_after = Duration::ZERO).await;
    let witness = sites[2].node().identity().node;
    sites[2].stop().await;
    sites[2].weight = 0;
    sites[2].start(Start::Existing).await;
    let observer = sites[2].node().clone();
    let until_owned_by_others = || {
        until(|| {
            let is_settled = |entry: &&ShardEntry| {
                entry.preferred != Some(witness) && entry.owner.is_some_and(|owner| owner != witness)
            };
            let shards = observer.map().shards;
            shards.iter().find(|entry| !is_settled(entry)).map_or(Ok(()), |entry| Err(format!("{entry:?}")))
        })
    };
    until_owned_by_others().await;
    assert!(observer.map().shards.iter().all(|entry| entry.replicas.len() == 3 && entry.missing_voters == 0));

    sites[0].stop().await;
    for room in rooms(12) {
        publish_for_sure(&[sites[1].node(), &observer], &room, "served").await;
    }
    until_owned_by_others().await;
    stop_all(sites).await;
}
