//! A program against what 89fa779 added to the Rust client. The node runs the release's example apps.

use std::error::Error as AnyError;
use std::path::Path;
use std::time::Duration;

use roomkeeper_client::protocol::{Codec, Data, ErrorCode, From, RoomOptions};
use roomkeeper_client::types::{Offset, RoomName, Via};
use roomkeeper_client::{
    Client, ClientConfig, Connection, ConnectionState, Delivery, Entry, Error, FileError, Gap, GapReason,
    Message, Outbox, OutboxView, Proven, Receipt, Roots, Route, StorageError, Timeline, TimelineStatus,
    TimelineView, Unsent, ViewSnapshot, ViewStatus, message,
};

type Done = Result<(), Box<dyn AnyError>>;

const LONG: Duration = Duration::from_secs(120);

fn client(url: &str, user: &str) -> Result<Client, Box<dyn AnyError>> {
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

fn text(data: &Data) -> String {
    match data {
        Data::Json(bytes) => String::from_utf8_lossy(bytes).replace('"', ""),
        Data::Binary(bytes) => format!("{:?}", bytes.to_vec()),
        Data::Withheld => "withheld".to_owned(),
    }
}

fn describe(data: &Data, delivery: &Delivery) -> String {
    let state = match delivery {
        Delivery::Queued(_) | Delivery::Sending => "unsent".to_owned(),
        Delivery::Stored(offset) => format!("at {}", offset.get()),
        Delivery::Refused(error) => error.code().map_or("refused", ErrorCode::name).to_owned(),
        Delivery::Uncertain => "uncertain".to_owned(),
        _ => "unknown".to_owned(),
    };
    format!("{} {state}", text(data))
}

/// Waits until the timeline shows these entries.
async fn shown(timeline: &Timeline, expected: &[&str]) -> Result<TimelineView, Box<dyn AnyError>> {
    let mut changes = timeline.changes();
    loop {
        let view = timeline.view();
        let line = |entry: &Entry| match entry {
            Entry::Message(Message { id: _, delivery, from: _, is_own: _, time: _, data }) => {
                describe(data, delivery)
            }
            Entry::Gap(Gap { first, last, reason }) => {
                format!("{first} to {last} {}", *reason == GapReason::Trimmed)
            }
        };
        let lines: Vec<_> = view.entries.iter().map(line).collect();
        if lines == expected {
            return Ok(view);
        }
        let changed = tokio::time::timeout(LONG, changes.changed()).await;
        changed.map_err(|_| format!("the timeline shows {lines:?}, not {expected:?}"))??;
    }
}

/// Leaves a cached room, a refused message and unsent ones in `device`.
pub async fn store(url: &str, device: &Path) -> Done {
    let (seen, unsent): (RoomName, RoomName) = ("seen".parse()?, "unsent".parse()?);
    let outbox = Outbox::open(client(url, "ann")?, device).await?;
    let timeline = outbox.timeline(&seen);
    outbox.send(&seen, Data::json_string("mine"))?.await?;
    client(url, "bob")?.publish(&seen, vec![message(Data::json_string("read"))]).await?;
    shown(&timeline, &["mine at 1", "read at 2"]).await?;
    timeline.mark_read();
    client(url, "bob")?.publish(&seen, vec![message(Data::json_string("unread"))]).await?;
    shown(&timeline, &["mine at 1", "read at 2", "unread at 3"]).await?;
    outbox
        .send(&"poll:device".parse()?, Data::json_string("no vote"))?
        .await
        .expect_err("the app refuses it");

    outbox.disconnect();
    outbox.send(&seen, Data::json_string("reply"))?;
    outbox.send(&unsent, Data::json_string("grüße"))?;
    let discarded = outbox.send(&unsent, Data::json_string("discarded"))?;
    discarded.saved().await?;
    assert!(outbox.discard(discarded.ids()[0]));
    outbox.send_all(&unsent, vec![Data::json("[1]")?, Data::Binary(vec![0, 255].into())])?;
    outbox.send_together(&unsent, Data::json_string("together"))?.saved().await?;
    outbox.close().await;
    Ok(())
}

/// `device` is a copy of what the release's [`store`] left. Needs a runtime with one thread, so that the outbox stays offline at first.
pub async fn run(url: &str, device: &Path) -> Done {
    let ann = client(url, "ann")?;
    let outbox = Outbox::open(ann.clone(), device).await?;
    outbox.disconnect();
    assert!(matches!(Outbox::open(ann.clone(), device).await, Err(StorageError::InUse { folder: _ })));
    open_device(&ann, &outbox).await?;
    use_app(&ann, &outbox).await?;
    outbox.close().await;
    use_rooms(&ann).await
}

async fn open_device(ann: &Client, outbox: &Outbox) -> Done {
    let OutboxView { messages, durable, problem } = outbox.view();
    assert!(durable && problem.is_none(), "{problem:?}");
    let line = |Unsent { id: _, room, data, written: _, state }: &Unsent| {
        format!("{room}: {}", describe(data, state))
    };
    let expected = [
        "poll:device: no vote invalid",
        "seen: reply unsent",
        "unsent: grüße unsent",
        "unsent: [1] unsent",
        "unsent: [0, 255] unsent",
        "unsent: together unsent",
    ];
    assert_eq!(messages.iter().map(line).collect::<Vec<_>>(), expected);

    let seen = outbox.timeline(&"seen".parse()?);
    let TimelineView { status, entries: _, unread, has_older, owner: _ } =
        shown(&seen, &["mine at 1", "read at 2", "unread at 3", "reply unsent"]).await?;
    assert!(
        matches!(status, TimelineStatus::Stale) && unread == 1 && !has_older,
        "{status:?} {unread} {has_older}"
    );
    // The room was on the release's cluster.
    assert!(outbox.discard(messages[1].id));
    drop(seen);

    outbox.connect();
    outbox.drained().await;
    let unsent = outbox.timeline(&"unsent".parse()?);
    shown(&unsent, &["grüße at 1", "[1] at 2", "[0, 255] at 3", "together at 4"]).await?;
    unsent.rejoin();
    unsent.load_older().await?;
    unsent.connection().wait_for(|connection| matches!(connection.state, ConnectionState::Online)).await?;
    let stored = ann.room("unsent".parse()?).history(From::Last(4), 10).await?;
    assert!(stored.items.iter().map(|item| item.id).eq(messages[2..].iter().map(|message| message.id)));
    assert_eq!((stored.items[0].via, stored.more_held), (Via::Client, false));

    let mut changes = outbox.changes();
    let again: Receipt = outbox.retry(messages[0].id)?.expect("the refused message is there");
    assert_eq!(again.await.err().and_then(|error| error.code()), Some(ErrorCode::Invalid));
    Ok(changes.changed().await?)
}

async fn use_app(ann: &Client, outbox: &Outbox) -> Done {
    let poll = ann.room("poll:lunch".parse()?);
    let mut result = poll.watch("result", None).await?;
    let vote = Data::json(r#"{"type":"vote","choice":"soup"}"#)?;
    assert_eq!(outbox.send(poll.name(), vote.clone())?.answers().await?, ["1"]);
    assert_eq!(ann.as_user("bob".parse()?).publish(poll.name(), vec![message(vote)]).await?.answers, ["2"]);
    result
        .wait_for(|ViewSnapshot { value, status }| {
            value == r#"{"soup":2}"# && matches!(status, ViewStatus::Live)
        })
        .await?;
    let Connection { state, losses: _ } = poll.connection().borrow().clone();
    assert!(matches!(state, ConnectionState::Online), "{state:?}");
    Ok(())
}

async fn use_rooms(ann: &Client) -> Done {
    let name: RoomName = "ledger".parse()?;
    let options = RoomOptions {
        retain_ms: None,
        retain_messages: None,
        retain_bytes: None,
        presence: None,
        max_members: None,
        proofs: Some(true),
    };
    let life = ann.create_room(&name, options, None).await?.life;
    ann.publish(&name, vec![message(Data::json("1")?), message(Data::json("2")?)]).await?;
    assert_eq!(ann.proof_keys().await?.len(), 1);
    assert_eq!(ann.checkpoint(&name).await?.lines().nth(1), Some("2"));
    let Proven { offset, message, proof } = ann.proofs(&name, (life, 2), Some(Offset(2))).await?.remove(0);
    assert_eq!((offset, message.is_some(), proof.len()), (Offset(2), true, 1));
    assert_eq!(ann.consistency(&name, life, (1, 2)).await?.len(), 1);

    let room = ann.room(name);
    assert_eq!(room.reset_cursor(Some("bob".parse()?), "phone".parse()?, Offset(2)).await?, Offset(2));
    assert_eq!(room.cursor_of("bob".parse()?, "phone".parse()?).await?, Offset(2));
    let mut events = room.subscribe(From::Latest).await?;
    ann.delete_room(room.name()).await?;
    assert!(matches!(futures::StreamExt::next(&mut events).await, Some(Err(Error::Deleted))));
    let _: FileError = Roots::read(Path::new("no such file")).expect_err("there is no such file");
    Ok(())
}
