//! Which commands and routes a grant opens, and which rooms have grants.

use std::time::Duration;

use http::{Method, StatusCode};
use serde_json::{Value, json};

use super::{assert_no_grant, column, create_team, rest, socket};
use crate::common::{Way, one_node, one_node_with, two_nodes, uuid};

/// After an owner change, presence is unavailable for less than this.
const SETTLED: Duration = Duration::from_secs(9);
const ACTIONS: [&str; 6] = ["publish", "subscribe", "history", "presence", "manage", "delete"];

fn one_message() -> Value {
    json!({ "messages": [{ "id": uuid(), "data": 1 }] })
}

/// Each command, with the action of a grant that allows it. `delete` is last, as it ends the room.
fn commands() -> Vec<(&'static str, &'static str, Value)> {
    vec![
        ("publish", "publish", one_message()),
        ("publish", "signal", json!({ "data": 1 })),
        ("subscribe", "commit", json!({ "consumer": "c", "offset": 1 })),
        ("subscribe", "join", json!({})),
        ("history", "history", json!({ "from": "beginning" })),
        ("presence", "presence", json!({})),
        ("manage", "grant", json!({ "user": "cat" })),
        ("manage", "revoke", json!({ "user": "cat" })),
        ("delete", "delete", json!({})),
    ]
}

