//! Three real nodes with certificates. The claim: **clients, redirects, relays and operators use TLS**, and each end says what
//! is wrong when the other one is not trusted or speaks plain HTTP.

use std::process::{Command, Output};

use chaos_tests::probe::Http;
use roomkeeper_client::types::{Offset, RoomName};
use roomkeeper_client::{Client, ClientConfig, Error, Route};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpListener;

use crate::tls::{publish, see, start, until, urls};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn everything_goes_over_tls_and_mistakes_are_explained() {
    let (cluster, files) = start().await;
    let (urls, roots) = (urls(&cluster), files.roots());
    let map = cluster.client().cluster_map().await.unwrap();
    assert!(map.nodes.iter().all(|node| urls.contains(&node.url)), "{:?}", map.nodes);
    assert!(map.warnings.is_empty(), "{:?}", map.warnings);

    // Redirected to the owner, or relayed to it.
    for (n, route) in [Route::Redirect, Route::Frame, Route::Proxy, Route::Shared].into_iter().enumerate() {
        let config = ClientConfig { roots: roots.clone(), route, ..ClientConfig::new([urls[0].clone()]) };
        let client = Client::new(config).unwrap();
        for k in 0..12 {
            let name: RoomName = format!("room-{n}-{k}").parse().unwrap();
            let room = client.room(name.clone());
            publish(&room, "hello").await.unwrap();
            see(&room, 1).await;
            assert_eq!(client.room_info(&name).await.unwrap().next, Offset(2));
        }
    }
    let first = Http::trusting(&urls[0], &roots).unwrap();
    for k in 0..12 {
        let relayed = first.get(&format!("/v1/rooms/room-0-{k}/messages?route=proxy")).await.unwrap();
        assert!(relayed.status == 200 && relayed.body.to_string().contains("hello"), "{relayed:?}");
    }

    let stranger = ClientConfig::new([urls[0].clone()]);
    let error = Client::new(stranger).unwrap().report_of(&urls[0], None).await.unwrap_err().to_string();
    assert!(error.contains("an authority that is not among"), "{error}");
    let plain = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("https://{}", plain.local_addr().unwrap());
    let answering = async {
        let (mut connection, _) = plain.accept().await.unwrap();
        connection.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").await.unwrap();
        connection
    };
    let client = Client::new(ClientConfig::new([url.clone()])).unwrap();
    let (error, _) = tokio::join!(client.ready(&url), answering);
    let error = error.unwrap_err();
    assert!(
        matches!(error, Error::Insecure { .. }) && error.to_string().contains("does not use TLS"),
        "{error}"
    );

    let run = async |ca: bool| {
        let mut command = Command::new(chaos_tests::binary::roomkeeper().unwrap());
        command.args(["status", "--url", &urls[0]]);
        if ca {
            command.env("ROOMKEEPER_CA", files.path("ca.crt"));
        }
        let Output { stdout, stderr, .. } =
            tokio::task::spawn_blocking(move || command.output()).await.unwrap().unwrap();
        [stdout, stderr].map(|text| String::from_utf8(text).unwrap()).concat()
    };
    // A replica may still be catching up.
    until(async || run(true).await.contains("healthy")).await;
    let said = run(false).await;
    assert!(said.contains("--ca FILE"), "{said}");
}
