//! Three real nodes with certificates. The claims: **certificates and their authority are renewed while nodes run**:
//! open sockets go on, and no publish fails; and **a running cluster moves from its secret to certificates by rolling restarts**, after
//! which the secret opens nothing, and an invitation brings a new machine in.

use std::io::Write;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime};

use chaos_tests::cluster::{Cluster, Setup};
use chaos_tests::probe::Http;
use futures::StreamExt;
use roomkeeper_client::protocol::{Data, From};
use roomkeeper_client::{Client, ClientConfig, Error, Event, Room, Roots, Route, message};
use roomkeeper_tls::{Authority, Stream};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::sleep;

const LIMIT: Duration = Duration::from_secs(60);

fn in_30_days() -> SystemTime {
    SystemTime::now() + Duration::from_secs(30 * 24 * 3600)
}

/// Files of certificates, which nodes and clients read.
pub(crate) struct Files(tempfile::TempDir);

impl Files {
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// Founds an authority and puts its certificate, which is returned too, behind those that are trusted.
    fn trust(&self, name: &str) -> (Authority, String) {
        let (authority, own) = Authority::found(name, in_30_days()).unwrap();
        let before = std::fs::read_to_string(self.path("ca.crt")).unwrap_or_default();
        std::fs::write(self.path("ca.crt"), before + &own.certificate).unwrap();
        (authority, own.certificate)
    }

    /// Gives all nodes a certificate of this authority.
    fn issue(&self, authority: &Authority) {
        let issued = authority.issue(&["127.0.0.1".to_owned()], in_30_days()).unwrap();
        std::fs::write(self.path("node.key"), issued.key).unwrap();
        std::fs::write(self.path("node.crt"), issued.certificate).unwrap();
    }

    pub(crate) fn roots(&self) -> Roots {
        Roots::read(&self.path("ca.crt")).unwrap()
    }
}

/// Their client URLs.
pub(crate) fn urls(cluster: &Cluster) -> Vec<String> {
    cluster.urls().iter().map(|url| url.replace("http://", "https://")).collect()
}

pub(crate) async fn start() -> (Cluster, Files) {
    let files = Files(tempfile::tempdir().unwrap());
    let (authority, _) = files.trust("first");
    files.issue(&authority);
    let [ca, certificate, key] =
        ["ca.crt", "node.crt", "node.key"].map(|name| files.path(name).display().to_string());
    let settings = [
        ("ROOMKEEPER_TLS_CA", ca.as_str()),
        ("ROOMKEEPER_TLS_CERTIFICATE", certificate.as_str()),
        ("ROOMKEEPER_TLS_KEY", key.as_str()),
        ("ROOMKEEPER_CLUSTER_CA", ca.as_str()),
    ];
    let mut cluster = Cluster::not_started(Setup::plain(3)).unwrap();
    cluster.change_settings(&settings, false);
    cluster.start_all().await.unwrap();
    (cluster, files)
}

pub(crate) async fn publish(room: &Room, text: &str) -> Result<(), Error> {
    room.publish(vec![message(Data::json_string(text))]).await.map(drop)
}

/// Reads from the beginning until that many messages have come.
pub(crate) async fn see(room: &Room, count: usize) {
    let mut subscription = room.subscribe(From::Beginning).await.unwrap();
    let mut seen = 0;
    while seen < count {
        if let Event::Items(items) = subscription.next().await.unwrap().unwrap() {
            seen += items.len();
        }
    }
    assert_eq!(seen, count);
}

/// How often each node's log says that it has read certificates again.
fn renewals(cluster: &Cluster) -> Vec<usize> {
    let log = |k| std::fs::read_to_string(cluster.log(k)).unwrap();
    (0..cluster.size()).map(|k| log(k).matches("reloaded the changed certificates").count()).collect()
}

pub(crate) async fn until(mut is_so: impl AsyncFnMut() -> bool) {
    let begun = Instant::now();
    while !is_so().await {
        assert!(begun.elapsed() < LIMIT);
        sleep(Duration::from_millis(50)).await;
    }
}

/// Publishes to all rooms, again and again, while `work` is done, and sees that every message is there.
async fn under_load(rooms: &[Room], work: impl Future<Output = ()>) {
    let is_over = AtomicBool::new(false);
    let load = async {
        let mut rounds = 0;
        while !is_over.load(Ordering::Relaxed) {
            for room in rooms {
                publish(room, "on and on").await.unwrap();
            }
            rounds += 1;
            sleep(Duration::from_millis(20)).await;
        }
        rounds
    };
    let working = async {
        work.await;
        is_over.store(true, Ordering::Relaxed);
    };
    let (rounds, ()) = tokio::join!(load, working);
    for room in rooms {
        see(room, rounds).await;
    }
}

