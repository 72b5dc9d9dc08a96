//! One run: a scenario on a new cluster.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail, ensure};
use futures::future::OptionFuture;
use serde::Deserialize;
use tokio::time::{Instant, sleep};

use crate::figures::{Figure, Figures, percentile};
use crate::files;
use crate::load::{Counts, Load, Running};
use crate::machine::{CpuTimes, CpuUse, Written, resident_kib};
use crate::perf::Perf;
use crate::rows::Scenario;
use crate::servers::{Servers, output_of};
use crate::systems::{Cluster, JetStream, Kind, Redis, Roomkeeper, Secrets, System};
use crate::text::Text;
use crate::wire::Endpoint;

pub(crate) const WARM_UP: Duration = Duration::from_secs(1);
/// A longer measurement would hide a stall that follows the deletion.
const AFTER_FLOOD_MAX: Duration = Duration::from_secs(5);
/// Long enough for each idle connection to be pinged.
const IDLE_CONNECTION_AGE: Duration = Duration::from_secs(5);
/// Counting slows the servers down, so it has its own time before the measurement.
const COUNTING_MAX: Duration = Duration::from_secs(3);
const HOLD_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(crate) struct Settings {
    pub(crate) duration: Duration,
    /// Divides the sizes of stored data.
    pub(crate) shrink: usize,
    /// Roomkeeper's binary, which makes the certificates of any system.
    pub(crate) binary: PathBuf,
    pub(crate) data: PathBuf,
    pub(crate) text: Arc<Text>,
    /// Whether to keep the scenario's load running until interrupted.
    pub(crate) is_held: bool,
    pub(crate) perf: Result<Perf>,
}

/// Measures a scenario. An error ends with the tails of the servers' logs.
pub(crate) async fn run(system: &System, scenario: Scenario, settings: &Settings) -> Result<Figures> {
    let (program, mut servers) = (&system.program, Servers::new(&settings.data)?);
    let figures = match system.kind {
        Kind::Roomkeeper => Run::<Roomkeeper>::perform(program, &mut servers, scenario, settings).await,
        Kind::JetStream => Run::<JetStream>::perform(program, &mut servers, scenario, settings).await,
        Kind::Redis => Run::<Redis>::perform(program, &mut servers, scenario, settings).await,
    };
    figures.map_err(|error| anyhow!("{error:#}{}", servers.log_tails()))
}

pub(crate) struct Run<'a, C> {
    pub(crate) cluster: C,
    pub(crate) pids: Vec<u32>,
    pub(crate) settings: &'a Settings,
}

impl<'a, C: Cluster> Run<'a, C> {
    /// Starts the cluster.
    pub(crate) async fn new(program: &Path, servers: &mut Servers, settings: &'a Settings) -> Result<Self> {
        let cluster = C::start(program, servers).await?;
        Ok(Self { cluster, pids: servers.pids(), settings })
    }

    async fn perform(
        program: &Path,
        servers: &mut Servers,
        scenario: Scenario,
        settings: &'a Settings,
    ) -> Result<Figures> {
        let run = if matches!(scenario, Scenario::Secure(_)) {
            let secrets = Secrets::create(&settings.binary, servers).await?;
            let cluster = C::start_secure(program, servers, secrets).await?;
            Self { cluster, pids: servers.pids(), settings }
        } else if matches!(scenario, Scenario::OneShard(_)) {
            let cluster = C::start_with_one_shard(program, servers).await?;
            Self { cluster, pids: servers.pids(), settings }
        } else {
            Self::new(program, servers, settings).await?
        };
        let figures = match scenario {
            Scenario::IdleNodes(load) if settings.is_held => run.hold(Load { listeners: 0, ..load }).await,
            Scenario::Steady(load)
            | Scenario::Secure(load)
            | Scenario::OneShard(load)
            | Scenario::AfterFlood { flood: load, .. }
            | Scenario::IdleClients(load)
                if settings.is_held =>
            {
                run.hold(load).await
            }
            Scenario::Steady(load) | Scenario::Secure(load) | Scenario::OneShard(load) => {
                run.steady("rooms", load).await
            }
            Scenario::Files => files::rates(&run.cluster, settings).await,
            Scenario::AfterFlood { flood, probe } => run.after_flood(flood, probe).await,
            Scenario::IdleNodes(load) => run.idle_nodes(load).await,
            Scenario::IdleClients(load) => run.idle_clients(load).await,
            Scenario::Sdk => run.sdk(program).await,
        };
        // Two of three nodes would still answer, with less work.
        servers.check_running().and(figures)
    }

