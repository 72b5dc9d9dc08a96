//! A cluster of fake nodes in this process: one room, kept in memory, with real sockets and the real codecs.
//! Tests tell it when to move the room, drop connections, or lose answers.

#![allow(clippy::result_large_err, reason = "the library's own signature of handshake callbacks")]

mod connection;
mod files;
mod room;
#[path = "../../../../net/tests/support/stepped_clock.rs"]
pub(crate) mod stepped_clock;

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use parking_lot::{Mutex, MutexGuard};
use roomkeeper_client::types::{
    Attributes, ConsumerId, Epoch, MessageId, NodeId, Offset, RoomName, Timestamp, UserId, Via,
};
use roomkeeper_client::{Client, ClientConfig, Draft, Room};
use roomkeeper_protocol::{Codec, Data, Error, ErrorCode, Hello, Item, OwnerHint, Push};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{broadcast, watch};
use tokio_tungstenite::accept_hdr_async;
use tokio_tungstenite::tungstenite::handshake::server as ws;
use tokio_tungstenite::tungstenite::http::StatusCode;

use connection::Connection;
use files::FakeFiles;
use room::FakeRoom;

/// What the room's app refuses.
pub(crate) const REFUSED: &str = "nonsense";
/// Longer than anything here takes, even on a loaded machine.
pub(crate) const PATIENCE: Duration = Duration::from_secs(30);
/// Nobody owns the room: handshakes are answered 503.
const NOBODY: usize = usize::MAX;

/// What open connections are told to do.
#[derive(Debug, Clone, Copy)]
enum Order {
    /// Vanish, as if the process was killed.
    Vanish,
    /// Say that the room has moved, and close a room socket.
    Moved,
    /// Close with this code.
    Close(u16),
    /// Stay open and do nothing, those of this node.
    Freeze(usize),
}

/// The cluster. Its nodes serve until the test ends.
pub(crate) struct FakeCluster {
    nodes: Vec<SocketAddr>,
    state: Arc<State>,
}

struct State {
    nodes: Mutex<Vec<String>>,
    room: Mutex<FakeRoom>,
    files: Mutex<FakeFiles>,
    /// The log's length, for subscribers.
    length: watch::Sender<usize>,
    /// What is told to all who have joined.
    pushes: broadcast::Sender<Push>,
    orders: broadcast::Sender<Order>,
    connections: AtomicU64,
    /// The node that has accepted the last socket.
    last_connected: AtomicUsize,
    owner: AtomicUsize,
    /// Publishes that are stored, but whose connection vanishes instead of answering.
    unanswered: AtomicUsize,
    /// Publishes that are answered `unavailable` without being stored.
    unavailable: AtomicUsize,
    /// Publishes that are answered `rate_limited`.
    rate_limited: AtomicUsize,
    /// Publishes that are stored before the room is deleted.
    last_ones: AtomicUsize,
    is_deleted: AtomicBool,
    /// Pushes whose first message is left out.
    skipped: AtomicUsize,
    /// Messages that were synced.
    synced: AtomicUsize,
    /// The most messages that a consumer was sent beyond its cursor.
    ahead: AtomicU64,
    /// The interval between heartbeats that clients are told.
    heartbeat_ms: AtomicU32,
    /// The only token that is good, and for how long after a hello.
    token: Mutex<Option<(String, Duration)>>,
    tokens_taken: AtomicU32,
    /// The user of the last hello's token.
    last_greeted: Mutex<Option<UserId>>,
    /// What clients of a moved room are asked to wait, milliseconds.
    retry_after_ms: AtomicU32,
    /// The nodes' clock.
    time: AtomicU64,
    /// The node that accepts connections and answers nothing, as one that is stopped.
    frozen: AtomicUsize,
    /// Whether each node redirects to the next one, endlessly.
    circular: bool,
    /// The path under which the nodes are served.
    prefix: Mutex<String>,
    /// The value of every view; `None`: the app refuses to show it.
    view: Mutex<Option<&'static str>>,
    /// What `hello` lists.
    serves_files: AtomicBool,
    /// When the users' names were erased.
    erased: Mutex<Option<Timestamp>>,
    /// Whether joins and publishes are refused for lack of a grant.
    is_revoked: AtomicBool,
    /// The error with which joins are refused.
    join_error: Mutex<Option<Error>>,
    joins_refused: AtomicUsize,
}

