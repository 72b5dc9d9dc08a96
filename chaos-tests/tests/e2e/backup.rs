//! Backups of a cluster under load. The claims: **a restore onto one node or five has every message that was acked before the backup,
//! with equal hashes; consumers go on; purses that were paying each other hold their sum; and a client that is ahead is told so.**

use std::time::Duration;

use chaos_tests::check::PURSE;
use chaos_tests::cluster::{Cluster, Setup};
use chaos_tests::probe::{Socket, socket_url, text_at};
use chaos_tests::scratch::Scratch;
use futures::future::join_all;
use parking_lot::Mutex;
use roomkeeper_client::Draft;
use roomkeeper_client::protocol::{Data, From};
use roomkeeper_client::{Client, SubscribeOptions, message};
use roomkeeper_types::{MessageId, Offset, RoomName};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

const PURSES: usize = 8;
const LIMIT: Duration = Duration::from_secs(120);
const POLL: Duration = Duration::from_millis(50);

async fn run(cluster: &Cluster, args: &[&str]) -> String {
    let (code, said) = cluster.roomkeeper(args).await.unwrap();
    assert_eq!(code, 0, "{args:?}: {said}");
    said
}

fn name(text: &str) -> RoomName {
    text.parse().unwrap()
}

fn event(value: &Value) -> Draft {
    message(Data::json(value.to_string()).unwrap())
}

async fn until(what: &str, is_so: impl AsyncFn() -> bool) {
    let waiting = async {
        while !is_so().await {
            sleep(POLL).await;
        }
    };
    timeout(LIMIT, waiting).await.unwrap_or_else(|_| panic!("waited in vain for {what}"));
}

/// Pays the other purses in turn. Every fourth payment is a timer.
async fn pay(client: &Client, purse: usize) {
    for turn in 0..usize::MAX {
        let to = format!("purse:{}", (purse + 1 + turn % (PURSES - 1)) % PURSES);
        let after = if turn % 4 == 0 { 300 } else { 0 };
        let payment = event(&json!({"type": "pay", "to": to, "amount": 1 + turn % 7, "after": after}));
        client.publish(&name(&format!("purse:{purse}")), vec![payment]).await.unwrap();
    }
}

async fn sum_of_purses(cluster: &Cluster) -> i64 {
    let mut socket = Socket::open(&socket_url(&cluster.url(0), "/v1/ws"), &[]).await.unwrap();
    socket.ok("hello", json!({"user": "auditor"})).await.unwrap();
    let mut sum = 0;
    for purse in 0..PURSES {
        let view =
            socket.ok("watch", json!({"room": format!("purse:{purse}"), "view": "left"})).await.unwrap();
        sum += view["value"].as_i64().unwrap();
    }
    sum
}

