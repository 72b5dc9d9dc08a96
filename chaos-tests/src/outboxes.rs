//! Clients with outboxes, of both SDKs, that live through a run: besides what is done to the nodes, their own networks fail and
//! they are restarted. In the end every outbox is empty, and the rooms have what was sent, once and in order.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use roomkeeper_bench::read_back::read_log;
use roomkeeper_client::protocol::Data;
use roomkeeper_client::{Client, ClientConfig, Outbox, Timeline};
use roomkeeper_types::RoomName;
use serde_json::json;
use tokio::process::{Child, Command};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use crate::admission;
use crate::client_link::{ClientLink, Weather};

/// Rooms that all of them write to.
const ROOMS: [&str; 3] = ["outboxes-1", "outboxes-2", "outboxes-3"];
/// Between two sends of a client: up to this.
const PAUSE: Duration = Duration::from_millis(400);
/// Probability that a client is restarted after a send.
const RESTART: f64 = 0.01;
/// A client's network works for up to so long, then fails for up to a second.
const GOOD: Duration = Duration::from_secs(20);
/// For the outboxes to be sent once everything works.
const DRAIN_LIMIT: Duration = Duration::from_secs(60);

/// What each client sent to each room, in order.
type Sent = BTreeMap<String, BTreeMap<String, Vec<String>>>;

/// The clients while they run.
#[derive(Debug)]
pub struct Outboxes {
    folder: PathBuf,
    stop: watch::Sender<bool>,
    rust: Vec<JoinHandle<Result<Sent>>>,
    /// Sends until its standard input ends.
    typescript: Child,
    /// Each returns its link when that works for good.
    links: Vec<JoinHandle<ClientLink>>,
}

