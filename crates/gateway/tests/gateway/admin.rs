//! The admin port: what it takes to read there, and to change something.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::time::Duration;

use axum::extract::{Path, Query};
use axum::{Extension, Json};
use http::{Method, StatusCode};
use roomkeeper_auth::Role;
use roomkeeper_delivery::fanout::Hub;
use roomkeeper_gateway::Gateway;
use roomkeeper_gateway::admin::Method::{Delete, Get, Post, Put};
use roomkeeper_gateway::admin::{Note, Route, Routes};
use roomkeeper_identity::Access;
use roomkeeper_owner::is_in_client_task;
use roomkeeper_types::NodeId;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::auth::{asking, bearer, token_with_role};
use crate::common::{Cluster, Log, PATIENCE, Rest, apps, config, open_access, uuid};

const CHANGE: (&str, &str) = ("roomkeeper-admin", "1");

pub(crate) fn route(method: roomkeeper_gateway::admin::Method, path: &'static str) -> Route {
    Route::new(method, path, Role::Viewer, "")
}

/// The admin port of a node, which listens on that address and answers a change with the caller's role.
async fn admin_port(listen: &str, access: Access) -> Rest {
    Rest::new(&format!("http://{}", admin_address(listen, access).await))
}

async fn admin_address(listen: &str, access: Access) -> SocketAddr {
    let cluster = Cluster::new(1);
    let hub = Hub::new();
    let node = cluster.add_node("http://node1.example:7700".to_owned(), hub.clone());
    let listener = TcpListener::bind(listen).await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let added = Routes::default()
        .route(route(Post, "/v1/change"), async |Extension(role): Extension<Role>| role.to_string())
        .route(route(Put, "/v1/change"), async |Json(()): Json<()>| "done")
        .route(
            route(Get, "/v1/events").with_query(&["after"]),
            async |Query(_): Query<HashMap<String, u64>>| "[]",
        )
        .route(route(Post, "/v1/nodes/{node}/drain"), async |Path(_): Path<u32>| "done")
        .route(Route::new(Get, "/v1/content", Role::Admin, ""), "text")
        .route(route(Get, "/metrics").open_on_loopback(), "text");
    let gateway = Gateway::new(node, hub, config(), access, apps());
    tokio::spawn(gateway.serve_admin(listener, added, CancellationToken::new()));
    SocketAddr::from(([127, 0, 0, 1], port))
}

#[tokio::test]
async fn connections_of_operators_are_not_displaced_and_one_user_gets_half_of_them() {
    let address = admin_address("127.0.0.1:0", open_access()).await;
    let ask = async |connection: &mut TcpStream, user: &str| {
        let request =
            format!("GET /v1/content HTTP/1.1\r\nhost: localhost\r\nroomkeeper-user: {user}\r\n\r\n");
        connection.write_all(request.as_bytes()).await.unwrap();
        let mut answer = [0; 4096];
        let length = connection.read(&mut answer).await.unwrap();
        String::from_utf8_lossy(&answer[..length]).split(' ').nth(1).unwrap_or("closed").to_owned()
    };
    let mut open = Vec::new();
    for (user, count, status) in
        [("ann", 128, "200"), ("ann", 1, "429"), ("bob", 128, "200"), ("cy", 1, "503")]
    {
        for _ in 0..count {
            let mut connection = TcpStream::connect(address).await.unwrap();
            assert_eq!(ask(&mut connection, user).await, status, "{user}");
            open.push(connection);
        }
    }
    assert_eq!(ask(&mut open[0], "ann").await, "200");
}

