//! The round trips between nodes that a client waits for, as `docs/sizing.md` lists them. A commit and a confirmation of the ownership each
//! take one, and so does a request to another node.

use std::time::Duration;

use serde_json::{Map, Value, json};
use tokio::time::Instant;

use crate::common::{Client, Cluster, Gate, Served, two_nodes};

/// Far above the ticks of the clock, which pass with each hop.
const TRIP: Duration = Duration::from_millis(200);
const ROOMS: usize = 100;

/// An owner of [`ROOMS`] rooms that is far from its followers and from the other node.
async fn far_apart() -> (Cluster, Served, Served, Gate) {
    let (cluster, owner, other) = two_nodes().await;
    let mut writer = owner.client("/v1/ws?user=ann").await;
    for number in 0..ROOMS {
        writer.publish(Some(&format!("r{number}")), json!(1)).await;
    }
    let gate = Gate::before(&owner.url).await;
    gate.there.set_latency(TRIP / 2);
    gate.back.set_latency(TRIP / 2);
    cluster.set_url(owner.id(), gate.url.clone());
    cluster.set_quorum_trip(TRIP);
    (cluster, owner, other, gate)
}

async fn trips<T>(work: impl Future<Output = T>) -> u128 {
    let start = Instant::now();
    work.await;
    start.elapsed().as_millis() / TRIP.as_millis()
}

async fn connect(node: &Served) -> Client {
    node.client("/v1/ws?user=bob").await
}

async fn open_inbox(client: &mut Client) {
    let rooms: Map<String, Value> = (0..ROOMS).map(|number| (format!("r{number}"), json!(""))).collect();
    let ok = client.ok("summaries", json!({ "rooms": rooms })).await;
    assert_eq!(ok["failed"], Value::Null);
    for _ in 0..ROOMS {
        assert_eq!(client.push().await.unwrap()["view"]["value"]["unread"], 1);
    }
}

#[tokio::test(start_paused = true)]
async fn ack() {
    let (_cluster, owner, other, _gate) = far_apart().await;
    assert_eq!(trips(connect(&owner).await.publish(Some("r0"), json!(2))).await, 1);
    // Opens the link between the nodes.
    connect(&other).await.publish(Some("r0"), json!(2)).await;
    let mut client = connect(&other).await;
    assert_eq!(trips(client.publish(Some("r0"), json!(2))).await, 3, "a connection's first");
    assert_eq!(trips(client.publish(Some("r0"), json!(2))).await, 2);
}

#[tokio::test(start_paused = true)]
async fn join() {
    let (_cluster, owner, other, _gate) = far_apart().await;
    for (node, expected) in [(&owner, 1), (&other, 2)] {
        // Opens the node's stream to the shard.
        let mut earlier = connect(node).await;
        earlier.ok("join", json!({ "room": "r0" })).await;
        assert_eq!(trips(connect(node).await.ok("join", json!({ "room": "r0" }))).await, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn inbox_of_a_hundred_rooms() {
    let (_cluster, owner, other, _gate) = far_apart().await;
    for (node, expected) in [(&owner, 1), (&other, 2)] {
        // Opens the node's streams to the shards.
        let mut earlier = connect(node).await;
        open_inbox(&mut earlier).await;
        assert_eq!(trips(open_inbox(&mut connect(node).await)).await, expected);
    }
}
