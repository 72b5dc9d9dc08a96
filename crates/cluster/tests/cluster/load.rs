//! Every node knows what every other has to do, and a new room goes where that is the least.

use std::collections::BTreeSet;

use roomkeeper_cluster::Node;
use roomkeeper_room::read;
use roomkeeper_types::{NodeId, ShardId};
use tokio::time::Instant;

use crate::common::*;

/// The shards that a node owns, as it says.
fn owned(node: &Node) -> BTreeSet<ShardId> {
    let me = node.identity().node;
    node.map().shards.iter().filter(|entry| entry.owner == Some(me)).map(|entry| entry.shard).collect()
}

fn picked(node: &Node, times: usize) -> BTreeSet<ShardId> {
    (0..times).filter_map(|_| node.least_loaded_shard()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn busy_node_gets_no_new_rooms_and_a_silent_one_neither() {
    let mut sites = three(6).await;
    let nodes: Vec<Node> = sites.iter().map(|site| site.node().clone()).collect();
    let all: Vec<&Node> = nodes.iter().collect();

    // Everybody hears of everybody. Idle nodes take turns.
    for node in &all {
        until(|| match node.loads().len() {
            3 => Ok(()),
            heard => Err(format!("{} heard of {heard} nodes", node.identity().node)),
        })
        .await;
    }
    assert_eq!(picked(&nodes[1], 12).len(), 6, "each shard in turn");

    // Work for the rooms of the first node only.
    let busy = owned(&nodes[0]);
    assert!(!busy.is_empty());
    let room = rooms(200).into_iter().find(|room| busy.contains(&nodes[0].shard_of(room))).unwrap();
    let keep_busy = async || {
        let text = "x".repeat(500);
        loop {
            futures::future::join_all((0..32).map(|_| publish_for_sure(&all, &room, &text))).await;
        }
    };
    let noticed = async {
        for node in &all {
            until(|| {
                let load = |id: u32| node.loads()[&NodeId(id)];
                match (load(1), load(2), load(3)) {
                    (first, second, third) if first.messages_per_s < 50 || second.messages_per_s > 0 => {
                        Err(format!("{first:?} {second:?} {third:?}"))
                    }
                    (first, ..) if first.bytes_per_s < 100 * first.messages_per_s => {
                        Err(format!("{first:?}"))
                    }
                    _ => Ok(()),
                }
            })
            .await;
            let chosen = picked(node, 12);
            assert!(chosen.is_disjoint(&busy) && chosen.len() >= 2, "{chosen:?} and {busy:?} are busy");
        }
    };
    tokio::select! {
        () = noticed => {}
        never = keep_busy() => never,
    }
    assert_eq!(nodes[1].map().nodes[0].load.map(|load| load.messages_per_s > 0), Some(true));

    // One of the idle nodes stops: what is left of the cluster does not wait for its figures.
    sites[2].stop().await;
    let rest = [sites[0].node(), sites[1].node()];
    until_owned(&rest).await;
    let avoided = async {
        for node in rest {
            until(|| {
                let chosen = picked(node, 12);
                let owned = owned(&nodes[1]);
                if chosen.is_subset(&owned) && !chosen.is_empty() {
                    Ok(())
                } else {
                    Err(format!("chosen {chosen:?} of {owned:?}"))
                }
            })
            .await;
        }
    };
    // The first node's load would otherwise fade during a slow failover.
    tokio::select! {
        () = avoided => {}
        never = keep_busy() => never,
    }
    stop_all(sites).await;
}

/// By the word of any node a name is put on a shard once, and everybody is told the same from then on.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn name_that_is_placed_stays_where_it_was_put() {
    let mut sites = three(6).await;
    let nodes: Vec<Node> = sites.iter().map(|site| site.node().clone()).collect();
    let all: Vec<&Node> = nodes.iter().collect();

    let rooms = rooms(12);
    let deadline = || Instant::now() + PATIENCE;
    let mut placed = Vec::new();
    for (turn, room) in rooms.iter().enumerate() {
        assert_eq!(all[turn % 3].locate(room, deadline()).await.unwrap(), all[0].shard_of(room));
        placed.push(all[turn % 3].place(room, deadline()).await.unwrap());
    }
    let moved = rooms.iter().zip(&placed).filter(|(room, to)| all[0].shard_of(room) != **to).count();
    assert!(moved > 3, "{placed:?}");
    assert!(placed.iter().collect::<BTreeSet<_>>().len() > 3, "{placed:?}");

    // A room that is there is not put anywhere else.
    let settled: roomkeeper_types::RoomName = "settled".parse().unwrap();
    publish_for_sure(&all, &settled, "x").await;
    assert_eq!(all[1].place(&settled, deadline()).await.unwrap(), all[0].shard_of(&settled));

    // Also with the next owner of the hash shard, and by the copies of the others.
    sites[0].stop().await;
    let rest = [sites[1].node(), sites[2].node()];
    for (room, to) in rooms.iter().zip(&placed) {
        for node in rest {
            assert_eq!(node.locate(room, deadline()).await.unwrap(), *to, "{room}");
            if node.shard_of(room) != *to {
                assert_eq!(node.place(room, deadline()).await.unwrap(), *to, "{room}");
            }
            until(|| {
                let copy = node.local(node.shard_of(room)).ok_or("no copy")?;
                let known = read::forward(&copy.store.view(), room).unwrap();
                let expected = Some(*to).filter(|to| *to != node.shard_of(room));
                if known == expected { Ok(()) } else { Err(format!("{room}: {known:?}")) }
            })
            .await;
        }
    }
    stop_all(sites).await;
}

/// Forwards outlive their rooms, so a shard makes only so many.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shard_that_forwards_as_many_names_as_it_may_keeps_further_rooms() {
    let mut site = Site::new().await;
    site.tune = |tuning| tuning.forwards_max = 3;
    site.start(bootstrap(2, 1)).await;
    let node = site.node();
    until_owned(&[node]).await;
    let mut forwarded = [0; 2];
    for room in rooms(80) {
        let home = node.shard_of(&room);
        let placed = node.place(&room, Instant::now() + PATIENCE).await.unwrap();
        forwarded[home.0 as usize] += usize::from(placed != home);
    }
    assert_eq!(forwarded, [3, 3]);
    site.stop().await;
}
