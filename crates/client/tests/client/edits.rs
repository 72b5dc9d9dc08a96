//! Edits, redactions, erasures and revocations: what timelines show, and what stays on the device.

use std::fs;
use std::path::Path;

use futures::StreamExt;
use roomkeeper_client::protocol::{Data, ErrorCode, From};
use roomkeeper_client::types::{Actions, Attributes, ItemKind, MessageId, Offset};
use roomkeeper_client::{Delivery, Draft, Error, Event, Line, Timeline, TimelineStatus};
use tokio::time::{sleep, timeout};

use crate::outbox::{offline, online, shown};
use crate::support::{FakeCluster, PATIENCE, id, open, room};

pub(crate) fn text(text: &str) -> Data {
    Data::json_string(text)
}

pub(crate) fn say(cluster: &FakeCluster, from: &str, words: &str) -> MessageId {
    cluster.append(from, Attributes::default(), text(words))
}

pub(crate) fn redact(cluster: &FakeCluster, target: MessageId) {
    cluster.append("bob", Attributes::of_target(ItemKind::Redaction, target), Data::Withheld);
}

/// The lines: `a` is a message, `a*` an edited one, `-` a redacted one. `?` marks a change in the outbox.
fn lines(timeline: &Timeline) -> String {
    let line = |line: &Line| match line {
        Line::Message(line) => {
            let data = serde_json::from_slice(line.message.data.bytes()).unwrap_or_else(|_| String::new());
            let marks = [
                (line.attributes.is_redacted, "-"),
                (line.edited.is_some(), "*"),
                (line.pending.is_some(), "?"),
            ];
            marks.into_iter().filter(|(is_so, _)| *is_so).fold(data, |line, (_, mark)| line + mark)
        }
        Line::Event(item) => item.attributes.kind.name().to_owned(),
        other => format!("{other:?}"),
    };
    timeline.snapshot().lines.iter().map(line).collect::<Vec<_>>().join(" ")
}

pub(crate) async fn shows(timeline: &Timeline, expected: &str) {
    shown(timeline, |_| lines(timeline) == expected).await;
}

/// The text of all files in an outbox's folder. Files come and go while it is open.
pub(crate) fn on_disk(folder: &Path) -> String {
    let entries = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    entries
        .map(|path| if path.is_dir() { on_disk(&path) } else { fs::read_to_string(path).unwrap_or_default() })
        .collect()
}

#[tokio::test]
async fn history_and_subscription_show_edits_and_redactions() {
    let cluster = FakeCluster::start(1).await;
    let (_, room) = open(&cluster, |_| {});
    room.publish(vec![Draft::message(text("a")).with_id(id(1)).referring_to(id(9)).quiet()]).await.unwrap();
    room.edit(id(1), text("b")).await.unwrap();
    room.redact(id(1)).await.unwrap();

    let log = room.history(From::Beginning, 10).await.unwrap().items;
    let expected = [
        (Attributes::of_message(Some(id(9)), true), text("a")),
        (Attributes::of_target(ItemKind::Edit, id(1)), text("b")),
        (Attributes::of_target(ItemKind::Redaction, id(1)), Data::Withheld),
    ];
    assert_eq!(
        log.iter().map(|item| (item.attributes.clone(), item.data.clone())).collect::<Vec<_>>(),
        expected
    );
    let mut subscription = room.subscribe(From::Beginning).await.unwrap();
    assert_eq!(subscription.next().await.unwrap().unwrap(), Event::Items(log));

    let mixed = vec![Draft::message(text("c")), Draft::redaction(id(1))];
    assert_eq!(room.publish(mixed).await.unwrap_err().code(), Some(ErrorCode::BadRequest));
}

#[tokio::test]
async fn timeline_folds_edits_and_counts_only_messages_as_unread() {
    let (cluster, folder) = (FakeCluster::start(1).await, tempfile::tempdir().unwrap());
    let first = say(&cluster, "bob", "a");
    for words in ["b", "c"] {
        cluster.append("bob", Attributes::of_target(ItemKind::Edit, first), text(words));
    }
    cluster.append("bob", Attributes::of_message(Some(first), true), text("+1"));
    cluster.append(
        "bob",
        Attributes::of_user(ItemKind::Grant, "cy".parse().unwrap(), Actions::MEMBER),
        Data::Withheld,
    );
    let outbox = online(&cluster, folder.path()).await;
    let timeline = outbox.timeline(&room());
    shows(&timeline, "c* +1 grant").await;
    let view = timeline.view();
    assert_eq!((view.entries.len(), view.unread), (2, 1));
    outbox.close().await.unwrap();
    shows(&offline(folder.path()).await.timeline(&room()), "c* +1 grant").await;
}

