//! The outbox: what was sent survives this process, a damaged file and a bad disk, and is never sent again in silence when the
//! server may have forgotten it. `clients/scenarios.json` has what it does about networks and nodes that fail.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use roomkeeper_client::protocol::Data;
use roomkeeper_client::types::{Offset, Timestamp};
use roomkeeper_client::{
    Client, ClientConfig, Delivery, Entry, Error, Outbox, OutboxView, StorageError, Timeline, TimelineStatus,
    TimelineView,
};
use tokio::time::timeout;

use crate::support::{FakeCluster, PATIENCE, REFUSED, config_without_timeouts, room};

/// Names the folder to the process that is killed.
const FOLDER: &str = "OUTBOX_TO_WRITE_UNTIL_KILLED";

/// An outbox that finds no node.
pub(crate) async fn offline(folder: &Path) -> Outbox {
    let client = Client::new(ClientConfig::new(["http://127.0.0.1:9"])).unwrap();
    Outbox::open(client, folder).await.unwrap()
}

pub(crate) async fn online(cluster: &FakeCluster, folder: &Path) -> Outbox {
    let client = Client::new(config_without_timeouts(cluster.urls())).unwrap();
    Outbox::open(client, folder).await.unwrap()
}

/// The content of all messages.
pub(crate) fn texts(view: &OutboxView) -> Vec<String> {
    view.messages.iter().map(|message| serde_json::from_slice(message.data.bytes()).unwrap()).collect()
}

/// Waits until the outbox is so.
async fn until(outbox: &Outbox, is_so: impl Fn(&OutboxView) -> bool) -> OutboxView {
    let mut changes = outbox.changes();
    loop {
        let view = outbox.view();
        if is_so(&view) {
            return view;
        }
        timeout(PATIENCE, changes.changed()).await.unwrap_or_else(|_| panic!("{view:?}")).unwrap();
    }
}

/// Waits until the room is shown so.
pub(crate) async fn shown(timeline: &Timeline, is_so: impl Fn(&TimelineView) -> bool) {
    let mut changes = timeline.changes();
    while !is_so(&timeline.view()) {
        timeout(PATIENCE, changes.changed())
            .await
            .unwrap_or_else(|_| panic!("{:?}", timeline.view()))
            .unwrap();
    }
}

/// When the only message of a room was stored, as it is shown.
fn time(view: &TimelineView) -> Option<Timestamp> {
    match &view.entries[..] {
        [Entry::Message(message)] => Some(message.time),
        _ => None,
    }
}

#[tokio::test]
async fn what_was_saved_survives_sigkill() {
    if let Some(folder) = std::env::var_os(FOLDER) {
        let outbox = offline(folder.as_ref()).await;
        for n in 0..u32::MAX {
            let text = format!("{n} {}", "x".repeat(n as usize % 5_000));
            outbox.send(&room(), Data::json_string(&text)).unwrap().saved().await.unwrap();
            println!("\nsaved {n}");
        }
    }
    let folder = tempfile::tempdir().unwrap();
    let mut writer = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "outbox::what_was_saved_survives_sigkill", "--nocapture"])
        .env(FOLDER, folder.path())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut saved = 0;
    for line in BufReader::new(writer.stdout.take().unwrap()).lines() {
        if let Some(n) = line.unwrap().strip_prefix("saved ") {
            saved = n.parse().unwrap();
        }
        if saved == 300 {
            writer.kill().unwrap();
        }
    }
    writer.wait().unwrap();
    assert!(saved >= 300);
    let view = offline(folder.path()).await.view();
    assert!(view.problem.is_none(), "{view:?}");
    let texts = texts(&view);
    assert!(texts.len() > saved, "{} of {saved}", texts.len());
    for (n, text) in texts.iter().enumerate() {
        assert_eq!(*text, format!("{n} {}", "x".repeat(n % 5_000)));
    }
}

#[tokio::test]
async fn folder_belongs_to_one_outbox_at_a_time() {
    let folder = tempfile::tempdir().unwrap();
    let first = offline(folder.path()).await;
    let client = Client::new(ClientConfig::new(["http://127.0.0.1:9"])).unwrap();
    let error = Outbox::open(client, folder.path()).await.unwrap_err();
    assert!(matches!(error, StorageError::InUse { .. }), "{error}");
    first.send(&room(), Data::json_string("a")).unwrap();
    first.close().await.unwrap();
    assert_eq!(texts(&offline(folder.path()).await.view()), ["a"]);
}

