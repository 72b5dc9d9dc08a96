//! The backend that an archive's webhook and service name. It receives the backlog and the call that the release left open.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::Instant;

use reqwest::Method;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::{LIMIT, Opened, PAUSE};

const RESPONSE: &[u8] =
    b"HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-type: application/json\r\ncontent-length: 1\r\n\r\n1";

#[derive(Deserialize)]
pub(super) struct Pending {
    /// On loopback, and different in each archive.
    address: SocketAddr,
    /// The request that added the webhook.
    webhook: Value,
    /// The messages behind the webhook's cursor.
    backlog: Value,
    /// The id of the open call.
    call: String,
    /// Whether the webhook's former secret still signs too.
    #[serde(default)]
    is_rotating: bool,
}

/// The headers and the body of the first request to each path.
type Requests = BTreeMap<String, Value>;

pub(super) struct Backend {
    pending: Pending,
    requests: watch::Receiver<Requests>,
    _server: JoinSet<()>,
}

impl Backend {
    /// Waits while another test of the same archive has the address.
    pub(super) async fn listen(pending: Pending) -> Self {
        let begun = Instant::now();
        let listener = loop {
            match TcpListener::bind(pending.address).await {
                Err(error) if error.kind() == ErrorKind::AddrInUse && begun.elapsed() < LIMIT => {
                    sleep(PAUSE).await
                }
                bound => break bound.unwrap(),
            }
        };
        let (sender, requests) = watch::channel(Requests::new());
        let mut server = JoinSet::new();
        server.spawn(async move {
            loop {
                tokio::spawn(answer(listener.accept().await.unwrap().0, sender.clone()));
            }
        });
        Self { pending, requests, _server: server }
    }

    pub(super) async fn check(&self, opened: &Opened) {
        let Pending { webhook, backlog, call, is_rotating, .. } = &self.pending;
        let expected = json!({
            "/hook": { "body": { "data": { "room": "hooked", "items": backlog } } },
            "/bot": { "idempotency-key": call, "x-key": "not a secret", "body": { "question": "how much?" } },
        });
        let mut requests = self.requests.clone();
        let is_complete = timeout(LIMIT, requests.wait_for(|requests| requests.len() == 2)).await.is_ok();
        let received = json!(*requests.borrow());
        assert!(is_complete, "{}: the backend received only {received}", opened.name);
        opened.expect(&received, &expected);
        let signatures = received["/hook"]["webhook-signature"].as_str().unwrap().split(' ');
        assert_eq!(signatures.count(), if *is_rotating { 2 } else { 1 }, "{}", opened.name);

        // Without `replace`, only the stored secret is accepted.
        let admin = opened.admin.clone().with("content-type", "application/json");
        let repeated = admin.send(Method::PUT, "/v1/webhooks/search", webhook.to_string()).await.unwrap();
        assert_eq!(repeated.status, 204, "{}: {}", opened.name, repeated.body);
    }
}

/// `None`: the node disconnected, and will retry.
async fn answer(socket: TcpStream, requests: watch::Sender<Requests>) -> Option<()> {
    let mut lines = BufReader::new(socket).lines();
    let path = lines.next_line().await.ok()??.split(' ').nth(1)?.to_owned();
    let mut request = json!({});
    while let Some((name, value)) = lines.next_line().await.ok()??.split_once(": ") {
        request[name] = json!(value);
    }
    let mut socket = lines.into_inner();
    let mut body = vec![0; request["content-length"].as_str()?.parse().unwrap()];
    socket.read_exact(&mut body).await.ok()?;
    request["body"] = serde_json::from_slice(&body).unwrap();
    requests.send_modify(|requests| {
        requests.entry(path).or_insert(request);
    });
    socket.write_all(RESPONSE).await.ok()
}
