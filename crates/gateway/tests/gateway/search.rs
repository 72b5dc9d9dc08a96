//! Searches, as clients see them. The crate `search` tests the rules of matching.

use std::time::Duration;

use prometheus_client::encoding::text::encode;
use prometheus_client::registry::Registry;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use roomkeeper_owner::SearchConfig;
use serde_json::{Value, json};
use tokio::time::{advance, sleep};

use crate::common::{Client, Cluster, Served, one_node, one_node_with, two_nodes, uuid};
use crate::grants::{assert_no_grant, create, rest, revoke};
use crate::transfer::{export, restore};

const ACROSS: &str = "/v1/search";
pub(crate) const TEAM: &str = "/v1/rooms/team/search";

pub(crate) async fn socket(node: &Served, user: &str) -> Client {
    node.client(&format!("/v1/ws?user={user}")).await
}

/// Publishes a message with these fields, and returns its id.
pub(crate) async fn send(client: &mut Client, room: &str, mut message: Value) -> String {
    let id = uuid();
    message["id"] = json!(id);
    client.ok("publish", json!({ "room": room, "messages": [message] })).await;
    id
}

async fn send_all(client: &mut Client, room: &str, texts: Vec<String>) {
    let messages: Vec<Value> =
        texts.iter().map(|text| json!({ "id": uuid(), "data": { "text": text } })).collect();
    client.ok("publish", json!({ "room": room, "messages": messages })).await;
}

pub(crate) async fn fill(client: &mut Client, room: &str, count: usize) {
    send_all(client, room, vec!["filler".to_owned(); count]).await;
}

pub(crate) async fn edit(client: &mut Client, room: &str, target: &str, text: &str) {
    let edit = json!({ "id": uuid(), "ref": target, "data": { "text": text } });
    client.ok("edit", json!({ "room": room, "messages": [edit] })).await;
}

pub(crate) async fn redact(client: &mut Client, room: &str, target: &str) {
    client.ok("redact", json!({ "room": room, "messages": [{ "id": uuid(), "ref": target }] })).await;
}

/// All pages of a search.
pub(crate) async fn pages(node: &Served, user: &str, path: &str, mut search: Value) -> Vec<Value> {
    let http = rest(node, user);
    let mut pages = Vec::new();
    loop {
        let answer = http.post(path, search.clone()).await;
        assert_eq!(answer.status, 200, "{answer:?}");
        let next = answer.body["next"].clone();
        pages.push(answer.body);
        if next.is_null() {
            return pages;
        }
        assert!(pages.len() < 500, "the search does not end");
        search["after"] = next;
    }
}

pub(crate) async fn hits(node: &Served, user: &str, path: &str, search: Value) -> Vec<Value> {
    let pages = pages(node, user, path, search).await;
    pages.iter().flat_map(|page| page["hits"].as_array().unwrap().clone()).collect()
}

/// The snippets of the hits in `team`, with a bar between their strings.
async fn snippets(node: &Served, user: &str, search: Value) -> Vec<String> {
    let joined =
        |hit: &Value| serde_json::from_value::<Vec<String>>(hit["snippet"].clone()).unwrap().join("|");
    hits(node, user, TEAM, search).await.iter().map(joined).collect()
}

/// Makes each page one step: one span that is read, or a run of spans that the filters rule out.
fn take_single_steps(node: &Served) {
    node.rooms.searches().configure(SearchConfig { page_bytes: 1, ..SearchConfig::default() });
}

/// The name of a room that `other` owns, on another shard than `team`.
fn far_room(cluster: &Cluster, other: &Served) -> String {
    let is_far = |name: &String| cluster.shard_of(name) != cluster.shard_of("team");
    let far = (0..).map(|n| format!("far{n}")).find(is_far).unwrap();
    cluster.set_owner(cluster.shard_of(&far), Some(other.id()));
    far
}