#[tokio::test]
async fn damaged_line_is_reported_and_the_others_are_sent() {
    let folder = tempfile::tempdir().unwrap();
    let outbox = offline(folder.path()).await;
    for text in ["first", "second", "third"] {
        outbox.send(&room(), Data::json_string(text)).unwrap().saved().await.unwrap();
    }
    outbox.close().await.unwrap();
    let path = folder.path().join("outbox.jsonl");
    let text = fs::read_to_string(&path).unwrap();
    fs::write(&path, text.replace("second", "sEcond")).unwrap();

    let cluster = FakeCluster::start(1).await;
    let outbox = online(&cluster, folder.path()).await;
    let Some(StorageError::Damaged { lines: 1, aside }) = outbox.view().problem else {
        panic!("{:?}", outbox.view());
    };
    assert!(fs::read_to_string(aside).unwrap().contains("sEcond"));
    outbox.drained().await.unwrap();
    assert_eq!(cluster.stored().len(), 2);
}

#[tokio::test]
async fn disk_that_fails_is_told_and_written_again_when_it_works() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("outbox");
    let outbox = offline(&path).await;
    fs::remove_dir_all(&path).unwrap();
    // More than the file holds before it is written anew.
    for _ in 0..3 {
        let receipt = outbox.send(&room(), Data::json_string(&"x".repeat(1 << 20))).unwrap();
        // The first one fits.
        let _ = receipt.saved().await;
    }
    let view = until(&outbox, |view| !view.durable).await;
    assert!(matches!(view.problem, Some(StorageError::Unusable { .. })), "{view:?}");
    fs::create_dir(&path).unwrap();
    until(&outbox, |view| view.durable).await;
    outbox.close().await.unwrap();
    assert_eq!(offline(&path).await.view().messages.len(), 3);
}

#[tokio::test]
async fn result_unknown_for_longer_than_the_server_remembers_is_uncertain() {
    let folder = tempfile::tempdir().unwrap();
    let cluster = FakeCluster::start(1).await;
    let outbox = online(&cluster, folder.path()).await;
    outbox.send(&room(), Data::json_string("before")).unwrap().await.unwrap();
    cluster.refuse_publishes(true);
    outbox.send(&room(), Data::json_string("unknown")).unwrap();
    until(&outbox, |view| matches!(view.messages[0].state, Delivery::Queued(Some(_)))).await;
    outbox.close().await.unwrap();

    cluster.forget(Duration::from_secs(8 * 24 * 3_600));
    cluster.refuse_publishes(false);
    let outbox = online(&cluster, folder.path()).await;
    let view = until(&outbox, |view| matches!(view.messages[0].state, Delivery::Uncertain)).await;
    assert!(matches!(outbox.drained().await, Err(Error::Uncertain)));
    assert_eq!(cluster.stored().len(), 1, "nothing was sent");
    let receipt = outbox.retry(view.messages[0].id).unwrap().unwrap();
    assert_eq!(receipt.await.unwrap(), [Offset(2)]);
    assert!(outbox.view().messages.is_empty());
}

#[tokio::test]
async fn result_unknown_for_a_short_time_is_found_out() {
    let folder = tempfile::tempdir().unwrap();
    let cluster = FakeCluster::start(1).await;
    let outbox = online(&cluster, folder.path()).await;
    cluster.lose_an_answer();
    let receipt = outbox.send_all(&room(), ["a", "b"].map(Data::json_string).to_vec()).unwrap();
    let ids = receipt.ids().to_vec();
    assert_eq!(receipt.await.unwrap(), [Offset(1), Offset(2)]);
    assert_eq!(cluster.stored(), ids);
}

#[tokio::test]
async fn receipt_has_the_answers_of_the_rooms_app_also_if_the_first_ones_were_lost() {
    let folder = tempfile::tempdir().unwrap();
    let cluster = FakeCluster::start(1).await;
    let outbox = online(&cluster, folder.path()).await;
    cluster.lose_an_answer();
    let receipt = outbox.send_all(&room(), ["a", "b"].map(Data::json_string).to_vec()).unwrap();
    assert_eq!(receipt.answers().await.unwrap(), ["1", "2"]);
    assert_eq!(cluster.stored().len(), 2);
}

/// The room is gone when it could be asked again.
#[tokio::test]
async fn receipt_has_the_answer_to_an_event_that_ended_its_room() {
    let folder = tempfile::tempdir().unwrap();
    let cluster = FakeCluster::start(1).await;
    let outbox = online(&cluster, folder.path()).await;
    // Often delivers the message before its publish is answered.
    let timeline = outbox.timeline(&room());
    shown(&timeline, |view| matches!(view.status, TimelineStatus::Live)).await;
    cluster.end_with_a_publish();
    let receipt = outbox.send(&room(), Data::json_string("log out")).unwrap();
    assert_eq!(receipt.answers().await.unwrap(), ["1"]);
}