#[tokio::test]
async fn redaction_and_erasure_remove_content_from_the_open_folder() {
    let (cluster, folder) = (FakeCluster::start(1).await, tempfile::tempdir().unwrap());
    let outbox = online(&cluster, folder.path()).await;
    let sent = outbox.send(&room(), text("secret1")).unwrap();
    let own = sent.ids()[0];
    sent.await.unwrap();
    outbox.edit(&room(), own, text("secret2")).unwrap().await.unwrap();
    say(&cluster, "cy", "secret3");
    say(&cluster, "bob", "kept");
    let timeline = outbox.timeline(&room());
    shows(&timeline, "secret2* secret3 kept").await;
    assert!(on_disk(folder.path()).contains("secret2"));

    redact(&cluster, own);
    cluster.append(
        "op",
        Attributes::of_user(ItemKind::Erasure, "cy".parse().unwrap(), Actions::NONE),
        Data::Withheld,
    );
    say(&cluster, "cy", "new");
    shows(&timeline, "- - kept erasure new").await;
    let is_clean =
        |files: String| files.contains("erasure") && files.contains("format") && !files.contains("secret");
    let cleaned = async {
        while !is_clean(on_disk(folder.path())) {
            sleep(PATIENCE / 1_000).await;
        }
    };
    timeout(PATIENCE, cleaned).await.unwrap_or_else(|_| panic!("{}", on_disk(folder.path())));
}

#[tokio::test]
async fn erasure_with_an_alias_removes_the_name_and_the_content_from_the_open_folder() {
    const ALIAS: &str = "~erased:0123456789abcdef";
    let (cluster, folder) = (FakeCluster::start(1).await, tempfile::tempdir().unwrap());
    say(&cluster, "eve@example.com", "secret");
    say(&cluster, "bob", "kept");
    let outbox = online(&cluster, folder.path()).await;
    let timeline = outbox.timeline(&room());
    shows(&timeline, "secret kept").await;

    cluster.rename("eve@example.com", ALIAS);
    let erasure = Attributes::of_user(ItemKind::Erasure, ALIAS.parse().unwrap(), Actions::NONE);
    cluster.append("op", erasure, Data::Withheld);
    shows(&timeline, "- kept erasure").await;
    outbox.close().await.unwrap();
    let files = on_disk(folder.path());
    assert!(files.contains(ALIAS) && !files.contains("eve@") && !files.contains("secret"), "{files}");
}