impl Outboxes {
    /// Starts that many clients of nodes with these URLs, half of them in TypeScript. Their data are kept in `folder`.
    ///
    /// # Errors
    /// There is no Node.js, or `clients/typescript` is not built.
    pub async fn start(count: usize, urls: &[String], folder: &Path, seed: u64) -> Result<Self> {
        std::fs::create_dir_all(folder)?;
        let mut rng = StdRng::seed_from_u64(seed);
        let stop = watch::Sender::new(false);
        let (mut rust, mut typescript, mut links) = (Vec::new(), Vec::new(), Vec::new());
        for k in 0..count {
            let link = ClientLink::open(urls.choose(&mut rng).context("there is no node")?).await?;
            let (url, seed) = (link.url().to_owned(), rng.random());
            links.push(tokio::spawn(change(link, StdRng::seed_from_u64(seed), stop.subscribe())));
            if k % 2 == 0 {
                let name = format!("rust{k}");
                let mut config = ClientConfig::new([url]);
                config.token = Some(admission::token()?.into());
                let (client, folder) = (Client::new(config)?, folder.join(&name));
                rust.push(tokio::spawn(live(name, client, folder, seed, stop.subscribe())));
            } else {
                typescript.push(json!({ "name": format!("typescript{k}"), "url": url }));
            }
        }
        let package = Path::new(env!("CARGO_MANIFEST_DIR")).join("../clients/typescript");
        ensure!(
            package.join("dist/index.js").exists(),
            "clients/typescript is not built: tools/npm.sh run build"
        );
        let settings = json!({
            "folder": folder, "rooms": ROOMS, "token": admission::token()?, "clients": typescript,
            "pauseMs": PAUSE.as_millis(), "restart": RESTART,
        });
        let typescript = Command::new("node")
            .arg(package.join("scripts/live.js"))
            .arg(settings.to_string())
            .stdin(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .context("node")?;
        Ok(Self { folder: folder.to_owned(), stop, rust, typescript, links })
    }

    /// Ends the sending, and checks the outboxes and the rooms. All nodes run. Returns what was there, in words.
    ///
    /// # Errors
    /// An outbox is not empty in time, or a room has not exactly what was sent.
    pub async fn finish(mut self, client: &Client) -> Result<String> {
        self.stop.send_replace(true);
        // They have to outlast the clients.
        let _links = try_join_all(self.links).await?;
        drop(self.typescript.stdin.take());
        let mut sent = Sent::new();
        for client in self.rust {
            sent.extend(client.await??);
        }
        let ended = timeout(DRAIN_LIMIT, self.typescript.wait()).await;
        let status = ended.context("the outboxes of the TypeScript clients are not empty in time")??;
        ensure!(status.success(), "the TypeScript clients ended with {status}");
        sent.extend(serde_json::from_slice::<Sent>(&std::fs::read(self.folder.join("sent.json"))?)?);
        let mut count = 0;
        for room in ROOMS {
            count += check(client, room, &sent).await.with_context(|| format!("room {room}"))?;
        }
        Ok(format!(
            "{} outboxes are empty, and their {count} messages are stored once and in order",
            sent.len()
        ))
    }
}

/// Compares a room with what was sent to it, and returns how many messages it has.
async fn check(client: &Client, room: &str, sent: &Sent) -> Result<usize> {
    let (mut log, mut trouble) = (BTreeMap::<String, Vec<String>>::new(), None);
    read_log(&client.room(room.parse()?), |items| {
        for item in items {
            match serde_json::from_slice::<String>(item.data.bytes()) {
                Ok(text) => {
                    let name = text.split(' ').next().unwrap_or_default().to_owned();
                    log.entry(name).or_default().push(text);
                }
                Err(error) => trouble = Some(error),
            }
        }
    })
    .await?;
    ensure!(trouble.is_none(), "a message is not a text: {trouble:?}");
    for (name, rooms) in sent {
        let (expected, got) =
            (rooms.get(room).cloned().unwrap_or_default(), log.remove(name).unwrap_or_default());
        if let Some(at) = (0..expected.len().max(got.len())).find(|at| expected.get(*at) != got.get(*at)) {
            let (expected, got) = (expected.get(at), got.get(at));
            anyhow::bail!("{name}: message {at} was sent as {expected:?} and is stored as {got:?}");
        }
    }
    ensure!(log.is_empty(), "messages of nobody: {log:?}");
    Ok(sent.values().filter_map(|rooms| rooms.get(room)).map(Vec::len).sum())
}

/// One client of the Rust SDK, until it is told to stop and its outbox is empty.
async fn live(
    name: String,
    client: Client,
    folder: PathBuf,
    seed: u64,
    stop: watch::Receiver<bool>,
) -> Result<Sent> {
    let mut rng = StdRng::seed_from_u64(seed);
    let rooms: Vec<RoomName> = ROOMS.iter().map(|room| room.parse()).collect::<Result<_, _>>()?;
    let (mut outbox, mut timelines) = begin(&client, &folder, &rooms).await?;
    let mut sent = BTreeMap::<String, Vec<String>>::new();
    for n in 0.. {
        if *stop.borrow() {
            break;
        }
        let room = rooms.choose(&mut rng).context("there are rooms")?;
        let count = if rng.random_bool(0.25) { 3 } else { 1 };
        let texts: Vec<String> = (0..count).map(|part| format!("{name} {n} {part}")).collect();
        outbox.send_all(room, texts.iter().map(|text| Data::json_string(text)).collect())?;
        sent.entry(room.to_string()).or_default().extend(texts);
        sleep(rng.random_range(Duration::ZERO..PAUSE)).await;
        if rng.random_bool(RESTART) {
            outbox.close().await?;
            drop(timelines);
            (outbox, timelines) = begin(&client, &folder, &rooms).await?;
        }
    }
    let drained = timeout(DRAIN_LIMIT, outbox.drained()).await;
    let left = outbox.view();
    ensure!(
        matches!(drained, Ok(Ok(()))) && left.messages.is_empty(),
        "{name}: the outbox is not empty: {left:?}"
    );
    ensure!(left.problem.is_none(), "{name}: {:?}", left.problem);
    outbox.close().await?;
    Ok(Sent::from([(name, sent)]))
}

/// Opens an outbox, and shows all rooms.
async fn begin(client: &Client, folder: &Path, rooms: &[RoomName]) -> Result<(Outbox, Vec<Timeline>)> {
    let outbox = Outbox::open(client.clone(), folder).await?;
    let timelines = rooms.iter().map(|room| outbox.timeline(room)).collect();
    Ok((outbox, timelines))
}

/// A client's network fails now and then, until everything has to work.
async fn change(link: ClientLink, mut rng: StdRng, mut stop: watch::Receiver<bool>) -> ClientLink {
    let faults = [Weather::Cut, Weather::Frozen, Weather::NoReplies];
    loop {
        let good = rng.random_range(Duration::ZERO..GOOD);
        if timeout(good, stop.wait_for(|stop| *stop)).await.is_ok() {
            return link;
        }
        link.set(faults.choose(&mut rng).copied().unwrap_or_default());
        sleep(rng.random_range(Duration::ZERO..Duration::from_secs(1))).await;
        link.set(Weather::Cut);
        link.set(Weather::Ok);
    }
}
