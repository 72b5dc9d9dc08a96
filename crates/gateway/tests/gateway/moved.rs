//! What a socket hears when its room loses its owner, and that its publishes keep their order.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use crate::common::{Client, Log, Way, one_node, two_nodes, uuid};

fn one(data: impl Into<Value>) -> Value {
    json!({ "messages": [{ "id": uuid(), "data": data.into() }] })
}

fn code(reply: &Value) -> &str {
    reply["error"]["code"].as_str().unwrap_or("ok")
}

#[tokio::test(start_paused = true)]
async fn room_socket_is_told_the_new_owner_and_closed() {
    let (cluster, first, second) = two_nodes().await;
    let mut socket = first.room("a").await;
    socket.ok("join", json!({})).await;
    cluster.set_owner(cluster.shard_of("a"), Some(second.id()));
    let (pushes, _, ended) = socket.rest().await;
    let moved = &pushes[0]["moved"];
    assert_eq!((&moved["room"], &moved["node"], &moved["url"]), (&json!("a"), &json!(2), &json!(second.url)));
    assert!(moved["retry_after_ms"].as_u64().unwrap() < 50);
    assert_eq!((pushes.len(), ended.0), (1, Some(4300)));
}

#[tokio::test(start_paused = true)]
async fn room_socket_without_a_new_owner_is_told_so_and_closed() {
    let (cluster, node) = one_node().await;
    let mut socket = node.room("a").await;
    socket.ok("join", json!({})).await;
    cluster.set_owner(cluster.shard_of("a"), None);
    let (pushes, _, ended) = socket.rest().await;
    assert_eq!(pushes[0]["moved"]["room"], "a");
    assert!(pushes[0]["moved"].get("node").is_none());
    assert_eq!(ended.0, Some(4300));
}

/// One unknown outcome: all behind it end unknown, nothing more of the socket is proposed, and sending everything
/// again in order keeps the order.
#[tokio::test(start_paused = true)]
async fn publish_with_unknown_outcome_takes_those_behind_it_along() {
    let (cluster, node) = one_node().await;
    let shard = cluster.shard_of("a");
    let mut socket = node.room("a").await;
    let batches: Vec<_> = (1..=6).map(one).collect();
    socket.ok("publish", batches[0].clone()).await;
    cluster.set_log(shard, Log::LosesAnswers);
    for batch in &batches[1..] {
        socket.send("publish", batch.clone()).await;
    }
    let (pushes, replies, ended) = socket.rest().await;
    assert!(!replies.is_empty());
    assert!(replies.iter().all(|reply| code(reply) == "unavailable"), "{replies:?}");
    assert_eq!(pushes.last().unwrap()["moved"]["node"], 1);
    assert_eq!(ended.0, Some(4300));

    cluster.set_log(shard, Log::Works);
    let mut again = node.room("a").await;
    for (offset, batch) in (1..).zip(&batches) {
        assert_eq!(again.ok("publish", batch.clone()).await["offsets"], json!([offset]));
    }
}

#[tokio::test(start_paused = true)]
async fn publish_without_an_outcome_in_time_is_a_timeout_and_takes_the_others_along() {
    let (cluster, node) = one_node().await;
    let shard = cluster.shard_of("a");
    let mut socket = node.room("a").await;
    socket.ok("join", json!({})).await;
    cluster.set_log(shard, Log::Stalls);
    let mut patient = one(1);
    patient["timeout_ms"] = json!(60_000);
    let mut hasty = one(2);
    hasty["timeout_ms"] = json!(30);
    socket.send("publish", patient).await;
    socket.send("publish", hasty).await;
    let (pushes, mut replies, ended) = socket.rest().await;
    replies.sort_by_key(|reply| reply["id"].as_u64());
    assert_eq!(replies.iter().map(code).collect::<Vec<_>>(), ["unavailable", "timeout"]);
    assert_eq!((pushes[0]["moved"]["room"].as_str(), ended.0), (Some("a"), Some(4300)));
}

async fn until_moved(socket: &mut Client, room: &str) {
    let push = socket.push().await.unwrap();
    assert_eq!(push["moved"]["room"], room, "{push}");
}

