//! The audit log has each use of a role or an exemption on content, on every transport, and nothing of members.

use serde_json::{Value, json};

use super::audit::records;
use super::{EVERYTHING, backend, master, nodes, now, open, rest, scope, sign, token};
use crate::common::{API_KEY, Served, uuid};

const ROOM: &str = "/v1/rooms/board";

/// Creates the private room `board`, in which bob has written a message. Returns its id.
async fn board(node: &Served) -> Value {
    let mut server = open(node, "/v1/ws", &backend("server")).await;
    server.ok("create", json!({ "room": "board", "members": [{ "user": "bob" }] })).await;
    say(node, &member("bob"), ROOM).await
}

fn member(user: &str) -> String {
    token(user, scope("*", &["publish", "subscribe", "history"]))
}

async fn say(node: &Served, token: &str, room: &str) -> Value {
    let id = json!(uuid());
    post(node, token, &format!("{room}/messages"), json!({ "messages": [{ "id": id, "data": "salaries" }] }))
        .await;
    id
}

async fn get(node: &Served, token: &str, path: &str) {
    let answer = rest(node, Some(token)).get(path).await;
    assert_eq!(answer.status, 200, "{path}: {answer:?}");
}

async fn post(node: &Served, token: &str, path: &str, body: Value) {
    let answer = rest(node, Some(token)).post(path, body).await;
    assert_eq!(answer.status, 200, "{path}: {answer:?}");
}

fn redaction(target: &Value) -> Value {
    json!({ "room": "board", "messages": [{ "id": uuid(), "ref": target }] })
}

async fn accesses(node: &Served) -> Value {
    records(&node.url, "access", &["user", "kind", "rooms"]).await
}

#[tokio::test(start_paused = true)]
async fn each_way_to_content_is_recorded_once_at_the_owner_and_through_another_node() {
    let (_cluster, owner, other) = nodes().await;
    let message = board(&owner).await;
    let mut expected = Vec::new();
    for (place, node) in [("here", &owner), ("there", &other)] {
        // A user for each way, so that no record stands in for another.
        let mut support = |way: &str, kind: &str, rooms: &str| {
            expected.push(json!([format!("{way}-{place}"), kind, rooms]));
            backend(&format!("{way}-{place}"))
        };
        for (way, path, rooms) in [
            ("get-history", "/v1/rooms/board/messages", "board"),
            ("get-page", "/v1/rooms/board/messages?current=true", "board"),
            ("get-summary", "/v1/rooms/board/views/~cluster:summary", "board"),
            ("get-previews", "/v1/rooms?last=true", "*"),
            ("get-first-pages", "/v1/rooms?page=1&prefix=bo", "bo*"),
        ] {
            let token = support(way, "read", rooms);
            get(node, &token, path).await;
            get(node, &token, path).await;
        }
        for (way, path, body, kind, rooms) in [
            ("post-links", "/v1/rooms/board/links", json!({ "files": [uuid()] }), "read", "board"),
            ("post-notifications", "/v1/rooms/board/notifications", json!({ "offset": 2 }), "read", "board"),
            ("post-search", "/v1/rooms/board/search", json!({ "q": "salaries" }), "search", "board"),
            ("post-search-all", "/v1/search", json!({ "q": "salaries" }), "search", "*"),
            ("post-redact", "/v1/rooms/board/redact", redaction(&message), "redact", "board"),
        ] {
            post(node, &support(way, kind, rooms), path, body).await;
        }
        for (way, command, body, kind) in [
            ("join", "join", json!({ "room": "board" }), "read"),
            ("resume", "join", json!({ "room": "board", "from": { "offset": 2 } }), "read"),
            ("history", "history", json!({ "room": "board", "from": "beginning" }), "read"),
            ("redact", "redact", redaction(&message), "redact"),
            ("grant", "grant", json!({ "room": "board", "user": format!("grant-{place}") }), "self_grant"),
        ] {
            open(node, "/v1/ws", &support(way, kind, "board")).await.ok(command, body).await;
        }
    }
    owner
        .rest()
        .with("x-api-key", API_KEY)
        .post("/api/history", json!({ "channel": "board", "limit": 9 }))
        .await;
    expected.push(json!(["~centrifuge:api", "read", "board"]));
    assert_eq!(accesses(&owner).await, Value::from(expected));
}

