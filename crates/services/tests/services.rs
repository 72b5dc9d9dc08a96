//! A service's definition, and requests to a server on loopback.

#![allow(clippy::unwrap_used, reason = "allowed in tests; clippy knows only functions with #[test] as such")]

use std::time::Duration;

use futures::TryStreamExt;
use roomkeeper_apps::{PostError, Response, Service};
use roomkeeper_services::{Definition, HttpService, ServiceChange};
use roomkeeper_types::MessageId;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket};

const KEY: MessageId = MessageId([7; 16]);

fn definition(url: &str, headers: &Value) -> Definition {
    serde_json::from_value(json!({ "url": url, "headers": headers })).unwrap()
}

fn apply(change: Value, former: Option<Definition>) -> Result<Definition, String> {
    serde_json::from_value::<ServiceChange>(change).unwrap().apply(former)
}

fn service(address: std::net::SocketAddr) -> HttpService {
    let url = format!("http://{address}/v1?key=hidden");
    let definition = definition(&url, &json!({ "Authorization": "Bearer hidden" }));
    HttpService { definition, client: roomkeeper_outbound::Client::default(), signer: None }
}

/// Posts to a server that sends `response` and closes. Also returns the request.
async fn post(response: &str) -> (Result<Response, PostError>, String) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let service = service(listener.local_addr().unwrap());
    let serve = async move {
        let (mut socket, mut request) = (listener.accept().await.unwrap().0, String::new());
        while !request.ends_with("{}") {
            request.push(socket.read_u8().await.unwrap().into());
        }
        socket.write_all(response.as_bytes()).await.unwrap();
        request
    };
    tokio::join!(service.post(KEY, "{}".into()), serve)
}

#[tokio::test]
async fn request_has_the_key_and_the_headers_and_a_redirect_is_not_followed() {
    let (response, request) = post("HTTP/1.1 307 Moved\r\nlocation: /other\r\nretry-after: 7\r\n\r\n").await;
    let key = format!("idempotency-key: {KEY}");
    for line in [
        "POST /v1?key=hidden HTTP/1.1",
        "authorization: Bearer hidden",
        "content-type: application/json",
        &key,
    ] {
        assert!(request.lines().any(|sent| sent == line), "{request}");
    }
    let Response { status, retry_after, is_event_stream, .. } = response.unwrap();
    assert_eq!((status, retry_after, is_event_stream), (307, Some(Duration::from_secs(7)), false));
}

#[tokio::test]
async fn failures_say_whether_the_request_was_sent_and_quote_no_credentials() {
    // Bound, but not listening.
    let closed = TcpSocket::new_v4().unwrap();
    closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let refused = service(closed.local_addr().unwrap()).post(KEY, "{}".into()).await;
    assert!(matches!(refused, Err(PostError::Unsent(why)) if !why.contains("hidden")));
    assert!(matches!(post("").await.0, Err(PostError::Unanswered(why)) if !why.contains("hidden")));

    let cut = "HTTP/1.1 200 OK\r\ncontent-type: text/event-stream; charset=utf-8\r\ncontent-length: 99\r\n\r\ndata:";
    let response = post(cut).await.0.unwrap();
    assert!(response.is_event_stream);
    assert!(!response.body.try_collect::<Vec<_>>().await.unwrap_err().contains("hidden"));
}

#[test]
fn bad_headers_are_refused_without_quoting_them() {
    for (headers, expected) in [
        (json!({ "Bearer hidden": "" }), "a name is not valid"),
        (json!({ "a": "hidden\r\nb: c" }), "the value of a has a control character"),
        (json!({ "Idempotency-Key": "hidden" }), "the node sets idempotency-key"),
        (json!({ "a": "hidden", "A": "hidden" }), "a is given twice"),
        (json!({ "a": "hidden".repeat(3_000) }), "at most 16384 bytes"),
    ] {
        let definition = definition("http://127.0.0.1/?hidden", &headers);
        let why = definition.header_map().unwrap_err();
        assert!(why.contains(expected) && !format!("{why} {definition:?}").contains("hidden"), "{why}");
    }
}

#[test]
fn kept_headers_reach_no_other_host_and_stay_encrypted() {
    let keeps = |headers: &Value, url: &str| {
        apply(json!({ "url": url }), Some(definition("https://a.example/v1", headers))).map(|it| it.headers)
    };
    let key = json!({ "authorization": "hidden" });
    assert_eq!(json!(keeps(&key, "https://a.example:8443/v2").unwrap()), key);
    for url in ["https://b.example/v1", "http://a.example/v1"] {
        assert!(keeps(&key, url).unwrap_err().contains("--header-file"), "{url}");
        assert!(keeps(&json!({}), url).is_ok(), "{url}");
    }
}

#[test]
fn new_service_needs_a_url_and_is_open_to_no_app() {
    assert!(apply(json!({ "apps": ["chat"] }), None).unwrap_err().contains("needs a URL"));
    assert_eq!(json!(apply(json!({ "url": "https://a.example/" }), None).unwrap().apps), json!([]));
}

#[test]
fn change_keeps_what_it_omits() {
    let former = json!({ "url": "https://a.example/", "headers": { "key": "hidden" }, "apps": ["chat"] });
    let after =
        |change: Value| json!(apply(change, serde_json::from_value(former.clone()).unwrap()).unwrap());
    assert_eq!(after(json!({ "headers": {}, "keep_headers": true })), former);
    for (field, value) in [
        ("url", json!("https://a.example/v2")),
        ("headers", json!({})),
        ("apps", json!([])),
        ("apps", Value::Null),
    ] {
        let mut expected = former.clone();
        expected[field] = value.clone();
        assert_eq!(after(json!({ field: value })), expected);
    }
}
