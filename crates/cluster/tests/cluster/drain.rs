//! A node that is drained gives everything away while commands keep coming, and none of them ends unknown.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use crate::common::*;
use roomkeeper_cluster::{EventKind, Node, SubmitError};
use roomkeeper_room::Outcome;
use roomkeeper_types::{MessageId, RoomName};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// Publishes to one room, one message after the other, through its current owner, until told to stop. Returns how
/// many were stored. Panics at an outcome that is unknown.
async fn publish_on(nodes: Vec<Node>, room: RoomName, stop: Arc<AtomicBool>, stored: Arc<AtomicU64>) -> u64 {
    let nodes: Vec<&Node> = nodes.iter().collect();
    let shard = nodes[0].shard_of(&room);
    let mut count = 0;
    while !stop.load(Ordering::Relaxed) {
        let Ok(ownership) = owner(&nodes, shard) else {
            tokio::task::yield_now().await;
            continue;
        };
        match submit(&ownership, publish(&room, message("x"))).await {
            Ok(Outcome::Published { .. }) => {
                count += 1;
                stored.fetch_add(1, Ordering::Relaxed);
            }
            Ok(other) => panic!("publish came to {other:?}"),
            Err(SubmitError::NotProposed | SubmitError::DiskFull) => tokio::task::yield_now().await,
            Err(SubmitError::Unknown(why)) => panic!("a planned move left a command unknown: {why}"),
            Err(error @ SubmitError::ReadOnly) => panic!("{error}"),
        }
    }
    count
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn drained_node_owns_nothing_and_no_command_ends_unknown() {
    let mut sites = three(8).await;
    let nodes: Vec<Node> = sites.iter().map(|site| site.node().clone()).collect();

    let (stop, stored) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)));
    let rooms = rooms(16);
    let publishers: Vec<_> = rooms
        .iter()
        .map(|room| tokio::spawn(publish_on(nodes.clone(), room.clone(), stop.clone(), stored.clone())))
        .collect();
    let some_more = async |more: u64| {
        let from = stored.load(Ordering::Relaxed);
        until(|| match stored.load(Ordering::Relaxed) - from {
            count if count >= more => Ok(()),
            count => Err(format!("{count} messages")),
        })
        .await;
    };
    some_more(200).await;

    // The founder leads meta and owns its share of the shards.
    let owned =
        nodes[0].map().shards.iter().filter(|entry| entry.owner == Some(nodes[0].identity().node)).count();
    let drained = nodes[0].drain(Instant::now() + PATIENCE).await;
    assert_eq!(drained.left, []);
    // A hand-over that times out is not counted, even if its target is elected a moment later.
    let failed = nodes[0].events(0).iter().filter(|event| event.event.reason.contains(", failed: ")).count();
    assert!((owned.saturating_sub(failed)..=owned).contains(&drained.handed_over), "{drained:?} of {owned}");
    assert!(owned > 0);
    let me = nodes[0].identity().node;
    until(|| match nodes[1].map().shards.iter().find(|entry| entry.owner == Some(me)) {
        Some(entry) => Err(format!("{entry:?}")),
        None => Ok(()),
    })
    .await;
    some_more(200).await;

    stop.store(true, Ordering::Relaxed);
    let mut total = 0;
    for publisher in publishers {
        total += publisher.await.unwrap();
    }
    until(|| {
        let next: u64 =
            rooms.iter().map(|room| copy_of(&nodes[1], room).map_or(0, |(next, _)| next.get())).sum();
        if next >= total {
            Ok(())
        } else {
            Err(format!("{total} were stored, the copy on another node has {next}"))
        }
    })
    .await;
    let hand_overs = nodes[0].events(0).into_iter().filter(|event| event.event.kind == EventKind::HandOver);
    assert!(hand_overs.count() >= owned);
    sites[0].stop().await;
    until(|| match nodes[1].counts() {
        counts if (counts.nodes_alive, counts.nodes_restarting) == (2, 1) => Ok(()),
        counts => Err(format!("{counts:?}")),
    })
    .await;
    stop_all(sites).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_node_does_not_wait_for_an_heir() {
    let mut site = one().await;
    let draining = site.node().drain(Instant::now() + 2 * PATIENCE);
    let drained = tokio::time::timeout(PATIENCE, draining).await.expect("it waits for its deadline");
    assert_eq!((drained.handed_over, drained.left.len()), (0, 2));
    site.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn next_owner_waits_for_a_stream_of_the_former_one_and_can_cancel_it() {
    let sites = three(3).await;
    let nodes: Vec<&Node> = sites.iter().map(|site| site.node()).collect();
    until_owned(&nodes).await;
    let held = owner(&nodes, nodes[0].shard_of(&rooms(1)[0])).unwrap();
    let former = *nodes.iter().find(|node| owner(&[**node], held.shard()).is_ok()).unwrap();
    let other = *nodes.iter().find(|node| node.identity().node != former.identity().node).unwrap();
    let (id, cancelled, cancels) =
        (MessageId::generate(), CancellationToken::new(), CancellationToken::new());
    let stream = former.open_streams().open(id, cancelled.clone());
    former.drain(Instant::now() + PATIENCE).await;
    held.lost().await;
    assert!(held.was_handed_over());

    cancels.cancel();
    {
        let mut waiting = std::pin::pin!(other.wait_for_stream(id, &cancels));
        tokio::select! {
            () = &mut waiting => panic!("it does not wait for the stream"),
            () = cancelled.cancelled() => drop(stream),
        }
        waiting.await;
    }
    former.open_streams().all_ended().await;
    stop_all(sites).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn read_that_waits_for_a_heartbeat_is_confirmed_before_the_hand_over() {
    let sites = three_tuned(3, |tuning| tuning.shard.heartbeat = Duration::from_secs(1)).await;
    let nodes: Vec<&Node> = sites.iter().map(|site| site.node()).collect();
    let held = owner(&nodes, nodes[0].shard_of(&rooms(1)[0])).unwrap();
    let former = *nodes.iter().find(|node| owner(&[**node], held.shard()).is_ok()).unwrap();
    // Reads are lazy only once the quorum has answered quickly.
    for _ in 0..10 {
        held.read().await.unwrap();
    }
    let (read, _) = tokio::join!(held.read_lazily(), former.drain(Instant::now() + PATIENCE));
    assert_eq!(read.err(), None);
    stop_all(sites).await;
}
