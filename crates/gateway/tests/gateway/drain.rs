//! A node that is about to stop: clients are sent elsewhere, and served until they are gone.

use std::time::Duration;

use http::Method;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

use crate::common::{Client, Events, Fallback, two_nodes, uuid};

#[tokio::test(start_paused = true)]
async fn draining_node_is_not_ready_and_serves_on() {
    let (_cluster, first, _second) = two_nodes().await;
    assert_eq!(first.rest().get("/readyz").await.status, 200);
    first.drain.begin();
    for probe in ["/readyz", "/routez"] {
        let ready = first.rest().get(probe).await;
        assert_eq!((ready.status.as_u16(), &ready.body["reason"]), (503, &json!("draining")));
    }
    assert_eq!(first.rest().get("/healthz").await.status, 200);
    let body = json!({ "messages": [{ "id": uuid(), "data": 1 }] });
    let published = first.rest().post("/v1/rooms/a/messages", body).await;
    assert_eq!((published.status.as_u16(), published.header("connection")), (200, "close"));
    assert_eq!(first.room("a").await.publish(None, json!(2)).await, 2);
}

#[tokio::test(start_paused = true)]
async fn rooms_of_a_draining_node_are_sent_to_their_new_owner() {
    let (cluster, first, second) = two_nodes().await;
    let mut socket = first.room("a").await;
    socket.ok("join", json!({})).await;
    first.drain.begin();
    cluster.set_owner_of_all(second.id());
    let (pushes, _, ended) = socket.rest().await;
    assert_eq!((&pushes[0]["moved"]["url"], ended.0), (&json!(second.url), Some(4300)));
    let redirected = first.rest().get("/v1/rooms/a").await;
    assert_eq!(redirected.status, 307);
}

#[tokio::test(start_paused = true)]
async fn sockets_that_are_left_are_closed() {
    let (cluster, first, second) = two_nodes().await;
    let mut sockets = Vec::new();
    cluster.set_owner_of_all(second.id());
    for path in ["/v1/ws", "/v1/ws", "/v1/ws", "/v1/rooms/a/ws?route=proxy", "/v1/rooms/a/ws?route=proxy"] {
        sockets.push(first.client(path).await);
    }
    for socket in &mut sockets {
        socket.publish(Some("a"), json!("x")).await;
    }
    first.drain.begin();
    let begun = Instant::now();
    let ends = sockets.into_iter().map(|socket| async move {
        let (_, _, ended) = Client::rest(socket).await;
        assert_eq!(ended.0, Some(4301));
    });
    tokio::join!(futures::future::join_all(ends), first.drain.dismiss(Duration::from_secs(5)));
    assert!(begun.elapsed() < Duration::from_secs(5));
    first.stop().await;
}

#[tokio::test(start_paused = true)]
async fn dismissal_takes_no_longer_than_asked() {
    let (_cluster, first, _second) = two_nodes().await;
    let socket = first.client("/v1/ws").await;
    first.drain.begin();
    first.drain.dismiss(Duration::ZERO).await;
    assert_eq!(socket.rest().await.2.0, Some(4301));
}

/// What a socket's client sent before the socket is closed is carried out, also what waits behind something else.
#[tokio::test(start_paused = true)]
async fn commands_that_wait_when_their_socket_is_closed_are_served() {
    let (cluster, first, second) = two_nodes().await;
    cluster.set_owner(cluster.shard_of("a"), None);
    let mut socket = first.client("/v1/ws").await;
    for n in 1..=3 {
        let message = json!({ "id": uuid(), "data": n });
        socket.send("publish", json!({ "room": "a", "messages": [message] })).await;
    }
    let history = socket.send("history", json!({ "room": "a", "from": "beginning" })).await;
    // Answered by the socket itself: everything before it was taken.
    socket.ok("heartbeat", json!({ "rooms": {} })).await;
    first.drain.begin();
    first.drain.dismiss(Duration::ZERO).await;
    cluster.set_owner(cluster.shard_of("a"), Some(second.id()));
    let (_, mut replies, ended) = socket.rest().await;
    let place = replies.iter().position(|reply| reply["id"] == json!(history)).expect("a reply");
    let read = replies.remove(place);
    // The owner has answered. It may have done so before it stored the first message.
    assert!(read["ok"].is_object() || read["error"]["code"] == "not_found", "{read}");
    let offsets: Vec<_> = replies.iter().map(|reply| &reply["ok"]["offsets"][0]).collect();
    assert_eq!((offsets, ended.0), (vec![&json!(1), &json!(2), &json!(3)], Some(4301)), "{replies:?}");
}

#[tokio::test(start_paused = true)]
async fn planned_close_says_that_unanswered_commands_have_not_run() {
    let (_cluster, first, _second) = two_nodes().await;
    let mut polling = Fallback::open(&first, &first, json!({}), true).await;
    first.drain.begin();
    let dismissal = first.drain.dismiss(Duration::from_secs(5));
    tokio::pin!(dismissal);
    assert!(timeout(Duration::from_secs(1), &mut dismissal).await.is_err(), "the client has yet to poll");

    polling.send(r#"{"id": 2, "create": {"room": "late"}}"#).await;
    let mut events = Events::of(polling.rest.begin(Method::POST, "/v1/connection/poll?after=1", "").await);
    assert_eq!(
        events.expect("close").await.data,
        json!({ "code": 4301, "reason": "the node stops [all_answered]" })
    );
    // The client has sent this one before it read the close.
    polling.send("").await;
    dismissal.await;
    assert_eq!(first.rest().get("/v1/rooms/late").await.code(), "not_found");
}

/// A draining node closes each connection after its response, so a busy client is always connecting.
#[tokio::test(start_paused = true)]
async fn client_that_has_connected_when_the_node_stops_gets_its_response() {
    let (_cluster, first, _second) = two_nodes().await;
    let address = first.url.strip_prefix("http://").unwrap().to_owned();
    first.drain.begin();
    let accepted = TcpStream::connect(&address).await.unwrap();
    sleep(Duration::from_millis(100)).await;
    // The node does not run between this and its stop, so the connection is still in the kernel's queue.
    let queued = std::net::TcpStream::connect(&address).unwrap();
    queued.set_nonblocking(true).unwrap();
    let ask = async |mut tcp: TcpStream| {
        sleep(Duration::from_millis(100)).await;
        tcp.write_all(b"GET /healthz HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n").await.unwrap();
        let mut response = String::new();
        tcp.read_to_string(&mut response).await.unwrap();
        assert!(response.starts_with("HTTP/1.1 200"), "{response}");
    };
    tokio::join!(first.stop(), ask(accepted), ask(TcpStream::from_std(queued).unwrap()));
    assert!(TcpStream::connect(&address).await.is_err());
}