#[tokio::test(start_paused = true)]
async fn web_page_cannot_change_anything_on_the_admin_port() {
    let evil = [("origin", "https://evil.example"), ("content-type", "text/plain;charset=UTF-8")];
    // What a page may send without asking, and the question of its browser before it sends more.
    let page =
        admin_port("127.0.0.1:0", open_access()).await.with(evil[0].0, evil[0].1).with(evil[1].0, evil[1].1);
    let answer = page.post("/v1/change", json!({})).await;
    assert_eq!((answer.status, answer.code()), (StatusCode::FORBIDDEN, "forbidden"));
    assert!(answer.body["error"]["message"].as_str().unwrap().contains("roomkeeper-admin"), "{answer:?}");
    let program = admin_port("127.0.0.1:0", open_access()).await;
    assert_eq!(program.post("/v1/nodes/3/drain", json!({})).await.status, StatusCode::FORBIDDEN);
    let preflight =
        page.with("access-control-request-headers", CHANGE.0).send(Method::OPTIONS, "/v1/change", "").await;
    assert_eq!(preflight.header("access-control-allow-headers"), "", "{preflight:?}");
    // A page whose site points its own name here.
    let rebound = admin_port("127.0.0.1:0", open_access()).await.with("host", "rebound.evil.example:7702");
    for path in ["/v1/events", "/v1/cluster"] {
        assert_eq!(rebound.get(path).await.status, StatusCode::FORBIDDEN, "{path}");
    }
    let rebound = rebound.with(CHANGE.0, CHANGE.1);
    assert_eq!(rebound.post("/v1/change", json!({})).await.status, StatusCode::FORBIDDEN);
}

#[tokio::test(start_paused = true)]
async fn program_of_the_machine_may_do_everything_on_loopback() {
    for host in ["127.0.0.1:7702", "localhost:7702", "node1.example:7702"] {
        let near = admin_port("127.0.0.1:0", open_access()).await.with("host", host);
        for path in ["/v1/events", "/v1/cluster", "/healthz"] {
            assert_eq!(near.get(path).await.status, StatusCode::OK, "{host} {path}");
        }
        assert_eq!(near.with(CHANGE.0, CHANGE.1).post("/v1/change", json!({})).await.status, StatusCode::OK);
    }
}

