//! Exporting and importing rooms over HTTP. The crate `export` tests the format, and what an import does to rows.

use http::{Method, StatusCode};
use serde_json::{Value, json};

use crate::apps::{history, publish};
use crate::common::{Log, Served, one_node, one_node_with, two_nodes};
use crate::metrics::until;

pub(crate) async fn export(node: &Served, room: &str) -> String {
    let answer = node.rest().get(&format!("/v1/rooms/{room}/export?route=proxy")).await;
    assert_eq!((answer.status, answer.header("content-type")), (StatusCode::OK, "application/x-ndjson"));
    answer.body.as_str().unwrap().to_owned()
}

/// Replaces a room by its export.
pub(crate) async fn restore(node: &Served, room: &str, export: &str) {
    let answer =
        node.rest().send(Method::POST, &format!("/v1/rooms/{room}/import?replace=true"), export).await;
    assert!(answer.status.is_success(), "{answer:?}");
}

/// Deletes a room, and imports its export. As after the restore of a cluster, the new life knows nothing of the deleted one.
pub(crate) async fn restore_deleted(node: &Served, room: &str, export: &str) {
    let answer = node.rest().delete(&format!("/v1/rooms/{room}?route=proxy")).await;
    assert!(answer.status.is_success(), "{answer:?}");
    restore(node, room, export).await;
}

pub(crate) async fn import(node: &Served, room: &str, export: &str) -> Value {
    node.rest().send(Method::POST, &format!("/v1/rooms/{room}/import"), export).await.body
}

#[tokio::test(start_paused = true)]
async fn import_gets_the_access_and_retention_of_a_new_room_and_a_generated_file_states_its_access() {
    let (_cluster, node) = one_node_with(|config| {
        config.granted_rooms = vec!["group:*".parse().unwrap()];
        let rules = json!([{ "rooms": "group:*", "retain": "1h", "retain_messages": 5 }]);
        config.retention = serde_json::from_value(rules).unwrap();
    })
    .await;
    let file = |options: Value| {
        let header = json!({ "version": 2, "room": "elsewhere", "created": 1, "first": 1, "next": 1, "options": options });
        format!("{}\n{}\n", json!({ "export": header }), json!({ "end": { "records": 0 } }))
    };
    let refused = import(&node, "group:a", &file(json!({ "presence": true, "proofs": false }))).await;
    assert!(refused["error"]["message"].as_str().unwrap().starts_with("line 1: options.access"), "{refused}");

    let open = file(json!({ "presence": true, "proofs": false, "access": "token", "retain_messages": 9 }));
    let imported = import(&node, "group:a", &open).await;
    assert_eq!(imported["changed_options"], json!({ "access": "granted", "retain_ms": 3_600_000 }));
    let options =
        r#""retain_ms":3600000,"retain_messages":9,"presence":true,"proofs":false,"access":"granted""#;
    assert!(export(&node, "group:a").await.contains(options));

    assert_eq!(import(&node, "lobby", &open).await["changed_options"], json!({}));
    assert!(export(&node, "lobby").await.contains(r#""access":"token""#));
}

#[tokio::test(start_paused = true)]
async fn any_node_exports_and_imports_a_room_of_several_steps_while_its_owner_changes() {
    let (cluster, owner, other) = two_nodes().await;
    for _ in 0..3 {
        owner.rest().post("/v1/rooms/a/messages", publish("a", &vec![json!(1); 800])).await;
    }
    let exported = export(&other, "a").await;
    let shard = cluster.shard_of("b");
    let submitted = cluster.submissions(shard);
    let moving = async {
        cluster.submitted(shard, submitted + 2).await;
        cluster.set_log(shard, Log::LosesOwner(other.id()));
    };
    let (imported, ()) = tokio::join!(import(&other, "b", &exported), moving);
    assert_eq!((&imported["room"], &imported["messages"]), (&json!("b"), &json!(2_400)), "{imported}");
    assert!(cluster.is_owned_by(shard, other.id()));
    assert!(export(&owner, "b").await.lines().skip(1).eq(exported.lines().skip(1)));

    assert_eq!(import(&owner, "b", &exported).await["error"]["code"], "already_exists");
    let gap = exported.replace(r#"{"offset":2000,"#, r#"{"offset":2001,"#);
    let error = "line 2001: its offset does not follow the one before";
    for node in [&owner, &other] {
        assert_eq!(import(node, "c", &gap).await["error"]["message"], error);
        assert_eq!(node.rest().get("/v1/rooms/c/export?route=proxy").await.code(), "not_found");
    }
}

/// Counts its events, and has another room and itself told of each.
const ECHO: &str = "
    import { app, tell, value } from 'roomkeeper:app';
    const count = value<number>('count');
    const add = () => { count.set((count.get() ?? 0) + 1); return count.get(); };
    export default app({
      on: { say(_, { room }) { tell('echo:other', { type: 'heard' }, 2_000); tell(room, { type: 'heard' }, 2_000); return add(); } },
      told: { heard() { add(); } },
    });";

#[tokio::test(start_paused = true)]
async fn room_with_an_app_continues_in_another_cluster_without_repeating_an_event() {
    let ((old_cluster, old), (new_cluster, new)) = (one_node().await, one_node().await);
    // The new cluster never reaches this version.
    (0..3).for_each(|_| _ = old_cluster.deploy("echo", ECHO));
    let said = publish("echo:a", &[json!({ "type": "say" })]);
    old.rest().post("/v1/rooms/echo:a/messages", said.clone()).await;
    let exported = export(&old, "echo:a").await;
    assert_eq!(import(&new, "echo:a", &exported).await["error"]["code"], "not_found");
    new_cluster.deploy("echo", ECHO);
    assert_eq!(import(&new, "echo:a", &exported).await["messages"], 1);

    let rows = async |node: &Served| node.rest().get("/v1/rooms/echo:a/rows").await.body;
    let before = rows(&new).await;
    assert_eq!(before, rows(&old).await);
    assert_eq!(
        (&before["rows"][0]["value"], &before["timers"][0]["event"]),
        (&json!(1), &json!({ "type": "heard" }))
    );
    assert_eq!(before["timers"].as_array().unwrap().len(), 1);
    let again = new.rest().post("/v1/rooms/echo:a/messages", said).await.body;
    assert_eq!((&again["answers"], &again["duplicates"]), (&json!([1]), &json!([true])));

    old.stop().await;
    until(&new, "app_tells_total{outcome=\"delivered\"}", 1.0).await;
    assert_eq!(rows(&new).await["rows"][0]["value"], 2);
    assert!(history(&new, "echo:other").await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn watch_of_a_deleted_room_shows_the_imported_one() {
    let (cluster, node) = one_node().await;
    cluster.deploy(
        "echo",
        &ECHO
            .replace("told: {", "views: { count: () => count.get() }, told: {")
            .replace("2_000", "2_000_000"),
    );
    node.rest().post("/v1/rooms/echo:a/messages", publish("echo:a", &[json!({ "type": "say" })])).await;
    let exported = export(&node, "echo:a").await;
    let mut watcher = node.client("/v1/ws").await;
    watcher.ok("watch", json!({ "room": "echo:a", "view": "count" })).await;
    node.rest().delete("/v1/rooms/echo:a").await;
    assert!(watcher.push().await.unwrap().to_string().contains("not_found"));
    import(&node, "echo:a", &exported).await;
    let push = watcher.push().await.unwrap().to_string();
    assert!(push.contains(r#""value":1"#), "{push}");
}
