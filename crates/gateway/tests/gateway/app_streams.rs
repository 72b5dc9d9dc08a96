//! Streamed answers: their deltas, and the ways in which they end.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::{Instant, advance, sleep};

use crate::app_calls::{BOT, ROOM, ask, results, swept, with_bot};
use crate::apps::history;
use crate::common::{Body, PATIENCE, Served};

const DONE: &str = "data: [DONE]\n\n";

fn event(text: &str) -> String {
    format!("data: {}\n\n", json!({ "choices": [{ "delta": { "content": text }, "finish_reason": null }] }))
}

/// Makes a call with `stream`, and returns its id and the body of its response.
async fn open(owner: &Served) -> (Value, Body) {
    let id = ask(owner, json!({ "type": "ask", "stream": true })).await;
    (id, owner.next_call().await.begin(200, true, None))
}

/// Waits until the deltas of a call have this text, and returns them.
async fn deltas(owner: &Served, id: &Value, text: &str) -> Vec<String> {
    let patience = Instant::now() + PATIENCE;
    loop {
        let sent = history(owner, ROOM).await;
        let of_call = sent.iter().filter(|data| data["type"] == "delta" && data["call"] == *id);
        let texts: Vec<_> = of_call.map(|delta| delta["text"].as_str().unwrap().to_owned()).collect();
        if texts.concat() == text {
            return texts;
        }
        assert!(Instant::now() < patience, "{texts:?}");
        sleep(Duration::from_millis(5)).await;
    }
}

async fn ending(owner: &Served, number: usize) -> Value {
    let result = results(owner, number).await.pop().unwrap();
    json!([result["error"], result["text"]])
}

#[tokio::test(start_paused = true)]
async fn events_become_merged_deltas_between_other_events_and_run_no_handler() {
    let (cluster, owner, _other) = with_bot().await;
    let (id, body) = open(&owner).await;
    assert_eq!(deltas(&owner, &id, "").await, [""]);
    // Chunks may end anywhere, also within a character or a line end.
    let other_spelling = format!(": ping\r\n\r\nevent: x\r\n{}", event("grü").replace('\n', "\r\n"));
    other_spelling.bytes().for_each(|byte| body.write([byte]));
    deltas(&owner, &id, "grü").await;
    // A delta does not stand in for the first event of a new version.
    cluster.deploy("bot", &BOT.replace("on: {", "upgrade() { count.set(100); }, on: {"));
    sleep(Duration::from_millis(100)).await;
    body.write(event("!"));
    deltas(&owner, &id, "grü!").await;
    let begun = Instant::now();
    for n in 1..=40 {
        body.write(event("."));
        assert_eq!(ask(&owner, json!({ "type": "add" })).await, 100 + n);
        sleep(Duration::from_millis(5)).await;
    }
    body.write(DONE);
    let text = format!("grü!{}", ".".repeat(40));
    let result = json!({ "type": "answered", "call": id, "context": [7], "ok": true, "status": 200, "text": text, "depth": 1 });
    assert_eq!(results(&owner, 1).await, [result]);
    let merged = deltas(&owner, &id, &text).await.len() as u128 - 3;
    assert!((2..=2 + begun.elapsed().as_millis() / 50).contains(&merged), "{merged}");
    let delta = owner.rest().get(&format!("/v1/rooms/{ROOM}/messages")).await.body["items"][1].take();
    assert_eq!(json!([delta["from"], delta["via"], delta["unread"]]), json!([ROOM, "room", false]));
}

