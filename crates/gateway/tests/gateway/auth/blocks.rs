//! Blocks, from their route to every shard. The crate `room` tests what a copy means there.

use std::time::Duration;

use http::Method;
use roomkeeper_auth::Subject;
use roomkeeper_room::RoomOptions;
use roomkeeper_types::ShardId;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{EVERYTHING, master, nodes, open, rest, scope, token};
use crate::common::{Client, Cluster, Rest, Served, uuid};
use crate::grants::QUIET;

const ANN_BLOCKS_EVE: &str = "/v1/users/ann/blocks/eve";
/// Longer than a copier waits before it looks again.
const SETTLING: Duration = Duration::from_secs(5);

fn of_user(user: &str) -> String {
    token(user, scope("*", &["publish", "subscribe", "history", "create"]))
}

fn backend(node: &Served) -> Rest {
    rest(node, Some(&master("backend")))
}

async fn create(node: &Served, room: &str, members: &[&str]) {
    let members: Vec<_> = members.iter().map(|user| json!({ "user": user })).collect();
    let body = json!({ "members": members, "receipts": true }).to_string();
    assert_eq!(backend(node).send(Method::PUT, &format!("/v1/rooms/{room}"), &body).await.status, 201);
}

/// Creates a pair of Ann and Eve in each of the four shards. Two nodes share those.
async fn pairs() -> (Cluster, Served, Served, Vec<String>) {
    let (cluster, first, second) = nodes().await;
    let mut rooms = Vec::new();
    for shard in (0..4).map(ShardId) {
        cluster.set_owner(shard, Some(if shard.0 % 2 == 0 { first.id() } else { second.id() }));
        let room =
            (0..).map(|number| format!("dm:{number}")).find(|room| cluster.shard_of(room) == shard).unwrap();
        create(&first, &room, &["ann", "eve"]).await;
        rooms.push(room);
    }
    (cluster, first, second, rooms)
}

async fn can_eve_write(node: &Served, rooms: &[String]) -> Vec<bool> {
    let mut results = Vec::new();
    for room in rooms {
        let body = json!({ "messages": [{ "id": uuid(), "data": "hello" }] });
        let answer =
            rest(node, Some(&of_user("eve"))).post(&format!("/v1/rooms/{room}/messages"), body).await;
        assert!(answer.status == 200 || answer.code() == "forbidden", "{answer:?}");
        results.push(answer.status == 200);
    }
    results
}

/// The last value of a line before its socket falls silent. No value on the way may name Eve's text.
async fn settled(client: &mut Client) -> Value {
    let mut value = client.push().await.unwrap()["view"]["value"].take();
    while !client.is_quiet_for(QUIET).await {
        assert_ne!(value["last"]["data"], "hidden");
        value = client.push().await.unwrap()["view"]["value"].take();
    }
    value
}

fn line(value: &Value) -> Value {
    json!([value["unread"], value["last"]["data"], value["seen"].get("eve").is_some()])
}

#[tokio::test(start_paused = true)]
async fn block_holds_in_every_shard_from_its_reply_on_and_can_be_repeated() {
    let (_cluster, first, second, rooms) = pairs().await;
    for node in [&first, &second] {
        assert_eq!(backend(node).put(ANN_BLOCKS_EVE).await.body, json!({}));
        assert_eq!(can_eve_write(node, &rooms).await, [false; 4]);
        assert_eq!(
            backend(node).get("/v1/users/ann").await.body,
            json!({ "blocked": ["eve"], "locked_out": false })
        );
    }
    for node in [&first, &second] {
        assert_eq!(rest(node, Some(&of_user("ann"))).delete(ANN_BLOCKS_EVE).await.body, json!({}));
        assert_eq!(can_eve_write(node, &rooms).await, [true; 4]);
    }
}

#[tokio::test(start_paused = true)]
async fn concurrent_blocks_are_all_kept() {
    let (_cluster, first, second) = nodes().await;
    let block = async |number: usize| {
        let node = if number.is_multiple_of(2) { &first } else { &second };
        backend(node).put(&format!("/v1/users/ann/blocks/u{number}")).await.body
    };
    assert_eq!(futures::future::join_all((0..8).map(block)).await, vec![json!({}); 8]);
    assert_eq!(backend(&first).get("/v1/users/ann").await.body["blocked"].as_array().unwrap().len(), 8);
}

