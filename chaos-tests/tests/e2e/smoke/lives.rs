//! The Rust SDK meets restores, deletions and retention. The claims: **it continues after a restore by itself, never creates a private
//! room again, and keeps no deleted or expired text**.

use std::fs;
use std::time::Duration;

use chaos_tests::cluster::{Cluster, Setup};
use chaos_tests::scratch::Scratch;
use futures::StreamExt;
use roomkeeper_client::protocol::{Data, ErrorCode};
use roomkeeper_client::{Entry, Event, NewRoom, Outbox, SubscribeOptions, Timeline, TimelineStatus};
use roomkeeper_types::{Offset, OptionsChange, RoomName};
use tokio::time::{sleep, timeout};

use crate::erasure::run;

const LIMIT: Duration = Duration::from_secs(60);

fn chat() -> RoomName {
    "chat".parse().unwrap()
}

async fn open(cluster: &Cluster, device: &Scratch) -> Outbox {
    Outbox::open(super::sharing_client(cluster), device.path()).await.unwrap()
}

async fn say(outbox: &Outbox, text: &str) {
    outbox.send(&chat(), Data::json_string(text)).unwrap().await.unwrap();
}

async fn until(what: &str, is_so: impl Fn() -> bool) {
    let waiting = async {
        while !is_so() {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(LIMIT, waiting).await.expect(what);
}

async fn shows(timeline: &Timeline, texts: &[&str]) {
    let is_shown = || {
        let view = timeline.view();
        let data = view.entries.into_iter().filter_map(|entry| match entry {
            Entry::Message(message) => Some(message.data),
            Entry::Gap(_) => None,
        });
        matches!(view.status, TimelineStatus::Live) && data.eq(texts.iter().copied().map(Data::json_string))
    };
    until(&format!("the messages {texts:?}"), is_shown).await;
}

fn stores(device: &Scratch, text: &str) -> bool {
    let copies =
        fs::read_dir(device.path().join("history")).into_iter().flatten().map(|entry| entry.unwrap().path());
    copies
        .chain([device.path().join("outbox.jsonl")])
        .any(|path| fs::read_to_string(path).is_ok_and(|file| file.contains(text)))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn device_and_consumer_continue_after_each_restore_of_one_backup() {
    let mut cluster = Cluster::start(1).await.unwrap();
    let [device, backups] = [(); 2].map(|()| Scratch::new().unwrap());
    let place = backups.path().to_str().unwrap();
    let mut outbox = open(&cluster, &device).await;
    let mut timeline = outbox.timeline(&chat());
    say(&outbox, "kept").await;
    run(&cluster, &["backup", "create", place]).await;
    say(&outbox, "lost").await;
    shows(&timeline, &["kept", "lost"]).await;
    for text in ["first", "second"] {
        outbox.disconnect();
        outbox.send(&chat(), Data::json_string(text)).unwrap();
        outbox.close().await.unwrap();
        cluster = Cluster::start_restored(Setup::plain(1), place, &[]).await.unwrap();
        outbox = open(&cluster, &device).await;
        timeline = outbox.timeline(&chat());
        outbox.drained().await.unwrap();
        assert!(outbox.view().messages.is_empty());
        shows(&timeline, &["kept", text]).await;
        let restored = timeline.snapshot().restored.unwrap();
        assert_eq!((restored.from, restored.lost.len()), (Offset(2), 1));
    }

    let options = SubscribeOptions::consumer("billing".parse().unwrap());
    let mut consumer = super::sharing_client(&cluster).room(chat()).subscribe(options).await.unwrap();
    assert!(matches!(consumer.next().await, Some(Ok(Event::Items(_)))));
    run(&cluster, &["backup", "restore", place, "--room", "chat", "--replace"]).await;
    say(&outbox, "third").await;
    shows(&timeline, &["kept", "third"]).await;
    assert_eq!(consumer.commit(Offset(2)).await.unwrap(), Offset(1));
    while consumer.next().await.unwrap().unwrap() != (Event::Restored { from: Offset(2) }) {}
    assert!(matches!(consumer.next().await, Some(Ok(Event::Reconnected(_)))));
    assert!(
        matches!(consumer.next().await, Some(Ok(Event::Items(items))) if items[0].data == Data::json_string("third"))
    );
    assert_eq!(consumer.commit(Offset(2)).await.unwrap(), Offset(2));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn private_room_that_a_new_cluster_lacks_leaves_the_device_and_stays_missing() {
    let former = Cluster::start(1).await.unwrap();
    let cluster = Cluster::start(1).await.unwrap();
    former.client().room(chat()).create_with(NewRoom::granted()).await.unwrap();
    for has_timeline in [true, false] {
        let device = Scratch::new().unwrap();
        let outbox = open(&former, &device).await;
        say(&outbox, "secret").await;
        if has_timeline {
            shows(&outbox.timeline(&chat()), &["secret"]).await;
        }
        outbox.close().await.unwrap();

        let outbox = open(&cluster, &device).await;
        let receipt = outbox.send(&chat(), Data::json_string("later")).unwrap();
        let id = receipt.ids()[0];
        assert_eq!(receipt.await.unwrap_err().code(), Some(ErrorCode::NotFound));
        let timeline = outbox.timeline(&chat());
        for _ in 0..2 {
            until("the deletion", || matches!(timeline.view().status, TimelineStatus::Deleted)).await;
            timeline.rejoin();
            assert_eq!(
                outbox.retry(id).unwrap().unwrap().await.unwrap_err().code(),
                Some(ErrorCode::NotFound)
            );
        }
        assert!(!stores(&device, "secret"));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retry_reaches_the_open_successor_of_a_private_room_only_after_a_rejoin() {
    let cluster = Cluster::start(1).await.unwrap();
    let device = Scratch::new().unwrap();
    cluster.client().room(chat()).create_with(NewRoom::granted()).await.unwrap();
    let outbox = open(&cluster, &device).await;
    let timeline = outbox.timeline(&chat());
    shows(&timeline, &[]).await;
    cluster.client().room(chat()).delete().await.unwrap();
    run(&cluster, &["room", "create", "chat"]).await;
    until("the deletion", || matches!(timeline.view().status, TimelineStatus::Deleted)).await;
    let receipt = outbox.send(&chat(), Data::json_string("for members")).unwrap();
    let id = receipt.ids()[0];
    receipt.await.unwrap_err();
    outbox.close().await.unwrap();

    let outbox = open(&cluster, &device).await;
    let timeline = outbox.timeline(&chat());
    shows(&timeline, &["for members"]).await;
    assert_eq!(outbox.retry(id).unwrap().unwrap().await.unwrap_err().code(), Some(ErrorCode::Recreated));
    timeline.rejoin();
    assert_eq!(outbox.retry(id).unwrap().unwrap().await.unwrap(), [Offset(1)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn closed_room_loses_a_redacted_message_and_all_messages_of_a_deleted_room() {
    let cluster = Cluster::start(1).await.unwrap();
    let device = Scratch::new().unwrap();
    let outbox = open(&cluster, &device).await;
    let receipt = outbox.send(&chat(), Data::json_string("secret")).unwrap();
    let id = receipt.ids()[0];
    say(&outbox, "other text").await;
    shows(&outbox.timeline(&chat()), &["secret", "other text"]).await;
    outbox.close().await.unwrap();

    cluster.client().room(chat()).redact(id).await.unwrap();
    assert!(stores(&device, "secret"));
    let outbox = open(&cluster, &device).await;
    until("the redaction", || !stores(&device, "secret")).await;
    outbox.close().await.unwrap();

    run(&cluster, &["room", "delete", "chat", "--yes"]).await;
    assert!(stores(&device, "other text"));
    let outbox = open(&cluster, &device).await;
    until("the deletion", || !stores(&device, "other text")).await;
    let timeline = outbox.timeline(&chat());
    until("the status", || matches!(timeline.view().status, TimelineStatus::Deleted)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn expired_message_leaves_open_and_closed_rooms_unless_the_application_keeps_it() {
    let cluster = Cluster::start(1).await.unwrap();
    let [device, archive] = [(); 2].map(|()| Scratch::new().unwrap());
    let outbox = open(&cluster, &device).await;
    let keeping = Outbox::open_keeping_expired(cluster.client().clone(), archive.path()).await.unwrap();
    say(&outbox, "secret").await;
    let [timeline, kept] = [&outbox, &keeping].map(|outbox| outbox.timeline(&chat()));
    shows(&timeline, &["secret"]).await;
    shows(&kept, &["secret"]).await;
    until("the copy", || stores(&archive, "secret")).await;

    let mut change = OptionsChange::default();
    change.retain_ms = Some(Some(1));
    cluster.client().set_options(&chat(), change).await.unwrap();
    shows(&timeline, &[]).await;
    until("the open room's expiry", || !stores(&device, "secret")).await;
    until("the new retention", || stores(&archive, r#""retain_ms":1"#)).await;
    shows(&kept, &["secret"]).await;
    keeping.close().await.unwrap();
    open(&cluster, &archive).await.close().await.unwrap();
    assert!(!stores(&archive, "secret"));
}
