//! The claim: **the Rust client opens the outboxes and cached rooms that every release stored**, and sends what is unsent.
//!
//! The tests have one thread, so an outbox stays offline until they connect it.

use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use chaos_tests::cluster::Cluster;
use chaos_tests::scratch::Scratch;
use futures::stream;
use roomkeeper_client::protocol::{Data, ErrorCode};
use roomkeeper_client::types::{ItemKind, Offset, RoomName};
use roomkeeper_client::{
    Client, ClientConfig, Delivery, GrantSource, Line, MessageLine, Outbox, PageQuery, Timeline,
    TimelineStatus,
};
use tokio::time::timeout;

use super::LIMIT;

type Done<T = ()> = Result<T, Box<dyn Error>>;

/// A copy of a release's `device`, and a new node.
struct Device {
    cluster: Cluster,
    folder: Scratch,
}

impl Device {
    async fn of(release: &str) -> Done<Self> {
        let folder = Scratch::new()?;
        let stored = Path::new("tests/releases").join(release).join("device");
        assert!(Command::new("cp").arg("-r").arg(stored).arg(folder.path()).status()?.success());
        Ok(Self { cluster: Cluster::start(1).await?, folder })
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join("device").join(name)
    }

    fn client(&self, user: &str) -> Done<Client> {
        Ok(Client::new(ClientConfig {
            user: Some(user.parse()?),
            deadline: LIMIT,
            connect_timeout: LIMIT,
            handshake_timeout: LIMIT,
            idle_timeout: LIMIT,
            answer_timeout: LIMIT,
            ..ClientConfig::new([self.cluster.url(0)])
        })?)
    }

    async fn open_offline(&self, user: &str, name: &str) -> Done<Outbox> {
        let outbox = Outbox::open_keeping_expired(self.client(user)?, self.path(name)).await?;
        outbox.disconnect();
        let view = outbox.view();
        assert!(view.durable && view.problem.is_none(), "{:?}", view.problem);
        Ok(outbox)
    }

    /// Gives the node the room that the device has cached.
    async fn import(&self, room: &RoomName) -> Done {
        let export = stream::iter([Ok(fs::read(self.path("export.jsonl"))?.into())]);
        self.client("ann")?.import_room(room, export, true, Some(GrantSource::Saved)).await?;
        Ok(())
    }
}

fn describe_data(data: &Data) -> String {
    match data {
        Data::Json(json) => String::from_utf8_lossy(json).replace('"', ""),
        Data::Binary(bytes) => format!("{:?}", bytes.to_vec()),
        Data::Withheld => "withheld".to_owned(),
    }
}

fn describe(line: &Line) -> String {
    let MessageLine { message, attributes, edited, .. } = match line {
        Line::Message(line) if line.attributes.is_redacted => return "redacted".to_owned(),
        Line::Message(line) => line,
        Line::Event(item) => return format!("{:?}", item.attributes.kind),
        _ => return "gap".to_owned(),
    };
    let mut words = vec![describe_data(&message.data)];
    words.extend(attributes.files.iter().flatten().map(|file| file.name.clone()));
    let marks = [
        ("edited", edited.is_some()),
        ("quiet", attributes.is_quiet && attributes.reference.is_some() && attributes.stream.is_none()),
        ("@", attributes.mentions.is_some()),
        ("thread", attributes.in_thread),
        ("unsent", !matches!(message.delivery, Delivery::Stored(_))),
    ];
    words.extend(marks.into_iter().filter(|(_, is_set)| *is_set).map(|(mark, _)| mark.to_owned()));
    words.join(" ")
}

/// Waits until the timeline shows these lines, and then the unsent ones.
async fn shows(timeline: &Timeline, stored: &[&str], unsent: &[&str]) -> Done {
    let stored = stored.iter().map(ToString::to_string);
    let expected: Vec<_> = stored.chain(unsent.iter().map(|words| format!("{words} unsent"))).collect();
    let mut changes = timeline.changes();
    loop {
        let lines: Vec<_> = timeline.snapshot().lines.iter().map(describe).collect();
        if lines == expected {
            return Ok(());
        }
        let changed = timeout(LIMIT, changes.changed()).await;
        changed.map_err(|_| format!("the timeline shows {lines:?}, not {expected:?}"))??;
    }
}

