//! Apps that are told who joins and leaves.

use std::time::Duration;

use roomkeeper_host::config::GatewayConfig;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::apps::history;
use crate::common::{Client, Cluster, PATIENCE, Served, config, uuid};

const HALL: &str = "
    import { app, send } from 'roomkeeper:app';
    export default app({
      arrivals: true,
      told: { joined: ({ user }) => send(`+${user}`), left: ({ user }) => send(`-${user}`) },
    });";

const ROOM: &str = "hall:a";
const GRACE: Duration = Duration::from_millis(800);

/// Two nodes with this app, of which the first owns everything.
async fn with_hall(source: &str) -> (Cluster, Served, Served) {
    let (cluster, config) = (Cluster::new(4), || GatewayConfig { presence_settling: GRACE, ..config() });
    let (first, second) = (Served::start(&cluster, config()).await, Served::start(&cluster, config()).await);
    cluster.set_owner_of_all(first.id());
    cluster.deploy("hall", source);
    (cluster, first, second)
}

async fn join(node: &Served, user: &str) -> Client {
    let mut client = node.client("/v1/ws").await;
    client.ok("hello", json!({ "user": user, "device": uuid() })).await;
    client.ok("join", json!({ "room": ROOM })).await;
    client
}

/// Waits until the handlers have sent exactly this.
async fn sent(owner: &Served, expected: &[&str]) {
    let patience = Instant::now() + PATIENCE;
    loop {
        let sent: Vec<_> = history(owner, ROOM).await.into_iter().filter(Value::is_string).collect();
        if sent.len() >= expected.len() || Instant::now() > patience {
            return assert_eq!(sent, expected);
        }
        sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn user_joins_with_the_first_device_and_leaves_a_grace_time_after_the_last() {
    let (_cluster, owner, other) = with_hall(HALL).await;
    let (phone, laptop) = (join(&owner, "ann").await, join(&other, "ann").await);
    sent(&owner, &["+ann"]).await;
    drop(phone);
    sleep(GRACE + GRACE / 2).await;
    drop(laptop);
    sleep(GRACE / 2).await;
    let returned = join(&owner, "ann").await;
    sleep(GRACE + GRACE / 2).await;
    sent(&owner, &["+ann"]).await;
    drop(returned);
    let gone = Instant::now();
    sent(&owner, &["+ann", "-ann"]).await;
    assert!(gone.elapsed() >= GRACE);
    let _again = join(&owner, "ann").await;
    sent(&owner, &["+ann", "-ann", "+ann"]).await;
    let event = owner.rest().get(&format!("/v1/rooms/{ROOM}/messages")).await.body["items"][0].take();
    assert_eq!(json!([event["from"], event["unread"]]), json!(["~cluster:presence", false]));
}

#[tokio::test(start_paused = true)]
async fn next_owner_reports_only_those_who_do_not_come_back_even_if_nobody_does() {
    let (cluster, first, second) = with_hall(HALL).await;
    let ann = join(&first, "ann").await;
    sent(&first, &["+ann"]).await;
    let bob = join(&first, "bob").await;
    sent(&first, &["+ann", "+bob"]).await;
    cluster.set_owner(cluster.shard_of(ROOM), Some(second.id()));
    drop((ann, bob));
    let ann = join(&second, "ann").await;
    sent(&second, &["+ann", "+bob", "-bob"]).await;
    cluster.set_owner(cluster.shard_of(ROOM), None);
    drop(ann);
    sleep(GRACE).await;
    cluster.set_owner(cluster.shard_of(ROOM), Some(first.id()));
    sent(&first, &["+ann", "+bob", "-bob", "-ann"]).await;
}

#[tokio::test(start_paused = true)]
async fn app_hears_nothing_until_a_version_asks_and_then_of_those_who_are_there() {
    let (cluster, owner, _other) = with_hall(&HALL.replace("arrivals: true,", "")).await;
    let _ann = join(&owner, "ann").await;
    sleep(GRACE).await;
    assert_eq!(history(&owner, ROOM).await, [] as [Value; 0]);
    cluster.deploy("hall", HALL);
    sent(&owner, &["+ann"]).await;
}