impl FakeCluster {
    /// Starts that many nodes; the first one owns the room.
    pub(crate) async fn start(nodes: usize) -> Self {
        Self::start_with(nodes, false).await
    }

    /// Starts nodes that redirect in a circle.
    pub(crate) async fn start_circular(nodes: usize) -> Self {
        Self::start_with(nodes, true).await
    }

    async fn start_with(count: usize, circular: bool) -> Self {
        let state = Arc::new(State {
            nodes: Mutex::default(),
            room: Mutex::default(),
            files: Mutex::default(),
            length: watch::channel(0).0,
            pushes: broadcast::channel(1_024).0,
            orders: broadcast::channel(16).0,
            connections: AtomicU64::new(0),
            last_greeted: Mutex::default(),
            last_connected: AtomicUsize::new(0),
            owner: AtomicUsize::new(0),
            unanswered: AtomicUsize::new(0),
            unavailable: AtomicUsize::new(0),
            rate_limited: AtomicUsize::new(0),
            last_ones: AtomicUsize::new(0),
            is_deleted: AtomicBool::new(false),
            skipped: AtomicUsize::new(0),
            synced: AtomicUsize::new(0),
            ahead: AtomicU64::new(0),
            heartbeat_ms: AtomicU32::new(3_500),
            token: Mutex::default(),
            tokens_taken: AtomicU32::new(0),
            retry_after_ms: AtomicU32::new(1),
            time: AtomicU64::new(1),
            frozen: AtomicUsize::new(NOBODY),
            circular,
            prefix: Mutex::default(),
            view: Mutex::default(),
            erased: Mutex::new(None),
            serves_files: AtomicBool::new(false),
            is_revoked: AtomicBool::new(false),
            join_error: Mutex::default(),
            joins_refused: AtomicUsize::new(0),
        });
        let mut nodes = Vec::new();
        for node in 0..count {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            nodes.push(listener.local_addr().unwrap());
            tokio::spawn(listen(listener, node, state.clone()));
        }
        *state.nodes.lock() = nodes.iter().map(|address| format!("http://{address}")).collect();
        Self { nodes, state }
    }

    /// The nodes' URLs.
    pub(crate) fn urls(&self) -> Vec<String> {
        self.nodes.iter().map(|address| format!("http://{address}")).collect()
    }

    /// From now on all nodes advertise this URL.
    pub(crate) fn advertise(&self, url: &str) {
        self.state.nodes.lock().fill(url.to_owned());
    }

    /// From now on other paths are answered 404.
    pub(crate) fn serve_under(&self, prefix: &str) {
        prefix.clone_into(&mut self.state.prefix.lock());
    }

    /// What a watch is answered from now on; `None`: the app refuses it.
    pub(crate) fn show(&self, value: Option<&'static str>) {
        *self.state.view.lock() = value;
    }

    /// From now on the nodes answer HTTP requests for files.
    pub(crate) fn serve_files(&self) {
        self.state.serves_files.store(true, Ordering::SeqCst);
    }

