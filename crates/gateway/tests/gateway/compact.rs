//! The feature `compact`: a client neither sends nor receives what the other side already knows.

use std::time::Duration;

use serde_json::{Value, json};

use crate::common::{Client, Fallback, Served, Way, one_node, two_nodes};
use crate::grants::{QUIET, create, grant, revoke};

const SUMMARY: &str = "~cluster:summary";

fn hello(user: &str) -> Value {
    json!({ "user": user, "features": ["compact"] })
}

async fn socket(node: &Served, user: &str) -> Client {
    let mut client = node.client("/v1/ws").await;
    client.ok("hello", hello(user)).await;
    client
}

fn line(room: &str) -> Value {
    json!({ "room": room, "view": SUMMARY, "args": { "known": "" } })
}

/// The next push, which is of a view.
async fn view(client: &mut Client) -> Value {
    client.push().await.unwrap()["view"].take()
}

fn names(object: &Value) -> Vec<&str> {
    let mut names: Vec<_> = object.as_object().unwrap().keys().map(String::as_str).collect();
    names.sort_unstable();
    names
}

#[tokio::test(start_paused = true)]
async fn first_hello_with_the_feature_lists_the_nodes() {
    let (_cluster, node, other) = two_nodes().await;
    let mut client = node.client("/v1/ws").await;
    assert_eq!(client.ok("hello", json!({})).await.get("nodes"), None);
    assert_eq!(client.ok("hello", hello("ann")).await["nodes"], json!([node.url, other.url]));
    assert_eq!(client.ok("hello", hello("ann")).await.get("nodes"), None);
}

