//! A busy node serves the clients that it has before it takes on new work.

use std::time::Duration;

use serde_json::json;
use tokio::time::{Instant, sleep};

use crate::common::{Log, one_node_with, uuid};

#[tokio::test(start_paused = true)]
async fn joins_beyond_the_queue_are_refused_with_a_delay_while_publishes_go_on() {
    let (cluster, node) = one_node_with(|config| config.max_concurrent_reads = 1).await;
    let slow = cluster.shard_of("slow");
    let names = || (0..).map(|n| format!("room{n}"));
    let served = names().find(|room| cluster.shard_of(room) != slow).unwrap();
    let mut member = node.client("/v1/ws").await;
    member.ok("join", json!({ "room": served })).await;

    // These joins wait for their rooms to be created.
    cluster.set_log(slow, Log::Stalls);
    let mut crowd = node.client("/v1/ws").await;
    for room in names().filter(|room| cluster.shard_of(room) == slow).take(18) {
        crowd.send("join", json!({ "room": room })).await;
    }
    let refusal = crowd.reply().await["error"].take();
    assert_eq!(refusal["code"], "rate_limited");
    assert!(refusal["retry_after_ms"].as_u64().unwrap() >= 500, "{refusal}");
    assert_eq!(node.rest().get(&format!("/v1/rooms/{served}/messages")).await.status, 429);
    member.publish(Some(&served), json!("hello")).await;
    assert_eq!(member.offsets(1).await, [1]);

    cluster.set_log(slow, Log::Works);
    for _ in 0..17 {
        assert!(crowd.reply().await.get("ok").is_some());
    }
}

#[tokio::test(start_paused = true)]
async fn requests_that_wait_for_an_owner_delay_no_join_of_another_shard() {
    let (cluster, node) = one_node_with(|config| {
        config.max_concurrent_reads = 1;
        config.max_concurrent_lists = 1;
    })
    .await;
    let ownerless = cluster.shard_of("ownerless");
    cluster.set_owner(ownerless, None);
    let mut waiting = Vec::new();
    for _ in 0..17 {
        let mut client = node.client("/v1/ws").await;
        client.send("join", json!({ "room": "ownerless" })).await;
        client.send("rooms", json!({})).await;
        waiting.push(client);
    }
    sleep(Duration::from_millis(10)).await;
    let mut client = node.client("/v1/ws").await;
    let asked = Instant::now();
    assert_eq!(client.code("rooms", json!({})).await, "rate_limited");
    let served = (0..).map(|n| format!("room{n}")).find(|room| cluster.shard_of(room) != ownerless);
    client.ok("join", json!({ "room": served })).await;
    assert!(asked.elapsed() < Duration::from_millis(100));
}

#[tokio::test(start_paused = true)]
async fn sockets_share_a_backlog_of_publishes_and_each_keeps_a_few_places() {
    let (cluster, node) = one_node_with(|config| config.max_pipelined_publishes = 20).await;
    let shard = cluster.shard_of("busy");
    let mut clients = [node.room("busy").await, node.room("busy").await];
    clients[0].publish(None, json!(0)).await;
    cluster.set_log(shard, Log::Stalls);
    let before = cluster.submissions(shard);
    for (client, in_flight) in clients.iter_mut().zip([8 + 20, 8 + 20 + 8]) {
        for n in 0..50 {
            client.send("publish", json!({ "messages": [{ "id": uuid(), "data": n }] })).await;
        }
        sleep(Duration::from_millis(100)).await;
        assert_eq!(cluster.submissions(shard) - before, in_flight);
    }
    cluster.set_log(shard, Log::Works);
    for client in &mut clients {
        for _ in 0..50 {
            assert!(client.reply().await.get("ok").is_some());
        }
    }
}