    /// The room's uploads.
    pub(crate) fn files(&self) -> MutexGuard<'_, FakeFiles> {
        self.state.files.lock()
    }

    /// From now on `hello` says that the user's name was erased at the present time, which stands still.
    pub(crate) fn erase_names(&self) {
        *self.state.erased.lock() = Some(Timestamp(self.state.time.load(Ordering::SeqCst)));
    }

    /// The user loses the grant, and with it all connections.
    pub(crate) fn revoke(&self) {
        self.state.is_revoked.store(true, Ordering::SeqCst);
        self.order(Order::Moved);
    }

    /// Appends an item of this user, and returns its id. The fake never removes content.
    pub(crate) fn append(&self, from: &str, attributes: Attributes, data: Data) -> MessageId {
        let (id, from, attributes) = (MessageId::generate(), from.parse().unwrap(), attributes.boxed());
        let (offset, epoch, time) = (Offset(0), Epoch(1), Timestamp(1));
        let mut room = self.state.room.lock();
        room.add(Item { offset, epoch, id, from, time, sent: None, via: Via::Client, data, attributes });
        self.state.length.send_replace(room.items.len());
        id
    }

    /// Gives a sender another name in the stored items, as an erasure does.
    pub(crate) fn rename(&self, user: &str, alias: &str) {
        let mut room = self.state.room.lock();
        for item in room.items.iter_mut().filter(|item| item.from.as_str() == user) {
            item.from = alias.parse().unwrap();
        }
    }

    /// The ids stored, in order.
    pub(crate) fn stored(&self) -> Vec<MessageId> {
        self.state.room.lock().items.iter().map(|item| item.id).collect()
    }

    /// Another node owns the room from now on; those connected are told.
    pub(crate) fn move_to(&self, node: usize) {
        self.state.owner.store(node, Ordering::SeqCst);
        self.order(Order::Moved);
    }

    /// Another node owns the room from now on; the former owner just vanishes.
    pub(crate) fn kill_and_move_to(&self, node: usize) {
        self.state.owner.store(node, Ordering::SeqCst);
        self.order(Order::Vanish);
    }

    /// Another node owns the room from now on; the former owner is stopped, with its connections open.
    pub(crate) fn freeze_and_move_to(&self, node: usize) {
        let former = self.state.owner.swap(node, Ordering::SeqCst);
        self.state.frozen.store(former, Ordering::SeqCst);
        self.order(Order::Freeze(former));
    }

    /// What clients are asked to wait when the room moves, milliseconds.
    pub(crate) fn ask_to_wait(&self, ms: u32) {
        self.state.retry_after_ms.store(ms, Ordering::SeqCst);
    }

    /// Nobody owns the room for a while.
    pub(crate) fn orphan(&self) {
        self.kill_and_move_to(NOBODY);
    }

    /// Makes the node that has accepted the last socket the owner, and returns it.
    pub(crate) fn hand_to_last_connected(&self) -> usize {
        let node = self.state.last_connected.load(Ordering::SeqCst);
        self.state.owner.store(node, Ordering::SeqCst);
        node
    }

    pub(crate) fn last_greeted(&self) -> Option<String> {
        self.state.last_greeted.lock().as_ref().map(ToString::to_string)
    }

    pub(crate) fn open_sockets(&self) -> usize {
        self.state.orders.receiver_count()
    }

    /// All connections vanish.
    pub(crate) fn drop_connections(&self) {
        self.order(Order::Vanish);
    }

    /// All connections are closed with this code.
    pub(crate) fn close_connections(&self, code: u16) {
        self.order(Order::Close(code));
    }

    /// The next publish is stored, but its connection vanishes before the answer.
    pub(crate) fn lose_an_answer(&self) {
        self.state.unanswered.fetch_add(1, Ordering::SeqCst);
    }

    /// The next publish is answered `unavailable`, and so are those behind it on its connection.
    pub(crate) fn refuse_a_publish(&self) {
        self.state.unavailable.fetch_add(1, Ordering::SeqCst);
    }

    /// From now on every publish is answered `unavailable`, or none.
    pub(crate) fn refuse_publishes(&self, refuse: bool) {
        self.state.unavailable.store(if refuse { usize::MAX } else { 0 }, Ordering::SeqCst);
    }

    /// From now on every join gets this error, if there is one.
    pub(crate) fn refuse_joins(&self, error: Option<Error>) {
        *self.state.join_error.lock() = error;
    }

    pub(crate) fn joins_refused(&self) -> usize {
        self.state.joins_refused.load(Ordering::SeqCst)
    }

    /// Lets `after` pass, in which the room trims all messages and forgets their ids.
    pub(crate) fn forget(&self, after: Duration) {
        self.state.time.fetch_add(u64::try_from(after.as_millis()).unwrap(), Ordering::SeqCst);
        self.state.room.lock().forget();
    }

    /// The next publish is answered `rate_limited`.
    pub(crate) fn limit_a_publish(&self) {
        self.state.rate_limited.fetch_add(1, Ordering::SeqCst);
    }

    /// The room is deleted with the next publish, as a session is by the event that ends it.
    pub(crate) fn end_with_a_publish(&self) {
        self.state.last_ones.fetch_add(1, Ordering::SeqCst);
    }

    /// The next push of messages lacks its first one.
    pub(crate) fn skip_a_message(&self) {
        self.state.skipped.fetch_add(1, Ordering::SeqCst);
    }

    /// How many messages were synced.
    pub(crate) fn synced(&self) -> usize {
        self.state.synced.load(Ordering::SeqCst)
    }

    /// Sends a push to all who have joined.
    pub(crate) fn push(&self, push: Push) {
        self.state.pushes.send(push).expect("a connection");
    }

    /// A consumer's cursor.
    pub(crate) fn cursor(&self, consumer: &ConsumerId) -> Offset {
        self.state.room.lock().cursor(consumer)
    }

    /// The most messages that a consumer was sent beyond its cursor.
    pub(crate) fn most_ahead(&self) -> u64 {
        self.state.ahead.load(Ordering::SeqCst)
    }

    /// Who connects from now on is told to send heartbeats so often.
    pub(crate) fn ask_for_heartbeats(&self, every_ms: u32) {
        self.state.heartbeat_ms.store(every_ms, Ordering::SeqCst);
    }

    /// From now on that is the only good token, and a hello with it is good for `ttl`.
    pub(crate) fn ask_for_token(&self, token: &str, ttl: Duration) {
        *self.state.token.lock() = Some((token.to_owned(), ttl));
    }

    /// How often a hello brought the good token.
    pub(crate) fn tokens_taken(&self) -> u32 {
        self.state.tokens_taken.load(Ordering::SeqCst)
    }

    fn order(&self, order: Order) {
        // Without connections there is nobody to tell.
        let _ = self.state.orders.send(order);
    }
}

