//! Who says that it relays without being a node: a client like any other.

use roomkeeper_host::config::GatewayConfig;
use serde_json::{Value, json};

use crate::common::{Client, Cluster, Rest, Served, config, uuid};

const MARK: &str = "roomkeeper-relay";
/// As anybody can write them.
const MARKS: [&str; 2] = ["9", "node"];

/// A node with these settings.
async fn node(change: impl Fn(&mut GatewayConfig)) -> (Cluster, Served) {
    let cluster = Cluster::new(4);
    let mut settings = config();
    change(&mut settings);
    let node = Served::start(&cluster, settings).await;
    cluster.set_owner_of_all(node.id());
    (cluster, node)
}

fn batch(room: &str) -> Value {
    let messages: Vec<_> = (0..5).map(|n| json!({ "id": uuid(), "data": n })).collect();
    json!({ "room": room, "messages": messages })
}

#[tokio::test(start_paused = true)]
async fn commands_of_a_marked_connection_are_limited() {
    let (_cluster, node) = node(|config| config.rates.commands_per_connection = 5).await;
    for mark in MARKS {
        let mut socket = Client::open(&node.url, "/v1/ws", &[(MARK, mark)]).await;
        let rest: Rest = node.rest().with(MARK, mark);
        let (mut over_socket, mut over_http) = (0, 0);
        for _ in 0..30 {
            over_socket += usize::from(socket.call("hello", json!({})).await.is_err());
            over_http += usize::from(rest.get("/v1/rooms/a").await.code() == "rate_limited");
        }
        assert!(over_socket > 0 && over_http > 0, "{mark}: {over_socket} {over_http}");
    }
}

#[tokio::test(start_paused = true)]
async fn messages_of_a_user_over_a_marked_connection_are_limited() {
    let (_cluster, node) = node(|config| config.rates.messages_per_user = 5).await;
    for mark in MARKS {
        let path = format!("/v1/ws?user=ann{mark}");
        let mut socket = Client::open(&node.url, &path, &[(MARK, mark)]).await;
        socket.ok("publish", batch("a")).await;
        let mut codes = Vec::new();
        for room in ["b", "c", "d", "e"] {
            codes.push(socket.call("publish", batch(room)).await.is_ok());
        }
        assert!(codes.contains(&false), "{mark}");
    }
}

#[tokio::test(start_paused = true)]
async fn marked_sockets_of_a_user_and_their_rooms_are_counted() {
    let limits = |config: &mut GatewayConfig| {
        config.max_connections_per_user = Some(1);
        config.max_rooms_per_socket = 2;
    };
    let (_cluster, node) = node(limits).await;
    for mark in MARKS {
        let path = format!("/v1/ws?user=ann{mark}");
        let mut socket = Client::open(&node.url, &path, &[(MARK, mark)]).await;
        let second = Client::try_open(&node.url, &path, &[(MARK, mark)]).await;
        assert_eq!(second.err().unwrap().status(), 429, "{mark}");
        for room in ["a", "b"] {
            socket.ok("join", json!({ "room": room })).await;
        }
        assert_eq!(socket.code("join", json!({ "room": "c" })).await, "rate_limited", "{mark}");
    }
}

/// A user's own rooms stay out of reach.
#[tokio::test(start_paused = true)]
async fn marked_client_is_no_node() {
    let (cluster, node) = node(|_| {}).await;
    cluster.append(cluster.shard_of("~ann:notes"), "~ann:notes", json!(1));
    for mark in MARKS {
        let eve = node.rest().with(MARK, mark).with("roomkeeper-user", "eve");
        assert_eq!(eve.get("/v1/rooms/~ann:notes/messages").await.code(), "forbidden", "{mark}");
    }
}
