//! A noisy neighbour: one user repeats the most expensive legal commands, while another publishes to a room of its own.

mod client;
mod habit;

use std::net::SocketAddr;
use std::path::Path;
use std::sync::atomic::Ordering;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use futures::{StreamExt, TryStreamExt, stream};
use serde_json::Value;
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::figures::{Figure, Figures, percentile};
use crate::load::{Load, Pace};
use crate::neighbour::client::{Client, Counts};
use crate::neighbour::habit::{Habit, Room, create_small_rooms};
use crate::recovery::{CHAT, largest_mib};
use crate::run::{Run, Settings};
use crate::servers::Servers;
use crate::systems::{Cluster, Roomkeeper, http, multiplexed_socket};
use crate::table::format_figures;

const PROBE: Load = Load { rooms: 1, publishers: 1, pace: Pace::Rate(100), ..CHAT };
const POLL: Duration = Duration::from_millis(100);
const CONNECTS_AT_ONCE: usize = 16;
/// Among this many names, one belongs to any given shard or node.
const NAMES_MAX: usize = 1_000;

/// Runs the noisy connections. In the probe's runtime, they would delay its task by seconds while they build their frames.
static NOISE_RUNTIME: LazyLock<Runtime> = LazyLock::new(|| {
    Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("a thread can be started")
});

/// Tries each habit alone, because they would throttle each other through the user's limits. Returns the worst figures.
pub(crate) async fn measure(
    connections_per_node: usize,
    program: &Path,
    servers: &mut Servers,
    settings: &Settings,
) -> Result<Figures> {
    // A client answers no ping while it waits for the others to connect.
    let limits =
        format!("[gateway]\nmax_connections_per_user = {connections_per_node}\nping_interval = \"30s\"\n");
    let cluster = Roomkeeper::start_limited(program, servers, &limits).await?;
    let run = Run { cluster, pids: servers.pids(), settings };
    let rooms = fill_rooms(&run.cluster).await?;
    let probe = Probe::beside(&run, &rooms[0]).await?;
    let epochs_before = run.cluster.sum_epochs().await?;
    let quiet = probe.measure().await?;

    let mut worst = Figures::new();
    for habit in Habit::ALL {
        let figures = measure_habit(habit, connections_per_node, &rooms, &probe).await;
        let figures = figures.with_context(|| format!("the habit {habit:?}"))?;
        eprintln!("  {habit:?}: {}", format_figures(&figures));
        for figure in [Figure::P99Millis, Figure::PeakMib] {
            let value = worst.entry(figure).or_default();
            *value = value.max(figures[&figure]);
        }
    }
    let growth = worst[&Figure::P99Millis] / quiet[&Figure::P99Millis];
    worst.extend([
        (Figure::P99BeforeMillis, quiet[&Figure::P99Millis]),
        (Figure::P99Growth, growth),
        (Figure::EarlyMib, quiet[&Figure::PeakMib]),
        (Figure::OwnerChanges, run.cluster.sum_epochs().await? - epochs_before),
    ]);
    Ok(worst)
}

/// Returns a full room for each node, because each owner gives the user a separate rate.
async fn fill_rooms(cluster: &Roomkeeper) -> Result<Vec<Arc<Room>>> {
    let mut rooms = Vec::new();
    for (node, address) in cluster.addresses().into_iter().enumerate() {
        let name = find_room(cluster, &format!("noisy.{node}"), |owner, _| owner == node).await?;
        let mut writer = Client::connect(address, Arc::default()).await?;
        rooms.push(Arc::new(Room::fill(name, &mut writer).await?));
    }
    create_small_rooms(&mut Client::connect(cluster.address(), Arc::default()).await?).await?;
    Ok(rooms)
}

/// Creates rooms until one has the wanted owner or shard.
async fn find_room(
    cluster: &Roomkeeper,
    prefix: &str,
    is_wanted: impl Fn(usize, &Value) -> bool,
) -> Result<String> {
    for name in (0..NAMES_MAX).map(|number| format!("{prefix}.{number}")) {
        let owner = cluster.create_room(&name).await?;
        if is_wanted(owner, &shard_of(cluster, &name).await?) {
            return Ok(name);
        }
    }
    bail!("none of {NAMES_MAX} rooms named {prefix}.N is in the wanted place")
}

async fn shard_of(cluster: &Roomkeeper, room: &str) -> Result<Value> {
    let shard =
        http(cluster.address(), "GET", &format!("/v1/rooms/{room}?route=proxy")).await?["shard"].take();
    ensure!(!shard.is_null(), "the room {room} has no shard");
    Ok(shard)
}

async fn measure_habit(
    habit: Habit,
    connections_per_node: usize,
    rooms: &[Arc<Room>],
    probe: &Probe<'_>,
) -> Result<Figures> {
    let counts = Arc::new(Counts::default());
    let nodes = probe.run.cluster.addresses();
    let addresses = nodes.into_iter().flat_map(|address| std::iter::repeat_n(address, connections_per_node));
    let connecting = stream::iter(addresses).map(|address| Client::connect(address, counts.clone()));
    let clients: Vec<_> = connecting.buffered(CONNECTS_AT_ONCE).try_collect().await?;
    let mut noise = JoinSet::new();
    for (client, room) in clients.into_iter().zip(rooms.iter().cycle()) {
        noise.spawn_on(habit.repeat(client, room.clone()), NOISE_RUNTIME.handle());
    }
    let mut figures = tokio::select! {
        probed = probe.measure() => probed?,
        Some(ended) = noise.join_next() => ended??,
    };
    let served = counts.served.load(Ordering::Relaxed);
    // The user's connections share one rate, so each round of a long habit may take longer than the probe.
    if served == 0 && habit != Habit::Stall {
        eprintln!("  warning: no connection completed the habit {habit:?}; try a longer --duration");
    }
    figures.insert(Figure::Served, served as f64);
    figures.insert(Figure::Refused, counts.refused.load(Ordering::Relaxed) as f64);
    Ok(figures)
}

/// The other user. Its room shares a shard with a noisy one, which is the worst place.
struct Probe<'a> {
    run: &'a Run<'a, Roomkeeper>,
    room: String,
    owner: SocketAddr,
}

impl<'a> Probe<'a> {
    async fn beside(run: &'a Run<'a, Roomkeeper>, noisy: &Room) -> Result<Self> {
        let cluster = &run.cluster;
        let noisy_shard = shard_of(cluster, &noisy.name).await?;
        let room = find_room(cluster, "quiet", |_, shard| *shard == noisy_shard).await?;
        let owner = cluster.addresses()[cluster.owner_of(&room).await?];
        Ok(Self { run, room, owner })
    }

    /// Publishes for a quarter of the duration. Returns the p99 of the acks, and the most memory that a node had.
    async fn measure(&self) -> Result<Figures> {
        // Unlike a room socket, this one outlasts a move of the room.
        let endpoints =
            PROBE.roles().map(|role| multiplexed_socket(self.owner, vec![self.room.clone()], role));
        let mut running = self.run.start(PROBE, endpoints.collect()).await?;
        let began = Instant::now();
        let mut mib_max: f64 = 0.0;
        while began.elapsed() < self.run.settings.duration / 4 {
            running.watch(POLL).await?;
            mib_max = mib_max.max(largest_mib(&self.run.pids)?);
        }
        running.drain().await?;
        let mut latencies = running.take_latencies();
        latencies.sort_unstable();
        let p99 = percentile(&latencies, 99).context("the probe got no ack")?;
        Ok(Figures::from([(Figure::P99Millis, p99.as_secs_f64() * 1e3), (Figure::PeakMib, mib_max)]))
    }
}
