//! A command is charged for the work that it causes, and its work and memory are bounded. `table.rs` has the inputs.

mod table;
mod writer;

use std::time::Duration;

use roomkeeper_host::config::{GatewayConfig, RateLimits};
use roomkeeper_protocol::CommandKind;
use serde_json::json;

use crate::common::{Centrifuge, Log, Served, config, one_node_with, two_nodes, uuid};
use table::{Case, cases};
use writer::Writer;

/// What a command may read without a charge, besides a part of the bytes that it sends and receives.
const FREE_ROWS: usize = 64;
const FREE_BYTES: usize = 256 << 10;
/// The message rates pay for this much.
const FREE_BYTES_PER_MESSAGE: usize = 16 << 10;

fn limit_work(node: &Served, work_per_user: u32) {
    node.rooms
        .reconfigure(GatewayConfig { rates: RateLimits { work_per_user, ..RateLimits::NONE }, ..config() });
}

/// The units that Eve owes, at one unit a second.
async fn debt(node: &Served) -> usize {
    let answer = node.rest().with("roomkeeper-user", "eve").get("/v1/rooms/none/messages").await;
    answer.body["error"]["retry_after_ms"].as_u64().map_or(0, |ms| ms as usize / 1_000 + 2)
}

/// Runs a case on a new node, and describes what is wrong with its cost.
async fn faults(case: Case) -> Vec<String> {
    let (cluster, node) = one_node_with(|config| config.rates = RateLimits::NONE).await;
    let mut eve = Writer::new(&node, "eve").await;
    let fields = (case.prepare)(&mut eve).await;
    eve.pushes().await;
    limit_work(&node, 1);
    cluster.take_counts();

    let sent = fields.to_string().len();
    let messages = fields["messages"].as_array().map_or(0, Vec::len);
    let free_bytes = FREE_BYTES + messages * FREE_BYTES_PER_MESSAGE;
    let reply = eve.client.call(case.command, fields).await;
    let code = reply.as_ref().err().map(|error| error["code"].as_str().unwrap());
    assert_eq!(code, case.refusal, "{}: {:?}", case.name, reply.as_ref().err());
    let frames = eve.pushes().await.into_iter().chain(reply.ok());
    let frames: Vec<usize> = frames.map(|frame| frame.to_string().len()).collect();
    let counts = cluster.take_counts();
    let held = counts.held_max.max(frames.iter().copied().max().unwrap_or_default());
    let traffic = sent + frames.iter().sum::<usize>();
    let units = debt(&node).await;
    println!("{}: {counts:?}, {held} bytes held, {traffic} bytes of traffic, {units} units", case.name);

    let rules = [
        (counts.rows <= case.rows_max, "reads too many rows"),
        (held <= case.held_kib_max << 10, "holds too many bytes"),
        (counts.rows <= FREE_ROWS + traffic / 16 + units * 17, "is not charged for its rows"),
        (counts.bytes <= free_bytes + traffic * 4 + units * 5_000, "is not charged for its bytes"),
    ];
    rules.iter().filter(|(holds, _)| !holds).map(|(_, fault)| format!("{} {fault}", case.name)).collect()
}

#[tokio::test(start_paused = true)]
async fn most_expensive_input_of_every_command_is_bounded_and_charged() {
    let mut found = Vec::new();
    for kind in CommandKind::ALL {
        let cases = cases(*kind);
        assert!(cases.iter().any(|case| case.command == kind.name()), "{kind:?} has no case");
        for case in cases {
            found.extend(faults(case).await);
        }
    }
    assert_eq!(found, Vec::<String>::new());
}

#[tokio::test(start_paused = true)]
async fn user_in_debt_is_refused_at_every_node_and_others_are_served() {
    let (_cluster, owner, other) = two_nodes().await;
    let mut eve = Writer::new(&other, "eve").await;
    let stream = eve.stream(1_000, 1).await;
    limit_work(&owner, 100);
    eve.client.ok("redact", json!({ "room": "a", "messages": [{ "id": uuid(), "ref": stream }] })).await;

    let publish = || json!({ "room": "a", "messages": [{ "id": uuid(), "data": 1 }] });
    let commands = || {
        [
            ("publish", publish()),
            ("history", json!({ "room": "a", "from": "beginning" })),
            ("page", json!({ "room": "a" })),
            ("watch", json!({ "room": "a", "view": "~cluster:summary" })),
            ("rooms", json!({})),
            ("unread", json!({})),
        ]
    };
    for node in [&owner, &other] {
        let mut eve = Writer::new(node, "eve").await;
        for (command, fields) in commands() {
            let refused = eve.client.call(command, fields.clone()).await.unwrap_err();
            assert_eq!(refused["code"], "rate_limited", "{command}: {refused}");
            assert!(refused["retry_after_ms"].as_u64().unwrap() > 10_000, "{command}: {refused}");
            // Another user each time, because these reads cause debts too at such a low rate.
            Writer::new(node, &uuid()).await.client.ok(command, fields).await;
        }
        let answer = node
            .rest()
            .with("roomkeeper-user", "eve")
            .post("/v1/rooms/a/messages?route=proxy", publish())
            .await;
        assert_eq!(answer.code(), "rate_limited");
        eve.client.ok("join", json!({ "room": "a" })).await;
    }
    assert!(owner.scrape().value("limited_total{limit=\"user_work\"}") >= 12.0);
    limit_work(&owner, 0);
    eve.client.ok("publish", publish()).await;
}

