//! Rooms with an app, which handles what is published before it is stored. The worker is the real one.

use std::time::Duration;

use http::{Method, StatusCode};
use roomkeeper_host::config::RateLimits;
use roomkeeper_room::RoomOptions;
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::common::{Client, Cluster, Log, PATIENCE, Served, Way, one_node, one_node_with, two_nodes, uuid};

const CLOCK: &str = include_str!("../../../../examples/apps/clock.ts");

/// Adds up what it is told, and answers with the sum.
const SUM: &str = "
    import { app, refuse, send, value } from 'roomkeeper:app';
    const sum = value<number>('sum');
    export default app({
      on: {
        add({ n }) { sum.set((sum.get() ?? 0) + n); return sum.get(); },
        silent() {},
        announce({ n }) { send({ announced: n }); send(n); },
        refuse: () => refuse('as you wish'),
        fail() { throw new Error('a bug'); },
        loop() { for (;;); },
      },
    });";

fn message(data: Value) -> Value {
    json!({ "id": uuid(), "data": data })
}

pub(crate) fn publish(room: &str, events: &[Value]) -> Value {
    json!({ "room": room, "messages": events.iter().cloned().map(message).collect::<Vec<_>>() })
}

pub(crate) fn add(n: u32) -> Value {
    json!({ "type": "add", "n": n })
}

fn start(entry: &str, at: u32) -> Value {
    json!({ "type": "start", "entry": entry, "at": at })
}

fn stop(entry: &str, at: u32) -> Value {
    json!({ "type": "stop", "entry": entry, "at": at })
}

/// What the app answered to one event.
async fn answer(client: &mut Client, room: &str, event: Value) -> Value {
    client.ok("publish", publish(room, &[event])).await["answers"][0].take()
}

/// The data of all messages of a room, which may not exist yet.
pub(crate) async fn history(node: &Served, room: &str) -> Vec<Value> {
    let mut answer = node.rest().get(&format!("/v1/rooms/{room}/messages?limit=1000")).await;
    let items = answer.body["items"].as_array_mut();
    items.into_iter().flatten().map(|item| item["data"].take()).collect()
}

pub(crate) async fn with_sum() -> (Cluster, Served, Client) {
    let (cluster, node) = one_node().await;
    cluster.deploy("sum", SUM);
    let client = node.client("/v1/ws").await;
    (cluster, node, client)
}

#[tokio::test(start_paused = true)]
async fn clock_runs_one_entry_at_a_time_whichever_way_clients_come() {
    for way in Way::ALL {
        let (cluster, owner, other) = two_nodes().await;
        cluster.deploy("clock", CLOCK);
        let room = "clock:ann";
        let mut client = way.open(&owner, &other, room, "ann").await;
        let features = client.ok("hello", json!({})).await["features"].take();
        assert_eq!(
            features,
            json!([
                "apps",
                "views",
                "grants",
                "edits",
                "lineage",
                "pages",
                "summaries",
                "conversations",
                "search",
                "files",
                "compact"
            ])
        );
        client.ok("publish", publish(room, &[start("a", 1)])).await;
        let error = client.call("publish", publish(room, &[stop("b", 2)])).await.unwrap_err();
        assert_eq!((&error["code"], &error["retry"]), (&json!("invalid"), &json!(false)), "{way:?}");
        assert_eq!(error["items"][0]["reason"], "b is not running");

        // All or nothing: the second start of a publish undoes the first.
        client.ok("publish", publish(room, &[stop("a", 3)])).await;
        let twice = publish(room, &[start("b", 4), start("c", 5)]);
        let error = client.call("publish", twice.clone()).await.unwrap_err();
        let item = json!({ "id": twice["messages"][1]["id"], "index": 1, "reason": "b is still running" });
        assert_eq!(error["items"], json!([item]), "{way:?}");
        client.ok("publish", publish(room, &[start("c", 6), stop("c", 7), start("d", 8)])).await;
        let stored = [start("a", 1), stop("a", 3), start("c", 6), stop("c", 7), start("d", 8)];
        assert_eq!(history(&owner, room).await, stored);
    }
}

