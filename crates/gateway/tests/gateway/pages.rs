//! Web pages, which other programs of this machine are taken for without a token, and what their browsers ask for.

use http::{Method, StatusCode};
use roomkeeper_host::config::GatewayConfig;
use serde_json::json;

use crate::common::{Client, Rest, Served, one_node, one_node_with, two_nodes, uuid};

const PAGE: &str = "http://localhost:5173";
const APP: &str = "https://app.example";
const EVIL: &str = "https://evil.example";

fn allow_app(config: &mut GatewayConfig) {
    config.allowed_origins = vec![APP.to_owned()];
}

fn page(node: &Served, origin: &str) -> Rest {
    node.rest().with("origin", origin)
}

/// Each request that a stranger could make of a node that asks for no token, and what it is refused with.
#[tokio::test(start_paused = true)]
async fn node_without_tokens_serves_programs_of_its_machine_only() {
    let (cluster, node) = one_node().await;
    cluster.append(cluster.shard_of("chat"), "chat", json!(1));
    let strangers = [
        ("origin", EVIL, "gateway.allowed_origins"),
        ("origin", "null", "gateway.allowed_origins"),
        ("host", "rebound.evil.example:7700", "auth.keys"),
        ("x-forwarded-for", "203.0.113.9", "auth.keys"),
        ("forwarded", "for=203.0.113.9", "auth.keys"),
    ];
    for (header, value, instead) in strangers {
        let stranger = node.rest().with(header, value);
        let publish = json!({ "messages": [{ "id": uuid(), "data": "from a web page" }] });
        let answers = [
            stranger.post("/v1/rooms/chat/messages?user=ceo", publish).await,
            stranger.get("/v1/rooms/chat/messages").await,
            stranger.get("/v1/rooms").await,
            stranger.get("/v1/cluster").await,
            stranger.delete("/v1/rooms/chat").await,
        ];
        for answer in answers {
            assert_eq!(
                (answer.status, answer.code()),
                (StatusCode::FORBIDDEN, "forbidden"),
                "{header}: {value}"
            );
            assert!(answer.body["error"]["message"].as_str().unwrap().contains(instead), "{answer:?}");
        }
        assert_eq!(stranger.get("/healthz").await.status, 200);
    }
    let stored = node.rest().get("/v1/rooms/chat/messages").await;
    assert_eq!(stored.body["items"].as_array().unwrap().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn page_that_may_use_a_node_is_shown_answers_errors_and_redirects_of_every_node() {
    let (_cluster, owner, other) = two_nodes().await;
    for node in [&owner, &other] {
        let page = page(node, PAGE);
        let publish = json!({ "messages": [{ "id": uuid(), "data": 1 }] });
        for (answer, status) in [
            (page.post("/v1/rooms/a/messages", publish).await, 200),
            (page.get("/v1/rooms/a/messages").await, 200),
            (page.get("/v1/rooms/nowhere").await, 404),
            (page.get("/v1/nothing").await, 404),
            (page.delete("/v1/cluster").await, 405),
            (page.get("/healthz").await, 200),
        ] {
            assert_eq!(answer.status, status, "{answer:?}");
            assert_eq!(answer.header("access-control-allow-origin"), PAGE, "{answer:?}");
            assert!(answer.header("access-control-expose-headers").contains("retry-after"), "{answer:?}");
        }
    }
    let redirect = page(&other, PAGE).get("/v1/rooms/a/messages?route=redirect").await;
    assert_eq!(
        (redirect.status, redirect.header("access-control-allow-origin")),
        (StatusCode::TEMPORARY_REDIRECT, PAGE)
    );
}

#[tokio::test(start_paused = true)]
async fn preflight_names_what_a_page_may_send() {
    let (_cluster, node) = one_node_with(allow_app).await;
    for path in ["/v1/rooms/a", "/v1/rooms/a/messages", "/v1/cluster"] {
        let ask = |origin| {
            let asking = page(&node, origin).with("access-control-request-method", "DELETE");
            let asking = asking.with("access-control-request-headers", "authorization,content-type");
            async move { asking.send(Method::OPTIONS, path, "").await }
        };
        let answer = ask(APP).await;
        assert_eq!((answer.status, answer.header("access-control-allow-origin")), (StatusCode::OK, APP));
        let headers = answer.header("access-control-allow-headers");
        for header in ["authorization", "content-type", "roomkeeper-user"] {
            assert!(headers.contains(header), "{headers}");
        }
        for method in ["GET", "POST", "PUT", "PATCH", "DELETE"] {
            assert!(answer.header("access-control-allow-methods").contains(method), "{method}");
        }
        assert_eq!(ask(EVIL).await.header("access-control-allow-origin"), "");
    }
}

#[tokio::test(start_paused = true)]
async fn sockets_of_pages_obey_the_same_setting() {
    let (_cluster, node) = one_node_with(allow_app).await;
    for origin in [APP, PAGE] {
        let mut socket = Client::open(&node.url, "/v1/ws", &[("origin", origin)]).await;
        socket.ok("hello", json!({ "user": "ann" })).await;
    }
    for path in ["/v1/ws", "/v1/rooms/a/ws"] {
        let socket = Client::open(&node.url, path, &[("origin", EVIL)]).await;
        let (pushes, replies, ended) = socket.rest().await;
        assert_eq!((pushes.len(), &replies[0]["error"]["code"]), (0, &json!("forbidden")), "{path}");
        assert_eq!(ended.0, Some(4501), "{path}");
    }
}

/// Browsers tell a page nothing of a refusal by HTTP but "error" and 1006.
#[tokio::test(start_paused = true)]
async fn page_hears_over_the_socket_why_its_handshake_is_refused() {
    let (cluster, node, other) = two_nodes().await;
    let refused = [
        ("/v1/rooms/my%20room/ws", "roomkeeper.v1.json", "bad_request", 4502),
        ("/v1/rooms/a/ws?token=abc", "roomkeeper.v1.json", "bad_request", 4502),
        ("/v1/rooms/a/ws?rout=proxy", "roomkeeper.v1.json", "bad_request", 4502),
        ("/v1/rooms/a/ws", "graphql-ws, mqtt", "bad_request", 4502),
        ("/v1/socket", "roomkeeper.v1.json", "not_found", 4502),
    ];
    for (path, offer, code, closed) in refused {
        let headers = [("origin", PAGE), ("sec-websocket-protocol", offer)];
        let (_, replies, ended) = Client::open(&node.url, path, &headers).await.rest().await;
        assert_eq!((&replies[0]["id"], &replies[0]["error"]["code"]), (&json!(0), &json!(code)), "{path}");
        assert_eq!(ended.0, Some(closed), "{path}");
        // Other clients get it as an answer.
        assert!(Client::try_open(&node.url, path, &headers[1..]).await.is_err(), "{path}");
    }
    cluster.set_owner(cluster.shard_of("a"), None);
    for node in [&node, &other] {
        let (_, replies, ended) =
            Client::open(&node.url, "/v1/rooms/a/ws", &[("origin", PAGE)]).await.rest().await;
        assert_eq!((&replies[0]["error"]["code"], ended.0), (&json!("unavailable"), Some(4300)), "come back");
    }
}
