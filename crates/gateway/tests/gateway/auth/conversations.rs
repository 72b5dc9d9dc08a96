//! What a backend may do in its users' conversations.

use serde_json::{Value, json};

use super::{master, nodes, open, rest, scope, token};
use crate::common::{Client, Served};
use crate::grants::QUIET;

/// A token of the backend without `manage`.
fn reader() -> String {
    token("backend", scope("*", &["subscribe", "history"]))
}

/// The backend's socket, after it has created these rooms for Bob and has written one message into each.
async fn create_rooms(node: &Served, rooms: &[&str]) -> Client {
    let mut backend = open(node, "/v1/ws", &master("backend")).await;
    for room in rooms {
        backend.ok("create", json!({ "room": room, "members": [{ "user": "bob" }] })).await;
        backend.publish(Some(room), json!("hello")).await;
    }
    backend
}

fn summary_of_bob(room: &str) -> Value {
    json!({ "room": room, "view": "~cluster:summary", "args": { "user": "bob" } })
}

#[tokio::test(start_paused = true)]
async fn backend_that_names_the_members_is_no_member() {
    let (_cluster, owner, _other) = nodes().await;
    let mut backend = create_rooms(&owner, &["dm:1"]).await;
    let grants = backend.ok("grants", json!({ "room": "dm:1" })).await["grants"].take();
    assert_eq!((&grants[0]["user"], grants.get(1)), (&json!("bob"), None));
}

#[tokio::test(start_paused = true)]
async fn summary_of_another_user_is_that_users_or_an_error() {
    const SUMMARY: &str = "/v1/rooms/dm:1/views/~cluster:summary";
    const OF_BOB: &str = "args=%7B%22user%22%3A%22bob%22%7D";
    let (_cluster, owner, other) = nodes().await;
    create_rooms(&owner, &["dm:1"]).await;
    for node in [&owner, &other] {
        let backend = rest(node, Some(&master("backend")));
        assert_eq!(backend.get(SUMMARY).await.body["value"]["unread"], 0);
        for query in ["user=bob", OF_BOB] {
            let path = format!("{SUMMARY}?{query}");
            assert_eq!(backend.get(&path).await.body["value"]["unread"], 1, "{query}");
            assert_eq!(rest(node, Some(&reader())).get(&path).await.code(), "forbidden", "{query}");
        }
        assert_eq!(backend.get(&format!("{SUMMARY}?user=eve")).await.code(), "forbidden");
        assert_eq!(backend.get(&format!("{SUMMARY}?user=eve&{OF_BOB}")).await.code(), "bad_request");
    }
}

#[tokio::test(start_paused = true)]
async fn summary_of_another_user_stops_when_the_token_loses_manage() {
    let (_cluster, owner, other) = nodes().await;
    let mut writer = create_rooms(&owner, &["dm:1"]).await;
    writer.publish(Some("lobby"), json!("hello")).await;
    for node in [&owner, &other] {
        for room in ["dm:1", "lobby"] {
            let mut backend = open(node, "/v1/ws", &master("backend")).await;
            backend.ok("watch", summary_of_bob(room)).await;
            backend.ok("hello", json!({ "token": reader() })).await;
            assert_eq!(backend.push().await.unwrap()["view"]["error"]["code"], "forbidden", "{room}");
            writer.publish(Some(room), json!("later")).await;
            assert!(backend.is_quiet_for(QUIET).await, "{room}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn badges_of_other_users_count_only_managed_rooms() {
    let (_cluster, owner, other) = nodes().await;
    create_rooms(&owner, &["dm:1", "team:1"]).await;
    let scopes =
        json!([{ "rooms": "*", "actions": ["subscribe"] }, { "rooms": "dm:*", "actions": ["manage"] }]);
    let counted = [
        (token("backend", scopes), 1),
        (token("bob", scope("*", &["subscribe"])), 2),
        (token("bob", json!([])), 0),
    ];
    let ask = || json!({ "users": ["bob"] });
    for node in [&owner, &other] {
        for (proof, rooms) in &counted {
            let answer = rest(node, Some(proof)).post("/v1/unread", ask()).await;
            assert_eq!(answer.body["users"]["bob"]["rooms"], *rooms, "{answer:?}");
        }
        assert_eq!(rest(node, Some(&reader())).post("/v1/unread", ask()).await.code(), "forbidden");
        assert_eq!(rest(node, None).post("/v1/unread", ask()).await.code(), "unauthorized");
    }
}
