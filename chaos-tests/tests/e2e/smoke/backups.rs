//! Backups that earlier code wrote (`tests/backups`). The claim: **a restore has their messages, cursors, apps with their rows and
//! timers, revocations and proofs**, and so has a backup of the restored cluster.

use std::time::Duration;

use chaos_tests::cluster::{Cluster, Setup};
use chaos_tests::probe::{Socket, http, socket_url};
use chaos_tests::scratch::Scratch;
use roomkeeper_types::MessageId;
use serde_json::{Value, json};
use tokio::time::sleep;

async fn run(cluster: &Cluster, args: &[&str]) -> String {
    let (code, said) = cluster.roomkeeper(args).await.unwrap();
    assert_eq!(code, 0, "{args:?}: {said}");
    said
}

async fn check_contents(cluster: &Cluster, scratch: &Scratch) {
    let mut socket = Socket::open(&socket_url(&cluster.url(0), "/v1/ws"), &[]).await.unwrap();
    socket.ok("hello", json!({"user": "ann"})).await.unwrap();
    socket.ok("join", json!({"room": "chat", "from": "committed", "consumer": "billing"})).await.unwrap();
    let unread = socket.messages("chat", 2).await.unwrap();
    assert_eq!(unread.iter().map(|item| &item["data"]).collect::<Vec<_>>(), ["two", "three"]);

    // The payment was a timer in the backup.
    socket.ok("join", json!({"room": "purse:b", "from": "beginning"})).await.unwrap();
    assert_eq!(socket.messages("purse:b", 2).await.unwrap()[1]["data"]["amount"], 7);
    for (room, left) in [("purse:a", 99_993), ("purse:b", 100_007)] {
        assert_eq!(socket.ok("watch", json!({"room": room, "view": "left"})).await.unwrap()["value"], left);
    }
    assert!(run(cluster, &["token", "revocations"]).await.contains("eve"));

    // One tree has the messages from before and after the restore.
    run(cluster, &["room", "publish", "ledger", "restored"]).await;
    let export = scratch.path().join("export");
    let export = export.to_str().unwrap();
    run(cluster, &["audit", "export", "ledger", "--out", export]).await;
    let said =
        run(cluster, &["audit", "verify", export, "--key", &run(cluster, &["audit", "key"]).await]).await;
    assert!(said.contains("all that it ever had"), "{said}");
    let text = std::fs::read_to_string(export).unwrap();
    let first: Value = serde_json::from_str(text.lines().nth(1).unwrap()).unwrap();
    assert_eq!(first["data"], "signed");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backup_of_version_1_is_restored_and_backed_up_again() {
    let (key, scratch) = ([("ROOMKEEPER_BACKUP_KEY_FILE", "tests/backups/1.key")], Scratch::new().unwrap());
    let cluster = Cluster::start_restored(Setup::plain(1), "tests/backups/1", &key).await.unwrap();
    check_contents(&cluster, &scratch).await;

    let place = scratch.path().join("again");
    let place = place.to_str().unwrap();
    run(&cluster, &["backup", "create", place]).await;
    drop(cluster);
    check_contents(&Cluster::start_restored(Setup::plain(1), place, &[]).await.unwrap(), &scratch).await;
}

/// A load rarely hits the moment between two shards' views, so this test takes a backup's steps itself.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn event_that_is_told_during_a_backups_pause_is_delivered_after_it() {
    // The version, node 1, cut 7 and the step, as crates/backup/src/protocol.rs encodes them.
    const PAUSE: &[u8] = &[1, 1, 7, 0, 0];
    const RESUME: &[u8] = &[1, 1, 7, 2];
    const VIEW_META: &[u8] = &[1, 1, 7, 3];
    const DONE: &[u8] = &[1, 0, 0];
    let cluster = Cluster::start(1).await.unwrap();
    run(&cluster, &["app", "deploy", "src/workload/purse.ts"]).await;
    let (http, url) =
        (http().build().unwrap(), format!("http://{}/v1/backup/step", cluster.addresses(0).admin));
    let is_done = async |step: &'static [u8]| {
        let answer = http.post(&url).header("roomkeeper-admin", "test").body(step).send().await.unwrap();
        answer.error_for_status().unwrap().bytes().await.unwrap() == DONE
    };
    let view = http.post(&url).header("roomkeeper-admin", "test").body(VIEW_META).send().await.unwrap();
    assert!(view.text().await.unwrap().contains("only nodes may"));
    let mut socket = Socket::open(&socket_url(&cluster.url(0), "/v1/ws"), &[]).await.unwrap();
    socket.ok("hello", json!({"user": "ann"})).await.unwrap();
    // On a slow machine the pause may expire, which proves nothing.
    for attempt in 0..20 {
        let to = format!("purse:{attempt}");
        socket.ok("join", json!({"room": to, "from": "beginning"})).await.unwrap();
        assert!(is_done(PAUSE).await);
        let payment = json!({"id": MessageId::generate(), "data": {"type": "pay", "to": to, "amount": 1}});
        socket.ok("publish", json!({"room": "purse:payer", "messages": [payment]})).await.unwrap();
        // Time for a delivery that must not happen.
        sleep(Duration::from_millis(500)).await;
        let during = socket.ok("history", json!({"room": to, "from": "beginning"})).await.unwrap();
        let has_lasted = is_done(RESUME).await;
        socket.messages(&to, 2).await.unwrap();
        if has_lasted {
            return assert_eq!(during["items"], json!([]));
        }
    }
    panic!("no pause lasted");
}
