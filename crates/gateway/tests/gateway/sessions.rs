//! Sessions of apps: a room for each, found again at any node by a token. The worker is the real one.

use std::time::Duration;

use http::{Method, StatusCode};
use roomkeeper_auth::{SessionGrant, SessionKey};
use roomkeeper_room::RoomOptions;
use roomkeeper_types::Timestamp;
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::common::{Cluster, Log, Rest, Served, one_node, one_node_with, two_nodes, uuid};
use crate::metrics::until;

const SHOP: &str = include_str!("../../../../examples/apps/shop.ts");

/// A session that ends soon, and says so in the room `ends:…`.
const BRIEF: &str = "
    import { app, send, tell, value } from 'roomkeeper:app';
    const count = value<number>('count');
    export default app({
      session: { idle: '1s', lifetime: '2s' },
      on: {
        count(_, { from }) { count.set((count.get() ?? 0) + 1); return [count.get(), from]; },
        leave(_, { room }) { tell(room, { type: 'end' }); },
        fail() { count.set(-1); },
        remind({ types, to }, { room }) { for (const type of types) tell(to ?? room, { type }); },
      },
      told: { note() {}, bug() { throw new Error('a bug'); } },
      ended(why) {
        if (count.get() === -1) throw new Error('a bug');
        tell('ends:all', { type: 'ended', why, count: count.get() });
      },
    });";

fn login() -> Value {
    json!({ "type": "login", "user": "ann" })
}

fn add(item: &str) -> Value {
    json!({ "type": "add", "item": item })
}

/// The requests of a session's client, at this node.
fn with(node: &Served, begun: &Value) -> Rest {
    node.rest().with("authorization", format!("Bearer {}", begun["token"].as_str().unwrap()))
}

async fn begin(node: &Served, kind: &str, event: Value) -> Value {
    let answer = node.rest().post(&format!("/v1/sessions/{kind}"), event).await;
    assert_eq!(answer.status, StatusCode::CREATED, "{}", answer.body);
    answer.body
}

async fn use_it(node: &Served, begun: &Value, event: Value) -> (StatusCode, Value) {
    let mut answer = with(node, begun).post("/v1/session", event).await;
    let body = if answer.status.is_success() { answer.body["answer"].take() } else { answer.body };
    (answer.status, body)
}