    pub(crate) async fn start(&self, load: Load, endpoints: Vec<Endpoint>) -> Result<Running> {
        Running::start(load, endpoints, self.settings.text.clone()).await
    }

    async fn steady(&self, group: &str, load: Load) -> Result<Figures> {
        let mut running = self.start(load, self.cluster.create(group, load).await?).await?;
        running.watch(WARM_UP).await?;
        let mut figures = self.count_calls(&mut running, load).await?;
        running.take_latencies();
        figures.extend(self.sample(&mut running, load, self.settings.duration).await?);
        self.finish(running, group, figures).await
    }

    /// Counts the system calls, context switches and allocations per message, as far as this machine and the build can.
    async fn count_calls(&self, running: &mut Running, load: Load) -> Result<Figures> {
        let duration = self.settings.duration.min(COUNTING_MAX);
        let allocated = self.cluster.count_allocations().await?;
        let began = Instant::now();
        let before = done(running, load);
        let counting = OptionFuture::from(
            self.settings.perf.as_ref().ok().map(|perf| perf.per_second(&self.pids, duration)),
        );
        let (events, watched) = tokio::join!(counting, running.watch(duration));
        watched?;
        let messages = (done(running, load) - before) as f64;
        ensure!(messages > 0.0, "no message got through in {duration:?}");
        let rate = messages / began.elapsed().as_secs_f64();
        let mut figures = events.transpose()?.unwrap_or_default();
        figures.values_mut().for_each(|per_second| *per_second /= rate);
        if let Some((before, after)) = allocated.zip(self.cluster.count_allocations().await?) {
            figures.insert(Figure::Allocations, (after - before) / messages);
        }
        Ok(figures)
    }

    async fn after_flood(&self, flood: Load, probe: Load) -> Result<Figures> {
        let endpoints = self.cluster.create("probe", probe).await?;
        self.steady("flood", flood).await?;
        self.cluster.delete("flood", flood).await?;
        let mut running = self.start(probe, endpoints).await?;
        let figures = self.sample(&mut running, probe, self.settings.duration.min(AFTER_FLOOD_MAX)).await?;
        self.finish(running, "probe", figures).await
    }

    async fn idle_nodes(&self, load: Load) -> Result<Figures> {
        self.cluster.create("rooms", load).await?;
        sleep(WARM_UP).await;
        let start = CpuTimes::now(&self.pids)?;
        sleep(self.settings.duration).await;
        let cpu = CpuTimes::now(&self.pids)?.since(start);
        let mut figures = cpu_figures(cpu);
        figures.insert(Figure::IdlePercent, 100.0 * cpu.servers / self.pids.len() as f64);
        Ok(figures)
    }

    async fn idle_clients(&self, load: Load) -> Result<Figures> {
        let endpoints = self.cluster.create("rooms", load).await?;
        sleep(WARM_UP).await;
        let before = resident_kib(&self.pids)?;
        let mut running = self.start(load, endpoints).await?;
        running.watch(IDLE_CONNECTION_AGE).await?;
        Ok([(Figure::ConnectionKib, (resident_kib(&self.pids)? - before) / load.listeners as f64)].into())
    }

    /// `bench publish` reports only its average, so it runs twice: for a tenth of the duration, and for the rest.
    async fn sdk(&self, program: &Path) -> Result<Figures> {
        let Settings { duration, .. } = *self.settings;
        let first = self.bench_publish(program, duration / 10).await?;
        let rest = self.bench_publish(program, duration - duration / 10).await?;
        ensure!(
            first.acked_per_second > 0.0,
            "`bench publish` got no ack at first: choose a longer --duration"
        );
        Ok(Figures::from([
            (Figure::PerSecond, rest.acked_per_second),
            (Figure::Sustained, rest.acked_per_second / first.acked_per_second),
            (Figure::Reconnects, first.reconnects + rest.reconnects),
        ]))
    }

