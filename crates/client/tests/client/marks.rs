//! Read marks: timelines merge them, and the server gets the last one.

use std::time::Duration;

use roomkeeper_client::protocol::Data;
use roomkeeper_client::types::Attributes;
use roomkeeper_client::{Outbox, Timeline};
use tempfile::TempDir;
use tokio::time::{Instant, sleep, timeout};

use crate::outbox::{offline, online, shown};
use crate::support::{FakeCluster, PATIENCE, room, stepped_clock};

async fn receive(cluster: &FakeCluster, timeline: &Timeline) {
    cluster.append("bob", Attributes::default(), Data::json_string("text"));
    shown(timeline, |view| view.unread == 1).await;
}

async fn read(cluster: &FakeCluster, timeline: &Timeline) {
    receive(cluster, timeline).await;
    timeline.mark_read();
    assert_eq!(timeline.view().unread, 0);
}

fn cursor(cluster: &FakeCluster) -> u64 {
    cluster.cursor(&"read".parse().unwrap()).get()
}

/// Returns how long the cursor took to reach the offset.
async fn committed(cluster: &FakeCluster, offset: u64) -> Duration {
    let begun = Instant::now();
    let reached = async {
        while cursor(cluster) != offset {
            sleep(Duration::from_millis(1)).await;
        }
    };
    timeout(PATIENCE, reached).await.expect("a commit");
    begun.elapsed()
}

/// Opens a timeline whose mark of offset 3 waits for the pause.
async fn waiting() -> (FakeCluster, TempDir, Outbox, Timeline) {
    stepped_clock::start();
    let (cluster, folder) = (FakeCluster::start(2).await, TempDir::new().unwrap());
    let outbox = online(&cluster, folder.path()).await;
    let timeline = outbox.timeline(&room());
    read(&cluster, &timeline).await;
    assert!(committed(&cluster, 1).await < Duration::from_secs(1));
    read(&cluster, &timeline).await;
    read(&cluster, &timeline).await;
    assert_eq!(cursor(&cluster), 1);
    (cluster, folder, outbox, timeline)
}

#[tokio::test]
async fn waiting_mark_is_sent_after_the_pause() {
    let (cluster, _folder, _outbox, _timeline) = waiting().await;
    let waited = committed(&cluster, 3).await;
    assert!((1_500..2_500).contains(&waited.as_millis()), "{waited:?}");
}

#[tokio::test]
async fn waiting_mark_survives_a_move() {
    let (cluster, _folder, _outbox, _timeline) = waiting().await;
    cluster.kill_and_move_to(1);
    committed(&cluster, 3).await;
}

#[tokio::test]
async fn waiting_mark_is_sent_when_the_timeline_is_dropped() {
    let (cluster, _folder, _outbox, timeline) = waiting().await;
    drop(timeline);
    assert!(committed(&cluster, 3).await < Duration::from_secs(1));
}

#[tokio::test]
async fn waiting_mark_is_sent_by_disconnect() {
    let (cluster, _folder, outbox, _timeline) = waiting().await;
    outbox.disconnect();
    assert!(committed(&cluster, 3).await < Duration::from_secs(1));
}

#[tokio::test]
async fn waiting_mark_is_sent_by_close() {
    let (cluster, _folder, outbox, _timeline) = waiting().await;
    outbox.close().await.unwrap();
    assert_eq!(cursor(&cluster), 3);
}

#[tokio::test]
async fn offline_mark_is_sent_after_a_restart_without_a_timeline() {
    let (cluster, folder) = (FakeCluster::start(1).await, TempDir::new().unwrap());
    let outbox = online(&cluster, folder.path()).await;
    receive(&cluster, &outbox.timeline(&room())).await;
    outbox.close().await.unwrap();

    let outbox = offline(folder.path()).await;
    let timeline = outbox.timeline(&room());
    shown(&timeline, |view| view.unread == 1).await;
    timeline.mark_read();
    outbox.close().await.unwrap();
    assert_eq!(cursor(&cluster), 0);

    let _outbox = online(&cluster, folder.path()).await;
    committed(&cluster, 1).await;
}
