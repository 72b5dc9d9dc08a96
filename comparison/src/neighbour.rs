//! A noisy neighbour: one user repeats the most expensive legal commands, while another publishes to a room of its own.

use std::collections::HashMap;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use futures::{StreamExt, TryStreamExt, stream};
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use uuid::Builder;

use crate::figures::{Figure, Figures};
use crate::load::{Access, Load, Pace};
use crate::recovery::{CHAT, largest_mib};
use crate::run::{Run, Settings};
use crate::servers::Servers;
use crate::systems::{Cluster, Roomkeeper};
use crate::wire::{Connection, Dialect, Endpoint, Event, Handler, Message, Opcode, Upgrade, json};

/// The connections that the user may have to each node. The default depends on the machine's limit of open files.
const CONNECTIONS_PER_NODE: usize = 100;
const ROOMS: usize = 4;
const PARTS: usize = 4_096;
const LARGE_BYTES: usize = 65_000;
/// More than one command may edit.
const LARGE_MESSAGES: usize = 75;
const PROBE: Load = Load { rooms: 1, publishers: 1, pace: Pace::Rate(100), access: Access::Direct, ..CHAT };
const POLL: Duration = Duration::from_millis(100);
/// How long a connection waits after `rate_limited`, whatever it is told. Without it, the trial would measure its own client.
const RETRY_PAUSE: Duration = Duration::from_millis(250);

pub(crate) async fn measure(program: &Path, servers: &mut Servers, settings: &Settings) -> Result<Figures> {
    let limits = format!("[gateway]\nmax_connections_per_user = {CONNECTIONS_PER_NODE}\n");
    let cluster = Roomkeeper::start_limited(program, servers, &limits).await?;
    let run = Run { cluster, pids: servers.pids(), settings };
    let mut rooms = Vec::new();
    let mut writer = Noisy::connect(run.cluster.address(), Arc::default()).await?;
    for number in 0..ROOMS {
        rooms.push(writer.fill(format!("noisy.{number}")).await?);
    }
    drop(writer);

    let (quiet, early_mib) = probe(&run, "quiet").await?;
    let step_downs_before = servers.count_in_logs("kind=StepDown")?;
    let counts = Arc::new(Counts::default());
    let addresses = run.cluster.addresses().into_iter().flat_map(|address| [address; CONNECTIONS_PER_NODE]);
    let connecting = stream::iter(addresses).map(|address| Noisy::connect(address, counts.clone()));
    let connections: Vec<_> = connecting.buffered(16).try_collect().await?;
    let mut noise = JoinSet::new();
    for (index, connection) in connections.into_iter().enumerate() {
        let room = rooms[index / Habit::ALL.len() % ROOMS].clone();
        noise.spawn(connection.repeat(Habit::ALL[index % Habit::ALL.len()], room));
    }
    let (noisy, peak_mib) = tokio::select! {
        probed = probe(&run, "beside") => probed?,
        Some(ended) = noise.join_next() => match ended?? {},
    };
    let served = counts.served.load(Ordering::Relaxed);
    ensure!(served > 0, "none of the expensive commands was served");
    Ok(Figures::from([
        (Figure::P99BeforeMillis, quiet),
        (Figure::P99Millis, noisy),
        (Figure::P99Growth, noisy / quiet),
        (Figure::EarlyMib, early_mib),
        (Figure::PeakMib, peak_mib),
        (Figure::OwnerChanges, (servers.count_in_logs("kind=StepDown")? - step_downs_before) as f64),
        (Figure::Served, served as f64),
        (Figure::Refused, counts.refused.load(Ordering::Relaxed) as f64),
    ]))
}

/// Publishes to a new room for half of the duration. Returns the p99 of its acks, and the most memory that a node had.
async fn probe(run: &Run<'_, Roomkeeper>, group: &str) -> Result<(f64, f64)> {
    let mut running = run.start(PROBE, run.cluster.create(group, PROBE).await?).await?;
    let began = Instant::now();
    let mut mib_max: f64 = 0.0;
    while began.elapsed() < run.settings.duration / 2 {
        running.watch(POLL).await?;
        mib_max = mib_max.max(largest_mib(&run.pids)?);
    }
    let figures = run.finish(running, group, Figures::new()).await?;
    Ok((*figures.get(&Figure::P99Millis).context("the probe got no ack")?, mib_max))
}

/// What one connection repeats.
#[derive(Debug, Clone, Copy)]
enum Habit {
    /// Reads a page of long streams.
    Page,
    /// Watches a summary with many unread items, and ends the watch.
    Summary,
    /// Lists the rooms with all details.
    List,
    /// Edits more large messages than one command may, which is refused after they are read.
    Edit,
    /// Writes a long stream, and redacts it.
    Redact,
    /// Asks for pages, and never reads them.
    Stall,
}

impl Habit {
    const ALL: [Self; 6] = [Self::Page, Self::Summary, Self::List, Self::Edit, Self::Redact, Self::Stall];
}

/// A room with large messages, and long streams behind them.
#[derive(Clone)]
struct Room {
    name: String,
    large: Vec<Value>,
}

/// The replies to the user's commands.
#[derive(Default)]
struct Counts {
    served: AtomicU64,
    refused: AtomicU64,
}