    async fn bench_publish(&self, program: &Path, duration: Duration) -> Result<BenchReport> {
        let (url, duration) =
            (format!("http://{}", self.cluster.address()), format!("{}ms", duration.as_millis()));
        let arguments = ["bench", "publish", "--json", "--keep", "--url", &url, "--duration", &duration];
        let report = output_of(program, &arguments).await?;
        serde_json::from_str(&report).context("cannot read the report of `bench publish`")
    }

    async fn hold(&self, load: Load) -> Result<Figures> {
        let mut running = self.start(load, self.cluster.create("rooms", load).await?).await?;
        println!("pids {}", self.pids.iter().map(u32::to_string).collect::<Vec<_>>().join(","));
        eprintln!("The load runs until Ctrl-C.");
        loop {
            let mut figures = self.sample(&mut running, load, HOLD_INTERVAL).await?;
            figures.extend(latency_figures(running.take_latencies()));
            println!("{}", serde_json::to_string(&figures)?);
        }
    }

    /// Measures the rate, the CPU time and the writes of a running load.
    pub(crate) async fn sample(
        &self,
        running: &mut Running,
        load: Load,
        duration: Duration,
    ) -> Result<Figures> {
        let written_before = Written::now(&self.pids)?;
        let start = CpuTimes::now(&self.pids)?;
        let before = done(running, load);
        running.watch(duration).await?;
        let cpu = CpuTimes::now(&self.pids)?.since(start);
        let after = done(running, load);
        let mut figures = cpu_figures(cpu);
        if after > before {
            let rate = (after - before) as f64 / cpu.seconds;
            figures.extend([(Figure::PerSecond, rate), (Figure::CpuMicros, 1e6 * cpu.servers / rate)]);
            let written = Written::now(&self.pids)?;
            let all = written.all - written_before.all;
            let log = written.log - written_before.log;
            figures.insert(Figure::DiskBytes, all / (after - before) as f64);
            figures.extend((log > 0.0).then(|| (Figure::WriteAmplification, all / log)));
        } else if !self.settings.is_held {
            bail!("no message got through in {duration:?}");
        }
        Ok(figures)
    }

    /// Ends a load, and checks that the system stores exactly what it acknowledged. Latencies include the last, slowest messages.
    pub(crate) async fn finish(
        &self,
        mut running: Running,
        group: &str,
        mut figures: Figures,
    ) -> Result<Figures> {
        let Counts { acked, .. } = running.drain().await?;
        if let Some(stored) = self.cluster.count_stored(group).await? {
            ensure!(stored == acked, "{acked} messages were acknowledged, but {stored} are stored");
        }
        figures.insert(Figure::Messages, acked as f64);
        figures.extend(latency_figures(running.take_latencies()));
        Ok(figures)
    }
}

#[derive(Debug, Deserialize)]
struct BenchReport {
    acked_per_second: f64,
    reconnects: f64,
}

/// The acks so far; in a fan-out, the deliveries.
fn done(running: &Running, load: Load) -> u64 {
    let counts = running.counts();
    if load.listeners > 0 { counts.delivered } else { counts.acked }
}

fn cpu_figures(cpu: CpuUse) -> Figures {
    [(Figure::ServerCores, cpu.servers), (Figure::ClientCores, cpu.client), (Figure::OtherCores, cpu.others)]
        .into()
}

fn latency_figures(mut latencies: Vec<Duration>) -> Figures {
    latencies.sort_unstable();
    let percents = [(Figure::P50Millis, 50), (Figure::P99Millis, 99), (Figure::MaxMillis, 100)];
    let millis = |(figure, percent)| Some((figure, percentile(&latencies, percent)?.as_secs_f64() * 1e3));
    percents.into_iter().filter_map(millis).collect()
}
