//! Erasures with a delay, on real nodes. The claims: **one that was cancelled never removes anything, not even after a restore, and one
//! that was not begins although nodes fail**.

use std::time::Duration;

use chaos_tests::cluster::{Cluster, Setup};
use chaos_tests::probe::Http;
use chaos_tests::scratch::Scratch;
use futures::future::join_all;
use reqwest::Method;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use crate::erasure::{ONE_NODE, SECRET, connect, history, publish, run};

/// Only ends a wait for something that does not happen.
const LIMIT: Duration = Duration::from_secs(120);
const PAUSE: Duration = Duration::from_millis(200);

fn admin(cluster: &Cluster, node: usize) -> Http {
    let http = Http::new(format!("http://{}", cluster.addresses(node).admin)).unwrap();
    http.with("roomkeeper-admin", "test").with("content-type", "application/json")
}

/// Waits until the list at this path is as `is_so` wants it.
async fn wait_for(admin: &Http, path: &str, is_so: impl Fn(&[Value]) -> bool) -> Vec<Value> {
    let listed = async {
        loop {
            let list = admin.get(path).await.unwrap().body.as_array().unwrap().clone();
            if is_so(&list) {
                return list;
            }
            sleep(PAUSE).await;
        }
    };
    timeout(LIMIT, listed).await.unwrap()
}

async fn wait_until_erased(admin: &Http, user: &str) {
    let is_done = |erasure: &Value| erasure["user"] == user && !erasure["finished"].is_null();
    wait_for(admin, "/v1/erasures", |all| all.iter().any(is_done)).await;
}

/// Whether each user's message in the room of their name is redacted.
async fn redacted<const N: usize>(cluster: &Cluster, users: [&str; N]) -> [bool; N] {
    let mut reader = connect(cluster, "reader").await;
    let mut redacted = [false; N];
    for (user, is_redacted) in users.into_iter().zip(&mut redacted) {
        *is_redacted = history(&mut reader, user).await[0]["redacted"] == true;
    }
    redacted
}

