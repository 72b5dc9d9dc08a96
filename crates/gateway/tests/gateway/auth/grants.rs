//! Tokens in granted rooms: an action needs both, unless the token has `manage`.

use serde_json::{Value, json};

use super::{master, nodes, open, rest, scope, token};
use crate::common::{Client, Served, uuid};
use crate::grants::{QUIET, assert_no_grant, create, grant, items_until_moved, revoke};

/// A token without `manage`.
fn member(user: &str) -> String {
    token(user, scope("*", &["publish", "subscribe", "history", "presence", "create"]))
}

/// Ann's socket, after she has created the granted room `team`.
async fn create_team(node: &Served) -> Client {
    let mut ann = open(node, "/v1/ws", &member("ann")).await;
    create(&mut ann, "team").await;
    ann
}

fn in_team(message: Value) -> Value {
    json!({ "room": "team", "messages": [message] })
}

#[tokio::test(start_paused = true)]
async fn grant_gives_nothing_that_the_token_lacks() {
    let (_cluster, owner, other) = nodes().await;
    let mut ann = create_team(&owner).await;
    let id = uuid();
    ann.ok("publish", in_team(json!({ "id": id, "data": 1 }))).await;
    let reader = token("ann", scope("team", &["history"]));
    let changes = [
        ("publish", "messages", in_team(json!({ "id": uuid(), "data": 1 }))),
        ("edit", "edit", in_team(json!({ "id": uuid(), "ref": id, "data": 2 }))),
        ("redact", "redact", in_team(json!({ "id": uuid(), "ref": id }))),
        ("grant", "grant", json!({ "room": "team", "user": "bob" })),
        ("revoke", "revoke", json!({ "room": "team", "user": "bob" })),
    ];
    for node in [&owner, &other] {
        let mut socket = open(node, "/v1/ws", &reader).await;
        for (command, route, fields) in &changes {
            let path = format!("/v1/rooms/team/{route}");
            assert_eq!(socket.code(command, fields.clone()).await, "forbidden", "{command}");
            assert_eq!(
                rest(node, Some(&reader)).post(&path, fields.clone()).await.code(),
                "forbidden",
                "{path}"
            );
            assert_eq!(rest(node, None).post(&path, fields.clone()).await.code(), "unauthorized", "{path}");
        }
        assert_eq!(rest(node, Some(&reader)).get("/v1/rooms/team/grants").await.status, 200);
        let elsewhere = token("ann", scope("lobby", &["history"]));
        assert_eq!(rest(node, Some(&elsewhere)).get("/v1/rooms/team/grants").await.code(), "forbidden");
        let list = rest(node, Some(&elsewhere)).get("/v1/rooms?granted=true").await.body;
        assert_eq!(list["rooms"], json!([]));
    }
    assert_eq!(grant(&mut ann, "bob").await, 2, "`manage` in her grant needs only `publish` in her token");
    let bob = token("bob", scope("team", &["history"]));
    assert_eq!(rest(&other, Some(&bob)).post("/v1/rooms/team/revoke", json!({})).await.body["offset"], 3);
}

#[tokio::test(start_paused = true)]
async fn token_with_manage_needs_no_grant() {
    let (_cluster, owner, other) = nodes().await;
    let mut ann = create_team(&owner).await;
    for node in [&owner, &other] {
        let id = uuid();
        ann.ok("publish", in_team(json!({ "id": id, "data": 1 }))).await;
        let mut backend = open(node, "/v1/ws", &master("backend")).await;
        backend.ok("join", json!({ "room": "team" })).await;
        backend.ok("signal", json!({ "room": "team", "data": 1 })).await;
        assert_eq!(backend.push().await.unwrap()["signal"]["from"], "backend");
        backend.ok("redact", in_team(json!({ "id": uuid(), "ref": id }))).await;
        grant(&mut backend, "backend").await;
        revoke(&mut ann, "backend").await;
        backend.publish(Some("team"), json!("still here")).await;
        assert_eq!(backend.messages(4).await[3]["data"], "still here", "its revocation ends nothing");

        let http = rest(node, Some(&master("backend")));
        for path in ["", "?replica=local", "/messages", "/grants", "/cursors/c"] {
            assert_eq!(http.get(&format!("/v1/rooms/team{path}")).await.status, 200, "{path}");
        }
        let listed = http.get("/v1/rooms?prefix=team").await.body["rooms"][0].take();
        assert_eq!((&listed["room"], &listed["actions"]), (&json!("team"), &Value::Null));
        assert_eq!(http.get("/v1/rooms?granted=true").await.body["rooms"], json!([]));
    }
}

