//! Backups that earlier code wrote (`tests/backups`). The claim: **a restore has their messages, cursors, apps with their rows and
//! timers, revocations and proofs**, and so has a backup of the restored cluster.

use chaos_tests::cluster::{Cluster, Setup};
use chaos_tests::probe::{Socket, http, socket_url};
use chaos_tests::scratch::Scratch;
use serde_json::{Value, json};

async fn run(cluster: &Cluster, args: &[&str]) -> String {
    let (code, said) = cluster.roomkeeper(args).await.unwrap();
    assert_eq!(code, 0, "{args:?}: {said}");
    said
}

/// Once a stored backup is over 30 days old, its node doubts the clock and delays overdue timers. Ends that as the manual says.
async fn skip_pause(cluster: &mut Cluster) {
    let (_, status) = cluster.roomkeeper(&["status"]).await.unwrap();
    if status.contains("no other node confirms the time") {
        cluster.stop(0).await.unwrap();
        std::fs::remove_file(cluster.data_dir(0).join("last-run")).unwrap();
        cluster.start_node(0).await.unwrap();
    }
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
    let mut cluster = Cluster::start_restored(Setup::plain(1), "tests/backups/1", &key).await.unwrap();
    skip_pause(&mut cluster).await;
    check_contents(&cluster, &scratch).await;

    let place = scratch.path().join("again");
    let place = place.to_str().unwrap();
    let status = run(&cluster, &["status"]).await;
    assert!(status.contains("Backup:  none is known") && status.contains("healthy: 1 of 1"), "{status}");
    run(&cluster, &["backup", "create", place, "--key-file", key[0].1]).await;
    let status = run(&cluster, &["status"]).await;
    assert!(status.contains("the newest verified one is") && !status.contains("backup create"), "{status}");
    drop(cluster);
    check_contents(&Cluster::start_restored(Setup::plain(1), place, &key).await.unwrap(), &scratch).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn operator_cannot_take_the_steps_that_the_audit_log_must_record() {
    // The version, node 1, cut 7 and the step, as crates/backup/src/protocol.rs encodes them.
    const PAUSE: &[u8] = &[1, 1, 7, 0, 0];
    const VIEW_META: &[u8] = &[1, 1, 7, 3];
    let cluster = Cluster::start(1).await.unwrap();
    let url = format!("http://{}/v1/backup/step", cluster.addresses(0).admin);
    for step in [PAUSE, VIEW_META] {
        let request = http().build().unwrap().post(&url).header("roomkeeper-admin", "test").body(step);
        assert!(request.send().await.unwrap().text().await.unwrap().contains("only nodes may"));
    }
}
