//! A node that relays a room is suspended while the room moves.
//!
//! The claim: **it does not deliver the stale frames that wait in its sockets.** A room socket hears that its room has moved, and
//! nothing of the old epoch after the node has woken. A multiplexed socket gets the message from the next owner.

use std::time::{Duration, Instant};

use chaos_tests::cluster::{Cluster, Setup};
use chaos_tests::probe::{Http, Socket, socket_url};
use roomkeeper_types::{MessageId, RoomName};
use serde_json::json;
use tokio::time::sleep;

/// Longer than what an owner said last is good for.
const STALE: Duration = Duration::from_secs(3);
/// How long anything may take to go on after the last fault.
const LIMIT: Duration = Duration::from_secs(60);

/// Publishes one message until it is acked, to whichever node answers; its offset.
async fn publish(nodes: &[Http], room: &str) -> u64 {
    let message = json!({ "messages": [{ "id": MessageId::generate().to_string(), "data": room }] });
    let (path, begun) = (format!("/v1/rooms/{room}/messages?route=proxy"), Instant::now());
    for node in nodes.iter().cycle() {
        match node.post(&path, &message).await {
            Ok(answer) if answer.status == 200 => return answer.body["offsets"][0].as_u64().unwrap(),
            other => assert!(begun.elapsed() < LIMIT, "{other:?}"),
        }
        sleep(Duration::from_millis(20)).await;
    }
    unreachable!("a cycle has no end")
}

fn https(cluster: &Cluster) -> Vec<Http> {
    cluster.urls().into_iter().map(|url| Http::new(url).unwrap()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn relay_that_was_stopped_does_not_take_what_waits_for_it_for_news() {
    let mut cluster = Cluster::start_with(Setup::plain(3).with_production_timers()).await.unwrap();
    let room: RoomName = "relayed".parse().unwrap();
    let owner = cluster.owner_of(&room).await.unwrap();
    let (relay, nodes) = ((owner + 1) % 3, https(&cluster));
    let mut socket = Socket::open(&socket_url(&cluster.url(relay), "/v1/ws"), &[]).await.unwrap();
    let path = format!("/v1/rooms/{room}/ws?route=proxy");
    let mut bound = Socket::open(&socket_url(&cluster.url(relay), &path), &[]).await.unwrap();
    socket.ok("join", json!({ "room": room })).await.unwrap();
    bound.ok("join", json!({})).await.unwrap();
    assert_eq!(publish(&nodes[owner..=owner], room.as_str()).await, 1);
    assert_eq!(socket.messages(room.as_str(), 1).await.unwrap()[0]["offset"], 1);
    assert_eq!(bound.messages(room.as_str(), 1).await.unwrap()[0]["offset"], 1);

    cluster.pause(relay).unwrap();
    let paused = Instant::now();
    // Waits in the relay's sockets, with the word that the room has moved behind it: it was true when it was sent.
    assert_eq!(publish(&nodes[owner..=owner], room.as_str()).await, 2);
    cluster.terminate(owner).unwrap();
    cluster.wait_stopped(owner).await.unwrap();
    sleep(STALE.saturating_sub(paused.elapsed())).await;
    cluster.resume(relay).unwrap();

    let moved = bound.push().await.unwrap();
    assert_eq!(moved["moved"]["room"], room.as_str(), "{moved}");
    assert_eq!(publish(&nodes[relay..=relay], room.as_str()).await, 3);
    let mut offsets = Vec::new();
    while offsets.len() < 2 {
        let push = socket.push().await.unwrap();
        offsets.extend(
            push["messages"]["items"].as_array().into_iter().flatten().map(|item| item["offset"].clone()),
        );
        // The election has taken longer than a resumption waits.
        if push["moved"].is_object() {
            socket
                .ok("join", json!({ "room": room, "from": { "offset": 2 + offsets.len() } }))
                .await
                .unwrap();
        }
    }
    assert_eq!(offsets, [2, 3]);
}
