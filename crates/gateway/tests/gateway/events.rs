//! One room as server-sent events. `auth/plain_http.rs` has the tickets.

use http::Method;
use roomkeeper_room::RoomOptions;
use serde_json::json;

use crate::common::{Events, one_node, two_nodes, uuid};
use crate::transfer::{export, restore, restore_deleted};

const PATH: &str = "/v1/rooms/a/events";

#[tokio::test(start_paused = true)]
async fn reader_follows_a_move_and_resumes_at_any_node_from_before_its_first_item() {
    let (cluster, owner, other) = two_nodes().await;
    let shard = cluster.shard_of("a");
    let mut events = Events::open(other.rest(), PATH).await;
    let start = events.expect("ready").await.id;
    for (n, next_owner) in [(1, &other), (2, &owner), (3, &other)] {
        cluster.set_owner(shard, Some(next_owner.id()));
        cluster.append(shard, "a", json!(n));
        let event = events.expect("").await;
        assert_eq!((event.id, &event.data["data"]), (start.replace(":0", &format!(":{n}")), &json!(n)));
    }
    let mut resumed =
        Events::open(owner.rest().with("last-event-id", &start), &format!("{PATH}?last=1")).await;
    assert_eq!(resumed.expect("ready").await.id, start);
    assert_eq!(resumed.expect("").await.data["offset"], 1);
}

#[tokio::test(start_paused = true)]
async fn line_breaks_in_data_stay_within_their_event() {
    let (_cluster, node) = one_node().await;
    let mut events = Events::open(node.rest(), PATH).await;
    events.expect("ready").await;
    let data = "[1,\r\r\n\n\"\\n\\nid: end\"]";
    for (route, name, body) in [
        ("messages", "", format!(r#"{{"messages":[{{"id":"{}","data":{data}}}]}}"#, uuid())),
        ("signal", "signal", format!(r#"{{"data":{data}}}"#)),
    ] {
        node.rest().send(Method::POST, &format!("/v1/rooms/a/{route}"), &body).await;
        assert_eq!(events.expect(name).await.data["data"], json!([1, "\n\nid: end"]));
    }
}

#[tokio::test(start_paused = true)]
async fn revocation_and_deletion_end_the_stream_and_no_reconnect_creates_the_room() {
    let (_cluster, owner, other) = two_nodes().await;
    let mut ann = owner.client("/v1/rooms/a/ws?user=ann").await;
    ann.ok("create", json!({ "options": { "access": "granted" } })).await;
    ann.ok("grant", json!({ "user": "bob" })).await;
    let of = |user| other.rest().with("roomkeeper-user", user);
    let mut bob = Events::open(of("bob"), PATH).await;
    bob.expect("ready").await;
    ann.ok("revoke", json!({ "user": "bob" })).await;
    ann.publish(None, json!("private")).await;
    assert_eq!(bob.expect("").await.data["kind"], "revocation");
    assert_eq!(bob.failure().await, "forbidden");

    let mut events = Events::open(of("ann"), PATH).await;
    let position = events.expect("ready").await.id;
    ann.ok("delete", json!({})).await;
    assert_eq!(events.failure().await, "not_found");
    for (id, status) in [(&*position, 404), ("end", 204), ("7", 400), ("1-1-1:18446744073709551615", 400)] {
        assert_eq!(of("ann").with("last-event-id", id).get(PATH).await.status, status, "{id}");
    }
}

#[tokio::test(start_paused = true)]
async fn reader_goes_on_where_a_restored_history_parts_from_its_own() {
    let (_cluster, owner, other) = two_nodes().await;
    let mut writer = owner.client("/v1/ws").await;
    writer.publish(Some("a"), json!("kept")).await;
    let backup = export(&owner, "a").await;
    writer.publish(Some("a"), json!("lost")).await;
    let mut events = Events::open(other.rest(), PATH).await;
    assert_eq!(events.expect("ready").await.data["from"], 3);
    restore(&owner, "a", &backup).await;
    writer.publish(Some("a"), json!("new")).await;
    assert_eq!(events.expect("ready").await.data["from"], 2);
    assert_eq!(events.expect("").await.data["data"], "new");
}

#[tokio::test(start_paused = true)]
async fn id_continues_in_a_restored_life_that_does_not_know_its_own() {
    let (cluster, node) = one_node().await;
    node.room("a").await.publish(None, json!("kept")).await;
    let backup = export(&node, "a").await;
    let mut id = Events::open(node.rest(), PATH).await.expect("ready").await.id;
    for _ in 0..3 {
        restore_deleted(&node, "a", &backup).await;
        cluster.append(cluster.shard_of("a"), "a", json!("lost"));
        let (life, offset) = id.split_once(':').unwrap();
        let query = format!("{PATH}?life={life}&from={}", offset.parse::<u64>().unwrap() + 1);
        assert_eq!(Events::open(node.rest(), &query).await.expect("ready").await.data["from"], 2);
        let mut events = Events::open(node.rest().with("last-event-id", &id), PATH).await;
        assert_eq!(events.expect("ready").await.data["from"], 2);
        id = events.expect("").await.id;
    }
    let (life, _) = id.split_once(':').unwrap();
    assert_eq!(node.rest().get(&format!("/v1/rooms/a/messages?life={life}")).await.status, 200);
    node.rest().delete("/v1/rooms/a").await;
    node.room("a").await.publish(None, json!("another room")).await;
    assert_eq!(Events::open(node.rest().with("last-event-id", &id), PATH).await.failure().await, "recreated");
}

#[tokio::test(start_paused = true)]
async fn reader_is_told_of_items_that_a_restored_room_has_trimmed() {
    let (cluster, node) = one_node().await;
    cluster.create("a", RoomOptions { retain_messages: Some(1), ..RoomOptions::default() });
    let id = Events::open(node.rest(), PATH).await.expect("ready").await.id;
    (1..=2).for_each(|n| cluster.append(cluster.shard_of("a"), "a", json!(n)));
    restore(&node, "a", &export(&node, "a").await).await;
    assert_eq!(Events::open(node.rest().with("last-event-id", &id), PATH).await.failure().await, "trimmed");
}

#[tokio::test(start_paused = true)]
async fn event_source_is_told_to_retry_while_the_room_has_no_owner() {
    let (cluster, node) = one_node().await;
    cluster.set_owner(cluster.shard_of("a"), None);
    assert_eq!(node.rest().get(PATH).await.status, 503);
    let answer = node.rest().with("accept", "text/event-stream").get(PATH).await;
    assert!(answer.status == 200 && answer.body.as_str().unwrap().starts_with("retry: "), "{answer:?}");
}
