//! Sockets that their clients close: the close frame is answered, and the connection ends in good order.

use futures::{SinkExt, StreamExt};
use serde_json::json;
use tokio::io::AsyncReadExt;
use tokio_tungstenite::tungstenite::protocol::CloseFrame;
use tokio_tungstenite::tungstenite::{Message, Utf8Bytes};

use crate::common::{Client, Way, two_nodes, uuid};

/// Closes the socket. Returns the code that the server answers with; then the connection has to end without a reset.
async fn close(mut client: Client, code: u16) -> Option<u16> {
    let frame = CloseFrame { code: code.into(), reason: Utf8Bytes::from_static("bye") };
    client.socket.send(Message::Close(Some(frame))).await.unwrap();
    let answered = loop {
        match client.socket.next().await {
            Some(Ok(Message::Close(frame))) => break frame.map(|frame| frame.code.into()),
            Some(Ok(_)) => {}
            other => panic!("the close frame was not answered: {other:?}"),
        }
    };
    let mut tcp = client.socket.into_inner();
    assert_eq!(tcp.read(&mut [0; 16]).await.unwrap(), 0);
    answered
}

#[tokio::test(start_paused = true)]
async fn close_frame_is_answered_with_its_own_code_on_every_socket() {
    for way in Way::ALL {
        let (_cluster, owner, other) = two_nodes().await;
        for code in [1000, 1001, 4000] {
            let client = way.open(&owner, &other, "a", "ann").await;
            assert_eq!(close(client, code).await, Some(code), "{way:?}");
            let (client, _) = way.join((&owner, &other), "a", "ann", json!({})).await;
            assert_eq!(close(client, code).await, Some(code), "{way:?}, joined");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn close_frame_of_a_client_with_much_to_read_is_answered_behind_that() {
    for way in Way::ALL {
        let (_cluster, owner, other) = two_nodes().await;
        let mut writer = owner.client("/v1/ws").await;
        let (client, _) = way.join((&owner, &other), "a", "ann", json!({})).await;
        let text = "x".repeat(60_000);
        for _ in 0..20 {
            let batch: Vec<_> = (0..10).map(|_| json!({ "id": uuid(), "data": text })).collect();
            writer.ok("publish", json!({ "room": "a", "messages": batch })).await;
        }
        assert_eq!(close(client, 1000).await, Some(1000), "{way:?}");
    }
}
