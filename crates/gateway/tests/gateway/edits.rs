//! Edits and redactions, as clients see them. The crate `room` tests who may change what.

use http::StatusCode;
use serde_json::{Value, json};

use crate::common::{Log, Way, one_node, one_node_with, two_nodes, uuid};
use crate::grants::{QUIET, rest};

fn message(id: &str, data: &str) -> Value {
    json!({ "room": "a", "messages": [{ "id": id, "data": data }] })
}

fn edit(target: &str, data: &str) -> Value {
    json!({ "room": "a", "messages": [{ "id": uuid(), "ref": target, "data": data }] })
}

fn redact(target: &str) -> Value {
    json!({ "room": "a", "messages": [{ "id": uuid(), "ref": target }] })
}

/// The items without the fields that every item has.
fn optional_fields(items: &[Value]) -> Value {
    let strip = |item: &Value| {
        let mut fields = item.as_object().unwrap().clone();
        for common in ["offset", "epoch", "id", "from", "time"] {
            assert!(fields.remove(common).is_some(), "{item}");
        }
        Value::Object(fields)
    };
    items.iter().map(strip).collect()
}

/// A message, one edit of it and its redaction, as readers find them afterwards.
fn redacted_log(id: &str) -> Value {
    json!([{ "redacted": true }, { "kind": "edit", "ref": id, "redacted": true }, { "kind": "redaction", "ref": id }])
}

