//! What clients learn about a room's life and retention.

use http::Method;
use serde_json::{Value, json};

use crate::common::{Way, two_nodes, uuid};
use crate::transfer::{export, restore};

/// As a release without lineages writes it.
fn as_version_1(export: &str) -> String {
    let (header, records) = export.split_once('\n').unwrap();
    let mut header: Value = serde_json::from_str(header).unwrap();
    header["export"]["version"] = json!(1);
    header["export"].as_object_mut().unwrap().remove("lineage").unwrap();
    format!("{header}\n{records}")
}

#[tokio::test(start_paused = true)]
async fn import_continues_the_room_that_it_replaces() {
    Way::each(async |way| {
        for convert in [str::to_owned, as_version_1] {
            let (_cluster, owner, other) = two_nodes().await;
            let mut ann = way.open(&owner, &other, "a", "ann").await;
            let created = ann.ok("create", json!({ "room": "a", "options": { "access": "granted" } })).await;
            ann.publish(Some("a"), json!("kept")).await;
            let export = convert(&export(&owner, "a").await);
            ann.publish(Some("a"), json!("lost")).await;
            ann.ok("join", json!({ "room": "a" })).await;
            assert!(
                other
                    .rest()
                    .send(Method::POST, "/v1/rooms/a/import?replace=true", &export)
                    .await
                    .status
                    .is_success()
            );
            assert_eq!(ann.push().await.unwrap()["deleted"]["life"], created["life"]);

            let life = ann.ok("life", json!({ "room": "a" })).await;
            assert_eq!(life["lineage"], json!([{ "life": created["life"], "next": 2 }]), "{way:?}");
            assert_eq!(ann.ok("join", json!({ "room": "a" })).await["current"], life);
            let mut eve = way.open(&owner, &other, "a", "eve").await;
            assert_eq!(eve.ok("life", json!({ "room": "a" })).await["lineage"][0]["next"], 1);
        }
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn stream_that_has_lost_a_part_gets_no_end_however_often_it_is_restored() {
    Way::each(async |way| {
        let (_cluster, owner, other) = two_nodes().await;
        let stream = uuid();
        let send = async |message: Value| {
            let mut bot = way.open(&owner, &other, "a", "bot").await;
            bot.call("publish", json!({ "room": "a", "messages": [message] })).await
        };
        let step = |step: &str, index: Option<u32>| {
            json!({ "id": uuid(), "ref": stream, "stream": step, "part_index": index, "data": 0 })
        };
        send(json!({ "id": stream, "stream": "open", "data": 0 })).await.unwrap();
        let backup = export(&owner, "a").await;
        send(json!({ "id": uuid(), "data": "lost, but no part" })).await.unwrap();
        restore(&owner, "a", &backup).await;
        send(step("part", None)).await.unwrap();
        for _ in 0..2 {
            restore(&owner, "a", &backup).await;
            assert_eq!(send(step("end", Some(1))).await.unwrap_err()["code"], "gone", "{way:?}");
        }
        send(step("end", Some(0))).await.unwrap();
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn join_that_resumes_creates_no_room() {
    let (_cluster, owner, _other) = two_nodes().await;
    let mut socket = owner.room("a").await;
    assert_eq!(socket.code("join", json!({ "from": { "offset": 2 } })).await, "not_found");
    assert_eq!(socket.code("life", json!({})).await, "not_found");
}

#[tokio::test(start_paused = true)]
async fn subscriber_joins_again_to_learn_a_new_retention() {
    Way::each(async |way| {
        let (_cluster, owner, other) = two_nodes().await;
        let (mut socket, _) = way.join((&owner, &other), "a", "ann", json!({ "credit": 0 })).await;
        owner.rest().send(Method::PATCH, "/v1/rooms/a", r#"{"options":{"retain_ms":5000}}"#).await;
        assert_eq!(socket.push().await.unwrap()["moved"]["room"], "a", "{way:?}");
        let (_, joined) = way.join((&owner, &other), "a", "ann", json!({})).await;
        assert_eq!(joined["retain_ms"], 5000);
    })
    .await;
}
