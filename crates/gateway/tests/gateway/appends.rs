//! Appending a file to a live room. The crate `webhooks` tests that this notifies nobody.

use serde_json::{Value, json};

use crate::common::{Log, Served, one_node, one_node_with, two_nodes, uuid};
use crate::foreign_files::{cursor, file, grant, id, import, message, redaction, stored, title, unread};
use crate::grants::rest;
use crate::transfer::export;

async fn append(node: &Served, records: &[Value]) -> Value {
    import(node, "?append=true", &file(records)).await
}

fn plain(number: u64) -> Value {
    message(number, Value::Null)
}

fn edit(number: u64, target: u64) -> Value {
    message(number, json!({ "kind": "edit", "ref": id(target) }))
}

async fn publish(node: &Served, user: &str, route: &str, mut message: Value) {
    message["id"] = uuid().into();
    let answer = rest(node, user)
        .post(&format!("/v1/rooms/team/{route}?route=proxy"), json!({ "messages": [message] }))
        .await;
    assert!(answer.status.is_success(), "{answer:?}");
}

/// The data of the items that have any.
async fn contents(node: &Served) -> Vec<Value> {
    stored(node, "message", "data").await.into_iter().filter(|data| !data.is_null()).collect()
}

#[tokio::test(start_paused = true)]
async fn append_adds_what_is_new_after_removing_who_has_left_and_a_second_run_changes_nothing() {
    let (_cluster, first, second) = two_nodes().await;
    let created =
        append(&second, &[title("Rehearsal"), plain(1), plain(2), grant("ann"), grant("eve")]).await;
    publish(&first, "ann", "messages", json!({ "data": "live" })).await;
    let mut ann = first.client("/v1/ws?user=ann").await;
    ann.ok("join", json!({ "room": "team", "from": { "offset": 4 } })).await;

    let later = [title("Team"), plain(2), plain(3), edit(4, 2), redaction(5, 1), grant("ann"), grant("cy")];
    let appended = append(&second, &later).await;
    let counts =
        |it: &Value| json!([it["life"], it["messages"], it["known"], it["changed_grants"], it["left_out"]]);
    assert_eq!(counts(&appended), json!([created["life"], 3, 1, 2, {}]), "{appended}");
    let seen = ann.messages(5).await;
    let kinds: Vec<_> = seen.iter().map(|item| item["kind"].as_str().unwrap_or("message")).collect();
    assert_eq!(kinds, ["revocation", "message", "edit", "redaction", "grant"]);
    assert_eq!((&seen[1]["from"], &seen[1]["time"]), (&json!("ann"), &plain(3)["message"]["time"]));
    assert_eq!(contents(&first).await, [json!(2), json!("live"), json!(3), json!(4)]);
    assert_eq!(stored(&first, "grant", "user").await, ["ann", "cy"]);
    assert_eq!(stored(&first, "description", "meta").await, [json!({ "title": "Team" })]);

    let before = export(&first, "team").await;
    assert_eq!(counts(&append(&first, &later).await), json!([created["life"], 0, 4, 0, {}]));
    assert_eq!(export(&first, "team").await, before);
}

#[tokio::test(start_paused = true)]
async fn append_undoes_no_removal_and_no_later_edit() {
    let (_cluster, node) = one_node().await;
    let members = [grant("ann"), grant("bob")];
    append(&node, &[&members[..], &[plain(1), plain(2), plain(3)]].concat()).await;
    publish(&node, "ann", "redact", json!({ "ref": id(1) })).await;
    publish(&node, "ann", "edit", json!({ "ref": id(2), "data": "later" })).await;
    assert!(rest(&node, "bob").delete("/v1/users/bob/rooms/team").await.status.is_success());

    let mut forged = edit(6, 3);
    forged["message"]["from"] = "bob".into();
    let later = [&members[..], &[plain(1), edit(4, 1), edit(5, 2), forged]].concat();
    assert_eq!(append(&node, &later).await["left_out"], json!({ "grant": 1, "message": 3 }));
    assert_eq!(contents(&node).await, [json!(2), json!(3), json!("later")]);
    assert_eq!(stored(&node, "grant", "user").await, ["ann"]);

    import(&node, "?append=true&grants=saved", &file(&members)).await;
    import(&node, "?append=true&grants=current", &file(&[grant("cy")])).await;
    assert_eq!(stored(&node, "grant", "user").await, ["ann", "bob"]);
}