#[tokio::test(start_paused = true)]
async fn multiplexed_socket_takes_no_publish_behind_an_unknown_one_until_it_joins() {
    let (cluster, node) = one_node().await;
    let shard = cluster.shard_of("a");
    let mut socket = node.client("/v1/ws").await;
    let publish = |batch: &Value| {
        let mut batch = batch.clone();
        batch["room"] = "a".into();
        batch
    };
    let batches: Vec<_> = (1..=3).map(one).collect();
    cluster.set_log(shard, Log::LosesAnswers);
    let first = socket.call("publish", publish(&batches[0])).await.unwrap_err();
    assert_eq!(first["code"], "unavailable");
    until_moved(&mut socket, "a").await;
    cluster.set_log(shard, Log::Works);
    assert_eq!(socket.code("publish", publish(&batches[1])).await, "unavailable");
    // Other rooms and other commands go on.
    assert_eq!(socket.publish(Some("b"), json!(1)).await, 1);
    assert_eq!(socket.ok("history", json!({ "room": "a", "from": "beginning" })).await["next"], 2);
    assert_eq!(socket.code("publish", publish(&batches[1])).await, "unavailable");
    socket.ok("join", json!({ "room": "a", "from": { "offset": 2 } })).await;
    for (offset, batch) in (1..).zip(&batches) {
        assert_eq!(socket.ok("publish", publish(batch)).await["offsets"], json!([offset]));
    }
    assert_eq!(socket.offsets(2).await, [2, 3]);
}

/// For clients that only publish, and may have no right to join.
#[tokio::test(start_paused = true)]
async fn multiplexed_socket_takes_publishes_again_after_a_leave() {
    for way in [Way::Session, Way::FarSession] {
        let (cluster, owner, other) = two_nodes().await;
        let shard = cluster.shard_of("a");
        let mut socket = way.open(&owner, &other, "a", "ann").await;
        let publish = json!({ "room": "a", "messages": [{ "id": uuid(), "data": 1 }] });
        let mut hasty = publish.clone();
        hasty["timeout_ms"] = 200.into();
        cluster.set_log(shard, Log::Stalls);
        assert_eq!(socket.code("publish", hasty).await, "timeout", "{way:?}");
        until_moved(&mut socket, "a").await;
        let timed_out = async {
            while owner.scrape().value("commands_total{command=\"publish\",code=\"timeout\"}") == 0.0 {
                sleep(Duration::from_millis(10)).await;
            }
        };
        timeout(Duration::from_secs(20), timed_out).await.expect("the owner times out too");
        cluster.set_log(shard, Log::Works);
        // The owner times out later than a relaying node, and may then refuse one more publish.
        for is_last in [false, true] {
            socket.ok("leave", json!({ "room": "a" })).await;
            match socket.call("publish", publish.clone()).await {
                Ok(ok) => assert_eq!(ok["offsets"], json!([1]), "{way:?}"),
                Err(error) => assert!(!is_last && error["code"] == "unavailable", "{way:?}: {error}"),
            }
        }
    }
}

/// Its client may have sent the leave and the next publish before it knew.
#[tokio::test(start_paused = true)]
async fn leave_that_ends_a_subscription_lets_no_publish_overtake() {
    let (cluster, node) = one_node().await;
    let mut socket = node.client("/v1/ws").await;
    let publish = || json!({ "room": "a", "messages": [{ "id": uuid(), "data": 1 }] });
    socket.ok("join", json!({ "room": "a" })).await;
    cluster.set_log(cluster.shard_of("a"), Log::LosesAnswers);
    assert_eq!(socket.code("publish", publish()).await, "unavailable");
    cluster.set_log(cluster.shard_of("a"), Log::Works);
    socket.ok("leave", json!({ "room": "a" })).await;
    assert_eq!(socket.code("publish", publish()).await, "unavailable");
    socket.ok("leave", json!({ "room": "a" })).await;
    socket.ok("publish", publish()).await;
}

#[tokio::test(start_paused = true)]
async fn multiplexed_socket_waits_for_a_room_without_an_owner_and_others_go_on() {
    let (cluster, node) = one_node().await;
    let shard = cluster.shard_of("a");
    let other = ["b", "c", "d", "e"].into_iter().find(|room| cluster.shard_of(room) != shard).unwrap();
    cluster.set_owner(shard, None);
    let mut socket = node.client("/v1/ws").await;
    let held = socket.send("join", json!({ "room": "a" })).await;
    let quick = socket.send("join", json!({ "room": other })).await;
    assert_eq!(socket.reply().await["id"], quick);
    cluster.set_owner(shard, Some(node.id()));
    let reply = socket.reply().await;
    assert_eq!((&reply["id"], code(&reply)), (&json!(held), "ok"));
    cluster.set_owner(shard, None);
    until_moved(&mut socket, "a").await;
    assert_eq!(socket.code("join", json!({ "room": "a" })).await, "unavailable");
}
