//! Centrifuge's protocol where it meets our features. `make test-all` runs that project's own SDKs.

use std::time::Duration;

use roomkeeper_room::RoomOptions;
use serde_json::{Value, json};

use crate::common::{Centrifuge, Log, one_node, one_node_with, two_nodes, uuid};
use crate::metrics::until;
use crate::transfer::{export, restore, restore_deleted};

fn recover(epoch: &Value, offset: u64, flag: u8) -> Value {
    json!({ "channel": "a", "recover": true, "epoch": epoch, "offset": offset, "flag": flag })
}

#[tokio::test(start_paused = true)]
async fn subscription_and_publishes_go_on_when_the_room_moves() {
    let (cluster, owner, other) = two_nodes().await;
    let mut reader = Centrifuge::connect(&other, "ann").await;
    let mut writer = Centrifuge::connect(&owner, "bob").await;
    reader.ok("subscribe", json!({ "channel": "a" })).await;
    for (n, next_owner) in [(1, &other), (2, &owner), (3, &other)] {
        cluster.set_log(cluster.shard_of("a"), Log::LosesOwner(next_owner.id()));
        writer.ok("publish", json!({ "channel": "a", "data": n })).await;
        let publication = reader.push("pub").await;
        assert_eq!((&publication["offset"], &publication["data"]), (&json!(n), &json!(n)));
    }
}

#[tokio::test(start_paused = true)]
async fn position_is_recovered_only_without_a_gap_and_never_creates_a_deleted_room() {
    let (cluster, owner, other) = two_nodes().await;
    cluster.create("a", RoomOptions { retain_messages: Some(2), ..RoomOptions::default() });
    (1..=5).for_each(|n| cluster.append(cluster.shard_of("a"), "a", json!(n)));
    let mut client = Centrifuge::connect(&other, "ann").await;
    let epoch = client.ok("history", json!({ "channel": "a" })).await["epoch"].take();
    for (epoch, offset) in
        [(&epoch, 1), (&epoch, 6), (&epoch, u64::MAX), (&json!("_"), 4), (&json!("9-9-9"), 4)]
    {
        assert_eq!(client.code("subscribe", recover(epoch, offset, 2)).await, 112, "{epoch} {offset}");
        let result = client.ok("subscribe", recover(epoch, offset, 0)).await;
        assert!(
            result["recovered"].is_null() && result["was_recovering"] == true && result["offset"] == 5,
            "{result}"
        );
    }
    assert_eq!(client.ok("subscribe", recover(&epoch, 4, 2)).await["recovered"], true);
    assert_eq!(client.push("pub").await["offset"], 5);
    owner.rest().delete("/v1/rooms/a").await;
    assert_eq!(client.push("unsubscribe").await["code"], 2000);
    assert_eq!(client.code("subscribe", recover(&epoch, 0, 0)).await, 102);
}

#[tokio::test(start_paused = true)]
async fn position_survives_a_restore_that_has_it() {
    let (cluster, node) = one_node().await;
    let mut client = Centrifuge::connect(&node, "ann").await;
    client.ok("publish", json!({ "channel": "a", "data": "kept" })).await;
    let backup = export(&node, "a").await;
    cluster.append(cluster.shard_of("a"), "a", json!("lost"));
    let epoch = client.ok("subscribe", json!({ "channel": "a" })).await["epoch"].take();
    restore(&node, "a", &backup).await;
    assert_eq!(client.push("unsubscribe").await["code"], 2500);
    assert_eq!(client.code("subscribe", recover(&epoch, 2, 2)).await, 112);
    let result = client.ok("subscribe", recover(&epoch, 1, 2)).await;
    assert!(result["recovered"] == true && result["epoch"] != epoch, "{result}");
}

#[tokio::test(start_paused = true)]
async fn position_survives_restores_that_know_nothing_of_each_other() {
    let (_cluster, node) = one_node().await;
    node.room("a").await.publish(None, json!("kept")).await;
    let backup = export(&node, "a").await;
    let mut epoch =
        Centrifuge::connect(&node, "ann").await.ok("history", json!({ "channel": "a" })).await["epoch"]
            .take();
    for _ in 0..3 {
        restore_deleted(&node, "a", &backup).await;
        let mut client = Centrifuge::connect(&node, "ann").await;
        client.ok("publish", json!({ "channel": "a", "data": "lost" })).await;
        let since = json!({ "channel": "a", "limit": 1, "since": { "epoch": epoch, "offset": 1 } });
        let history = client.ok("history", since).await;
        assert_eq!(client.code("subscribe", recover(&epoch, 2, 2)).await, 112);
        let mut result = client.ok("subscribe", recover(&epoch, 1, 2)).await;
        assert!(result["recovered"] == true && result["epoch"] == history["epoch"], "{result}");
        epoch = result["epoch"].take();
    }
}

#[tokio::test(start_paused = true)]
async fn server_side_subscription_misses_nothing_while_connect_waits_for_another() {
    let (cluster, node) = one_node().await;
    node.room("a").await.publish(None, json!(1)).await;
    let slow = ["b", "c", "d", "e"]
        .into_iter()
        .find(|room| cluster.shard_of(room) != cluster.shard_of("a"))
        .unwrap();
    cluster.set_owner(cluster.shard_of(slow), None);
    let mut client = Centrifuge::open(&node).await;
    let token = Centrifuge::token(json!({ "sub": "ann", "channels": ["a", slow] }));
    client.client.send("connect", json!({ "token": token, "subs": { "a": { "recover": true } } })).await;
    until(&node, "subscriptions", 1.0).await;
    cluster.set_owner(cluster.shard_of(slow), Some(node.id()));
    assert_eq!(client.next().await.unwrap()["connect"]["subs"]["a"]["recovered"], true);
    cluster.append(cluster.shard_of("a"), "a", json!(2));
    for n in [1, 2] {
        assert_eq!(client.push("pub").await["data"], n);
    }
}

