//! Centrifuge's protocol where it meets our features. `make test-all` runs that project's own SDKs.

use std::time::Duration;

use roomkeeper_room::RoomOptions;
use serde_json::{Value, json};

use crate::common::{Centrifuge, Log, Served, one_node, one_node_with, two_nodes, uuid};
use crate::metrics::until;
use crate::transfer::{export, restore, restore_deleted};

fn recover(epoch: &Value, offset: u64, flag: u8) -> Value {
    json!({ "channel": "a", "recover": true, "epoch": epoch, "offset": offset, "flag": flag })
}

/// A new client of the channel `a`, and its subscription's result.
async fn subscribe_at(node: &Served, position: Value, is_server_side: bool) -> (Centrifuge, Value) {
    let mut client = Centrifuge::open(node).await;
    let result = if is_server_side {
        let token = Centrifuge::token(json!({ "sub": "ann", "channels": ["a"] }));
        client.ok("connect", json!({ "token": token, "subs": { "a": position } })).await["subs"]["a"].take()
    } else {
        client.ok("connect", json!({})).await;
        client.ok("subscribe", position).await
    };
    (client, result)
}

/// One field of each publication of a result.
pub(crate) fn each(result: &Value, field: &str) -> Vec<Value> {
    result["publications"].as_array().into_iter().flatten().map(|it| it[field].clone()).collect()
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
    let result = client.ok("subscribe", recover(&epoch, 4, 2)).await;
    assert!(result["recovered"] == true && result["offset"] == 4, "{result}");
    assert_eq!(each(&result, "offset"), [5]);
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
    tokio::time::sleep(Duration::from_millis(100)).await;
    cluster.append(cluster.shard_of("a"), "a", json!(2));
    tokio::time::sleep(Duration::from_millis(100)).await;
    cluster.set_owner(cluster.shard_of(slow), Some(node.id()));
    assert_eq!(each(&client.next().await.unwrap()["connect"]["subs"]["a"], "data"), [1]);
    cluster.append(cluster.shard_of("a"), "a", json!(3));
    for n in [2, 3] {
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
        assert_eq!(each(&result, "offset"), expected);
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
    assert_eq!(client.ok("presence_stats", json!({ "channel": "a" })).await["num_clients"], 0);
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
    assert_eq!(each(&reader.ok("subscribe", recover(&history["epoch"], 0, 0)).await, "data"), ["kept"]);
}

#[tokio::test(start_paused = true)]
async fn history_and_recovery_have_the_data_of_the_latest_edit() {
    let (_cluster, owner, other) = two_nodes().await;
    let mut writer = owner.room("a").await;
    let [message, reaction] = [uuid(), uuid()];
    writer.ok("publish", json!({ "messages": [{ "id": message, "data": "old" }] })).await;
    let reacted = json!({ "id": reaction, "ref": message, "unread": false, "data": "old" });
    writer.ok("publish", json!({ "messages": [reacted] })).await;
    writer.publish(None, json!("last")).await;
    for (id, data) in [(&message, "old"), (&message, "message"), (&reaction, "reaction")] {
        writer.ok("edit", json!({ "messages": [{ "id": uuid(), "ref": id, "data": data }] })).await;
    }
    let mut reader = Centrifuge::connect(&other, "ann").await;
    for (mut request, expected) in [
        (json!({ "limit": -1 }), &["message", "reaction", "last"][..]),
        (json!({ "limit": -1, "reverse": true }), &["last", "reaction", "message"][..]),
        // These pages end before the edits.
        (json!({ "limit": 1 }), &["message"][..]),
        (json!({ "limit": 1, "since": { "offset": 1 } }), &["reaction"][..]),
    ] {
        request["channel"] = "a".into();
        assert_eq!(each(&reader.ok("history", request).await, "data"), expected);
    }
    let recovered = reader.ok("subscribe", recover(&json!(""), 0, 0)).await;
    assert_eq!(each(&recovered, "data"), ["message", "reaction", "last"]);
}

#[tokio::test(start_paused = true)]
async fn history_ends_a_page_whose_edits_take_many_reads() {
    let (_cluster, node) = one_node().await;
    let mut writer = node.room("a").await;
    let reactions: Vec<Value> =
        (0..100).map(|n| json!({ "id": uuid(), "ref": uuid(), "unread": false, "data": n })).collect();
    writer.ok("publish", json!({ "messages": reactions })).await;
    writer
        .ok("edit", json!({ "messages": [{ "id": uuid(), "ref": reactions[99]["id"], "data": "new" }] }))
        .await;
    let mut reader = Centrifuge::connect(&node, "ann").await;
    let first = reader.ok("history", json!({ "channel": "a", "limit": -1 })).await;
    assert_eq!(each(&first, "offset"), (1..=64).collect::<Vec<u64>>());
    let rest = reader.ok("history", json!({ "channel": "a", "limit": -1, "since": { "offset": 64 } })).await;
    assert_eq!(each(&rest, "offset"), (65..=100).collect::<Vec<u64>>());
    assert_eq!(each(&rest, "data")[35], "new");
}

#[tokio::test(start_paused = true)]
async fn backlog_beyond_the_bound_of_a_reply_follows_it_in_order() {
    let (cluster, owner, other) = two_nodes().await;
    (0..100).for_each(|_| cluster.append(cluster.shard_of("a"), "a", json!("x".repeat(10_000))));
    for (node, is_server_side) in [(&owner, false), (&other, false), (&owner, true), (&other, true)] {
        let mut position = recover(&json!(""), 0, 0);
        position["data"] = json!({ "items": true });
        let (mut client, result) = subscribe_at(node, position, is_server_side).await;
        let mut offsets = each(&result, "offset");
        assert!((10..20).contains(&offsets.len()), "{}", offsets.len());
        while offsets.len() < 100 {
            offsets.push(client.push("pub").await["offset"].take());
        }
        assert_eq!(offsets, (1..=100).collect::<Vec<u64>>());
    }
}

#[tokio::test(start_paused = true)]
async fn backlog_beyond_the_bound_of_a_reply_has_the_data_of_the_latest_edit() {
    let (_cluster, owner, other) = two_nodes().await;
    let mut writer = owner.room("a").await;
    let mut ids = Vec::new();
    for _ in 0..8 {
        let id = uuid();
        let long = json!({ "id": uuid(), "data": "x".repeat(60_000) });
        writer.ok("publish", json!({ "messages": [{ "id": id, "data": "old" }, long] })).await;
        ids.push(id);
    }
    // Together, these exceed what one lookup returns.
    let edited = "y".repeat(50_000);
    for id in ids {
        writer.ok("edit", json!({ "messages": [{ "id": uuid(), "ref": id, "data": edited }] })).await;
    }
    writer.publish(None, json!("last")).await;
    let expected: Vec<u64> = (1..=16).chain([25]).collect();
    for (node, is_server_side) in [(&owner, false), (&other, false), (&owner, true), (&other, true)] {
        let (mut client, result) = subscribe_at(node, recover(&json!(""), 0, 0), is_server_side).await;
        assert_eq!(result["recovered"], true);
        let mut publications = result["publications"].as_array().cloned().unwrap_or_default();
        while publications.len() < expected.len() {
            publications.push(client.push("pub").await);
        }
        let offsets: Vec<u64> = publications.iter().map(|it| it["offset"].as_u64().unwrap()).collect();
        assert_eq!(offsets, expected);
        assert_eq!(publications.iter().filter(|it| it["data"] == edited.as_str()).count(), 8);
    }
}

#[tokio::test(start_paused = true)]
async fn results_of_an_empty_channel_have_all_their_fields() {
    let (_cluster, node) = one_node().await;
    let mut client = Centrifuge::connect(&node, "ann").await;
    for (method, expected) in [
        ("presence", json!({ "presence": {} })),
        ("presence_stats", json!({ "num_clients": 0, "num_users": 0 })),
        ("history", json!({ "publications": [], "epoch": "", "offset": 0 })),
    ] {
        assert_eq!(client.ok(method, json!({ "channel": "a" })).await, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn refresh_with_other_channels_makes_the_client_reconnect() {
    let (_cluster, node) = one_node().await;
    let with = |channels: Value| json!({ "token": Centrifuge::token(json!({ "sub": "ann", "channels": channels })) });
    for changed in [json!(["a", "b"]), json!([])] {
        let mut client = Centrifuge::open(&node).await;
        client.ok("connect", with(json!(["a"]))).await;
        client.ok("subscribe", json!({ "channel": "own" })).await;
        client.ok("refresh", with(json!(["a"]))).await;
        client.client.send("refresh", with(changed)).await;
        assert_eq!(client.next().await, Err(3010));
    }
}
