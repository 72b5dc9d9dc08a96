//! Long replies that clients ask for and do not read: what they take of a node's memory is bounded, for each user and for
//! all of them, and clients that read are served.

use std::time::Duration;

use nix::sys::socket::{setsockopt, sockopt::TcpMaxSeg};
use serde_json::json;
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::Instant;

use crate::common::{Served, one_node_with, uuid};

const PATH: &str = "/v1/rooms/a/messages?limit=1000";

/// Asks for a history, and never reads a byte of it.
async fn ask(node: &Served, user: &str) -> TcpStream {
    let address = node.url.strip_prefix("http://").unwrap();
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_recv_buffer_size(4_096).unwrap();
    // With segments as long as this machine's own the system would take the whole reply from the node, and megabytes more.
    setsockopt(&socket, TcpMaxSeg, &536).unwrap();
    let mut tcp = socket.connect(address.parse().unwrap()).await.unwrap();
    let head = format!("GET {PATH} HTTP/1.1\r\nhost: {address}\r\nroomkeeper-user: {user}\r\n\r\n");
    tcp.write_all(head.as_bytes()).await.unwrap();
    tcp
}

/// What a user is answered who reads.
async fn status(node: &Served, user: &str) -> u16 {
    node.rest().with("roomkeeper-user", user).get(PATH).await.status.as_u16()
}

async fn until(node: &Served, user: &str, expected: u16) {
    let begun = Instant::now();
    while status(node, user).await != expected {
        assert!(begun.elapsed() < Duration::from_secs(30), "{user} is never answered {expected}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn replies_that_one_user_does_not_read_are_refused_to_that_user_alone() {
    let (_cluster, node) = one_node_with(|config| config.max_unread_bytes = 16 << 20).await;
    let mut writer = node.room("a").await;
    let messages: Vec<_> = (0..15).map(|_| json!({ "id": uuid(), "data": "x".repeat(60_000) })).collect();
    writer.ok("publish", json!({ "messages": messages })).await;
    let mut unread = Vec::new();
    for _ in 0..12 {
        unread.push(ask(&node, "eve").await);
    }
    until(&node, "eve", 429).await;
    let mut socket = node.client("/v1/ws").await;
    socket.ok("hello", json!({ "user": "eve" })).await;
    let history = json!({ "room": "a", "from": "beginning" });
    let refused = socket.call("history", history.clone()).await.unwrap_err();
    assert_eq!((&refused["code"], &refused["retry_after_ms"]), (&json!("rate_limited"), &json!(1_000)));
    assert!(refused["message"].as_str().unwrap().contains("have not read yet"), "{refused}");
    // What is short she gets, and others get everything.
    assert_eq!(socket.publish(Some("a"), json!(1)).await, 16);
    assert_eq!(status(&node, "ann").await, 200);
    assert!(node.scrape().value("limited_total{limit=\"unread_bytes\"}") >= 2.0);
    drop(unread);
    until(&node, "eve", 200).await;
    socket.ok("history", history).await;
}