#[tokio::test(start_paused = true)]
async fn append_adds_nothing_that_retention_would_have_removed() {
    let rule = json!([{ "rooms": "team", "retain": "1h" }]);
    let (_cluster, node) =
        one_node_with(|config| config.retention = serde_json::from_value(rule).unwrap()).await;
    assert_eq!(append(&node, &[plain(1)]).await["left_out"], json!({ "expired": 1 }));
    assert_eq!(append(&node, &[plain(2)]).await["left_out"], json!({ "message": 1 }));
    assert!(contents(&node).await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn cursors_and_starts_move_to_the_offsets_in_the_room_and_pass_no_live_message() {
    let (_cluster, node) = one_node().await;
    let members = [grant("ann"), grant("bob"), grant("cy")];
    let all_read = |offset| [cursor("bob", "read", offset), cursor("cy", "read", offset)];
    append(&node, &[&members[..], &[plain(1), plain(2)], &all_read(2)].concat()).await;
    publish(&node, "bob", "messages", json!({ "data": "live" })).await;

    let mut late = grant("dan");
    late["grant"]["since"] = 2.into();
    append(&node, &[&members[..], &[late, plain(3), plain(4)], &all_read(2)].concat()).await;
    assert_eq!([unread(&node, "bob").await, unread(&node, "cy").await], [0, 3]);
    assert_eq!(stored(&node, "grant", "since").await, [1, 1, 1, 5]);
}

#[tokio::test(start_paused = true)]
async fn files_arrive_before_their_message_and_once() {
    let (_cluster, first, second) = two_nodes().await;
    append(&first, &[grant("ann")]).await;
    let with_file = [
        message(1, json!({ "files": [{ "id": id(9), "name": "a.txt", "type": "text/plain", "size": 3 }] })),
        json!({ "file": { "id": id(9), "offset": 1, "size": 3 } }),
        json!({ "piece": { "file": id(9), "position": 0, "data_b64": "YWJj" } }),
    ];
    let refused = append(&second, &with_file[..2]).await;
    assert_eq!(refused["error"]["message"], "line 2: a file of the message lacks some of its bytes");
    assert!(contents(&first).await.is_empty());
    for added in [1, 0] {
        assert_eq!(append(&second, &with_file).await["messages"], added);
    }
    assert_eq!(stored(&first, "piece", "data_b64").await, ["YWJj"]);
    publish(&first, "ann", "redact", json!({ "ref": id(1) })).await;
    assert!(stored(&first, "file", "id").await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn append_loses_and_repeats_nothing_while_its_owner_changes() {
    let (cluster, _owner, other) = two_nodes().await;
    append(&other, &[plain(1)]).await;
    let shard = cluster.shard_of("team");
    let submitted = cluster.submissions(shard);
    let moving = async {
        cluster.submitted(shard, submitted + 2).await;
        cluster.set_log(shard, Log::LosesOwner(other.id()));
    };
    let records: Vec<_> = (1..=2_400).map(plain).collect();
    let (appended, ()) = tokio::join!(append(&other, &records), moving);
    assert_eq!(appended["messages"], 2_399, "{appended}");
    assert!(cluster.is_owned_by(shard, other.id()));
    assert_eq!(contents(&other).await, Vec::from_iter(1..=2_400));
}

#[tokio::test(start_paused = true)]
async fn append_that_could_show_history_to_others_is_refused() {
    let (_cluster, node) = one_node().await;
    import(&node, "", &file(&[]).replace("granted", "token")).await;
    assert_eq!(append(&node, &[plain(1)]).await["error"]["code"], "conflict");

    import(&node, "?replace=true", &file(&[grant("eve")])).await;
    let large = (1..=5).map(plain).map(|mut line| {
        line["message"]["data"] = "x".repeat(4_000_000).into();
        line
    });
    let refused = append(&node, &large.chain([grant("ann")]).collect::<Vec<_>>()).await;
    assert!(refused["error"]["message"].as_str().unwrap().contains("must precede the messages"), "{refused}");
    assert!(contents(&node).await.is_empty());
}