#[tokio::test(start_paused = true)]
async fn rows_are_read_in_pages_and_by_table() {
    let (cluster, owner, other) = two_nodes().await;
    cluster.deploy("clock", CLOCK);
    let events = [start("a", 1), stop("a", 2), start("a&b", 3)];
    owner.client("/v1/ws").await.ok("publish", publish("clock:ann", &events)).await;
    let rows =
        async |query: &str| other.rest().get(&format!("/v1/rooms/clock:ann/rows?route=proxy&{query}")).await;
    let expected = [
        json!({ "table": "entries", "key": "a", "value": { "from": 1, "to": 2 } }),
        json!({ "table": "entries", "key": "a&b", "value": { "from": 3 } }),
        json!({ "table": "newest", "key": "", "value": { "entry": "a&b" } }),
    ];
    let mut query = "limit=1".to_owned();
    for row in &expected {
        let page = rows(&query).await.body;
        assert_eq!(page["rows"], json!([row]));
        let after = page["next"].as_str().unwrap().replace('\0', "%00").replace('&', "%26");
        query = format!("limit=1&after={after}");
    }
    assert_eq!(rows(&query).await.body, json!({ "rows": [], "timers": [] }));
    assert_eq!(rows("table=entries").await.body["rows"], json!(expected[..2]));
    assert_eq!(rows("table=entr").await.body["rows"], json!([]));
    assert_eq!(rows("limit=0").await.code(), "bad_request");
    owner.rest().put("/v1/rooms/plain").await;
    assert_eq!(owner.rest().get("/v1/rooms/plain/rows").await.code(), "bad_request");
}

#[tokio::test(start_paused = true)]
async fn publish_over_http_is_answered_by_the_app() {
    let (cluster, owner, other) = two_nodes().await;
    cluster.deploy("sum", SUM);
    for node in [&owner, &other] {
        let path = "/v1/rooms/sum:http/messages";
        let events = [add(1), json!({ "type": "silent" })];
        let body = publish("sum:http", &events).to_string();
        let (answer, _) = node.rest().follow(Method::POST, path, &body).await;
        let sum = if node.id() == owner.id() { 1 } else { 2 };
        assert_eq!(answer.body["answers"], json!([sum, null]));
        // The same again has the same answer.
        let (again, _) = node.rest().follow(Method::POST, path, &body).await;
        assert_eq!(
            (&again.body["answers"], &again.body["duplicates"]),
            (&json!([sum, null]), &json!([true, true]))
        );
        let body = publish("sum:http", &[json!({ "type": "refuse" })]).to_string();
        let (refused, _) = node.rest().follow(Method::POST, path, &body).await;
        assert_eq!((refused.status, refused.code()), (StatusCode::UNPROCESSABLE_ENTITY, "invalid"));
        assert_eq!(refused.body["error"]["items"][0]["reason"], "as you wish");
    }
    // Without an app nothing changes.
    let plain = owner.rest().post("/v1/rooms/sum/messages", publish("sum", &[add(1)])).await;
    assert_eq!((plain.status, plain.body.get("answers")), (StatusCode::OK, None));
}

#[tokio::test(start_paused = true)]
async fn events_that_queue_are_handled_one_upon_the_other_in_their_order() {
    let (cluster, _node, mut client) = with_sum().await;
    answer(&mut client, "sum:a", add(1)).await;
    let shard = cluster.shard_of("sum:a");
    cluster.set_log(shard, Log::Stalls);
    for n in 0..100 {
        // Some answer nothing, and take more offsets than their own.
        let event = if n % 10 == 9 { json!({ "type": "announce", "n": n }) } else { add(1) };
        client.send("publish", publish("sum:a", &[event])).await;
    }
    cluster.set_log(shard, Log::Works);
    let mut sum = 1;
    for n in 0..100 {
        let reply = client.reply().await;
        if n % 10 != 9 {
            sum += 1;
            assert_eq!(reply["ok"]["answers"], json!([sum]), "{reply}");
        }
    }
    let announced = history(&_node, "sum:a").await.into_iter().filter(|data| data.get("announced").is_some());
    assert_eq!(announced.count(), 10);
}

