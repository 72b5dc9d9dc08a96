//! Connections that want more than there is. The claims: they do not take from the databases the files that these need,
//! and connections that have not authenticated keep out neither nodes, health checks nor authenticated clients.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use chaos_tests::cluster::{Cluster, Setup};
use chaos_tests::probe::{Http, Socket, socket_url, text_at};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use roomkeeper_types::MessageId;
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

const SEED: u64 = 1;
/// The least that a node starts with.
const FILES: u32 = 512;
/// The log's database goes to its next files after 32 MiB.
const LOGGED: usize = 80 << 20;
/// A request that finds no place, or an owner that is just changing, is sent again for this long.
const PATIENCE: Duration = Duration::from_secs(60);

/// Runs until it is told to stop.
struct Crowd {
    stop: Arc<AtomicBool>,
    tasks: Vec<JoinHandle<()>>,
}

impl Crowd {
    fn new() -> Self {
        Self { stop: Arc::default(), tasks: Vec::new() }
    }

    fn add<F: Future<Output = ()> + Send + 'static>(&mut self, member: impl FnOnce(Arc<AtomicBool>) -> F) {
        self.tasks.push(tokio::spawn(member(self.stop.clone())));
    }

    async fn leave(self) {
        self.stop.store(true, Ordering::Relaxed);
        for task in self.tasks {
            task.await.unwrap();
        }
    }
}

/// A client that keeps a socket open at some node, and comes back to another one when it is closed or refused.
async fn loyal_client(
    urls: Vec<String>,
    mut rng: StdRng,
    connected: Arc<AtomicUsize>,
    stop: Arc<AtomicBool>,
) {
    while !stop.load(Ordering::Relaxed) {
        let url = socket_url(&urls[rng.random_range(0..urls.len())], "/v1/ws");
        if let Ok(Ok(mut socket)) = timeout(Duration::from_secs(5), Socket::open(&url, &[])).await {
            connected.fetch_add(1, Ordering::Relaxed);
            while !stop.load(Ordering::Relaxed) && socket.call("hello", json!({})).await.is_ok() {
                sleep(Duration::from_secs(3)).await;
            }
            connected.fetch_sub(1, Ordering::Relaxed);
        }
        sleep(Duration::from_millis(rng.random_range(3_000..12_000))).await;
    }
}

/// Publishes until it is stored.
async fn publish(http: &Http, room: &str, data: &Value) {
    let path = format!("/v1/rooms/{room}/messages?route=proxy");
    let messages: Vec<_> =
        (0..10).map(|_| json!({ "id": MessageId::generate().to_string(), "data": data })).collect();
    let body = json!({ "messages": messages });
    let end = Instant::now() + PATIENCE;
    loop {
        let answer = http.post(&path, &body).await;
        if answer.as_ref().is_ok_and(|answer| answer.status == 200) {
            return;
        }
        assert!(Instant::now() < end, "{answer:?}");
        sleep(Duration::from_millis(100)).await;
    }
}

/// Lets this test have more connections than the nodes take.
fn raise_own_limit() {
    let (_, hard) = getrlimit(Resource::RLIMIT_NOFILE).unwrap();
    setrlimit(Resource::RLIMIT_NOFILE, hard, hard).unwrap();
}

/// Three nodes that may have 512 files open each, and 1,800 clients that want to be connected all the time.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_that_reconnect_leave_the_databases_their_files() {
    raise_own_limit();
    let mut cluster = Cluster::start_with(Setup { files: Some(FILES), ..Setup::plain(3) }).await.unwrap();
    let data = json!("x".repeat(60 << 10));
    // Clients that arrive after the crowd may wait long for a place: these have one already.
    let writers: Vec<Http> = cluster.urls().into_iter().map(|url| Http::new(url).unwrap()).collect();
    for writer in &writers {
        publish(writer, "files0", &data).await;
    }
    let connected = Arc::new(AtomicUsize::new(0));
    let mut crowd = Crowd::new();
    println!("seed {SEED}");
    let mut rng = StdRng::seed_from_u64(SEED);
    for _ in 0..1_800 {
        let rng = StdRng::seed_from_u64(rng.random());
        crowd.add(|stop| loyal_client(cluster.urls(), rng, connected.clone(), stop));
    }
    let mut logged = 0;
    while logged < LOGGED {
        for writer in &writers {
            publish(writer, &format!("files{}", rng.random_range(0..24)), &data).await;
            logged += 10 * (60 << 10);
        }
        cluster.see_that_all_run().await.unwrap();
    }
    assert!(connected.load(Ordering::Relaxed) > 0, "the nodes serve clients meanwhile");
    crowd.leave().await;
    cluster.wait_ready().await.unwrap();
}

