//! What the apps of rooms tell each other.

use std::time::Duration;

use roomkeeper_host::config::RateLimits;
use roomkeeper_room::RoomOptions;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::apps::{add, history, publish, with_sum};
use crate::auth::asking;
use crate::common::{Cluster, Log, PATIENCE, Served, config, one_node, one_node_with, two_nodes};
use crate::metrics::until;

#[tokio::test(start_paused = true)]
async fn room_of_an_app_that_does_not_come_back_refuses_events_and_lets_its_timers_go() {
    let (cluster, node) = one_node_with(|config| config.removed_app_grace = Duration::from_millis(300)).await;
    cluster.deploy("relay", RELAY);
    let mut client = node.client("/v1/ws").await;
    let known = publish("relay:a", &[pass("relay:a", 1, 2_000), pass("relay:a", 2, 10_000_000)]);
    client.ok("publish", known.clone()).await;
    cluster.remove_app("relay");
    let event = publish("relay:a", &[pass("relay:a", 3, 0)]);
    let begun = Instant::now();
    let (mut client, error) = loop {
        let mut client = node.client("/v1/ws").await;
        let error = client.call("publish", event.clone()).await.unwrap_err();
        if error["code"] != "unavailable" {
            break (client, error);
        }
        assert!(begun.elapsed() < PATIENCE, "{error}");
        sleep(Duration::from_millis(10)).await;
    };
    assert_eq!((&error["code"], &error["retry"]), (&json!("invalid"), &json!(false)), "{error}");
    assert!(error["message"].as_str().unwrap().contains("the app was removed"), "{error}");
    // What is stored is stored.
    client.ok("publish", known).await;
    until(&node, "app_tells_total{outcome=\"refused\"}", 1.0).await;
    until(&node, "app_tells_overdue_seconds", 0.0).await;
    assert_eq!(history(&node, "relay:a").await.len(), 2);
}

/// Passes on what it is told to, and counts what it is told.
const RELAY: &str = "
    import { app, refuse, send, tell, value } from 'roomkeeper:app';
    const count = value<number>('count');
    export default app({
      on: { pass({ to, n, after }) { tell(to, { type: 'got', n }, after); } },
      told: {
        got({ n }, { from, via }) {
          if (n < 0) refuse('too few');
          count.set((count.get() ?? 0) + 1);
          send([count.get(), n, from, via]);
        },
      },
    });";

fn pass(to: &str, n: i32, after: u32) -> Value {
    json!({ "type": "pass", "to": to, "n": n, "after": after })
}

