//! A program against what 62b355e added to the Rust client. The node runs the release's example apps.

use std::error::Error as AnyError;
use std::path::Path;
use std::time::Duration;

use futures::{StreamExt, TryStreamExt};
use roomkeeper_client::protocol::{Codec, Data, From};
use roomkeeper_client::types::{Access, Action, ItemKind, MessageId, Offset, OptionsChange, RoomName, Since};
use roomkeeper_client::{
    Client, ClientConfig, Draft, Event, Grant, GrantedRoom, Imported, Line, LogItem, LogPage, MessageLine,
    NewGrant, NewRoom, NodeReport, Notice, Outbox, RoomDetails, RoomPage, RoomQuery, Roots, Route, Timeline,
    TimelineSnapshot, message,
};

type Done<T = ()> = Result<T, Box<dyn AnyError>>;

const LONG: Duration = Duration::from_secs(120);
const CACHED: [&str; 4] = ["uno edited", "redacted", "Grant", "reaction quiet"];

fn client(url: &str, user: &str) -> Done<Client> {
    Ok(Client::new(ClientConfig {
        urls: vec![url.to_owned()],
        roots: Roots::default(),
        user: Some(user.parse()?),
        device: None,
        token: None,
        codec: Codec::Proto,
        route: Route::Frame,
        window: 16,
        buffer: 16,
        deadline: LONG,
        connect_timeout: LONG,
        handshake_timeout: LONG,
        idle_timeout: LONG,
        answer_timeout: LONG,
        hops_max: 4,
        fill_holes: true,
    })?)
}

fn describe(line: &Line) -> String {
    match line {
        Line::Message(MessageLine { pending: Some(_), .. }) => "pending".to_owned(),
        Line::Message(line) if line.attributes.is_redacted => "redacted".to_owned(),
        Line::Message(MessageLine { message, attributes, edited, .. }) => {
            let Data::Json(json) = &message.data else { return "no JSON".to_owned() };
            let edited = if edited.is_some() { " edited" } else { "" };
            let quiet = if attributes.is_quiet && attributes.reference.is_some() { " quiet" } else { "" };
            format!("{}{edited}{quiet}", String::from_utf8_lossy(json).replace('"', ""))
        }
        Line::Event(item) => format!("{:?}", item.attributes.kind),
        _ => "gap".to_owned(),
    }
}

/// Waits until the timeline shows these lines.
async fn shown(timeline: &Timeline, expected: &[&str]) -> Done {
    let mut changes = timeline.changes();
    loop {
        let TimelineSnapshot { lines, status: _, unread: _, has_older: _, owner: _, .. } = timeline.snapshot();
        let lines: Vec<_> = lines.iter().map(describe).collect();
        if lines == expected {
            return Ok(());
        }
        let changed = tokio::time::timeout(LONG, changes.changed()).await;
        changed.map_err(|_| format!("the timeline shows {lines:?}, not {expected:?}"))??;
    }
}

/// Queues two messages, an edit of the first and a redaction of the second. Returns the id of the first.
async fn write(outbox: &Outbox, room: &RoomName) -> Done<MessageId> {
    let sent = outbox.send_all(room, vec![Data::json_string("one"), Data::json_string("secret")])?;
    outbox.edit(room, sent.ids()[0], Data::json_string("uno"))?;
    outbox.redact(room, sent.ids()[1])?.saved().await?;
    Ok(sent.ids()[0])
}

fn reaction(to: MessageId) -> Draft {
    Draft::message(Data::json_string("reaction")).referring_to(to).quiet()
}

/// Leaves in `device` Ann's copy of a granted room, her unsent edit, redaction and reaction, and an unsent message of Bob.
pub async fn store(url: &str, device: &Path) -> Done {
    let seen: RoomName = "seen".parse()?;
    let unsent: RoomName = "unsent".parse()?;
    let ann = client(url, "ann")?;
    let bob = client(url, "bob")?;
    ann.room(seen.clone()).create_with(NewRoom::granted()).await?;
    let outbox = Outbox::open(ann.clone(), device).await?;
    let timeline = outbox.timeline(&seen);
    let first = write(&outbox, &seen).await?;
    outbox.drained().await;
    ann.grant(&seen, NewGrant::to("bob".parse()?)).await?;
    bob.room(seen).submit(vec![(MessageId::generate(), reaction(first))]).await?;
    shown(&timeline, &CACHED).await?;

    outbox.disconnect();
    let first = write(&outbox, &unsent).await?;
    outbox.submit(&unsent, vec![reaction(first)])?.saved().await?;
    outbox.close().await;

    let outbox = Outbox::open(bob, device).await?;
    outbox.disconnect();
    outbox.send(&unsent, Data::json_string("of bob"))?.saved().await?;
    outbox.close().await;
    Ok(())
}

