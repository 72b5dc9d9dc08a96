//! A token source that changes its scopes while a shared socket is open. The fake has one log, whatever room a publish names.

use std::future::ready;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use futures::future::{join_all, try_join_all};
use parking_lot::Mutex;
use roomkeeper_client::protocol::{Data, ErrorCode, From};
use roomkeeper_client::{Client, Outbox, Room, TokenSource};
use tokio::time::timeout;

use crate::support::{FakeCluster, PATIENCE, id, messages, open, room, token_for_rooms};

/// The application's backend, which issues the tokens.
#[derive(Default)]
struct Backend {
    rooms: Mutex<Vec<String>>,
    asked: AtomicUsize,
    /// Whether each token has another nonce.
    has_nonces: bool,
}

impl Backend {
    fn allow(&self, room: &str) {
        self.rooms.lock().push(room.to_owned());
    }

    /// A client whose socket is open, with a token for one room.
    async fn connect(self: &Arc<Self>, cluster: &FakeCluster) -> (Client, Room) {
        self.allow(room().as_str());
        let backend = self.clone();
        let source = TokenSource::fresh(move || {
            let asked = backend.asked.fetch_add(1, Ordering::SeqCst);
            let nonce = if backend.has_nonces { asked } else { 0 };
            ready(Ok::<_, String>(token_for_rooms(&backend.rooms.lock(), nonce)))
        });
        let (client, room) = open(cluster, |config| config.token = Some(source));
        room.connect().await.unwrap();
        (client, room)
    }
}

#[tokio::test]
async fn room_that_the_token_has_gained_publishes_in_order() {
    let (cluster, backend) = (FakeCluster::start(1).await, Arc::<Backend>::default());
    let (client, _first) = backend.connect(&cluster).await;
    let room = client.room("new".parse().unwrap());
    assert_eq!(room.publish(messages(0)).await.unwrap_err().code(), Some(ErrorCode::Forbidden));
    backend.allow("new");
    let mut pending = Vec::new();
    for n in 1..100 {
        pending.push(room.publish_pipelined(messages(n)).await.unwrap());
    }
    try_join_all(pending).await.unwrap();
    assert_eq!(cluster.stored(), (1..100).map(id).collect::<Vec<_>>());
}

#[tokio::test]
async fn rooms_that_the_token_has_gained_share_one_new_socket() {
    let (cluster, backend) = (FakeCluster::start(1).await, Arc::<Backend>::default());
    let (client, _first) = backend.connect(&cluster).await;
    let rooms: Vec<_> = (0..200).map(|n| client.room(format!("r{n}").parse().unwrap())).collect();
    rooms.iter().for_each(|room| backend.allow(room.name().as_str()));
    try_join_all(rooms.iter().map(|room| room.subscribe(From::Latest))).await.unwrap();
    assert_eq!(client.metrics().counts().connects, 2);
}

#[tokio::test]
async fn inbox_opens_a_socket_only_if_the_token_has_changed() {
    let (cluster, backend) = (FakeCluster::start(1).await, Arc::<Backend>::default());
    let (client, _first) = backend.connect(&cluster).await;
    client.inbox().await.unwrap();
    assert_eq!(client.metrics().counts().connects, 1);
    backend.allow("new");
    client.inbox().await.unwrap();
    assert_eq!(client.metrics().counts().connects, 2);
}

#[tokio::test]
async fn forbidden_rooms_share_their_calls_to_the_source_and_open_no_socket() {
    let (cluster, backend) = (FakeCluster::start(1).await, Arc::<Backend>::default());
    let (client, _first) = backend.connect(&cluster).await;
    let rooms: Vec<_> = (0..200).map(|n| client.room(format!("r{n}").parse().unwrap())).collect();
    for result in join_all(rooms.iter().map(|room| room.publish(messages(1)))).await {
        assert_eq!(result.unwrap_err().code(), Some(ErrorCode::Forbidden));
    }
    assert_eq!(client.metrics().counts().connects, 1);
    assert!(backend.asked.load(Ordering::SeqCst) < rooms.len() / 2);
}

#[tokio::test]
async fn outbox_sends_to_a_gained_room_and_is_refused_elsewhere_though_all_tokens_differ() {
    let cluster = FakeCluster::start(1).await;
    let backend = Arc::new(Backend { has_nonces: true, ..Backend::default() });
    let (client, _first) = backend.connect(&cluster).await;
    let folder = tempfile::tempdir().unwrap();
    let outbox = Outbox::open(client, folder.path()).await.unwrap();
    let _timeline = outbox.timeline(&room());
    let send = async |room: &str| {
        let receipt = outbox.send(&room.parse().unwrap(), Data::json_string("hello")).unwrap();
        timeout(PATIENCE, receipt).await.expect("an answer")
    };
    send(room().as_str()).await.unwrap();
    backend.allow("new");
    send("new").await.unwrap();
    assert_eq!(send("other").await.unwrap_err().code(), Some(ErrorCode::Forbidden));
    assert_eq!(cluster.stored().len(), 2);
}