#[tokio::test(start_paused = true)]
async fn heartbeat_that_leaves_a_room_out_repeats_its_last_report() {
    for is_compact in [true, false] {
        let (_cluster, owner, other) = two_nodes().await;
        let mut writer = owner.client("/v1/ws").await;
        let mut reader = if is_compact { socket(&other, "bob").await } else { other.client("/v1/ws").await };
        reader.ok("join", json!({ "room": "a" })).await;
        let empty = json!({ "rooms": {} });
        let upto = |offset: u64| json!({ "rooms": { "a": { "upto": offset } } });
        writer.publish(Some("a"), json!(1)).await;
        reader.offsets(1).await;
        reader.ok("heartbeat", upto(1)).await;
        // The reader loses this one.
        writer.publish(Some("a"), json!(2)).await;
        reader.offsets(1).await;
        reader.ok("heartbeat", empty.clone()).await;
        assert!(reader.is_quiet_for(QUIET).await, "it may be on its way");
        reader.ok("heartbeat", json!({ "rooms": { "b": { "here": false } } })).await;
        assert!(reader.is_quiet_for(QUIET).await, "that one is only about presence");
        reader.ok("heartbeat", empty.clone()).await;
        if is_compact {
            let push = reader.push().await.unwrap();
            assert_eq!(push["sync"]["items"][0]["offset"], 2, "{push}");
        }
        for beat in [upto(2), empty.clone(), empty] {
            reader.ok("heartbeat", beat).await;
            assert!(reader.is_quiet_for(QUIET).await, "{is_compact}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn busy_room_keeps_the_newest_report() {
    let (cluster, node) = one_node().await;
    let mut writer = node.client("/v1/ws").await;
    let mut reader = socket(&node, "bob").await;
    reader.ok("join", json!({ "room": "a" })).await;
    for number in 1..=2 {
        writer.publish(Some("a"), json!(number)).await;
        reader.offsets(1).await;
    }
    cluster.set_quorum_trip(Duration::from_secs(1));
    let slow = reader.send("history", json!({ "room": "a", "from": "beginning" })).await;
    for upto in 1..=2 {
        reader.ok("heartbeat", json!({ "rooms": { "a": { "upto": upto } } })).await;
    }
    assert_eq!(reader.reply().await["id"], slow);
    for _ in 0..2 {
        reader.ok("heartbeat", json!({ "rooms": {} })).await;
        assert!(reader.is_quiet_for(QUIET).await);
    }
}

#[tokio::test(start_paused = true)]
async fn signal_without_an_id_sends_no_frame_to_its_sender() {
    Way::each(async |way| {
        let (_cluster, owner, other) = two_nodes().await;
        let (mut reader, _) = way.join((&owner, &other), "a", "bob", json!({})).await;
        let (mut sender, _) = way.join((&owner, &other), "a", "ann", json!({})).await;
        sender.ok("hello", hello("ann")).await;
        for room in ["missing", "a"] {
            sender.send_text(&json!({ "signal": { "room": room, "data": "typing" } }).to_string()).await;
        }
        assert_eq!(reader.push().await.unwrap()["signal"]["from"], "ann", "{way:?}");
        reader.ok("signal", json!({ "room": "a", "data": "typing" })).await;
        assert_eq!(sender.push().await.unwrap()["signal"]["from"], "bob", "{way:?}");
        // An earlier reply would be taken for that of this command.
        assert!(sender.rest_is_quiet().await, "{way:?}");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn line_carries_only_its_changes_and_they_add_up_to_the_whole_value() {
    const ROOM: &str = "team:private.design.0123456789abcdef";
    Way::each(async |way| {
        let (_cluster, owner, other) = two_nodes().await;
        let mut ann = socket(&owner, "ann").await;
        create(&mut ann, ROOM).await;
        for number in 0..9 {
            ann.ok("grant", json!({ "room": ROOM, "user": format!("user{number}") })).await;
        }
        let mut compact = way.open(&owner, &other, ROOM, "user0").await;
        compact.ok("hello", hello("user0")).await;
        let mut released = way.open(&owner, &other, ROOM, "user0").await;
        for client in [&mut compact, &mut released] {
            client.ok("watch", line(ROOM)).await;
        }
        let text = json!({ "type": "say", "text": "x".repeat(80) });
        ann.publish(Some(ROOM), text.clone()).await;
        let mut value = view(&mut compact).await["value"].take();
        assert_eq!(value, view(&mut released).await["value"], "{way:?}");

        let offset = ann.publish(Some(ROOM), text).await;
        let after_message = (compact.push().await.unwrap(), view(&mut released).await);
        compact.ok("commit", json!({ "room": ROOM, "consumer": "read", "offset": offset })).await;
        let after_mark = (compact.push().await.unwrap(), view(&mut released).await);
        for ((push, whole), changed, bytes_max) in [
            (after_message, &["head", "last", "tag", "unread"][..], 360),
            (after_mark, &["committed", "tag", "unread"][..], 145),
        ] {
            let changes = &push["view"]["changes"];
            assert_eq!(names(changes), changed, "{way:?}");
            assert!(push.to_string().len() <= bytes_max, "{push}");
            value.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
            assert_eq!(value, whole["value"], "{way:?}");
        }
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn read_mark_is_not_echoed_to_its_connection_unless_a_count_changes() {
    Way::each(async |way| {
        let (_cluster, owner, other) = two_nodes().await;
        let mut ann = socket(&owner, "ann").await;
        let mut offset = ann.publish(Some("a"), json!(0)).await;
        let mark = |offset: u64| json!({ "room": "a", "consumer": "read", "offset": offset });
        let watch = json!({ "room": "a", "view": SUMMARY, "args": { "known": "", "joined": true } });
        let mut phone = way.open(&owner, &other, "a", "bob").await;
        let mut laptop = way.open(&owner, &other, "a", "bob").await;
        for device in [&mut phone, &mut laptop] {
            device.ok("hello", hello("bob")).await;
            device.ok("watch", watch.clone()).await;
        }
        phone.ok("commit", mark(offset)).await;
        for device in [&mut phone, &mut laptop] {
            assert_eq!(view(device).await["value"]["unread"], 0, "{way:?}");
        }

        offset = ann.publish(Some("a"), json!(1)).await;
        phone.ok("commit", mark(offset)).await;
        assert_eq!(view(&mut laptop).await["changes"]["committed"], offset, "{way:?}");
        assert!(phone.is_quiet_for(QUIET).await, "{way:?}");

        offset = ann.publish(Some("a"), json!(2)).await;
        ann.publish(Some("a"), json!(3)).await;
        phone.ok("commit", mark(offset)).await;
        for device in [&mut phone, &mut laptop] {
            assert_eq!(view(device).await["changes"]["unread"], 1, "{way:?}");
        }
        phone.ok("commit", mark(offset + 1)).await;
        for device in [&mut phone, &mut laptop] {
            assert_eq!(view(device).await["changes"]["unread"], 0, "{way:?}");
        }

        offset = ann.publish(Some("a"), json!(4)).await;
        laptop.ok("commit", mark(offset)).await;
        assert_eq!(view(&mut phone).await["changes"]["committed"], offset, "{way:?}");
        assert!(laptop.is_quiet_for(QUIET).await, "{way:?}");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn line_is_whole_after_an_error_or_a_new_watch_and_names_a_lost_field() {
    let (_cluster, node) = one_node().await;
    let mut ann = socket(&node, "ann").await;
    create(&mut ann, "team").await;
    grant(&mut ann, "bob").await;
    let mut bob = socket(&node, "bob").await;
    for _ in 0..2 {
        bob.ok("watch", line("team")).await;
        for form in ["value", "changes"] {
            ann.publish(Some("team"), json!(1)).await;
            assert!(view(&mut bob).await[form].is_object(), "{form}");
        }
    }
    for (meta, change) in [(json!({ "a": 1 }), json!({ "a": 1 })), (json!({}), Value::Null)] {
        ann.ok("describe", json!({ "room": "team", "meta": meta })).await;
        assert_eq!(view(&mut bob).await["changes"].get("meta"), Some(&change));
    }
    for _ in 0..2 {
        revoke(&mut ann, "bob").await;
        assert_eq!(view(&mut bob).await["error"]["code"], "forbidden");
        grant(&mut ann, "bob").await;
        assert!(view(&mut bob).await["value"].is_object());
    }
}

#[tokio::test(start_paused = true)]
async fn changes_include_those_of_a_value_that_was_replaced_before_a_poll() {
    let (_cluster, node) = one_node().await;
    let mut ann = socket(&node, "ann").await;
    ann.publish(Some("a"), json!("first")).await;
    let mut bob = Fallback::open(&node, &node, hello("bob"), true).await;
    bob.call("watch", line("a")).await.unwrap();
    ann.publish(Some("a"), json!("second")).await;
    assert_eq!(bob.frame().await["view"]["value"]["last"]["data"], "second");

    let offset = ann.publish(Some("a"), json!("third")).await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    let mark = json!({ "room": "a", "consumer": "read", "offset": offset });
    socket(&node, "bob").await.ok("commit", mark).await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    let changes = bob.frame().await["view"]["changes"].take();
    assert_eq!((&changes["last"]["data"], &changes["committed"]), (&json!("third"), &json!(offset)));
}