#[tokio::test(start_paused = true)]
async fn shard_without_an_owner_delays_no_other_and_gets_the_block_from_the_next_owner_of_the_list() {
    let (cluster, first, second, mut rooms) = pairs().await;
    let source = cluster.shard_of("~ann:blocks");
    let away = ShardId((source.0 + 1) % 4);
    cluster.set_owner(away, None);
    assert_eq!(backend(&first).put(ANN_BLOCKS_EVE).await.body, json!({ "pending": true }));
    let late = [rooms.remove(away.0 as usize)];
    assert_eq!(can_eve_write(&first, &rooms).await, [false; 3]);

    cluster.set_owner(source, Some(if source.0 % 2 == 0 { second.id() } else { first.id() }));
    sleep(SETTLING).await;
    cluster.set_owner(away, Some(first.id()));
    sleep(SETTLING).await;
    assert_eq!(can_eve_write(&first, &late).await, [false]);
    assert_eq!(backend(&first).put(ANN_BLOCKS_EVE).await.body, json!({}));
}

#[tokio::test(start_paused = true)]
async fn copies_follow_a_list_that_its_user_writes_or_deletes() {
    let (_cluster, first, _second, rooms) = pairs().await;
    let mut ann = open(&first, "/v1/ws", &of_user("ann")).await;
    for (data, can_write) in [
        (json!({ "users": [7, "", "eve"] }), false),
        (json!("no list"), true),
        (json!({ "users": ["eve"] }), false),
    ] {
        ann.publish(Some("~ann:blocks"), data).await;
        sleep(SETTLING).await;
        assert_eq!(can_eve_write(&first, &rooms).await, [can_write; 4]);
    }
    ann.ok("delete", json!({ "room": "~ann:blocks" })).await;
    sleep(SETTLING).await;
    assert_eq!(can_eve_write(&first, &rooms).await, [true; 4]);
}

