//! Calls from apps to services: retries, limits, and the one result of each call.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::{Instant, advance, sleep};

use crate::apps::{history, publish};
use crate::common::{Cluster, Log, PATIENCE, Posted, Served, two_nodes};
use crate::metrics::until;

pub(crate) const BOT: &str = "
    import { app, call, cancel, send, tell, value } from 'roomkeeper:app';
    const count = value<number>('count');
    const add = () => { count.set((count.get() ?? 0) + 1); return count.get(); };
    export default app({
      on: {
        ask: ({ service = 'bot', reply = 'answered', stream, ref }) => call(service, { q: 1 }, { reply, context: [7], stream, ref }),
        many({ calls, reply = 'answered', bytes = 0 }) { while (calls--) call('bot', 'x'.repeat(bytes), { reply }); },
        stop: ({ id }) => cancel(id),
        later: (_, { room }) => tell(room, { type: 'rang' }, 20),
        pass: ({ to, after }) => tell(to, { type: 'rang' }, after),
        add,
      },
      told: {
        answered(result, { from }) { send({ result, by: from }); },
        again(result) { send({ result }); call('bot', null, { reply: 'again' }); },
        rang() { send({ result: 'rang' }); },
      },
    });";

pub(crate) const ROOM: &str = "bot:a";

/// Two nodes with the bot, of which the first owns everything.
pub(crate) async fn with_bot() -> (Cluster, Served, Served) {
    let (cluster, owner, other) = two_nodes().await;
    cluster.deploy("bot", BOT);
    (cluster, owner, other)
}

/// Publishes an event, and returns its answer.
pub(crate) async fn ask(node: &Served, event: Value) -> Value {
    node.client("/v1/ws").await.ok("publish", publish(ROOM, &[event])).await["answers"][0].clone()
}

/// Waits until handlers have sent this many results, and returns all.
pub(crate) async fn results(owner: &Served, count: usize) -> Vec<Value> {
    let patience = Instant::now() + PATIENCE;
    loop {
        let mut sent = history(owner, ROOM).await;
        let results: Vec<_> =
            sent.iter_mut().filter_map(|data| data.get_mut("result").map(Value::take)).collect();
        if results.len() >= count {
            return results;
        }
        assert!(Instant::now() < patience, "{results:?}");
        sleep(Duration::from_millis(10)).await;
    }
}

/// Waits until the node has sent this many requests.
async fn next_calls(node: &Served, count: usize) -> Vec<Posted> {
    let mut posted = Vec::new();
    for _ in 0..count {
        posted.push(node.next_call().await);
    }
    posted
}