/// `device` is a copy of what the release's [`store`] left. Needs a runtime with one thread, so that the outbox stays offline at first.
pub async fn run(url: &str, device: &Path) -> Done {
    let ann = client(url, "ann")?;
    let bob = client(url, "bob")?;
    open_device(&ann, &bob, device).await?;
    use_grants(&ann, &bob).await?;
    use_log(&ann).await?;
    manage(&ann, url).await
}

async fn open_device(ann: &Client, bob: &Client, device: &Path) -> Done {
    let outbox = Outbox::open(ann.clone(), device).await?;
    outbox.disconnect();
    let view = outbox.view();
    assert!(view.durable && view.problem.is_none(), "{:?}", view.problem);
    let kinds: Vec<_> = view.messages.iter().map(|unsent| outbox.attributes(unsent.id).unwrap_or_default().kind).collect();
    assert_eq!(kinds, [ItemKind::Message, ItemKind::Message, ItemKind::Edit, ItemKind::Redaction, ItemKind::Message]);
    shown(&outbox.timeline(&"seen".parse()?), &CACHED).await?;
    outbox.connect();
    outbox.drained().await;
    outbox.close().await;

    let outbox = Outbox::open(bob.clone(), device).await?;
    outbox.drained().await;
    shown(&outbox.timeline(&"unsent".parse()?), &["uno edited", "redacted", "reaction quiet", "of bob"]).await?;
    outbox.close().await;
    Ok(())
}

async fn use_grants(ann: &Client, bob: &Client) -> Done {
    let team: RoomName = "team".parse()?;
    ann.room(team.clone()).create_with(NewRoom::granted()).await?;
    let RoomDetails { access, info: _, .. } = ann.room_details(&team).await?;
    assert_eq!(access, Access::Granted);
    let mut notices = bob.notices(&"bob".parse()?).await?;
    let grant = NewGrant::to("bob".parse()?).actions([Action::History, Action::Subscribe]).since(Since::Now);
    let offset = ann.grant(&team, grant).await?;
    let _: Notice = notices.next().await.ok_or("no notice")??;
    let Grant { user, since, actions: _, .. } = ann.grants(&team).await?.remove(1);
    assert_eq!((user, since), ("bob".parse()?, offset));

    ann.publish(&team, vec![message(Data::json("1")?)]).await?;
    let mut query = RoomQuery::default();
    query.prefix = Some("team".to_owned());
    query.consumer = Some("phone".parse()?);
    let RoomPage { mut rooms, next: _, .. } = bob.granted_rooms(&query).await?;
    let GrantedRoom { unread, summary: _, actions: _, last: _, .. } = rooms.remove(0);
    assert_eq!(unread, Some(1));
    ann.revoke(&team, Some("bob".parse()?)).await?;
    assert!(bob.room(team).read_log(From::Last(1), 1).await.is_err_and(|error| error.is_missing_grant()));
    Ok(())
}

async fn use_log(ann: &Client) -> Done {
    let room = ann.room("notes".parse()?);
    let id = MessageId::generate();
    room.submit(vec![(id, Draft::message(Data::json("1")?))]).await?;
    room.edit(id, Data::json("2")?).await?;
    room.submit(vec![(MessageId::generate(), Draft::edit(id, Data::json("3")?))]).await?;
    room.redact(id).await?;
    let _: Draft = Draft::redaction(id);
    let LogPage { items, next, .. } = room.read_log(From::Last(4), 10).await?;
    let LogItem { attributes, offset, epoch: _, id: _, from: _, time: _, sent: _, via: _, data: _, .. } = &items[3];
    assert_eq!((attributes.kind, attributes.reference, *offset, next), (ItemKind::Redaction, Some(id), Offset(4), Offset(5)));
    let mut events = room.subscribe_log(From::Last(4)).await?;
    loop {
        if let Event::Log(items) = events.next().await.ok_or("no items")?? {
            assert!(items[0].attributes.is_redacted);
            return Ok(());
        }
    }
}

async fn manage(ann: &Client, url: &str) -> Done {
    let export = ann.export_room(&"notes".parse()?).await?.map_err(std::io::Error::other);
    let Imported { room, messages, life: _, .. } = ann.import_room(&"copy".parse()?, export, false).await?;
    assert_eq!(messages, 4);
    let mut change = OptionsChange::default();
    change.retain_messages = Some(Some(2));
    assert_eq!(ann.set_options(&room, change).await?.retain_messages, Some(2));

    let poll: RoomName = "poll:lunch".parse()?;
    ann.publish(&poll, vec![message(Data::json(r#"{"type":"vote","choice":"soup"}"#)?)]).await?;
    assert!(!ann.app_rows(&poll, None, None).await?.rows.is_empty());
    let NodeReport { map, version, not_ready: _, .. } = ann.report_of(url, None).await?;
    assert!(version.is_some_and(|version| version.format >= 3));
    assert!(ann.copy_at(&map.nodes[0], &room).await?.is_some());
    Ok(())
}
