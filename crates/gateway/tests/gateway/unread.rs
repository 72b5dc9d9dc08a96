//! Long replies that clients ask for and do not read: what they take of a node's memory is bounded, for each user and for
//! all of them, and clients that read are served.

use std::time::Duration;

use futures::SinkExt;
use nix::sys::socket::{setsockopt, sockopt::TcpMaxSeg};
use roomkeeper_host::config::GatewayConfig;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::Instant;
use tokio_tungstenite::WebSocketStream;

use crate::common::{API_KEY, Centrifuge, Served, config, one_node_with, two_nodes, uuid};

const PATH: &str = "/v1/rooms/a/messages?limit=1000";

/// A connection whose buffers hold little.
async fn narrow(node: &Served) -> TcpStream {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_recv_buffer_size(4_096).unwrap();
    // With segments as long as this machine's own the system would take the whole reply from the node, and megabytes more.
    setsockopt(&socket, TcpMaxSeg, &536).unwrap();
    socket.connect(node.url.strip_prefix("http://").unwrap().parse().unwrap()).await.unwrap()
}

/// Sends a request, and never reads a byte of the response.
async fn ask(node: &Served, line: &str, header: &str, body: &str) -> TcpStream {
    let mut tcp = narrow(node).await;
    let host = tcp.peer_addr().unwrap();
    let request = format!(
        "{line} HTTP/1.1\r\nhost: {host}\r\n{header}\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    );
    tcp.write_all(request.as_bytes()).await.unwrap();
    tcp
}

/// Sends a command as eve in Centrifuge's protocol, and never reads the response.
async fn ask_centrifuge(node: &Served, command: Value) -> WebSocketStream<TcpStream> {
    let url = format!("{}/connection/websocket", node.url.replacen("http", "ws", 1));
    let (mut socket, _) = tokio_tungstenite::client_async(url, narrow(node).await).await.unwrap();
    let connect = json!({ "id": 1, "connect": { "token": Centrifuge::token(json!({ "sub": "eve" })) } });
    socket.send(format!("{connect}\n{command}").into()).await.unwrap();
    socket
}

/// Publishes almost 1 MB.
async fn fill(node: &Served) {
    let messages: Vec<_> = (0..15).map(|_| json!({ "id": uuid(), "data": "x".repeat(60_000) })).collect();
    node.room("a").await.ok("publish", json!({ "messages": messages })).await;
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
    fill(&node).await;
    let mut unread = Vec::new();
    for _ in 0..12 {
        unread.push(ask(&node, &format!("GET {PATH}"), "roomkeeper-user: eve", "").await);
    }
    until(&node, "eve", 429).await;
    let mut socket = node.client("/v1/ws").await;
    socket.ok("hello", json!({ "user": "eve" })).await;
    let history = json!({ "room": "a", "from": "beginning" });
    let refused = socket.call("history", history.clone()).await.unwrap_err();
    assert_eq!((&refused["code"], &refused["retry_after_ms"]), (&json!("rate_limited"), &json!(1_000)));
    assert!(refused["message"].as_str().unwrap().contains("awaited or unread"), "{refused}");
    // What is short she gets, and others get everything.
    assert_eq!(socket.publish(Some("a"), json!(1)).await, 16);
    assert_eq!(status(&node, "ann").await, 200);
    assert!(node.scrape().value("limited_total{limit=\"unread_bytes\"}") >= 2.0);
    drop(unread);
    until(&node, "eve", 200).await;
    socket.ok("history", history).await;
}

#[tokio::test(start_paused = true)]
async fn pipelined_pages_of_a_slow_reader_wait_and_are_not_refused() {
    let (_cluster, node) = one_node_with(|_| {}).await;
    fill(&node).await;
    let url = format!("{}/v1/ws", node.url.replacen("http", "ws", 1));
    let (mut socket, _) = tokio_tungstenite::client_async(url, narrow(&node).await).await.unwrap();
    for id in 1..=12 {
        let history = json!({ "id": id, "history": { "room": "a", "from": "beginning" } });
        socket.send(history.to_string().into()).await.unwrap();
    }
    let publish = json!({ "id": 13, "publish": { "room": "a", "messages": [{ "id": uuid(), "data": 1 }] } });
    socket.send(publish.to_string().into()).await.unwrap();
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert_eq!(node.rest().get("/v1/rooms/a").await.body["next"], 16, "the socket was still read");
    assert_eq!(node.scrape().value("limited_total{limit=\"concurrent_reads\"}"), 0.0);
}

#[tokio::test(start_paused = true)]
async fn unread_histories_of_centrifuge_count_too() {
    let (_cluster, node) = one_node_with(|config| config.max_unread_bytes = 16 << 20).await;
    fill(&node).await;
    let history = json!({ "channel": "a", "limit": -1 });
    let mut unread = Vec::new();
    for _ in 0..12 {
        let socket = ask_centrifuge(&node, json!({ "id": 2, "history": history })).await;
        let request =
            ask(&node, "POST /api/history", &format!("x-api-key: {API_KEY}"), &history.to_string()).await;
        unread.push((socket, request));
        // Lets the node make the replies, so that only unread ones are counted.
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    assert_eq!(status(&node, "eve").await, 429);
    let refused = node.rest().with("x-api-key", API_KEY).post("/api/history", history).await;
    assert_eq!(refused.body["error"]["code"], 111);
    drop(unread);
    until(&node, "eve", 200).await;
}

#[tokio::test(start_paused = true)]
async fn centrifuge_socket_takes_commands_while_its_backlog_holds_up_a_write() {
    let (_cluster, node) = one_node_with(|_| {}).await;
    fill(&node).await;
    let subscribe = json!({ "id": 2, "subscribe": { "channel": "a", "recover": true } });
    let mut socket = ask_centrifuge(&node, subscribe).await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    socket
        .send(json!({ "id": 3, "publish": { "channel": "b", "data": 1 } }).to_string().into())
        .await
        .unwrap();
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(node.rest().get("/v1/rooms/b").await.body["next"], 2);
}

#[tokio::test(start_paused = true)]
async fn subscribers_that_never_read_are_dropped() {
    let (_cluster, node) = one_node_with(|config| config.write_stall = Duration::from_millis(500)).await;
    let until_open = async |count| {
        for kind in ["events", "centrifuge"] {
            crate::metrics::until(&node, &format!("connections{{kind=\"{kind}\"}}"), count).await;
        }
    };
    let _events = ask(&node, "GET /v1/rooms/a/events", "roomkeeper-user: eve", "").await;
    let _socket = ask_centrifuge(&node, json!({ "id": 2, "subscribe": { "channel": "a" } })).await;
    until_open(1.0).await;
    for _ in 0..3 {
        fill(&node).await;
    }
    until_open(0.0).await;
}

/// Eve's socket, which sends these commands and reads nothing.
async fn stalled_socket(node: &Served, commands: impl Iterator<Item = Value>) -> impl Sized {
    let url = format!("{}/v1/ws", node.url.replacen("http", "ws", 1));
    let (mut socket, _) = tokio_tungstenite::client_async(url, narrow(node).await).await.unwrap();
    for (id, mut command) in (1..).zip([json!({ "hello": { "user": "eve" } })].into_iter().chain(commands)) {
        command["id"] = json!(id);
        socket.send(command.to_string().into()).await.unwrap();
    }
    // Lets the node answer.
    tokio::time::sleep(Duration::from_millis(500)).await;
    socket
}

fn summary(consumer: usize) -> Value {
    json!({ "room": "a", "view": "~cluster:summary", "args": { "consumer": format!("c{consumer}") } })
}

#[tokio::test(start_paused = true)]
async fn unread_values_of_views_count_too_at_every_node() {
    for is_first_value in [true, false] {
        for is_relayed in [false, true] {
            let (_cluster, owner, other) = two_nodes().await;
            let node = if is_relayed { &other } else { &owner };
            node.rooms.reconfigure(GatewayConfig { max_unread_bytes: 16 << 20, ..config() });
            let mut writer = owner.room("a").await;
            let large = || json!("x".repeat(60_000));
            writer.publish(None, if is_first_value { large() } else { json!(1) }).await;
            let stalled = stalled_socket(node, (0..60).map(|n| json!({ "watch": summary(n) }))).await;
            if !is_first_value {
                writer.publish(None, large()).await;
                tokio::time::sleep(Duration::from_millis(500)).await;
            }
            assert!(node.scrape().value("limited_total{limit=\"unread_bytes\"}") > 0.0);
            // The socket's buffers have taken a few values, and freed their part of the budget.
            node.rooms.reconfigure(GatewayConfig { max_unread_bytes: 8 << 20, ..config() });
            let mut eve = node.client("/v1/ws").await;
            eve.ok("hello", json!({ "user": "eve" })).await;
            assert_eq!(eve.code("watch", summary(0)).await, "rate_limited", "{is_first_value}, {is_relayed}");
            node.client("/v1/ws").await.ok("watch", summary(0)).await;
            // The refused view has ended.
            writer.publish(None, json!(2)).await;
            assert!(eve.is_quiet_for(Duration::from_secs(1)).await);
            drop(stalled);
            tokio::time::sleep(Duration::from_secs(3)).await;
            eve.ok("watch", summary(0)).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn stalled_fallback_stream_holds_one_chunk_and_pays_for_it() {
    let (_cluster, node) = one_node_with(|config| config.max_unread_bytes = 16 << 20).await;
    for _ in 0..3 {
        fill(&node).await;
    }
    let mut unread = Vec::new();
    for _ in 0..16 {
        let mut tcp =
            ask(&node, "POST /v1/connection", "accept: */*", r#"{"id":1,"hello":{"user":"eve"}}"#).await;
        let mut head = Vec::new();
        let key = loop {
            assert!(tcp.read_buf(&mut head).await.unwrap() > 0);
            let text = String::from_utf8_lossy(&head);
            if let Some((key, _)) = text.find("rkc_").and_then(|at| text[at..].split_once('\n')) {
                break key.to_owned();
            }
        };
        let join = json!({ "id": 2, "join": { "room": "a", "from": "beginning" } });
        node.rest().with("roomkeeper-connection", &key).post("/v1/connection/send?seq=1", join).await;
        unread.push(tcp);
    }
    until(&node, "eve", 429).await;
    let delivered = node.scrape().value("messages_delivered_total");
    assert!(delivered <= 16.0 * 4.0, "{delivered}");
    drop(unread);
    until(&node, "eve", 200).await;
}

#[tokio::test(start_paused = true)]
async fn backlog_that_subscribers_do_not_read_counts_for_their_user_and_delays_only_that_user() {
    let (_cluster, node) = one_node_with(|config| config.max_unread_bytes = 8 << 20).await;
    fill(&node).await;
    let mut stalled = Vec::new();
    for _ in 0..12 {
        let url = format!("{}/v1/ws?user=eve", node.url.replacen("http", "ws", 1));
        let (mut socket, _) = tokio_tungstenite::client_async(url, narrow(&node).await).await.unwrap();
        let join = json!({ "id": 1, "join": { "room": "a", "from": "beginning" } });
        socket.send(join.to_string().into()).await.unwrap();
        stalled.push(socket);
    }
    until(&node, "eve", 429).await;
    let mut ann = node.client("/v1/ws?user=ann").await;
    ann.ok("join", json!({ "room": "a", "from": "beginning" })).await;
    ann.offsets(15).await;
    let mut eve = node.client("/v1/ws?user=eve").await;
    eve.ok("join", json!({ "room": "a", "from": "beginning" })).await;
    drop(stalled);
    assert!(eve.offsets(15).await.into_iter().eq(1..=15));
}

#[tokio::test(start_paused = true)]
async fn backlog_is_delivered_whole_at_the_users_rate_of_work() {
    let (_cluster, node) = one_node_with(|config| config.rates.work_per_user = 40).await;
    fill(&node).await;
    let mut eve = node.client("/v1/ws?user=eve").await;
    let begun = Instant::now();
    eve.ok("join", json!({ "room": "a", "from": "beginning" })).await;
    assert!(eve.offsets(15).await.into_iter().eq(1..=15));
    // 220 units, of which the burst and the last page do not wait.
    assert!(begun.elapsed() > Duration::from_secs(2), "{:?}", begun.elapsed());
}
