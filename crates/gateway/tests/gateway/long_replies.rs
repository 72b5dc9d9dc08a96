//! Replies that would be long come in parts: however much there is, a client gets all of it, and no reply is much longer
//! than another.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::Instant;

use crate::common::{Client, Way, two_nodes, uuid};

/// A reply stops at 512 KiB, about, with one message more.
const LONGEST: usize = 700 << 10;

fn messages(count: usize, bytes: usize) -> Vec<Value> {
    (0..count).map(|_| json!({ "id": uuid(), "data": "x".repeat(bytes) })).collect()
}

async fn ids_until(reader: &mut Client, count: usize) -> Vec<String> {
    let mut ids = Vec::new();
    while ids.len() < count {
        let push = reader.push().await.unwrap();
        let items = push["held"]["items"].as_array().unwrap_or_else(|| panic!("no held: {push}"));
        ids.extend(items.iter().map(|item| item["id"].as_str().unwrap().to_owned()));
    }
    ids
}

/// Each message is a byte long, and what stands around it is not.
#[tokio::test(start_paused = true)]
async fn list_with_first_pages_comes_in_parts_from_every_node() {
    let (_cluster, owner, other) = two_nodes().await;
    let mut writer = owner.client("/v1/ws").await;
    writer.ok("hello", json!({ "user": "u".repeat(128) })).await;
    let names: Vec<String> = (0..330).map(|n| format!("room.{n:03}")).collect();
    for name in &names {
        writer.ok("publish", json!({ "room": name, "messages": messages(100, 1) })).await;
    }
    for node in [&owner, &other] {
        let (mut listed, mut after) = (Vec::new(), String::new());
        loop {
            let answer = node.rest().get(&format!("/v1/rooms?limit=1000&page=100&after={after}")).await;
            assert_eq!(answer.status, 200, "{answer:?}");
            assert!(answer.body.to_string().len() < LONGEST, "{}", answer.body.to_string().len());
            let rooms = answer.body["rooms"].as_array().unwrap();
            for (n, room) in rooms.iter().enumerate() {
                // The last one has what there is room for: how many messages it has is said beside them.
                let (items, is_last) = (room["items"].as_array().unwrap().len(), n + 1 == rooms.len());
                assert!(items == 100 || (is_last && items > 0), "{items} of {}", room["room"]);
                assert_eq!(room["messages"], 100);
                listed.push(room["room"].as_str().unwrap().to_owned());
            }
            match answer.body["next"].as_str() {
                Some(next) => after = next.to_owned(),
                None => break,
            }
        }
        assert_eq!(listed, names);
    }
}

#[tokio::test(start_paused = true)]
async fn history_counts_what_stands_around_its_messages() {
    let (_cluster, owner, _other) = two_nodes().await;
    let mut writer = owner.client("/v1/ws").await;
    writer.ok("hello", json!({ "user": "u".repeat(128) })).await;
    for _ in 0..3 {
        writer.ok("publish", json!({ "room": "a", "messages": messages(1_000, 400) })).await;
    }
    let (mut next, mut read) = (1, 0);
    while next <= 3_000 {
        let page =
            writer.ok("history", json!({ "room": "a", "from": { "offset": next }, "limit": 1_000 })).await;
        assert!(page.to_string().len() < LONGEST, "{}", page.to_string().len());
        read += page["items"].as_array().unwrap().len();
        next = page["next"].as_u64().unwrap();
    }
    assert_eq!(read, 3_000);
}

/// Many small holds of a day each used to keep everybody from joining.
#[tokio::test(start_paused = true)]
async fn reader_of_what_is_uncommitted_gets_all_open_holds_however_many_there_are() {
    let (_cluster, owner, other) = two_nodes().await;
    let mut eve = owner.client("/v1/ws").await;
    eve.ok("hello", json!({ "user": "eve" })).await;
    let mut held = Vec::new();
    for _ in 0..1_001 {
        let messages = messages(1, 1);
        held.push(messages[0]["id"].as_str().unwrap().to_owned());
        eve.ok("publish", json!({ "room": "a", "hold_ms": 86_400_000, "messages": messages })).await;
    }
    // Larger ones behind them: 7 MiB.
    for _ in 0..8 {
        let messages = messages(14, 64_000);
        held.extend(messages.iter().map(|message| message["id"].as_str().unwrap().to_owned()));
        eve.ok("publish", json!({ "room": "a", "hold_ms": 86_400_000, "messages": messages })).await;
    }
    for way in Way::ALL {
        let fields = json!({ "isolation": "uncommitted" });
        let (mut bob, _) = way.join((&owner, &other), "a", "bob", fields).await;
        assert_eq!(ids_until(&mut bob, held.len()).await, held, "{way:?}");
        let history = json!({ "room": "a", "from": "beginning", "isolation": "uncommitted" });
        let history = bob.ok("history", history).await;
        assert!(history.to_string().len() < LONGEST, "{}", history.to_string().len());
        assert_eq!((&history["more_held"], &history["items"][0]["id"]), (&json!(true), &json!(held[0])));
    }
}

/// The offsets of the messages that heartbeats have fetched.
fn synced(pushes: &[Value]) -> Vec<u64> {
    let items = pushes.iter().flat_map(|push| push["sync"]["items"].as_array().unwrap());
    items.map(|item| item["offset"].as_u64().unwrap()).collect()
}

/// A heartbeat of 50 bytes fetched everything of the last minute, as often as it was sent.
#[tokio::test(start_paused = true)]
async fn heartbeats_fetch_a_bounded_part_at_a_time_and_all_in_the_end() {
    Way::each(async |way| {
        let (_cluster, owner, other) = two_nodes().await;
        let mut writer = owner.client("/v1/ws").await;
        for _ in 0..4 {
            writer.ok("publish", json!({ "room": "a", "messages": messages(10, 60_000) })).await;
        }
        let (mut socket, _) = way.join((&owner, &other), "a", "ann", json!({ "from": "beginning" })).await;
        socket.offsets(40).await;
        let beat = json!({ "rooms": { "a": { "here": true, "seen": [] } } });
        let begun = Instant::now();
        for _ in 0..20 {
            socket.ok("heartbeat", beat.clone()).await;
        }
        // A part comes in any case.
        let mut fetched = synced(&[socket.push().await.unwrap()]);
        while !socket.is_quiet_for(Duration::from_millis(100)).await {
            fetched.extend(synced(&socket.so_far()));
        }
        // Half a MiB a second, and a second's worth at once.
        let most = 10 * (begun.elapsed().as_secs() as usize + 2);
        assert!(fetched.len() <= most, "{way:?}: {} messages", fetched.len());
        // A client that says what it got by now gets the rest.
        let mut upto = 0;
        while upto < 40 {
            while fetched.contains(&(upto + 1)) {
                upto += 1;
            }
            let beat = json!({ "rooms": { "a": { "here": true, "seen": [], "upto": upto } } });
            socket.ok("heartbeat", beat).await;
            if !socket.is_quiet_for(Duration::from_millis(100)).await {
                fetched.extend(synced(&socket.so_far()));
            }
            assert!(begun.elapsed() < Duration::from_secs(60), "{way:?}: {fetched:?}");
        }
    })
    .await;
}
