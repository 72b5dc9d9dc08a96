//! A node that reaches an owner late or not at all shows nothing outdated, tells its clients, and sends them to other nodes.

use std::sync::atomic::Ordering;
use std::time::Duration;

use roomkeeper_host::config::GatewayConfig;
use roomkeeper_protocol::SUMMARY_VIEW;
use serde_json::json;
use tokio::time::sleep;

use crate::common::{Client, Cluster, Fallback, Gate, Served, config, two_nodes, uuid};

/// An owner of the room `a` behind a gate, and a node that relays.
async fn relayed() -> (Cluster, Served, Gate, Served) {
    let (cluster, owner, relay) = two_nodes().await;
    let gate = Gate::before(&owner.url).await;
    cluster.set_url(owner.id(), gate.url.clone());
    assert_eq!(owner.rest().put("/v1/rooms/a").await.status, 201);
    (cluster, owner, gate, relay)
}

async fn subscriber(node: &Served, room: &str) -> Client {
    let mut client = node.client("/v1/ws").await;
    client.ok("join", json!({ "room": room })).await;
    client
}

async fn inbox(node: &Served) -> Client {
    let mut client = node.client("/v1/ws").await;
    client.ok("watch", json!({ "room": "a", "view": SUMMARY_VIEW })).await;
    client
}

#[tokio::test(start_paused = true)]
async fn subscription_and_line_end_while_every_answer_of_the_owner_is_late() {
    let (_cluster, _owner, gate, relay) = relayed().await;
    let clients = [subscriber(&relay, "a").await, inbox(&relay).await];
    gate.back.congest().await;
    for mut client in clients {
        assert_eq!(client.push().await.unwrap()["moved"]["room"], "a");
        assert_eq!(client.code("join", json!({ "room": "a" })).await, "unavailable");
    }
}

#[tokio::test(start_paused = true)]
async fn late_report_previews_no_redacted_text() {
    let (_cluster, owner, gate, relay) = relayed().await;
    relay.rooms.reconfigure(GatewayConfig { hold: Duration::from_secs(15), ..config() });
    let mut reader = inbox(&relay).await;
    let mut writer = owner.room("a").await;
    gate.back.congest().await;
    let id = uuid();
    writer.ok("publish", json!({ "messages": [{ "id": id, "data": "secret" }] })).await;
    sleep(Duration::from_millis(300)).await;
    writer.ok("redact", json!({ "messages": [{ "id": uuid(), "ref": id }] })).await;
    sleep(Duration::from_millis(300)).await;
    writer.publish(None, json!("later")).await;
    gate.back.set_latency(Duration::ZERO);
    assert_eq!(reader.push().await.unwrap()["view"]["value"]["last"]["data"], "later");
}

#[tokio::test(start_paused = true)]
async fn isolated_node_disconnects_only_the_clients_that_it_fails() {
    let (cluster, _owner, gate, relay) = relayed().await;
    let mut names = (0..100).map(|number| format!("room{number}"));
    let own = names.find(|room| cluster.shard_of(room) != cluster.shard_of("a")).unwrap();
    cluster.set_owner(cluster.shard_of(&own), Some(relay.id()));
    let mut served = subscriber(&relay, &own).await;
    let reader = subscriber(&relay, "a").await;
    let watcher = inbox(&relay).await;
    let mut writer = relay.client("/v1/ws").await;
    let mut fallback = Fallback::open(&relay, &relay, json!({}), false).await;
    fallback.call("join", json!({ "room": "a" })).await.unwrap();

    relay.node.is_isolated.store(true, Ordering::Relaxed);
    gate.close();
    writer.send("publish", json!({ "room": "a", "messages": [{ "id": uuid(), "data": 1 }] })).await;
    for client in [reader, watcher, writer] {
        assert_eq!(client.rest().await.2.0, Some(4301));
    }
    assert_eq!(fallback.frame().await["moved"]["room"], "a");
    let close = json!({ "code": 4301, "reason": "this node does not reach the cluster" });
    assert_eq!(fallback.events.expect("close").await.data, close);
    assert_eq!(served.publish(Some(&own), json!(1)).await, 1);
}
