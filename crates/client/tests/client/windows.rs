//! Windows of an outbox, mostly without a connection. The end-to-end tests compare live windows with a real node's pages.

use roomkeeper_client::types::{Attributes, ItemKind, Only, StreamStep};
use roomkeeper_client::{CurrentMessage, Draft, Error, PageQuery, ViewStatus, Window, WindowSnapshot};
use tokio::time::timeout;

use crate::edits::{say, shows, text};
use crate::files::attachment;
use crate::outbox::{offline, online, shown};
use crate::support::{FakeCluster, PATIENCE, id, room};

/// `a*` is an edited message, `-` a redacted one, `a+2` has two reactions, and `?` marks an entry in the outbox.
fn describe(message: &CurrentMessage, snapshot: &WindowSnapshot) -> String {
    let texts = [message.item.data.bytes()].into_iter().chain(&message.parts);
    let mut line: String = texts.map(|json| serde_json::from_slice(json).unwrap_or("-")).collect();
    line.extend(message.item.files().iter().map(|file| format!("[{}]", file.name)));
    line.extend(message.edited.map(|_| '*'));
    line.extend(message.reaction_totals.iter().map(|total| format!("+{}", total.users)));
    line.extend(snapshot.unsent.get(&message.item.id).map(|_| '?'));
    line
}

fn lines(snapshot: &WindowSnapshot) -> String {
    let messages = snapshot.root.iter().chain(&snapshot.messages);
    messages.map(|message| describe(message, snapshot)).collect::<Vec<_>>().join(" ")
}

async fn lists(window: &Window, expected: &str) -> WindowSnapshot {
    let mut snapshots = window.snapshots();
    let listed = timeout(PATIENCE, snapshots.wait_for(|snapshot| lines(snapshot) == expected)).await;
    listed.unwrap_or_else(|_| panic!("{}", lines(&window.snapshots().borrow()))).unwrap().clone()
}

#[tokio::test]
async fn window_opens_offline_with_edits_files_and_unsent_changes() {
    let (cluster, folder) = (FakeCluster::start(1).await, tempfile::tempdir().unwrap());
    let oldest = say(&cluster, "ann", "a");
    let photo =
        cluster.append("bob", Attributes::default().with_files(vec![attachment("cat.png")]), text("typo"));
    cluster.append("bob", Attributes::of_target(ItemKind::Edit, photo), text("b"));
    cluster.append("cy", Attributes::of_message(Some(photo), true), text("like"));
    let reply = cluster.append(
        "bob",
        Attributes::of_message(Some(photo), false).in_stream(Some(StreamStep::Open)),
        text("c"),
    );
    cluster.append(
        "bob",
        Attributes::of_message(Some(reply), false).in_stream(Some(StreamStep::End)),
        text("d"),
    );
    let outbox = online(&cluster, folder.path()).await;
    shows(&outbox.timeline(&room()), "a b* like c d").await;
    outbox.close().await.unwrap();

    let outbox = offline(folder.path()).await;
    let window = outbox.window(&room(), PageQuery::newest().with_limit(2));
    let snapshot = lists(&window, "b[cat.png]*+1 cd").await;
    assert!(matches!(snapshot.status, ViewStatus::Stale) && snapshot.has_older && !snapshot.has_newer);
    window.load_older().await.unwrap();
    assert!(!lists(&window, "a b[cat.png]*+1 cd").await.has_older);

    outbox.edit(&room(), oldest, text("e")).unwrap();
    outbox.redact(&room(), reply).unwrap();
    outbox.submit(&room(), vec![Draft::message(text("like")).referring_to(photo).quiet()]).unwrap();
    outbox.submit(&room(), vec![Draft::message(text("f")).in_thread(photo)]).unwrap();
    lists(&window, "e*? b[cat.png]*+2 -? f?").await;
    lists(&outbox.window(&room(), PageQuery::newest().in_thread(photo)), "b[cat.png]*+2 f?").await;
    assert!(lists(&outbox.window(&room(), PageQuery::around(oldest).with_limit(1)), "e*?").await.has_newer);
    lists(&outbox.window(&room(), PageQuery::around(id(9))), "").await;

    let timeline = outbox.timeline(&room());
    shown(&timeline, |view| view.unread > 0).await;
    window.mark_read().await.unwrap();
    assert_eq!(timeline.view().unread, 0);
    outbox.disconnect();
    let thread = outbox.window(&room(), PageQuery::newest().in_thread(photo));
    assert!(matches!(thread.mark_read().await, Err(Error::Disconnected { .. })));
}

/// Waits until the window is live with this many messages.
async fn is_live_with(window: &Window, count: usize) {
    let is_so = |it: &WindowSnapshot| matches!(it.status, ViewStatus::Live) && it.messages.len() == count;
    let mut snapshots = window.snapshots();
    let shown = timeout(PATIENCE, snapshots.wait_for(is_so)).await.map(|shown| shown.is_ok());
    assert_eq!(shown, Ok(true), "{:?}", window.snapshots().borrow().status);
}

#[tokio::test]
async fn window_reads_its_pages_over_the_socket_of_its_room() {
    let (cluster, folder) = (FakeCluster::start(1).await, tempfile::tempdir().unwrap());
    for words in ["a", "b", "c"] {
        say(&cluster, "bob", words);
    }
    let outbox = online(&cluster, folder.path()).await;
    let window = outbox.window(&room(), PageQuery::newest().with_limit(2));
    is_live_with(&window, 2).await;
    window.load_older().await.unwrap();
    is_live_with(&window, 3).await;
    assert_eq!(cluster.open_sockets(), 1);
}

#[tokio::test]
async fn offline_window_has_the_messages_that_it_showed_among_the_newest_1_000_items() {
    let mut roots = PageQuery::newest().with_limit(50);
    roots.only = Some(Only::Roots);
    // Messages, replies after them, and how many of the window's 100 messages the cache has room for.
    for (messages, replies, cached) in [(300, 0, 100), (100, 100, 100), (100, 940, 60)] {
        let (cluster, folder) = (FakeCluster::start(1).await, tempfile::tempdir().unwrap());
        let ids: Vec<_> = (0..messages).map(|n| say(&cluster, "bob", &n.to_string())).collect();
        for _ in 0..replies {
            cluster.append("bob", Attributes::of_message(ids.last().copied(), false), text("reply"));
        }
        let outbox = online(&cluster, folder.path()).await;
        let window = outbox.window(&room(), roots);
        is_live_with(&window, 50).await;
        window.load_older().await.unwrap();
        is_live_with(&window, 100).await;
        shown(&outbox.timeline(&room()), |view| view.entries.len() >= cached + replies).await;
        outbox.close().await.unwrap();

        let outbox = offline(folder.path()).await;
        let expected: Vec<_> = (messages - cached..messages).map(|n| n.to_string()).collect();
        lists(&outbox.window(&room(), roots.with_limit(100)), &expected.join(" ")).await;
    }
}

#[tokio::test]
async fn loading_past_the_cache_fails_before_the_deadline_without_a_network() {
    let (cluster, folder) = (FakeCluster::start(1).await, tempfile::tempdir().unwrap());
    for words in ["a", "b"] {
        say(&cluster, "bob", words);
    }
    let outbox = online(&cluster, folder.path()).await;
    let window = outbox.window(&room(), PageQuery::newest().with_limit(1));
    is_live_with(&window, 1).await;
    cluster.orphan();
    window.snapshots().wait_for(|it| matches!(it.status, ViewStatus::Stale)).await.unwrap();
    let result = window.load_older().await;
    assert!(matches!(result, Err(Error::Disconnected { .. })), "{result:?}");
}