/// What `ends:all` was told, once it is so much.
async fn ends(node: &Served, count: usize) -> Vec<Value> {
    let begun = Instant::now();
    loop {
        let (answer, _) = node.rest().follow(Method::GET, "/v1/rooms/ends:all/messages", "").await;
        let items = answer.body["items"].as_array().cloned().unwrap_or_default();
        if items.len() >= count {
            return items.into_iter().map(|mut item| item["data"].take()).collect();
        }
        assert!(begun.elapsed() < Duration::from_secs(20), "{items:?}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Waits until the session's room is deleted.
async fn gone(node: &Served, begun: &Value) {
    let path = format!("/v1/rooms/{}", begun["room"].as_str().unwrap());
    let since = Instant::now();
    while node.rest().follow(Method::GET, &path, "").await.0.status != StatusCode::NOT_FOUND {
        assert!(since.elapsed() < Duration::from_secs(20), "the room stays");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn session_begun_at_one_node_is_used_at_every_other_by_its_token() {
    let (cluster, owner, other) = two_nodes().await;
    cluster.deploy("shop", SHOP);
    for asked in [&owner, &other] {
        let begun = begin(asked, "shop", login()).await;
        assert_eq!(begun["answer"], "hello, ann");
        let room = begun["room"].as_str().unwrap();
        assert!(room.starts_with("shop:") && room.len() == 37, "{room}");
        for (count, node) in (1..).zip([&owner, &other]) {
            assert_eq!(use_it(node, &begun, add("tea")).await, (StatusCode::OK, json!({ "tea": count })));
        }
        // Its page joins the room with the token, and sees no other.
        let mut page = other.client("/v1/ws").await;
        let hello = page.ok("hello", json!({ "token": begun["token"] })).await;
        page.ok("join", json!({ "room": room, "from": "beginning" })).await;
        let items = page.messages(3).await;
        assert_eq!((&items[1]["data"], &items[1]["from"]), (&add("tea"), &hello["user"]));
        assert_eq!(page.code("join", json!({ "room": "shop:another" })).await, "forbidden");
    }
}

#[tokio::test(start_paused = true)]
async fn event_sent_again_has_the_same_answer_and_a_refused_first_one_begins_nothing() {
    let (cluster, node) = one_node().await;
    cluster.deploy("shop", SHOP);
    let refused = node.rest().post("/v1/sessions/shop", add("tea")).await;
    assert_eq!((refused.status, refused.code()), (StatusCode::UNPROCESSABLE_ENTITY, "invalid"));
    assert_eq!(refused.body["error"]["items"][0]["reason"], "log in first");
    assert_eq!(node.rest().get("/v1/rooms").await.body["rooms"], json!([]));

    let begun = begin(&node, "shop", login()).await;
    let path = format!("/v1/session?id={}", uuid());
    for _ in 0..2 {
        let answer = with(&node, &begun).post(&path, add("tea")).await;
        assert_eq!(answer.body["answer"], json!({ "tea": 1 }));
    }
}

#[tokio::test(start_paused = true)]
async fn owner_lost_with_an_unknown_outcome_costs_no_event_and_begins_one_session() {
    let (cluster, owner, other) = two_nodes().await;
    cluster.deploy("shop", SHOP);
    for shard in 0..4 {
        cluster.set_log(roomkeeper_types::ShardId(shard), Log::LosesOwner(other.id()));
    }
    let begun = begin(&owner, "shop", login()).await;
    assert_eq!(begun["answer"], "hello, ann");
    assert_eq!(owner.rest().get("/v1/rooms").await.body["rooms"].as_array().unwrap().len(), 1);
    cluster.set_owner_of_all(owner.id());
    let shard = cluster.shard_of(begun["room"].as_str().unwrap());
    cluster.set_log(shard, Log::LosesOwner(other.id()));
    assert_eq!(use_it(&owner, &begun, add("tea")).await.1, json!({ "tea": 1 }));
    assert_eq!(use_it(&owner, &begun, add("tea")).await.1, json!({ "tea": 2 }));
}

#[tokio::test(start_paused = true)]
async fn session_ends_once_by_idleness_lifetime_its_app_or_its_client() {
    let (cluster, owner, other) = two_nodes().await;
    cluster.deploy("brief", BRIEF);
    cluster.create("ends:all", RoomOptions::default());
    let count = json!({ "type": "count" });

    let idle = begin(&owner, "brief", count.clone()).await;
    cluster.set_owner(cluster.shard_of(idle["room"].as_str().unwrap()), Some(other.id()));
    let said = json!({ "type": "ended", "why": "idle", "count": 1 });
    assert_eq!(ends(&owner, 1).await, std::slice::from_ref(&said));
    gone(&owner, &idle).await;
    let (status, error) = use_it(&owner, &idle, count.clone()).await;
    assert_eq!((status, &error["error"]["code"]), (StatusCode::GONE, &json!("gone")));

    // Used all the time, it lives as long as it may.
    let since = Instant::now();
    let busy = begin(&owner, "brief", count.clone()).await;
    while use_it(&other, &busy, count.clone()).await.0 == StatusCode::OK {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert!(since.elapsed() >= Duration::from_millis(1_900), "{:?}", since.elapsed());
    assert_eq!(ends(&owner, 2).await[1]["why"], "lifetime");

    let closed = begin(&owner, "brief", count.clone()).await;
    for _ in 0..2 {
        assert_eq!(with(&other, &closed).delete("/v1/session").await.status, StatusCode::OK);
    }
    assert_eq!(ends(&owner, 3).await[2]["why"], "closed");

    let left = begin(&owner, "brief", json!({ "type": "leave" })).await;
    assert_eq!(ends(&owner, 4).await[3]["why"], "closed");
    gone(&owner, &left).await;
    assert_eq!(ends(&owner, 4).await.len(), 4);
}

#[tokio::test(start_paused = true)]
async fn app_that_keeps_failing_at_the_end_does_not_keep_the_room() {
    let (cluster, node) = one_node_with(|config| config.removed_app_grace = Duration::from_millis(300)).await;
    cluster.deploy("brief", BRIEF);
    gone(&node, &begin(&node, "brief", json!({ "type": "fail" })).await).await;
}

/// [`BRIEF`], with sessions that outlast a test.
fn lasting() -> String {
    BRIEF.replace("idle: '1s', lifetime: '2s'", "")
}

async fn with_lasting() -> (Cluster, Served) {
    let (cluster, node) = one_node().await;
    cluster.deploy("lasting", &lasting());
    cluster.create("ends:all", RoomOptions::default());
    (cluster, node)
}

fn remind(types: &[&str]) -> Value {
    json!({ "type": "remind", "types": types })
}

#[tokio::test(start_paused = true)]
async fn end_that_is_due_together_with_other_timers_runs_ended_and_deletes_the_room() {
    let (_cluster, node) = with_lasting().await;
    for (count, types) in (1..).zip([["end", "note"], ["note", "end"], ["bug", "end"]]) {
        gone(&node, &begin(&node, "lasting", remind(&types)).await).await;
        assert_eq!(ends(&node, count).await.len(), count);
    }
}

#[tokio::test(start_paused = true)]
async fn refused_timer_beside_the_check_of_its_time_does_not_end_a_session() {
    let (_cluster, node) = with_lasting().await;
    let begun = begin(&node, "lasting", remind(&["unknown", "expire"])).await;
    until(&node, "app_tells_total{outcome=\"delivered\"}", 1.0).await;
    assert_eq!(use_it(&node, &begun, json!({ "type": "count" })).await.0, StatusCode::OK);
}

#[tokio::test(start_paused = true)]
async fn session_whose_time_is_checked_under_a_broken_version_ends_properly_under_the_next() {
    let (cluster, node) = with_lasting().await;
    cluster.deploy("brief", &BRIEF.replace("ended(why) {", "ended(why) { throw new Error('broken');"));
    let begun = begin(&node, "brief", json!({ "type": "count" })).await;
    node.logged("broken").await;
    assert_eq!(use_it(&node, &begun, json!({ "type": "count" })).await.0, StatusCode::GONE);
    cluster.deploy(
        "brief",
        &BRIEF.replace("ended(why) {", "upgrade() { throw new Error('worse'); }, ended(why) {"),
    );
    node.logged("worse").await;
    cluster.deploy("brief", BRIEF);
    assert_eq!(ends(&node, 1).await[0]["count"], 1);
    gone(&node, &begun).await;
}

#[tokio::test(start_paused = true)]
async fn event_of_another_room_does_not_bring_a_session_back() {
    let (_cluster, node) = with_lasting().await;
    let ended = begin(&node, "lasting", remind(&["end"])).await;
    gone(&node, &ended).await;
    begin(&node, "lasting", json!({ "type": "remind", "types": ["note"], "to": ended["room"] })).await;
    node.logged("the session is over").await;
    assert_eq!(use_it(&node, &ended, json!({ "type": "count" })).await.0, StatusCode::GONE);
}

#[tokio::test(start_paused = true)]
async fn function_that_places_sessions_is_no_view_for_clients() {
    let (cluster, node) = one_node().await;
    cluster.deploy("placed", &lasting().replace("session: {", "session: { place: () => 99"));
    let begun = begin(&node, "placed", remind(&[])).await;
    let path = format!("/v1/rooms/{}/views/session.place", begun["room"].as_str().unwrap());
    let answer = node.rest().get(&path).await;
    assert!(answer.status.is_client_error(), "{}", answer.body);
}

#[tokio::test(start_paused = true)]
async fn sessions_of_a_removed_app_wait_for_it_and_then_end() {
    let (cluster, node) =
        one_node_with(|config| config.removed_app_grace = Duration::from_millis(2_500)).await;
    cluster.deploy("brief", BRIEF);
    let count = json!({ "type": "count" });
    let begun = begin(&node, "brief", count.clone()).await;
    cluster.remove_app("brief");
    let waits = use_it(&node, &begun, count.clone()).await;
    assert_eq!(
        (waits.0, &waits.1["error"]["code"]),
        (StatusCode::SERVICE_UNAVAILABLE, &json!("unavailable"))
    );
    let path = format!("/v1/rooms/{}", begun["room"].as_str().unwrap());
    tokio::time::sleep(Duration::from_millis(1_500)).await;
    assert_eq!(
        node.rest().get(&path).await.status,
        StatusCode::OK,
        "its idle time is over, but not the grace"
    );
    gone(&node, &begun).await;
    let over = use_it(&node, &begun, count.clone()).await;
    assert_eq!((over.0, &over.1["error"]["code"]), (StatusCode::GONE, &json!("gone")));
    assert_eq!(node.rest().post("/v1/sessions/brief", count).await.code(), "not_found");
}

#[tokio::test(start_paused = true)]
async fn session_that_is_over_or_does_not_answer_is_followed_by_a_new_one() {
    let (cluster, node) = one_node().await;
    cluster.deploy("brief", BRIEF);
    let count = json!({ "type": "count" });
    let first = begin(&node, "brief", count.clone()).await;
    with(&node, &first).delete("/v1/session").await;
    let second = with(&node, &first).post("/v1/session?else=new", count.clone()).await;
    assert_eq!(second.status, StatusCode::CREATED, "{}", second.body);
    // It is still the same visitor's.
    assert_eq!(second.body["answer"], first["answer"]);
    assert_ne!(second.body["room"], first["room"]);

    let shard = cluster.shard_of(second.body["room"].as_str().unwrap());
    cluster.set_log(shard, Log::Stalls);
    let late = with(&node, &second.body).post("/v1/session?timeout_ms=100", count.clone()).await;
    assert_eq!((late.status, late.code()), (StatusCode::GATEWAY_TIMEOUT, "timeout"));
    // Some of the new ones fall onto the shard that stalls.
    for _ in 0..10 {
        let rest = with(&node, &second.body);
        let again = rest.post("/v1/session?timeout_ms=100&else=new", count.clone());
        if let Ok(again) = tokio::time::timeout(Duration::from_secs(1), again).await {
            assert_eq!(again.body["answer"][0], 1, "{}", again.body);
            cluster.set_log(shard, Log::Works);
            return;
        }
    }
    panic!("no new session within ten attempts");
}

#[tokio::test(start_paused = true)]
async fn token_changed_expired_or_of_another_cluster_and_unknown_kind_are_told_apart() {
    let (cluster, node) = one_node().await;
    cluster.deploy("shop", SHOP);
    cluster.deploy("poll", include_str!("../../../../examples/apps/poll.ts"));
    let begun = begin(&node, "shop", login()).await;
    let token = begun["token"].as_str().unwrap();
    let middle = token.len() / 2;
    let other = if &token[middle..=middle] == "a" { "b" } else { "a" };
    let changed = format!("{}{other}{}", &token[..middle], &token[middle + 1..]);
    let grant = |expires| SessionGrant {
        room: begun["room"].as_str().unwrap().parse().unwrap(),
        user: "ann".parse().unwrap(),
        expires: Timestamp(expires),
        begins: false,
        issued: None,
        id: None,
        key: None,
        issuer: None,
        renewable_until: None,
    };
    let seal = |secret: &str, expires| SessionKey::new(secret.as_bytes()).seal(&grant(expires)).unwrap();
    let table = [
        (changed, "unauthorized"),
        (seal("another cluster", u64::MAX), "forbidden"),
        (seal("what nodes of these tests share", 1_000), "gone"),
        ("eyJh.b.c".to_owned(), "unauthorized"),
    ];
    for (token, code) in table {
        let rest = node.rest().with("authorization", format!("Bearer {token}"));
        assert_eq!(rest.post("/v1/session", login()).await.code(), code, "{token}");
        assert_eq!(rest.delete("/v1/session").await.code(), code, "{token}");
    }
    for (kind, code) in [("bakery", "not_found"), ("poll", "not_found"), ("a%20b", "bad_request")] {
        let refused = node.rest().post(&format!("/v1/sessions/{kind}"), login()).await;
        assert_eq!(refused.code(), code, "{kind}: {}", refused.body);
    }
    let rest = node.rest();
    for body in ["", "{", "1 2", r#"1, "room": "a""#] {
        let refused = rest.send(Method::POST, "/v1/sessions/shop", body).await;
        assert_eq!(refused.code(), "bad_request", "{body}: {}", refused.body);
    }
}

/// Deploys an app that places its sessions so. Returns the nodes that own ten new ones, asked for at the first node.
async fn owners(cluster: &Cluster, asked: &Served, place: &str) -> Vec<bool> {
    let app = format!("app{}", place.len());
    cluster.deploy(&app, &BRIEF.replace("session: {", &format!("session: {{ place: {place},")));
    let mut owners = Vec::new();
    for _ in 0..10 {
        let begun = begin(asked, &app, json!({ "type": "count" })).await;
        owners.push(cluster.is_owned_by(cluster.shard_of(begun["room"].as_str().unwrap()), asked.id()));
    }
    owners
}

#[tokio::test(start_paused = true)]
async fn session_goes_on_when_its_key_is_replaced_and_ends_when_it_is_withdrawn() {
    let (cluster, owner, other) = two_nodes().await;
    cluster.deploy("shop", SHOP);
    cluster.set_session_secrets(&[1]);
    let old = begin(&owner, "shop", login()).await;
    cluster.set_session_secrets(&[1, 2]);
    let new = begin(&owner, "shop", login()).await;
    for node in [&owner, &other] {
        assert_eq!(use_it(node, &old, add("tea")).await.0, StatusCode::OK);
        assert_eq!(use_it(node, &new, add("tea")).await.0, StatusCode::OK);
    }
    cluster.set_session_secrets(&[2]);
    let ended = use_it(&other, &old, add("tea")).await;
    assert_eq!((ended.0, &ended.1["error"]["code"]), (StatusCode::FORBIDDEN, &json!("forbidden")));
    assert_eq!(use_it(&other, &new, add("tea")).await.0, StatusCode::OK);
}

#[tokio::test(start_paused = true)]
async fn session_is_owned_by_the_node_that_its_app_wants() {
    let (cluster, first, second) = two_nodes().await;
    let [a, b, c, _] = [0, 1, 2, 3].map(roomkeeper_types::ShardId);
    cluster.set_owner(b, Some(second.id()));
    cluster.set_owner(c, Some(second.id()));
    assert_eq!(owners(&cluster, &first, "'local'").await, [true; 10]);
    let in_turn = owners(&cluster, &first, "'round_robin'").await;
    assert!(in_turn.windows(2).all(|two| two[0] != two[1]), "{in_turn:?}");
    cluster.set_idle(c);
    assert_eq!(owners(&cluster, &first, "'least_loaded'").await, [false; 10]);
    cluster.set_idle(a);
    assert_eq!(owners(&cluster, &first, "'least_loaded'").await, [true; 10]);
    let elsewhere = "(event, nodes) => event.type === 'count' ? nodes.find((node) => !node.here).node : 99";
    assert_eq!(owners(&cluster, &first, elsewhere).await, [false; 10]);
    // A node that is none, and a function that fails, mean this one.
    assert_eq!(owners(&cluster, &first, "() => 99").await, [true; 10]);
    assert_eq!(owners(&cluster, &first, "() => { throw new Error('a bug') }").await, [true; 10]);
}

#[tokio::test(start_paused = true)]
async fn sessions_at_a_node_have_a_bound() {
    let (cluster, node) = one_node_with(|config| config.max_sessions_per_node = 3).await;
    cluster.deploy("shop", SHOP);
    for _ in 0..3 {
        begin(&node, "shop", login()).await;
    }
    let refused = node.rest().post("/v1/sessions/shop", login()).await;
    assert_eq!((refused.status, refused.code()), (StatusCode::TOO_MANY_REQUESTS, "rate_limited"));
}
