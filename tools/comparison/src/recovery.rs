//! How a cluster recovers: the rebuild of a replica under load, and an overload.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::time::{Instant, sleep, sleep_until};

use crate::figures::{Figure, Figures, percentile};
use crate::load::{Access, Feed, Ids, Load, Pace, Running};
use crate::machine::{CpuTimes, resident_kib};
use crate::run::{Run, Settings, WARM_UP};
use crate::servers::Servers;
use crate::systems::{Cluster, Roomkeeper};

pub(crate) const CHAT: Load = Load {
    rooms: 250,
    publishers: 1_000,
    listeners: 0,
    pace: Pace::Offer { per_second: 2 },
    size: None,
    ids: Ids::TimeOrdered,
    access: Access::Session(Feed::Consumer),
};
const PROBE: Load = Load { rooms: 1, publishers: 1, pace: Pace::Rate(200), ..CHAT };
const PROBE_TIME: Duration = Duration::from_secs(3);
/// After this many entries a log has been purged, so that a new replica needs a snapshot.
const PURGED_AFTER: u64 = 21_000;
/// Servers that together use less have finished their compactions.
const IDLE_CORES: f64 = 0.15;
const IDLE_WAIT_MAX: Duration = Duration::from_secs(600);
const POLL: Duration = Duration::from_millis(100);

pub(crate) async fn rebuild(
    bytes: u64,
    program: &Path,
    servers: &mut Servers,
    settings: &Settings,
) -> Result<Figures> {
    // The load's clients do not reconnect, so they must not be sent to the new node.
    let config = "[cluster]\nshards = 1\n[gateway]\nrebalance_clients = false\n";
    let cluster = Roomkeeper::start_with(program, servers, config).await?;
    let mut run = Run { cluster, pids: servers.pids(), settings };
    let mut single =
        run.begin("single", Load { pace: Pace::Window(1), access: Access::Direct, ..PROBE }).await?;
    while single.counts().acked < PURGED_AFTER {
        single.watch(POLL).await?;
    }
    single.drain().await?;
    let fill = Load {
        rooms: 8,
        publishers: 8,
        pace: Pace::Window(32),
        size: Some(1024),
        access: Access::Direct,
        ..CHAT
    };
    drop(single);
    // Running compactions inflate the shard's size, and would compete with the rebuild.
    let mut round = 0;
    while Roomkeeper::table_bytes(servers)? < bytes / 20 * 19 {
        round += 1;
        let mut filling = run.begin(&format!("fill{round}"), fill).await?;
        while Roomkeeper::table_bytes(servers)? < bytes {
            filling.watch(POLL).await?;
        }
        filling.drain().await?;
        wait_until_idle(&run.pids).await?;
    }
    let shard_bytes = Roomkeeper::table_bytes(servers)?;

    let mut chat = run.begin("chat", CHAT).await?;
    chat.watch(5 * WARM_UP).await?;
    let mib_before = largest_mib(&run.pids)?;
    let snapshots_before = servers.count_in_logs("sending a snapshot")?;
    let began = Instant::now();
    let follower = run.cluster.replace_follower(servers).await?;
    let mut mib_max = mib_before;
    while run.cluster.has_replicas(&follower).await? {
        chat.watch(POLL).await?;
        mib_max = mib_max.max(largest_mib(&servers.pids())?);
    }
    let figures = Figures::from([
        (Figure::ShardMegabytes, shard_bytes as f64 / 1e6),
        (Figure::RebuildSeconds, began.elapsed().as_secs_f64()),
        (Figure::Snapshots, (servers.count_in_logs("sending a snapshot")? - snapshots_before) as f64),
        (Figure::EarlyMib, mib_before),
        (Figure::PeakMib, mib_max),
    ]);
    run.finish(chat, "chat", figures).await
}

pub(crate) async fn overload(program: &Path, servers: &mut Servers, settings: &Settings) -> Result<Figures> {
    let run = Run::<Roomkeeper>::new(program, servers, settings).await?;
    let step_downs_before = servers.count_in_logs("kind=StepDown")?;
    let p50_before = run.median_latency_ms("before").await?;
    let mut best_rate: f64 = 0.0;
    for window in [1, 8, 32] {
        let load = Load { pace: Pace::Window(window), ..CHAT };
        let mut running = run.begin(&format!("window{window}"), load).await?;
        running.watch(2 * WARM_UP).await?;
        best_rate =
            best_rate.max(run.sample(&mut running, load, settings.duration / 4).await?[&Figure::PerSecond]);
        running.drain().await?;
    }

    let per_second = (3.0 * best_rate / CHAT.publishers as f64).ceil() as u32;
    let mut running = run.begin("overload", Load { pace: Pace::Offer { per_second }, ..CHAT }).await?;
    let began = Instant::now();
    running.watch(settings.duration / 3).await?;
    let early_mib = largest_mib(&run.pids)?;
    let mut mib_max = early_mib;
    while began.elapsed() < settings.duration {
        running.watch(POLL).await?;
        mib_max = mib_max.max(largest_mib(&run.pids)?);
    }
    let ended = Instant::now();
    let rate = running.counts().acked as f64 / (ended - began).as_secs_f64();
    let mut figures = run.finish(running, "overload", Figures::new()).await?;
    figures.insert(Figure::DrainSeconds, ended.elapsed().as_secs_f64());
    sleep_until(ended + Duration::from_secs(10) - PROBE_TIME).await;
    figures.extend([
        (Figure::PerSecond, rate),
        (Figure::ShareOfBest, rate / best_rate),
        (Figure::EarlyMib, early_mib),
        (Figure::PeakMib, mib_max),
        (Figure::P50BeforeMillis, p50_before),
        (Figure::P50Millis, run.median_latency_ms("after").await?),
        (Figure::OwnerChanges, (servers.count_in_logs("kind=StepDown")? - step_downs_before) as f64),
    ]);
    Ok(figures)
}

impl Run<'_, Roomkeeper> {
    pub(crate) async fn begin(&self, group: &str, load: Load) -> Result<Running> {
        self.start(load, self.cluster.create(group, load).await?).await
    }

    async fn median_latency_ms(&self, group: &str) -> Result<f64> {
        let mut probe = self.begin(group, Load { access: Access::Direct, ..PROBE }).await?;
        probe.watch(PROBE_TIME).await?;
        probe.drain().await?;
        let mut latencies = probe.take_latencies();
        latencies.sort_unstable();
        Ok(percentile(&latencies, 50).context("the probe got no ack")?.as_secs_f64() * 1e3)
    }
}

pub(crate) async fn wait_until_idle(pids: &[u32]) -> Result<()> {
    let began = Instant::now();
    loop {
        ensure!(began.elapsed() < IDLE_WAIT_MAX, "the servers are still busy after {IDLE_WAIT_MAX:?}");
        let before = CpuTimes::now(pids)?;
        sleep(PROBE_TIME).await;
        if CpuTimes::now(pids)?.since(before).servers < IDLE_CORES {
            return Ok(());
        }
    }
}

/// The resident memory of the largest of these processes.
pub(crate) fn largest_mib(pids: &[u32]) -> Result<f64> {
    pids.iter().try_fold(0.0, |largest: f64, pid| Ok(largest.max(resident_kib(&[*pid])? / 1_024.0)))
}
