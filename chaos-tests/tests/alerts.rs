//! Alerts against outages that really happen. The claims: what `deploy/prometheus` calls a shard without an owner, or
//! with too few voters, is true when nodes are killed, by the metrics that are left to be scraped; `status` says the
//! same; there is a way out; and a planned restart raises no alarm.

#![allow(clippy::unwrap_used, reason = "allowed in tests; clippy knows only functions with #[test] as such")]

use std::process::{Command, Output};
use std::time::{Duration, Instant};

use chaos_tests::cluster::{Cluster, Setup};
use chaos_tests::probe::{Http, text_at};
use roomkeeper_types::MessageId;
use serde_json::{Value, json};

const LIMIT: Duration = Duration::from_secs(60);

/// One metric, or the difference of two, compared with a number; under `max by (…)` the largest of all nodes counts,
/// which comes to the same for "greater than".
struct Rule {
    terms: Vec<String>,
    comparison: String,
    number: f64,
}

impl Rule {
    /// The expression of an alert in the rules that are delivered.
    fn of(alert: &str) -> Self {
        let rules = std::fs::read_to_string("../deploy/prometheus/roomkeeper.rules.yml").unwrap();
        let rule = rules.split_once(&format!("- alert: {alert}\n")).unwrap().1;
        let line = rule.lines().find_map(|line| line.trim().strip_prefix("expr: ")).unwrap();
        let line = line.strip_prefix("max by (cluster) ").unwrap_or(line).replace(['(', ')'], "");
        let words: Vec<&str> = line.split_whitespace().collect();
        let [terms @ .., comparison, number] = words.as_slice() else { panic!("{line}") };
        let terms: Vec<String> = terms.iter().filter(|word| **word != "-").map(ToString::to_string).collect();
        assert!(
            terms.iter().all(|term| term.starts_with("roomkeeper_")),
            "{line} is more than this test reads"
        );
        Self { terms, comparison: (*comparison).to_owned(), number: number.parse().unwrap() }
    }

    /// Whether it is true of what one node shows.
    fn holds(&self, scrape: &str) -> bool {
        let value = |name: &String| -> f64 {
            let line = scrape.lines().find_map(|line| line.strip_prefix(name.as_str())?.strip_prefix(' '));
            line.unwrap_or_else(|| panic!("{name} is not in\n{scrape}")).parse().unwrap()
        };
        let mut terms = self.terms.iter().map(value);
        let first = terms.next().unwrap();
        let found = terms.fold(first, |left, right| left - right);
        match self.comparison.as_str() {
            ">" => found > self.number,
            "==" => (found - self.number).abs() < f64::EPSILON,
            other => panic!("{other} is more than this test reads"),
        }
    }
}

async fn scrape(cluster: &Cluster, k: usize) -> String {
    text_at(&format!("http://{}/metrics", cluster.addresses(k).admin)).await.unwrap()
}

/// Whether the alert's expression is true at any node that runs.
async fn is_true(cluster: &Cluster, alert: &str) -> bool {
    let rule = Rule::of(alert);
    for k in (0..cluster.size()).filter(|k| cluster.runs(*k)) {
        if rule.holds(&scrape(cluster, k).await) {
            return true;
        }
    }
    false
}