#[tokio::test(start_paused = true)]
async fn route_takes_its_declared_role_even_on_loopback() {
    for (role, status) in [(None, 401), (Some("operator"), 403), (Some("admin"), 200)] {
        let mut port = admin_port("127.0.0.1:0", asking()).await;
        if let Some(role) = role {
            port = port.with("authorization", bearer(&token_with_role(Some(role))));
        }
        for method in [Method::GET, Method::HEAD] {
            assert_eq!(port.send(method, "/v1/content", "").await.status, status, "{role:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn only_metrics_and_probes_need_no_token_on_loopback_if_clients_do() {
    let access = asking().with_dev_token(Some(roomkeeper_auth::DevTokenHash::of("of dev")));
    let port = admin_port("127.0.0.1:0", access).await.with(CHANGE.0, CHANGE.1);
    for (path, status) in [("/metrics", 200), ("/healthz", 200), ("/v1/cluster", 401), ("/v1/routes", 401)] {
        assert_eq!(port.get(path).await.status, status, "{path}");
    }
    assert_eq!(port.post("/v1/nodes/3/drain", json!({})).await.status, 401);
    let viewer = token_with_role(Some("viewer"));
    for (token, status) in [(viewer.as_str(), 403), ("of another dev", 401), ("of dev", 200)] {
        let port = port.clone().with("authorization", bearer(token));
        assert_eq!(port.post("/v1/nodes/3/drain", json!({})).await.status, status, "{token}");
    }
}

/// A misspelt one would have no effect: `?forced=true` asks for less than it seems to.
#[tokio::test(start_paused = true)]
async fn query_parameter_that_a_path_does_not_know_is_refused_in_the_words_of_the_client_port() {
    let port = admin_port("127.0.0.1:0", open_access()).await.with(CHANGE.0, CHANGE.1);
    assert_eq!(port.get("/v1/events?after=3").await.status, StatusCode::OK);
    let refusals = [
        (port.get("/v1/events?after=3&untill=4").await, "query: untill is not known here, expected after"),
        (port.get("/v1/cluster?user=ann").await, "query: user is not known here, expected none"),
        (
            port.post("/v1/change?force=true", json!({})).await,
            "query: force is not known here, expected none",
        ),
    ];
    for (answer, says) in refusals {
        assert_eq!((answer.status, answer.code()), (StatusCode::BAD_REQUEST, "bad_request"));
        assert_eq!(answer.body["error"]["message"], says);
    }
}

#[tokio::test(start_paused = true)]
async fn every_refusal_is_an_error_in_json() {
    let port = admin_port("127.0.0.1:0", open_access()).await.with(CHANGE.0, CHANGE.1);
    let table = [
        (port.post("/v1/nodes/x/drain", json!({})).await, 400, "x"),
        (port.get("/v1/events?after=x").await, 400, "invalid digit"),
        (port.send(Method::PUT, "/v1/change", "no JSON").await, 415, "application/json"),
        (port.get("/v1/nothing").await, 404, "nothing under this path"),
        (port.get("/v1/nodes/3/drain").await, 405, "does not take this method"),
        (port.post("/healthz", json!({})).await, 405, "does not take this method"),
    ];
    for (answer, status, says) in table {
        assert_eq!(answer.status, status, "{answer:?}");
        let message = answer.body["error"]["message"].as_str().unwrap_or_default();
        assert!(message.contains(says) && !answer.code().is_empty(), "{answer:?}");
        assert_eq!(answer.header("allow").is_empty(), status != 405, "{answer:?}");
    }
}

/// A node that owns nothing yet, and the URLs of its client port and of its admin port, which has these routes too.
async fn both_ports(added: Routes) -> (Cluster, NodeId, [String; 2]) {
    let cluster = Cluster::new(1);
    let hub = Hub::new();
    let clients = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let operators = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let urls = [&clients, &operators].map(|listener| format!("http://{}", listener.local_addr().unwrap()));
    let node = cluster.add_node(urls[0].clone(), hub.clone());
    let id = node.id();
    let gateway = Gateway::new(node, hub, config(), open_access(), apps());
    tokio::spawn(gateway.serve_admin(operators, added, CancellationToken::new()));
    tokio::spawn(gateway.serve(clients, CancellationToken::new()));
    (cluster, id, urls)
}

/// The audit trail, once it has at least `count` records.
async fn records(url: &str, count: usize) -> Vec<Value> {
    let (reader, begun) = (Rest::new(url), Instant::now());
    loop {
        let answer = reader.get("/v1/rooms/~cluster:audit/messages").await;
        let items = answer.body["items"].as_array().cloned().unwrap_or_default();
        if items.len() >= count {
            return items;
        }
        assert!(begun.elapsed() < PATIENCE, "{items:?}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// That holds even if the room's owner is away for a moment, or its answer is lost.
#[tokio::test(start_paused = true)]
async fn act_is_recorded_once_with_who_asked_and_what_came_of_it() {
    let change = async || (StatusCode::CONFLICT, Note::new("no reason"), "no");
    let added = Routes::default()
        .route(route(Post, "/v1/change").with_query(&["force"]), change)
        .route(route(Delete, "/v1/change").with_query(&["force"]), "done");
    let (cluster, id, [url, port]) = both_ports(added).await;

    let admin = Rest::new(&port).with("roomkeeper-user", "ann");
    assert_eq!(admin.post("/v1/change", json!({})).await.status, StatusCode::FORBIDDEN);
    let admin = admin.with(CHANGE.0, CHANGE.1);
    assert_eq!(admin.post("/v1/change?force=true", json!({})).await.status, StatusCode::CONFLICT);
    let shard = cluster.shard_of("~cluster:audit");
    cluster.set_log(shard, Log::LosesAnswers);
    cluster.set_owner_of_all(id);
    cluster.submitted(shard, 2).await;
    cluster.set_log(shard, Log::Works);
    assert_eq!(admin.delete("/v1/change").await.status, StatusCode::OK);

    let (reader, records) = (Rest::new(&url), records(&url, 3).await);
    let acts: Vec<_> = records.iter().map(|record| &record["data"]["act"]).collect();
    let expected = [
        ("POST /v1/change", 403, "header roomkeeper-admin: expected"),
        ("POST /v1/change?force=true", 409, "no reason"),
        ("DELETE /v1/change", 200, ""),
    ];
    assert_eq!(acts.len(), expected.len(), "{records:?}");
    for (act, (request, status, note)) in acts.into_iter().zip(expected) {
        assert_eq!((act["request"].as_str(), act["status"].as_u64()), (Some(request), Some(status)));
        assert_eq!((&act["user"], &act["from"]), (&json!("ann"), &json!("127.0.0.1")));
        assert!(act["note"].as_str().unwrap_or_default().starts_with(note), "{act}");
    }
    let forged = json!({ "messages": [{ "id": uuid(), "data": 1 }] });
    assert_eq!(reader.post("/v1/rooms/~cluster:audit/messages", forged).await.code(), "forbidden");
    assert_eq!(reader.delete("/v1/rooms/~cluster:audit").await.code(), "forbidden");
}

#[tokio::test(start_paused = true)]
async fn admin_port_that_others_reach_asks_for_a_role() {
    // Nobody can have a token here: `config check` refuses that, and the port does too.
    let open = admin_port("0.0.0.0:0", open_access()).await.with(CHANGE.0, CHANGE.1);
    assert_eq!(open.get("/v1/events").await.status, StatusCode::UNAUTHORIZED);
    assert_eq!(open.post("/v1/change", json!({})).await.status, StatusCode::UNAUTHORIZED);
    let table = [
        (None, 401, 401),
        (Some(token_with_role(None)), 403, 403),
        (Some(token_with_role(Some("viewer"))), 200, 403),
        (Some(token_with_role(Some("operator"))), 200, 200),
        (Some(token_with_role(Some("admin"))), 200, 200),
        (Some("a.b.c".to_owned()), 401, 401),
    ];
    for (token, read, change) in table {
        let mut port = admin_port("0.0.0.0:0", asking()).await.with(CHANGE.0, CHANGE.1);
        if let Some(token) = &token {
            port = port.with("authorization", bearer(token));
        }
        assert_eq!(port.get("/v1/events").await.status, read, "{token:?}");
        assert_eq!(port.get("/v1/cluster").await.status, read, "{token:?}");
        assert_eq!(port.post("/v1/change", json!({})).await.status, change, "{token:?}");
        assert_eq!(
            port.get("/readyz").await.status,
            StatusCode::SERVICE_UNAVAILABLE,
            "health needs no token"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn act_is_finished_and_recorded_when_the_operator_disconnects() {
    let (begun, may_end) = (CancellationToken::new(), CancellationToken::new());
    let change = {
        let (begun, may_end) = (begun.clone(), may_end.clone());
        async move || {
            begun.cancel();
            may_end.cancelled().await;
        }
    };
    let (cluster, id, [url, port]) =
        both_ports(Routes::default().route(route(Post, "/v1/change"), change)).await;
    cluster.set_owner_of_all(id);
    let mut operator = TcpStream::connect(port.strip_prefix("http://").unwrap()).await.unwrap();
    let request = "POST /v1/change HTTP/1.1\r\nhost: localhost\r\nroomkeeper-admin: 1\r\n\r\n";
    operator.write_all(request.as_bytes()).await.unwrap();
    begun.cancelled().await;
    drop(operator);
    tokio::time::sleep(Duration::from_millis(50)).await;
    may_end.cancel();
    let act = &records(&url, 1).await[0]["data"]["act"];
    assert_eq!((&act["request"], &act["status"]), (&json!("POST /v1/change"), &json!(200)));
}

#[tokio::test(start_paused = true)]
async fn handler_runs_in_a_task_whose_panic_does_not_stop_the_node() {
    let asked = async || Json(is_in_client_task());
    let (_cluster, _, [_, port]) = both_ports(Routes::default().route(route(Get, "/v1/task"), asked)).await;
    assert_eq!(Rest::new(&port).get("/v1/task").await.body, true);
    assert!(!is_in_client_task());
}