#[tokio::test(start_paused = true)]
async fn subscribers_receive_replies_edits_and_redactions() {
    Way::each(async |way| {
        let ((_cluster, owner, other), id) = (two_nodes().await, uuid());
        let (mut ann, _) = way.join((&owner, &other), "a", "ann", json!({})).await;
        let one = |mut fields: Value| {
            (fields["id"], fields["ref"]) = (uuid().into(), id.clone().into());
            json!({ "room": "a", "messages": [fields] })
        };
        let table = [
            ("publish", message(&id, "helo"), json!({ "data": "helo" })),
            (
                "publish",
                one(json!({ "data": "+1", "unread": false })),
                json!({ "ref": id, "unread": false, "data": "+1" }),
            ),
            ("edit", edit(&id, "hello"), json!({ "kind": "edit", "ref": id, "content": "hello" })),
            (
                "edit",
                one(json!({ "data_b64": "AAE=" })),
                json!({ "kind": "edit", "ref": id, "content_b64": "AAE=" }),
            ),
            ("redact", redact(&id), json!({ "kind": "redaction", "ref": id })),
        ];
        for (offset, (command, fields, item)) in (1..).zip(&table) {
            assert_eq!(ann.ok(command, fields.clone()).await["offsets"], json!([offset]), "{way:?}");
            assert_eq!(optional_fields(&ann.messages(1).await), json!([item]), "{way:?}");
        }
        for (offset, (command, fields, _)) in (1..).zip(table) {
            let retried = ann.ok(command, fields).await;
            assert_eq!(
                [&retried["offsets"], &retried["duplicates"]],
                [&json!([offset]), &json!([true])],
                "{way:?}"
            );
        }
        assert!(ann.is_quiet_for(QUIET).await, "{way:?}");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn reader_after_a_redaction_gets_no_content_from_any_cache() {
    Way::each(async |way| {
        let ((_cluster, owner, other), id) = (two_nodes().await, uuid());
        // Ann's subscription keeps the recent items in the feed of her node.
        let (mut ann, _) = way.join((&owner, &other), "a", "ann", json!({})).await;
        let (mut waiting, _) = way.join((&owner, &other), "a", "cat", json!({ "credit": 0 })).await;
        ann.ok("publish", message(&id, "secret")).await;
        ann.ok("edit", edit(&id, "secret too")).await;
        ann.messages(2).await;
        let (mut earlier, _) = way.join((&owner, &other), "a", "bob", json!({ "from": "beginning" })).await;
        earlier.messages(2).await;
        ann.ok("redact", redact(&id)).await;

        let (mut bob, _) = way.join((&owner, &other), "a", "bob", json!({ "from": "beginning" })).await;
        assert_eq!(optional_fields(&bob.messages(3).await), redacted_log(&id), "{way:?} join");
        waiting.ok("credit", json!({ "room": "a", "more": 3 })).await;
        assert_eq!(optional_fields(&waiting.messages(3).await), redacted_log(&id), "{way:?} credit");
        ann.messages(1).await;
        for _ in 0..2 {
            ann.ok("heartbeat", json!({ "rooms": { "a": { "upto": 0 } } })).await;
        }
        let sync = ann.push().await.unwrap();
        assert_eq!(
            optional_fields(sync["sync"]["items"].as_array().unwrap()),
            redacted_log(&id),
            "{way:?} sync"
        );
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn http_edits_and_redacts_through_a_relay() {
    let ((_cluster, owner, other), id) = (two_nodes().await, uuid());
    let ann = rest(&other, "ann");
    ann.post("/v1/rooms/a/messages", message(&id, "helo")).await;
    assert_eq!(ann.post("/v1/rooms/a/edit", edit(&id, "hello")).await.body["offsets"], json!([2]));
    let items = ann.get("/v1/rooms/a/messages").await.body["items"].take();
    assert_eq!([&items[0]["data"], &items[1]["content"]], ["helo", "hello"]);
    assert_eq!(ann.post("/v1/rooms/a/redact", redact(&id)).await.body["offsets"], json!([3]));
    let items = ann.get("/v1/rooms/a/messages").await.body["items"].take();
    assert_eq!(optional_fields(items.as_array().unwrap()), redacted_log(&id));
    assert_eq!(owner.scrape().value("commands_total{command=\"publish\",code=\"ok\"}"), 3.0);
}

#[tokio::test(start_paused = true)]
async fn refused_change_has_the_code_of_its_cause_and_is_named() {
    let (_cluster, owner, other) = two_nodes().await;
    let [trimmed, redacted, kept, change] = [(); 4].map(|()| uuid());
    let mut ann = other.client("/v1/ws?user=ann").await;
    ann.ok("create", json!({ "room": "a", "options": { "retain_messages": 3 } })).await;
    for id in [&trimmed, &redacted, &kept] {
        ann.ok("publish", message(id, "hello")).await;
    }
    ann.ok("redact", json!({ "room": "a", "messages": [{ "id": change, "ref": redacted }] })).await;
    let table = [
        ("ann", &uuid(), "not_found", StatusCode::NOT_FOUND),
        ("ann", &trimmed, "trimmed", StatusCode::GONE),
        ("ann", &redacted, "gone", StatusCode::GONE),
        ("bob", &kept, "forbidden", StatusCode::FORBIDDEN),
        ("ann", &change, "bad_request", StatusCode::BAD_REQUEST),
    ];
    for (user, target, code, status) in table {
        let fields = edit(target, "changed");
        let answer = rest(&owner, user).post("/v1/rooms/a/edit", fields.clone()).await;
        assert_eq!((answer.code(), answer.status), (code, status));
        let mut socket = other.client(&format!("/v1/ws?user={user}")).await;
        let error = socket.call("edit", fields.clone()).await.unwrap_err();
        assert_eq!(error, answer.body["error"]);
        assert_eq!(error["items"][0]["id"], fields["messages"][0]["id"], "{code}");
        assert!(!error["message"].as_str().unwrap().starts_with("no grant"), "SDKs would drop the room");
    }
}

#[tokio::test(start_paused = true)]
async fn change_creates_no_room() {
    let (_cluster, node) = one_node().await;
    let mut ann = node.client("/v1/ws").await;
    assert_eq!(ann.code("edit", edit(&uuid(), "hello")).await, "not_found");
    assert_eq!(node.rest().post("/v1/rooms/a/redact", redact(&uuid())).await.code(), "not_found");
    assert_eq!(node.rest().get("/v1/rooms/a").await.code(), "not_found");
}

#[tokio::test(start_paused = true)]
async fn changes_count_against_the_rate_of_messages() {
    let ((_cluster, node), id) = (one_node_with(|config| config.rates.messages_per_room = 2).await, uuid());
    let mut ann = node.client("/v1/ws").await;
    ann.ok("publish", message(&id, "hello")).await;
    let mut codes = Vec::new();
    for _ in 0..20 {
        codes.push(node.rest().post("/v1/rooms/a/edit", edit(&id, "again")).await.code().to_owned());
    }
    assert_eq!([&codes[0], &codes[19]], ["", "rate_limited"]);
    assert_eq!(ann.code("redact", redact(&id)).await, "rate_limited");
}

#[tokio::test(start_paused = true)]
async fn edit_whose_owner_is_lost_is_stored_once() {
    let ((cluster, owner, other), id) = (two_nodes().await, uuid());
    let mut ann = owner.client("/v1/ws").await;
    ann.ok("publish", message(&id, "helo")).await;
    cluster.set_log(cluster.shard_of("a"), Log::LosesOwner(other.id()));
    assert_eq!(ann.ok("edit", edit(&id, "hello")).await["offsets"], json!([2]));
    let items = other.rest().get("/v1/rooms/a/messages").await.body["items"].take();
    let expected = json!([{ "data": "helo" }, { "kind": "edit", "ref": id, "content": "hello" }]);
    assert_eq!(optional_fields(items.as_array().unwrap()), expected);
}