#[tokio::test(start_paused = true)]
async fn edits_reach_only_subscribers_of_items_and_history_reads_past_them() {
    let (_cluster, node) = one_node().await;
    let mut plain = Centrifuge::connect(&node, "ann").await;
    let mut whole = Centrifuge::connect(&node, "ann").await;
    plain.ok("subscribe", json!({ "channel": "a" })).await;
    whole.ok("subscribe", json!({ "channel": "a", "data": { "items": true } })).await;
    let mut writer = node.room("a").await;
    let id = uuid();
    writer.ok("publish", json!({ "messages": [{ "id": id, "data_b64": "/w==" }] })).await;
    // More than fits a reply.
    for _ in 0..30 {
        writer
            .ok("edit", json!({ "messages": [{ "id": uuid(), "ref": id, "data": "x".repeat(60_000) }] }))
            .await;
    }
    writer.publish(None, json!("last")).await;
    assert_eq!(plain.push("pub").await["data"], json!({ "data_b64": "/w==" }));
    assert_eq!(plain.push("pub").await["offset"], 32);
    assert_eq!(whole.push("pub").await["data"]["id"], id);
    assert_eq!(whole.push("pub").await["data"]["kind"], "edit");
    for (limit, reverse, expected) in [(2, false, [1, 32]), (2, true, [32, 1]), (-1, true, [32, 1])] {
        let result = plain.ok("history", json!({ "channel": "a", "limit": limit, "reverse": reverse })).await;
        let offsets: Vec<_> =
            result["publications"].as_array().unwrap().iter().map(|it| &it["offset"]).collect();
        assert_eq!(offsets, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn commands_share_a_frame_and_nothing_follows_an_unsubscribe() {
    let (_cluster, _owner, other) = two_nodes().await;
    let mut client = Centrifuge::open(&other).await;
    let commands = ["connect", "subscribe", "unsubscribe", "publish"].into_iter().zip(1..);
    let frame: Vec<_> = commands
        .map(|(name, id)| json!({ "id": id, name: { "channel": "a", "data": 1 } }).to_string())
        .collect();
    client.client.send_text(&frame.join("\n")).await;
    for id in 1..=4 {
        assert_eq!(client.next().await.unwrap()["id"], id);
    }
    assert_eq!(client.ok("presence_stats", json!({ "channel": "a" })).await, json!({}));
}

#[tokio::test(start_paused = true)]
async fn bad_frame_closes_the_socket_and_an_unknown_command_is_answered() {
    let (_cluster, node) = one_node_with(|config| config.limits.max_frame = 100_000).await;
    let long = " ".repeat(100_001);
    for (frame, code) in
        [("{", 3501), (r#"{"id":2,"connect":{}}"#, 3501), (r#"{"send":{}}"#, 3508), (&long, 1009)]
    {
        let mut client = Centrifuge::connect(&node, "ann").await;
        client.client.send_text(frame).await;
        assert_eq!(client.next().await, Err(code));
    }
    let mut client = Centrifuge::connect(&node, "ann").await;
    assert_eq!(client.code("ping", json!({})).await, 108);
    assert_eq!(client.code("rpc", json!({ "method": "hello" })).await, 108);
    assert_eq!(client.code("subscribe", json!({ "channel": "a", "tf": { "key": "k" } })).await, 107);
    assert_eq!(client.code("publish", json!({ "channel": "a", "data": "x".repeat(70_000) })).await, 106);
    tokio::time::advance(Duration::from_secs(25)).await;
    assert_eq!(client.next().await, Ok(json!({})));
}

#[tokio::test(start_paused = true)]
async fn connect_waits_for_the_subscribes_of_its_user_only() {
    let (cluster, node) = one_node().await;
    cluster.set_owner(cluster.shard_of("a"), None);
    let mut first = Centrifuge::connect(&node, "ann").await;
    first.client.send("subscribe", json!({ "channel": "a" })).await;
    Centrifuge::connect(&node, "bob").await;
    let mut second = std::pin::pin!(Centrifuge::connect(&node, "ann"));
    assert!(tokio::time::timeout(Duration::from_millis(100), &mut second).await.is_err());
    cluster.set_owner(cluster.shard_of("a"), Some(node.id()));
    second.await.ok("publish", json!({ "channel": "a", "data": 1 })).await;
    assert!(first.next().await.unwrap()["subscribe"].is_object());
    assert_eq!(first.push("pub").await["offset"], 1);
}

#[tokio::test(start_paused = true)]
async fn removed_text_is_neither_in_history_nor_recovered() {
    let (_cluster, node) = one_node().await;
    let mut writer = node.room("a").await;
    let id = uuid();
    writer.ok("publish", json!({ "messages": [{ "id": id, "data": "removed" }] })).await;
    writer.ok("redact", json!({ "messages": [{ "id": uuid(), "ref": id }] })).await;
    writer.publish(None, json!("kept")).await;
    let mut reader = Centrifuge::connect(&node, "ann").await;
    let history = reader.ok("history", json!({ "channel": "a", "limit": -1 })).await;
    assert_eq!(history["publications"][0]["data"], "kept");
    reader.ok("subscribe", recover(&history["epoch"], 0, 0)).await;
    assert_eq!(reader.push("pub").await["data"], "kept");
}