#[tokio::test(start_paused = true)]
async fn every_transport_and_node_returns_the_same_hit() {
    let (_cluster, owner, other) = two_nodes().await;
    let mut ann = socket(&owner, "ann").await;
    let id = send(&mut ann, "team", json!({ "data": { "text": "We deploy on Friday" } })).await;
    send(&mut ann, "team", json!({ "data": "test the deploy on Friday" })).await;
    send(&mut ann, "team", json!({ "data": "deploy on Friday", "ref": id, "unread": false })).await;
    send(&mut ann, "team", json!({ "data_b64": "ImRlcGxveSBvbiBGcmlkYXki" })).await;
    let page = ann.ok("page", json!({ "room": "team" })).await;
    let mut message = page["items"][0].clone();
    message.as_object_mut().unwrap().retain(|field, _| !field.contains("reaction"));
    let snippet = json!(["We ", "deploy", " ", "on Friday"]);
    let hit = json!({ "room": "team", "life": page["life"], "message": message, "snippet": snippet });
    let expected = json!({ "hits": [hit] });

    let q = "deploy \"on friday\" -test";
    assert_eq!(owner.room("team").await.ok("search", json!({ "q": q })).await, expected);
    for node in [&owner, &other] {
        for mut client in [socket(node, "bob").await, Client::open_proto(&node.url, "/v1/ws?user=bob").await]
        {
            assert_eq!(client.ok("search", json!({ "room": "team", "q": q })).await, expected);
            assert_eq!(client.ok("search", json!({ "q": q })).await, expected);
        }
        for path in [TEAM, ACROSS] {
            assert_eq!(rest(node, "bob").post(path, json!({ "q": q })).await.body, expected, "{path}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn author_thread_period_and_fields_narrow_a_search() {
    let (_cluster, node) = one_node().await;
    let mut ann = socket(&node, "ann").await;
    let mut bob = socket(&node, "bob").await;
    let root = send(&mut ann, "team", json!({ "data": "soup 1" })).await;
    sleep(Duration::from_millis(10)).await;
    send(&mut bob, "team", json!({ "data": "soup 2", "ref": root })).await;
    sleep(Duration::from_millis(10)).await;
    send(&mut ann, "team", json!({ "data": { "text": "soup 3", "card": { "title": "Soup card" } } })).await;
    let second = hits(&node, "ann", TEAM, json!({ "q": "soup" })).await[1]["message"]["time"].clone();
    let table = [
        (json!({ "author": "ann" }), vec!["|soup| 3", "|soup| 1"]),
        (json!({ "ref": root }), vec!["|soup| 2"]),
        (json!({ "from_time": second }), vec!["|soup| 3", "|soup| 2"]),
        (json!({ "to_time": second, "limit": 1 }), vec!["|soup| 2", "|soup| 1"]),
        (json!({ "fields": ["/card/title"] }), vec!["|Soup| card"]),
    ];
    for (mut search, expected) in table {
        search["q"] = json!("soup");
        assert_eq!(snippets(&node, "ann", search.clone()).await, expected, "{search}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_latest_content_matches_and_an_edit_moves_its_message_up() {
    let (cluster, node) = one_node().await;
    let mut ann = socket(&node, "ann").await;
    let edited = send(&mut ann, "team", json!({ "data": "soup draft" })).await;
    let redacted = send(&mut ann, "team", json!({ "data": "soup secret" })).await;
    send(&mut socket(&node, "eve").await, "team", json!({ "data": "soup eve" })).await;
    send(&mut ann, "team", json!({ "data": "soup last" })).await;
    fill(&mut ann, "team", 100).await;
    assert_eq!(snippets(&node, "ann", json!({ "q": "soup" })).await.len(), 4);

    edit(&mut ann, "team", &edited, "soup second").await;
    edit(&mut ann, "team", &edited, "soup final").await;
    edit(&mut ann, "team", &redacted, "soup secret too").await;
    redact(&mut ann, "team", &redacted).await;
    assert_eq!(
        snippets(&node, "ann", json!({ "q": "soup" })).await,
        ["|soup| final", "|soup| last", "|soup| eve"]
    );
    cluster.erase("team", "eve");
    assert_eq!(snippets(&node, "ann", json!({ "q": "soup" })).await, ["|soup| final", "|soup| last"]);
    let message = hits(&node, "ann", TEAM, json!({ "q": "final" })).await[0]["message"].clone();
    assert_eq!((&message["id"], &message["offset"]), (&json!(edited), &json!(1)));
    assert!(message["edited"].is_u64(), "{message}");
}

#[tokio::test(start_paused = true)]
async fn stream_matches_across_its_parts_while_they_arrive_and_are_redacted() {
    let (_cluster, node) = one_node().await;
    let mut bot = socket(&node, "bot").await;
    let stream = send(&mut bot, "team", json!({ "stream": "open", "data": "answer" })).await;
    let part = |step: &str, text: &str| json!({ "stream": step, "ref": stream, "data": { "text": text } });
    send(&mut bot, "team", part("part", "xylo")).await;
    fill(&mut bot, "team", 100).await;
    assert_eq!(snippets(&node, "ann", json!({ "q": "xylo answer" })).await, ["|xylo"]);

    let middle = send(&mut bot, "team", part("part", "graphic ")).await;
    send(&mut bot, "team", part("end", "phonist")).await;
    assert_eq!(snippets(&node, "ann", json!({ "q": "\"xylographic\"" })).await, ["|xylographic| phonist"]);
    redact(&mut bot, "team", &middle).await;
    assert_eq!(snippets(&node, "ann", json!({ "q": "xylophonist" })).await, ["|xylophonist"]);
    redact(&mut bot, "team", &stream).await;
    assert!(snippets(&node, "ann", json!({ "q": "phonist" })).await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn each_page_checks_the_current_grant() {
    let (_cluster, owner, other) = two_nodes().await;
    let mut ann = socket(&owner, "ann").await;
    create(&mut ann, "team").await;
    send_all(&mut ann, "team", vec!["soup".to_owned(); 2]).await;
    ann.ok("grant", json!({ "room": "team", "user": "kim", "actions": ["subscribe"] })).await;
    ann.ok("grant", json!({ "room": "team", "user": "lee", "since": "beginning" })).await;
    let first = rest(&other, "lee").post(ACROSS, json!({ "q": "soup", "limit": 1 })).await.body;
    let second = json!({ "q": "soup", "after": first["next"] });
    assert_eq!(hits(&other, "lee", ACROSS, second.clone()).await.len(), 1);

    revoke(&mut ann, "lee").await;
    for user in ["lee", "kim", "stranger"] {
        let http = rest(&other, user);
        assert_no_grant(&http.post(TEAM, second.clone()).await.body["error"], user);
        assert_eq!(http.post(ACROSS, second.clone()).await.body, json!({ "hits": [] }), "{user}");
    }
}

#[tokio::test(start_paused = true)]
async fn pages_give_no_hint_of_hidden_or_redacted_words() {
    let (_cluster, node) = one_node().await;
    take_single_steps(&node);
    let mut ann = socket(&node, "ann").await;
    create(&mut ann, "team").await;
    fill(&mut ann, "team", 69).await;
    send(&mut ann, "team", json!({ "data": "xylophonists" })).await;
    let hidden = send(&mut ann, "team", json!({ "data": "draft" })).await;
    ann.ok("grant", json!({ "room": "team", "user": "bob", "since": "now" })).await;
    fill(&mut ann, "team", 130).await;
    edit(&mut ann, "team", &hidden, "zeppelinhangar").await;
    fill(&mut ann, "team", 130).await;
    let redacted = send(&mut ann, "team", json!({ "data": "quarterbacks" })).await;
    fill(&mut ann, "team", 130).await;
    let absent = json!({ "q": "jabberwockies" });
    let cold = pages(&node, "ann", TEAM, absent.clone()).await;
    let warm = pages(&node, "ann", TEAM, absent.clone()).await;
    assert_eq!((cold.len(), warm.len()), (8, 1));
    let ann_cursor = cold[6]["next"].clone();

    redact(&mut ann, "team", &redacted).await;
    // The first search builds the outdated filters again.
    pages(&node, "bob", TEAM, absent.clone()).await;
    let expected = pages(&node, "bob", TEAM, absent).await;
    for q in ["xylophonists", "zeppelinhangar", "quarterbacks"] {
        assert_eq!(pages(&node, "bob", TEAM, json!({ "q": q })).await, expected, "{q}");
    }
    assert!(hits(&node, "bob", TEAM, json!({ "q": "filler", "after": ann_cursor })).await.is_empty());
    assert_eq!(snippets(&node, "ann", json!({ "q": "zeppelin" })).await, ["|zeppelin|hangar"]);
}

#[tokio::test(start_paused = true)]
async fn gauge_shows_the_memory_of_filters() {
    let (_cluster, node) = one_node().await;
    let mut registry = Registry::default();
    node.rooms.searches().register_metrics(&mut registry);
    let filter_bytes = || -> u64 {
        let mut text = String::new();
        encode(&mut text, &registry).unwrap();
        text.lines()
            .find_map(|line| line.strip_prefix("roomkeeper_search_filter_bytes "))
            .unwrap()
            .parse()
            .unwrap()
    };
    let mut ann = socket(&node, "ann").await;
    fill(&mut ann, "team", 130).await;
    assert_eq!(filter_bytes(), 0);
    pages(&node, "ann", TEAM, json!({ "q": "jabberwockies" })).await;
    assert!(filter_bytes() > 0);
}

#[tokio::test(start_paused = true)]
async fn full_cache_evicts_only_rooms_that_are_not_being_searched() {
    let (_cluster, node) = one_node().await;
    node.rooms.searches().configure(SearchConfig { memory: 2_100, page_bytes: 1, ..SearchConfig::default() });
    let mut ann = socket(&node, "ann").await;
    fill(&mut ann, "a", 639).await;
    fill(&mut ann, "b", 639).await;
    drop(ann);
    let steps = async |room: &str| {
        let path = format!("/v1/rooms/{room}/search");
        pages(&node, "ann", &path, json!({ "q": "jabberwockies" })).await.len()
    };
    assert_eq!(steps("a").await, 10);
    let partly_warm = steps("a").await;
    assert!((2..10).contains(&partly_warm), "{partly_warm}");
    assert_eq!([steps("b").await, steps("b").await, steps("a").await], [10, 10, partly_warm]);
    advance(Duration::from_secs(601)).await;
    assert_eq!([steps("b").await, steps("b").await, steps("a").await], [10, partly_warm, 10]);
}

#[tokio::test(start_paused = true)]
async fn hits_of_several_nodes_merge_by_time_and_a_cursor_outlasts_a_failover() {
    let (cluster, owner, other) = two_nodes().await;
    let far = far_room(&cluster, &other);
    let mut ann = socket(&owner, "ann").await;
    for (number, room) in ["team", far.as_str(), far.as_str(), "team", far.as_str()].into_iter().enumerate() {
        send(&mut ann, room, json!({ "data": { "text": "soup", "n": number } })).await;
        sleep(Duration::from_millis(10)).await;
    }
    let numbers =
        |hits: Vec<Value>| hits.iter().map(|hit| hit["message"]["data"]["n"].clone()).collect::<Value>();
    for node in [&owner, &other] {
        let found = hits(node, "bob", ACROSS, json!({ "q": "soup", "limit": 2 })).await;
        assert_eq!(numbers(found), json!([4, 3, 2, 1, 0]));
        let found = hits(node, "bob", ACROSS, json!({ "q": "soup", "prefix": "far" })).await;
        assert_eq!(numbers(found), json!([4, 2, 1]));
        assert!(hits(node, "bob", ACROSS, json!({ "q": "soup", "granted": true })).await.is_empty());
    }

    let first = ann.ok("search", json!({ "q": "soup", "limit": 2 })).await;
    assert!(first["searched_to"].as_u64() < first["hits"][1]["message"]["time"].as_u64(), "{first}");
    cluster.set_owner(cluster.shard_of(&far), None);
    assert_eq!(ann.code("search", json!({ "q": "soup" })).await, "unavailable");
    let partial = ann.ok("search", json!({ "q": "soup", "partial": true })).await;
    assert_eq!((partial["hits"].as_array().unwrap().len(), &partial["incomplete"]), (2, &json!(true)));
    cluster.set_owner(cluster.shard_of(&far), Some(owner.id()));
    let found = hits(&other, "bob", ACROSS, json!({ "q": "soup", "after": first["next"] })).await;
    assert_eq!(numbers(found), json!([2, 1, 0]));
}

#[tokio::test(start_paused = true)]
async fn pages_across_rooms_read_each_message_once_when_filters_cannot_help() {
    let (_cluster, node) = one_node().await;
    // A page reads about 70 of the 240 messages. That does not reach each of the rooms.
    node.rooms.searches().configure(SearchConfig { page_bytes: 80_000, ..SearchConfig::default() });
    let mut ann = socket(&node, "ann").await;
    for _ in 0..30 {
        for room in 0..8 {
            send_all(&mut ann, &format!("r{room}"), vec![format!("ok release notes {}", "x".repeat(1_000))])
                .await;
        }
        sleep(Duration::from_millis(1)).await;
    }
    for q in ["zz", "\"notes release\""] {
        assert_eq!(pages(&node, "ann", ACROSS, json!({ "q": q })).await.len(), 3, "{q}");
    }
    assert_eq!(hits(&node, "ann", ACROSS, json!({ "q": "ok", "limit": 100 })).await.len(), 240);
}

#[tokio::test(start_paused = true)]
async fn cold_pages_across_rooms_find_their_starts_without_reading_messages_again() {
    let (cluster, node) = one_node().await;
    let rooms = ["a", "b", "c", "d"];
    let absent = json!({ "q": "jabberwockies" });
    let mut ann = socket(&node, "ann").await;
    for room in rooms {
        fill(&mut ann, room, 1).await;
    }
    // Every page lists the rooms. This one also reads two rows of each.
    cluster.take_counts();
    assert_eq!(pages(&node, "ann", ACROSS, absent.clone()).await.len(), 1);
    let rows_per_page = cluster.take_counts().rows;

    for _ in 0..5 {
        for room in rooms {
            fill(&mut ann, room, 64).await;
        }
        sleep(Duration::from_millis(1)).await;
    }
    take_single_steps(&node);
    cluster.take_counts();
    let page_count = pages(&node, "ann", ACROSS, absent).await.len();
    let rows = cluster.take_counts().rows;
    let messages = rooms.len() * (1 + 5 * 64);
    assert!(page_count >= 20, "{page_count}");
    assert!(rows <= messages + page_count * rows_per_page, "{rows} rows in {page_count} pages");
}

#[tokio::test(start_paused = true)]
async fn earlier_cursor_gives_its_hits_again() {
    let (_cluster, node) = one_node().await;
    let mut ann = socket(&node, "ann").await;
    for room in ["a", "b", "c"].repeat(6) {
        fill(&mut ann, room, 1).await;
        sleep(Duration::from_millis(1)).await;
    }
    let all = pages(&node, "ann", ACROSS, json!({ "q": "filler", "limit": 2 })).await;
    assert_eq!(all.len(), 9);
    for page in [7, 0, 0, 1, 6, 3] {
        let again = ann.ok("search", json!({ "q": "filler", "limit": 2, "after": all[page]["next"] })).await;
        assert_eq!(again["hits"], all[page + 1]["hits"], "{page}");
    }
}

#[tokio::test(start_paused = true)]
async fn imported_rooms_with_equal_and_unordered_times_give_each_hit_once() {
    let (_cluster, node) = one_node().await;
    fill(&mut socket(&node, "ann").await, "equal", 150).await;
    let exported = export(&node, "equal").await;
    let retime = |(index, line): (usize, &str)| match serde_json::from_str::<Value>(line).unwrap()["message"]
        ["time"]
        .as_u64()
    {
        Some(time) => {
            let other = time + 40 - index as u64 * 7_919 % 101;
            line.replace(&format!("\"time\":{time}"), &format!("\"time\":{other}")) + "\n"
        }
        None => format!("{line}\n"),
    };
    let unordered: String = exported.lines().enumerate().map(retime).collect();
    restore(&node, "equal-too", &exported).await;
    restore(&node, "unordered", &unordered).await;
    let found = hits(&node, "ann", ACROSS, json!({ "q": "filler", "limit": 23 })).await;
    for room in ["equal", "equal-too", "unordered"] {
        let of_room = found.iter().filter(|hit| hit["room"] == room);
        let offsets: Vec<u64> = of_room.map(|hit| hit["message"]["offset"].as_u64().unwrap()).collect();
        assert_eq!(offsets, (1..=150).rev().collect::<Vec<u64>>(), "{room}");
    }
}

#[tokio::test(start_paused = true)]
async fn search_that_waits_does_not_hold_up_a_publish_to_its_room() {
    let (_cluster, node) = one_node_with(|config| config.rates.work_per_user = 200).await;
    fill(&mut socket(&node, "bob").await, "team", 639).await;
    let mut ann = socket(&node, "ann").await;
    // Each search reads the whole room, so one of them soon has to wait for Ann's rate of work.
    for _ in 0..100 {
        let search = ann.send("search", json!({ "room": "team", "q": "zz" })).await;
        ann.send("publish", json!({ "room": "team", "messages": [{ "id": uuid(), "data": 1 }] })).await;
        let replies = [ann.reply().await, ann.reply().await];
        assert!(replies.iter().all(|reply| reply["error"].is_null()), "{replies:?}");
        if replies[1]["id"] == search {
            return;
        }
    }
    panic!("every publish waited for the search before it");
}

#[tokio::test(start_paused = true)]
async fn bad_searches_are_refused_with_the_field_at_fault() {
    let (cluster, node) = one_node().await;
    for room in (0..=2_000).map(|n| format!("r{n}")) {
        cluster.append(cluster.shard_of(&room), &room, json!(1));
    }
    let http = rest(&node, "ann");
    let table = [
        (json!({ "q": "a" }), "q:"),
        (json!({ "q": "-s" }), "q:"),
        (json!({ "q": "soup", "after": "forged" }), "after:"),
        (json!({ "q": "soup", "after": "A".repeat(60) }), "after:"),
    ];
    for (search, field) in table {
        for path in [ACROSS, "/v1/rooms/r0/search"] {
            let answer = http.post(path, search.clone()).await;
            let message = answer.body["error"]["message"].as_str().unwrap_or_default();
            assert!(answer.code() == "bad_request" && message.starts_with(field), "{search}: {answer:?}");
        }
    }
    assert_eq!(http.post(TEAM, json!({ "q": "soup" })).await.code(), "not_found");
    assert_eq!(http.post(ACROSS, json!({ "q": "soup", "room": "r0" })).await.code(), "bad_request");
    assert_eq!(http.post(ACROSS, json!({ "q": "soup" })).await.code(), "bad_request", "too many rooms");
    assert_eq!(http.post(ACROSS, json!({ "q": "soup", "partial": true })).await.body["incomplete"], true);
}

/// A hit's room, offset and data.
type Summary = (String, u64, String);

fn summary(room: &str, message: &Value) -> Summary {
    (room.to_owned(), message["offset"].as_u64().unwrap(), message["data"].to_string())
}

async fn messages_of(client: &mut Client, room: &str) -> Vec<Value> {
    let page = client.ok("page", json!({ "room": room, "limit": 1_000 })).await;
    assert_eq!(page["next"], page["head"]);
    page["items"].as_array().unwrap().clone()
}

/// The rules for terms of at least four lower-case letters or digits.
fn naively_matches(message: &Value, q: &str) -> bool {
    let parts: String = message["parts"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
    let text = format!("{} {parts}", message["data"]["text"].as_str().unwrap_or_default());
    q.split(' ').all(|term| match term.strip_prefix('-') {
        Some(excluded) => !text.contains(excluded),
        None => text.contains(term),
    })
}

fn random_words(random: &mut StdRng, count: usize) -> String {
    let words: Vec<String> = (0..count).map(|_| format!("word{:03}", random.random_range(0..150))).collect();
    words.join(" ")
}

/// Ends the running stream, and adds messages, a new stream, edits and redactions. Returns the new stream.
async fn play_round(ann: &mut Client, room: &str, random: &mut StdRng, running: Option<String>) -> String {
    if let Some(stream) = running {
        send(ann, room, json!({ "stream": "end", "ref": stream, "data": "phonist" })).await;
    }
    let stream = send(ann, room, json!({ "stream": "open", "data": {} })).await;
    send(ann, room, json!({ "stream": "part", "ref": stream, "data": "xylo" })).await;
    let texts = (0..40).map(|_| random_words(random, 3)).collect();
    send_all(ann, room, texts).await;
    // Retention may trim the oldest ones meanwhile.
    let mut targets = messages_of(ann, room).await.split_off(20);
    targets.retain(|message| message["redacted"] != true && message["progress"] != "streaming");
    for change in 0..6 {
        let target = targets.swap_remove(random.random_range(0..targets.len()));
        let id = target["id"].as_str().unwrap();
        if change < 4 {
            edit(ann, room, id, &random_words(random, 3)).await;
        } else {
            redact(ann, room, id).await;
        }
    }
    stream
}

#[tokio::test(start_paused = true)]
async fn cold_and_warm_searches_equal_a_naive_search_through_pages() {
    let random = &mut StdRng::seed_from_u64(68);
    let (cluster, owner, other) = two_nodes().await;
    for node in [&owner, &other] {
        node.rooms.searches().configure(SearchConfig { page_bytes: 16 << 10, ..SearchConfig::default() });
    }
    let far = far_room(&cluster, &other);
    let mut ann = socket(&owner, "ann").await;
    let mut bob = socket(&other, "bob").await;
    create(&mut ann, "team").await;
    ann.ok("create", json!({ "room": far, "options": { "retain_messages": 150 } })).await;
    let rooms = ["team", far.as_str()];
    let mut streams: [Option<String>; 2] = [None, None];
    let mut compared = 0;
    for round in 0..8 {
        for (room, stream) in rooms.into_iter().zip(&mut streams) {
            *stream = Some(play_round(&mut ann, room, random, stream.take()).await);
        }
        if round == 1 {
            ann.ok("grant", json!({ "room": "team", "user": "bob", "since": "now" })).await;
        }
        if round == 5 {
            // A new owner has no filters.
            cluster.set_owner(cluster.shard_of("team"), Some(other.id()));
        }
        let queries = [random_words(random, 1), "xylophonist".to_owned(), "word01 -word1".to_owned()];
        let readers = [("bob", &mut bob), ("ann", &mut ann)];
        for (user, client) in readers.into_iter().skip(usize::from(round == 0)) {
            let mut visible: Vec<(&str, Value)> = Vec::new();
            for room in rooms {
                visible.extend(messages_of(client, room).await.into_iter().map(|message| (room, message)));
            }
            for q in &queries {
                let matching = visible.iter().filter(|(_, message)| naively_matches(message, q));
                let mut expected: Vec<Summary> =
                    matching.map(|(room, message)| summary(room, message)).collect();
                let hits = hits(&owner, user, ACROSS, json!({ "q": q, "limit": 15 })).await;
                let time =
                    |hit: &Value| hit["message"]["edited"].as_u64().or(hit["message"]["time"].as_u64());
                assert!(hits.iter().rev().map(time).is_sorted(), "round {round}, {user}, {q}");
                let mut found: Vec<Summary> =
                    hits.iter().map(|hit| summary(hit["room"].as_str().unwrap(), &hit["message"])).collect();
                found.sort();
                expected.sort();
                assert_eq!(found, expected, "round {round}, {user}, {q}");
                compared += found.len();
            }
        }
    }
    assert!(compared > 100, "{compared}");
}
