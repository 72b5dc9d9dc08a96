//! Importing a file from another system.

use http::Method;
use serde_json::{Value, json};

use crate::common::{Served, two_nodes};
use crate::grants::rest;
use crate::transfer::export;

/// In the year 2020.
pub(crate) const CREATED: u64 = 1_600_000_000_000;

pub(crate) fn id(number: u64) -> String {
    format!("00000000-0000-4000-8000-{number:012x}")
}

/// Ann's message, which was written `number` seconds after the room's creation.
pub(crate) fn message(number: u64, attributes: Value) -> Value {
    let (id, time) = (id(number), CREATED + number * 1_000);
    json!({ "message": { "epoch": 1, "id": id, "from": "ann", "time": time, "data": number, "attributes": attributes } })
}

pub(crate) fn grant(user: &str) -> Value {
    json!({ "grant": { "user": user, "actions": ["publish", "subscribe", "history", "delete"], "since": 1 } })
}

pub(crate) fn cursor(user: &str, consumer: &str, offset: u64) -> Value {
    json!({ "cursor": { "user": user, "consumer": consumer, "offset": offset } })
}

pub(crate) fn title(title: &str) -> Value {
    json!({ "description": { "meta": { "title": title } } })
}

/// A file for the private room `team`. It numbers the messages.
pub(crate) fn file(records: &[Value]) -> String {
    let mut records = records.to_vec();
    let mut next = 1;
    for message in records.iter_mut().filter_map(|record| record.get_mut("message")) {
        message["offset"] = next.into();
        next += 1;
    }
    let options = json!({ "presence": true, "proofs": false, "access": "granted" });
    let header = json!({ "version": 2, "room": "team", "created": CREATED, "first": 1, "next": next, "options": options });
    let end = json!({ "end": { "records": records.len() } });
    [json!({ "export": header })]
        .iter()
        .chain(&records)
        .chain([&end])
        .map(|line| format!("{line}\n"))
        .collect()
}

pub(crate) async fn import(node: &Served, query: &str, file: &str) -> Value {
    node.rest().send(Method::POST, &format!("/v1/rooms/team/import{query}"), file).await.body
}

/// One field of each line of this kind in the export of `team`.
pub(crate) async fn stored(node: &Served, kind: &str, field: &str) -> Vec<Value> {
    let export = export(node, "team").await;
    let lines = export.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    lines.filter_map(|line| Some(line.get(kind)?[field].clone())).collect()
}

/// The user's unread messages in `team` and its threads.
pub(crate) async fn unread(node: &Served, user: &str) -> u64 {
    let summary = rest(node, user).get("/v1/rooms/team/views/~cluster:summary?route=proxy").await.body;
    summary["value"]["unread"].as_u64().unwrap() + summary["value"]["thread_unread"].as_u64().unwrap_or(0)
}

async fn delete(node: &Served) {
    assert!(rest(node, "ann").delete("/v1/rooms/team?route=proxy").await.status.is_success());
}

#[tokio::test(start_paused = true)]
async fn file_decides_the_members_and_the_description_of_the_room_that_it_replaces() {
    let (_cluster, first, second) = two_nodes().await;
    import(&second, "", &file(&[title("Rehearsal"), grant("ann"), grant("eve")])).await;
    let rehearsal = export(&first, "team").await;
    let imported = import(&second, "?replace=true", &file(&[title("Team"), grant("ann"), grant("cy")])).await;
    assert_eq!(stored(&first, "grant", "user").await, ["ann", "cy"]);
    assert_eq!(stored(&first, "description", "meta").await, [json!({ "title": "Team" })]);
    assert_eq!(imported["left_out"], json!({}));

    delete(&first).await;
    assert_eq!(import(&second, "", &rehearsal).await["left_out"], json!({ "grant": 1 }));
    assert_eq!(stored(&first, "grant", "user").await, ["ann"]);
}

#[tokio::test(start_paused = true)]
async fn replacement_that_fails_in_its_last_step_removes_nobody() {
    let (_cluster, first, second) = two_nodes().await;
    import(&second, "", &file(&[grant("ann"), grant("eve")])).await;
    let saved = export(&first, "team").await;
    let with_file = message(1, json!({ "files": [{ "id": id(9), "name": "a", "size": 3 }] }));
    let without_bytes = json!({ "file": { "id": id(9), "offset": 1, "size": 3 } });
    let refused = import(&second, "?replace=true", &file(&[with_file, without_bytes, grant("ann")])).await;
    assert!(refused["error"]["message"].as_str().unwrap().contains("lacks some of its bytes"), "{refused}");

    delete(&first).await;
    import(&second, "", &saved).await;
    assert_eq!(stored(&first, "grant", "user").await, ["ann", "eve"]);
}

#[tokio::test(start_paused = true)]
async fn read_position_covers_threads_unless_the_file_has_a_start() {
    let (_cluster, node, _other) = two_nodes().await;
    let reply = message(2, json!({ "ref": id(1), "thread": true, "mentions": { "users": ["bob", "cy"] } }));
    let cursors = [cursor("bob", "read", 2), cursor("cy", "read", 2), cursor("cy", "~start", 1)];
    let records = [&[message(1, Value::Null), reply], &cursors[..], &[grant("bob"), grant("cy")]].concat();
    assert_eq!(import(&node, "", &file(&records)).await["messages"], 2);
    assert_eq!([unread(&node, "bob").await, unread(&node, "cy").await], [0, 1]);
}

#[tokio::test(start_paused = true)]
async fn import_reports_the_lines_that_it_has_left_out() {
    let (_cluster, node, other) = two_nodes().await;
    let messages = [message(1, Value::Null), message(2, Value::Null)];
    import(&node, "", &file(&[&[title("Rehearsal"), grant("ann")], &messages[..]].concat())).await;
    let redaction = json!({ "messages": [{ "id": id(3), "ref": id(1) }] });
    let redacted = rest(&node, "ann").post("/v1/rooms/team/redact?route=proxy", redaction).await;
    assert!(redacted.status.is_success(), "{redacted:?}");

    let muted = json!({ "notify": { "user": "ann", "level": "none" } });
    let later = file(&[&[title("Team"), grant("ann"), grant("cy"), muted], &messages[..]].concat());
    let imported = import(&other, "?replace=true&grants=current", &later).await;
    assert_eq!(imported["left_out"], json!({ "description": 1, "grant": 1, "message": 1, "notify": 1 }));
}

#[tokio::test(start_paused = true)]
async fn redaction_in_a_file_removes_the_content_of_its_message() {
    let (_cluster, node, _other) = two_nodes().await;
    import(&node, "", &file(&[message(1, Value::Null), message(2, Value::Null), redaction(3, 1)])).await;
    assert_eq!(stored(&node, "message", "data").await, [Value::Null, json!(2), Value::Null]);
}

pub(crate) fn redaction(number: u64, target: u64) -> Value {
    let mut line = message(number, json!({ "kind": "redaction", "ref": id(target) }));
    line["message"].as_object_mut().unwrap().remove("data");
    line["message"]["withheld"] = true.into();
    line
}
