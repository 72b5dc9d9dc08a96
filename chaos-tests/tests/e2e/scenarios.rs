//! The Rust client against `clients/scenarios.json`, which the TypeScript client is run against too.
//!
//! The claim: **what is sent through an outbox is stored once and in order**, whatever happens to the network, the client's
//! process or the cluster, and the application can show what became of it. `SCENARIO=discarded` runs those with that word.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use chaos_tests::client_link::{ClientLink, Weather};
use chaos_tests::cluster::Cluster;
use chaos_tests::scratch::Scratch;
use futures::{TryStreamExt, stream};
use parking_lot::Mutex;
use roomkeeper_bench::read_back::read_log;
use roomkeeper_client::protocol::{Data, ErrorCode, RoomOptions};
use roomkeeper_client::types::{MessageId, RoomName};
use roomkeeper_client::{
    Client, ClientConfig, Connection, ConnectionState, Delivery, Entry, GapReason, Outbox, Receipt, Timeline,
    TimelineStatus, ViewSnapshot, ViewStatus, message,
};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::scenario_channel::Channel;

/// How long anything may take that a scenario waits for.
const LIMIT: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(20);
/// A node that was killed is started again after this time.
const DOWN: Duration = Duration::from_secs(1);

#[derive(Deserialize)]
struct Scenarios {
    scenarios: Vec<Scenario>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Scenario {
    name: String,
    fault: String,
    /// Of `examples/apps`, for the room. Its view `result` is watched.
    app: Option<String>,
    steps: Vec<Step>,
    log: Log,
    shown: Option<Vec<Value>>,
    #[serde(default)]
    unsent: Vec<Ended>,
    #[serde(default)]
    events: Vec<String>,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Log {
    Below(u64),
    Exactly(Vec<Value>),
}

#[derive(Debug, PartialEq, Deserialize)]
struct Ended {
    state: String,
    code: Option<ErrorCode>,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Step {
    Word(Word),
    Fields(Box<Fields>),
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Word {
    Drained,
    Restart,
    Discard,
    Retry,
    Rejoin,
    KillOwner,
    DeleteRoom,
    Backup,
    Restore,
    Grant,
    Revoke,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Fields {
    send: Vec<Value>,
    group: Option<Vec<Value>>,
    large: Option<usize>,
    large_group: Option<usize>,
    count: u64,
    count_from: u64,
    other: Vec<Value>,
    connection: Option<String>,
    network: Option<Weather>,
    until: Option<String>,
    room: Option<String>,
    stored: Option<Vec<Value>>,
    stored_at_least: Option<usize>,
    shown: Option<Vec<Value>>,
    view: Option<Value>,
    lost: Option<usize>,
    post: Vec<String>,
    edit: Option<[String; 2]>,
    redact: Option<String>,
    window: Option<Vec<Value>>,
    inbox: Option<Vec<Value>>,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn outbox_does_what_every_sdk_has_to_do() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../clients/scenarios.json");
    let Scenarios { scenarios } = serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap();
    let only = std::env::var("SCENARIO").unwrap_or_default();
    let cluster = Arc::new(tokio::sync::Mutex::new(Cluster::start(3).await.unwrap()));
    let mut failed = Vec::new();
    for scenario in scenarios.iter().filter(|scenario| scenario.name.contains(&only)) {
        let begun = Instant::now();
        let result = play(&cluster, scenario).await;
        println!("{:>8.2?}  {} ({})", begun.elapsed(), scenario.name, scenario.fault);
        if let Err(error) = result {
            println!("        FAILED: {error:#}");
            failed.push(&scenario.name);
        }
        cluster.lock().await.start_all().await.unwrap();
    }
    assert!(failed.is_empty(), "{failed:#?}");
}

async fn play(cluster: &Arc<tokio::sync::Mutex<Cluster>>, scenario: &Scenario) -> Result<()> {
    let mut player = Player::new(cluster.clone(), scenario.app.as_deref()).await?;
    for (number, step) in (1..).zip(&scenario.steps) {
        player.step(step).await.with_context(|| format!("step {number}"))?;
    }
    player.end(scenario).await.context("in the end")?;
    player.outbox.close().await?;
    Ok(())
}

/// A client whose network and process can fail, and another one that is always well.
struct Player {
    cluster: Arc<tokio::sync::Mutex<Cluster>>,
    room: RoomName,
    link: ClientLink,
    folder: Scratch,
    other: Client,
    outbox: Outbox,
    timeline: Timeline,
    channel: Channel,
    /// The exports of the last `backup`.
    backup: Vec<(RoomName, Vec<Bytes>)>,
    /// Of what this outbox was given last.
    receipt: Option<Receipt>,
    /// Of the room's app, from when it is looked at.
    view: Option<watch::Receiver<ViewSnapshot>>,
    /// States of the connection, in their order.
    events: Arc<Mutex<Vec<&'static str>>>,
}

impl Player {
    async fn new(cluster: Arc<tokio::sync::Mutex<Cluster>>, app: Option<&str>) -> Result<Self> {
        let urls = cluster.lock().await.urls();
        let kind = app.map_or("scenario-".to_owned(), |app| format!("{app}:"));
        let room: RoomName = format!("{kind}{}", MessageId::generate()).parse()?;
        if let Some(app) = app {
            let file = format!("{}/../examples/apps/{app}.ts", env!("CARGO_MANIFEST_DIR"));
            let (code, said) = cluster.lock().await.roomkeeper(&["app", "deploy", &file]).await?;
            ensure!(code == 0, "{app} cannot be deployed: {said}");
        }
        let (link, folder) = (ClientLink::open(&urls[0]).await?, Scratch::new()?);
        let events = Arc::default();
        let (outbox, timeline) = begin(&link, &folder, &room, &events).await?;
        let mut config = ClientConfig::new(urls);
        config.user = Some("other".parse()?);
        let other = Client::new(config)?;
        let name = format!("channel-{}", MessageId::generate()).parse()?;
        let channel = Channel::new(name, other.clone(), Client::new(through(&link)?)?);
        Ok(Self {
            cluster,
            room,
            link,
            folder,
            other,
            outbox,
            timeline,
            channel,
            backup: Vec::new(),
            receipt: None,
            view: None,
            events,
        })
    }

    async fn step(&mut self, step: &Step) -> Result<()> {
        let step = match step {
            Step::Word(word) => return self.act(*word).await,
            Step::Fields(fields) => fields,
        };
        for value in &step.send {
            self.send(vec![value.clone()])?;
        }
        if let Some(group) = &step.group {
            self.send(group.clone())?;
        }
        if let Some(size) = step.large {
            self.send(vec![json!("x".repeat(size))])?;
        }
        if let Some(size) = step.large_group {
            self.send(vec![json!("small"), json!("x".repeat(size))])?;
        }
        for n in step.count_from..step.count_from + step.count {
            self.send(vec![json!(n)])?;
        }
        for value in &step.other {
            self.other.room(self.room.clone()).publish(vec![message(data(value)?)]).await?;
        }
        match step.connection.as_deref() {
            None => {}
            Some("offline") => {
                self.outbox.disconnect();
                // Else the states after it might replace it before they are noted.
                until(async || {
                    ensure!(self.events.lock().last() == Some(&"offline"), "it is not offline");
                    Ok(())
                })
                .await?;
            }
            Some("online") => self.outbox.connect(),
            Some(other) => bail!("connection: {other}"),
        }
        if let Some(weather) = step.network {
            self.link.set(weather);
        }
        if let Some(state) = &step.until {
            // When it is noted, as above.
            until(async || same(&self.events.lock().last().copied(), &Some(state.as_str()))).await?;
        }
        if let Some(status) = &step.room {
            until(async || same(status_name(&self.timeline.view().status), status.as_str())).await?;
        }
        if let Some(stored) = &step.stored {
            until(async || same(&self.log().await?, stored)).await?;
        }
        if let Some(least) = step.stored_at_least {
            until(async || {
                ensure!(self.log().await?.len() >= least, "less is stored");
                Ok(())
            })
            .await?;
        }
        if let Some(value) = &step.view {
            let view = match self.view.take() {
                Some(view) => view,
                None => {
                    let room = Client::new(through(&self.link)?)?.room(self.room.clone());
                    room.watch("result", None).await?
                }
            };
            until(async || {
                let ViewSnapshot { value: shown, status } = view.borrow().clone();
                ensure!(matches!(status, ViewStatus::Live), "the view is not live: {status:?}");
                same(&serde_json::from_slice(&shown)?, value)
            })
            .await?;
            self.view = Some(view);
        }
        if let Some(shown) = &step.shown {
            until(async || same(&self.shown()?, shown)).await?;
        }
        if step.lost.is_some() {
            until(async || same(&self.timeline.snapshot().restored.map(|it| it.lost.len()), &step.lost))
                .await?;
        }
        self.step_in_channel(step).await
    }

    async fn step_in_channel(&mut self, step: &Fields) -> Result<()> {
        for text in &step.post {
            self.channel.post(text).await?;
        }
        if let Some([first, text]) = &step.edit {
            self.channel.edit(first, text).await?;
        }
        if let Some(first) = &step.redact {
            self.channel.redact(first).await?;
        }
        if let Some(messages) = &step.window {
            until(async || same(&self.channel.window().await?, messages)).await?;
        }
        if let Some(lines) = &step.inbox {
            until(async || same(&self.channel.inbox().await?, lines)).await?;
        }
        Ok(())
    }

    async fn act(&mut self, word: Word) -> Result<()> {
        let unsent = self.outbox.view().messages.first().map(|message| message.id);
        match word {
            Word::Drained => timeout(2 * LIMIT, self.drained()).await.context("not drained")?,
            Word::Restart => {
                self.outbox.clone().close().await?;
                self.receipt = None;
                (self.outbox, self.timeline) =
                    begin(&self.link, &self.folder, &self.room, &self.events).await?;
            }
            Word::Discard => {
                ensure!(self.outbox.discard(unsent.context("nothing is unsent")?), "it was sent")
            }
            Word::Retry => {
                self.outbox.retry(unsent.context("nothing is unsent")?)?.context("nothing to retry")?;
            }
            Word::Rejoin => self.timeline.rejoin(),
            Word::KillOwner => {
                let owner = {
                    let mut cluster = self.cluster.lock().await;
                    let owner = cluster.owner_of(&self.room).await?;
                    cluster.kill9(owner).await?;
                    owner
                };
                let cluster = self.cluster.clone();
                tokio::spawn(async move {
                    sleep(DOWN).await;
                    cluster.lock().await.start_unready(owner)
                });
            }
            Word::DeleteRoom => self.other.delete_room(&self.room).await?,
            Word::Backup => {
                let channel = self.channel.exists.then(|| self.channel.name.clone());
                self.backup.clear();
                for room in channel.into_iter().chain([self.room.clone()]) {
                    let export: Vec<Bytes> = self.other.export_room(&room).await?.try_collect().await?;
                    self.backup.push((room, export));
                }
            }
            Word::Restore => {
                for (room, export) in self.backup.clone() {
                    self.other
                        .import_room(&room, stream::iter(export.into_iter().map(Ok)), true, None)
                        .await?;
                }
            }
            Word::Grant => self.channel.grant().await?,
            Word::Revoke => self.channel.revoke().await?,
        }
        Ok(())
    }

    /// Everything is as expected.
    async fn end(&mut self, scenario: &Scenario) -> Result<()> {
        self.act(Word::Drained).await?;
        let log = match &scenario.log {
            Log::Below(end) => (0..*end).map(Value::from).collect(),
            Log::Exactly(log) => log.clone(),
        };
        same(&self.log().await?, &log)?;
        until(async || {
            let (shown, all) = (self.shown()?, scenario.shown.as_ref().unwrap_or(&log));
            // The newest ones: older ones are loaded when somebody asks for them.
            ensure!(!shown.is_empty() || all.is_empty(), "nothing is shown");
            same(&shown, &all[all.len().saturating_sub(shown.len())..].to_vec())
                .with_context(|| format!("the timeline is {:?}", self.timeline.view().status))
        })
        .await?;
        let left = self.outbox.view();
        let ended = left.messages.iter().map(|message| match &message.state {
            Delivery::Refused(error) => Ended { state: "refused".into(), code: error.code() },
            other => Ended { state: format!("{other:?}"), code: None },
        });
        same(&ended.collect::<Vec<_>>(), &scenario.unsent)?;
        ensure!(left.durable, "not durable: {:?}", left.problem);
        // The outbox has a connection of its own, so it may be drained before the timeline is online again.
        until(async || {
            let events = self.events.lock().clone();
            let mut expected = scenario.events.iter().peekable();
            for event in &events {
                expected.next_if(|expected| *expected == event);
            }
            ensure!(expected.peek().is_none(), "missing {:?} among {events:?}", expected.collect::<Vec<_>>());
            Ok(())
        })
        .await
    }

    fn send(&mut self, values: Vec<Value>) -> Result<()> {
        let values = values.iter().map(data).collect::<Result<_>>()?;
        self.receipt = Some(self.outbox.send_all(&self.room, values)?);
        Ok(())
    }

    /// Waits until nothing is queued, and for the reply to the last publish. The room may deliver a message before that reply.
    /// If the next step held the reply back, the outbox would publish nothing more.
    async fn drained(&mut self) {
        // `end` checks what was refused.
        drop(self.outbox.drained().await);
        if let Some(receipt) = self.receipt.take() {
            // A refusal is a reply too.
            drop(receipt.answers().await);
        }
    }

    /// The content of all messages of the room.
    async fn log(&self) -> Result<Vec<Value>> {
        let mut log = Vec::new();
        read_log(&self.other.room(self.room.clone()), |items| {
            log.extend(items.iter().map(|item| value(&item.data)));
        })
        .await?;
        log.into_iter().collect()
    }

    /// The content of what the timeline shows as stored, behind the last gap: there is one if the room went on by more than
    /// 1,000 messages while the connection was broken.
    fn shown(&self) -> Result<Vec<Value>> {
        let entries = self.timeline.view().entries;
        let newest = entries.rsplit(|entry| matches!(entry, Entry::Gap(_))).next().unwrap_or_default();
        let stored = newest.iter().filter_map(|entry| match entry {
            Entry::Message(message) if matches!(message.delivery, Delivery::Stored(_)) => Some(&message.data),
            _ => None,
        });
        stored.map(value).collect()
    }
}

/// Of a client behind the link.
fn through(link: &ClientLink) -> Result<ClientConfig> {
    let mut config = ClientConfig::new([link.url()]);
    config.user = Some("ann".parse()?);
    Ok(config)
}

/// Starts a client on that folder, whose connection is noted.
async fn begin(
    link: &ClientLink,
    folder: &Scratch,
    room: &RoomName,
    events: &Arc<Mutex<Vec<&'static str>>>,
) -> Result<(Outbox, Timeline)> {
    let outbox = Outbox::open(Client::new(through(link)?)?, folder.path()).await?;
    let timeline = outbox.timeline(room);
    let (mut connection, events) = (timeline.connection(), events.clone());
    tokio::spawn(async move {
        let mut lost = 0;
        loop {
            let Connection { state, losses } = connection.borrow_and_update().clone();
            // Between two looks the connection may have been lost and made anew.
            if losses > lost {
                events.lock().push("waiting");
            }
            lost = losses;
            events.lock().push(name(&state));
            if connection.changed().await.is_err() {
                break;
            }
        }
    });
    Ok((outbox, timeline))
}

/// The state names of `docs/sdk-connection.md`.
fn name(state: &ConnectionState) -> &'static str {
    match state {
        ConnectionState::Offline => "offline",
        ConnectionState::Connecting => "connecting",
        ConnectionState::Online => "online",
        ConnectionState::Waiting(_) => "waiting",
        _ => "failed",
    }
}

fn status_name(status: &TimelineStatus) -> &'static str {
    match status {
        TimelineStatus::Stale => "stale",
        TimelineStatus::Live => "live",
        TimelineStatus::Deleted => "deleted",
        _ => "failed",
    }
}

fn data(value: &Value) -> Result<Data> {
    Ok(Data::json(serde_json::to_vec(value)?)?)
}

fn value(data: &Data) -> Result<Value> {
    Ok(serde_json::from_slice(data.bytes())?)
}

fn same<T: PartialEq + std::fmt::Debug + ?Sized>(got: &T, expected: &T) -> Result<()> {
    let short = |value: &T| format!("{value:?}").chars().take(300).collect::<String>();
    ensure!(got == expected, "expected {}, got {}", short(expected), short(got));
    Ok(())
}

/// Waits until a check passes; its last complaint if it never does.
async fn until(mut check: impl AsyncFnMut() -> Result<()>) -> Result<()> {
    let begun = Instant::now();
    loop {
        match check().await {
            Err(error) if begun.elapsed() > LIMIT => return Err(error),
            Err(_) => sleep(POLL).await,
            Ok(()) => return Ok(()),
        }
    }
}

/// A user's client, on a folder of its own.
async fn client_of(cluster: &Cluster, user: &str) -> (Outbox, Scratch) {
    let mut config = ClientConfig::new(cluster.urls());
    config.user = Some(user.parse().unwrap());
    let folder = Scratch::new().unwrap();
    (Outbox::open(Client::new(config).unwrap(), folder.path()).await.unwrap(), folder)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn timeline_shows_the_newest_page_what_is_missing_and_what_is_unread() {
    let cluster = &Cluster::start(3).await.unwrap();
    cluster.wait_owners_settled().await.unwrap();
    let room: RoomName = format!("timeline-{}", MessageId::generate()).parse().unwrap();
    let options = RoomOptions { retain_messages: Some(100), ..RoomOptions::default() };
    cluster.client().room(room.clone()).create_with(options.into()).await.unwrap();
    let (bob, _bobs) = client_of(cluster, "bob").await;
    for n in 0..120 {
        bob.send(&room, data(&json!(n)).unwrap()).unwrap();
    }
    bob.drained().await.unwrap();

    let (ann, _anns) = client_of(cluster, "ann").await;
    let timeline = ann.timeline(&room);
    until(async || same(status_name(&timeline.view().status), "live")).await.unwrap();
    let view = timeline.view();
    assert_eq!((view.entries.len(), view.unread, view.has_older), (50, 100, true));
    timeline.load_older().await.unwrap();
    let view = timeline.view();
    let Some(Entry::Gap(gap)) = view.entries.first() else { panic!("{:?}", view.entries.first()) };
    assert_eq!((gap.first.get(), gap.last.get(), gap.reason), (1, 20, GapReason::Trimmed));
    assert_eq!((view.entries.len(), view.unread, view.has_older), (101, 100, false));

    timeline.mark_read();
    assert_eq!(timeline.view().unread, 0);
    // Another device knows when it joins after the position has reached the server.
    until(async || {
        let (elsewhere, _folder) = client_of(cluster, "ann").await;
        let timeline = elsewhere.timeline(&room);
        until(async || same(status_name(&timeline.view().status), "live")).await?;
        same(&timeline.view().unread, &0)
    })
    .await
    .unwrap();
}
