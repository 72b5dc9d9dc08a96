//! A program against what c704809 added to the Rust client.

use std::error::Error as AnyError;
use std::fs;
use std::path::Path;
use std::time::Duration;

use futures::{StreamExt, stream};
use roomkeeper_client::protocol::{Data, From};
use roomkeeper_client::types::{Direction, ItemRole, MessageId, Offset, Only, Progress, RoomName, Start, Timestamp};
use roomkeeper_client::{
    Client, ClientConfig, CurrentMessage, Delivery, Draft, Event, GrantSource, Imported, Inbox, Line, MessageLine, MessagePage,
    NewGrant, NewRoom, Outbox, PageQuery, Restored, Summary, SummarySnapshot, Timeline, Window, WindowSnapshot,
};
use tokio::time::timeout;

type Done<T = ()> = Result<T, Box<dyn AnyError>>;

const LONG: Duration = Duration::from_secs(120);
/// What a timeline shows after [`write`].
const WRITTEN: [&str; 6] = ["question", "reply", "answer", "Hel", "lo", "unfinished"];

fn client(url: &str, user: &str) -> Done<Client> {
    Ok(Client::new(ClientConfig {
        user: Some(user.parse()?),
        deadline: LONG,
        connect_timeout: LONG,
        handshake_timeout: LONG,
        idle_timeout: LONG,
        answer_timeout: LONG,
        ..ClientConfig::new([url])
    })?)
}

fn text(words: &str) -> Data {
    Data::json_string(words)
}

fn describe(line: &Line) -> String {
    let Line::Message(MessageLine { message, .. }) = line else { return "no message".to_owned() };
    match &message.data {
        _ if !matches!(message.delivery, Delivery::Stored(_)) => "pending".to_owned(),
        Data::Json(json) => String::from_utf8_lossy(json).replace('"', ""),
        _ => "no JSON".to_owned(),
    }
}

/// Waits until the timeline shows these groups of lines.
async fn shown(timeline: &Timeline, groups: &[&[&str]]) -> Done {
    let expected = groups.concat();
    let mut changes = timeline.changes();
    loop {
        let lines: Vec<_> = timeline.snapshot().lines.iter().map(describe).collect();
        if lines == expected {
            return Ok(());
        }
        let changed = timeout(LONG, changes.changed()).await;
        changed.map_err(|_| format!("the timeline shows {lines:?}, not {expected:?}"))??;
    }
}

/// Queues a thread with a reply and an ended stream, and a stream that stays open.
fn write(outbox: &Outbox, room: &RoomName) -> Done {
    let submit = |draft: Draft| -> Done<MessageId> { Ok(outbox.submit(room, vec![draft])?.ids()[0]) };
    let question = submit(Draft::message(text("question")))?;
    submit(Draft::message(text("reply")).referring_to(question))?;
    let answer = submit(Draft::stream(text("answer")).referring_to(question))?;
    submit(Draft::part(answer, text("Hel")))?;
    submit(Draft::end(answer, text("lo")))?;
    submit(Draft::stream(text("unfinished")))?;
    Ok(())
}

async fn say(client: &Client, room: &RoomName, draft: Draft) -> Done {
    let room = client.room(room.clone());
    room.submit_pipelined(vec![(MessageId::generate(), draft)]).await?.await?;
    Ok(())
}

async fn export(client: &Client, room: &RoomName) -> Done<Vec<u8>> {
    let mut chunks = Box::pin(client.export_room(room).await?);
    let mut file = Vec::new();
    while let Some(chunk) = chunks.next().await {
        file.extend_from_slice(&chunk?);
    }
    Ok(file)
}

async fn import(client: &Client, room: &RoomName, file: Vec<u8>) -> Done {
    let chunks = stream::iter([Ok(file.into())]);
    let Imported { kept_removals: _, .. } = client.import_room_with_grants(room, chunks, true, Some(GrantSource::Saved)).await?;
    Ok(())
}

/// Leaves in `device` Ann's copy of a restored room, with unsent replies and streams for it. Beside them is an export of the room's
/// first life, which only the stored lineage connects with the copy.
pub async fn store(url: &str, device: &Path) -> Done {
    let seen: RoomName = "seen".parse()?;
    let ann = client(url, "ann")?;
    ann.room(seen.clone()).create_with(NewRoom::granted()).await?;
    fs::create_dir_all(device)?;
    let outbox = Outbox::open(ann.clone(), device.join("ann")).await?;
    let timeline = outbox.timeline(&seen);
    write(&outbox, &seen)?;
    shown(&timeline, &[&WRITTEN]).await?;
    let file = export(&ann, &seen).await?;
    fs::write(device.join("export.jsonl"), &file)?;
    import(&ann, &seen, file).await?;
    say(&client(url, "ann")?, &seen, Draft::message(text("lost"))).await?;
    shown(&timeline, &[&WRITTEN, &["lost"]]).await?;

    outbox.disconnect();
    write(&outbox, &seen)?;
    outbox.close().await;
    Ok(())
}