#[tokio::test(start_paused = true)]
async fn next_owner_reports_the_stored_text_and_does_not_repeat_the_request() {
    let (cluster, first, second) = with_bot().await;
    cluster.deploy("bot", &BOT.replace("on: {", "inputs: 'private', on: {"));
    let (id, body) = open(&first).await;
    body.write(event("a"));
    deltas(&first, &id, "a").await;
    body.write(event("b"));
    deltas(&first, &id, "ab").await;
    cluster.set_owner(cluster.shard_of(ROOM), Some(second.id()));
    swept(&cluster).await;
    assert_eq!(ending(&second, 1).await, json!(["interrupted", "ab"]));
    assert!(body.is_closed() && !second.has_call());

    ask(&second, json!({ "type": "ask", "stream": true })).await;
    let _unanswered = second.next_call().await;
    cluster.set_owner(cluster.shard_of(ROOM), Some(first.id()));
    swept(&cluster).await;
    assert_eq!(ending(&first, 2).await, json!(["interrupted", ""]));
    assert!(!first.has_call());
}

#[tokio::test(start_paused = true)]
async fn cancel_ends_the_request_and_does_nothing_afterwards() {
    let (cluster, owner, _other) = with_bot().await;
    let (id, body) = open(&owner).await;
    body.write(event("a"));
    deltas(&owner, &id, "a").await;
    for _ in 0..2 {
        ask(&owner, json!({ "type": "stop", "id": id })).await;
        swept(&cluster).await;
    }
    assert_eq!(results(&owner, 1).await.len(), 1);
    assert_eq!(ending(&owner, 1).await, json!(["cancelled", "a"]));
    assert!(body.is_closed());
}

#[tokio::test(start_paused = true)]
async fn stream_that_breaks_off_or_exceeds_a_limit_ends_with_its_text() {
    let (_cluster, owner, _other) = with_bot().await;
    let finished = "data: {\"choices\":[{\"finish_reason\":\"stop\"}]}\n\n";
    let endings = [
        (finished.to_owned(), json!(null)),
        (String::new(), json!("interrupted")),
        (format!("data: {{\"error\":\"overloaded\"}}\n\n{DONE}"), json!("interrupted")),
        (event(&"x".repeat(64 << 10)), json!("too_large")),
        ("x".repeat(257 << 10), json!("too_large")),
        (": ping\n\n".repeat(3 << 20), json!("too_large")),
    ];
    for (number, (rest, error)) in (1..).zip(&endings) {
        let (id, body) = open(&owner).await;
        body.write(event("a"));
        body.write(rest);
        drop(body);
        assert_eq!(ending(&owner, number).await, json!([error, "a"]), "{rest:.80}");
        deltas(&owner, &id, "a").await;
    }
    let (_, endless) = open(&owner).await;
    for _ in 0..12 {
        endless.write(": ping\n\n");
        sleep(Duration::from_millis(5)).await;
        assert!(!endless.is_closed());
        advance(Duration::from_secs(50)).await;
    }
    assert_eq!(ending(&owner, endings.len() + 1).await, json!(["timeout", ""]));
}

#[tokio::test(start_paused = true)]
async fn request_is_repeated_only_if_the_service_cannot_have_begun_its_answer() {
    let (_cluster, owner, _other) = with_bot().await;
    let id = ask(&owner, json!({ "type": "ask", "stream": true })).await;
    owner.next_call().await.refuse_connection();
    owner.next_call().await.answer(503, "");
    drop(owner.next_call().await);
    assert_eq!(ending(&owner, 1).await, json!(["interrupted", ""]));
    assert_eq!(deltas(&owner, &id, "").await, [""]);
}

#[tokio::test(start_paused = true)]
async fn stream_ends_if_its_room_takes_no_delta_for_a_minute() {
    let (cluster, owner, _other) = with_bot().await;
    let (id, body) = open(&owner).await;
    body.write(event("a"));
    deltas(&owner, &id, "a").await;
    cluster.remove_app("bot");
    body.write(event("b"));
    for (seconds, is_closed) in [(0, false), (50, false), (15, true)] {
        advance(Duration::from_secs(seconds)).await;
        sleep(Duration::from_millis(100)).await;
        assert_eq!(body.is_closed(), is_closed);
    }
    cluster.deploy("bot", BOT);
    assert_eq!(ending(&owner, 1).await, json!(["interrupted", "a"]));
    deltas(&owner, &id, "a").await;
}
