//! A grant with `"since": "now"` hides the room's past from every way of reading.

use serde_json::{Value, json};

use super::{QUIET, column, rest, socket};
use crate::common::{Client, Cluster, Served, Way, two_nodes, uuid};

/// Ann's socket. `team` has a secret at offset 1, Bob's grant at 2, and a message at 3.
async fn invite_late(cluster: &Cluster, node: &Served, secret_id: &str) -> Client {
    cluster.enable_proofs();
    let mut ann = socket(node, "ann").await;
    ann.ok("create", json!({ "room": "team", "options": { "access": "granted", "proofs": true } })).await;
    ann.ok("publish", json!({ "room": "team", "messages": [{ "id": secret_id, "data": "secret" }] })).await;
    ann.ok("grant", json!({ "room": "team", "user": "bob", "since": "now" })).await;
    ann.publish(Some("team"), json!("welcome")).await;
    ann
}

fn offsets(page: &Value) -> Value {
    column(page["items"].as_array().unwrap_or_else(|| panic!("{page}")), "offset")
}

#[tokio::test(start_paused = true)]
async fn join_and_history_start_at_the_grant() {
    Way::each(async |way| {
        let (cluster, owner, other) = two_nodes().await;
        let mut ann = invite_late(&cluster, &owner, &uuid()).await;
        // A reader of the whole room on the same node, whose feed Bob may share.
        let (mut earlier, _) =
            way.join((&owner, &other), "team", "ann", json!({ "from": "beginning" })).await;
        earlier.offsets(3).await;
        let mut bob = way.open(&owner, &other, "team", "bob").await;
        for from in [json!("beginning"), json!({ "last": 10 }), json!("committed")] {
            let ok = bob.ok("join", json!({ "room": "team", "from": from, "consumer": "c" })).await;
            assert_eq!([&ok["first"], &ok["from"], &ok["unread"]], [2, 2, 1], "{way:?} {from}");
            assert_eq!(bob.offsets(2).await, [2, 3], "{way:?} {from}");
        }
        for from in [json!("beginning"), json!({ "last": 10 })] {
            let page = bob.ok("history", json!({ "room": "team", "from": from })).await;
            assert_eq!(offsets(&page), json!([2, 3]), "{way:?} {from}");
        }
        for command in ["history", "join"] {
            for from in [json!({ "offset": 1 }), json!({ "range": [1, 3] })] {
                let error = bob.call(command, json!({ "room": "team", "from": from })).await.unwrap_err();
                assert_eq!(
                    (&error["code"], &error["first"]),
                    (&json!("trimmed"), &json!(2)),
                    "{way:?} {command}"
                );
            }
        }

        ann.ok("grant", json!({ "room": "team", "user": "bob", "since": "beginning" })).await;
        let page = bob.ok("history", json!({ "room": "team", "from": "beginning" })).await;
        assert_eq!(offsets(&page), json!([1, 2, 3, 4]), "{way:?}");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn heartbeats_resend_nothing_from_before_the_grant() {
    Way::each(async |way| {
        let ((cluster, owner, other), secret_id) = (two_nodes().await, uuid());
        invite_late(&cluster, &owner, &secret_id).await;
        let mut bob = way.open(&owner, &other, "team", "bob").await;
        // With `session` the server checks the whole last minute, and with `seen` back to the oldest id.
        bob.ok("hello", json!({ "user": "bob", "session": "0123" })).await;
        bob.ok("join", json!({ "room": "team" })).await;
        let mut resent = Vec::new();
        for seen in [json!({ "upto": 0 }), json!({ "upto": 0 }), json!({ "seen": [secret_id] })] {
            bob.ok("heartbeat", json!({ "rooms": { "team": seen } })).await;
            while !bob.is_quiet_for(QUIET).await {
                resent.push(offsets(&bob.push().await.unwrap()["sync"]));
            }
        }
        assert!(
            !resent.is_empty() && resent.iter().all(|sync| *sync == json!([2, 3])),
            "{way:?}: {resent:?}"
        );
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn lists_and_proofs_start_at_the_grant() {
    let (cluster, owner, other) = two_nodes().await;
    invite_late(&cluster, &owner, &uuid()).await;
    for node in [&owner, &other] {
        let bob = rest(node, "bob");
        for granted in [true, false] {
            let list = bob.get(&format!("/v1/rooms?prefix=team&page=10&granted={granted}")).await.body;
            let room = &list["rooms"][0];
            assert_eq!([&room["first"], &room["messages"]], [2, 2], "{list}");
            assert_eq!(offsets(room), json!([2, 3]));
        }
        assert_eq!(bob.get("/v1/rooms/team").await.body["first"], 2);
        assert_eq!(offsets(&bob.get("/v1/rooms/team/messages").await.body), json!([2, 3]));
        assert_eq!(offsets(&bob.get("/v1/rooms/team/proofs").await.body), json!([2, 3]));
        let hidden = bob.get("/v1/rooms/team/proofs?from=1").await.body;
        assert_eq!((offsets(&hidden), &hidden["items"][0]["message"]), (json!([1]), &Value::Null));
    }
}

#[tokio::test(start_paused = true)]
async fn last_message_of_a_list_is_not_from_before_the_grant() {
    let (cluster, owner, _other) = two_nodes().await;
    let mut ann = invite_late(&cluster, &owner, &uuid()).await;
    ann.ok("grant", json!({ "room": "team", "user": "cat", "since": "now" })).await;
    let query = json!({ "granted": true, "last": true, "consumer": "c" });
    let list = socket(&owner, "cat").await.ok("rooms", query).await;
    assert_eq!((&list["rooms"][0]["last"], &list["rooms"][0]["unread"]), (&Value::Null, &json!(0)), "{list}");
}