#[tokio::test]
async fn changes_made_offline_show_at_once_and_are_sent_after_a_restart() {
    let (cluster, folder) = (FakeCluster::start(1).await, tempfile::tempdir().unwrap());
    let ids = ["a", "secret"].map(|words| say(&cluster, "ann", words));
    let outbox = online(&cluster, folder.path()).await;
    shows(&outbox.timeline(&room()), "a secret").await;
    outbox.close().await.unwrap();

    let outbox = offline(folder.path()).await;
    outbox.edit(&room(), ids[0], text("b")).unwrap();
    let redaction = outbox.redact(&room(), ids[1]).unwrap().ids()[0];
    outbox.submit(&room(), vec![Draft::message(text("re")).referring_to(ids[0]).quiet()]).unwrap();
    assert_eq!(outbox.attributes(redaction), Some(Attributes::of_target(ItemKind::Redaction, ids[1])));
    shows(&outbox.timeline(&room()), "b*? -? re").await;
    outbox.close().await.unwrap();
    assert!(
        on_disk(folder.path()).contains(r#""format":2"#),
        "an older release would send the edit as a message"
    );

    let outbox = online(&cluster, folder.path()).await;
    outbox.drained().await.unwrap();
    outbox.close().await.unwrap();
    assert!(!on_disk(folder.path()).contains("secret"), "no timeline was open");
    let log = open(&cluster, |_| {}).1.history(From::Beginning, 10).await.unwrap().items;
    let expected = [
        Attributes::of_target(ItemKind::Edit, ids[0]),
        Attributes::of_target(ItemKind::Redaction, ids[1]),
        Attributes::of_message(Some(ids[0]), true),
    ];
    assert_eq!(log[2..].iter().map(|item| item.attributes.clone()).collect::<Vec<_>>(), expected);
    offline(folder.path()).await.close().await.unwrap();
    assert!(on_disk(folder.path()).contains(r#""format":1"#), "an older release can open it again");
}

#[tokio::test]
async fn message_that_is_redacted_before_it_was_sent_never_leaves_the_device() {
    let folder = tempfile::tempdir().unwrap();
    let outbox = offline(folder.path()).await;
    let sent = outbox.send(&room(), text("secret1")).unwrap();
    let edit = outbox.edit(&room(), sent.ids()[0], text("secret2")).unwrap();
    edit.saved().await.unwrap();
    let redaction = outbox.redact(&room(), sent.ids()[0]).unwrap();
    redaction.saved().await.unwrap();
    assert!(outbox.view().messages.is_empty() && !on_disk(folder.path()).contains("secret"));
    assert!(matches!((sent.await, edit.await), (Err(Error::Discarded), Err(Error::Discarded))));
    assert_eq!(redaction.await.unwrap(), [] as [Offset; 0]);
}

#[tokio::test]
async fn untried_messages_are_sent_without_their_former_content() {
    let (cluster, folder) = (FakeCluster::start(1).await, tempfile::tempdir().unwrap());
    let outbox = online(&cluster, folder.path()).await;
    outbox.disconnect();
    let single = outbox.send(&room(), text("secret1")).unwrap();
    let group = outbox.send_all(&room(), vec![text("secret2"), text("secret3")]).unwrap();
    group.saved().await.unwrap();
    let edit = outbox.edit(&room(), single.ids()[0], text("a")).unwrap();
    let replaced = outbox.edit(&room(), group.ids()[0], text("secret4")).unwrap();
    outbox.edit(&room(), group.ids()[0], text("b")).unwrap();
    outbox.redact(&room(), group.ids()[1]).unwrap().saved().await.unwrap();
    assert!(!on_disk(folder.path()).contains("secret"));

    outbox.connect();
    assert_eq!((single.await.unwrap(), edit.await.unwrap()), (vec![Offset(1)], vec![Offset(1)]));
    assert_eq!((group.await.unwrap().len(), replaced.await.unwrap()), (2, vec![Offset(4)]));
    outbox.drained().await.unwrap();
    shows(&outbox.timeline(&room()), "a b* -").await;
}

#[tokio::test]
async fn refused_messages_are_changed_in_the_outbox() {
    let (cluster, folder) = (FakeCluster::start(1).await, tempfile::tempdir().unwrap());
    let outbox = online(&cluster, folder.path()).await;
    let sent = outbox.send_all(&room(), vec![text(crate::support::REFUSED), text("typo")]).unwrap();
    let ids = sent.ids().to_vec();
    sent.await.unwrap_err();
    assert!(outbox.redact(&room(), ids[0]).unwrap().await.unwrap().is_empty());
    assert!(outbox.edit(&room(), ids[1], text("a")).unwrap().await.unwrap().is_empty());
    assert_eq!(crate::outbox::texts(&outbox.view()), ["a"]);
    outbox.retry(ids[1]).unwrap().unwrap().await.unwrap();
    shows(&outbox.timeline(&room()), "a").await;
}

#[tokio::test]
async fn redaction_waits_for_a_message_that_an_earlier_attempt_may_have_stored() {
    let (cluster, folder) = (FakeCluster::start(1).await, tempfile::tempdir().unwrap());
    let outbox = online(&cluster, folder.path()).await;
    cluster.revoke();
    let sent = outbox.send(&room(), text("a")).unwrap();
    let target = sent.ids()[0];
    sent.await.unwrap_err();
    outbox.disconnect();
    outbox.retry(target).unwrap().unwrap();
    outbox.close().await.unwrap();

    let outbox = online(&cluster, folder.path()).await;
    outbox.disconnect();
    let redaction = outbox.redact(&room(), target).unwrap();
    assert_eq!(outbox.view().messages.len(), 2);
    outbox.connect();
    assert!(redaction.await.unwrap().is_empty(), "the second refusal settles it");
    assert!(outbox.view().messages.is_empty());
}

#[tokio::test]
async fn refused_edit_is_not_shown_and_goes_with_its_message() {
    let (cluster, folder) = (FakeCluster::start(1).await, tempfile::tempdir().unwrap());
    let target = say(&cluster, "ann", "a");
    let outbox = online(&cluster, folder.path()).await;
    let timeline = outbox.timeline(&room());
    let refused = outbox.edit(&room(), target, text(crate::support::REFUSED)).unwrap().await;
    assert_eq!(refused.unwrap_err().code(), Some(ErrorCode::Invalid));
    shows(&timeline, "a?").await;
    redact(&cluster, target);
    shows(&timeline, "-").await;
    assert!(outbox.view().messages.is_empty());
}

#[tokio::test]
async fn newer_edit_replaces_a_refused_one() {
    let cluster = FakeCluster::start(1).await;
    let folder = tempfile::tempdir().unwrap();
    let target = say(&cluster, "ann", "a");
    let outbox = online(&cluster, folder.path()).await;
    let edit = |content| outbox.edit(&room(), target, text(content)).unwrap();
    edit(crate::support::REFUSED).await.unwrap_err();
    outbox.disconnect();
    let refused_later = edit(crate::support::REFUSED);
    assert_eq!(outbox.view().messages.len(), 1);

    let correction = edit("b");
    outbox.connect();
    assert_eq!(refused_later.await.unwrap_err().code(), Some(ErrorCode::Invalid));
    correction.await.unwrap();
    assert!(outbox.view().messages.is_empty());
    shows(&outbox.timeline(&room()), "b*").await;
}

#[tokio::test]
async fn only_one_of_concurrent_retries_and_discards_succeeds() {
    let cluster = FakeCluster::start(1).await;
    let folder = tempfile::tempdir().unwrap();
    let outbox = online(&cluster, folder.path()).await;
    // A large group takes long enough for the calls to overlap.
    let send = |_| outbox.send_all(&room(), vec![text(crate::support::REFUSED); 500]).unwrap().ids()[0];
    let ids: Vec<_> = (0..10).map(send).collect();
    outbox.drained().await.unwrap_err();
    outbox.disconnect();
    let runtime = tokio::runtime::Handle::current();
    let start = std::sync::Barrier::new(3);
    for id in ids {
        let call = |is_retry| {
            let _context = runtime.enter();
            start.wait();
            if is_retry { outbox.retry(id).unwrap().is_some() } else { outbox.discard(id) }
        };
        let results = std::thread::scope(|scope| {
            let threads = [false, true, true].map(|is_retry| scope.spawn(move || call(is_retry)));
            threads.map(|thread| thread.join().unwrap())
        });
        assert_eq!(results.iter().filter(|is_done| **is_done).count(), 1, "{results:?}");
    }
}

#[tokio::test]
async fn refused_message_is_retried_with_its_latest_edit() {
    let (cluster, folder) = (FakeCluster::start(1).await, tempfile::tempdir().unwrap());
    let outbox = online(&cluster, folder.path()).await;
    let sent = outbox.send(&room(), text(crate::support::REFUSED)).unwrap();
    let target = sent.ids()[0];
    sent.await.unwrap_err();
    outbox.disconnect();
    outbox.edit(&room(), target, text("better")).unwrap();
    outbox.retry(target).unwrap().unwrap();
    assert_eq!(crate::outbox::texts(&outbox.view()), ["better"]);
}

#[tokio::test]
async fn copy_from_before_a_long_absence_is_dropped_because_the_gap_may_hide_a_redaction() {
    let (cluster, folder) = (FakeCluster::start(1).await, tempfile::tempdir().unwrap());
    let target = say(&cluster, "bob", "secret");
    let outbox = online(&cluster, folder.path()).await;
    shows(&outbox.timeline(&room()), "secret").await;
    outbox.close().await.unwrap();
    redact(&cluster, target);
    for _ in 0..1_100 {
        say(&cluster, "bob", "x");
    }
    let outbox = online(&cluster, folder.path()).await;
    shows(&outbox.timeline(&room()), &["x"; 50].join(" ")).await;
    outbox.close().await.unwrap();
    assert!(!on_disk(folder.path()).contains("secret"));
}

#[tokio::test]
async fn revoked_token_deletes_the_copy() {
    let (cluster, folder) = (FakeCluster::start(1).await, tempfile::tempdir().unwrap());
    say(&cluster, "bob", "secret");
    let outbox = online(&cluster, folder.path()).await;
    shows(&outbox.timeline(&room()), "secret").await;
    outbox.close().await.unwrap();

    let error = roomkeeper_protocol::Error::caused_by(roomkeeper_protocol::Cause::TokenRevoked, "revoked");
    cluster.refuse_joins(Some(error));
    let outbox = online(&cluster, folder.path()).await;
    let timeline = outbox.timeline(&room());
    shown(&timeline, |view| matches!(view.status, TimelineStatus::Failed(_))).await;
    assert!(lines(&timeline).is_empty() && !on_disk(folder.path()).contains("secret"));
}

#[tokio::test]
async fn revocation_deletes_the_copy_and_refuses_what_is_unsent() {
    let (cluster, folder) = (FakeCluster::start(1).await, tempfile::tempdir().unwrap());
    say(&cluster, "bob", "secret");
    let outbox = online(&cluster, folder.path()).await;
    shows(&outbox.timeline(&room()), "secret").await;
    outbox.close().await.unwrap();

    let outbox = online(&cluster, folder.path()).await;
    let timeline = outbox.timeline(&room());
    shown(&timeline, |view| matches!(view.status, TimelineStatus::Live)).await;
    assert!(on_disk(folder.path()).contains("secret"));
    cluster.revoke();
    shown(
        &timeline,
        |view| matches!(&view.status, TimelineStatus::Failed(error) if error.is_missing_grant()),
    )
    .await;
    assert!(lines(&timeline).is_empty() && !on_disk(folder.path()).contains("secret"));
    assert!(outbox.send(&room(), text("late")).unwrap().await.unwrap_err().is_missing_grant());
    assert!(matches!(outbox.view().messages[0].state, Delivery::Refused(_)));
}
