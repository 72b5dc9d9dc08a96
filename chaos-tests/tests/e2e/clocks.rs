//! A node whose clock is wrong, among others whose clocks are right.
//!
//! The claims: **a clock that is ten years ahead deletes nothing and gives no message a wrong time**, though its node owns the
//! room; operators are told; and a node that starts with such a clock takes valid tokens. A single node has no others to ask: a clock
//! that is corrected within minutes has deleted nothing there either.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use chaos_tests::admission;
use chaos_tests::cluster::{Cluster, Setup};
use chaos_tests::probe::{Http, Socket, socket_url};
use chaos_tests::scratch::Scratch;
use roomkeeper_types::MessageId;
use serde_json::{Value, json};
use tokio::time::sleep;

const WEEK_MS: u64 = 7 * 24 * 3_600_000;
const TEN_YEARS_S: i64 = 10 * 365 * 24 * 3_600;
const LIMIT: Duration = Duration::from_secs(20);
/// An owner looks for what is due four times a second.
const SOME_LOOKS: Duration = Duration::from_secs(3);

/// Nodes whose clocks can be set.
struct Clocks {
    cluster: Cluster,
    folder: Scratch,
    settings: Vec<(String, String)>,
}

impl Clocks {
    async fn start(size: usize) -> Self {
        let folder = Scratch::new().unwrap();
        let library = folder.path().join("wrong_clock.so");
        let compiled = Command::new("cc")
            .args(["-shared", "-fPIC", "tests/e2e/wrong_clock.c", "-ldl", "-o"])
            .arg(&library)
            .status();
        assert!(compiled.unwrap().success());
        let text = |path: &Path| path.to_str().unwrap().to_owned();
        let mut settings = admission::of_trusting_node();
        settings.push(("CLOCKS".to_owned(), text(folder.path())));
        settings.push(("LD_PRELOAD".to_owned(), text(&library)));
        let cluster = Cluster::start_with_settings(Setup::plain(size), &borrowed(&settings)).await.unwrap();
        Self { cluster, folder, settings }
    }

    /// Replaces the cluster by a single node that restores a backup while its clock is ahead.
    async fn restore(&mut self, place: &str, ahead_s: i64) {
        let mut settings = self.settings.clone();
        settings.push(("CLOCK_AHEAD_S".to_owned(), ahead_s.to_string()));
        self.cluster = Cluster::start_restored(Setup::plain(1), place, &borrowed(&settings)).await.unwrap();
    }

    /// Sets a node's clock ahead of the right time.
    fn set(&mut self, k: usize, ahead_s: i64) {
        let path = self.folder.path().join(self.cluster.pid(k).unwrap().to_string());
        // In place, as the node has mapped it.
        let mut file = std::fs::File::options().write(true).open(path).unwrap();
        std::io::Write::write_all(&mut file, &ahead_s.to_ne_bytes()).unwrap();
    }

    /// Waits until the node's metrics say how wrong its clock is.
    async fn shown(&self, k: usize, ahead_s: i64) {
        let (url, begun) = (format!("http://{}/metrics", self.cluster.addresses(k).admin), Instant::now());
        loop {
            let text = chaos_tests::probe::text_at(&url).await.unwrap();
            let found = text.lines().find_map(|line| line.strip_prefix("roomkeeper_clock_ahead_seconds "));
            let found: f64 = found.expect("the metric is there").parse().unwrap();
            if (found - ahead_s as f64).abs() < 5.0 {
                return;
            }
            assert!(begun.elapsed() < LIMIT, "{found} instead of {ahead_s}");
            sleep(Duration::from_millis(100)).await;
        }
    }
}

fn borrowed(settings: &[(String, String)]) -> Vec<(&str, &str)> {
    settings.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect()
}