#[tokio::test(start_paused = true)]
async fn owner_lost_with_an_unknown_outcome_costs_no_event_and_doubles_none() {
    for way in Way::ALL {
        let (cluster, owner, other) = two_nodes().await;
        cluster.deploy("sum", SUM);
        let (room, shard) = ("sum:moves", cluster.shard_of("sum:moves"));
        let mut client = way.open(&owner, &other, room, "ann").await;
        assert_eq!(answer(&mut client, room, add(1)).await, 1, "{way:?}");
        cluster.set_log(shard, Log::LosesOwner(other.id()));
        let events: Vec<Value> = (0..5).map(|_| publish(room, &[add(1)])).collect();
        for event in &events {
            client.send("publish", event.clone()).await;
        }
        for sum in 2..=6 {
            let reply = client.reply().await;
            assert_eq!(reply["ok"]["answers"], json!([sum]), "{way:?}: {reply}");
        }
        // The same user gets the same answers again, wherever it asks.
        let mut again = other.client("/v1/ws").await;
        again.ok("hello", json!({ "user": "ann" })).await;
        for (sum, event) in (2..).zip(&events) {
            let ok = again.ok("publish", event.clone()).await;
            assert_eq!((&ok["answers"], &ok["duplicates"]), (&json!([sum]), &json!([true])), "{way:?}");
        }
        assert_eq!(answer(&mut again, room, add(1)).await, 7, "{way:?}");
    }
}

/// The owner stays, but does not learn that its entry was applied. What it believes of the room is outdated then.
#[tokio::test(start_paused = true)]
async fn event_with_an_unknown_outcome_is_answered_when_it_is_sent_again() {
    let (cluster, _node, mut client) = with_sum().await;
    let shard = cluster.shard_of("sum:a");
    assert_eq!(answer(&mut client, "sum:a", add(0)).await, 0);
    assert_eq!(answer(&mut client, "sum:a", add(1)).await, 1);
    let event = publish("sum:a", &[add(10)]);
    cluster.set_log(shard, Log::LosesAnswers);
    assert_eq!(client.code("publish", event.clone()).await, "unavailable");
    cluster.set_log(shard, Log::Works);
    client.ok("join", json!({ "room": "sum:a" })).await;
    let ok = client.ok("publish", event).await;
    assert_eq!((&ok["answers"], &ok["duplicates"]), (&json!([11]), &json!([true])));
    assert_eq!(answer(&mut client, "sum:a", add(100)).await, 111);
}

/// An entry of unknown outcome is applied after the owner has read the room. The second of the next two events then expects the
/// very offset that the room has, although the first one was not stored.
#[tokio::test(start_paused = true)]
async fn entry_that_is_applied_late_does_not_take_the_place_of_an_event() {
    let (cluster, node, mut client) = with_sum().await;
    let (room, shard) = ("sum:a", cluster.shard_of("sum:a"));
    assert_eq!(answer(&mut client, room, add(0)).await, 0);
    let unknown = publish(room, &[add(1)]);
    cluster.set_log(shard, Log::LosesAnswers);
    assert_eq!(client.code("publish", unknown.clone()).await, "unavailable");

    cluster.set_log(shard, Log::Stalls);
    let before = cluster.submissions(shard);
    let mut client = node.client("/v1/ws").await;
    client.send("publish", unknown).await;
    cluster.submitted(shard, before + 1).await;
    cluster.append_row(shard, room, "late", json!(true));
    client.send("publish", publish(room, &[add(10)])).await;
    client.send("publish", publish(room, &[add(100)])).await;
    // Answered at once, so both events have been read.
    client.ok("hello", json!({})).await;
    cluster.set_log(shard, Log::Works);
    for sum in [1, 11, 111] {
        assert_eq!(client.reply().await["ok"]["answers"], json!([sum]));
    }
    assert_eq!(history(&node, room).await, [add(0), add(1), json!({}), add(10), add(100)]);
}

/// The owner goes by what its last event left, and is wrong.
#[tokio::test(start_paused = true)]
async fn room_that_is_not_what_its_last_event_left_gets_the_next_one_right() {
    let (_cluster, _node, mut client) = with_sum().await;
    let event = publish("sum:a", &[add(10)]);
    assert_eq!(client.ok("publish", event.clone()).await["answers"], json!([10]));
    assert_eq!(answer(&mut client, "sum:a", add(1)).await, 11);
    let ok = client.ok("publish", event).await;
    assert_eq!((&ok["answers"], &ok["duplicates"]), (&json!([10]), &json!([true])), "it was there already");
    assert_eq!(answer(&mut client, "sum:a", add(1)).await, 12);
    client.ok("delete", json!({ "room": "sum:a" })).await;
    assert_eq!(answer(&mut client, "sum:a", add(5)).await, 5, "the room is another one");
    assert_eq!(answer(&mut client, "sum:a", add(5)).await, 10);
}