impl State {
    fn url_of(&self, node: usize) -> Option<String> {
        self.nodes.lock().get(node).cloned()
    }

    fn hint(&self) -> OwnerHint {
        let owner = self.owner.load(Ordering::SeqCst);
        OwnerHint {
            room: room(),
            node: u32::try_from(owner).ok().map(NodeId),
            url: self.url_of(owner),
            epoch: Epoch(1),
            shard: None,
            retry_after_ms: self.retry_after_ms.load(Ordering::SeqCst),
        }
    }
}

impl State {
    /// Tells all who have joined and want to know.
    fn tell(&self, push: Push) {
        // Without connections there is nobody to tell.
        let _ = self.pushes.send(push);
    }

    /// For how long a hello with that token is good.
    fn check_token(&self, token: Option<&str>) -> Result<Option<Duration>, Error> {
        match &*self.token.lock() {
            None => Ok(None),
            Some((good, ttl)) if token == Some(good) => {
                self.tokens_taken.fetch_add(1, Ordering::SeqCst);
                Ok(Some(*ttl))
            }
            Some(_) => Err(Error::new(ErrorCode::Unauthorized, "not the token of the day")),
        }
    }
}

/// A configuration that never gives a server up for its silence, so that a stalled test causes no reconnect.
pub(crate) fn config_without_timeouts(urls: Vec<String>) -> ClientConfig {
    let hour = Duration::from_secs(3_600);
    let mut config = ClientConfig::new(urls);
    config.connect_timeout = hour;
    config.handshake_timeout = hour;
    config.idle_timeout = hour;
    config.answer_timeout = hour;
    config
}

/// A client of the cluster's, and its handle of the room.
pub(crate) fn open(cluster: &FakeCluster, change: impl FnOnce(&mut ClientConfig)) -> (Client, Room) {
    let mut config = config_without_timeouts(cluster.urls());
    change(&mut config);
    let client = Client::new(config).unwrap();
    let room = client.room(room());
    (client, room)
}

pub(crate) fn id(n: u32) -> MessageId {
    let mut id = [0; 16];
    id[12..].copy_from_slice(&n.to_be_bytes());
    MessageId(id)
}

pub(crate) fn messages(n: u32) -> Vec<Draft> {
    vec![Draft::message(Data::json_string(&format!("message {n}"))).with_id(id(n))]
}

pub(crate) fn room() -> RoomName {
    "general".parse().unwrap()
}

async fn listen(listener: TcpListener, node: usize, state: Arc<State>) {
    while let Ok((stream, _)) = listener.accept().await {
        tokio::spawn(serve(stream, node, state.clone()));
    }
}

