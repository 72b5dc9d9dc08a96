//! Pages, windows and the inbox of the Rust SDK. The claims: **a live window equals a fresh page**, and the inbox and a timeline agree
//! on the unread count, also after the owner's death.

use std::fmt::Debug;
use std::time::Duration;

use chaos_tests::cluster::Cluster;
use chaos_tests::scratch::Scratch;
use roomkeeper_client::protocol::{Data, ErrorCode};
use roomkeeper_client::{
    Draft, Inbox, NewGrant, NewRoom, Outbox, PageQuery, Room, Timeline, ViewStatus, Window,
};
use roomkeeper_types::{MessageId, Offset, Only, OptionsChange, RoomName, Since, Timestamp, UserId};
use tokio::sync::watch::Receiver;
use tokio::time::timeout;

use crate::erasure::run;

const LIMIT: Duration = Duration::from_secs(60);

fn text(text: &str) -> Data {
    Data::json_string(text)
}

async fn submit(room: &Room, draft: Draft) -> MessageId {
    let id = draft.id;
    room.publish(vec![draft]).await.unwrap();
    id
}

async fn until<T: Debug>(mut values: Receiver<T>, expected: impl Debug, is_so: impl Fn(&T) -> bool) {
    let has_come = matches!(timeout(LIMIT, values.wait_for(is_so)).await, Ok(Ok(_)));
    assert!(has_come, "expected {expected:?}, found {:?}", *values.borrow());
}