/// Opens connections without a pause, says `words` on each and nothing more, and keeps the last 400.
async fn stranger(address: SocketAddr, words: &'static [u8], stop: Arc<AtomicBool>) {
    let mut open = VecDeque::new();
    while !stop.load(Ordering::Relaxed) {
        if let Ok(Ok(mut stream)) = timeout(Duration::from_millis(200), TcpStream::connect(address)).await {
            // It may be closed already.
            drop(stream.write_all(words).await);
            open.push_back(stream);
        }
        if open.len() > 400 {
            open.pop_front();
        }
        // 100 a second from each: enough to take every place several times over.
        sleep(Duration::from_millis(10)).await;
    }
}

/// Waits until strangers displace each other at every port of the node.
async fn wait_until_full(admin: SocketAddr) {
    let end = Instant::now() + PATIENCE;
    loop {
        let metrics = text_at(&format!("http://{admin}/metrics")).await;
        let is_full = |port: &str| {
            metrics.iter().flat_map(|text| text.lines()).any(|line| {
                line.starts_with("roomkeeper_connections_displaced_total")
                    && line.contains(&format!("port=\"{port}\""))
                    && !line.ends_with(" 0")
            })
        };
        if ["client", "peer", "admin"].into_iter().all(is_full) {
            return;
        }
        assert!(Instant::now() < end, "{metrics:?}");
        sleep(Duration::from_millis(100)).await;
    }
}

async fn answers(url: String) -> bool {
    let probe = async { Http::new(url)?.get("/healthz").await };
    timeout(Duration::from_secs(5), probe)
        .await
        .is_ok_and(|answer| answer.is_ok_and(|answer| answer.status == 200))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn strangers_on_every_port_keep_out_neither_nodes_nor_health_checks_nor_clients() {
    raise_own_limit();
    // The socket is not read until the end, so it answers no pings.
    let settings = [("ROOMKEEPER_GATEWAY_PING_INTERVAL", "5m")];
    let setup = Setup { files: Some(1_024), ..Setup::plain(3) };
    let mut cluster = Cluster::start_with_settings(setup, &settings).await.unwrap();
    let mut socket = Socket::open(&socket_url(&cluster.url(0), "/v1/ws"), &[]).await.unwrap();
    socket.ok("hello", json!({ "user": "ann" })).await.unwrap();
    let mut crowd = Crowd::new();
    for k in 0..cluster.size() {
        let addresses = cluster.addresses(k);
        for (address, words) in [
            (addresses.client, &b"GET /healthz HT"[..]),
            (addresses.peer, b""),
            (addresses.peer, b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"),
            (addresses.peer, b"RKPG"),
            (addresses.admin, b"GET /metrics HTTP/1.1\r\nHost"),
        ] {
            crowd.add(|stop| stranger(address, words, stop));
        }
    }
    for k in 0..cluster.size() {
        wait_until_full(cluster.addresses(k).admin).await;
    }
    cluster.kill9(2).await.unwrap();
    cluster.start_node(2).await.unwrap();
    for k in 0..cluster.size() {
        for address in [cluster.addresses(k).client, cluster.addresses(k).admin] {
            assert!(answers(format!("http://{address}")).await, "{address} answers no health check");
        }
        publish(&Http::new(cluster.url(k)).unwrap(), "strangers", &json!(1)).await;
    }
    let room =
        json!({ "room": "strangers", "messages": [{ "id": MessageId::generate().to_string(), "data": 1 }] });
    socket.ok("publish", room).await.unwrap();
    crowd.leave().await;
}
