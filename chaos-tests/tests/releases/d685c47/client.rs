//! A program that follows 0.7's manual of the Rust client.

use std::error::Error as AnyError;
use std::fs;
use std::io::Cursor;
use std::path::Path;
use std::sync::mpsc;
use std::time::Duration;

use futures::StreamExt;
use roomkeeper_client::protocol::{CreateOk, Data, From};
use roomkeeper_client::types::{MessageId, NotifyLevel, NotifySetting, Offset, RoomName, Timestamp, UserId};
use roomkeeper_client::{
    Badge, Badges, Client, ClientConfig, CurrentMessage, Delivery, Description, Download, Draft, Event, FileLinks, Hit,
    Line, MessageLine, NewFile, NewGrant, NewRoom, Outbox, PageQuery, ReactionTotal, Search, SearchQuery, Summary, SummaryQuery, Timeline, message,
};
use tokio::time::timeout;

type Done<T = ()> = Result<T, Box<dyn AnyError>>;

const LONG: Duration = Duration::from_secs(120);
const YEAR_2100: Timestamp = Timestamp(4_102_444_800_000);
const QUESTION: &str = "question menu.txt @";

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

/// Returns a message's words, and whether it is stored.
fn describe(line: &Line) -> Option<(String, bool)> {
    let Line::Message(MessageLine { message, attributes, .. }) = line else { return None };
    let Data::Json(json) = &message.data else { return None };
    let mut words = vec![String::from_utf8_lossy(json).replace('"', "")];
    words.extend(attributes.files.iter().flatten().map(|file| file.name.clone()));
    words.extend(attributes.mentions.as_ref().map(|_| "@".to_owned()));
    words.extend(attributes.in_thread.then(|| "thread".to_owned()));
    Some((words.join(" "), matches!(message.delivery, Delivery::Stored(_))))
}

/// Waits until the timeline shows the stored question.
async fn shown(timeline: &Timeline) -> Done {
    let expected = [(QUESTION.to_owned(), true)];
    let mut changes = timeline.changes();
    loop {
        let lines: Vec<_> = timeline.snapshot().lines.iter().filter_map(describe).collect();
        if lines == expected {
            return Ok(());
        }
        let changed = timeout(LONG, changes.changed()).await;
        changed.map_err(|_| format!("the timeline shows {lines:?}, not {expected:?}"))??;
    }
}

async fn say(client: &Client, room: &RoomName, draft: Draft) -> Result<(), roomkeeper_client::Error> {
    let room = client.room(room.clone());
    room.publish_pipelined(vec![draft]).await?.await?;
    Ok(())
}