fn now_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis().try_into().unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn owner_whose_clock_is_ten_years_ahead_deletes_nothing() {
    let mut clocks = Clocks::start(3).await;
    let first = clocks.cluster.node_id(0).await.unwrap().0;
    let other = Http::new(clocks.cluster.url(1)).unwrap();
    let mut socket = Socket::open(&socket_url(&clocks.cluster.url(1), "/v1/ws"), &[]).await.unwrap();
    let mut rooms = (0..).map(|n| format!("clock-{n}"));
    let room = loop {
        let room = rooms.next().unwrap();
        socket.ok("create", json!({ "room": room, "options": { "retain_ms": WEEK_MS } })).await.unwrap();
        let shown = other.get(&format!("/v1/rooms/{room}?route=proxy")).await.unwrap();
        if shown.body["owner"] == first {
            break room;
        }
    };
    let message = |n: u64| json!({ "id": MessageId::generate().to_string(), "data": n });
    let three = json!({ "room": room, "messages": [message(1), message(2), message(3)] });
    socket.ok("publish", three.clone()).await.unwrap();
    let cursor = |offset: u64| json!({ "room": room, "consumer": "mailer", "offset": offset });
    socket.ok("commit", cursor(2)).await.unwrap();

    clocks.set(0, TEN_YEARS_S);
    let meanwhile = json!({ "room": room, "messages": [message(4)] });
    socket.ok("publish", meanwhile).await.unwrap();
    sleep(SOME_LOOKS).await;
    let held = json!({ "room": room, "messages": [message(5)], "hold_ms": 1_000 });
    let expires = socket.ok("publish", held).await.unwrap()["expires"].as_u64().unwrap();
    assert!(expires.abs_diff(now_ms()) < 60_000, "{expires}");

    let listed = socket.ok("history", json!({ "room": room, "from": "beginning" })).await.unwrap();
    let items = listed["items"].as_array().unwrap();
    assert_eq!(items.iter().map(|item| &item["data"]).collect::<Vec<_>>(), [1, 2, 3, 4]);
    let is_right = |item: &Value| item["time"].as_u64().unwrap().abs_diff(now_ms()) < 60_000;
    assert!(items.iter().all(is_right), "{items:?}");
    assert_eq!(socket.ok("commit", cursor(0)).await.unwrap()["committed"], 2);
    let again = socket.ok("publish", three).await.unwrap();
    assert_eq!(again["duplicates"], json!([true, true, true]));

    clocks.shown(0, TEN_YEARS_S).await;
    let (_, said) = clocks.cluster.roomkeeper(&["status"]).await.unwrap();
    assert!(said.contains("WARNING: ") && said.contains("s ahead of those of most nodes"), "{said}");
    clocks.set(0, 0);
    clocks.shown(0, 0).await;
    let (_, said) = clocks.cluster.roomkeeper(&["status"]).await.unwrap();
    assert!(!said.contains("of most nodes"), "{said}");
}

