//! The links between two nodes, which all clients share.

use std::time::Duration;

use serde_json::json;
use tokio::time::{Instant, sleep};

use crate::common::{Client, Cluster, Gate, Log, Served, Way, config, two_nodes};

/// An owner behind a gate, and a node that relays.
async fn relayed(gate: impl AsyncFnOnce(&str) -> Gate) -> (Cluster, Served, Gate, Served) {
    let (cluster, owner, relay) = two_nodes().await;
    let gate = gate(&owner.url).await;
    cluster.set_url(owner.id(), gate.url.clone());
    (cluster, owner, gate, relay)
}

async fn joined(node: &Served, user: &str) -> Client {
    let mut client = node.client(&format!("/v1/ws?user={user}")).await;
    client.ok("join", json!({ "room": "a" })).await;
    client
}

async fn until_channels(owner: &Served, count: f64) {
    let begun = Instant::now();
    while owner.scrape().value("connections{kind=\"channel\"}") != count {
        assert!(begun.elapsed() < Duration::from_secs(60), "the owner does not get {count} channels");
        sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn clients_and_requests_share_two_links_which_outlast_a_crowd_that_leaves_at_once() {
    let (_cluster, owner, relay) = two_nodes().await;
    let mut stays = joined(&relay, "ann").await;
    let mut crowd = Vec::new();
    for number in 0..200 {
        let mut client = joined(&relay, &format!("user{number}")).await;
        client.ok("life", json!({ "room": "a" })).await;
        crowd.push(client);
    }
    let rest = relay.rest();
    let requests = (0..20).map(|_| rest.get("/v1/rooms/a/messages?route=proxy"));
    assert!(futures::future::join_all(requests).await.iter().all(|answer| answer.status == 200));
    let connections = |kind| owner.scrape().value(&format!("connections{{kind=\"{kind}\"}}"));
    assert_eq!([connections("relay"), connections("http"), connections("channel")], [2.0, 0.0, 201.0]);
    drop(crowd);
    until_channels(&owner, 1.0).await;
    assert_eq!(stays.publish(Some("a"), json!(1)).await, 1);
    assert_eq!(stays.offsets(1).await, [1]);
}

#[tokio::test(start_paused = true)]
async fn subscriber_has_a_channel_only_while_it_sends_commands_and_keeps_its_join() {
    let (_cluster, owner, relay) = two_nodes().await;
    let mut ann = relay.client("/v1/ws?user=ann").await;
    ann.ok("join", json!({ "room": "a", "credit": 1 })).await;
    // The one that is left probes the owner.
    let channels = || owner.scrape().value("connections{kind=\"channel\"}");
    assert_eq!((channels(), owner.scrape().value("subscriptions")), (1.0, 0.0));
    assert_eq!(ann.publish(Some("a"), json!(1)).await, 1);
    assert_eq!((ann.offsets(1).await, channels()), (vec![1], 2.0));
    for pause in [3_500, 10_100] {
        sleep(Duration::from_millis(pause)).await;
        ann.ok("heartbeat", json!({ "rooms": { "a": { "upto": 1, "here": false } } })).await;
    }
    until_channels(&owner, 1.0).await;
    assert_eq!(owner.rest().get("/v1/rooms/a").await.body["members"], 0);
    ann.ok("credit", json!({ "room": "a", "more": 1 })).await;
    assert_eq!(ann.publish(Some("a"), json!(2)).await, 2);
    assert_eq!(ann.offsets(1).await, [2]);
}

#[tokio::test(start_paused = true)]
async fn unused_channel_closes_each_time_although_its_client_sends_no_heartbeat() {
    let (_cluster, owner, relay) = two_nodes().await;
    let mut ann = joined(&relay, "ann").await;
    for offset in 1..=2 {
        assert_eq!(ann.publish(Some("a"), json!(offset)).await, offset);
        assert_eq!(ann.offsets(1).await, [offset]);
        // One of them probes the owner.
        for (seconds, channels) in [(12, 2.0), (12, 1.0)] {
            sleep(Duration::from_secs(seconds)).await;
            assert_eq!(owner.scrape().value("connections{kind=\"channel\"}"), channels);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn join_overtakes_no_earlier_command_even_across_a_leave() {
    let (cluster, _owner, relay) = two_nodes().await;
    let shard = cluster.shard_of("a");
    let mut ann = joined(&relay, "ann").await;
    ann.publish(Some("a"), json!(1)).await;
    cluster.set_log(shard, Log::Stalls);
    ann.send("commit", json!({ "room": "a", "consumer": "worker", "offset": 1 })).await;
    ann.send("leave", json!({ "room": "a" })).await;
    ann.send("join", json!({ "room": "a", "consumer": "worker", "from": "committed" })).await;
    sleep(Duration::from_millis(300)).await;
    cluster.set_log(shard, Log::Works);
    let replies = [ann.reply().await, ann.reply().await, ann.reply().await];
    assert_eq!(replies[2]["ok"]["from"], 2, "{replies:?}");
}

#[tokio::test(start_paused = true)]
async fn links_outlast_the_channels_that_a_stopping_owner_closes() {
    let (_cluster, owner, relay) = two_nodes().await;
    let mut crowd = Vec::new();
    for number in 0..120 {
        let mut client = relay.client(&format!("/v1/ws?user=user{number}")).await;
        client.publish(Some("a"), json!(number)).await;
        crowd.push(client);
    }
    let links = || owner.scrape().value("connections{kind=\"relay\"}");
    assert_eq!(relay.rest().get("/v1/rooms/a/messages?route=proxy").await.status, 200);
    let before = links();
    owner.drain.dismiss(Duration::ZERO).await;
    until_channels(&owner, 0.0).await;
    sleep(Duration::from_millis(100)).await;
    assert_eq!(links(), before);
}

#[tokio::test(start_paused = true)]
async fn stalled_client_delays_no_other_and_misses_nothing() {
    const COUNT: usize = 400;
    let (_cluster, owner, relay) = two_nodes().await;
    let (mut stalled, _) = Way::FarSession.join((&owner, &relay), "a", "ann", json!({})).await;
    let (mut quick, _) = Way::FarSession.join((&owner, &relay), "a", "bob", json!({})).await;
    let sent = || relay.scrape().value("messages_delivered_total");
    for offset in 1..=COUNT as u64 {
        assert_eq!(quick.publish(Some("a"), json!("x".repeat(60_000))).await, offset);
        assert_eq!(quick.offsets(1).await, [offset]);
    }
    assert!(sent() < 2.0 * COUNT as f64, "its node has held messages back");
    assert!(stalled.offsets(COUNT).await.into_iter().eq(1..=COUNT as u64));
}

#[tokio::test(start_paused = true)]
async fn short_reply_overtakes_a_long_one_of_another_client() {
    const RATE: usize = 200_000;
    let (cluster, _owner, _gate, relay) = relayed(async |url| Gate::slow(url, RATE).await).await;
    for _ in 0..8 {
        cluster.append(cluster.shard_of("a"), "a", json!("x".repeat(60_000)));
    }
    let (mut reader, mut writer) = (relay.client("/v1/ws").await, relay.client("/v1/ws").await);
    writer.publish(Some("b"), json!(1)).await;
    let begun = Instant::now();
    reader.send("history", json!({ "room": "a", "from": "beginning" })).await;
    sleep(Duration::from_millis(300)).await;
    writer.publish(Some("b"), json!(2)).await;
    let short = begun.elapsed();
    assert_eq!(reader.reply().await["ok"]["items"].as_array().unwrap().len(), 8);
    assert!(short * 2 < begun.elapsed(), "{short:?} of {:?}", begun.elapsed());
}

/// Stores 4.8 MB in the room `a`, and returns their offsets.
fn burst(cluster: &Cluster) -> Vec<u64> {
    for _ in 0..80 {
        cluster.append(cluster.shard_of("a"), "a", json!("x".repeat(60_000)));
    }
    (1..=80).collect()
}

#[tokio::test(start_paused = true)]
async fn quiet_room_passes_a_busy_one_of_any_shard_on_a_slow_link() {
    let (cluster, _owner, gate, relay) = relayed(async |url: &str| Gate::slow(url, 250_000).await).await;
    let _busy = joined(&relay, "ann").await;
    let mut bob = relay.client("/v1/ws?user=bob").await;
    burst(&cluster);
    for shares_shard in [true, false] {
        let mut names = (0..100).map(|number| format!("quiet{number}"));
        let room =
            names.find(|room| (cluster.shard_of(room) == cluster.shard_of("a")) == shares_shard).unwrap();
        bob.ok("join", json!({ "room": room })).await;
        let before = gate.back.passed();
        cluster.append(cluster.shard_of(&room), &room, json!("hello"));
        assert_eq!(bob.offsets(1).await, [1]);
        let ahead = gate.back.passed() - before;
        assert!(ahead < 1_000_000, "{ahead} bytes came first");
    }
    assert!(gate.back.passed() < 4_000_000, "the burst is over");
}

#[tokio::test(start_paused = true)]
async fn mirrors_keep_delivering_while_all_shards_saturate_a_link() {
    let (cluster, _owner, gate, relay) = relayed(async |url: &str| Gate::slow(url, 150_000).await).await;
    let mut ann = relay.client("/v1/ws?user=ann").await;
    let rooms: Vec<_> = (0..12).map(|number| format!("busy{number}")).collect();
    for room in &rooms {
        ann.ok("join", json!({ "room": room })).await;
    }
    for room in rooms.iter().cycle().take(60) {
        cluster.append(cluster.shard_of(room), room, json!("x".repeat(60_000)));
    }
    ann.messages(8).await;
    assert!(gate.back.passed() < 1_000_000, "messages were withheld");
}

#[tokio::test(start_paused = true)]
async fn window_of_a_distant_link_grows_with_a_burst() {
    let round_trip = Duration::from_millis(100);
    let (cluster, _owner, gate, relay) = relayed(async |url: &str| Gate::before(url).await).await;
    gate.back.set_latency(round_trip);
    let mut ann = joined(&relay, "ann").await;
    let begun = Instant::now();
    let offsets = burst(&cluster);
    assert_eq!(ann.offsets(offsets.len()).await, offsets);
    // The first window would need 73.
    assert!(begun.elapsed() < round_trip * 40, "{:?}", begun.elapsed());
}

#[tokio::test(start_paused = true)]
async fn last_command_of_a_client_that_closes_reaches_the_owner() {
    let (_cluster, owner, gate, relay) = relayed(Gate::before).await;
    let mut client = joined(&relay, "ann").await;
    client.publish(Some("a"), json!(1)).await;
    gate.there.hold();
    let commit = |offset| json!({ "room": "a", "consumer": "read", "offset": offset });
    client.send("commit", commit(1)).await;
    client.socket.close(None).await.unwrap();
    sleep(Duration::from_millis(300)).await;
    gate.there.let_go();
    until_channels(&owner, 0.0).await;
    let mut later = owner.client("/v1/ws?user=ann").await;
    assert_eq!(later.ok("commit", commit(0)).await["committed"], 1);
}

#[tokio::test(start_paused = true)]
async fn members_of_a_node_that_is_cut_off_leave() {
    let (_cluster, owner, gate, relay) = relayed(Gate::before).await;
    owner.rooms.reconfigure(roomkeeper_host::config::GatewayConfig {
        ping_interval: Duration::from_secs(2),
        ..config()
    });
    let _bob = joined(&relay, "bob").await;
    let members = async || owner.rest().get("/v1/rooms/a").await.body["members"].clone();
    sleep(Duration::from_secs(20)).await;
    assert_eq!(members().await, 1, "an idle link stays");
    gate.close();
    // The owner gives the link up within 6 s, and then waits 2 s for a new one.
    sleep(Duration::from_secs(8)).await;
    assert_eq!(members().await, 0);
}

#[tokio::test(start_paused = true)]
async fn only_nodes_open_links_and_only_links_have_channels() {
    let (_cluster, owner, _) = two_nodes().await;
    let upgrade = || owner.rest().with("connection", "upgrade").with("upgrade", "roomkeeper-link");
    assert_eq!(upgrade().get("/v1/link").await.code(), "forbidden");
    assert_eq!(upgrade().with("roomkeeper-relay", "9").get("/v1/link").await.code(), "forbidden");
    let (header, mark) = owner.relay_mark("POST /v1/channel");
    assert_eq!(owner.rest().with(header, mark).post("/v1/channel", json!({})).await.code(), "not_found");
}