#[tokio::test(start_paused = true)]
async fn access_that_needs_no_privilege_is_not_recorded() {
    let (_cluster, node, _other) = nodes().await;
    board(&node).await;
    rest(&node, Some(&master("eve"))).put("/v1/rooms/lobby").await;
    // The second token is exempt, but bob's grant would do.
    for bob in [member("bob"), backend("bob")] {
        for room in [ROOM, "/v1/rooms/lobby", "/v1/rooms/~bob:notes"] {
            let own = say(&node, &bob, room).await;
            get(&node, &bob, &format!("{room}/messages")).await;
            let redaction = json!({ "messages": [{ "id": uuid(), "ref": own }] });
            post(&node, &bob, &format!("{room}/redact"), redaction).await;
        }
        get(&node, &bob, "/v1/rooms?last=true").await;
        post(&node, &bob, "/v1/search", json!({ "q": "salaries" })).await;
        open(&node, "/v1/ws", &bob).await.ok("join", json!({ "room": "board" })).await;
    }
    let server = backend("server");
    say(&node, &server, ROOM).await;
    post(&node, &server, "/v1/rooms/board/grant", json!({ "user": "cat" })).await;
    for path in [ROOM, "/v1/rooms/board/grants", "/v1/rooms"] {
        get(&node, &server, path).await;
    }
    assert_eq!(rest(&node, Some(&member("eve"))).get("/v1/rooms/board/messages").await.status, 403);
    // The log exists only once it has a record.
    get(&node, &backend("sam"), "/v1/rooms/board/messages").await;
    assert_eq!(accesses(&node).await, json!([["sam", "read", "board"]]));
}

#[tokio::test(start_paused = true)]
async fn exempt_member_is_recorded_beyond_what_the_grant_allows() {
    let (_cluster, node, _other) = nodes().await;
    let of_bob = board(&node).await;
    let server = backend("server");
    post(&node, &server, "/v1/rooms/board/grant", json!({ "user": "late", "since": "now" })).await;
    post(&node, &server, "/v1/rooms/board/grant", json!({ "user": "cat", "since": "beginning" })).await;
    get(&node, &backend("late"), "/v1/rooms/board/messages").await;
    post(&node, &backend("cat"), "/v1/rooms/board/redact", redaction(&of_bob)).await;
    assert_eq!(accesses(&node).await, json!([["late", "read", "board"], ["cat", "redact", "board"]]));
}

#[tokio::test(start_paused = true)]
async fn export_and_reading_the_log_are_recorded_with_role_and_address() {
    let (_cluster, owner, other) = nodes().await;
    board(&owner).await;
    let claims = json!({ "sub": "root", "exp": now() + 600, "scopes": scope("*", &EVERYTHING), "cluster_role": "admin" });
    let root = sign(claims);
    say(&owner, &root, "/v1/rooms/~root:diary").await;
    get(&other, &root, "/v1/rooms/board/export").await;
    get(&owner, &root, "/v1/rooms/~root:diary/export").await;
    let fields = ["user", "role", "from", "kind", "rooms"];
    let mut expected = vec![
        json!(["root", "admin", "127.0.0.1", "export", "board"]),
        json!(["root", "admin", "127.0.0.1", "export", "~root:…"]),
    ];
    assert_eq!(records(&owner.url, "access", &fields).await, json!(expected));
    expected.push(json!(["ann", "viewer", "127.0.0.1", "read", "~cluster:audit"]));
    for _ in 0..2 {
        assert_eq!(records(&owner.url, "access", &fields).await, json!(expected));
    }
}