/// Bob starts a conversation with Ann, and mentions her in a question with a file, at offset 2. Returns the question's id.
async fn ask(bob: &Client, name: &RoomName) -> Done<MessageId> {
    let room = bob.room(name.clone());
    for is_repeated in [false, true] {
        let settings = NewRoom::with_members(["ann".parse()?]).with_meta(r#"{"title":"Lunch"}"#);
        let CreateOk { existed, .. } = room.create_if_missing(settings).await?;
        assert_eq!(existed, is_repeated);
    }
    let question = MessageId::generate();
    let draft = Draft::message(text("question")).mentioning(["ann".parse()?]);
    room.publish_with_files(question, draft, &mut [NewFile::from_bytes("menu.txt", "soup")]).await?;
    Ok(question)
}

/// Leaves in `device` Ann's copy of a conversation, with unsent mentions, a thread's reply and a stream. Beside them is an export of
/// the room.
pub async fn store(url: &str, device: &Path) -> Done {
    let pair: RoomName = "pair".parse()?;
    let bob = client(url, "bob")?;
    let question = ask(&bob, &pair).await?;
    let mut chunks = Box::pin(bob.export_room(&pair).await?);
    let mut export = Vec::new();
    while let Some(chunk) = chunks.next().await {
        export.extend_from_slice(&chunk?);
    }
    fs::create_dir_all(device)?;
    fs::write(device.join("export.jsonl"), export)?;

    let outbox = Outbox::open(client(url, "ann")?, device.join("ann")).await?;
    let timeline = outbox.timeline(&pair);
    shown(&timeline).await?;
    outbox.disconnect();
    let submit = |draft: Draft| -> Done<MessageId> { Ok(outbox.submit(&pair, vec![draft])?.ids()[0]) };
    submit(Draft::message(text("everyone")).mentioning_all())?;
    submit(Draft::message(text("answer")).in_thread(question).mentioning(["bob".parse()?]))?;
    let stream = submit(Draft::stream(text("stream")))?;
    submit(Draft::part(stream, text("Hel")).at_part_index(0))?;
    submit(Draft::end(stream, text("lo")))?;
    outbox.close().await;
    Ok(())
}

/// `folder` is empty.
pub async fn run(url: &str, folder: &Path) -> Done {
    let ann = client(url, "ann")?;
    let bob = client(url, "bob")?;
    let talk: RoomName = "talk".parse()?;
    let question = ask(&bob, &talk).await?;
    timeout(LONG, use_badges(&ann, &talk)).await??;
    timeout(LONG, use_receipts(&ann, &bob, &talk)).await??;
    use_thread(&ann, &bob, &talk, question).await?;
    use_files(&ann, &talk, folder).await?;
    join_late(url, &bob, &talk).await?;

    bob.restrict(&talk, "ann".parse()?, Some(YEAR_2100)).await?;
    let refusal = say(&ann, &talk, Draft::message(text("hello?"))).await.err().ok_or("not restricted")?;
    assert_eq!((refusal.restricted_until(), refusal.reason()), (Some(YEAR_2100), None));
    timeout(LONG, subscribe(&ann, folder)).await?
}

/// The first examples of the README.
async fn subscribe(ann: &Client, folder: &Path) -> Done {
    let name: RoomName = "general".parse()?;
    let room = ann.room(name.clone());
    let mut subscription = room.subscribe(From::Latest).await?;
    room.publish(vec![message(text("hello"))]).await?;
    let Some(Event::Items(items)) = subscription.next().await.transpose()? else { return Err("expected items".into()) };
    assert_eq!(items[0].offset, Offset(1));

    let outbox = Outbox::open(ann.clone(), folder.join("outbox")).await?;
    let receipt = outbox.send(&name, text("done"))?;
    receipt.saved().await?;
    receipt.await?;
    outbox.close().await;
    let window = ann.window(&name, PageQuery::around(items[0].id)).await?;
    window.snapshots().wait_for(|snapshot| snapshot.messages.len() == 2).await?;
    Ok(())
}

/// Cat starts with nothing unread, and sends a photo byte for byte.
async fn join_late(url: &str, bob: &Client, talk: &RoomName) -> Done {
    let cat = client(url, "cat")?;
    bob.grant(talk, NewGrant::to("cat".parse()?).without_unread()).await?;
    assert_eq!(cat.summary(talk).await?.counts().total(), 0);

    assert!(!NewFile::from_bytes("menu.txt", "soup").may_keep_location().await?);
    let bytes = b"\xff\xd8\xff\xd9";
    let mut photo = [NewFile::from_bytes("photo.jpg", &bytes[..]).original()];
    assert!(photo[0].may_keep_location().await?);
    let question = MessageId::generate();
    cat.room(talk.clone()).publish_with_files(question, Draft::message(text("photo")), &mut photo).await?;
    assert_eq!(read(bob.download(talk, photo[0].attachment().id).await?).await?, bytes);

    say(bob, talk, Draft::message(text("nice")).in_thread(question)).await?;
    let Summary { thread_unread, thread_mentions, replies, .. } = cat.summary(talk).await?;
    assert_eq!((thread_unread, thread_mentions, replies), (1, 0, 0));
    Ok(())
}

async fn use_badges(ann: &Client, talk: &RoomName) -> Done {
    let user: UserId = "ann".parse()?;
    ann.inbox().await?.wait_for(|inbox| inbox.badge(YEAR_2100).mentions > 0).await?;
    let Badge { rooms, messages, mentions, .. } = loop {
        let Badges { users, is_incomplete, .. } = ann.unread(Some(vec![user.clone()]), Some("talk".to_owned())).await?;
        if !is_incomplete {
            break users[&user];
        }
    };
    assert_eq!((rooms, messages, mentions), (1, 1, 1));

    let muted = NotifySetting { level: NotifyLevel::Mentions, muted_until: Some(YEAR_2100) };
    assert_eq!(ann.notify(talk, None, muted).await?, muted);
    let Summary { notify, member_count, first_members, mentions, default_level: _, restricted_until: _, .. } =
        ann.summary_with(talk, SummaryQuery::of(user)).await?;
    assert_eq!((notify, member_count, first_members.len(), mentions), (muted, 2, 2, 1));
    Ok(())
}

async fn use_receipts(ann: &Client, bob: &Client, talk: &RoomName) -> Done {
    let title = r#"{"title":"Soup"}"#;
    let reader: UserId = "ann".parse()?;
    bob.describe(talk, Description::default().with_meta(title).with_receipts(true)).await?;
    let room = bob.room(talk.clone());
    let mut summaries = room.watch_summary_with(SummaryQuery::default().with_seen()).await?;
    ann.room(talk.clone()).mark_read(Offset(2)).await?;
    loop {
        let Some(Summary { seen, meta, receipts, .. }) = summaries.next().await.ok_or("no summary")?.summary else { continue };
        if seen.is_some_and(|seen| seen.get(&reader) == Some(&Offset(2))) {
            assert_eq!((meta, receipts), (Some(title.into()), true));
            return Ok(());
        }
    }
}

async fn use_thread(ann: &Client, bob: &Client, talk: &RoomName, question: MessageId) -> Done {
    for words in ["soup?", "salad?"] {
        say(bob, talk, Draft::message(text(words)).in_thread(question)).await?;
    }
    say(ann, talk, Draft::message(text("+1")).referring_to(question).quiet()).await?;
    assert_eq!(ann.room(talk.clone()).mark_thread_read(question, Offset(3)).await?, Offset(3));
    let query = PageQuery::newest().with_unread_replies();
    let CurrentMessage { unread_replies, reaction_totals, .. } = ann.page(talk, query).await?.messages.remove(0);
    let ReactionTotal { data, users, own, .. } = &reaction_totals[0];
    assert_eq!((unread_replies, &data[..], *users, own.len()), (1, &br#""+1""#[..], 1, 1));

    let thread = ann.window(talk, PageQuery::newest().in_thread(question)).await?;
    timeout(LONG, thread.snapshots().wait_for(|snapshot| snapshot.messages.len() == 2)).await??;
    thread.mark_read().await?;
    assert_eq!(ann.page(talk, query).await?.messages[0].unread_replies, 0);
    Ok(())
}

async fn use_files(ann: &Client, talk: &RoomName, folder: &Path) -> Done {
    let path = folder.join("menu.txt");
    fs::write(&path, "soup")?;
    let (progress, reported) = mpsc::channel();
    let order = NewFile::from_reader("order", Cursor::new(b"salad")).await?.with_media_type("text/plain");
    let mut order = order.on_progress(move |sent| progress.send(sent).unwrap());
    let files = [ann.upload(talk, &mut order).await?, ann.upload(talk, &mut NewFile::open(&path).await?).await?];
    assert_eq!(reported.try_iter().last(), Some(order.attachment().size));
    say(ann, talk, Draft::message(text("attached")).with_files(files.clone())).await?;

    let mut search: Search = ann.search(SearchQuery::new("attached").in_room(talk.clone()).having_file());
    let mut hits = Vec::new();
    while let Some(page) = search.next_page().await? {
        hits.extend(page);
    }
    assert!(!search.has_more() && !search.is_incomplete());
    let [Hit { room, message, snippet, life: _, .. }] = &hits[..] else { return Err("expected one hit".into()) };
    assert_eq!((room, message.item.files(), snippet[1].as_str()), (talk, &files[..], "attached"));

    let download = ann.download(talk, files[0].id).await?;
    assert_eq!((download.name(), download.size()), ("order", Some(5)));
    assert_eq!(read(download).await?, b"salad");
    assert_eq!(read(ann.download(talk, files[1].id).await?).await?, fs::read(path)?);
    let FileLinks { urls, expires: _, .. } = ann.links(talk, vec![files[0].id]).await?;
    assert!(urls[&files[0].id].contains("ticket="));
    Ok(())
}

async fn read(mut download: Download) -> Done<Vec<u8>> {
    let mut bytes = Vec::new();
    while let Some(chunk) = download.next_chunk().await? {
        bytes.extend_from_slice(&chunk);
    }
    Ok(bytes)
}