/// What an earlier attempt has stored, or may still store, must not be refused: here the second start of an entry, if it were
/// taken for a new event.
#[tokio::test(start_paused = true)]
async fn event_that_waits_in_the_log_is_not_refused_when_it_is_sent_again() {
    let (cluster, node) = one_node().await;
    cluster.deploy("clock", CLOCK);
    let (room, shard) = ("clock:a", cluster.shard_of("clock:a"));
    let (mut first, mut second) = (node.client("/v1/ws").await, node.client("/v1/ws").await);
    first.ok("publish", publish(room, &[start("a", 1), stop("a", 2)])).await;
    cluster.set_log(shard, Log::Stalls);
    let event = publish(room, &[start("b", 3)]);
    let before = cluster.submissions(shard);
    first.send("publish", event.clone()).await;
    cluster.submitted(shard, before + 1).await;
    second.send("publish", event).await;
    second.send("publish", publish(room, &[start("c", 4)])).await;
    cluster.set_log(shard, Log::Works);
    assert_eq!(first.reply().await["ok"]["duplicates"], json!([false]));
    assert_eq!(second.reply().await["ok"]["duplicates"], json!([true]));
    assert_eq!(second.reply().await["error"]["items"][0]["reason"], "b is still running");
}

/// A copy that was slow on its way is not accepted after its sender was told no.
#[tokio::test(start_paused = true)]
async fn copy_of_a_refused_event_is_refused_whatever_the_room_is_by_then() {
    let (cluster, node) = one_node().await;
    cluster.deploy("clock", CLOCK);
    let mut client = node.client("/v1/ws").await;
    client.ok("publish", publish("clock:a", &[start("a", 1)])).await;
    let event = publish("clock:a", &[start("b", 2)]);
    let refused = client.call("publish", event.clone()).await.unwrap_err();
    client.ok("publish", publish("clock:a", &[stop("a", 3)])).await;
    assert_eq!(client.call("publish", event).await.unwrap_err(), refused);
    client.ok("publish", publish("clock:a", &[start("b", 4)])).await;
}

/// A paused node passes its copy on when it resumes.
#[tokio::test(start_paused = true)]
async fn copy_of_a_refused_event_is_refused_by_the_next_owner() {
    let (cluster, first, second) = two_nodes().await;
    cluster.deploy("clock", CLOCK);
    let mut client = first.client("/v1/ws").await;
    let event = publish("clock:a", &[stop("a", 2)]);
    assert_eq!(client.code("publish", event.clone()).await, "invalid");
    client.ok("publish", publish("clock:a", &[start("a", 1)])).await;

    cluster.set_owner_of_all(second.id());
    let mut client = second.client("/v1/ws").await;
    let error = client.call("publish", event).await.unwrap_err();
    assert_eq!(error["items"][0]["reason"], "an earlier attempt was refused");
    client.ok("publish", publish("clock:a", &[stop("a", 3)])).await;
}

#[tokio::test(start_paused = true)]
async fn app_that_fails_or_loops_costs_its_event_only() {
    let (_cluster, _node, mut client) = with_sum().await;
    for (n, kind) in (1..).zip(["loop", "fail", "refuse", "unknown"]) {
        let events = [add(100), json!({ "type": kind })];
        let error = client.call("publish", publish("sum:a", &events)).await.unwrap_err();
        assert_eq!((&error["code"], &error["items"][0]["index"]), (&json!("invalid"), &json!(1)), "{kind}");
        assert_eq!(answer(&mut client, "sum:a", add(1)).await, n, "{kind}");
        assert_eq!(answer(&mut client, "sum:b", add(1)).await, n, "{kind}");
    }
    let binary = json!({ "room": "sum:a", "messages": [{ "id": uuid(), "data_b64": "e30=" }] });
    let error = client.call("publish", binary).await.unwrap_err();
    assert!(error["items"][0]["reason"].as_str().unwrap().contains("JSON"), "{error}");
    let mut hold = publish("sum:a", &[add(1)]);
    hold["hold_ms"] = 1_000.into();
    assert_eq!(client.code("publish", hold).await, "bad_request");
}