/// Nobody knows better than its clock, but it may be corrected.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn single_node_whose_clock_is_corrected_soon_has_deleted_nothing() {
    let mut clocks = Clocks::start(1).await;
    let mut socket = Socket::open(&socket_url(&clocks.cluster.url(0), "/v1/ws"), &[]).await.unwrap();
    let publish = |n: u64, hold_ms: Option<u64>| {
        let messages = json!([{ "id": MessageId::generate().to_string(), "data": n }]);
        json!({ "room": "one", "messages": messages, "hold_ms": hold_ms })
    };
    socket.ok("create", json!({ "room": "one", "options": { "retain_ms": WEEK_MS } })).await.unwrap();
    socket.ok("publish", publish(1, None)).await.unwrap();
    clocks.set(0, TEN_YEARS_S);
    sleep(SOME_LOOKS).await;
    socket.ok("publish", publish(2, None)).await.unwrap();
    sleep(SOME_LOOKS).await;
    clocks.set(0, 0);
    let begun = Instant::now();
    loop {
        // The shard's time is right again, and runs.
        let held = socket.call("publish", publish(3, Some(1_000))).await.unwrap();
        if held.is_ok_and(|held| held["expires"].as_u64().unwrap().abs_diff(now_ms()) < 60_000) {
            break;
        }
        assert!(begun.elapsed() < LIMIT, "the shard's time is still ahead");
        sleep(Duration::from_millis(100)).await;
    }
    let listed = socket.ok("history", json!({ "room": "one", "from": "beginning" })).await.unwrap();
    let items = listed["items"].as_array().unwrap();
    assert_eq!(items.iter().map(|item| &item["data"]).collect::<Vec<_>>(), [1, 2]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_that_starts_with_its_clock_ahead_takes_valid_tokens() {
    let mut clocks = Clocks::start(3).await;
    let token = clocks.cluster.authorization().unwrap();
    clocks.cluster.stop(2).await.unwrap();
    let ahead = TEN_YEARS_S.to_string();
    clocks.cluster.start_unready_with(2, &[("CLOCK_AHEAD_S", ahead.as_str())]).unwrap();
    clocks.cluster.wait_ready().await.unwrap();
    let http = Http::new(clocks.cluster.url(2)).unwrap().with_text("authorization", &token);
    let path = "/v1/rooms?limit=1";
    let asked = http.get(path).await.unwrap();
    assert_eq!(asked.status, 200, "{asked:?}");
    clocks.shown(2, TEN_YEARS_S).await;
    clocks.set(2, 0);
    clocks.shown(2, 0).await;
    assert_eq!(http.get(path).await.unwrap().status, 200);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn single_node_that_starts_with_its_clock_ahead_deletes_nothing() {
    let mut clocks = Clocks::start(1).await;
    for command in [&["room", "create", "one", "--retain", "7d"][..], &["room", "publish", "one", "kept"]] {
        let (code, said) = clocks.cluster.roomkeeper(command).await.unwrap();
        assert_eq!(code, 0, "{said}");
    }
    let begun = Instant::now();
    while !clocks.cluster.data_dir(0).join("last-run").exists() {
        assert!(begun.elapsed() < LIMIT, "the node does not record that it runs");
        sleep(Duration::from_millis(100)).await;
    }
    clocks.cluster.stop(0).await.unwrap();
    let ahead = TEN_YEARS_S.to_string();
    clocks.cluster.start_unready_with(0, &[("CLOCK_AHEAD_S", ahead.as_str())]).unwrap();
    clocks.cluster.wait_ready().await.unwrap();
    sleep(SOME_LOOKS).await;
    let map = Http::new(format!("http://{}", clocks.cluster.addresses(0).admin))
        .unwrap()
        .get("/v1/cluster")
        .await
        .unwrap();
    assert!(map.body["warnings"].to_string().contains("no other node confirms the time"), "{map:?}");
    clocks.set(0, 0);
    sleep(SOME_LOOKS).await;
    let (_, said) = clocks.cluster.roomkeeper(&["room", "read", "one"]).await.unwrap();
    assert!(said.contains("kept"), "{said}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_that_is_restored_with_its_clock_ahead_deletes_nothing() {
    let mut clocks = Clocks::start(1).await;
    let place = clocks.folder.path().join("backups");
    let place = place.to_str().unwrap();
    for command in [
        &["room", "create", "one", "--retain", "7d"][..],
        &["room", "publish", "one", "kept"],
        &["backup", "create", place],
    ] {
        let (code, said) = clocks.cluster.roomkeeper(command).await.unwrap();
        assert_eq!(code, 0, "{said}");
    }
    clocks.restore(place, TEN_YEARS_S).await;
    sleep(SOME_LOOKS).await;
    let admin = Http::new(format!("http://{}", clocks.cluster.addresses(0).admin)).unwrap();
    let map = admin.get("/v1/cluster").await.unwrap();
    assert!(map.body["warnings"].to_string().contains("no other node confirms the time"), "{map:?}");
    clocks.set(0, 0);
    sleep(SOME_LOOKS).await;
    let (_, said) = clocks.cluster.roomkeeper(&["room", "read", "one"]).await.unwrap();
    assert!(said.contains("kept"), "{said}");
}
