//! Descriptions, mentions, settings and badges, as clients see them. The crate `room` tests their rules, and
//! `auth/conversations.rs` what a backend may do.

use http::Method;
use http_body_util::BodyExt;
use serde_json::{Value, json};

use crate::common::{Client, Served, one_node, two_nodes, uuid};
use crate::grants::{QUIET, assert_no_grant, rest};
use crate::transfer::export;

/// The year 2100.
const FAR: u64 = 4_102_444_800_000;

async fn socket(node: &Served, user: &str) -> Client {
    node.client(&format!("/v1/ws?user={user}")).await
}

fn in_team(mut fields: Value) -> Value {
    fields["room"] = "team".into();
    fields
}

/// Ann's socket, after she has created `team` with a title, receipts, Bob and Kim. Their grants have the offsets 1 and 2.
async fn create_team(node: &Served) -> Client {
    let mut ann = socket(node, "ann").await;
    let members = json!([{ "user": "bob" }, { "user": "kim" }]);
    ann.ok("create", in_team(json!({ "meta": { "title": "Lunch" }, "receipts": true, "members": members })))
        .await;
    ann
}

/// The fields of a publish of one message, which has these fields besides its id and data.
fn message(room: &str, mut fields: Value) -> Value {
    fields["id"] = uuid().into();
    fields["data"] = "+1".into();
    json!({ "room": room, "messages": [fields] })
}

fn mention_of_bob() -> Value {
    json!({ "mentions": { "users": ["bob"] } })
}

async fn mark_read(client: &mut Client, consumer: &str, offset: u64) {
    client.ok("commit", in_team(json!({ "consumer": consumer, "offset": offset }))).await;
}

/// Watches the summary of `team`, and returns its first value.
async fn watch(client: &mut Client, args: Value) -> Value {
    client.ok("watch", in_team(json!({ "view": "~cluster:summary", "args": args }))).await["value"].take()
}

/// The last push before the socket falls silent.
async fn settled(client: &mut Client) -> Value {
    let mut push = client.push().await.unwrap();
    while !client.is_quiet_for(QUIET).await {
        push = client.push().await.unwrap();
    }
    push["view"].take()
}

/// The values of these fields, with `null` for a missing one.
fn pick(object: &Value, fields: &[&str]) -> Value {
    fields.iter().map(|field| object[*field].clone()).collect()
}