async fn equals_page(window: &Window, room: &Room, query: PageQuery) {
    let page = room.page(query).await.unwrap();
    until(window.snapshots(), &page, |shown| {
        matches!(shown.status, ViewStatus::Live)
            && shown.messages.iter().map(AsRef::as_ref).eq(&page.messages)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn windows_equal_fresh_pages_after_each_change() {
    let cluster = Cluster::start(1).await.unwrap();
    let (client, name) = (&super::sharing_client(&cluster), "chat".parse::<RoomName>().unwrap());
    let room = client.room(name.clone());
    let first = submit(&room, Draft::message(text("first"))).await;
    let root = submit(&room, Draft::message(text("root"))).await;
    let backups = Scratch::new().unwrap();
    let place = backups.path().to_str().unwrap();
    run(&cluster, &["backup", "create", place]).await;

    let mut roots = PageQuery::at(Timestamp(0));
    roots.only = Some(Only::Roots);
    let device = Scratch::new().unwrap();
    let outbox = Outbox::open(client.clone(), device.path()).await.unwrap();
    let mut windows = Vec::new();
    for query in [PageQuery::newest(), PageQuery::newest().in_thread(root), roots] {
        windows.push((client.window(&name, query).await.unwrap(), query));
        windows.push((outbox.window(&name, query), query));
    }
    let compare = async || {
        for (window, query) in &windows {
            equals_page(window, &room, *query).await;
        }
    };
    let change = async |draft| {
        let id = submit(&room, draft).await;
        compare().await;
        id
    };
    change(Draft::edit(root, text("edited"))).await;
    let reaction = change(Draft::message(text("+1")).referring_to(root).quiet()).await;
    let stream = change(Draft::stream(text("a")).referring_to(root)).await;
    change(Draft::part(stream, text("b"))).await;
    change(Draft::end(stream, text("c"))).await;
    let shown = windows[2].0.snapshots().borrow().root.clone().unwrap();
    assert_eq!((&shown.item.data, shown.replies, shown.reactions), (&text("edited"), 1, 1));

    let middle = client.window(&name, PageQuery::around(root).with_limit(1)).await.unwrap();
    let shown = middle.snapshots().borrow().clone();
    assert_eq!((shown.messages[0].item.id, shown.has_older, shown.has_newer), (root, true, true));
    middle.load_older().await.unwrap();
    middle.load_newer().await.unwrap();
    equals_page(&middle, &room, PageQuery::newest()).await;

    for target in [reaction, stream, first] {
        change(Draft::redaction(target)).await;
    }
    run(&cluster, &["backup", "restore", place, "--room", "chat", "--replace"]).await;
    change(Draft::message(text("restored")).referring_to(root)).await;
    let mut options = OptionsChange::default();
    options.retain_messages = Some(Some(1));
    client.set_options(&name, options).await.unwrap();
    compare().await;
    change(Draft::message(text("last"))).await;
    assert_eq!(
        client.window(&name, PageQuery::around(root)).await.unwrap_err().code(),
        Some(ErrorCode::NotFound)
    );

    outbox.disconnect();
    let orphan = outbox.submit(&name, vec![Draft::part(stream, text("d"))]).unwrap();
    let neighbour = outbox.send(&name, text("sent with it")).unwrap();
    outbox.connect();
    assert_eq!(orphan.await.unwrap_err().code(), Some(ErrorCode::NotFound));
    neighbour.await.unwrap();

    outbox.disconnect();
    let submit = |draft| outbox.submit(&name, vec![draft]).unwrap();
    let stream = submit(Draft::stream(text("a"))).ids()[0];
    let gap = submit(Draft::part(stream, text(&"b".repeat(70_000)))).ids()[0];
    let part = submit(Draft::part(stream, text("c"))).ids()[0];
    let end = submit(Draft::end(stream, text("d")));
    outbox.connect();
    assert_eq!(end.await.unwrap_err().code(), Some(ErrorCode::TooLarge));
    assert!(outbox.discard(gap));
    outbox.retry(part).unwrap().unwrap().await.unwrap();
    let late = submit(Draft::part(stream, text("e")));
    assert_eq!(late.await.unwrap_err().code(), Some(ErrorCode::Gone), "the retry took the end along");
    assert!(outbox.view().messages.iter().all(|refused| outbox.discard(refused.id)));
    compare().await;
}

async fn both_count(inbox: &Receiver<Inbox>, timeline: &Timeline, room: &RoomName, unread: u64) {
    until(inbox.clone(), unread, |inbox| {
        matches!(inbox.status, ViewStatus::Live)
            && inbox.rooms.get(room).is_some_and(|it| it.unread == unread)
    })
    .await;
    let mut changes = timeline.changes();
    while timeline.view().unread != unread {
        timeout(LIMIT, changes.changed()).await.expect("the timeline's count").unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reader_follows_another_device_a_failover_and_a_revocation() {
    let mut cluster = Cluster::start(3).await.unwrap();
    let (team, user): (RoomName, UserId) = ("team".parse().unwrap(), "bob".parse().unwrap());
    let (ann, bob) = (cluster.client().clone(), super::sharing_client(&cluster).as_user(user.clone()));
    bob.room("own".parse().unwrap()).create_with(NewRoom::granted()).await.unwrap();
    let inbox = bob.inbox().await.unwrap();
    until(inbox.clone(), "the listed room", |inbox| inbox.rooms.len() == 1).await;

    let (room, phone) = (ann.room(team.clone()), bob.room(team.clone()));
    room.create_with(NewRoom::granted()).await.unwrap();
    submit(&room, Draft::message(text("before"))).await;
    ann.grant(&team, NewGrant::to(user.clone()).since(Since::Now)).await.unwrap();
    submit(&phone, Draft::message(text("own"))).await;
    let oldest = submit(&room, Draft::message(text("oldest"))).await;
    let more_than_a_page = (0..60).map(|_| Draft::message(text("a")));
    room.publish(more_than_a_page.collect()).await.unwrap();
    let device = Scratch::new().unwrap();
    let timeline = Outbox::open(bob.clone(), device.path()).await.unwrap().timeline(&team);
    let all = PageQuery::newest().with_limit(100);
    let window = bob.window(&team, all).await.unwrap();
    both_count(&inbox, &timeline, &team, 61).await;
    room.redact(oldest).await.unwrap();
    both_count(&inbox, &timeline, &team, 60).await;
    phone.mark_read(Offset(62)).await.unwrap();
    both_count(&inbox, &timeline, &team, 2).await;
    assert_eq!(bob.summary(&team).await.unwrap().unread, 2);
    ann.grant(&team, NewGrant::to(user.clone()).since(Since::Beginning)).await.unwrap();
    equals_page(&window, &room, all).await;

    cluster.kill9(cluster.owner_of(&team).await.unwrap()).await.unwrap();
    submit(&room, Draft::message(text("after"))).await;
    both_count(&inbox, &timeline, &team, 3).await;
    equals_page(&window, &room, all).await;
    assert_eq!(inbox.borrow().by_recency()[0].0, &team);

    ann.revoke(&team, Some(user)).await.unwrap();
    until(inbox, "one room", |inbox| matches!(inbox.status, ViewStatus::Live) && inbox.rooms.len() == 1)
        .await;
    until(window.snapshots(), "no grant", |shown| {
        matches!(&shown.status, ViewStatus::Failed(error) if error.is_missing_grant())
            && shown.messages.is_empty()
    })
    .await;
}