#[tokio::test(start_paused = true)]
async fn watcher_pays_for_the_scan_after_a_redaction_also_if_its_cursor_moves() {
    let (cluster, node) = one_node_with(|config| config.rates = RateLimits::NONE).await;
    let mut bob = Writer::new(&node, "bob").await;
    let ids = bob.fill(5_000, 1, json!({})).await;
    let mut eve = Writer::new(&node, "eve").await;
    eve.client.ok("watch", json!({ "room": "a", "view": "~cluster:summary" })).await;
    limit_work(&node, 1);
    // One report covers both commands.
    cluster.set_log(cluster.shard_of("a"), Log::Stalls);
    eve.client.send("commit", json!({ "room": "a", "consumer": "read", "offset": 1 })).await;
    bob.client.send("redact", json!({ "room": "a", "messages": [{ "id": uuid(), "ref": ids[9] }] })).await;
    tokio::time::sleep(Duration::from_millis(100)).await;
    cluster.set_log(cluster.shard_of("a"), Log::Works);
    assert_eq!(eve.client.push().await.unwrap()["view"]["value"]["unread"], 4_998);
    let units = debt(&node).await;
    assert!(units > 100, "{units} units");
}

#[tokio::test(start_paused = true)]
async fn heavy_visitor_is_refused_and_other_visitors_are_served() {
    for is_relayed in [false, true] {
        let (_cluster, owner, other) = two_nodes().await;
        let node = if is_relayed { &other } else { &owner };
        let mut eve = Writer::new(&owner, "eve").await;
        eve.stream(200, 1).await;
        let page = || json!({ "method": "page", "data": { "room": "a" } });
        let mut heavy = Centrifuge::connect(node, "").await;
        // The first page exceeds the connection's share, and the second one causes a long debt.
        for rate in [1_000, 10] {
            limit_work(&owner, rate);
            heavy.ok("rpc", page()).await;
        }
        assert_eq!(heavy.code("rpc", page()).await, 111);

        // A new connection is served, but its debt holds for the next one: reconnecting avoids no limit.
        Centrifuge::connect(node, "").await.ok("rpc", page()).await;
        assert_eq!(Centrifuge::connect(node, "").await.code("rpc", page()).await, 111);
    }
}

#[tokio::test(start_paused = true)]
async fn reader_that_asks_for_one_page_at_a_time_is_slowed_down_but_not_refused() {
    let (_cluster, node) = one_node_with(|config| config.rates.work_per_user = 1_000).await;
    let mut eve = Writer::new(&node, "eve").await;
    eve.stream(200, 1).await;
    let began = tokio::time::Instant::now();
    for _ in 0..20 {
        eve.client.ok("page", json!({ "room": "a" })).await;
    }
    assert!(began.elapsed() > Duration::from_secs(2));
}

#[tokio::test(start_paused = true)]
async fn many_connections_of_one_user_start_only_sixteen_expensive_commands_together() {
    let (cluster, node) = one_node_with(|config| config.rates = RateLimits::NONE).await;
    let mut eve = Writer::new(&node, "eve").await;
    let mut redactions = Vec::new();
    for _ in 0..16 + 7 {
        let stream = eve.stream(100, 1).await;
        redactions.push(json!({ "room": "a", "messages": [{ "id": uuid(), "ref": stream }] }));
    }
    limit_work(&node, 100);
    // The first commands are still under way when the others arrive.
    cluster.set_log(cluster.shard_of("a"), Log::Stalls);
    let mut connections = Vec::new();
    for _ in 0..redactions.len() {
        connections.push(Writer::new(&node, "eve").await.client);
    }
    for (connection, redaction) in connections.iter_mut().zip(redactions) {
        connection.send("redact", redaction).await;
    }
    tokio::time::sleep(Duration::from_millis(100)).await;
    cluster.set_log(cluster.shard_of("a"), Log::Works);
    let mut refused = 0;
    for connection in &mut connections {
        refused += usize::from(connection.reply().await["error"]["code"] == "rate_limited");
    }
    assert_eq!(refused, 7);
}