/// Waits until the shard's outbox is empty.
pub(crate) async fn swept(cluster: &Cluster) {
    let patience = Instant::now() + PATIENCE;
    while cluster.tells(cluster.shard_of(ROOM)) > 0 {
        assert!(Instant::now() < patience, "the outbox is not empty");
        sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn call_is_retried_under_one_key_and_its_response_returns_as_an_event() {
    let (cluster, owner, other) = with_bot().await;
    let id = ask(&other, json!({ "type": "ask" })).await;
    let next = async || {
        let posted = owner.next_call().await;
        assert_eq!((&json!(posted.key), &posted.json), (&id, &json!({ "q": 1 })));
        posted
    };
    next().await.begin(429, false, Some(Duration::from_secs(1)));
    let refused = Instant::now();
    owner.logged(r#"call("bot") is tried again for up to 60 s: status 429"#).await;
    next().await.refuse_connection();
    assert!(refused.elapsed() >= Duration::from_secs(1));
    next().await.answer(503, "busy");
    next().await.answer(201, r#"{"a":2}"#);
    let result = json!({ "type": "answered", "call": id, "context": [7], "ok": true, "status": 201, "body": { "a": 2 }, "depth": 1 });
    assert_eq!(results(&owner, 1).await, [result]);
    assert_eq!(history(&owner, ROOM).await[2]["by"], "~cluster:calls");
    swept(&cluster).await;
    until(&owner, r#"app_calls_total{outcome="ok"}"#, 1.0).await;
    assert!(!other.has_call());
}

#[tokio::test(start_paused = true)]
async fn final_failure_returns_as_an_event_and_is_logged() {
    let (_cluster, owner, _other) = with_bot().await;
    let (ask_bot, mut seen) = (async || ask(&owner, json!({ "type": "ask" })).await, 0);
    let mut failure = async || {
        seen += 1;
        let result = results(&owner, seen).await.pop().unwrap();
        json!([result["ok"], result["error"], result["status"], result["body"]])
    };
    ask(&owner, json!({ "type": "ask", "service": "missing" })).await;
    assert_eq!(failure().await, json!([false, "not_configured", null, null]));
    owner.logged(r#"call("missing") failed with not_configured: there is no such service"#).await;

    // These bodies may quote the URL's query or the key.
    for status in [302, 307, 401, 403, 407] {
        ask_bot().await;
        owner.next_call().await.answer(status, "key=hidden");
        assert_eq!(failure().await, json!([false, "status", status, null]));
    }
    owner.logged("status 401: check the key").await;
    assert_eq!(owner.jobs.statuses()[0].error.as_deref(), Some("status 407"));

    ask_bot().await;
    owner.next_call().await.answer(400, "too long");
    assert_eq!(failure().await, json!([false, "status", 400, "too long"]));
    assert_eq!(owner.jobs.statuses()[0].error, None, "the service works");

    ask_bot().await;
    owner.next_call().await.begin(503, false, Some(Duration::MAX));
    assert_eq!(failure().await, json!([false, "status", 503, ""]));

    ask_bot().await;
    let endless = owner.next_call().await.begin(200, false, None);
    endless.write([b'x'; 64 << 10]);
    assert_eq!(failure().await, json!([false, "too_large", 200, null]));
    assert!(endless.is_closed());

    ask_bot().await;
    owner.next_call().await.refuse_connection();
    let last = owner.next_call().await;
    advance(Duration::from_millis(59_600)).await;
    last.refuse_connection();
    assert_eq!(failure().await, json!([false, "unreachable", null, null]));

    ask_bot().await;
    let _unanswered = owner.next_call().await;
    advance(Duration::from_secs(60)).await;
    assert_eq!(failure().await, json!([false, "timeout", null, null]));
}

#[tokio::test(start_paused = true)]
async fn result_counts_once_if_the_owner_changes_during_the_request_or_as_it_stores_the_result() {
    let (cluster, first, second) = with_bot().await;
    let shard = cluster.shard_of(ROOM);
    ask(&first, json!({ "type": "ask" })).await;
    let abandoned = first.next_call().await;
    cluster.set_owner(shard, Some(second.id()));
    let repeated = second.next_call().await;
    assert_eq!(abandoned.key, repeated.key);
    abandoned.answer(200, "1");
    // The result is stored, but its owner neither learns that nor sweeps the call.
    cluster.set_log(shard, Log::LosesOwner(first.id()));
    repeated.answer(200, "2");
    swept(&cluster).await;
    let results = results(&first, 1).await;
    assert_eq!((results.len(), &results[0]["body"]), (1, &json!(2)));
    assert!(cluster.is_owned_by(shard, first.id()) && !first.has_call());
}

#[tokio::test(start_paused = true)]
async fn open_calls_delay_no_timer_and_their_number_has_a_bound() {
    let (cluster, owner, _other) = with_bot().await;
    ask(&owner, json!({ "type": "many", "calls": 101 })).await;
    assert_eq!(results(&owner, 1).await[0]["error"], "too_many_calls");
    let begun = Instant::now();
    ask(&owner, json!({ "type": "later" })).await;
    assert_eq!(results(&owner, 2).await[1], "rang");
    assert!(begun.elapsed() < Duration::from_millis(200), "{:?}", begun.elapsed());
    until(&owner, "app_tells_overdue_seconds", 0.0).await;
    for _ in 0..100 {
        owner.next_call().await.answer(200, "");
    }
    swept(&cluster).await;
    assert_eq!(results(&owner, 102).await.len(), 102);
}

#[tokio::test(start_paused = true)]
async fn call_that_has_its_result_leaves_its_place_to_the_next_one() {
    let (cluster, first, second) = with_bot().await;
    ask(&first, json!({ "type": "many", "calls": 100, "reply": "again" })).await;
    let mut open = next_calls(&first, 100).await;
    open.pop().unwrap().answer(200, "");
    let successor = first.next_call().await;
    // The next owner finds 101 calls in the rows, and the result of one.
    cluster.set_log(cluster.shard_of(ROOM), Log::LosesOwner(second.id()));
    successor.answer(200, "");
    let _repeated = next_calls(&second, 100).await;
    assert!(results(&second, 2).await.iter().all(|result| result["ok"] == true));
}

#[tokio::test(start_paused = true)]
async fn calls_beyond_the_tasks_of_an_app_wait_in_the_rows() {
    let (cluster, owner, _other) = with_bot().await;
    let mut client = owner.client("/v1/ws").await;
    let rooms = (0..).map(|n| format!("bot:{n}"));
    for room in rooms.filter(|room| cluster.shard_of(room) == cluster.shard_of(ROOM)).take(3) {
        client.ok("publish", publish(&room, &[json!({ "type": "many", "calls": 90 })])).await;
    }
    let open = next_calls(&owner, 256).await;
    let id = ask(&owner, json!({ "type": "ask" })).await;
    ask(&owner, json!({ "type": "stop", "id": id })).await;
    sleep(Duration::from_millis(100)).await;
    assert!(!owner.has_call());
    open.into_iter().for_each(|posted| posted.answer(200, ""));
    assert_eq!(results(&owner, 1).await[0]["error"], "cancelled");
    for _ in 256..270 {
        owner.next_call().await.answer(200, "");
    }
    swept(&cluster).await;
    until(&owner, r#"app_calls_total{outcome="ok"}"#, 270.0).await;
}

#[tokio::test(start_paused = true)]
async fn calls_of_a_room_that_is_not_named_after_its_app_count_and_are_logged_for_that_app() {
    let (cluster, owner, _other) = with_bot().await;
    cluster.deploy("other", BOT);
    let mut client = owner.client("/v1/ws").await;
    let rooms = (0..).map(|n| format!("plain{n}"));
    let mut rooms = rooms.filter(|room| cluster.shard_of(room) == cluster.shard_of(ROOM));
    let mut publish_in_new_room = async |app, event| {
        let room = rooms.next().unwrap();
        cluster.create_with_app(&room, Default::default(), Some(app));
        client.ok("publish", publish(&room, &[event])).await;
    };
    for _ in 0..3 {
        publish_in_new_room("bot", json!({ "type": "many", "calls": 90 })).await;
    }
    let _open = next_calls(&owner, 256).await;
    publish_in_new_room("other", json!({ "type": "ask", "service": "second" })).await;
    owner.next_call().await.answer(400, "");
    assert_eq!(owner.logged(r#"call("second") failed"#).await.app.as_str(), "other");
}

#[tokio::test(start_paused = true)]
async fn app_that_answers_every_result_with_a_call_is_stopped() {
    let (cluster, owner, _other) = with_bot().await;
    ask(&owner, json!({ "type": "ask", "reply": "again" })).await;
    for _ in 0..32 {
        owner.next_call().await.answer(200, "");
    }
    owner.logged(r#"call("bot") was dropped"#).await;
    swept(&cluster).await;
    let results = results(&owner, 33).await;
    assert_eq!((results.len(), &results[32]["error"]), (33, &json!("too_many_calls")));
    assert!(!owner.has_call());
}

#[tokio::test(start_paused = true)]
async fn result_waits_for_a_version_whose_handler_does_not_throw() {
    let (cluster, owner, _other) = with_bot().await;
    cluster.deploy("bot", &BOT.replace("send({ result, by: from })", "throw new Error('a bug')"));
    ask(&owner, json!({ "type": "ask" })).await;
    owner.next_call().await.answer(200, "1");
    owner.logged("the result of a call is tried again").await;
    cluster.deploy("bot", BOT);
    assert_eq!(results(&owner, 1).await[0]["body"], 1);
    assert!(!owner.has_call());
}

#[tokio::test(start_paused = true)]
async fn calls_of_a_deleted_room_are_dropped_and_reach_no_later_life() {
    let (cluster, owner, _other) = with_bot().await;
    ask(&owner, json!({ "type": "many", "calls": 2 })).await;
    let (answered, failed) = (owner.next_call().await, owner.next_call().await);
    assert!(owner.rest().delete(&format!("/v1/rooms/{ROOM}")).await.status.is_success());
    ask(&owner, json!({ "type": "add" })).await;
    answered.answer(200, "");
    failed.answer(500, "");
    swept(&cluster).await;
    assert_eq!(history(&owner, ROOM).await, [json!({ "type": "add" })]);
    assert!(!owner.has_call());
}

#[tokio::test(start_paused = true)]
async fn room_with_a_reserved_name_tells_nothing() {
    let (cluster, owner, _other) = with_bot().await;
    cluster.deploy("bot", &BOT.replace("tell(room, {", &format!("tell('{ROOM}', {{")));
    let mut client = owner.client("/v1/ws?user=cluster").await;
    for name in ["~cluster:calls", "~cluster:erasure", "~cluster:presence", "~cluster:webhooks"] {
        cluster.create_with_app(name, Default::default(), Some("bot"));
        client.ok("publish", publish(name, &[json!({ "type": "later" })])).await;
    }
    until(&owner, r#"app_tells_total{outcome="refused"}"#, 4.0).await;
    assert_eq!(history(&owner, ROOM).await, [] as [Value; 0]);
}

#[tokio::test(start_paused = true)]
async fn calls_behind_an_event_that_waits_are_not_read_again_at_each_publish() {
    let (cluster, owner, _other) = with_bot().await;
    let mut rooms = (0..).map(|n| format!("bot:{n}"));
    let to = rooms.find(|to| cluster.shard_of(to) != cluster.shard_of(ROOM)).unwrap();
    cluster.set_owner(cluster.shard_of(&to), None);
    let mut client = owner.client("/v1/ws").await;
    let mut send = async |event| drop(client.ok("publish", publish(ROOM, &[event])).await);
    send(json!({ "type": "pass", "to": to, "after": 0 })).await;
    // Twenty pages, which put off the next scan by about 100 ms.
    for _ in 0..100 {
        send(json!({ "type": "many", "calls": 1, "bytes": 50_000 })).await;
    }
    let _open = next_calls(&owner, 100).await;
    let before = cluster.scans();
    // Each wakes the outbox.
    for _ in 0..40 {
        send(json!({ "type": "pass", "to": ROOM, "after": 3_600_000 })).await;
        sleep(Duration::from_millis(5)).await;
    }
    let pages = cluster.scans() - before;
    assert!(pages < 40 * 20 / 2, "{pages}");
}

#[tokio::test(start_paused = true)]
async fn room_begins_at_most_600_calls_a_minute() {
    let (cluster, owner, _other) = with_bot().await;
    for _ in 0..6 {
        ask(&owner, json!({ "type": "many", "calls": 100 })).await;
        next_calls(&owner, 100).await.into_iter().for_each(|posted| posted.answer(200, ""));
        swept(&cluster).await;
    }
    ask(&owner, json!({ "type": "ask" })).await;
    owner.logged("failed with too_many_calls: the room has made 600 calls within a minute").await;
    assert!(!owner.has_call());
    // Other rooms have their own count.
    let mut rooms = (0..).map(|n| format!("bot:{n}"));
    let room = rooms.find(|room| cluster.shard_of(room) == cluster.shard_of(ROOM)).unwrap();
    owner.client("/v1/ws").await.ok("publish", publish(&room, &[json!({ "type": "ask" })])).await;
    owner.next_call().await.answer(200, "");
    swept(&cluster).await;
    advance(Duration::from_secs(60)).await;
    let id = ask(&owner, json!({ "type": "ask" })).await;
    assert_eq!(owner.next_call().await.key, id);
}

#[tokio::test(start_paused = true)]
async fn conflict_is_retried_only_if_the_service_may_be_working_on_the_same_call() {
    let (cluster, first, second) = with_bot().await;
    sleep(Duration::from_secs(2)).await;
    ask(&first, json!({ "type": "ask" })).await;
    first.next_call().await.refuse_connection();
    first.next_call().await.answer(409, "the name is taken");
    assert_eq!(results(&first, 1).await[0]["status"], 409);

    ask(&first, json!({ "type": "ask" })).await;
    for status in [408, 409, 200] {
        first.next_call().await.answer(status, "");
    }
    assert_eq!(results(&first, 2).await[1]["ok"], true);

    ask(&first, json!({ "type": "ask" })).await;
    let _running = first.next_call().await;
    cluster.set_owner(cluster.shard_of(ROOM), Some(second.id()));
    for status in [409, 200] {
        second.next_call().await.answer(status, "");
    }
    assert_eq!(results(&second, 3).await[2]["ok"], true);
}

#[tokio::test(start_paused = true)]
async fn delay_that_the_service_asks_for_does_not_count_against_the_retries() {
    let (_cluster, owner, _other) = with_bot().await;
    ask(&owner, json!({ "type": "ask" })).await;
    owner.next_call().await.begin(429, false, Some(Duration::from_secs(90)));
    owner.logged("is tried again").await;
    advance(Duration::from_secs(89)).await;
    assert!(!owner.has_call());
    for status in [503, 200] {
        owner.next_call().await.answer(status, "");
    }
    assert_eq!(results(&owner, 1).await[0]["ok"], true);
}
