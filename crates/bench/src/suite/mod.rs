//! The benchmarks of `roomkeeper bench`. They measure a cluster from outside, with ordinary clients.
//!
//! Every figure counts what the clients have seen: acks that arrived, messages that were delivered. The
//! measured span begins after a warm-up and ends before the clients stop.

mod app;
mod cursors;
mod fanout;
mod grants;
mod heartbeats;
mod nodes;
mod pages;
mod publish;
mod rooms;
mod slow;
mod subscribers;
mod view;

use std::cell::RefCell;
use std::time::Duration;

use anyhow::Result;
use clap::{Args, Subcommand};
use futures::stream::{self, StreamExt, TryStreamExt};
use roomkeeper_client::protocol::ErrorCode;
use roomkeeper_client::types::RoomName;
use roomkeeper_client::{Client, ClientConfig, ClusterMap, Error, Room, Route};
use serde::Serialize;

use crate::publish::{Payload, SIZE_MIN, Span};
use crate::{CodecArg, numbers, unique_prefix};

/// Sockets that are opened, and rooms that are deleted, at the same time.
const AT_ONCE: usize = 64;

/// Maximum of unacknowledged publishes per socket at a fixed rate. Enough for a stall of several seconds.
const WINDOW: usize = 16_384;

/// The cluster to measure.
#[derive(Debug)]
pub struct Target {
    /// Its nodes and shards.
    pub map: ClusterMap,
    /// The settings that clients connect with.
    pub config: ClientConfig,
    /// An HTTP client that is authorized on the admin ports.
    pub admin: reqwest::Client,
    /// Turns a node's admin address into the URL of its metrics.
    pub metrics_url: fn(&str) -> String,
}

/// The result of a run.
#[derive(Debug)]
pub struct Outcome {
    /// The report's lines, as text or JSON, or the reason why the measurement failed.
    pub report: Result<Vec<String>>,
    /// Rooms that could not be deleted afterwards.
    pub leftover_rooms: Vec<(RoomName, Error)>,
}

/// A benchmark with its flags.
#[derive(Debug, Args)]
pub struct Benchmark {
    #[command(subcommand)]
    command: BenchCommand,
}

#[derive(Debug, Subcommand)]
enum BenchCommand {
    /// Acked messages per second, with many publishes in flight
    Publish(publish::PublishArgs),
    /// Time from a publish to its ack, at a given rate
    Latency(publish::LatencyArgs),
    /// Deliveries per second to the subscribers of one room
    Fanout(fanout::FanoutArgs),
    /// CPU and memory cost of idle clients
    Heartbeats(heartbeats::HeartbeatsArgs),
    /// Effect of slow subscribers on the others
    Slow(slow::SlowArgs),
    /// Whether many durable cursors cost more than few
    Cursors(cursors::CursorsArgs),
    /// CPU time per message in a room with many grants, against a plain room
    Grants(grants::GrantsArgs),
    /// Time to read a page of messages in a large room, against a small one
    Pages(pages::PagesArgs),
    /// Throughput and latency of rooms with and without an app; requires `app deploy examples/apps/clock.ts`
    App(app::AppArgs),
    /// Time from a view change to its watchers; requires the same app
    View(view::ViewArgs),
    /// Memory retained by idle app rooms; requires the same app
    Rooms(rooms::RoomsArgs),
}

/// Runs a benchmark in rooms of its own, and deletes them afterwards, even if it fails.
///
/// # Errors
/// The flags contradict each other, or the client settings are invalid.
pub async fn run(target: Target, args: Benchmark) -> Result<Outcome> {
    match args.command {
        BenchCommand::Publish(args) => publish::run(target, args).await,
        BenchCommand::Latency(args) => publish::run_latency(target, args).await,
        BenchCommand::Fanout(args) => fanout::run(target, args).await,
        BenchCommand::Heartbeats(args) => heartbeats::run(target, args).await,
        BenchCommand::Slow(args) => slow::run(target, args).await,
        BenchCommand::Cursors(args) => cursors::run(target, args).await,
        BenchCommand::Grants(args) => grants::run(target, args).await,
        BenchCommand::Pages(args) => pages::run(target, args).await,
        BenchCommand::App(args) => app::run(target, args).await,
        BenchCommand::View(args) => view::run(target, args).await,
        BenchCommand::Rooms(args) => rooms::run(target, args).await,
    }
}

/// Flags of every benchmark.
#[derive(Debug, Clone, Args)]
struct CommonArgs {
    /// Duration of the measurement
    #[arg(long, default_value = "10s", value_name = "TIME", value_parser = humantime::parse_duration)]
    duration: Duration,
    /// Duration of the warm-up before the measurement
    #[arg(long, default_value = "2s", value_name = "TIME", value_parser = humantime::parse_duration)]
    warmup: Duration,
    /// Subprotocol of the sockets
    #[arg(long, value_enum, default_value = "proto")]
    codec: CodecArg,
    /// Keep the rooms and their messages afterwards
    #[arg(long)]
    keep: bool,
    /// Print one JSON object
    #[arg(long)]
    json: bool,
}

impl CommonArgs {
    /// The measured span, which begins after the warm-up from now.
    fn span(&self) -> Span {
        Span::after(self.warmup, self.duration)
    }
}

/// How large messages are.
#[derive(Debug, Clone, Copy, Args, Serialize)]
struct SizeArgs {
    /// Bytes of each message's data
    #[arg(long, default_value_t = 128, value_parser = message_size)]
    size: u32,
}