async fn serve(stream: TcpStream, node: usize, state: Arc<State>) {
    stream.set_nodelay(true).unwrap();
    if state.frozen.load(Ordering::SeqCst) == node {
        return std::future::pending().await;
    }
    if state.serves_files.load(Ordering::SeqCst) && !files::is_socket(&stream).await {
        return files::serve(stream, &state).await;
    }
    let orders = state.orders.subscribe();
    let mut codec = Codec::Json;
    let mut framed = false;
    let mut is_multiplexed = false;
    let accepted = {
        let (codec, framed, state) = (&mut codec, &mut framed, state.clone());
        let is_multiplexed = &mut is_multiplexed;
        accept_hdr_async(stream, move |request: &ws::Request, response| {
            *codec = subprotocol(request).unwrap_or(Codec::Json);
            *framed = request.uri().query() == Some("route=frame");
            *is_multiplexed = request.uri().path().ends_with("/v1/ws");
            answer(&state, node, request, response, *codec)
        })
        .await
    };
    let Ok(socket) = accepted else { return };
    let number = state.connections.fetch_add(1, Ordering::SeqCst);
    state.last_connected.store(node, Ordering::SeqCst);
    let (hello, expires) = (Hello::default(), None);
    let mut connection = Connection {
        number,
        node,
        socket,
        codec,
        state,
        hello,
        is_multiplexed,
        subscriber: None,
        refusing: false,
        expires,
    };
    if framed && connection.state.owner.load(Ordering::SeqCst) != node {
        let hint = connection.state.hint();
        connection.push(Push::Redirect(hint)).await;
        connection.close(4300).await;
    } else {
        connection.run(orders).await;
    }
}

fn subprotocol(request: &ws::Request) -> Option<Codec> {
    Codec::from_subprotocol(request.headers().get("sec-websocket-protocol")?.to_str().ok()?)
}

fn answer(
    state: &State,
    node: usize,
    request: &ws::Request,
    mut response: ws::Response,
    codec: Codec,
) -> Result<ws::Response, ws::ErrorResponse> {
    let refuse = |status: StatusCode, name: &str, value: String| {
        let mut refusal = ws::ErrorResponse::new(None);
        *refusal.status_mut() = status;
        refusal.headers_mut().insert(
            tokio_tungstenite::tungstenite::http::HeaderName::from_bytes(name.as_bytes()).unwrap(),
            value.parse().unwrap(),
        );
        Err(refusal)
    };
    let owner = if state.circular {
        (node + 1) % state.nodes.lock().len()
    } else {
        state.owner.load(Ordering::SeqCst)
    };
    if owner == NOBODY {
        return refuse(StatusCode::SERVICE_UNAVAILABLE, "retry-after", "0".into());
    }
    if !request.uri().path().starts_with(&format!("{}/v1/", state.prefix.lock())) {
        return refuse(StatusCode::NOT_FOUND, "server", "proxy".into());
    }
    // The nodes share the room, so that serving it is as good as relaying.
    if owner != node && request.uri().query().is_some_and(|query| query.starts_with("route=redirect")) {
        let url = state.url_of(owner).unwrap().replace("http:", "ws:");
        let path = request.uri().path_and_query().unwrap();
        return refuse(StatusCode::TEMPORARY_REDIRECT, "location", format!("{url}{path}&hops=1"));
    }
    response.headers_mut().insert("sec-websocket-protocol", codec.subprotocol().parse().unwrap());
    Ok(response)
}

/// A token for this user, which the fake takes at its word. `serial` tells a user's tokens apart.
pub(crate) fn token_for(user: &str, serial: u32) -> String {
    format!("e30.{}.c2ln", URL_SAFE_NO_PAD.encode(format!(r#"{{"sub":"{user}","jti":"{serial}"}}"#)))
}

/// Ann's token for these rooms only. `nonce` is a claim that allows nothing.
pub(crate) fn token_for_rooms(rooms: &[String], nonce: usize) -> String {
    let claims = serde_json::json!({ "sub": "ann", "scopes": rooms, "nonce": nonce });
    format!("e30.{}.c2ln", URL_SAFE_NO_PAD.encode(claims.to_string()))
}

/// Whether a token allows a room. Only those of [`token_for_rooms`] exclude any.
fn allows(token: &str, room: &RoomName) -> bool {
    let claims = claims(token).unwrap_or_default();
    claims["scopes"].as_array().is_none_or(|rooms| rooms.iter().any(|name| name == room.as_str()))
}

fn claims(token: &str) -> Option<serde_json::Value> {
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?).ok()?).ok()
}

/// The user of a token of [`token_for`]. As with a provider, the name is not the token's `sub`.
fn user_of(token: &str) -> Option<UserId> {
    format!("corp.{}", claims(token)?["sub"].as_str()?).parse().ok()
}

fn user() -> UserId {
    "ann".parse().unwrap()
}

/// Takes one off a counter; `false` if nothing was left.
fn take(counter: &AtomicUsize) -> bool {
    counter.try_update(Ordering::SeqCst, Ordering::SeqCst, |n| n.checked_sub(1)).is_ok()
}
