//! Streams in the outbox and in timelines.

use roomkeeper_client::protocol::From;
use roomkeeper_client::types::{Attributes, MessageId, StreamStep};
use roomkeeper_client::{Draft, Error, Outbox, TimelineStatus};

use crate::edits::{on_disk, redact, say, shows, text};
use crate::outbox::{offline, online, shown};
use crate::support::{FakeCluster, REFUSED, id, open, room};

fn submit(outbox: &Outbox, draft: Draft) -> MessageId {
    outbox.submit(&room(), vec![draft]).unwrap().ids()[0]
}

fn step(step: StreamStep, stream: Option<MessageId>) -> Attributes {
    Attributes::of_message(stream, false).in_stream(Some(step))
}

fn append_stream(cluster: &FakeCluster, words: &str, parts: usize) -> MessageId {
    let stream = cluster.append("bob", step(StreamStep::Open, None), text(words));
    for _ in 0..parts {
        cluster.append("bob", step(StreamStep::Part, Some(stream)), text(words));
    }
    stream
}

#[tokio::test]
async fn stream_written_offline_keeps_its_steps_and_a_withdrawn_one_leaves_nothing() {
    let (cluster, folder) = (FakeCluster::start(1).await, tempfile::tempdir().unwrap());
    let outbox = offline(folder.path()).await;
    let [kept, withdrawn] = ["a", "secret"].map(|words| {
        let stream = submit(&outbox, Draft::stream(text(words)));
        submit(&outbox, Draft::end(stream, text(words)));
        stream
    });
    submit(&outbox, Draft::redaction(withdrawn));
    outbox.close().await.unwrap();
    let files = on_disk(folder.path());
    assert!(files.contains(r#""format":3"#) && !files.contains("secret"), "{files}");

    online(&cluster, folder.path()).await.drained().await.unwrap();
    let log = open(&cluster, |_| {}).1.history(From::Beginning, 10).await.unwrap().items;
    let steps: Vec<_> = log.into_iter().map(|item| item.attributes).collect();
    assert_eq!(steps, [step(StreamStep::Open, None), step(StreamStep::End, Some(kept))]);
}

#[tokio::test]
async fn retry_of_a_refused_stream_takes_its_parts_along() {
    let (cluster, folder) = (FakeCluster::start(1).await, tempfile::tempdir().unwrap());
    let outbox = online(&cluster, folder.path()).await;
    let refused = submit(&outbox, Draft::stream(text(REFUSED)));
    outbox.drained().await.unwrap_err();
    outbox.disconnect();
    submit(&outbox, Draft::end(refused, text("b")));
    let stream = outbox.retry(refused).unwrap().unwrap().ids()[0];
    let steps: Vec<_> = outbox.view().messages.iter().map(|it| outbox.attributes(it.id).unwrap()).collect();
    assert_eq!(
        steps,
        [step(StreamStep::Open, None), step(StreamStep::End, Some(stream)).at_part_index(Some(0))]
    );
}

#[tokio::test]
async fn outbox_numbers_the_parts_of_each_stream_across_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let outbox = offline(folder.path()).await;
    let [first, second] = ["a", "b"].map(|words| submit(&outbox, Draft::stream(text(words))));
    for stream in [first, second, first, id(1)] {
        submit(&outbox, Draft::part(stream, text("part")));
    }
    outbox.close().await.unwrap();
    let outbox = offline(folder.path()).await;
    submit(&outbox, Draft::end(first, text("end")));
    let indexes: Vec<_> =
        outbox.view().messages.iter().map(|it| outbox.attributes(it.id).unwrap().part_index).collect();
    assert_eq!(indexes, [None, None, Some(0), Some(0), Some(1), None, Some(2)]);
}

#[tokio::test]
async fn redaction_of_an_unsent_part_leaves_no_gap() {
    let folder = tempfile::tempdir().unwrap();
    let outbox = offline(folder.path()).await;
    let stream = submit(&outbox, Draft::stream(text("a")));
    let part = submit(&outbox, Draft::part(stream, text("secret")));
    let redaction = submit(&outbox, Draft::redaction(part));
    let queued: Vec<_> = outbox.view().messages.iter().map(|message| message.id).collect();
    assert_eq!(queued, [stream, part, redaction]);
    outbox.close().await.unwrap();
    assert!(!on_disk(folder.path()).contains("secret"));
}

#[tokio::test]
async fn redaction_of_a_stored_message_discards_its_untried_edits_and_parts() {
    let (cluster, folder) = (FakeCluster::start(1).await, tempfile::tempdir().unwrap());
    let [redacted, kept] = ["a", "b"].map(|words| say(&cluster, "ann", words));
    let stream = cluster.append("ann", step(StreamStep::Open, None), text("c"));
    let outbox = online(&cluster, folder.path()).await;
    outbox.disconnect();
    let edit = outbox.edit(&room(), redacted, text("secret1")).unwrap();
    let kept_edit = submit(&outbox, Draft::edit(kept, text("d")));
    let part = outbox.submit(&room(), vec![Draft::part(stream, text("secret2"))]).unwrap();
    part.saved().await.unwrap();
    let redactions = [redacted, stream].map(|target| submit(&outbox, Draft::redaction(target)));
    let late_edit = outbox.edit(&room(), redacted, text("secret3")).unwrap();
    late_edit.saved().await.unwrap();
    let queued: Vec<_> = outbox.view().messages.iter().map(|message| message.id).collect();
    assert_eq!(queued, [kept_edit, redactions[0], redactions[1]]);
    assert!(!on_disk(folder.path()).contains("secret"));
    for receipt in [edit, part, late_edit] {
        assert!(matches!(receipt.await, Err(Error::Discarded)));
    }

    outbox.connect();
    outbox.drained().await.unwrap();
    assert_eq!(cluster.stored()[3..], queued[..]);
}

#[tokio::test]
async fn redaction_removes_the_parts_of_a_stream_from_the_device() {
    let (cluster, folder) = (FakeCluster::start(1).await, tempfile::tempdir().unwrap());
    let [kept, secret] = ["kept", "secret"].map(|words| append_stream(&cluster, words, 1));
    let outbox = online(&cluster, folder.path()).await;
    let timeline = outbox.timeline(&room());
    shows(&timeline, "kept kept secret secret").await;
    redact(&cluster, secret);
    shows(&timeline, "kept kept - -").await;
    assert_eq!(timeline.view().unread, 1);
    outbox.close().await.unwrap();
    let files = on_disk(folder.path());
    assert!(files.contains("kept") && !files.contains("secret"), "{files}");

    let outbox = offline(folder.path()).await;
    submit(&outbox, Draft::redaction(kept));
    shows(&outbox.timeline(&room()), "-? - - -").await;
}

#[tokio::test]
async fn timeline_opens_with_the_messages_before_a_long_stream() {
    let (cluster, folder) = (FakeCluster::start(1).await, tempfile::tempdir().unwrap());
    say(&cluster, "bob", "question");
    append_stream(&cluster, "word", 60);
    let timeline = online(&cluster, folder.path()).await.timeline(&room());
    shown(&timeline, |view| matches!(view.status, TimelineStatus::Live)).await;
    let view = timeline.view();
    assert_eq!((view.entries.len(), view.unread), (62, 2));
}