#[tokio::test]
async fn read_mark_and_refusal_of_0_2_are_kept() -> Done {
    let device = Device::of("89fa779").await?;
    let outbox = device.open_offline("ann", "").await?;
    let messages = outbox.view().messages;
    let listed: Vec<_> =
        messages.iter().map(|it| format!("{}: {}", it.room, describe_data(&it.data))).collect();
    let unsent = ["grüße", "[1]", "[0, 255]", "together"];
    assert_eq!(listed[..2], ["poll:device: no vote", "seen: reply"]);
    assert_eq!(listed[2..], unsent.map(|words| format!("unsent: {words}")));
    assert!(
        matches!(&messages[0].state, Delivery::Refused(error) if error.code() == Some(ErrorCode::Invalid))
    );

    let seen = outbox.timeline(&"seen".parse()?);
    shows(&seen, &["mine", "read", "unread"], &["reply"]).await?;
    let snapshot = seen.snapshot();
    assert!(matches!(snapshot.status, TimelineStatus::Stale) && snapshot.unread == 1 && !snapshot.has_older);
    // The room was on the release's cluster.
    assert!(outbox.discard(messages[1].id));
    drop(seen);

    outbox.connect();
    let room = "unsent".parse()?;
    shows(&outbox.timeline(&room), &unsent, &[]).await?;
    let page = device.client("ann")?.page(&room, PageQuery::newest()).await?;
    assert!(page.messages.iter().map(|it| it.item.id).eq(messages[2..].iter().map(|it| it.id)));
    Ok(())
}

#[tokio::test]
async fn changes_of_two_users_of_0_3_are_sent() -> Done {
    let device = Device::of("62b355e").await?;
    let outbox = device.open_offline("ann", "").await?;
    let kinds: Vec<_> =
        outbox.view().messages.iter().map(|it| outbox.attributes(it.id).unwrap_or_default().kind).collect();
    assert_eq!(
        kinds,
        [ItemKind::Message, ItemKind::Message, ItemKind::Edit, ItemKind::Redaction, ItemKind::Message]
    );
    shows(&outbox.timeline(&"seen".parse()?), &["uno edited", "redacted", "Grant", "reaction quiet"], &[])
        .await?;
    outbox.connect();
    outbox.drained().await?;
    outbox.close().await?;

    let outbox = device.open_offline("bob", "").await?;
    outbox.connect();
    shows(&outbox.timeline(&"unsent".parse()?), &["uno edited", "redacted", "reaction quiet", "of bob"], &[])
        .await
}

/// The export has the room's first life, which only the stored lineage connects with the device's copy.
#[tokio::test]
async fn streams_of_0_4_continue_in_a_restored_room() -> Done {
    const WRITTEN: &[&str] = &["question", "reply", "answer", "Hel", "lo", "unfinished"];
    let (device, room) = (Device::of("c704809").await?, "seen".parse()?);
    device.import(&room).await?;
    let outbox = device.open_offline("ann", "ann").await?;
    let timeline = outbox.timeline(&room);
    shows(&timeline, &[WRITTEN, &["lost"]].concat(), WRITTEN).await?;
    outbox.connect();
    shows(&timeline, &[WRITTEN, WRITTEN].concat(), &[]).await?;
    let restored = timeline.snapshot().restored.ok_or("no restore")?;
    assert_eq!((restored.from, restored.lost.len()), (Offset(7), 1));
    Ok(())
}

#[tokio::test]
async fn conversation_of_0_5_and_later_continues() -> Done {
    const CACHED: &[&str] = &["Grant", "question menu.txt @"];
    const QUEUED: &[&str] = &["everyone @", "answer @ thread", "stream", "Hel", "lo"];
    for release in &super::RELEASES[4..] {
        let (device, room) = (Device::of(release).await?, "pair".parse()?);
        device.import(&room).await?;
        let outbox = device.open_offline("ann", "ann").await?;
        let timeline = outbox.timeline(&room);
        shows(&timeline, CACHED, QUEUED).await?;
        let messages = outbox.window(&room, PageQuery::newest()).snapshots().borrow().messages.clone();
        let shapes: Vec<_> = messages.iter().map(|it| (it.item.files().len(), it.parts.len())).collect();
        assert_eq!(shapes, [(1, 0), (0, 0), (0, 0), (0, 2)], "{release}");
        outbox.connect();
        shows(&timeline, &[CACHED, QUEUED].concat(), &[]).await?;

        let bob = "bob".parse()?;
        let page = device.client("ann")?.page(&room, PageQuery::newest()).await?;
        assert_eq!(
            page.messages.iter().filter(|message| message.item.mentions(&bob)).count(),
            2,
            "{release}"
        );
    }
    Ok(())
}