/// The payments that the purses have made, and those that they have received.
async fn payments(client: &Client) -> (usize, usize) {
    let (mut all, mut received) = (0, 0);
    for purse in 0..PURSES {
        let items = history(client, &format!("purse:{purse}")).await;
        all += items.len();
        received += items.iter().filter(|item| item.data.bytes().starts_with(br#"{"type":"paid""#)).count();
    }
    // A payment that is received is two messages: the event, and what the app sent.
    (all - 2 * received, received)
}

async fn history(client: &Client, room: &str) -> Vec<roomkeeper_client::LogItem> {
    let (room, mut items) = (client.room(name(room)), Vec::new());
    loop {
        let page = room.history(From::Offset(Offset(items.len() as u64 + 1)), 1_000).await.unwrap();
        if page.items.is_empty() {
            return items;
        }
        items.extend(page.items);
    }
}

async fn hashes(cluster: &Cluster, room: &str) -> Vec<String> {
    let mut hashes = Vec::new();
    for url in cluster.urls() {
        hashes.extend(cluster.client().local_copy(&url, &name(room)).await.unwrap().map(|copy| copy.hash));
    }
    hashes
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backup_under_load_is_restored_onto_one_node_and_onto_five() {
    let (cluster, scratch) = (Cluster::start(3).await.unwrap(), Scratch::new().unwrap());
    let (client, place) = (cluster.client(), scratch.path().join("backups"));
    let place = place.to_str().unwrap();
    run(&cluster, &["app", "deploy", "src/workload/purse.ts"]).await;
    run(&cluster, &["room", "create", "still", "--placement", "least-loaded"]).await;
    client.publish(&name("still"), (0..100).map(|n| event(&json!(n))).collect()).await.unwrap();
    client.room(name("still")).commit("billing".parse().unwrap(), Offset(60)).await.unwrap();
    let held = event(&json!("held"));
    client.room(name("waiting")).hold(vec![held.clone()], Duration::from_secs(600)).await.unwrap();

    let acked = Mutex::new(Vec::<MessageId>::new());
    let chat = async {
        loop {
            let said = event(&json!("hello"));
            client.publish(&name("chat"), vec![said.clone()]).await.unwrap();
            acked.lock().push(said.id);
        }
    };
    let backing_up = async {
        let mut before = Vec::new();
        for _ in 0..2 {
            until("load", async || acked.lock().len() >= before.len() + 30).await;
            before.clone_from(&acked.lock());
            run(&cluster, &["backup", "create", place]).await;
        }
        let behind = acked.lock().len();
        until("messages after the backup", async || acked.lock().len() >= behind + 5).await;
        before
    };
    let before = tokio::select! {
        before = backing_up => before,
        () = chat => unreachable!(),
        _ = join_all((0..PURSES).map(|purse| pay(client, purse))) => unreachable!(),
    };
    let (ahead, hash) =
        (client.room_info(&name("chat")).await.unwrap(), hashes(&cluster, "still").await.remove(0));
    run(&cluster, &["backup", "prune", place, "--keep", "1"]).await;
    run(&cluster, &["backup", "verify", place]).await;
    drop(cluster);

    let mut lives = vec![ahead.life.unwrap()];
    for (size, copies) in [(1, 1), (5, 3)] {
        let mut cluster = Cluster::start_restored(Setup::plain(size), place, &[]).await.unwrap();
        let client = &cluster.client().clone();
        let chat: Vec<_> = history(client, "chat").await.iter().map(|item| item.id).collect();
        assert!(chat.starts_with(&before) && (chat.len() as u64) < ahead.next.get() - 1);
        until("all copies", async || hashes(&cluster, "still").await == vec![hash.clone(); copies]).await;
        let consumer = SubscribeOptions::consumer("billing".parse().unwrap());
        assert_eq!(client.room(name("still")).subscribe(consumer).await.unwrap().joined().from, Offset(61));
        assert_eq!(client.room(name("waiting")).confirm(vec![held.id]).await.unwrap().offsets, [Offset(1)]);
        until(
            "each payment to arrive once",
            async || matches!(payments(client).await, (made, received) if made == received),
        )
        .await;
        assert_eq!(sum_of_purses(&cluster).await, PURSES as i64 * PURSE);

        // The new log grows past the client's position.
        while client.publish(&name("chat"), vec![event(&json!("new"))]).await.unwrap().offsets[0] < ahead.next
        {
        }
        let mut socket = Socket::open(&socket_url(&cluster.url(0), "/v1/ws"), &[]).await.unwrap();
        socket.ok("hello", json!({"user": "ann"})).await.unwrap();
        for life in &lives {
            let join = json!({"room": "chat", "life": life, "from": {"offset": ahead.next}});
            assert_eq!(socket.call("join", join).await.unwrap().unwrap_err()["code"], "recreated");
        }
        let info = client.room_info(&name("chat")).await.unwrap();
        assert!(info.epoch > ahead.epoch);
        lives.extend(info.life);

        // The first node restarts with the same flags, and keeps what it has acked.
        cluster.kill9(0).await.unwrap();
        cluster.start_node(0).await.unwrap();
        assert_eq!(client.room_info(&name("chat")).await.unwrap().next, info.next);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_that_share_a_schedule_keep_the_newest_backups_and_go_on_when_one_stops() {
    let scratch = Scratch::new().unwrap();
    let place = scratch.path().to_str().unwrap();
    let settings = [
        ("ROOMKEEPER_BACKUP_PLACE", place),
        ("ROOMKEEPER_BACKUP_EVERY", "2s"),
        ("ROOMKEEPER_BACKUP_KEEP", "2"),
    ];
    let mut cluster = Cluster::start_with_settings(Setup::plain(3), &settings).await.unwrap();
    let ids = || -> Vec<_> {
        std::fs::read_dir(scratch.path().join("backups"))
            .unwrap()
            .map(|entry| entry.unwrap().file_name())
            .collect()
    };
    until("the folder of backups", async || scratch.path().join("backups").exists()).await;
    until("two backups", async || ids().len() >= 2).await;
    cluster.stop(0).await.unwrap();
    let first = ids();
    until(
        "two newer backups",
        async || matches!(&ids()[..], now @ [_, _] if now.iter().all(|id| !first.contains(id))),
    )
    .await;
    let metrics = format!("http://{}/metrics", cluster.addresses(1).admin);
    until("the metric", async || {
        let text = text_at(&metrics).await.unwrap();
        text.contains("\nroomkeeper_backup_interval_seconds 2\n")
            && !text.contains("\nroomkeeper_backup_newest_timestamp_seconds 0\n")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn schedule_deletes_the_backups_of_the_former_cluster_but_not_of_an_unrelated_one() {
    let scratch = Scratch::new().unwrap();
    let place = scratch.path().to_str().unwrap();
    let mut backups = Vec::new();
    for _ in ["unrelated", "former"] {
        let cluster = Cluster::start(1).await.unwrap();
        let said = run(&cluster, &["backup", "create", place]).await;
        backups.push(said.split(' ').nth(2).unwrap().to_owned());
    }
    let settings = [
        ("ROOMKEEPER_BACKUP_PLACE", place),
        ("ROOMKEEPER_BACKUP_EVERY", "1s"),
        ("ROOMKEEPER_BACKUP_KEEP", "2"),
    ];
    let flags = ["--restore", place, "--backup", &backups[1]];
    let _restored = Cluster::start_restored_with(Setup::plain(1), &flags, &settings).await.unwrap();
    let exists = |id: &str| scratch.path().join("backups").join(id).exists();
    until("the former cluster's backup is gone", async || !exists(&backups[1])).await;
    assert!(exists(&backups[0]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_node_makes_a_plain_copy_if_one_has_a_key() {
    let (mut cluster, scratch) = (Cluster::start(3).await.unwrap(), Scratch::new().unwrap());
    let (place, key) = (scratch.path().to_str().unwrap(), "tests/backups/1.key");
    cluster.stop(2).await.unwrap();
    cluster.start_unready_with(2, &[("ROOMKEEPER_BACKUP_KEY_FILE", key)]).unwrap();
    cluster.wait_whole().await.unwrap();
    let admin = format!("--admin={}", cluster.addresses(0).admin);
    let (code, said) = cluster.roomkeeper(&["backup", "create", place, &admin]).await.unwrap();
    assert!(code != 0 && said.contains("makes no plain copy"), "{said}");
    assert_eq!(std::fs::read_dir(scratch.path().join("packs")).unwrap().count(), 0);
    run(&cluster, &["backup", "create", place, &admin, "--key-file", key]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_is_degraded_while_its_schedule_fails() {
    let scratch = Scratch::new().unwrap();
    let obstacle = scratch.path().join("file");
    std::fs::write(&obstacle, "").unwrap();
    let place = obstacle.join("place");
    let settings = [("ROOMKEEPER_BACKUP_PLACE", place.to_str().unwrap()), ("ROOMKEEPER_BACKUP_EVERY", "1s")];
    let cluster = Cluster::start_with_settings(Setup::plain(1), &settings).await.unwrap();
    let status = async || cluster.roomkeeper(&["status"]).await.unwrap();
    until("the failure", async || {
        let (code, said) = status().await;
        code == 1 && said.contains("degraded") && said.contains("its scheduled backups fail")
    })
    .await;
    std::fs::remove_file(&obstacle).unwrap();
    until("the recovery", async || status().await.0 == 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_room_is_restored_into_its_running_cluster_and_its_export_is_imported() {
    let (cluster, scratch) = (Cluster::start(3).await.unwrap(), Scratch::new().unwrap());
    let [place, file] = ["backups", "chat.jsonl"].map(|name| scratch.path().join(name).display().to_string());
    let (client, chat) = (cluster.client(), name("chat"));
    run(&cluster, &["room", "create", "chat", "--placement", "least-loaded"]).await;
    client.publish(&chat, (0..100).map(|n| event(&json!(n))).collect()).await.unwrap();
    client.room(chat.clone()).commit("billing".parse().unwrap(), Offset(60)).await.unwrap();
    let (backed_up, life) = (history(client, "chat").await, client.room_info(&chat).await.unwrap().life);
    run(&cluster, &["backup", "create", &place]).await;
    client.publish(&chat, vec![event(&json!("later"))]).await.unwrap();

    let restore = ["backup", "restore", &place, "--room", "chat", "--replace"];
    let (code, said) = cluster.roomkeeper(&restore[..5]).await.unwrap();
    assert!(code != 0 && said.contains("--replace"), "{said}");
    run(&cluster, &restore).await;
    assert_ne!(client.room_info(&chat).await.unwrap().life, life);
    run(&cluster, &["room", "export", "chat", &file]).await;
    run(&cluster, &["room", "import", "copy", &file]).await;
    let ids = |items: &[roomkeeper_client::LogItem]| {
        items.iter().map(|item| (item.id, item.time)).collect::<Vec<_>>()
    };
    for room in ["chat", "copy"] {
        assert_eq!(ids(&history(client, room).await), ids(&backed_up));
        assert_eq!(
            client.room(name(room)).commit("billing".parse().unwrap(), Offset(0)).await.unwrap(),
            Offset(60)
        );
        until(
            "equal copies",
            async || matches!(&hashes(&cluster, room).await[..], [a, b, c] if a == b && b == c),
        )
        .await;
    }
}