async fn until(cluster: &Cluster, alert: &str, expected: bool) {
    let begun = Instant::now();
    while is_true(cluster, alert).await != expected {
        assert!(begun.elapsed() < LIMIT, "{alert} is still {}", !expected);
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// Runs `roomkeeper` against the first node: exit code, and all that it said.
async fn roomkeeper(cluster: &Cluster, args: &[&str]) -> (i32, String) {
    let mut command = Command::new(chaos_tests::binary::roomkeeper().unwrap());
    command.args(args).args(["--url", &cluster.url(0)]);
    let Output { status, stdout, stderr } =
        tokio::task::spawn_blocking(move || command.output()).await.unwrap().unwrap();
    let said = [stdout, stderr].map(|bytes| String::from_utf8(bytes).unwrap()).concat();
    (status.code().unwrap(), said)
}

async fn is_ready(cluster: &Cluster, k: usize) -> bool {
    let ready = Http::new(cluster.url(k)).unwrap().get("/readyz").await.unwrap();
    ready.status == 200
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn outage_is_alerted_by_what_the_node_that_is_left_shows() {
    // Alerts are written for the default timers.
    let mut cluster = Cluster::start_with(Setup::plain(3).with_production_timers()).await.unwrap();
    for alert in ["RoomkeeperShardWithoutOwner", "RoomkeeperNodeNotReady", "RoomkeeperShardsUnderReplicated"]
    {
        until(&cluster, alert, false).await;
    }
    cluster.kill9_at_once(&[1, 2]).await.unwrap();
    until(&cluster, "RoomkeeperShardWithoutOwner", true).await;
    until(&cluster, "RoomkeeperNodeNotReady", true).await;
    until(&cluster, "RoomkeeperNodeSilent", true).await;
    assert!(!is_ready(&cluster, 0).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_given_up_one_by_one_are_alerted_and_the_copy_that_is_left_goes_on() {
    let mut cluster = Cluster::start_with(Setup::plain(3).with_production_timers()).await.unwrap();
    let http = Http::new(cluster.url(0)).unwrap();
    let rooms: Vec<String> = (0..20).map(|n| format!("/v1/rooms/room-{n}/messages?route=proxy")).collect();
    for path in &rooms {
        let body = json!({ "messages": [{ "id": MessageId::generate().to_string(), "data": "kept" }] });
        assert_eq!(http.post(path, &body).await.unwrap().status, 200);
    }
    let id_of = async |cluster: &Cluster, k: usize| cluster.node_id(k).await.unwrap().0.to_string();
    let (second, third) = (id_of(&cluster, 1).await, id_of(&cluster, 2).await);
    cluster.kill9(2).await.unwrap();

    let (code, said) = roomkeeper(&cluster, &["node", "remove", &third, "--force"]).await;
    assert!(code == 1 && said.contains("Start a replacement first"), "{code}: {said}");
    let removal = ["node", "remove", &third, "--force", "--fewer-copies"];
    let (code, said) = roomkeeper(&cluster, &removal).await;
    assert_eq!(code, 0, "{said}");
    until(&cluster, "RoomkeeperShardsUnderReplicated", true).await;
    let (code, said) = roomkeeper(&cluster, &["status"]).await;
    assert!(code == 1 && said.contains("fewer voters than cluster.replicas"), "{code}: {said}");
    wait_until_settled(&cluster).await;

    cluster.kill9(1).await.unwrap();
    until(&cluster, "RoomkeeperShardWithoutOwner", true).await;
    assert!(!is_ready(&cluster, 0).await, "some of its rooms have no owner");
    let (code, said) = roomkeeper(&cluster, &["node", "remove", &second, "--force", "--fewer-copies"]).await;
    assert!(code == 1 && said.contains("recover shards"), "{code}: {said}");

    let (code, said) = roomkeeper(&cluster, &["recover", "shards"]).await;
    assert!(code == 2 && said.contains("--yes") && said.contains("LACKS"), "{code}: {said}");
    let (code, said) = roomkeeper(&cluster, &["recover", "shards", "--yes"]).await;
    assert!(code == 0 && said.contains("served again"), "{code}: {said}");
    until(&cluster, "RoomkeeperShardWithoutOwner", false).await;
    for path in &rooms {
        let kept = http.get(path).await.unwrap();
        assert!(
            kept.status == 200 && kept.body.to_string().contains("kept"),
            "{path}: {} {}",
            kept.status,
            kept.body
        );
    }
    let (code, said) = roomkeeper(&cluster, &["node", "remove", &second, "--force", "--fewer-copies"]).await;
    assert_eq!(code, 0, "{said}");
}

/// Waits until each shard has only the two copies that are left.
async fn wait_until_settled(cluster: &Cluster) {
    let begun = Instant::now();
    loop {
        let map = cluster.map(0).await.unwrap();
        let moving = map.shards.iter().filter(|shard| shard.moving_to.is_some() || shard.replicas.len() != 2);
        match moving.count() {
            0 => return,
            moving => assert!(begun.elapsed() < LIMIT, "{moving} shards still move"),
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// How many suspicions the running nodes have counted.
async fn suspicions(cluster: &Cluster) -> f64 {
    let mut count = 0.0;
    for k in (0..cluster.size()).filter(|k| cluster.runs(*k)) {
        let text = scrape(cluster, k).await;
        let sample = "roomkeeper_events_total{kind=\"suspicion\"} ";
        count += text.lines().find_map(|line| line.strip_prefix(sample)).unwrap().parse::<f64>().unwrap();
    }
    count
}

/// All nodes advertise the same admin address, as they do on machines of their own with the default, loopback.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn planned_restart_raises_no_suspicion_and_events_are_told_by_who_saw_them() {
    let nobody = [("ROOMKEEPER_ADVERTISE_ADMIN", "127.0.0.1:9")];
    let mut cluster = Cluster::start_with_settings(Setup::plain(3), &nobody).await.unwrap();
    let before = suspicions(&cluster).await;
    cluster.stop(2).await.unwrap();
    cluster.start_node(2).await.unwrap();
    // The others are certain of it a second after it is back.
    let begun = Instant::now();
    let events = loop {
        let admin = cluster.addresses(0).admin.to_string();
        let args = ["events", "--json", "--last", "10000", "--admin", &admin];
        let (code, said) = roomkeeper(&cluster, &args).await;
        // 1: the others have no connection yet to the one that is back.
        if code == 0 {
            let events: Vec<Value> = said.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
            let back = events.iter().filter(|event| event["reason"].as_str().unwrap().ends_with("is back"));
            // Its own begin when it is given its shards back.
            if back.count() == 2 && events.iter().any(|event| event["node"] == 3) {
                break events;
            }
        }
        assert!(begun.elapsed() < LIMIT, "{said}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    };
    assert_eq!(suspicions(&cluster).await, before);
    let restarted = cluster.node_id(2).await.unwrap().0;
    for node in 1..=3 {
        let own = events.iter().filter(|event| event["node"] == node);
        let numbers: Vec<u64> = own.map(|event| event["number"].as_u64().unwrap()).collect();
        let expected: Vec<u64> = (1..=numbers.len() as u64).collect();
        // Events are kept in memory, and one that has just started may have seen nothing yet.
        assert!(!numbers.is_empty() || node == restarted, "n{node} tells nothing");
        assert_eq!(numbers, expected, "n{node} tells each of its own events once");
        let owners = events.iter().filter(|event| event["node"] == node && event["kind"] == "election");
        assert!(owners.clone().all(|event| event["to"] == node), "elections are told by who won them");
    }
}