#[tokio::test(start_paused = true)]
async fn each_command_needs_its_action_in_the_grant() {
    Way::each(async |way| {
        let (_cluster, owner, other) = two_nodes().await;
        let mut ann = create_team(&owner).await;
        tokio::time::sleep(SETTLED).await;
        for (action, command, mut fields) in commands() {
            fields["room"] = "team".into();
            let others: Vec<_> = ACTIONS.into_iter().filter(|other| *other != action).collect();
            ann.ok("grant", json!({ "room": "team", "user": "bob", "actions": others })).await;
            for user in ["bob", "eve"] {
                let mut client = way.open(&owner, &other, "team", user).await;
                assert_no_grant(
                    &client.call(command, fields.clone()).await.unwrap_err(),
                    (way, user, command),
                );
            }
            ann.ok("grant", json!({ "room": "team", "user": "bob", "actions": [action] })).await;
            way.open(&owner, &other, "team", "bob").await.ok(command, fields).await;
        }
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn each_route_is_forbidden_without_a_grant() {
    let (cluster, owner, other) = two_nodes().await;
    cluster.enable_proofs();
    let options = json!({ "options": { "access": "granted", "proofs": true } }).to_string();
    let ann = rest(&owner, "ann");
    assert_eq!(ann.send(Method::PUT, "/v1/rooms/team", &options).await.status, StatusCode::CREATED);
    let target = uuid();
    ann.post("/v1/rooms/team/messages", json!({ "messages": [{ "id": target, "data": 1 }] })).await;
    tokio::time::sleep(SETTLED).await;
    let reads = [
        "",
        "/messages",
        "/presence",
        "/cursors/c",
        "/checkpoint",
        "/proofs",
        "/consistency?from=1",
        "/grants",
    ];
    let writes = [
        ("/messages", one_message()),
        ("/signal", json!({ "data": 1 })),
        ("/cursors", json!({ "consumer": "c", "offset": 1 })),
        ("/edit", json!({ "messages": [{ "id": uuid(), "ref": target, "data": 2 }] })),
        ("/redact", json!({ "messages": [{ "id": uuid(), "ref": target }] })),
        ("/grant", json!({ "user": "eve" })),
        ("/revoke", json!({ "user": "eve" })),
    ];
    let reads = reads.map(|path| (Method::GET, path, String::new()));
    let writes = writes.map(|(path, body)| (Method::POST, path, body.to_string()));
    for (method, path, body) in reads.into_iter().chain(writes).chain([(Method::DELETE, "", String::new())]) {
        let path = format!("/v1/rooms/team{path}");
        for node in [&owner, &other] {
            let refused = rest(node, "mallory").send(method.clone(), &path, &body).await;
            assert_no_grant(&refused.body["error"], (&method, &path, node.id()));
            assert_eq!(refused.status, StatusCode::FORBIDDEN);
        }
        let allowed = rest(&other, "ann").send(method.clone(), &path, &body).await;
        assert_eq!(allowed.status, StatusCode::OK, "{method} {path}: {}", allowed.body);
    }
}

#[tokio::test(start_paused = true)]
async fn grants_are_changed_and_listed_in_pages_over_http() {
    let (_cluster, owner, other) = two_nodes().await;
    create_team(&owner).await;
    let (ann, bob) = (rest(&other, "ann"), rest(&other, "bob"));
    assert_eq!(ann.get("/v1/rooms/team").await.body["options"]["access"], "granted");
    assert_eq!(ann.post("/v1/rooms/team/grant", json!({ "user": "cat" })).await.body, json!({ "offset": 1 }));
    ann.post("/v1/rooms/team/grant", json!({ "user": "bob", "actions": ["publish"], "since": "now" })).await;

    let page = bob.get("/v1/rooms/team/grants?limit=2").await.body;
    assert_eq!(page["grants"][1], json!({ "user": "bob", "actions": ["publish"], "since": 2 }));
    assert_eq!([&page["grants"][0]["user"], &page["next"]], ["ann", "bob"]);
    let cat =
        json!({ "user": "cat", "actions": ["publish", "subscribe", "history", "presence"], "since": 1 });
    assert_eq!(bob.get("/v1/rooms/team/grants?after=bob").await.body, json!({ "grants": [cat] }));
    for wrong in ["limit=0", "limit=1001", "limit=x", "after=", "from=1"] {
        assert_eq!(bob.get(&format!("/v1/rooms/team/grants?{wrong}")).await.code(), "bad_request", "{wrong}");
    }

    assert_eq!(bob.post("/v1/rooms/team/revoke", json!({})).await.body, json!({ "offset": 3 }));
    let users = column(ann.get("/v1/rooms/team/grants").await.body["grants"].as_array().unwrap(), "user");
    assert_eq!(users, json!(["ann", "cat"]));
    let last_manager = ann.post("/v1/rooms/team/revoke", json!({})).await;
    assert_eq!((last_manager.status, last_manager.code()), (StatusCode::CONFLICT, "conflict"));
    for (command, count) in [("grant", 2.0), ("revoke", 1.0), ("grants", 3.0)] {
        let sample = format!("commands_total{{command=\"{command}\",code=\"ok\"}}");
        assert_eq!(owner.scrape().value(&sample), count, "{sample}");
    }
}

#[tokio::test(start_paused = true)]
async fn commands_that_do_not_fit_the_room_are_refused() {
    let (_cluster, node) = one_node().await;
    let mut ann = create_team(&node).await;
    ann.publish(Some("lobby"), json!(1)).await;
    for command in ["grant", "revoke"] {
        assert_eq!(ann.code(command, json!({ "room": "lobby", "user": "bob" })).await, "bad_request");
        assert_eq!(ann.code(command, json!({ "room": "missing", "user": "bob" })).await, "not_found");
    }
    assert_eq!(ann.code("grants", json!({ "room": "missing" })).await, "not_found");
    let hold = json!({ "room": "team", "hold_ms": 1_000, "messages": [{ "id": uuid(), "data": 1 }] });
    assert_eq!(ann.code("publish", hold).await, "bad_request");
    for command in ["confirm", "rollback"] {
        assert_eq!(ann.code(command, json!({ "room": "team", "ids": [uuid()] })).await, "bad_request");
    }
}

#[tokio::test(start_paused = true)]
async fn changes_of_grants_count_against_the_rate_of_messages() {
    let (_cluster, node) = one_node_with(|config| config.rates.messages_per_room = 2).await;
    let (mut ann, http) = (create_team(&node).await, rest(&node, "ann"));
    for _ in 0..20 {
        http.post("/v1/rooms/team/grant", json!({ "user": "bob" })).await;
    }
    assert_eq!(http.post("/v1/rooms/team/revoke", json!({ "user": "bob" })).await.code(), "rate_limited");
    assert_eq!(ann.code("grant", json!({ "room": "team", "user": "cat" })).await, "rate_limited");
}

#[tokio::test(start_paused = true)]
async fn operator_can_make_rooms_granted_however_they_are_created() {
    let (_cluster, node) = one_node_with(|config| config.granted_rooms = vec!["dm:*".parse().unwrap()]).await;
    let (mut ann, mut eve) = (socket(&node, "ann").await, socket(&node, "eve").await);
    ann.ok("create", json!({ "room": "dm:created", "options": { "access": "token" } })).await;
    ann.ok("join", json!({ "room": "dm:joined" })).await;
    ann.publish(Some("dm:published"), json!(1)).await;
    rest(&node, "ann").post("/v1/rooms/dm:posted/messages", one_message()).await;
    for room in ["dm:created", "dm:joined", "dm:published", "dm:posted"] {
        assert_no_grant(&eve.call("join", json!({ "room": room })).await.unwrap_err(), room);
        assert_eq!(ann.ok("grants", json!({ "room": room })).await["grants"][0]["user"], "ann", "{room}");
    }
    ann.publish(Some("lobby"), json!(1)).await;
    eve.ok("join", json!({ "room": "lobby" })).await;
}
