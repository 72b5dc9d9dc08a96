//! The methods of Centrifugo's HTTP API that act on sockets and histories, and the forms that carry several requests.

use std::time::Duration;

use http::Method;
use roomkeeper_host::config::GatewayConfig;
use serde_json::{Value, json};

use super::{master, nodes, nodes_with, open, rest};
use crate::centrifuge::each;
use crate::common::{API_KEY, Centrifuge, Served, config, uuid};

async fn call(node: &Served, method: &str, body: Value) -> Value {
    node.rest().with("x-api-key", API_KEY).post(&format!("/api/{method}"), body).await.body
}

async fn ok(node: &Served, method: &str, body: Value) -> Value {
    let answer = call(node, method, body).await;
    answer.get("result").cloned().unwrap_or_else(|| panic!("{answer}"))
}

/// A connection, and its id.
async fn connect(node: &Served, user: &str) -> (Centrifuge, Value) {
    let mut client = Centrifuge::open(node).await;
    let token = Centrifuge::token(json!({ "sub": user }));
    let id = client.ok("connect", json!({ "token": token })).await["client"].take();
    (client, id)
}

#[tokio::test(start_paused = true)]
async fn disconnect_closes_the_named_sockets_of_a_user_on_every_node() {
    let (_cluster, here, there) = nodes().await;
    let (mut first, first_id) = connect(&there, "ann").await;
    let (mut exempt, exempt_id) = connect(&there, "ann").await;
    let mut others = [Centrifuge::connect(&here, "ann").await, Centrifuge::connect(&there, "ann").await];
    let mut namesake = Centrifuge::connect(&there, "anna").await;
    let advice = json!({ "code": 4000, "reason": "again" });
    ok(&here, "disconnect", json!({ "user": "ann", "client": first_id, "disconnect": advice })).await;
    assert_eq!(first.next().await, Err(4000));
    ok(&here, "disconnect", json!({ "user": "ann", "whitelist": [exempt_id] })).await;
    for client in &mut others {
        assert_eq!(client.next().await, Err(3503));
    }
    for client in [&mut exempt, &mut namesake] {
        client.ok("unsubscribe", json!({ "channel": "a" })).await;
    }
    ok(&here, "disconnect", json!({ "user": "anna", "disconnect": { "code": 3000 } })).await;
    assert_eq!(namesake.next().await, Err(1001));
}

#[tokio::test(start_paused = true)]
async fn subscribe_opens_a_channel_until_unsubscribe() {
    let (_cluster, owner, other) = nodes().await;
    let mut clients = [Centrifuge::connect(&owner, "ann").await, Centrifuge::connect(&other, "ann").await];
    for _ in 0..2 {
        ok(&owner, "subscribe", json!({ "user": "ann", "channel": "a", "data": { "n": 1 } })).await;
    }
    ok(&owner, "publish", json!({ "channel": "a", "data": "within" })).await;
    for client in &mut clients {
        assert_eq!(client.push("subscribe").await["data"], json!({ "n": 1 }));
        assert_eq!(client.push("pub").await["data"], "within");
    }
    ok(&other, "unsubscribe", json!({ "user": "ann", "channel": "a" })).await;
    ok(&owner, "publish", json!({ "channel": "a", "data": "after" })).await;
    for client in &mut clients {
        assert_eq!(client.push("unsubscribe").await["code"], 2000);
        assert_eq!(client.code("subscribe", json!({ "channel": "a" })).await, 103);
    }
    ok(&owner, "subscribe", json!({ "user": "ann", "channel": "a", "recover_since": { "offset": 1 } })).await;
    ok(&owner, "subscribe", json!({ "user": "nobody", "channel": "a" })).await;
    for client in &mut clients {
        assert_eq!(client.push("subscribe").await["offset"], 1);
        assert_eq!(client.push("pub").await["data"], "after");
    }
}

#[tokio::test(start_paused = true)]
async fn subscribe_recovers_the_latest_text_and_outlasts_the_clients_own_subscribe() {
    let (_cluster, owner, other) = nodes().await;
    let mut writer = open(&owner, "/v1/rooms/a/ws", &master("bob")).await;
    let id = uuid();
    writer.ok("publish", json!({ "messages": [{ "id": id, "data": "old" }] })).await;
    writer.ok("edit", json!({ "messages": [{ "id": uuid(), "ref": id, "data": "new" }] })).await;
    let mut ann = Centrifuge::connect(&other, "ann").await;
    ok(&owner, "subscribe", json!({ "user": "ann", "channel": "a", "recover_since": { "offset": 0 } })).await;
    ann.push("subscribe").await;
    assert_eq!(ann.push("pub").await["data"], "new");
    assert_eq!(ann.code("history", json!({ "channel": "a" })).await, 103);
    assert_eq!(ann.code("subscribe", json!({ "channel": "a" })).await, 105);
    writer.publish(None, json!("next")).await;
    assert_eq!(ann.push("pub").await["data"], "next");
}