/// A replica's hash covers messages that a grant may hide.
#[tokio::test(start_paused = true)]
async fn replicas_are_hidden_from_tokens_without_manage() {
    let (_cluster, owner, other) = nodes().await;
    create_team(&owner).await;
    for (node, user) in [(&owner, "ann"), (&owner, "eve"), (&other, "eve")] {
        for query in ["replica=local", "replica=local&node=1"] {
            let answer = rest(node, Some(&member(user))).get(&format!("/v1/rooms/team?{query}")).await;
            assert_eq!(answer.code(), "forbidden", "{user} {query}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn new_token_without_manage_ends_the_exemption() {
    let (_cluster, owner, other) = nodes().await;
    let mut ann = create_team(&owner).await;
    for node in [&owner, &other] {
        for path in ["/v1/ws", "/v1/rooms/team/ws?route=proxy"] {
            let mut bob = open(node, path, &master("bob")).await;
            bob.ok("join", json!({ "room": "team" })).await;
            bob.ok("hello", json!({ "token": member("bob") })).await;
            ann.publish(Some("team"), json!("not for bob")).await;
            ann.ok("signal", json!({ "room": "team", "data": "not for bob" })).await;
            if path == "/v1/ws" {
                assert_eq!(items_until_moved(&mut bob).await, [] as [Value; 0]);
                assert!(bob.is_quiet_for(QUIET).await);
                assert_no_grant(&bob.call("join", json!({ "room": "team" })).await.unwrap_err(), node.id());
                let publish = in_team(json!({ "id": uuid(), "data": 1 }));
                assert_no_grant(&bob.call("publish", publish).await.unwrap_err(), node.id());
            } else {
                let (pushes, _, ended) = bob.rest().await;
                assert!(pushes.iter().all(|push| push["moved"].is_object()), "{pushes:?}");
                assert!(matches!(ended.0, Some(4300 | 4501)), "{ended:?}");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn list_needs_the_same_action_in_token_and_grant() {
    let (_cluster, owner, other) = nodes().await;
    let mut ann = create_team(&owner).await;
    ann.ok("grant", json!({ "room": "team", "user": "bob", "actions": ["history"] })).await;
    let bob = rest(&other, Some(&token("bob", scope("team", &["subscribe"]))));
    for granted in [true, false] {
        assert_eq!(bob.get(&format!("/v1/rooms?page=9&granted={granted}")).await.body["rooms"], json!([]));
    }
    assert_eq!(bob.get("/v1/rooms/team").await.code(), "forbidden");
}

#[tokio::test(start_paused = true)]
async fn watch_needs_a_grant_once_its_token_has_lost_manage() {
    const NOTE: &str = "
        import { app, value } from 'roomkeeper:app';
        const note = value('note');
        export default app({ on: { write({ text }) { note.set(text); } }, views: { note: () => note.get() ?? '' } });";
    let (cluster, owner, other) = nodes().await;
    cluster.deploy("note", NOTE);
    let mut ann = open(&owner, "/v1/ws", &master("ann")).await;
    for (node, room) in [(&owner, "note:1"), (&other, "note:2")] {
        let mut bob = open(node, "/v1/ws", &master("bob")).await;
        bob.ok("watch", json!({ "room": room, "view": "note" })).await;
        bob.ok("hello", json!({ "token": member("bob") })).await;
        assert!(bob.is_quiet_for(QUIET).await);
        ann.ok("delete", json!({ "room": room })).await;
        create(&mut ann, room).await;
        ann.ok("watch", json!({ "room": room, "view": "note" })).await;
        ann.publish(Some(room), json!({ "type": "write", "text": "secret" })).await;
        while ann.push().await.unwrap()["view"]["value"] != "secret" {}
        while !bob.is_quiet_for(QUIET).await {
            assert_ne!(bob.push().await.unwrap()["view"]["value"], "secret");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn summary_needs_a_grant_as_soon_as_the_token_loses_manage() {
    let (_cluster, owner, other) = nodes().await;
    let _ann = create_team(&owner).await;
    for node in [&owner, &other] {
        let mut bob = open(node, "/v1/ws", &master("bob")).await;
        bob.ok("watch", json!({ "room": "team", "view": "~cluster:summary" })).await;
        bob.ok("hello", json!({ "token": member("bob") })).await;
        assert_no_grant(&bob.push().await.unwrap()["view"]["error"], node.id());
    }
}