#[tokio::test(start_paused = true)]
async fn create_if_missing_changes_nothing_and_meta_keeps_its_bytes() {
    const META: &str = r#"{"title": "Caf\u00e9", "price": 1.50}"#;
    let (_cluster, _first, second) = two_nodes().await;
    let ann = rest(&second, "ann");
    let body = format!(r#"{{"meta":{META},"receipts":true,"members":[{{"user":"bob"}}],"if_missing":true}}"#);
    let created = ann.send(Method::PUT, "/v1/rooms/team", &body).await;
    assert_eq!((created.status.as_u16(), created.body.get("existed")), (201, None));

    let other = r#"{"meta":{"title":"Other"},"if_missing":true}"#;
    let again = rest(&second, "bob").send(Method::PUT, "/v1/rooms/team", other).await;
    assert_eq!(again.status, 200);
    assert_eq!(pick(&again.body, &["existed", "life"]), json!([true, created.body["life"]]));
    assert_eq!(
        rest(&second, "eve").send(Method::PUT, "/v1/rooms/team", other).await.code(),
        "already_exists"
    );

    for path in ["/v1/rooms/team", "/v1/rooms/team/views/~cluster:summary"] {
        let bytes = ann.begin(Method::GET, path, "").await.into_body().collect().await.unwrap().to_bytes();
        let text = String::from_utf8_lossy(&bytes);
        assert!(text.contains(META) && text.contains(r#""receipts":true"#), "{text}");
    }
}

#[tokio::test(start_paused = true)]
async fn receipts_and_members_need_a_room_that_can_have_grants() {
    let (_cluster, node) = one_node().await;
    let mut ann = socket(&node, "ann").await;
    assert_eq!(ann.code("create", in_team(json!({ "receipts": true }))).await, "bad_request");
    assert_eq!(ann.code("create", json!({ "room": "~ann:notes", "members": [] })).await, "bad_request");
    ann.ok("create", in_team(json!({ "meta": { "title": "Open" } }))).await;
    assert_eq!(ann.code("describe", in_team(json!({ "receipts": true }))).await, "bad_request");
}

#[tokio::test(start_paused = true)]
async fn joined_client_hears_of_the_description_and_its_settings_until_it_is_revoked() {
    const DESCRIPTION: &[&str] = &["meta", "members", "member_count", "receipts"];
    let (_cluster, first, second) = two_nodes().await;
    let mut ann = create_team(&first).await;
    let mut bob = socket(&second, "bob").await;
    let value = watch(&mut bob, json!({ "joined": true })).await;
    assert_eq!(pick(&value, DESCRIPTION), json!([{ "title": "Lunch" }, ["ann", "bob", "kim"], 3, true]));

    let tea = json!({ "title": "Tea" });
    for (command, fields, expected) in [
        ("describe", json!({ "meta": tea }), json!([tea, ["ann", "bob", "kim"], 3, true])),
        ("revoke", json!({ "user": "kim" }), json!([tea, ["ann", "bob"], 2, true])),
        ("describe", json!({ "meta": {} }), json!([null, ["ann", "bob"], 2, true])),
        ("describe", json!({ "receipts": false }), json!([null, ["ann", "bob"], 2, null])),
        ("describe", json!({ "meta": tea }), json!([tea, ["ann", "bob"], 2, null])),
    ] {
        ann.ok(command, in_team(fields)).await;
        assert_eq!(pick(&settled(&mut bob).await["value"], DESCRIPTION), expected);
    }

    let setting = json!({ "level": "mentions", "muted_until": FAR });
    assert_eq!(rest(&first, "bob").post("/v1/rooms/team/notify", setting.clone()).await.body, setting);
    ann.ok("restrict", in_team(json!({ "user": "bob", "until": FAR }))).await;
    let value = settled(&mut bob).await["value"].take();
    assert_eq!(pick(&value, &["notify", "restricted_until", "meta"]), json!([setting, FAR, tea]));

    ann.ok("revoke", in_team(json!({ "user": "bob" }))).await;
    ann.ok("describe", in_team(json!({ "meta": { "title": "Without Bob" } }))).await;
    assert_no_grant(&bob.push().await.unwrap()["view"]["error"], "revoked");
    assert!(bob.is_quiet_for(QUIET).await);
}

#[tokio::test(start_paused = true)]
async fn summary_tells_the_default_level_while_a_room_without_meta_has_more_than_100_grants() {
    let (_cluster, first, second) = two_nodes().await;
    let mut ann = socket(&first, "ann").await;
    let members: Vec<Value> = (1..100).map(|n| json!({ "user": format!("user{n}") })).collect();
    ann.ok("create", in_team(json!({ "members": members }))).await;
    let mut member = socket(&second, "user1").await;
    assert_eq!(watch(&mut member, json!({ "joined": true })).await.get("default_level"), None);
    for (command, expected) in [("grant", json!(["mentions", null])), ("revoke", json!([null, 100]))] {
        ann.ok(command, in_team(json!({ "user": "bob" }))).await;
        let value = settled(&mut member).await["value"].take();
        assert_eq!(pick(&value, &["default_level", "member_count"]), expected, "{command}");
    }
}

#[tokio::test(start_paused = true)]
async fn message_makes_the_owner_neither_read_nor_send_the_meta() {
    const META_BYTES: u32 = 4_000;
    let (cluster, first, second) = two_nodes().await;
    let mut ann = create_team(&first).await;
    let meta = json!({ "title": "x".repeat(META_BYTES as usize) });
    ann.ok("describe", in_team(json!({ "meta": meta }))).await;
    let mut bob = socket(&second, "bob").await;
    watch(&mut bob, json!({})).await;
    assert!(bob.is_quiet_for(QUIET).await);

    let sent = || first.scrape().value("sockets_sent_bytes_total");
    let before = sent();
    cluster.take_counts();
    ann.publish(Some("team"), json!("news")).await;
    assert_eq!(pick(&settled(&mut bob).await["value"], &["unread", "meta"]), json!([1, meta]));
    assert!(cluster.take_counts().bytes < META_BYTES as usize);
    assert!(sent() - before < f64::from(META_BYTES));
}

#[tokio::test(start_paused = true)]
async fn inbox_counts_mentions_also_in_threads_and_a_joined_client_gets_a_push_only_for_those() {
    let (_cluster, first, second) = two_nodes().await;
    let mut ann = create_team(&first).await;
    let mut phone = socket(&second, "bob").await;
    let mut desk = socket(&second, "bob").await;
    watch(&mut phone, json!({})).await;
    watch(&mut desk, json!({ "joined": true })).await;
    for (fields, expected) in [
        (json!({ "mentions": { "users": ["kim"] } }), json!([1, null])),
        (mention_of_bob(), json!([2, 1])),
        (json!({}), json!([3, 1])),
        (json!({ "mentions": { "all": true } }), json!([4, 2])),
    ] {
        ann.ok("publish", message("team", fields)).await;
        assert_eq!(pick(&settled(&mut phone).await["value"], &["unread", "mentions"]), expected);
    }
    assert!(desk.is_quiet_for(QUIET).await);
    let in_thread = json!({ "mentions": { "users": ["bob"] }, "ref": uuid(), "thread": true });
    ann.ok("publish", message("team", in_thread)).await;
    assert_eq!(pick(&settled(&mut desk).await["value"], &["unread", "mentions"]), json!([4, 3]));
    mark_read(&mut desk, "read", 6).await;
    assert_eq!(pick(&settled(&mut phone).await["value"], &["unread", "mentions"]), json!([0, 1]));
}

#[tokio::test(start_paused = true)]
async fn seen_follows_the_members_cursors_only_in_lines_that_ask_for_it() {
    let (cluster, first, second) = two_nodes().await;
    let mut ann = create_team(&first).await;
    let mut kim = socket(&first, "kim").await;
    let mut plain = socket(&second, "bob").await;
    let mut bob = socket(&second, "bob").await;
    mark_read(&mut ann, "read", 1).await;
    assert_eq!(watch(&mut plain, json!({ "joined": true })).await.get("seen"), None);
    assert_eq!(watch(&mut bob, json!({ "joined": true, "seen": true })).await["seen"], json!({ "ann": 1 }));

    mark_read(&mut kim, "other", 1).await;
    assert!(bob.is_quiet_for(QUIET).await);
    mark_read(&mut kim, "read", 2).await;
    assert_eq!(settled(&mut bob).await["value"]["seen"], json!({ "ann": 1, "kim": 2 }));
    assert!(plain.is_quiet_for(QUIET).await);

    cluster.set_owner(cluster.shard_of("team"), Some(second.id()));
    assert!(bob.is_quiet_for(QUIET).await);
    let mut ann = socket(&second, "ann").await;
    ann.ok("revoke", in_team(json!({ "user": "kim" }))).await;
    assert_eq!(settled(&mut bob).await["value"]["seen"], json!({ "ann": 1 }));
    ann.ok("revoke", in_team(json!({ "user": "bob" }))).await;
    mark_read(&mut ann, "read", 2).await;
    assert_no_grant(&bob.push().await.unwrap()["view"]["error"], "revoked");
    assert!(bob.is_quiet_for(QUIET).await);
}

#[tokio::test(start_paused = true)]
async fn badge_adds_the_rooms_of_all_nodes_at_the_users_level() {
    const COUNTS: &[&str] = &["rooms", "messages", "mentions"];
    let (cluster, first, second) = two_nodes().await;
    let on_other_shard = |name: &String| cluster.shard_of(name) != cluster.shard_of("team");
    let far = &(0..).map(|n| format!("b{n}")).find(on_other_shard).unwrap();
    cluster.set_owner(cluster.shard_of(far), Some(second.id()));
    let mut ann = create_team(&first).await;
    ann.ok("create", json!({ "room": far, "members": [{ "user": "bob" }] })).await;
    for room in ["team", far.as_str()] {
        ann.ok("publish", message(room, json!({}))).await;
        ann.ok("publish", message(room, mention_of_bob())).await;
    }
    ann.ok("grant", in_team(json!({ "user": "eve", "since": "now" }))).await;

    let mut bob = socket(&second, "bob").await;
    for (setting, expected) in [
        (json!({ "level": "none" }), json!([1, 2, 1])),
        (json!({ "muted_until": FAR }), json!([1, 2, 1])),
        (json!({ "level": "mentions" }), json!([2, 3, 2])),
        (json!({}), json!([2, 4, 2])),
    ] {
        bob.ok("notify", in_team(setting)).await;
        assert_eq!(pick(&bob.ok("unread", json!({})).await["users"]["bob"], COUNTS), expected);
    }
    let ask = json!({ "users": ["bob", "eve", "bob"], "prefix": "te" });
    let users = rest(&second, "ann").post("/v1/unread", ask).await.body["users"].take();
    assert_eq!(
        (pick(&users["bob"], COUNTS), pick(&users["eve"], COUNTS)),
        (json!([1, 2, 1]), json!([0, 0, 0]))
    );

    cluster.set_owner(cluster.shard_of(far), None);
    let partial = bob.ok("unread", json!({})).await;
    assert_eq!((&partial["users"]["bob"]["rooms"], &partial["incomplete"]), (&json!(1), &json!(true)));
}

#[tokio::test(start_paused = true)]
async fn restriction_is_shown_to_its_user_and_to_managers() {
    let (_cluster, first, second) = two_nodes().await;
    let mut ann = create_team(&first).await;
    ann.ok("restrict", in_team(json!({ "user": "bob", "until": FAR }))).await;
    let error = socket(&second, "bob").await.call("publish", message("team", json!({}))).await.unwrap_err();
    assert_eq!(error["code"], "forbidden");
    assert!(error["message"].as_str().unwrap().starts_with(&format!("restricted until {FAR}")), "{error}");
    assert_eq!((&error["cause"], &error["until"]), (&json!("restricted"), &json!(FAR)));
    for (user, expected) in [("ann", json!(FAR)), ("bob", json!(FAR)), ("kim", Value::Null)] {
        let grants = rest(&second, user).get("/v1/rooms/team/grants").await.body["grants"].take();
        assert_eq!(pick(&grants[1], &["user", "restricted_until"]), json!(["bob", expected]), "{user}");
    }
}

#[tokio::test(start_paused = true)]
async fn restricted_user_neither_signals_nor_deletes_the_room() {
    let (_cluster, first, second) = two_nodes().await;
    let mut ann = create_team(&first).await;
    ann.ok("grant", in_team(json!({ "user": "bob", "actions": ["publish", "delete"] }))).await;
    ann.ok("restrict", in_team(json!({ "user": "bob", "until": FAR }))).await;
    let mut bob = socket(&second, "bob").await;
    for (command, fields) in [("signal", json!({ "data": "rude" })), ("delete", json!({}))] {
        let error = bob.call(command, in_team(fields)).await.unwrap_err();
        assert!(error["message"].as_str().unwrap().starts_with("restricted until"), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn restore_keeps_the_current_settings_unless_it_is_asked_for_the_saved_ones() {
    let (_cluster, first, second) = two_nodes().await;
    let mut ann = create_team(&first).await;
    ann.ok("restrict", in_team(json!({ "user": "kim", "until": FAR }))).await;
    let settings = |export: &str| -> Vec<Value> {
        let lines = export.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
        lines
            .filter(|line| ["description", "notify", "restriction"].iter().any(|it| line.get(it).is_some()))
            .collect()
    };
    let saved = export(&first, "team").await;
    ann.ok("restrict", in_team(json!({ "user": "kim", "until": 0 }))).await;
    ann.ok("restrict", in_team(json!({ "user": "bob", "until": FAR }))).await;
    ann.ok("notify", in_team(json!({ "level": "none" }))).await;
    ann.ok("describe", in_team(json!({ "meta": { "title": "Dinner" }, "receipts": false }))).await;
    let current = settings(&export(&first, "team").await);
    assert_eq!(current.len(), 3);

    for (query, expected) in [("", current), ("&grants=saved", settings(&saved))] {
        let path = format!("/v1/rooms/team/import?replace=true{query}");
        let answer = second.rest().send(Method::POST, &path, &saved).await;
        assert!(answer.status.is_success(), "{answer:?}");
        assert_eq!(settings(&export(&first, "team").await), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn page_counts_reactions_and_unread_replies_for_its_reader() {
    let (_cluster, first, second) = two_nodes().await;
    let mut ann = create_team(&first).await;
    let mut bob = socket(&first, "bob").await;
    let question = message("team", json!({}));
    let root = question["messages"][0]["id"].as_str().unwrap().to_owned();
    ann.ok("publish", question).await;
    let reaction = message("team", json!({ "ref": root, "unread": false }));
    bob.ok("publish", reaction.clone()).await;
    for _ in 0..2 {
        ann.ok("publish", message("team", json!({ "ref": root, "thread": true }))).await;
    }
    mark_read(&mut bob, &format!("thread:{root}"), 5).await;

    let totals = json!([{ "data": "+1", "users": 1, "own": [reaction["messages"][0]["id"]] }]);
    for (query, unread) in [("&threads=true", json!(1)), ("", Value::Null)] {
        let path = format!("/v1/rooms/team/messages?current=true&only=roots{query}");
        let page = rest(&second, "bob").get(&path).await.body;
        assert_eq!(pick(&page["items"][0], &["reaction_totals", "unread_replies"]), json!([totals, unread]));
    }
    assert_eq!(rest(&first, "bob").get("/v1/rooms/team/messages?threads=true").await.code(), "bad_request");
}

#[tokio::test(start_paused = true)]
async fn handler_sees_mentions() {
    const ECHO: &str = "
        import { app } from 'roomkeeper:app';
        export default app({ on: { say: (_, { mentions }) => mentions ?? 'nobody' } });";
    let (cluster, node) = one_node().await;
    cluster.deploy("echo", ECHO);
    let plain = json!({ "id": uuid(), "data": { "type": "say" } });
    let mention = json!({ "id": uuid(), "data": { "type": "say" }, "mentions": { "users": ["bob"] } });
    let publish = json!({ "room": "echo:a", "messages": [plain, mention] });
    let answers = socket(&node, "ann").await.ok("publish", publish).await["answers"].take();
    assert_eq!(answers, json!(["nobody", { "users": ["bob"], "all": false }]));
}

#[tokio::test(start_paused = true)]
async fn reply_in_a_thread_counts_everywhere_and_outlasts_a_queued_answer() {
    let (_cluster, first, second) = two_nodes().await;
    let mut ann = create_team(&first).await;
    let mut bob = socket(&second, "bob").await;
    let question = message("team", json!({}));
    let root = question["messages"][0]["id"].as_str().unwrap().to_owned();
    let thread = format!("thread:{root}");
    bob.ok("publish", question).await;
    let mut joined = socket(&second, "bob").await;
    watch(&mut joined, json!({ "joined": true })).await;
    ann.ok("publish", message("team", json!({ "ref": root, "thread": true }))).await;
    let threads = json!([{ "root": root, "unread": 1, "mentions": 0, "last": 4 }]);
    let line = settled(&mut joined).await;
    assert_eq!(pick(&line["value"], &["unread", "thread_unread", "threads"]), json!([0, 1, threads]));

    // The reply has waited in an outbox.
    bob.ok("publish", message("team", json!({ "ref": root, "thread": true, "sent": 1 }))).await;
    for (consumer, unread) in [("read", 1), (thread.as_str(), 0)] {
        mark_read(&mut bob, consumer, 5).await;
        let badge = bob.ok("unread", json!({})).await;
        let list = bob.ok("rooms", json!({ "granted": true, "consumer": "read" })).await;
        let join = socket(&second, "bob").await.ok("join", in_team(json!({ "consumer": "read" }))).await;
        let counts = [&badge["users"]["bob"]["messages"], &list["rooms"][0]["unread"], &join["unread"]];
        assert_eq!(counts, [&json!(unread); 3]);
    }
}
