//! Whom the audit log names.

use std::time::Duration;

use roomkeeper_delivery::fanout::Hub;
use roomkeeper_gateway::Gateway;
use roomkeeper_gateway::admin::{Method, Routes};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::{asking, backend, bearer, master, nodes, open, rest, token_with_role};
use crate::common::{Cluster, Rest, apps, config};

/// These fields of each act in the audit log of the node with this client URL.
pub(super) async fn acts(url: &str, fields: &[&str]) -> Value {
    records(url, "act", fields).await
}

/// These fields of each record of one type, which the user ann reads as a viewer.
pub(super) async fn records(url: &str, event: &str, fields: &[&str]) -> Value {
    // The clock advances only when the nodes have nothing left to do.
    sleep(Duration::from_secs(1)).await;
    let reader = Rest::new(url).with("authorization", bearer(&token_with_role(Some("viewer"))));
    let answer = reader.get("/v1/rooms/~cluster:audit/messages").await;
    let items = answer.body["items"].as_array().unwrap().iter();
    let events = items.filter_map(|item| item["data"].get(event));
    events.map(|event| fields.iter().map(|field| event[field].clone()).collect::<Value>()).collect()
}

/// Starts a node that asks for tokens, with this path on its loopback admin port. Returns the client and the admin URL.
async fn node_with_admin_path(path: &'static str) -> (Cluster, String, String) {
    let (cluster, hub) = (Cluster::new(1), Hub::new());
    let clients = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let operators = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let [url, port] =
        [&clients, &operators].map(|listener| format!("http://{}", listener.local_addr().unwrap()));
    let node = cluster.add_node(url.clone(), hub.clone());
    cluster.set_owner_of_all(node.id());
    let gateway = Gateway::new(node, hub, config(), asking(), apps());
    let added = Routes::default().route(crate::admin::route(Method::Post, path), "done");
    tokio::spawn(gateway.serve_admin(operators, added, CancellationToken::new()));
    tokio::spawn(gateway.serve(clients, CancellationToken::new()));
    (cluster, url, port)
}

#[tokio::test(start_paused = true)]
async fn valid_token_names_who_acted_also_without_a_role() {
    let (_cluster, url, port) = node_with_admin_path("/v1/change").await;
    for token in [token_with_role(Some("operator")), master("bob"), "a.b.c".to_owned(), backend("eve")] {
        let admin = Rest::new(&port).with("roomkeeper-admin", "1").with("roomkeeper-user", "root");
        admin.with("authorization", bearer(&token)).post("/v1/change", json!({})).await;
    }
    let expected =
        json!([["ann", "operator", 200], ["bob", "viewer", 403], [null, null, 401], ["eve", null, 403]]);
    assert_eq!(acts(&url, &["user", "role", "status"]).await, expected);
}

#[tokio::test(start_paused = true)]
async fn deletion_of_a_room_is_recorded_once_whichever_way_it_came() {
    let (_cluster, owner, other) = nodes().await;
    let bob = master("bob");
    let mut expected = Vec::new();
    for (node, address_of_socket) in [(&owner, json!("127.0.0.1")), (&other, Value::Null)] {
        let mut socket = open(node, "/v1/ws", &bob).await;
        socket.ok("create", json!({ "room": "chat" })).await;
        socket.ok("delete", json!({ "room": "chat" })).await;
        socket.ok("create", json!({ "room": "~bob:diary" })).await;
        for status in [200, 404] {
            assert_eq!(
                rest(node, Some(&bob)).delete("/v1/rooms/~bob:diary?route=proxy").await.status,
                status
            );
        }
        expected.push(json!(["DELETE /v1/rooms/chat", "bob", address_of_socket, 200]));
        expected.push(json!(["DELETE /v1/rooms/~bob:…", "bob", "127.0.0.1", 200]));
    }
    assert_eq!(acts(&owner.url, &["request", "user", "from", "status"]).await, Value::from(expected));
}