/// What a room's app has counted, once it is so much.
async fn counted(node: &Served, room: &str, count: usize) -> Vec<Value> {
    let begun = Instant::now();
    loop {
        let counted: Vec<_> = history(node, room).await.into_iter().filter(Value::is_array).collect();
        if counted.len() >= count {
            return counted;
        }
        assert!(begun.elapsed() < PATIENCE, "{counted:?}");
        sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn what_apps_tell_arrives_once_and_in_order_wherever_rooms_are_and_move() {
    let (cluster, owner, other) = two_nodes().await;
    cluster.deploy("relay", RELAY);
    let from = "relay:a";
    let others = (0..100).map(|n| format!("relay:{n}"));
    let to = others.into_iter().find(|to| cluster.shard_of(to) != cluster.shard_of(from)).unwrap();
    let to = to.as_str();
    cluster.set_owner(cluster.shard_of(to), Some(other.id()));
    let mut client = owner.client("/v1/ws").await;
    for n in 0..30 {
        if n % 10 == 5 {
            let next = if cluster.is_owned_by(cluster.shard_of(from), owner.id()) { &other } else { &owner };
            cluster.set_owner(cluster.shard_of(from), Some(next.id()));
        }
        client.ok("publish", publish(from, &[pass(to, n, 0)])).await;
    }
    let expected: Vec<_> = (0..30).map(|n| json!([n + 1, n, from, "room"])).collect();
    assert_eq!(counted(&other, to, 30).await, expected);

    // One that is refused for good is dropped, and holds up no other. Later ones to itself come as from a timer.
    client.ok("publish", publish(from, &[pass(to, -1, 0), pass(to, 30, 0), pass(from, 1, 50)])).await;
    assert_eq!(counted(&other, to, 31).await[30], json!([31, 30, from, "room"]));
    let holder = if cluster.is_owned_by(cluster.shard_of(from), owner.id()) { &owner } else { &other };
    assert_eq!(counted(holder, from, 1).await, [json!([1, 1, from, "timer"])]);
    assert_eq!(counted(&other, to, 31).await.len(), 31);
}

#[tokio::test(start_paused = true)]
async fn room_whose_owner_was_away_is_told_things_in_order() {
    let (cluster, owner, other) = two_nodes().await;
    cluster.deploy("relay", RELAY);
    let others = (0..100).map(|n| format!("relay:{n}"));
    let to = others.into_iter().find(|to| cluster.shard_of(to) != cluster.shard_of("relay:a")).unwrap();
    let mut client = owner.client("/v1/ws").await;
    cluster.set_owner(cluster.shard_of(&to), None);
    client.ok("publish", publish("relay:a", &[pass(&to, 0, 0)])).await;
    sleep(Duration::from_millis(100)).await;
    client.ok("publish", publish("relay:a", &[pass(&to, 1, 0)])).await;
    // By then the node has given up the first of them for now, and tries what came after it.
    sleep(Duration::from_millis(650)).await;
    cluster.set_owner(cluster.shard_of(&to), Some(other.id()));
    let expected = [0, 1].map(|n| json!([n + 1, n, "relay:a", "room"]));
    assert_eq!(counted(&other, &to, 2).await, expected);
}

/// A node that does not believe the other one, as they once did when their clocks were apart.
#[tokio::test(start_paused = true)]
async fn what_an_app_tells_waits_while_the_rooms_owner_does_not_believe_the_node() {
    let cluster = Cluster::new(4);
    let teller = Served::start(&cluster, config()).await;
    let distrusts = Served::guarded(&cluster, config(), asking()).await;
    cluster.set_owner_of_all(teller.id());
    cluster.deploy("relay", RELAY);
    let from = "relay:a";
    let mut others = (0..100).map(|n| format!("relay:{n}"));
    let to = others.find(|to| cluster.shard_of(to) != cluster.shard_of(from)).unwrap();
    cluster.set_owner(cluster.shard_of(&to), Some(distrusts.id()));
    let mut client = teller.client("/v1/ws").await;
    client.ok("publish", publish(from, &[pass(&to, 7, 0)])).await;
    sleep(Duration::from_secs(2)).await;
    assert_eq!(distrusts.scrape().value("messages_published_total"), 0.0);
    let believes = Served::again(distrusts.node.clone()).await;
    // The room is there, whether it was told by now or not.
    believes.client("/v1/ws").await.ok("publish", publish(&to, &[pass(from, 0, 60_000)])).await;
    assert_eq!(counted(&believes, &to, 1).await, [json!([1, 7, from, "room"])]);
}

#[tokio::test(start_paused = true)]
async fn events_and_what_rooms_tell_are_counted() {
    let (cluster, node, mut client) = with_sum().await;
    cluster.deploy("relay", RELAY);
    client.ok("publish", publish("sum:a", &[add(1), add(2)])).await;
    for kind in ["refuse", "fail"] {
        assert_eq!(client.code("publish", publish("sum:a", &[json!({ "type": kind })])).await, "invalid");
    }
    client.ok("publish", publish("relay:a", &[pass("relay:b", 1, 0)])).await;
    until(&node, "app_tells_total{outcome=\"delivered\"}", 1.0).await;
    client.ok("publish", publish("relay:a", &[pass("relay:b", -1, 0)])).await;
    until(&node, "app_tells_total{outcome=\"refused\"}", 1.0).await;
    let scrape = node.scrape();
    for (sample, expected) in [
        // Two to add up, two to pass on, and one that was passed on.
        ("app_events_total{outcome=\"accepted\"}", 5.0),
        ("app_events_total{outcome=\"refused\"}", 2.0),
        ("app_events_total{outcome=\"failed\"}", 1.0),
        ("app_tells_total{outcome=\"delivered\"}", 1.0),
        ("app_workers_lost_total", 0.0),
    ] {
        assert_eq!(scrape.value(sample), expected, "{sample}");
    }
    assert!(scrape.value("app_run_duration_seconds_count") >= 4.0);
    until(&node, "app_tells_overdue_seconds", 0.0).await;
}

/// What cannot be delivered shows, for as long as it waits.
#[tokio::test(start_paused = true)]
async fn event_for_a_room_without_an_owner_is_overdue() {
    let (cluster, node, mut client) = with_sum().await;
    cluster.deploy("relay", RELAY);
    let (from, others) = ("relay:a", (0..100).map(|n| format!("relay:{n}")));
    let to = others.into_iter().find(|to| cluster.shard_of(to) != cluster.shard_of(from)).unwrap();
    cluster.set_owner(cluster.shard_of(&to), None);
    client.ok("publish", publish(from, &[pass(&to, 1, 0)])).await;
    let begun = Instant::now();
    while node.scrape().value("app_tells_overdue_seconds") < 0.5 {
        assert!(begun.elapsed() < PATIENCE, "nothing is overdue");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    cluster.set_owner(cluster.shard_of(&to), Some(node.id()));
    until(&node, "app_tells_overdue_seconds", 0.0).await;
    assert_eq!(counted(&node, &to, 1).await.len(), 1);
}

#[tokio::test(start_paused = true)]
async fn what_one_room_has_told_another_meanwhile_arrives_with_few_publishes() {
    let (cluster, node, mut client) = with_sum().await;
    cluster.deploy("relay", RELAY);
    let (from, others) = ("relay:a", (0..100).map(|n| format!("relay:{n}")));
    let to = others.into_iter().find(|to| cluster.shard_of(to) != cluster.shard_of(from)).unwrap();
    let shard = cluster.shard_of(&to);
    cluster.create(&to, RoomOptions::default());
    for is_one_refused in [false, true] {
        cluster.set_owner(shard, None);
        let before = cluster.submissions(shard);
        let events: Vec<_> =
            (0..40).map(|n| pass(&to, if is_one_refused && n == 7 { -1 } else { n }, 0)).collect();
        client.ok("publish", publish(from, &events)).await;
        cluster.set_owner(shard, Some(node.id()));
        let count = if is_one_refused { 79 } else { 40 };
        let told = counted(&node, &to, count).await;
        let numbers: Vec<_> = told.iter().map(|told| told[0].as_u64().unwrap()).collect();
        assert_eq!(numbers, (1..=count as u64).collect::<Vec<_>>());
        let publishes = cluster.submissions(shard) - before;
        assert!(is_one_refused || publishes < 20, "{publishes} publishes for 40 events");
    }
}

/// [`RELAY`] with a bug: it throws when it is told 13.
fn buggy_relay() -> String {
    RELAY.replace("if (n < 0)", "if (n === 13) throw new Error('a bug'); if (n < 0)")
}

#[tokio::test(start_paused = true)]
async fn event_that_its_receiver_fails_at_waits_for_the_fix_and_holds_up_only_its_sender() {
    let (cluster, owner, other) = two_nodes().await;
    cluster.deploy("relay", &buggy_relay());
    let (from, mut rooms) = ("relay:a", (0..100).map(|n| format!("relay:{n}")));
    let to = rooms.find(|room| cluster.shard_of(room) != cluster.shard_of(from)).unwrap();
    let neighbour = rooms.find(|room| cluster.shard_of(room) == cluster.shard_of(from)).unwrap();
    cluster.set_owner(cluster.shard_of(&to), Some(other.id()));
    let mut client = owner.client("/v1/ws").await;
    client.ok("publish", publish(from, &[pass(&to, 12, 0), pass(&to, 13, 0), pass(&to, 14, 0)])).await;
    other.logged("a bug").await;
    client.ok("publish", publish(&neighbour, &[pass(&to, 1, 0)])).await;
    counted(&other, &to, 2).await;
    cluster.deploy("relay", RELAY);
    let told: Vec<_> = counted(&other, &to, 4).await.iter().map(|told| told[1].clone()).collect();
    assert_eq!(told, [12, 1, 13, 14]);
}

#[tokio::test(start_paused = true)]
async fn timer_that_fails_waits_for_the_fix_and_holds_up_no_other_timer() {
    let (cluster, node) = one_node().await;
    cluster.deploy("relay", &buggy_relay());
    let room = "relay:a";
    let timers = [pass(room, 13, 0), pass(room, 14, 0), pass(room, 15, 500)];
    node.client("/v1/ws").await.ok("publish", publish(room, &timers)).await;
    counted(&node, room, 2).await;
    cluster.deploy("relay", RELAY);
    let told: Vec<_> = counted(&node, room, 3).await.iter().map(|told| told[1].clone()).collect();
    assert_eq!(told, [14, 15, 13]);
}

#[tokio::test(start_paused = true)]
async fn timer_that_a_jump_of_the_clock_has_made_due_waits_and_is_not_lost() {
    let (cluster, node) = one_node().await;
    cluster.deploy("relay", RELAY);
    let room = "relay:a";
    cluster.set_unconfirmed(cluster.shard_of(room), Some(30_000));
    let timers = [pass(room, 1, 500), pass(room, 2, 31_000)];
    node.client("/v1/ws").await.ok("publish", publish(room, &timers)).await;
    // Scans skip what has been due for over ten minutes, unless they know that it waits.
    tokio::time::advance(Duration::from_secs(11 * 60)).await;
    assert_eq!(counted(&node, room, 1).await.len(), 1);
    cluster.set_unconfirmed(cluster.shard_of(room), None);
    let told: Vec<_> = counted(&node, room, 2).await.iter().map(|told| told[1].clone()).collect();
    assert_eq!(told, [2, 1]);
}

#[tokio::test(start_paused = true)]
async fn what_a_private_app_tells_or_is_told_is_stored_without_its_data() {
    let (cluster, owner, other) = two_nodes().await;
    cluster.deploy("relay", RELAY);
    cluster.deploy("vault", &RELAY.replace("app({", "app({ inputs: 'private',"));
    let remote = (0..100)
        .map(|n| format!("relay:{n}"))
        .find(|room| cluster.shard_of(room) != cluster.shard_of("vault:a"));
    let remote = remote.unwrap();
    cluster.set_owner(cluster.shard_of(&remote), Some(other.id()));
    let at = |room: &str| if cluster.shard_of(room) == cluster.shard_of(&remote) { &other } else { &owner };
    for (from, to, is_readable) in [
        ("vault:a", "vault:a", false),
        ("vault:a", "vault:b", false),
        ("vault:a", remote.as_str(), false),
        ("relay:a", "vault:c", false),
        ("relay:a", "relay:b", true),
    ] {
        at(from).client("/v1/ws").await.ok("publish", publish(from, &[pass(to, 7, 100)])).await;
        counted(at(to), to, 1).await;
        let told = json!({ "type": "got", "n": 7 });
        assert_eq!(history(at(to), to).await.contains(&told), is_readable, "{from} to {to}");
    }
}

#[tokio::test(start_paused = true)]
async fn event_that_its_receiver_keeps_failing_at_is_dropped_after_the_grace() {
    let (cluster, node) = one_node_with(|config| config.removed_app_grace = Duration::from_millis(300)).await;
    cluster.deploy("relay", &buggy_relay());
    let events = [pass("relay:b", 13, 0), pass("relay:b", 14, 0)];
    node.client("/v1/ws").await.ok("publish", publish("relay:a", &events)).await;
    assert_eq!(counted(&node, "relay:b", 1).await, [json!([1, 14, "relay:a", "room"])]);
    node.logged(r#"{"type":"got","n":13}"#).await;
}

#[tokio::test(start_paused = true)]
async fn author_reads_what_was_refused_or_told_to_a_room_that_does_not_exist() {
    let (cluster, node) = one_node().await;
    cluster.deploy("relay", RELAY);
    cluster.create("plain", RoomOptions::default());
    let events = [pass("relay:b", -1, 0), pass("rleay:b", 2, 0), pass("plain", 3, 0)];
    node.client("/v1/ws").await.ok("publish", publish("relay:a", &events)).await;
    for (event, why) in [(r#""n":-1"#, "too few"), (r#""n":2"#, "not_found")] {
        let line = node.logged(event).await;
        assert!(line.text.contains(why) && line.room.as_ref().unwrap().as_str() == "relay:a", "{line:?}");
    }
    assert_eq!(node.rest().get("/v1/rooms/rleay:b").await.code(), "not_found");
    until(&node, "app_tells_total{outcome=\"delivered\"}", 1.0).await;
    assert_eq!(history(&node, "plain").await, [json!({ "type": "got", "n": 3 })]);
}

/// The node sends them 64 at a time, for which the worker has too little time.
#[tokio::test(start_paused = true)]
async fn events_that_are_only_too_slow_together_arrive_and_are_no_fault() {
    let (cluster, node) = one_node().await;
    cluster.deploy("relay", &RELAY.replace("if (n < 0)", "[].reverse.call({ length: 2e5 }); if (n < 0)"));
    let events: Vec<_> = (0..64).map(|n| pass("relay:b", n, 0)).collect();
    node.client("/v1/ws").await.ok("publish", publish("relay:a", &events)).await;
    assert_eq!(counted(&node, "relay:b", 64).await[63], json!([64, 63, "relay:a", "room"]));
    assert_eq!(node.scrape().value("app_events_total{outcome=\"failed\"}"), 0.0);
}

#[tokio::test(start_paused = true)]
async fn receiver_that_takes_long_holds_up_no_timer_of_another_app() {
    let (cluster, node) = one_node_with(|config| config.command_timeout = 10 * PATIENCE).await;
    cluster.deploy("relay", RELAY);
    cluster.deploy("slow", RELAY);
    let mut rooms = (0..100).map(|n| format!("slow:{n}"));
    let to = rooms.find(|to| cluster.shard_of(to) != cluster.shard_of("relay:a")).unwrap();
    let shard = cluster.shard_of(&to);
    cluster.set_log(shard, Log::Stalls);
    let (before, mut client) = (cluster.submissions(shard), node.client("/v1/ws").await);
    client.ok("publish", publish("relay:a", &[pass(&to, 1, 0)])).await;
    cluster.submitted(shard, before + 1).await;
    client.ok("publish", publish("relay:a", &[pass(&to, 2, 0), pass("relay:a", 3, 10)])).await;
    assert_eq!(counted(&node, "relay:a", 1).await, [json!([1, 3, "relay:a", "timer"])]);
    cluster.set_log(shard, Log::Works);
    assert_eq!(counted(&node, &to, 2).await, [1, 2].map(|n| json!([n, n, "relay:a", "room"])));
}

/// Fan-out, and everything else, may share a thread with the deliveries.
#[tokio::test(start_paused = true)]
async fn scan_of_a_backlog_lets_other_tasks_run_between_its_pages() {
    let (cluster, node) = one_node_with(|config| config.rates = RateLimits::NONE).await;
    cluster.deploy(
        "relay",
        &RELAY.replace("{ type: 'got', n }", "{ type: 'got', n, text: 'x'.repeat(50_000) }"),
    );
    let (from, mut others) = ("relay:a", (0..100).map(|n| format!("relay:{n}")));
    let to = others.find(|to| cluster.shard_of(to) != cluster.shard_of(from)).unwrap();
    cluster.set_owner(cluster.shard_of(&to), None);
    let mut client = node.client("/v1/ws").await;
    // Some twenty pages.
    for n in 0..100 {
        client.ok("publish", publish(from, &[pass(&to, n, 0)])).await;
    }
    let (before, mut most) = (cluster.scans(), 0);
    while cluster.scans() < before + 60 {
        let seen = cluster.scans();
        tokio::time::advance(Duration::from_millis(10)).await;
        most = most.max(cluster.scans() - seen);
    }
    assert!(most < 10, "{most} scans ran without a break");
}

#[tokio::test(start_paused = true)]
async fn event_that_is_told_during_a_backups_pause_is_delivered_after_it() {
    let (cluster, node) = one_node().await;
    cluster.deploy("relay", RELAY);
    let pause = node.node.outbox_pause.write().await;
    node.rest().post("/v1/rooms/relay:a/messages", publish("relay:a", &[pass("relay:b", 1, 0)])).await;
    sleep(Duration::from_secs(3)).await;
    assert_eq!(node.rest().get("/v1/rooms/relay:b").await.code(), "not_found");
    drop(pause);
    until(&node, "app_tells_total{outcome=\"delivered\"}", 1.0).await;
}
