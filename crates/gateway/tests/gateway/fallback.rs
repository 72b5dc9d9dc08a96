//! The whole protocol over plain HTTP. `conformance.rs` runs its commands.

use std::time::Duration;

use http::Method;
use serde_json::json;

use crate::common::{Events, Fallback, one_node, one_node_with, two_nodes, uuid};
use crate::metrics::until;

fn publish(n: u64) -> String {
    json!({ "id": n, "publish": { "room": "a", "messages": [{ "id": uuid(), "data": n }] } }).to_string()
}

#[tokio::test(start_paused = true)]
async fn frames_run_in_order_and_a_malformed_one_is_answered() {
    let (_cluster, owner, other) = two_nodes().await;
    let mut client = Fallback::open(&owner, &other, json!({}), true).await;
    client.send("").await;
    client.send(&format!("{{\n{}\r\n\n{}\n", publish(1), publish(2))).await;
    assert_eq!(client.frame().await["error"]["code"], "bad_request");
    for n in [1, 2] {
        let reply = client.frame().await;
        assert_eq!((&reply["id"], &reply["ok"]["offsets"]), (&json!(n), &json!([n])));
    }
}

#[tokio::test(start_paused = true)]
async fn repeated_or_lost_request_ends_the_connection() {
    let (_cluster, owner, other) = two_nodes().await;
    for wrong in ["send?seq=1", "send?seq=3", "poll?after=0", "poll?after=2"] {
        let mut client = Fallback::open(&owner, &other, json!({}), true).await;
        client.send("").await;
        for path in [wrong, "send?seq=2"] {
            let answer = client.rest.send(Method::POST, &format!("/v1/connection/{path}"), &publish(1)).await;
            assert_eq!(answer.code(), "gone", "{wrong}, {path}");
        }
    }
    assert_eq!(owner.rest().get("/v1/rooms/a").await.code(), "not_found");
    assert_eq!(
        other.rest().with("roomkeeper-connection", "rkc_AAAA").delete("/v1/connection").await.code(),
        "gone"
    );
}

#[tokio::test(start_paused = true)]
async fn commands_of_an_answered_request_outlast_the_connection() {
    let (_cluster, node) = one_node().await;
    let mut reader = node.room("a").await;
    reader.ok("join", json!({})).await;
    let mut client = Fallback::open(&node, &node, json!({}), false).await;
    client.send(&(1..=3_000).map(publish).collect::<Vec<_>>().join("\n")).await;
    drop(client);
    assert!(reader.offsets(3_000).await.into_iter().eq(1..=3_000));
}

#[tokio::test(start_paused = true)]
async fn poll_is_bounded_and_a_client_that_stops_asking_is_dropped() {
    let (cluster, node) = one_node().await;
    let mut client = Fallback::open(&node, &node, json!({}), true).await;
    client.call("join", json!({ "room": "a" })).await.unwrap();
    (0..40).for_each(|_| cluster.append(cluster.shard_of("a"), "a", json!("x".repeat(60_000))));
    let answer = client.rest.send(Method::POST, "/v1/connection/poll?after=2", "").await;
    assert!((60_000..1_200_000).contains(&answer.body.as_str().unwrap().len()));
    tokio::time::advance(Duration::from_secs(31)).await;
    until(&node, r#"sockets_closed_total{code="silent"}"#, 1.0).await;
    assert_eq!(client.rest.send(Method::POST, "/v1/connection/send?seq=2", "").await.code(), "gone");
}

#[tokio::test(start_paused = true)]
async fn connections_count_against_their_user_although_they_share_a_socket() {
    let (_cluster, node) = one_node_with(|config| config.max_connections_per_user = Some(2)).await;
    let rest = node.rest();
    let hello = r#"{"id":1,"hello":{"user":"ann"}}"#;
    for _ in 0..2 {
        let answer = rest.send(Method::POST, "/v1/connection?poll=true", hello).await;
        assert!(answer.body.as_str().unwrap().starts_with("event: key"));
    }
    let mut refused = Events::of(rest.begin(Method::POST, "/v1/connection?poll=true", hello).await);
    assert_eq!(refused.expect("").await.data["error"]["code"], "rate_limited");
    assert_eq!(refused.expect("close").await.data["code"], 4504);
}