async fn start(nodes: usize, users: &[&str]) -> Cluster {
    let cluster = Cluster::start_with_settings(Setup::plain(nodes), &ONE_NODE).await.unwrap();
    for user in users {
        publish(&mut connect(&cluster, user).await, user, json!(SECRET)).await;
    }
    cluster
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn delay_outlasts_a_restart_and_a_failover_and_a_cancelled_erasure_leaves_no_trace() {
    let mut cluster = start(3, &["ann", "eve"]).await;
    run(&cluster, &["user", "erase", "ann", "eve", "--yes", "--delay", "1h"]).await;
    cluster.kill9_at_once(&[0, 1, 2]).await.unwrap();
    cluster.start_all().await.unwrap();
    wait_for(&admin(&cluster, 0), "/v1/scheduled-erasures", |all| all.len() == 2).await;
    run(&cluster, &["user", "cancel-erasure", "ann"]).await;

    // The node that would begin the erasure dies.
    let owner = cluster.map(0).await.unwrap().shards[0].owner;
    let mut killed = 0;
    while Some(cluster.node_id(killed).await.unwrap()) != owner {
        killed += 1;
    }
    run(&cluster, &["user", "erase", "eve", "--yes", "--delay", "2s"]).await;
    cluster.kill9(killed).await.unwrap();
    wait_until_erased(&admin(&cluster, (killed + 1) % 3), "eve").await;
    cluster.start_node(killed).await.unwrap();

    assert_eq!(redacted(&cluster, ["ann", "eve"]).await, [false, true]);
    let revoked = run(&cluster, &["token", "revocations", "--json"]).await;
    assert!(revoked.contains("eve") && !revoked.contains("\"ann\""), "{revoked}");
    let (code, said) = cluster.roomkeeper(&["user", "cancel-erasure", "eve"]).await.unwrap();
    assert!(code == 1 && said.starts_with("refused"), "{said}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cancellation_that_races_with_the_start_either_succeeds_or_is_refused() {
    let cluster = start(3, &[]).await;
    let race = async |number: usize| {
        let user = format!("u{number}");
        let path = format!("/v1/scheduled-erasures/~u{number}");
        let request = json!({ "delay_ms": 1, "revoke_for_ms": 60_000 });
        // It is refused too if it has begun before the node answers.
        let status = admin(&cluster, number % 3).post(&path, &request).await.unwrap().status;
        assert!(matches!(status, 200 | 409), "{status}");
        sleep(Duration::from_millis(40) * number as u32).await;
        let answer = admin(&cluster, (number + 1) % 3).send(Method::DELETE, &path, "").await.unwrap();
        assert!(matches!(answer.status, 200 | 409), "{answer:?}");
        (answer.status == 409).then_some(user)
    };
    let mut refused: Vec<String> = join_all((0..40).map(race)).await.into_iter().flatten().collect();

    let node = admin(&cluster, 0);
    // Every erasure that was due has begun before this later one ends.
    run(&cluster, &["user", "erase", "last", "--yes", "--delay", "1s"]).await;
    wait_until_erased(&node, "last").await;
    refused.push("last".to_owned());
    let erasures = wait_for(&node, "/v1/erasures", |_| true).await;
    let mut begun: Vec<&str> = erasures.iter().map(|erasure| erasure["user"].as_str().unwrap()).collect();
    begun.sort_unstable();
    refused.sort_unstable();
    assert_eq!(begun, refused);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restore_suspends_a_scheduled_erasure_until_an_operator_decides() {
    let cluster = start(1, &["ann", "eve"]).await;
    let scratch = Scratch::new().unwrap();
    let place = scratch.path().join("place").display().to_string();
    run(&cluster, &["user", "erase", "ann", "eve", "--yes", "--delay", "1h"]).await;
    run(&cluster, &["backup", "create", &place]).await;
    run(&cluster, &["user", "cancel-erasure", "ann"]).await;
    // A restored room would apply an erasure that has begun.
    run(&cluster, &["backup", "restore", &place, "--room", "eve", "--as", "copy"]).await;
    assert_eq!(redacted(&cluster, ["copy"]).await, [false]);
    drop(cluster);

    let restored = Cluster::start_restored(Setup::plain(1), &place, &ONE_NODE).await.unwrap();
    let node = admin(&restored, 0);
    let scheduled = wait_for(&node, "/v1/scheduled-erasures", |all| all.len() == 2).await;
    assert!(scheduled.iter().all(|erasure| erasure["state"] == "suspended"), "{scheduled:?}");
    let reported = async {
        while !restored.roomkeeper(&["doctor"]).await.unwrap().1.contains("suspended 2 erasures") {
            sleep(PAUSE).await;
        }
    };
    timeout(LIMIT, reported).await.unwrap();

    run(&restored, &["user", "cancel-erasure", "ann"]).await;
    run(&restored, &["user", "erase", "eve", "--yes", "--delay", "1s"]).await;
    wait_until_erased(&node, "eve").await;
    assert_eq!(redacted(&restored, ["ann", "eve"]).await, [false, true]);
    assert!(run(&restored, &["user", "erased", "--scheduled"]).await.contains("No erasure is scheduled"));

    let mut reader = connect(&restored, "reader").await;
    let recorded = async {
        while !Value::from(history(&mut reader, "~cluster:audit").await)
            .to_string()
            .contains("the delay has ended")
        {
            sleep(PAUSE).await;
        }
    };
    timeout(LIMIT, recorded).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn older_backup_gets_the_scheduled_erasures_of_the_newest_one_as_suspended() {
    let cluster = start(1, &[]).await;
    let scratch = Scratch::new().unwrap();
    let place = scratch.path().join("place").display().to_string();
    let created = run(&cluster, &["backup", "create", &place]).await;
    run(&cluster, &["user", "erase", "ann", "eve", "--yes", "--delay", "1h"]).await;
    run(&cluster, &["backup", "create", &place]).await;
    run(&cluster, &["user", "cancel-erasure", "ann"]).await;
    run(&cluster, &["backup", "create", &place]).await;
    drop(cluster);

    let flags = ["--restore", &place, "--backup", created.split(' ').nth(2).unwrap()];
    let restored = Cluster::start_restored_with(Setup::plain(1), &flags, &ONE_NODE).await.unwrap();
    let scheduled = wait_for(&admin(&restored, 0), "/v1/scheduled-erasures", |all| !all.is_empty()).await;
    let states: Vec<_> = scheduled.iter().map(|erasure| json!([erasure["user"], erasure["state"]])).collect();
    assert_eq!(states, [json!(["eve", "suspended"])]);
}