/// `device` is a copy of what the release's [`store`] left. Needs a runtime with one thread, so that the outbox stays offline at first.
pub async fn run(url: &str, device: &Path) -> Done {
    let seen: RoomName = "seen".parse()?;
    let ann = client(url, "ann")?;
    open_device(&ann, &seen, device).await?;
    let question = use_pages(&ann, &seen).await?;
    use_window(&ann, &seen, question).await?;
    timeout(LONG, use_inbox(&ann, &client(url, "bob")?)).await??;
    timeout(LONG, follow_restore(&ann)).await?
}

async fn open_device(ann: &Client, seen: &RoomName, device: &Path) -> Done {
    import(ann, seen, fs::read(device.join("export.jsonl"))?).await?;
    let outbox = Outbox::open_keeping_expired(ann.clone(), device.join("ann")).await?;
    outbox.disconnect();
    let view = outbox.view();
    assert!(view.durable && view.problem.is_none(), "{:?}", view.problem);
    let timeline = outbox.timeline(seen);
    shown(&timeline, &[&WRITTEN, &["lost"], &["pending"; 6]]).await?;
    outbox.connect();
    shown(&timeline, &[&WRITTEN, &WRITTEN]).await?;
    let Restored { from, lost, .. } = timeline.snapshot().restored.ok_or("no restore")?;
    assert_eq!((from, lost.len()), (Offset(7), 1));
    outbox.close().await;
    Ok(())
}

/// Reads what the device has sent. Returns the id of its question.
async fn use_pages(ann: &Client, seen: &RoomName) -> Done<MessageId> {
    let mut roots = PageQuery::newest().with_limit(2);
    roots.only = Some(Only::Roots);
    let MessagePage { messages, previous, next, head, life: _, .. } = ann.page(seen, roots).await?;
    assert_eq!((next, head, messages[1].progress), (Offset(13), Offset(13), Some(Progress::Streaming)));
    let CurrentMessage { item, replies, edited: _, reactions: _, latest_reactions: _, .. } = &messages[0];
    assert_eq!((item.role(), *replies), (ItemRole::Message, 2));

    let room = ann.room(seen.clone());
    let thread = room.page(PageQuery::new(Start::Beginning, Direction::Forward).in_thread(item.id)).await?;
    let CurrentMessage { parts, progress, .. } = &thread.messages[1];
    assert_eq!((parts.concat(), *progress), (br#""Hel""lo""#.to_vec(), Some(Progress::Ended)));
    let older = roots.continuing(previous.ok_or("no older page")?, Direction::Backward);
    for query in [older, PageQuery::at(Timestamp(1)), PageQuery::around(item.id)] {
        assert_eq!(room.page(query).await?.messages[0].item.offset, Offset(1));
    }
    Ok(item.id)
}

async fn use_window(ann: &Client, seen: &RoomName, question: MessageId) -> Done {
    let window: Window = ann.window(seen, PageQuery::newest().in_thread(question).with_limit(1)).await?;
    window.load_older().await?;
    window.load_newer().await?;
    say(ann, seen, Draft::message(text("later reply")).referring_to(question)).await?;
    let mut snapshots = window.snapshots();
    let snapshot = timeout(LONG, snapshots.wait_for(|snapshot| snapshot.messages.len() == 3)).await??.clone();
    let WindowSnapshot { root, has_newer, has_older: _, status: _, .. } = snapshot;
    assert_eq!((root.map(|root| root.item.id), has_newer), (Some(question), false));
    Ok(())
}

async fn use_inbox(ann: &Client, bob: &Client) -> Done {
    let team: RoomName = "team".parse()?;
    ann.room(team.clone()).create_with(NewRoom::granted()).await?;
    ann.grant(&team, NewGrant::to("bob".parse()?)).await?;
    let mut inbox = bob.inbox().await?;
    say(ann, &team, Draft::message(text("news"))).await?;
    let listed: Inbox = inbox.wait_for(|inbox| inbox.rooms.get(&team).is_some_and(|room| room.unread == 1)).await?.clone();
    assert_eq!(listed.by_recency()[0].0, &team);

    let Summary { last, life: _, first: _, head: _, committed: _, actions: _, retain_ms: _, .. } = bob.summary(&team).await?;
    let room = bob.room(team);
    let mut summaries = room.watch_summary().await?;
    assert_eq!(room.mark_read(last.ok_or("no last message")?.item.offset).await?, Offset(2));
    loop {
        let SummarySnapshot { summary, status: _, .. } = summaries.next().await.ok_or("no summary")?;
        if summary.is_some_and(|summary| summary.unread == 0) {
            return Ok(());
        }
    }
}

async fn follow_restore(ann: &Client) -> Done {
    let notes: RoomName = "notes".parse()?;
    say(ann, &notes, Draft::message(text("kept"))).await?;
    let file = export(ann, &notes).await?;
    say(ann, &notes, Draft::message(text("lost"))).await?;
    let room = ann.room(notes.clone());
    let mut events = room.subscribe_log(From::Last(1)).await?;
    while !matches!(events.next().await.ok_or("no items")??, Event::Log(_)) {}
    import(ann, &notes, file).await?;
    loop {
        if let Event::Restored { from, .. } = events.next().await.ok_or("no restore")?? {
            assert_eq!(from, Offset(2));
            return Ok(());
        }
    }
}