#[tokio::test(start_paused = true)]
async fn new_version_takes_over_between_two_events_and_a_broken_one_does_not() {
    let (cluster, _node, mut client) = with_sum().await;
    client.ok("join", json!({ "room": "sum:a" })).await;
    assert_eq!(answer(&mut client, "sum:a", add(1)).await, 1);
    cluster.deploy("sum", "this is no TypeScript");
    // Apps are loaded one after the other: when this one runs, the broken version was tried.
    cluster.deploy("then", SUM);
    assert_eq!(answer(&mut client, "then:a", add(1)).await, 1);
    let mut sum = 2;
    assert_eq!(answer(&mut client, "sum:a", add(1)).await, sum);
    cluster.deploy("sum", &SUM.replace("return sum.get()", "return -sum.get()"));
    let begun = Instant::now();
    loop {
        sum += 1;
        let answer = answer(&mut client, "sum:a", add(1)).await;
        if answer == -sum {
            break;
        }
        assert!(begun.elapsed() < PATIENCE, "the new version does not run");
        assert_eq!(answer, sum);
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    // The same socket is still subscribed.
    client.messages_at_least(usize::try_from(sum).unwrap()).await;
}

#[tokio::test(start_paused = true)]
async fn deleted_room_begins_anew() {
    let (_cluster, _node, mut client) = with_sum().await;
    for _ in 0..3 {
        assert_eq!(answer(&mut client, "sum:a", add(5)).await, 5);
        assert_eq!(answer(&mut client, "sum:a", add(5)).await, 10);
        client.ok("delete", json!({ "room": "sum:a" })).await;
    }
}

#[tokio::test(start_paused = true)]
async fn room_created_with_an_app_has_it_whatever_its_name() {
    let (_cluster, _node, mut client) = with_sum().await;
    let create = |app: &str| json!({ "room": "total", "app": app });
    assert_eq!(client.code("create", create("nothing")).await, "not_found");
    client.ok("create", create("sum")).await;
    assert_eq!(answer(&mut client, "total", add(5)).await, 5);
    assert_eq!(answer(&mut client, "total", add(5)).await, 10);
}

#[tokio::test(start_paused = true)]
async fn room_cannot_be_created_with_another_app_than_its_name_says() {
    let (cluster, _node, mut client) = with_sum().await;
    cluster.deploy("clock", CLOCK);
    assert_eq!(client.code("create", json!({ "room": "clock:a", "app": "sum" })).await, "bad_request");
    client.ok("create", json!({ "room": "clock:a", "app": "clock" })).await;
}

/// Stored as a plain message, the event would be unchecked, and readable even if the app keeps its inputs private.
#[tokio::test(start_paused = true)]
async fn new_room_takes_no_event_while_its_app_is_removed_or_missing_on_the_node() {
    let (cluster, node, mut client) = with_sum().await;
    cluster.deploy("missing", "this is no TypeScript");
    cluster.remove_app("sum");
    client.ok("join", json!({ "room": "sum:joined" })).await;
    for (room, why) in
        [("sum:new", "removed"), ("sum:joined", "removed"), ("missing:a", "does not run on this node")]
    {
        let error = client.call("publish", publish(room, &[add(1)])).await.unwrap_err();
        assert!(
            error["code"] == "unavailable" && error["message"].as_str().unwrap().contains(why),
            "{error}"
        );
        assert!(history(&node, room).await.is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn room_of_an_app_that_was_removed_is_read_and_takes_events_when_it_is_back() {
    let (cluster, node, mut client) = with_sum().await;
    cluster.deploy("clock", CLOCK);
    assert_eq!(answer(&mut client, "sum:a", add(5)).await, 5);
    for others in [true, false] {
        cluster.remove_app("sum");
        if !others {
            cluster.remove_app("clock");
        }
        let event = publish("sum:a", &[add(5)]);
        assert_eq!(node.client("/v1/ws").await.code("publish", event).await, "unavailable");
        assert_eq!(history(&node, "sum:a").await[0], add(5));
        cluster.deploy("sum", SUM);
        let mut client = node.client("/v1/ws").await;
        assert_eq!(answer(&mut client, "sum:a", add(5)).await, if others { 10 } else { 15 });
    }
}

#[tokio::test(start_paused = true)]
async fn private_events_are_seen_without_their_data_whichever_way_clients_come() {
    let private = SUM.replace("export default app({", "export default app({ inputs: 'private',");
    for way in Way::ALL {
        let (cluster, owner, other) = two_nodes().await;
        cluster.deploy("vault", &private);
        let room = "vault:a";
        let (mut client, _) = way.join((&owner, &other), room, "ann", json!({})).await;
        assert_eq!(answer(&mut client, room, add(4711)).await, 4711, "{way:?}");
        client.ok("publish", publish(room, &[json!({ "type": "announce", "n": 2 })])).await;
        let items = client.messages(4).await;
        let (data, via): (Vec<_>, Vec<_>) =
            items.iter().map(|item| (item.get("data"), item.get("via"))).unzip();
        assert_eq!(data, [None, None, Some(&json!({ "announced": 2 })), Some(&json!(2))], "{way:?}");
        assert_eq!(via, [None, None, Some(&json!("room")), Some(&json!("room"))], "{way:?}");
        assert_eq!((&items[0]["from"], &items[2]["from"]), (&json!("ann"), &json!(room)));
        let read = client.ok("history", json!({ "room": room, "from": "beginning" })).await;
        assert_eq!(read["items"], json!(items), "{way:?}");
        // With its colon: ids and times may have these digits.
        assert!(!read.to_string().contains(":4711"), "{read}");
    }
}

/// Most events of the burst get a quick refusal, and other rooms, also those of the same app, hardly wait.
#[tokio::test(start_paused = true)]
async fn burst_of_events_that_loop_costs_their_room_alone() {
    let (cluster, node, mut client) = with_sum().await;
    cluster.deploy("clock", CLOCK);
    let mut other = node.client("/v1/ws").await;
    other.ok("publish", publish("clock:a", &[start("a", 1)])).await;
    let burst = 200;
    for _ in 0..burst {
        let mut event = publish("sum:loops", &[json!({ "type": "loop" })]);
        // Processors may be scarce where tests run.
        event["timeout_ms"] = 60_000.into();
        client.send("publish", event).await;
    }
    let first = client.reply().await;
    assert_eq!(first["error"]["code"], "invalid", "{first}");
    other.ok("publish", publish("clock:a", &[stop("a", 2)])).await;
    assert_eq!(answer(&mut other, "sum:adds", add(1)).await, 1);
    let mut ran = 1;
    for _ in 1..burst {
        let error = client.reply().await["error"].take();
        if error["code"] == "invalid" {
            ran += 1;
            continue;
        }
        assert_eq!((&error["code"], &error["retry"]), (&json!("rate_limited"), &json!(true)), "{error}");
        assert!(error["retry_after_ms"].as_u64().unwrap() > 0, "{error}");
    }
    assert!(ran < 50, "{ran} events ran until they were stopped");
}

#[tokio::test(start_paused = true)]
async fn event_whose_sender_has_given_up_does_not_run() {
    let (cluster, node, mut client) = with_sum().await;
    assert_eq!(answer(&mut client, "sum:a", add(1)).await, 1);
    let shard = cluster.shard_of("sum:a");
    cluster.set_log(shard, Log::Stalls);
    let before = cluster.submissions(shard);
    client.send("publish", publish("sum:a", &[add(10)])).await;
    cluster.submitted(shard, before + 1).await;
    let mut hasty = node.client("/v1/ws").await;
    hasty.ok("hello", json!({ "user": "eve" })).await;
    let mut event = publish("sum:a", &[add(100)]);
    event["timeout_ms"] = 100.into();
    assert_eq!(hasty.code("publish", event.clone()).await, "timeout");
    cluster.set_log(shard, Log::Works);
    assert_eq!(client.reply().await["ok"]["answers"], json!([11]));
    assert_eq!(answer(&mut client, "sum:a", add(1_000)).await, 1_011);
    // It was not stored either, and runs when it is sent again.
    hasty.ok("join", json!({ "room": "sum:a" })).await;
    event["timeout_ms"] = 10_000.into();
    assert_eq!(hasty.ok("publish", event).await["answers"], json!([1_111]));
}

/// A client that has reconnected has copies in flight, and goes on behind them.
#[tokio::test(start_paused = true)]
async fn nothing_overtakes_what_ended_with_an_overdue_copy() {
    let (cluster, node, mut client) = with_sum().await;
    cluster.deploy("clock", CLOCK);
    let room = "clock:a";
    client.ok("publish", publish(room, &[start("a", 1)])).await;
    let shard = cluster.shard_of(room);
    cluster.set_log(shard, Log::Stalls);
    let before = cluster.submissions(shard);
    client.send("publish", publish(room, &[stop("a", 2)])).await;
    cluster.submitted(shard, before + 1).await;
    let (mut former, mut eve) = (node.client("/v1/ws").await, node.client("/v1/ws").await);
    for socket in [&mut former, &mut eve] {
        socket.ok("hello", json!({ "user": "eve" })).await;
    }
    let (started, stopped) = (publish(room, &[start("b", 3)]), publish(room, &[stop("b", 4)]));
    let mut hasty = started.clone();
    // Long enough for eve's copy to arrive before it ends, on a busy machine too.
    hasty["timeout_ms"] = 1_000.into();
    former.send("publish", hasty).await;
    eve.send("publish", started.clone()).await;
    assert_eq!(former.reply().await["error"]["code"], "timeout");
    eve.send("publish", stopped.clone()).await;
    // Carried out behind the publishes before it.
    eve.send("heartbeat", json!({ "rooms": {} })).await;
    assert!(eve.reply().await["ok"].is_object());
    cluster.set_log(shard, Log::Works);
    assert!(client.reply().await["ok"].is_object());
    for _ in 0..2 {
        let reply = eve.reply().await;
        assert_eq!(reply["error"]["code"], "unavailable", "{reply}");
    }
    eve.ok("join", json!({ "room": room })).await;
    eve.ok("publish", started).await;
    eve.ok("publish", stopped).await;
}

#[tokio::test(start_paused = true)]
async fn room_without_an_app_is_looked_up_once_for_each_socket() {
    let (cluster, _node, mut client) = with_sum().await;
    let plain = "plain";
    client.ok("join", json!({ "room": plain })).await;
    client.ok("publish", publish(plain, &[add(1)])).await;
    let shard = cluster.shard_of(plain);
    let before = cluster.looks(shard);
    for _ in 0..100 {
        client.ok("publish", publish(plain, &[add(1)])).await;
    }
    // The outbox scans the shard about once a second.
    let looks = cluster.looks(shard) - before;
    assert!(looks < 50, "{looks} looks at the rows for 100 publishes");

    // It comes back with an app that its name does not say.
    client.ok("delete", json!({ "room": plain })).await;
    cluster.create_with_app(plain, RoomOptions::default(), Some("sum"));
    client.ok("join", json!({ "room": plain })).await;
    let event = publish(plain, &[add(5)]);
    let answered = match client.call("publish", event.clone()).await {
        Err(error) => {
            assert_eq!(error["code"], "unavailable", "{error}");
            client.ok("join", json!({ "room": plain })).await;
            client.ok("publish", event).await
        }
        Ok(ok) => ok,
    };
    assert_eq!(answered["answers"], json!([5]));
}

/// A version that is close to the time limit loads only sometimes. At least one of these nearly always fails at first.
#[tokio::test(start_paused = true)]
async fn version_that_does_not_load_at_first_is_tried_again() {
    let (cluster, node) = one_node().await;
    let apps: Vec<_> = (0..16).map(|n| format!("sum{n}")).collect();
    for app in &apps {
        cluster.deploy(app, &format!("{SUM} if (Math.random() < 0.1) throw new Error('not now');"));
    }
    let begun = Instant::now();
    for app in apps {
        let event = publish(&format!("{app}:a"), &[add(1)]);
        while let Err(error) = node.client("/v1/ws").await.call("publish", event.clone()).await {
            assert!(error["retry"] == true && begun.elapsed() < PATIENCE, "{error}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn stored_event_is_answered_while_its_room_rests() {
    let (cluster, node, mut client) = with_sum().await;
    let stored = publish("sum:a", &[add(1)]);
    client.ok("publish", stored.clone()).await;
    let looping = || publish("sum:a", &[json!({ "type": "loop" })]);
    let begun = Instant::now();
    while client.code("publish", looping()).await != "rate_limited" {
        assert!(begun.elapsed() < PATIENCE, "the room does not rest");
    }
    // Both wait behind a publish that the log does not answer yet, and then share a round.
    let shard = cluster.shard_of("sum:a");
    cluster.set_log(shard, Log::Stalls);
    let (before, mut other) = (cluster.submissions(shard), node.client("/v1/ws").await);
    other.send("publish", stored.clone()).await;
    cluster.submitted(shard, before + 1).await;
    client.send("publish", stored).await;
    client.send("publish", looping()).await;
    client.ok("heartbeat", json!({ "rooms": {} })).await;
    cluster.set_log(shard, Log::Works);
    let replies = [client.reply().await, client.reply().await];
    assert!(replies.iter().any(|reply| reply["ok"]["answers"] == json!([1])), "{replies:?}");
}

/// Bob's first publish waits for the app's budget while the queue of its room gives up a publish of Ann's.
#[tokio::test(start_paused = true)]
async fn publish_is_not_overtaken_when_that_of_another_user_expires() {
    let (cluster, node) = one_node_with(|config| config.rates = RateLimits::NONE).await;
    cluster.deploy("sum", SUM);
    let (room, mut others) = ("sum:a", (0..100).map(|n| format!("sum:{n}")));
    let crowded = others.find(|other| cluster.shard_of(other) != cluster.shard_of(room)).unwrap();
    let large =
        |room: &str| publish(room, &vec![json!({ "type": "silent", "text": "x".repeat(60_000) }); 15]);
    let hasty = |mut publish: Value| {
        publish["timeout_ms"] = 100.into();
        publish
    };
    let mut ann = node.client("/v1/ws?user=ann").await;
    for room in [room, &crowded] {
        let (shard, before) = (cluster.shard_of(room), cluster.submissions(cluster.shard_of(room)));
        cluster.set_log(shard, Log::Stalls);
        ann.send("publish", publish(room, &[add(0)])).await;
        cluster.submitted(shard, before + 1).await;
    }
    // These wait behind the stalled rounds although they are overdue, and use up the budget, which takes two users.
    let path = |room: &str| format!("/v1/rooms/{room}/messages");
    let late = node.rest().with("roomkeeper-user", "ann");
    assert_eq!(late.post(&path(room), hasty(publish(room, &[add(0)]))).await.code(), "timeout");
    for user in ["ann", "eve"].repeat(10) {
        let late = node.rest().with("roomkeeper-user", user);
        assert_eq!(late.post(&path(&crowded), hasty(large(&crowded))).await.code(), "timeout");
    }

    let mut bob = node.client("/v1/ws?user=bob").await;
    bob.send("publish", large(room)).await;
    bob.send("publish", publish(room, &[add(7)])).await;
    for room in [room, &crowded] {
        tokio::time::sleep(Duration::from_millis(50)).await;
        cluster.set_log(cluster.shard_of(room), Log::Works);
    }
    for _ in 0..2 {
        assert_eq!(bob.reply().await["error"]["code"], "unavailable");
    }
    let mut reader = node.client("/v1/ws").await;
    assert_eq!(answer(&mut reader, room, add(1)).await, 1, "the second publish was stored without the first");
}

#[tokio::test(start_paused = true)]
async fn event_and_timer_pass_another_users_backlog_in_their_room() {
    let (cluster, node) = one_node().await;
    let source = "
        import { app, tell, value } from 'roomkeeper:app';
        const sum = value<number>('sum');
        export default app({
          on: {
            start(_, { room }) { tell(room, { type: 'tick' }, 500); },
            add({ n }) { sum.set((sum.get() ?? 0) + n); return sum.get(); },
          },
          told: { tick() {} },
        });";
    cluster.deploy("sum", source);
    let mut ann = node.client("/v1/ws").await;
    ann.ok("publish", publish("sum:a", &[json!({ "type": "start" })])).await;
    let shard = cluster.shard_of("sum:a");
    cluster.set_log(shard, Log::Stalls);
    let mut eve = node.client("/v1/ws?user=eve").await;
    for _ in 0..20 {
        eve.send("publish", publish("sum:a", &vec![add(1); 100])).await;
    }
    tokio::time::sleep(Duration::from_secs(1)).await;
    ann.send("publish", publish("sum:a", &[add(0)])).await;
    tokio::time::sleep(Duration::from_millis(100)).await;
    cluster.set_log(shard, Log::Works);
    // The step in progress, and one batch of the next.
    let ahead = ann.reply().await["ok"]["answers"][0].as_u64().unwrap();
    assert!(ahead <= 400, "{ahead}");
    for batch in 1..=20 {
        assert_eq!(eve.reply().await["ok"]["answers"][99], batch * 100);
    }
}
