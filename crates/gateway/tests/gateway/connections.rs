//! Who gets a connection, and how long one lasts whose client does nothing with it.

use std::time::Duration;

use roomkeeper_delivery::fanout::Hub;
use roomkeeper_gateway::Gateway;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::common::{Cluster, PATIENCE, Served, apps, config, one_node_with, open_access, uuid};
use crate::metrics::until;

#[tokio::test(start_paused = true)]
async fn client_that_finds_no_place_is_refused_and_health_is_still_told() {
    let (_cluster, node) = one_node_with(|config| config.max_connections = 1).await;
    let first = node.room("a").await;
    let refused = node.rest().get("/v1/rooms/a").await;
    assert_eq!((refused.status.as_u16(), refused.code()), (503, "unavailable"));
    assert_eq!(refused.body["error"]["retry_after_ms"], 2_000);
    assert_eq!(node.rest().get("/healthz").await.status, 200);
    assert_eq!(node.scrape().value("limited_total{limit=\"connections\"}"), 1.0);
    drop(first);
    until(&node, "connections{kind=\"room\"}", 0.0).await;
    assert_eq!(node.room("a").await.publish(None, json!(1)).await, 1);
}

/// This holds for every kind of connection, also while nobody else needs a place.
#[tokio::test(start_paused = true)]
async fn user_has_a_quarter_of_the_places_for_clients() {
    let (_cluster, node) = one_node_with(|config| config.max_connections = 8).await;
    let socket = node.client("/v1/ws?user=ann").await;
    let of = |user: &str| node.rest().with("roomkeeper-user", user);
    let (first, second) = (of("ann"), of("ann"));
    for _ in 0..3 {
        assert_eq!(first.get("/v1/rooms").await.status, 200, "one connection, whatever is asked over it");
    }
    let refused = second.get("/v1/rooms").await;
    assert_eq!((refused.status.as_u16(), refused.code()), (429, "rate_limited"));
    let text = refused.body["error"]["message"].as_str().unwrap();
    assert_eq!(text, "connections of one user to this node: at most 2; close another one first");
    assert_eq!(node.scrape().value("limited_total{limit=\"user_connections\"}"), 1.0);
    assert_eq!(of("bob").get("/v1/rooms").await.status, 200);
    drop(socket);
    until(&node, "connections{kind=\"session\"}", 0.0).await;
    assert_eq!(second.get("/v1/rooms").await.status, 200);
}

/// Requests whose answers are not read: the server does not keep them without a limit.
#[tokio::test(start_paused = true)]
async fn plain_answer_that_nobody_reads_ends_its_connection() {
    let (_cluster, node) = one_node_with(|config| config.write_stall = Duration::from_millis(300)).await;
    let text = "x".repeat(60 << 10);
    let messages: Vec<_> = (0..10).map(|_| json!({ "id": uuid(), "data": text })).collect();
    let stored = node.rest().post("/v1/rooms/a/messages", json!({ "messages": messages })).await;
    assert_eq!(stored.status, 200, "{}", stored.body);
    let mut client = TcpStream::connect(node.url.strip_prefix("http://").unwrap()).await.unwrap();
    let request = b"GET /v1/rooms/a/messages?from=beginning HTTP/1.1\r\nhost: localhost\r\n\r\n";
    // More than the system keeps for a connection.
    client.write_all(&request.repeat(100)).await.unwrap();
    until(&node, "limited_total{limit=\"write_time\"}", 1.0).await;
    until(&node, "connections{kind=\"http\"}", 0.0).await;
}

/// What the kernel keeps for a node's connections because their other ends have not taken it, by connection
/// (`tx_queue` of proc_net_tcp(5)).
fn kept_by_the_kernel(node: &Served) -> Vec<u64> {
    let port: u16 = node.url.rsplit(':').next().unwrap().parse().unwrap();
    let (local, table) = (format!(":{port:04X}"), std::fs::read_to_string("/proc/net/tcp").unwrap());
    let sockets = table.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    let own = sockets.filter(|fields| fields[1].ends_with(&local));
    own.map(|fields| u64::from_str_radix(fields[4].split(':').next().unwrap(), 16).unwrap()).collect()
}

/// A client asks for much and reads nothing: what it is owed waits where it is counted, not in the kernel, which has room
/// for megabytes for each connection.
#[tokio::test(start_paused = true)]
async fn answers_that_nobody_reads_do_not_pile_up_in_the_kernel() {
    const CLIENTS: usize = 4;
    let (_cluster, node) = one_node_with(|config| config.write_stall = Duration::from_secs(1)).await;
    let text = "x".repeat(60 << 10);
    let messages: Vec<_> = (0..10).map(|_| json!({ "id": uuid(), "data": text })).collect();
    let stored = node.rest().post("/v1/rooms/a/messages", json!({ "messages": messages })).await;
    assert_eq!(stored.status, 200, "{}", stored.body);
    let address = node.url.strip_prefix("http://").unwrap();
    let request = b"GET /v1/rooms/a/messages?from=beginning HTTP/1.1\r\nhost: localhost\r\n\r\n";
    let mut clients = Vec::new();
    for _ in 0..CLIENTS {
        let mut client = TcpStream::connect(address).await.unwrap();
        client.write_all(&request.repeat(20)).await.unwrap();
        clients.push(client);
    }
    let (mut most, begun) = (0, Instant::now());
    while node.scrape().value("limited_total{limit=\"write_time\"}") < CLIENTS as f64 {
        most = kept_by_the_kernel(&node).into_iter().chain([most]).max().unwrap();
        assert!(begun.elapsed() < PATIENCE, "clients that take nothing are let go");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    assert!((1..512 << 10).contains(&most), "{most} bytes for one connection");
}

#[tokio::test(start_paused = true)]
async fn half_a_request_to_the_admin_port_does_not_stay() {
    let cluster = Cluster::new(1);
    let hub = Hub::new();
    let node = cluster.add_node("http://127.0.0.1:1".to_owned(), hub.clone());
    let config =
        roomkeeper_host::config::GatewayConfig { head_timeout: Duration::from_millis(300), ..config() };
    let gateway = Gateway::new(node, hub, config, open_access(), apps());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let serving = tokio::spawn(gateway.serve_admin(listener, Default::default(), CancellationToken::new()));
    let mut client = TcpStream::connect(address).await.unwrap();
    client.write_all(b"GET /healthz HTTP/1.1\r\nho").await.unwrap();
    let mut rest = Vec::new();
    let ended = tokio::time::timeout(PATIENCE, client.read_to_end(&mut rest)).await;
    assert!(ended.is_ok(), "the connection is still open");
    serving.abort();
}