#[tokio::test(start_paused = true)]
async fn new_owner_lifts_the_inherited_limits_of_own_rooms() {
    let (cluster, first, second) = nodes().await;
    let inherited = RoomOptions { retain_ms: Some(86_400_000), ..RoomOptions::default() };
    let rooms = [("~ann:blocks", json!(1)), ("~ann:inbox", json!(200)), ("~ann:notes", Value::Null)];
    rooms.iter().for_each(|(room, _)| cluster.create(room, inherited));
    cluster.set_owner_of_all(second.id());
    sleep(SETTLING).await;
    for (room, count) in rooms {
        let options =
            rest(&first, Some(&of_user("ann"))).get(&format!("/v1/rooms/{room}")).await.body["options"]
                .take();
        assert_eq!(
            (options["retain_ms"].is_null(), &options["retain_messages"]),
            (!count.is_null(), &count),
            "{room}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_user_and_a_backend_of_all_rooms_reach_a_list() {
    let (cluster, _first, node) = nodes().await;
    for stranger in [of_user("eve"), token("backend", scope("dm:*", &EVERYTHING))] {
        assert_eq!(rest(&node, Some(&stranger)).get("/v1/users/ann").await.code(), "forbidden");
        assert_eq!(rest(&node, Some(&stranger)).delete(ANN_BLOCKS_EVE).await.code(), "forbidden");
    }
    assert_eq!(rest(&node, None).put(ANN_BLOCKS_EVE).await.code(), "unauthorized");
    assert_eq!(backend(&node).put("/v1/users/ann/blocks/ann").await.code(), "bad_request");
    assert_eq!(backend(&node).post("/v1/block-copies/0", json!({})).await.code(), "not_found");

    let long = "x".repeat(121);
    assert_eq!(backend(&node).put(&format!("/v1/users/{long}/blocks/eve")).await.code(), "bad_request");
    assert_eq!(backend(&node).get(&format!("/v1/users/{long}")).await.body["blocked"], json!([]));

    cluster.revoke(Subject::User("a:b%c".to_owned()), None);
    assert_eq!(backend(&node).put("/v1/users/a%3Ab%25c/blocks/e%2Fve").await.body, json!({}));
    let user = backend(&node).get("/v1/users/a%3Ab%25c").await.body;
    assert_eq!((&user["blocked"], &user["locked_out"]), (&json!(["e/ve"]), &json!(true)));
}

#[tokio::test(start_paused = true)]
async fn nobody_is_invited_by_a_user_whom_they_have_blocked() {
    let (_cluster, _first, node) = nodes().await;
    let mut eve = open(&node, "/v1/ws", &of_user("eve")).await;
    let mut site = open(&node, "/v1/ws", &master("backend")).await;
    let with_ann = |room: &str| json!({ "room": room, "members": [{ "user": "ann" }], "if_missing": true });
    eve.ok("create", with_ann("earlier")).await;
    eve.ok("create", json!({ "room": "group", "members": [] })).await;
    backend(&node).put(ANN_BLOCKS_EVE).await;

    let refusal = eve.call("grant", json!({ "room": "group", "user": "ann" })).await.unwrap_err();
    assert_eq!(
        (&refusal["code"], &refusal["message"]),
        (&json!("forbidden"), &json!("you may not contact ann"))
    );
    assert_eq!(eve.code("create", with_ann("later")).await, "forbidden");
    assert_eq!(site.code("grant", json!({ "room": "group", "user": "ann", "by": "eve" })).await, "forbidden");
    assert_eq!(
        site.code("create", json!({ "room": "later", "members": [{ "user": "ann" }], "by": "eve" })).await,
        "forbidden"
    );
    assert_eq!(eve.code("grant", json!({ "room": "group", "user": "cat", "by": "bob" })).await, "forbidden");

    eve.ok("create", with_ann("earlier")).await;
    eve.ok("grant", json!({ "room": "earlier", "user": "ann", "actions": ["subscribe"] })).await;
    site.ok("grant", json!({ "room": "group", "user": "ann", "by": "cat" })).await;
}

#[tokio::test(start_paused = true)]
async fn line_leaves_out_a_blocked_senders_messages_and_receipt() {
    let (_cluster, first, second) = nodes().await;
    create(&first, "group", &["ann", "cat", "eve"]).await;
    let mut ann = open(&second, "/v1/ws", &of_user("ann")).await;
    let mut cat = open(&first, "/v1/ws", &of_user("cat")).await;
    let mut eve = open(&first, "/v1/ws", &of_user("eve")).await;
    let friendly = uuid();
    cat.ok("publish", json!({ "room": "group", "messages": [{ "id": friendly, "data": "one" }] })).await;
    let offset = eve.publish(Some("group"), json!("early")).await;
    eve.ok("commit", json!({ "room": "group", "consumer": "read", "offset": offset })).await;
    let watch = json!({ "room": "group", "view": "~cluster:summary", "args": { "seen": true } });
    assert_eq!(line(&ann.ok("watch", watch).await["value"]), json!([2, "early", true]));

    backend(&first).put(ANN_BLOCKS_EVE).await;
    assert_eq!(line(&settled(&mut ann).await), json!([1, "one", false]));
    cat.ok(
        "edit",
        json!({ "room": "group", "messages": [{ "id": uuid(), "ref": friendly, "data": "One" }] }),
    )
    .await;
    assert_eq!(line(&settled(&mut ann).await), json!([1, "One", false]));
    cat.publish(Some("group"), json!("two")).await;
    assert_eq!(line(&settled(&mut ann).await), json!([2, "two", false]));
    eve.publish(Some("group"), json!("hidden")).await;
    assert_eq!(line(&settled(&mut ann).await), json!([2, "two", false]));

    let own = rest(&second, Some(&of_user("ann")));
    assert_eq!(own.post("/v1/unread", json!({})).await.body["users"]["ann"]["messages"], 2);
    let listed = own.get("/v1/rooms?granted=true&consumer=read&last=true").await.body["rooms"][0].take();
    assert_eq!((&listed["unread"], &listed["last"]["data"]), (&json!(2), &json!("two")));

    backend(&first).delete(ANN_BLOCKS_EVE).await;
    assert_eq!(line(&settled(&mut ann).await), json!([4, "hidden", true]));
}

#[tokio::test(start_paused = true)]
async fn line_of_the_blocked_member_of_a_pair_shows_whether_they_can_write() {
    let (_cluster, first, second) = nodes().await;
    create(&first, "pair", &["ann", "eve"]).await;
    let mut eve = open(&second, "/v1/ws", &of_user("eve")).await;
    eve.ok("watch", json!({ "room": "pair", "view": "~cluster:summary" })).await;
    let can_write = |value: Value| value["actions"].as_array().unwrap().contains(&json!("publish"));
    backend(&first).put(ANN_BLOCKS_EVE).await;
    assert!(!can_write(settled(&mut eve).await));
    assert_eq!(eve.code("signal", json!({ "room": "pair", "data": "typing" })).await, "forbidden");
    backend(&first).post("/v1/rooms/pair/grant", json!({ "user": "cat" })).await;
    assert!(can_write(settled(&mut eve).await));
    backend(&first).post("/v1/rooms/pair/revoke", json!({ "user": "cat" })).await;
    assert!(!can_write(settled(&mut eve).await));
    backend(&first).delete(ANN_BLOCKS_EVE).await;
    assert!(can_write(settled(&mut eve).await));
}