#[tokio::test]
async fn what_belongs_together_is_stored_or_refused_as_a_whole_also_after_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let cluster = FakeCluster::start(1).await;
    let outbox = offline(folder.path()).await;
    outbox.send(&room(), Data::json_string("a")).unwrap();
    outbox.send_together(&room(), Data::json_string(REFUSED)).unwrap();
    outbox.close().await.unwrap();
    let outbox = offline(folder.path()).await;
    outbox.send_together(&room(), Data::json_string("b")).unwrap();
    outbox.close().await.unwrap();

    let outbox = online(&cluster, folder.path()).await;
    let are_refused =
        |view: &OutboxView| view.messages.iter().all(|message| matches!(message.state, Delivery::Refused(_)));
    let refused = until(&outbox, are_refused).await;
    assert_eq!(texts(&refused), ["a", REFUSED, "b"]);
    outbox.retry(refused.messages[2].id).unwrap().unwrap().await.unwrap_err();
    let again = outbox.view();
    assert_eq!(texts(&again), ["a", REFUSED, "b"]);
    assert!(outbox.discard(again.messages[0].id));
    assert!(outbox.view().messages.is_empty());

    outbox.disconnect();
    outbox.send_together(&room(), Data::json_string("c")).unwrap();
    let last = outbox.send_together(&room(), Data::json_string("d")).unwrap();
    outbox.connect();
    assert_eq!(last.await.unwrap(), [Offset(2)]);
    assert_eq!(cluster.stored().len(), 2);
}

#[tokio::test]
async fn closing_tells_those_who_wait_for_a_result() {
    let folder = tempfile::tempdir().unwrap();
    let outbox = offline(folder.path()).await;
    let receipt = outbox.send(&room(), Data::json_string("a")).unwrap();
    let (drained, closed) = tokio::join!(timeout(PATIENCE, outbox.drained()), outbox.clone().close());
    closed.unwrap();
    assert!(matches!(drained.expect("an answer"), Err(Error::Stopped)));
    assert!(matches!(timeout(PATIENCE, receipt).await.expect("an answer"), Err(Error::Stopped)));
}

#[tokio::test]
async fn drained_reports_a_refusal_to_all_who_wait_and_not_again() {
    let folder = tempfile::tempdir().unwrap();
    let cluster = FakeCluster::start(1).await;
    let outbox = online(&cluster, folder.path()).await;
    let id = outbox.send(&room(), Data::json_string(REFUSED)).unwrap().ids()[0];
    let results = tokio::join!(outbox.drained(), outbox.drained());
    assert!(matches!(results, (Err(Error::Server(_)), Err(Error::Server(_)))), "{results:?}");
    outbox.drained().await.unwrap();

    outbox.retry(id).unwrap().unwrap().await.unwrap_err();
    outbox.drained().await.expect_err("the retry was refused before this call");
    outbox.close().await.unwrap();
    online(&cluster, folder.path()).await.drained().await.unwrap();
}

#[tokio::test]
async fn close_delivers_or_reports_what_the_disk_has_not_taken() {
    for is_connected in [true, false] {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("outbox");
        let cluster = FakeCluster::start(1).await;
        let outbox = online(&cluster, &path).await;
        outbox.disconnect();
        fs::remove_dir_all(&path).unwrap();
        let large = Data::json_string(&"x".repeat(60_000));
        // The open file takes messages until it is written anew.
        while outbox.send(&room(), large.clone()).unwrap().saved().await.is_ok() {}
        let unsent = outbox.view().messages.len();
        if is_connected {
            outbox.connect();
            outbox.close().await.unwrap();
            assert_eq!(cluster.stored().len(), unsent);
        } else {
            assert!(matches!(outbox.close().await, Err(StorageError::Unusable { .. })));
        }
    }
}

#[tokio::test]
async fn discarded_message_is_not_sent_and_its_sender_is_told() {
    let folder = tempfile::tempdir().unwrap();
    let cluster = FakeCluster::start(1).await;
    let outbox = online(&cluster, folder.path()).await;
    outbox.disconnect();
    let receipt = outbox.send(&room(), Data::json_string("a")).unwrap();
    assert!(outbox.discard(receipt.ids()[0]));
    assert!(matches!(receipt.await, Err(Error::Discarded)));
    outbox.connect();
    outbox.send(&room(), Data::json_string("b")).unwrap().await.unwrap();
    assert_eq!(cluster.stored().len(), 1);
}

#[tokio::test]
async fn own_message_that_was_not_delivered_before_a_restart_is_shown_offline_and_then_with_the_servers_time()
{
    let folder = tempfile::tempdir().unwrap();
    let cluster = FakeCluster::start(1).await;
    // One of them would have the message delivered after all.
    cluster.ask_for_heartbeats(600_000);
    let outbox = online(&cluster, folder.path()).await;
    let timeline = outbox.timeline(&room());
    shown(&timeline, |view| matches!(view.status, TimelineStatus::Live)).await;
    cluster.skip_a_message();
    outbox.send(&room(), Data::json_string("a")).unwrap().await.unwrap();
    outbox.close().await.unwrap();

    let outbox = offline(folder.path()).await;
    shown(&outbox.timeline(&room()), |view| time(view) > Some(Timestamp(1))).await;
    outbox.close().await.unwrap();
    let outbox = online(&cluster, folder.path()).await;
    // The fake's clock.
    shown(&outbox.timeline(&room()), |view| time(view) == Some(Timestamp(1))).await;
}
