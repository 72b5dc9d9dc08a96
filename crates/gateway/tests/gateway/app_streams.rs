//! Streamed answers: their deltas, and the ways in which they end.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::{Instant, advance, sleep};

use crate::app_calls::{BOT, ROOM, ask, results, swept, with_bot};
use crate::apps::history;
use crate::common::{Body, PATIENCE, Served, uuid};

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

/// The room's items, or with `current=true` its messages.
async fn items(owner: &Served, query: &str) -> Vec<Value> {
    let (mut all, mut from) = (Vec::new(), json!(1));
    loop {
        let mut page = owner.rest().get(&format!("/v1/rooms/{ROOM}/messages?from={from}&{query}")).await.body;
        if page["next"] == from {
            return all;
        }
        all.append(page["items"].as_array_mut().unwrap());
        from = page["next"].take();
    }
}

/// The newest streamed answer, as a page shows it.
async fn answer(owner: &Served) -> Value {
    items(owner, "current=true").await.into_iter().rfind(|message| message["stream"] == "open").unwrap()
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
    assert_eq!(answer(&second).await["progress"], "ended");

    ask(&second, json!({ "type": "ask", "stream": true })).await;
    let _unanswered = second.next_call().await;
    cluster.set_owner(cluster.shard_of(ROOM), Some(first.id()));
    swept(&cluster).await;
    assert_eq!(ending(&first, 2).await, json!(["interrupted", ""]));
    assert!(!first.has_call());
}

#[tokio::test(start_paused = true)]
async fn answer_outlasts_planned_moves_of_its_room() {
    let (cluster, first, second) = with_bot().await;
    let (id, body) = open(&first).await;
    let mut text = String::new();
    for owner in [&second, &first, &second] {
        cluster.hand_over(cluster.shard_of(ROOM), owner.id());
        // The new owner finds the call meanwhile.
        sleep(Duration::from_secs(3)).await;
        body.write(event("a"));
        text.push('a');
        deltas(owner, &id, &text).await;
    }
    body.write(DONE);
    swept(&cluster).await;
    assert_eq!(ending(&second, 1).await, json!([null, "aaa"]));
    assert_eq!(answer(&second).await["progress"], "ended");
    assert!(results(&second, 1).await.len() == 1 && !first.has_call() && !second.has_call());
}

