//! Commands that are sent without waiting for the answers before them: in whose name they are carried out, in which order,
//! and for how long they may wait.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::Instant;

use crate::common::{Way, one_node, one_node_with, two_nodes, uuid};

fn publish(room: &str, data: impl Into<Value>) -> Value {
    json!({ "room": room, "messages": [{ "id": uuid(), "data": data.into() }] })
}

fn code(reply: &Value) -> &str {
    reply["error"]["code"].as_str().unwrap_or("ok")
}

#[tokio::test(start_paused = true)]
async fn message_is_from_whom_the_socket_was_when_it_was_sent() {
    for way in Way::ALL {
        let (_cluster, owner, other) = two_nodes().await;
        let mut socket = way.open(&owner, &other, "a", "ann").await;
        for (command, fields) in [
            ("join", json!({ "room": "a" })),
            ("publish", publish("a", 1)),
            ("hello", json!({ "user": "bob" })),
            ("publish", publish("a", 2)),
        ] {
            socket.send(command, fields).await;
        }
        let mut codes = Vec::new();
        for _ in 0..4 {
            codes.push(code(&socket.reply().await).to_owned());
        }
        codes.sort();
        assert_eq!(codes, ["bad_request", "ok", "ok", "ok"], "{way:?}: the second hello is refused");
        let senders: Vec<Value> =
            socket.messages(2).await.iter_mut().map(|item| item["from"].take()).collect();
        assert_eq!(senders, ["ann", "ann"], "{way:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn member_is_who_the_socket_was_when_it_joined() {
    let (_cluster, owner, other) = two_nodes().await;
    for (node, room) in [(&owner, "a"), (&other, "b")] {
        let mut socket = node.client("/v1/ws").await;
        socket.ok("hello", json!({ "user": "ann", "device": "phone" })).await;
        socket.send("join", json!({ "room": room })).await;
        socket.send("hello", json!({ "user": "ann", "device": "laptop" })).await;
        socket.send("hello", json!({ "user": "bob" })).await;
        for _ in 0..3 {
            socket.reply().await;
        }
        let members = socket.ok("presence", json!({ "room": room })).await["members"].take();
        assert_eq!(members.as_array().map(Vec::len), Some(1), "{members}");
        assert_eq!((&members[0]["user"], &members[0]["device"]), (&json!("ann"), &json!("phone")));
    }
}

/// While a room has no owner: the first publish ends unknown, and those behind it must not be stored before it is sent
/// again.
#[tokio::test(start_paused = true)]
async fn publishes_behind_one_that_found_no_owner_do_not_overtake_it() {
    for way in [Way::Session, Way::FarSession, Way::FarProto] {
        let (cluster, owner, other) = two_nodes().await;
        let shard = cluster.shard_of("a");
        let mut socket = way.open(&owner, &other, "a", "ann").await;
        cluster.set_owner(shard, None);
        let publishes: Vec<Value> = (1..=5).map(|n| publish("a", n)).collect();
        socket.send("publish", publishes[0].clone()).await;
        // The others arrive later, and would find an owner in time.
        tokio::time::sleep(Duration::from_millis(200)).await;
        for publish in &publishes[1..4] {
            socket.send("publish", publish.clone()).await;
        }
        // Sent by somebody who cannot know yet that what is before it is unknown.
        socket.send("join", json!({ "room": "a" })).await;
        socket.send("publish", publishes[4].clone()).await;
        assert_eq!(code(&socket.reply().await), "unavailable", "{way:?}");
        cluster.set_owner(shard, Some(owner.id()));
        for _ in 0..5 {
            let reply = socket.reply().await;
            assert_eq!(code(&reply), "unavailable", "{way:?}: {reply}");
        }
        let moved = socket.push().await.unwrap();
        assert_eq!(moved["moved"]["room"], "a", "{way:?}: the client is told to join again");
        socket.ok("join", json!({ "room": "a", "from": "beginning" })).await;
        for (n, publish) in (1..).zip(publishes) {
            assert_eq!(socket.ok("publish", publish).await["offsets"], json!([n]), "{way:?}");
        }
        assert_eq!(socket.offsets(5).await, [1, 2, 3, 4, 5], "{way:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn commands_wait_for_an_owner_together_and_not_one_after_the_other() {
    let hold = Duration::from_millis(700);
    let (cluster, node) = one_node().await;
    cluster.set_owner(cluster.shard_of("a"), None);
    let mut socket = node.client("/v1/ws").await;
    let begun = Instant::now();
    for n in 0..10 {
        socket.send("publish", publish("a", n)).await;
        socket.send("history", json!({ "room": "a", "from": "beginning" })).await;
    }
    for _ in 0..20 {
        assert_eq!(code(&socket.reply().await), "unavailable");
    }
    let took = begun.elapsed();
    assert!((hold..hold * 5).contains(&took), "{took:?} for all of them");
}

#[tokio::test(start_paused = true)]
async fn time_that_a_publish_may_take_counts_from_its_arrival() {
    let (cluster, node) = one_node_with(|config| config.hold = Duration::from_secs(15)).await;
    cluster.set_owner(cluster.shard_of("a"), None);
    let mut socket = node.client("/v1/ws").await;
    let begun = Instant::now();
    let mut hasty = publish("a", 1);
    hasty["timeout_ms"] = 300.into();
    socket.send("publish", hasty).await;
    assert_eq!(code(&socket.reply().await), "timeout");
    assert!(begun.elapsed() < Duration::from_secs(10), "not after the time that an owner is waited for");
}
