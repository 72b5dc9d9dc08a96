//! One command watches the summaries of many rooms, and only the differences are sent.

use std::time::Duration;

use serde_json::{Value, json};

use super::{QUIET, assert_no_grant, column, create_team, socket};
use crate::common::{Client, Log, Way, one_node, one_node_with, two_nodes};

fn summary(room: &str, tag: &Value) -> Value {
    json!({ "room": room, "view": "~cluster:summary", "args": { "known": tag } })
}

/// Publishes to a room, and returns the tag of its summary for the user who has published.
async fn fill(client: &mut Client, room: &str) -> Value {
    client.publish(Some(room), json!("first")).await;
    let watch = summary(room, &json!(""));
    let tag = client.ok("watch", watch.clone()).await["value"]["tag"].take();
    client.ok("unwatch", watch).await;
    tag
}

/// The views that were pushed before the last reply.
fn pushed(client: &mut Client) -> Vec<Value> {
    client.so_far().into_iter().map(|mut push| push["view"].take()).collect()
}

#[tokio::test(start_paused = true)]
async fn returning_client_gets_the_differences_and_then_follows_each_room() {
    Way::each(async |way| {
        let (_cluster, first, second) = two_nodes().await;
        let mut desk = socket(&first, "bob").await;
        let same = fill(&mut desk, "same").await;
        let changed = fill(&mut desk, "changed").await;
        desk.publish(Some("changed"), json!("second")).await;

        let mut phone = way.open(&first, &second, "same", "bob").await;
        let rooms = json!({ "rooms": { "same": same, "changed": changed } });
        if matches!(way, Way::Room | Way::ProxiedRoom) {
            assert_eq!(phone.code("summaries", rooms).await, "bad_request");
            return;
        }
        assert_eq!(phone.ok("summaries", rooms).await, json!({}));
        let views = pushed(&mut phone);
        assert_eq!(column(&views, "room"), json!(["changed"]));
        assert_eq!(views[0]["args"], json!({ "known": changed }));
        assert_eq!(views[0]["value"]["last"]["data"], "second");

        phone.ok("unwatch", summary("changed", &changed)).await;
        desk.publish(Some("changed"), json!("third")).await;
        desk.publish(Some("same"), json!("news")).await;
        let push = phone.push().await.unwrap();
        assert_eq!(push["view"]["room"], "same");
        assert_eq!(push["view"]["value"]["last"]["data"], "news");
        assert!(phone.is_quiet_for(QUIET).await);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn room_without_a_grant_fails_alone() {
    let (_cluster, node) = one_node().await;
    create_team(&node).await;
    let mut bob = socket(&node, "bob").await;
    let tag = fill(&mut bob, "open").await;
    let ok = bob.ok("summaries", json!({ "rooms": { "open": tag, "team": "" } })).await;
    assert_eq!(column(ok["failed"].as_array().unwrap(), "room"), json!(["team"]));
    assert_no_grant(&ok["failed"][0]["error"], "stranger");
    assert!(bob.is_quiet_for(QUIET).await);
}

#[tokio::test(start_paused = true)]
async fn each_room_counts_against_the_limit_of_the_socket() {
    let (_cluster, node) = one_node_with(|config| config.max_rooms_per_socket = 2).await;
    for room in ["a", "b", "c"] {
        socket(&node, "ann").await.publish(Some(room), json!(1)).await;
    }
    let mut bob = socket(&node, "bob").await;
    let ok = bob.ok("summaries", json!({ "rooms": { "a": "", "b": "", "c": "" } })).await;
    assert_eq!(column(ok["failed"].as_array().unwrap(), "room"), json!(["c"]));
    assert_eq!(ok["failed"][0]["error"]["code"], "rate_limited");
    assert_eq!(pushed(&mut bob).len(), 2);
}

#[tokio::test(start_paused = true)]
async fn room_without_an_owner_is_pending_and_its_outcome_is_pushed() {
    for is_back in [true, false] {
        let (cluster, node) = one_node_with(|config| config.hold = Duration::from_secs(3)).await;
        let shard = cluster.shard_of("late");
        let other = (0..100).map(|n| format!("r{n}")).find(|room| cluster.shard_of(room) != shard).unwrap();
        let mut bob = socket(&node, "bob").await;
        let mut rooms = json!({ "late": fill(&mut bob, "late").await });
        rooms[other.as_str()] = fill(&mut bob, &other).await;

        cluster.set_owner(shard, None);
        assert_eq!(bob.ok("summaries", json!({ "rooms": rooms })).await, json!({ "pending": ["late"] }));
        assert!(bob.no_push_yet());
        if is_back {
            cluster.set_owner(shard, Some(node.id()));
        }
        let view = bob.push().await.unwrap()["view"].take();
        assert_eq!(view["room"], "late");
        match is_back {
            true => assert_eq!(view["value"], json!({ "unchanged": true })),
            false => assert_eq!(view["error"]["retry"], true),
        }
    }
}

#[tokio::test(start_paused = true)]
async fn list_and_known_summaries_ask_no_quorum_and_hold_up_no_join() {
    let (cluster, first, second) = two_nodes().await;
    let mut desk = socket(&first, "bob").await;
    let mut rooms = json!({});
    for room in (0..20).map(|number| format!("r{number}")) {
        rooms[&room] = fill(&mut desk, &room).await;
    }
    for node in [&first, &second] {
        let mut phone = socket(node, "bob").await;
        cluster.take_confirmations();
        phone.ok("rooms", json!({ "granted": true, "partial": true })).await;
        let inbox = phone.send("summaries", json!({ "rooms": rooms })).await;
        let join = phone.send("join", json!({ "room": "r0" })).await;
        assert_eq!(phone.reply().await["id"], join);
        assert_eq!(phone.reply().await, json!({ "id": inbox, "ok": {} }));
        assert_eq!(cluster.take_confirmations(), 1, "only the join's");
    }
}

#[tokio::test(start_paused = true)]
async fn each_room_keeps_its_place_among_the_commands_of_its_socket() {
    let (cluster, first, second) = two_nodes().await;
    let mut ann = socket(&second, "ann").await;
    cluster.set_log(cluster.shard_of("team"), Log::Stalls);
    ann.send("create", json!({ "room": "team" })).await;
    for _ in 0..2 {
        ann.send("summaries", json!({ "rooms": { "team": "old" } })).await;
    }
    ann.send("unwatch", summary("team", &json!("old"))).await;
    tokio::time::sleep(QUIET / 2).await;
    cluster.set_log(cluster.shard_of("team"), Log::Works);
    for _ in 0..4 {
        let reply = ann.reply().await;
        assert!(reply["ok"].is_object() && reply["ok"]["failed"].is_null(), "{reply}");
    }
    ann.so_far();
    socket(&first, "bob").await.publish(Some("team"), json!("news")).await;
    assert!(ann.is_quiet_for(QUIET).await);
}
