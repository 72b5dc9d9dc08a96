//! Rooms that ask for the least loaded node. The claim: **every node finds a placed room and its messages**, also after a
//! node was killed and restarted. The gateway's tests show this on a fake cluster; here the forwards are real.

use std::time::{Duration, Instant};

use chaos_tests::cluster::Cluster;
use chaos_tests::probe::{Answer, Http};
use reqwest::Method;
use roomkeeper_types::MessageId;
use serde_json::{Value, json};
use tokio::time::sleep;

/// How long anything may take to go on after a fault.
const LIMIT: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_millis(50);

fn http(cluster: &Cluster, k: usize) -> Http {
    Http::new(cluster.url(k)).unwrap()
}

fn running(cluster: &Cluster) -> Vec<usize> {
    (0..cluster.size()).filter(|k| cluster.runs(*k)).collect()
}

fn batch(count: usize) -> Value {
    let message = || json!({ "id": MessageId::generate().to_string(), "data": "x".repeat(100) });
    json!({ "messages": (0..count).map(|_| message()).collect::<Vec<_>>() })
}

/// A request that is repeated while nobody owns what it is about.
async fn answered(cluster: &Cluster, k: usize, method: Method, path: &str, body: &str) -> Answer {
    let begun = Instant::now();
    loop {
        let answer = http(cluster, k).send(method.clone(), path, body.to_owned()).await.unwrap();
        if answer.status != 503 {
            return answer;
        }
        assert!(begun.elapsed() < LIMIT, "{method} {path} at node {k}: {answer:?}");
        sleep(PAUSE).await;
    }
}

/// What a node says of a room.
async fn show(cluster: &Cluster, k: usize, room: &str) -> Value {
    let shown = answered(cluster, k, Method::GET, &format!("/v1/rooms/{room}?route=proxy"), "").await;
    assert_eq!(shown.status, 200, "{room} at node {k}: {shown:?}");
    shown.body
}

/// Publishes one message to a room at one node; its offset.
async fn publish(cluster: &Cluster, k: usize, room: &str) -> u64 {
    let path = format!("/v1/rooms/{room}/messages?route=proxy");
    let published = answered(cluster, k, Method::POST, &path, &batch(1).to_string()).await;
    assert_eq!(published.status, 200, "{room} at node {k}: {published:?}");
    published.body["offsets"][0].as_u64().unwrap()
}

/// A room that was put somewhere.
#[derive(Debug)]
struct Placed {
    room: String,
    shard: u64,
    /// Messages in it.
    stored: u64,
}

/// Every running node finds each room where it was put, with all its messages and one more.
async fn see_that_all_are_found(cluster: &Cluster, rooms: &mut [Placed]) {
    for placed in &mut *rooms {
        for k in running(cluster) {
            let shown = show(cluster, k, &placed.room).await;
            assert_eq!(shown["shard"], placed.shard, "{shown}");
            assert_eq!(shown["next"], placed.stored + 1, "{shown}");
            placed.stored += 1;
            assert_eq!(publish(cluster, k, &placed.room).await, placed.stored, "{placed:?}");
        }
    }
    for k in running(cluster) {
        let listed = answered(cluster, k, Method::GET, "/v1/rooms?prefix=placed-", "").await;
        let listed: Vec<&str> = listed.body["rooms"]
            .as_array()
            .unwrap()
            .iter()
            .map(|room| room["room"].as_str().unwrap())
            .collect();
        assert_eq!(listed, rooms.iter().map(|placed| placed.room.as_str()).collect::<Vec<_>>());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn placed_rooms_are_found_after_a_kill_and_a_restart() {
    let mut cluster = Cluster::start(3).await.unwrap();
    let body = json!({ "placement": "least_loaded" }).to_string();
    let (mut rooms, mut forwarded) = (Vec::new(), 0);
    for n in 0..12 {
        let room = format!("placed-{n:02}");
        let path = format!("/v1/rooms/{room}?route=proxy");
        let created = answered(&cluster, n % 3, Method::PUT, &path, &body).await;
        assert_eq!(created.status, 201, "{room}: {created:?}");
        let shown = show(&cluster, n % 3, &room).await;
        forwarded += usize::from(shown["placed"] == true);
        rooms.push(Placed { room, shard: shown["shard"].as_u64().unwrap(), stored: 0 });
    }
    assert!(forwarded > 0, "every room is in the shard that its name hashes to: {rooms:?}");
    see_that_all_are_found(&cluster, &mut rooms).await;
    cluster.kill9(0).await.unwrap();
    see_that_all_are_found(&cluster, &mut rooms).await;
    cluster.start_node(0).await.unwrap();
    see_that_all_are_found(&cluster, &mut rooms).await;
}