/// A connection that stays open, with a question now and then.
async fn ask_again(connection: &mut Stream<TcpStream>) {
    connection.write_all(b"GET /healthz HTTP/1.1\r\nhost: 127.0.0.1\r\n\r\n").await.unwrap();
    connection.flush().await.unwrap();
    let mut answer = Vec::new();
    while !answer.ends_with(b"}") {
        assert!(connection.read_buf(&mut answer).await.unwrap() > 0, "it was closed");
    }
    assert!(answer.starts_with(b"HTTP/1.1 200"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn certificates_and_authority_are_renewed_under_load() {
    let (cluster, files) = start().await;
    let (urls, roots) = (urls(&cluster), files.roots());
    roots.follow();
    let tcp = TcpStream::connect(cluster.addresses(0).client).await.unwrap();
    let mut open = roots.connect("127.0.0.1", tcp).await.unwrap();
    let client =
        Client::new(ClientConfig { roots, route: Route::Proxy, ..ClientConfig::new(urls.clone()) }).unwrap();
    let rooms: Vec<Room> = (0..6).map(|k| client.room(format!("busy-{k}").parse().unwrap())).collect();

    under_load(&rooms, async {
        // Nodes trust the next authority before any of them shows a certificate of it.
        let (next, own) = files.trust("next");
        // Clients and nodes are shown and checked by the same files.
        let mut are_read = async |times| {
            ask_again(&mut open).await;
            renewals(&cluster) == [times; 3]
        };
        until(async || are_read(2).await).await;
        files.issue(&next);
        until(async || are_read(4).await).await;
        std::fs::write(files.path("next.crt"), own).unwrap();
        let only_next = Roots::read(&files.path("next.crt")).unwrap();
        for url in &urls {
            let node = Http::trusting(url, &only_next).unwrap();
            for k in 0..6 {
                let path = format!("/v1/rooms/busy-{k}/messages?route=proxy&limit=1");
                assert_eq!(node.get(&path).await.unwrap().status, 200);
            }
        }
    })
    .await;

    // What cannot be used changes nothing, but that operators hear of it.
    std::fs::write(files.path("node.crt"), "gone").unwrap();
    let admin = Http::new(format!("http://{}", cluster.addresses(0).admin)).unwrap();
    until(async || {
        let map = admin.get("/v1/cluster").await.unwrap();
        map.body["warnings"].to_string().contains("node.crt")
    })
    .await;
    let fresh = ClientConfig { roots: files.roots(), ..ClientConfig::new(urls.clone()) };
    publish(&Client::new(fresh).unwrap().room("busy-1".parse().unwrap()), "still here").await.unwrap();
}

/// Runs `roomkeeper` in the folder of the certificates, with a line of input; what it prints.
async fn run(files: &Files, args: &[&str], input: &str) -> String {
    let mut command = Command::new(chaos_tests::binary::roomkeeper().unwrap());
    command.args(args).current_dir(files.0.path()).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child = command.spawn().unwrap();
    child.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
    let output = tokio::task::spawn_blocking(move || child.wait_with_output()).await.unwrap().unwrap();
    assert!(output.status.success(), "{args:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_moves_from_its_secret_to_certificates_while_it_is_used() {
    let files = Files(tempfile::tempdir().unwrap());
    let mut cluster = Cluster::start(3).await.unwrap();
    let client = cluster.client().clone();
    let rooms: Vec<Room> = (0..6).map(|k| client.room(format!("moved-{k}").parse().unwrap())).collect();
    run(&files, &["cert", "init"], "").await;
    run(&files, &["cert", "issue", "127.0.0.1"], "").await;
    let path = |name: &str| files.path(name).display().to_string();
    let [ca, ca_key, certificate, key] = ["ca.crt", "ca.key", "127.0.0.1.crt", "127.0.0.1.key"].map(path);
    let settings = [
        ("ROOMKEEPER_CLUSTER_CA", ca.as_str()),
        ("ROOMKEEPER_CLUSTER_CERTIFICATE", certificate.as_str()),
        ("ROOMKEEPER_CLUSTER_KEY", key.as_str()),
        ("ROOMKEEPER_CLUSTER_AUTHORITY_KEY", ca_key.as_str()),
    ];
    under_load(&rooms, async {
        for has_secret in [true, false] {
            cluster.change_settings(&settings, has_secret);
            for k in 0..3 {
                // The others know each other by certificate alone when the last one dies.
                match has_secret || k < 2 {
                    true => cluster.stop(k).await.unwrap(),
                    false => cluster.kill9(k).await.unwrap(),
                }
                cluster.start_node(k).await.unwrap();
            }
        }
    })
    .await;

    // A node relays this over the peer port of the owner.
    let relayed = Http::new(cluster.url(0)).unwrap().get("/v1/rooms/moved-1?route=proxy").await.unwrap();
    assert_eq!(relayed.status, 200, "{relayed:?}");

    let at = cluster.addresses(0).peer.to_string();
    let invitation = run(&files, &["cert", "invite", "127.0.0.1", "--at", &at], "").await;
    run(&files, &["cert", "join", "--dir", "new"], &invitation).await;
    let [ca, certificate, key] = ["new/ca.crt", "new/127.0.0.1.crt", "new/127.0.0.1.key"].map(path);
    let settings = [
        ("ROOMKEEPER_CLUSTER_CA", ca.as_str()),
        ("ROOMKEEPER_CLUSTER_CERTIFICATE", certificate.as_str()),
        ("ROOMKEEPER_CLUSTER_KEY", key.as_str()),
    ];
    cluster.change_settings(&settings, false);
    let joined = cluster.add_node().await.unwrap();
    assert_eq!(cluster.map(joined).await.unwrap().nodes.len(), 4);

    cluster.change_settings(&[], true);
    let refused = format!("{:#}", cluster.add_node().await.unwrap_err());
    assert!(refused.contains("set cluster.ca"), "{refused}");
}