fn message_size(text: &str) -> Result<u32, String> {
    match u32::try_from(roomkeeper_platform::text::parse_size(text)?) {
        Ok(size) if (SIZE_MIN..=65_536).contains(&(size as usize)) => Ok(size),
        _ => Err(format!("expected {SIZE_MIN} bytes to 64KiB")),
    }
}

impl SizeArgs {
    fn payload(self) -> Payload {
        Payload::new(self.size as usize)
    }
}

/// The cluster that was measured.
#[derive(Debug, Clone, Copy, Serialize)]
struct Cluster {
    nodes: usize,
    shards: usize,
}

/// A client, the cluster it found, and rooms made for one run.
struct Bench {
    client: Client,
    target: Target,
    names: Vec<RoomName>,
    keep: bool,
    leftover_rooms: RefCell<Vec<(RoomName, Error)>>,
}

impl Bench {
    fn new(target: Target, args: &CommonArgs, rooms: u32, window: usize) -> Result<Self> {
        let (user, codec) = ("bench".parse().ok(), args.codec.into());
        // Each handle stands for a user with a socket at the owner.
        let route = Route::Redirect;
        let client = Client::new(ClientConfig { user, codec, window, route, ..target.config.clone() })?;
        let prefix = unique_prefix("bench");
        let names = (0..rooms).map(|n| format!("{prefix}.{n}").parse()).collect::<Result<_, _>>()?;
        Ok(Self { client, target, names, keep: args.keep, leftover_rooms: RefCell::default() })
    }

    /// The n-th room, modulo their number, with a socket of its own.
    fn room(&self, n: usize) -> Room {
        self.room_of(&self.client, n)
    }

    /// The n-th room, modulo their number, on another client.
    fn room_of(&self, client: &Client, n: usize) -> Room {
        client.room(self.names[n % self.names.len()].clone())
    }

    /// The first `count` of [`Bench::room`], connected.
    ///
    /// # Errors
    /// There is no connection.
    async fn open(&self, count: u32) -> Result<Vec<Room>, Error> {
        all((0..count as usize).map(|n| async move {
            let room = self.room(n);
            room.connect().await?;
            Ok(room)
        }))
        .await
    }

    /// Deletes these rooms, unless `--keep` was given.
    async fn delete(&self, names: &[RoomName]) {
        if self.keep {
            return;
        }
        let deleted = names.iter().map(|name| async move {
            // Nothing may have been published there.
            if let Err(error) = self.client.delete_room(name).await
                && error.code() != Some(ErrorCode::NotFound)
            {
                self.leftover_rooms.borrow_mut().push((name.clone(), error));
            }
        });
        stream::iter(deleted).buffer_unordered(AT_ONCE).collect::<()>().await;
    }
}

/// Runs the tasks with bounded concurrency, and returns their results in order.
///
/// # Errors
/// The first one.
async fn all<T, F>(tasks: impl Iterator<Item = F>) -> Result<Vec<T>, Error>
where
    F: Future<Output = Result<T, Error>>,
{
    stream::iter(tasks).buffered(AT_ONCE).try_collect().await
}

/// What a benchmark has measured. As JSON it is an object.
trait Figures: Serialize {
    /// The benchmark's name.
    const NAME: &'static str;

    /// What was asked for, in words.
    fn settings(&self) -> String;

    /// What was measured: the name of each line and what it says.
    fn lines(&self) -> Vec<(&'static str, String)>;
}

/// What is told of a run.
#[derive(Serialize)]
struct Report<'a, F> {
    bench: &'static str,
    cluster: Cluster,
    seconds: f64,
    #[serde(flatten)]
    figures: &'a F,
    reconnects: u64,
}

/// Runs `measure` in `rooms` new rooms. `window` is the maximum of unacknowledged publishes per socket.
async fn run_in_rooms<F: Figures>(
    target: Target,
    args: &CommonArgs,
    (rooms, window): (u32, usize),
    measure: impl AsyncFnOnce(&Bench) -> Result<F>,
) -> Result<Outcome> {
    let bench = Bench::new(target, args, rooms, window)?;
    let figures = measure(&bench).await;
    let reconnects = bench.client.metrics().counts().reconnects;
    bench.delete(&bench.names).await;
    let cluster = Cluster { nodes: bench.target.map.nodes.len(), shards: bench.target.map.shards.len() };
    let report = figures.and_then(|figures| {
        let seconds = args.duration.as_secs_f64();
        let report = Report { bench: F::NAME, cluster, seconds, figures: &figures, reconnects };
        if args.json {
            return Ok(serde_json::to_string_pretty(&report)?.lines().map(str::to_owned).collect());
        }
        Ok(as_text(&report))
    });
    Ok(Outcome { report, leftover_rooms: bench.leftover_rooms.into_inner() })
}

fn as_text<F: Figures>(report: &Report<'_, F>) -> Vec<String> {
    let Report { bench, cluster: Cluster { nodes, shards }, figures, reconnects, .. } = report;
    let time = Duration::from_secs_f64(report.seconds);
    let mut text = vec![format!("{bench}: {nodes} nodes, {shards} shards; {}, {time:?}", figures.settings())];
    let lines = figures.lines();
    let width = lines.iter().map(|(name, _)| name.len()).max().unwrap_or_default();
    text.extend(lines.iter().map(|(name, value)| format!("  {name:width$}  {value}")));
    if *reconnects > 0 {
        text.push(format!("  {} during the run", numbers::count(*reconnects, "reconnect")));
    }
    text
}

/// Several rounds in words: each value, by `tell`.
fn each<T>(rounds: &[T], tell: impl Fn(&T) -> String) -> String {
    rounds.iter().map(tell).collect::<Vec<_>>().join(" · ")
}
