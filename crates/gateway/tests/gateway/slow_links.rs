//! Clients on slow links, and owners that are cut off: what moves is alive, what does not is given up.

use std::time::Duration;

use futures::StreamExt;
use roomkeeper_client::{ClientConfig, Event};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::common::{Client, Cluster, Gate, Served, Way, config, one_node, uuid};

const BYTES: usize = 60_000;
/// So that a frame of that size takes three times as long as a client may be silent.
const RATE: usize = 20_000;
const PING_INTERVAL: Duration = Duration::from_millis(500);

fn publish(room: &str, bytes: usize) -> Value {
    json!({ "room": room, "messages": [{ "id": uuid(), "data": "x".repeat(bytes) }] })
}

#[tokio::test(start_paused = true)]
async fn large_frame_passes_a_slow_link_both_ways() {
    let cluster = Cluster::new(4);
    let config = roomkeeper_host::config::GatewayConfig { ping_interval: PING_INTERVAL, ..config() };
    let (owner, other) =
        (Served::start(&cluster, config.clone()).await, Served::start(&cluster, config).await);
    cluster.set_owner_of_all(owner.id());
    let ways = [
        (Way::Room, &owner, "/v1/rooms/a/ws", "a"),
        (Way::ProxiedRoom, &other, "/v1/rooms/b/ws?route=proxy", "b"),
        (Way::Session, &owner, "/v1/ws", "c"),
        (Way::FarSession, &other, "/v1/ws", "d"),
    ];
    let through = ways.map(async |(way, node, path, room)| {
        let gate = Gate::slow(&node.url, RATE).await;
        let mut socket = Client::open(&gate.url, path, &[]).await;
        socket.ok("join", json!({ "room": room })).await;
        let begun = Instant::now();
        socket.ok("publish", publish(room, BYTES)).await;
        assert_eq!(socket.messages(1).await[0]["data"].as_str().unwrap().len(), BYTES, "{way:?}");
        assert!(begun.elapsed() > PING_INTERVAL * 5, "{way:?}: the link was not slow");
    });
    futures::future::join_all(through).await;
}

#[tokio::test(start_paused = true)]
async fn client_of_the_sdk_needs_one_connection_for_a_large_message_over_a_slow_link() {
    let (_cluster, node) = one_node().await;
    let gate = Gate::slow(&node.url, RATE).await;
    let client = roomkeeper_client::Client::new(ClientConfig::new([gate.url.as_str()])).unwrap();
    let room = client.room("a".parse().unwrap());
    let mut messages = room.subscribe(roomkeeper_protocol::From::Latest).await.unwrap();
    let data = roomkeeper_protocol::Data::json_string(&"x".repeat(BYTES));
    let begun = Instant::now();
    room.publish(vec![roomkeeper_client::message(data.clone())]).await.unwrap();
    let Some(Ok(Event::Items(items))) = messages.next().await else { panic!("it comes back") };
    assert_eq!(items[0].data, data);
    assert!(begun.elapsed() > client.config().answer_timeout * 5, "the link was not slow");
    assert_eq!(client.metrics().counts().connects, 1);
}

#[tokio::test(start_paused = true)]
async fn body_that_comes_slowly_is_read_to_its_end() {
    let cluster = Cluster::new(4);
    let head_timeout = Duration::from_secs(1);
    let config = roomkeeper_host::config::GatewayConfig { head_timeout, ..config() };
    let node = Served::start(&cluster, config).await;
    cluster.set_owner_of_all(node.id());
    let gate = Gate::slow(&node.url, RATE).await;
    let begun = Instant::now();
    let rest = crate::common::Rest::new(&gate.url);
    let answer = rest.post("/v1/rooms/a/messages", publish("a", BYTES)).await;
    assert_eq!(answer.body["offsets"], json!([1]), "{answer:?}");
    assert!(begun.elapsed() > head_timeout * 2, "the link was not slow");
}

/// An owner, a node that relays to it by a way of its own, and a third one.
async fn relayed() -> (Cluster, Gate, [Served; 3]) {
    let (cluster, nodes) = crate::common::three_nodes().await;
    let gate = Gate::narrow(&nodes[0].url).await;
    cluster.set_url(nodes[0].id(), gate.url.clone());
    (cluster, gate, nodes)
}

/// More than buffers of the system take, in as many commands as a socket may have in flight.
async fn fill(socket: &mut Client) -> usize {
    for _ in 0..1_000 {
        socket.send("publish", publish("a", 3_850)).await;
    }
    1_000
}

#[tokio::test(start_paused = true)]
async fn publishes_to_an_owner_that_is_cut_off_go_to_the_next_one_though_the_way_there_is_full() {
    let (cluster, gate, [_owner, relay, third]) = relayed().await;
    let mut socket = relay.client("/v1/ws").await;
    socket.ok("join", json!({ "room": "a" })).await;
    gate.close();
    let sent = fill(&mut socket).await;
    // So that all that can be written is.
    tokio::time::sleep(Duration::from_millis(500)).await;
    cluster.set_owner(cluster.shard_of("a"), Some(third.id()));
    let begun = Instant::now();
    for n in 1..=sent {
        let reply = socket.reply().await;
        assert_eq!(reply["ok"]["offsets"], json!([n]), "{reply}");
    }
    assert!(begun.elapsed() < Duration::from_secs(9), "before any of them was overdue");
}

#[tokio::test(start_paused = true)]
async fn owner_that_is_cut_off_is_given_up_though_the_way_there_is_full() {
    let (_cluster, gate, [_owner, relay, _]) = relayed().await;
    let mut socket = relay.client("/v1/ws").await;
    socket.publish(Some("a"), json!(1)).await;
    gate.close();
    let begun = Instant::now();
    for _ in 0..fill(&mut socket).await {
        assert_eq!(socket.reply().await["error"]["code"], "unavailable");
    }
    assert!(begun.elapsed() < Duration::from_secs(9), "before any of them was overdue");
    assert_eq!(socket.push().await.unwrap()["moved"]["room"], "a");
}

#[tokio::test(start_paused = true)]
async fn room_socket_that_is_relayed_to_an_owner_that_is_cut_off_is_told_and_closed() {
    let (_cluster, gate, [_owner, relay, _]) = relayed().await;
    let mut socket = relay.client("/v1/rooms/a/ws?route=proxy").await;
    socket.publish(Some("a"), json!(1)).await;
    gate.close();
    let begun = Instant::now();
    fill(&mut socket).await;
    let (pushes, replies, ended) = socket.rest().await;
    assert!(replies.iter().all(|reply| reply["error"]["code"] == "unavailable"));
    assert_eq!((&pushes[0]["moved"]["room"], ended.0), (&json!("a"), Some(4300)));
    assert!(!replies.is_empty() && begun.elapsed() < Duration::from_secs(9), "before any was overdue");
}