/// Hands every reply over as it is, also an error.
struct Replies;

impl Dialect for Replies {
    fn publish(&self, _: Message<'_>, _: &mut Vec<u8>) {
        unreachable!("this connection only makes requests")
    }

    fn parse(&mut self, frame: &[u8], handler: Handler<'_>) -> Result<usize> {
        if frame.starts_with(br#"{"id":"#) {
            handler(Event::Reply(frame))?;
        }
        Ok(frame.len())
    }
}

struct Noisy {
    connection: Connection,
    counts: Arc<Counts>,
}

impl Noisy {
    async fn connect(address: SocketAddr, counts: Arc<Counts>) -> Result<Self> {
        let upgrade =
            Upgrade { path: "/v1/ws".into(), subprotocol: Some(json::SUBPROTOCOL), opcode: Opcode::Text };
        let greeting = vec![frame("hello", &json!({ "user": "eve" }))];
        let endpoint = Endpoint { address, upgrade: Some(upgrade), dialect: Box::new(Replies), greeting };
        Ok(Self { connection: Connection::open(endpoint).await?, counts })
    }

    /// Sends a command until no limit refuses it. Returns the code of any other error.
    async fn call(&mut self, command: &str, fields: &Value) -> Result<Option<String>> {
        let request = frame(command, fields);
        loop {
            let reply = self.connection.request(&request).await?;
            // Parsing a long reply would take the servers' cores.
            let error = match reply.starts_with(br#"{"id":1,"ok""#) {
                true => Value::Null,
                false => serde_json::from_slice::<HashMap<String, Value>>(&reply)?
                    .remove("error")
                    .unwrap_or_default(),
            };
            if error["retry"] != true {
                self.counts.served.fetch_add(1, Ordering::Relaxed);
                return Ok(error["code"].as_str().map(str::to_owned));
            }
            self.counts.refused.fetch_add(1, Ordering::Relaxed);
            sleep(RETRY_PAUSE).await;
            if command == "publish" || command == "redact" || command == "edit" {
                // After an unknown outcome, the room takes no publish until this.
                self.connection.request(&frame("leave", &json!({ "room": fields["room"] }))).await?;
            }
        }
    }

    async fn ok(&mut self, command: &str, fields: &Value) -> Result<()> {
        match self.call(command, fields).await? {
            Some(code) => bail!("{command} failed with {code}"),
            None => Ok(()),
        }
    }

    async fn fill(&mut self, name: String) -> Result<Room> {
        let large: Vec<_> = (0..LARGE_MESSAGES).map(|_| new_id()).collect();
        for ids in large.chunks(15) {
            let messages: Vec<_> =
                ids.iter().map(|id| json!({ "id": id, "data": "x".repeat(LARGE_BYTES) })).collect();
            self.ok("publish", &json!({ "room": name, "messages": messages })).await?;
        }
        for _ in 0..3 {
            self.write_stream(&name).await?;
        }
        Ok(Room { name, large })
    }

    async fn write_stream(&mut self, room: &str) -> Result<Value> {
        let stream = new_id();
        let open = json!({ "id": stream, "stream": "open", "data": 1 });
        self.ok("publish", &json!({ "room": room, "messages": [open] })).await?;
        for _ in 0..PARTS / 512 {
            let part = |_| json!({ "id": new_id(), "stream": "part", "ref": stream, "data": 1 });
            self.ok("publish", &json!({ "room": room, "messages": (0..512).map(part).collect::<Vec<_>>() }))
                .await?;
        }
        Ok(stream)
    }

    async fn repeat(mut self, habit: Habit, Room { name, large }: Room) -> Result<Infallible> {
        let page = json!({ "room": name, "from": "latest" });
        let summary = json!({ "room": name, "view": "~cluster:summary" });
        loop {
            match habit {
                Habit::Page => self.ok("page", &page).await?,
                Habit::Summary => {
                    self.ok("watch", &summary).await?;
                    self.ok("unwatch", &summary).await?;
                }
                Habit::List => {
                    self.ok("rooms", &json!({ "limit": 1_000, "page": 100, "last": true, "consumer": "c" }))
                        .await?;
                }
                Habit::Edit => {
                    let edits: Vec<_> =
                        large.iter().map(|id| json!({ "id": new_id(), "ref": id, "data": 1 })).collect();
                    let code = self.call("edit", &json!({ "room": name, "messages": edits })).await?;
                    ensure!(code.as_deref() == Some("too_large"), "the edit ended with {code:?}");
                }
                Habit::Redact => {
                    let redaction = json!({ "id": new_id(), "ref": self.write_stream(&name).await? });
                    self.ok("redact", &json!({ "room": name, "messages": [redaction] })).await?;
                }
                Habit::Stall => {
                    (0..20).for_each(|_| self.connection.send(&frame("page", &page)));
                    self.connection.flush().await?;
                    std::future::pending().await
                }
            }
        }
    }
}

fn frame(command: &str, fields: &Value) -> Vec<u8> {
    format!(r#"{{"id":1,"{command}":{fields}}}"#).into()
}

fn new_id() -> Value {
    Builder::from_random_bytes(rand::random()).into_uuid().to_string().into()
}
