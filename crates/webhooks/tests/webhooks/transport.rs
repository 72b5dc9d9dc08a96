//! The HTTP transport against a server on loopback that misbehaves.

use std::time::Duration;

use roomkeeper_webhooks::{Failure, Request, Transport};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

/// What the server does after the head of its response.
enum Then {
    Closes,
    Stalls,
    Floods,
}

/// Posts one request, and waits until the server's connection has ended.
async fn post(head: &str, then: Then) -> Result<(), Failure> {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/hooks?token=hidden", listener.local_addr().unwrap()).parse().unwrap();
    let serve = async move {
        let (mut socket, _) = listener.accept().await.unwrap();
        drop(listener);
        while socket.read_u8().await.unwrap() != b'}' {}
        socket.write_all(head.as_bytes()).await.unwrap();
        match then {
            Then::Closes => {}
            Then::Stalls => assert!(socket.read_u8().await.is_err()),
            Then::Floods => while socket.write_all(&[b'x'; 4_096]).await.is_ok() {},
        }
    };
    let request =
        Request { id: "msg_1".to_owned(), timestamp_s: 1, signature: "v1,".to_owned(), body: "{}".into() };
    let transport = roomkeeper_outbound::Client::default();
    tokio::join!(Transport::post(&transport, &url, request), serve).0
}

#[tokio::test]
async fn redirect_is_a_failure() {
    let head = "HTTP/1.1 307 Moved\r\nlocation: /elsewhere\r\ncontent-length: 0\r\n\r\n";
    assert_eq!(post(head, Then::Closes).await, Err(Failure::Status { code: 307, retry_after: None }));
}

#[tokio::test]
async fn status_decides_if_the_body_is_huge_or_never_ends() {
    assert_eq!(post("HTTP/1.1 200 OK\r\n\r\n", Then::Floods).await, Ok(()));
    let busy = Failure::Status { code: 503, retry_after: Some(Duration::from_secs(7)) };
    assert_eq!(post("HTTP/1.1 503 Busy\r\nretry-after: 7\r\n\r\n", Then::Stalls).await, Err(busy));
}

#[tokio::test]
async fn response_that_is_cut_off_or_has_endless_headers_fails_without_quoting_the_url() {
    for (head, then) in [("", Then::Closes), ("HTTP/1.1 200 OK\r\nendless: ", Then::Floods)] {
        let failure = post(head, then).await.unwrap_err().to_string();
        assert!(failure.starts_with("the connection failed: ") && !failure.contains("hidden"), "{failure}");
    }
}
