//! Mentions and thread replies on their way through the outbox and a timeline's copy.

use roomkeeper_client::protocol::{Data, ErrorCode, From};
use roomkeeper_client::types::{Actions, Attributes, ItemKind, Mentions, Offset, UserId, thread_consumer};
use roomkeeper_client::{Draft, Outbox};
use tempfile::TempDir;
use tokio::time::timeout;

use crate::edits::{on_disk, redact, say, shows, text};
use crate::outbox::{offline, online};
use crate::support::{FakeCluster, PATIENCE, REFUSED, open, room};

fn user(name: &str) -> UserId {
    name.parse().unwrap()
}

/// Sends the drafts in one publish, each as its own group, and returns the code of each refusal.
async fn refusals(outbox: &Outbox, drafts: Vec<Draft>) -> Vec<Option<ErrorCode>> {
    outbox.disconnect();
    let receipts: Vec<_> =
        drafts.into_iter().map(|draft| outbox.submit(&room(), vec![draft]).unwrap()).collect();
    outbox.connect();
    let results = futures::future::join_all(receipts).await;
    results.into_iter().map(|result| result.err().map(|error| error.code().unwrap())).collect()
}

#[tokio::test]
async fn thread_reply_keeps_its_mentions_over_a_restart_and_commits_nothing() {
    let (cluster, folder) = (FakeCluster::start(1).await, TempDir::new().unwrap());
    let root = say(&cluster, "bob", "question");
    let outbox = offline(folder.path()).await;
    let reply = Draft::message(text("answer")).in_thread(root).mentioning([user("bob"), user("bob")]);
    outbox.submit(&room(), vec![reply]).unwrap().saved().await.unwrap();
    outbox.close().await.unwrap();
    assert!(on_disk(folder.path()).contains(r#""format":4"#), "an older release would drop both");

    let outbox = online(&cluster, folder.path()).await;
    timeout(PATIENCE, outbox.drained()).await.unwrap().unwrap();
    let log = open(&cluster, |_| {}).1.history(From::Beginning, 10).await.unwrap().items;
    let mentions = Some(Mentions { users: vec![user("bob")], all: false });
    let expected = Attributes::of_message(Some(root), false).mentioning(mentions).staying_in_thread(true);
    assert_eq!(log[1].attributes, expected);
    assert_eq!(cluster.cursor(&thread_consumer(root)), Offset(0));
}

#[tokio::test]
async fn timeline_counts_mentions_until_they_are_redacted_or_erased() {
    let (cluster, folder) = (FakeCluster::start(1).await, TempDir::new().unwrap());
    let mentions = Some(Mentions { users: vec![user("ann"), user("secret")], all: false });
    let root = cluster.append("bob", Attributes::default().mentioning(mentions.clone()), text("a"));
    let reply = Attributes::of_message(Some(root), false).mentioning(mentions).staying_in_thread(true);
    cluster.append("cy", reply, text("b"));
    let outbox = online(&cluster, folder.path()).await;
    let timeline = outbox.timeline(&room());
    shows(&timeline, "a b").await;
    assert_eq!(
        (timeline.snapshot().unread, timeline.snapshot().mentions),
        (1, 1),
        "only a summary counts threads"
    );

    redact(&cluster, root);
    cluster.append("op", Attributes::of_user(ItemKind::Erasure, user("cy"), Actions::NONE), Data::Withheld);
    shows(&timeline, "- - erasure").await;
    assert_eq!(timeline.snapshot().mentions, 0);
    outbox.close().await.unwrap();
    assert!(!on_disk(folder.path()).contains("secret"));
}

#[tokio::test]
async fn refusal_fails_only_its_message() {
    let (cluster, folder) = (FakeCluster::start(1).await, TempDir::new().unwrap());
    let outbox = online(&cluster, folder.path()).await;
    let plain = || Draft::message(text("a"));
    let drafts = vec![plain(), plain().mentioning_all(), Draft::message(text(REFUSED)), plain()];
    let expected = [None, Some(ErrorCode::Forbidden), Some(ErrorCode::Invalid), None];
    assert_eq!(refusals(&outbox, drafts).await, expected);
}