#[tokio::test(start_paused = true)]
async fn grant_without_history_recovers_the_latest_text() {
    let (_cluster, owner, other) = nodes().await;
    let mut writer = open(&owner, "/v1/rooms/a/ws", &master("bob")).await;
    writer.ok("create", json!({ "options": { "access": "granted" } })).await;
    let id = uuid();
    writer.ok("publish", json!({ "messages": [{ "id": id, "data": "old" }] })).await;
    writer.ok("edit", json!({ "messages": [{ "id": uuid(), "ref": id, "data": "new" }] })).await;
    // This grant comes just before Ann's in the list, and would allow her nothing.
    writer.ok("grant", json!({ "user": "ana", "actions": ["publish"] })).await;
    for (node, user) in [(&owner, "ann"), (&other, "z")] {
        writer.ok("grant", json!({ "user": user, "actions": ["subscribe"] })).await;
        let mut client = Centrifuge::connect(node, user).await;
        let request = json!({ "user": user, "channel": "a", "recover_since": { "offset": 0 } });
        ok(&owner, "subscribe", request).await;
        client.push("subscribe").await;
        assert_eq!(client.push("pub").await["data"], "new", "{user}");
        assert_eq!(client.code("history", json!({ "channel": "a" })).await, 103, "{user}");
    }
}

#[tokio::test(start_paused = true)]
async fn unsubscribe_without_a_channel_ends_the_clients_own_subscriptions_too() {
    let (_cluster, owner, other) = nodes().await;
    let mut ann = Centrifuge::connect(&other, "ann").await;
    for channel in ["a#ann", "b#ann"] {
        ann.ok("subscribe", json!({ "channel": channel })).await;
    }
    ok(&owner, "unsubscribe", json!({ "user": "ann" })).await;
    for _ in 0..2 {
        assert_eq!(ann.push("unsubscribe").await["code"], 2000);
    }
}

#[tokio::test(start_paused = true)]
async fn subscribe_replaces_no_grant_and_opens_no_other_users_channel() {
    let (_cluster, owner, other) = nodes().await;
    let mut manager = open(&owner, "/v1/rooms/a/ws", &master("bob")).await;
    manager.ok("create", json!({ "options": { "access": "granted" } })).await;
    let mut ann = Centrifuge::connect(&other, "ann").await;
    for channel in ["a", "#bob"] {
        let answer = call(&owner, "subscribe", json!({ "user": "ann", "channel": channel })).await;
        assert_eq!(answer["error"]["code"], 103, "{answer}");
    }
    ann.ok("unsubscribe", json!({ "channel": "a" })).await;
}

#[tokio::test(start_paused = true)]
async fn history_remove_trims_every_message_and_keeps_the_position_and_the_subscribers() {
    let (_cluster, owner, other) = nodes().await;
    let mut writer = open(&owner, "/v1/rooms/a/ws", &master("bob")).await;
    // More than one command trims.
    for _ in 0..11 {
        let messages: Vec<_> = (0..100).map(|n| json!({ "id": uuid(), "data": n })).collect();
        writer.ok("publish", json!({ "messages": messages })).await;
    }
    let mut ann = Centrifuge::open(&other).await;
    ann.ok("connect", json!({ "token": master("ann") })).await;
    let epoch = ann.ok("subscribe", json!({ "channel": "a" })).await["epoch"].take();
    for (node, last) in [(&other, 1_100), (&owner, 1_101)] {
        assert_eq!(ok(node, "history_remove", json!({ "channel": "a" })).await, json!({}));
        let history = ok(node, "history", json!({ "channel": "a", "limit": -1 })).await;
        assert_eq!(history, json!({ "publications": [], "epoch": epoch, "offset": last }));
        writer.publish(None, json!("new")).await;
        assert_eq!(ann.push("pub").await["offset"], last + 1);
    }
    let position = json!({ "channel": "a", "recover": true, "epoch": epoch, "offset": 1_100 });
    assert!(ann.ok("subscribe", position).await["recovered"].is_null());
    ok(&other, "history_remove", json!({ "channel": "unused" })).await;
    assert_eq!(rest(&owner, Some(&master("bob"))).get("/v1/rooms/unused").await.status, 404);
}

#[tokio::test(start_paused = true)]
async fn batch_runs_in_order_and_bounds_its_long_results() {
    let (_cluster, _owner, other) = nodes().await;
    let publish = json!({ "publish": { "channel": "a", "data": "x".repeat(60_000) } });
    let history = json!({ "history": { "channel": "a", "limit": -1 } });
    let commands = [vec![publish; 15], vec![history; 5]].concat();
    let replies = call(&other, "batch", json!({ "commands": commands })).await["replies"].take();
    assert_eq!(replies[14]["publish"]["offset"], 15);
    assert_eq!(each(&replies[18]["history"], "offset").len(), 15);
    assert_eq!(replies[19]["error"]["code"], 106);
}

#[tokio::test(start_paused = true)]
async fn older_form_needs_the_key_and_new_channels_get_the_retention_of_their_prefix() {
    let retention = serde_json::from_value(json!([{ "rooms": "short:*", "retain_messages": 1 }])).unwrap();
    let (_cluster, _owner, other) =
        nodes_with(GatewayConfig { retention, ..config() }, Duration::from_secs(5)).await;
    let api = other.rest().with("authorization", format!("apikey {API_KEY}"));
    for n in [1, 2] {
        let body = json!({ "method": "broadcast", "params": { "channels": ["short:a", "a"], "data": n } });
        assert_eq!(other.rest().post("/api", body.clone()).await.status, 401);
        assert_eq!(api.post("/api", body).await.body["result"]["responses"][0]["result"]["offset"], n);
    }
    assert_eq!(api.send(Method::POST, "/api", "{").await.status, 400);
    for (channel, kept) in [("short:a", &[2][..]), ("a", &[1, 2][..])] {
        let history = ok(&other, "history", json!({ "channel": channel, "limit": -1 })).await;
        assert_eq!(each(&history, "data"), kept);
    }
}
