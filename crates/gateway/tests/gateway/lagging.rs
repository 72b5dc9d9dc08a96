//! Subscribers that are far behind: they get all messages, and everything else as soon as others.

use futures::StreamExt;
use serde_json::{Value, json};
use tokio_tungstenite::tungstenite::Message;

use crate::common::{Client, Cluster, one_node};

const OLD: usize = 6_000;
const BYTES: usize = 8_000;
/// What may be on its way in buffers of the system when a command is sent.
const BUFFERED: usize = 12 << 20;

fn fill(cluster: &Cluster, room: &str, count: usize) {
    let text = "x".repeat(BYTES);
    for _ in 0..count {
        cluster.append(cluster.shard_of(room), room, json!(text));
    }
}

/// Reads on until `wanted` comes, while room "a" gets a new message for each frame. Returns how many bytes came before it.
async fn read_until(cluster: &Cluster, client: &mut Client, wanted: impl Fn(&Value) -> bool) -> usize {
    let mut bytes = 0;
    loop {
        cluster.append(cluster.shard_of("a"), "a", json!("hello"));
        let Some(Ok(Message::Text(text))) = client.socket.next().await else { panic!("the socket ended") };
        if wanted(&serde_json::from_str(&text).unwrap()) {
            return bytes;
        }
        bytes += text.len();
    }
}

#[tokio::test(start_paused = true)]
async fn replies_to_a_subscriber_that_lags_do_not_wait_for_its_messages() {
    for path in ["/v1/ws", "/v1/rooms/a/ws"] {
        let (cluster, node) = one_node().await;
        fill(&cluster, "a", OLD);
        let mut socket = node.client(path).await;
        socket.ok("join", json!({ "room": "a", "from": "beginning" })).await;
        let mut read = 0;
        while read < OLD * BYTES / 2 {
            let id = socket.send("hello", json!({})).await;
            let before = read_until(&cluster, &mut socket, |frame| frame["id"] == id).await;
            assert!(before < BUFFERED, "{path}: {before} bytes came before a reply, after {read}");
            read += before;
        }
        let left = socket.send("leave", json!({ "room": "a" })).await;
        let before = read_until(&cluster, &mut socket, |frame| frame["id"] == left).await;
        assert!(before < BUFFERED, "{path}: {before} bytes came before the room was left");
    }
}

#[tokio::test(start_paused = true)]
async fn room_far_behind_does_not_hold_up_the_other_rooms_of_its_socket() {
    let (cluster, node) = one_node().await;
    fill(&cluster, "a", OLD);
    let mut socket = node.client("/v1/ws").await;
    socket.ok("join", json!({ "room": "b" })).await;
    socket.ok("join", json!({ "room": "a", "from": "beginning" })).await;
    read_until(&cluster, &mut socket, |frame| {
        frame["messages"]["items"][0]["offset"].as_u64() > Some(OLD as u64 / 3)
    })
    .await;
    cluster.append(cluster.shard_of("b"), "b", json!("now"));
    let before = read_until(&cluster, &mut socket, |frame| frame["messages"]["room"] == "b").await;
    assert!(before < BUFFERED, "{before} bytes of one room came before a message of the other");
}