#[tokio::test(start_paused = true)]
async fn answer_that_a_former_owner_reads_is_retried_and_can_be_cancelled() {
    let (cluster, first, second) = with_bot().await;
    let id = ask(&first, json!({ "type": "ask", "stream": true })).await;
    let refused = first.next_call().await;
    cluster.hand_over(cluster.shard_of(ROOM), second.id());
    refused.answer(503, "busy");
    let body = first.next_call().await.begin(200, true, None);
    body.write(event("a"));
    deltas(&second, &id, "a").await;
    ask(&second, json!({ "type": "stop", "id": id })).await;
    swept(&cluster).await;
    assert_eq!(ending(&second, 1).await, json!(["cancelled", "a"]));
    assert!(body.is_closed() && !second.has_call());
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
    let large_call = json!({ "tool_calls": [{ "function": { "arguments": "x".repeat(64 << 10) } }] });
    let endings = [
        (finished.to_owned(), json!(null)),
        (String::new(), json!("interrupted")),
        (format!("data: {{\"error\":\"overloaded\"}}\n\n{DONE}"), json!("interrupted")),
        (event(&"x".repeat(64 << 10)), json!("too_large")),
        (format!("data: {}\n\n", json!({ "choices": [{ "delta": large_call }] })), json!("too_large")),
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
    assert_eq!(owner.jobs.statuses()[0].error, None, "the service works");
}

#[tokio::test(start_paused = true)]
async fn answer_is_one_reply_whose_last_part_is_the_result() {
    let (_cluster, owner, _other) = with_bot().await;
    ask(&owner, json!({ "type": "add" })).await;
    let question = items(&owner, "").await[0]["id"].take();
    let id = ask(&owner, json!({ "type": "ask", "stream": true, "ref": question })).await;
    let body = owner.next_call().await.begin(200, true, None);
    body.write(event("a"));
    body.write("data: {\"choices\":[{\"finish_reason\":\"content_filter\"}]}\n\n");
    body.write(format!("data: {{\"choices\":[],\"usage\":{{\"completion_tokens\":1}}}}\n\n{DONE}"));
    let result = results(&owner, 1).await.remove(0);
    assert_eq!(
        json!([result["ok"], result["finishReason"], result["usage"]["outputTokens"]]),
        json!([false, "content_filter", 1])
    );
    assert_eq!(owner.jobs.statuses()[0].error, None, "the service works");

    let answer = answer(&owner).await;
    assert_eq!(answer["parts"], json!([{ "type": "delta", "call": id, "text": "a" }, result]));
    let log = items(&owner, "").await;
    let steps: Value =
        log[2..5].iter().map(|item| json!([item["stream"], item["ref"], item["unread"]])).collect();
    assert_eq!(
        steps,
        json!([["open", question, false], ["part", answer["id"], false], ["end", answer["id"], null]])
    );
}

#[tokio::test(start_paused = true)]
async fn answer_that_began_before_format_4_stays_plain_messages() {
    let (cluster, first, second) = with_bot().await;
    cluster.set_streamless(true);
    let (id, body) = open(&first).await;
    body.write(event("a"));
    deltas(&first, &id, "a").await;
    cluster.set_streamless(false);
    cluster.set_owner(cluster.shard_of(ROOM), Some(second.id()));
    swept(&cluster).await;
    assert_eq!(ending(&second, 1).await, json!(["interrupted", "a"]));
    assert!(items(&second, "").await.iter().all(|item| item["stream"].is_null() && item["ref"].is_null()));
}

#[tokio::test(start_paused = true)]
async fn answer_ends_if_no_request_is_sent_or_the_app_refuses_the_result() {
    let (cluster, owner, _other) = with_bot().await;
    let refusing =
        BOT.replace("app, call", "app, refuse, call").replace("told: {", "told: { no: () => refuse('no'),");
    cluster.deploy("bot", &refusing);
    for (reply, error) in [("answered", json!("not_configured")), ("no", json!(null))] {
        let id =
            ask(&owner, json!({ "type": "ask", "service": "missing", "stream": true, "reply": reply })).await;
        swept(&cluster).await;
        let answer = answer(&owner).await;
        let last = &answer["parts"][0];
        assert_eq!(json!([answer["progress"], last["call"], last["error"]]), json!(["ended", id, error]));
    }
}

#[tokio::test(start_paused = true)]
async fn redacting_a_running_answer_cancels_its_call_and_leaves_no_text() {
    let (cluster, owner, _other) = with_bot().await;
    cluster.deploy("bot", &BOT.replace("on: {", "redact() {}, on: {"));
    // The stream goes on, or ends without a further delta.
    for (number, rest) in (1..).zip([&event("more"), DONE]) {
        let (id, body) = open(&owner).await;
        body.write(event("secret"));
        deltas(&owner, &id, "secret").await;
        let redaction =
            json!({ "room": ROOM, "messages": [{ "id": uuid(), "ref": answer(&owner).await["id"] }] });
        owner.client("/v1/ws").await.ok("redact", redaction).await;
        body.write(rest);
        assert_eq!(ending(&owner, number).await, json!(["cancelled", ""]));
        assert!(body.is_closed() && !json!(items(&owner, "").await).to_string().contains("secret"));
    }
}

#[tokio::test(start_paused = true)]
async fn lines_of_json_are_a_stream_if_they_are_ollamas_or_the_app_asks_for_events() {
    let (_cluster, owner, _other) = with_bot().await;
    let ollama = "{\"model\":\"m\",\"response\":\"a\",\"done\":false}\n{\"model\":\"m\",\"done\":true}";
    let other = "{\"n\":1}\n{\"n\":2}";
    let cases = [
        (json!(true), ollama, json!([true, "a", null])),
        (json!(true), &ollama[..20], json!([false, "", null])),
        (json!(true), "{\"error\":\"out of memory\"}\n", json!([false, "", null])),
        (json!(true), other, json!([true, "", other])),
        (json!("events"), "{\"n\":1}\n", json!([true, "", { "n": 1 }])),
        (json!("events"), other, json!([true, "", null])),
        (json!("events"), other.trim_end_matches('}'), json!([false, "", null])),
    ];
    for (number, (stream, lines, expected)) in (1..).zip(cases) {
        ask(&owner, json!({ "type": "ask", "stream": stream })).await;
        let body = owner.next_call().await.begin(200, false, None);
        lines.as_bytes().chunks(3).for_each(|chunk| body.write(chunk));
        drop(body);
        let result = results(&owner, number).await.pop().unwrap();
        assert_eq!(json!([result["ok"], result["text"], result["body"]]), expected, "{lines}");
    }
}

#[tokio::test(start_paused = true)]
async fn raw_events_are_stored_in_order_until_the_stream_is_full() {
    let (cluster, owner, _other) = with_bot().await;
    let (large, deep) = ("x".repeat(60 << 10), "[".repeat(63) + &"]".repeat(63));
    let named = format!("event: a\ndata: {{\"type\":\"a\"}}\n\nevent: b\ndata:  two\ndata: lines\n\n{DONE}");
    let cases = [
        (named, json!(null), json!([{ "type": "a" }, { "event": "b", "data": " two\nlines" }])),
        (format!("data: {deep}\n\n"), json!(null), json!([deep])),
        ("data: 1\n\ndata: 2".to_owned(), json!("interrupted"), json!([1])),
        (format!("data: {large}{large}\n\n"), json!("too_large"), json!([])),
        (format!("data: {large}\n\n").repeat(18), json!("too_large"), json!(vec![&large; 17])),
    ];
    for (stream, error, expected) in cases {
        ask(&owner, json!({ "type": "ask", "stream": "events" })).await;
        owner.next_call().await.begin(200, true, None).write(&stream);
        swept(&cluster).await;
        let answer = answer(&owner).await;
        let (result, deltas) = answer["parts"].as_array().unwrap().split_last().unwrap();
        let events: Value =
            deltas.iter().flat_map(|delta| delta["events"].as_array().unwrap().clone()).collect();
        assert!(result["error"] == error && events == expected, "{stream:.80}: {result}");
    }
}

#[tokio::test(start_paused = true)]
async fn list_hides_the_result_of_an_answer_that_began_before_the_grant() {
    let (cluster, owner, _other) = with_bot().await;
    cluster.deploy("bot", &BOT.replace("send({ result, by: from });", ""));
    let mut manager = owner.client("/v1/ws").await;
    crate::grants::create(&mut manager, ROOM).await;
    let (id, body) = open(&owner).await;
    body.write(event("secret"));
    deltas(&owner, &id, "secret").await;
    manager.ok("grant", json!({ "room": ROOM, "user": "bob", "since": "now" })).await;
    body.write(DONE);
    swept(&cluster).await;
    let last =
        owner.rest().get("/v1/rooms?prefix=bot&last=true&user=bob").await.body["rooms"][0]["last"].take();
    assert_eq!((&last["stream"], last.get("data")), (&json!("end"), None));
}

#[tokio::test(start_paused = true)]
async fn timer_and_plain_result_are_neither_unread_nor_in_pages() {
    let (_cluster, owner, _other) = with_bot().await;
    ask(&owner, json!({ "type": "later" })).await;
    ask(&owner, json!({ "type": "ask" })).await;
    owner.next_call().await.answer(200, "1");
    results(&owner, 2).await;
    // Two events, and the two messages that handlers have sent.
    assert_eq!((items(&owner, "").await.len(), items(&owner, "current=true").await.len()), (6, 4));
    assert_eq!(owner.rest().get(&format!("/v1/rooms/{ROOM}/cursors/read?user=zoe")).await.body["unread"], 4);
}
