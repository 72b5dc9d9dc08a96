//! One run of a scenario, from the first node's start to the verdict.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use rand::SeedableRng;
use rand::rngs::StdRng;
use tokio::time::{sleep, timeout};

use super::Scenario;
use super::catalogue::by_name;
use crate::check::counts::{self, DEDUPED, TOLD};
use crate::check::{Class, Verdict};
use crate::cluster::{Cluster, Timers};
use crate::history::{Gate, History, Phase, Recorder, RunInfo};
use crate::machine::{Machine, Need};
use crate::nemesis::{Attack, ENDED, Field};
use crate::outboxes::Outboxes;
use crate::run::Run;
use crate::workload::{Chat, Files, Plan, Workload, deploy};

/// Acks of every room before the first fault, after each, and after all.
const SOME: u64 = 10;
/// How long a room may take to serve again after a fault. What is promised after the healing is less, and judged
/// by I21.
const RECOVERY_LIMIT: Duration = Duration::from_secs(20);
/// How long a room may take to serve again with [`Timers::Relaxed`], and how long the load may then continue to meet its gates.
const RELAXED_LIMIT: Duration = Duration::from_secs(60);
/// How long the machine may stall in a run with [`Timers::Relaxed`], or with outboxes.
const STALL_US: u64 = 10_000_000;
/// Between two faults.
const REST: Duration = Duration::from_millis(500);
/// Load after everything is undone.
const AFTER: Duration = Duration::from_secs(2);
const COME_BACK_TRIES: u32 = 3;
/// For operations under way to end, and subscribers to reach the heads.
const FINISH_LIMIT: Duration = Duration::from_secs(75);
/// How long an operation may take: the load's own deadline, which has to outlast the longest fault.
const OP_LIMIT: Duration = Duration::from_secs(61);
/// The count that shows that large values have reached a heap.
const HEAPS: &str = "heaps";

/// What may be chosen of a run.
#[derive(Debug, Clone)]
pub struct Options {
    /// Decides everything random.
    pub seed: u64,
    /// Nodes, if not the scenario's.
    pub nodes: Option<usize>,
    /// How long faults go on; without it the schedule is done once.
    pub duration: Option<Duration>,
    /// Clients with outboxes beside the load, half of them in TypeScript.
    pub clients: usize,
    /// Folder that gets the history and the nodes' logs. Must not exist.
    pub out: PathBuf,
}

/// What came of a run.
#[derive(Debug)]
pub enum Outcome {
    /// This machine cannot run it, for this reason.
    Skipped(String),
    /// It was run.
    Judged(Box<Judged>),
}

/// A run that was judged.
#[derive(Debug)]
pub struct Judged {
    /// What the checkers say.
    pub verdict: Verdict,
    /// What went wrong beside it: a node that did not come back, a count that is too large.
    pub trouble: Vec<String>,
    /// From the start to the verdict.
    pub took: Duration,
}

impl Judged {
    /// The verdict in one word. Trouble is something right that did not happen.
    #[must_use]
    pub fn class(&self) -> Class {
        let class = self.verdict.class();
        if self.trouble.is_empty() { class } else { class.max(Class::Liveness) }
    }
}

/// Runs a scenario.
///
/// # Errors
/// The cluster does not even start, or its rooms cannot be read in the end: there is no verdict then, but the
/// history and the logs are in the folder.
pub async fn run(scenario: &Scenario, options: &Options, machine: &Machine) -> Result<Outcome> {
    if let Some(why) = machine.refuses(scenario.needs) {
        return Ok(Outcome::Skipped(why));
    }
    let begun = Instant::now();
    let nodes = options.nodes.unwrap_or(scenario.nodes);
    let (out, seed) = (&options.out, options.seed);
    println!("{}, {nodes} nodes, seed {seed}, into {}", scenario.name, out.display());
    fs::create_dir_all(out).with_context(|| format!("cannot create {}", out.display()))?;
    let mut plan = (scenario.plan)(seed);
    plan.seed = seed;
    let mut setup = scenario.setup(nodes);
    let mut info = info(scenario, options, &plan, nodes);
    if scenario.prefers_partitions() && machine.refuses(&[Need::Partitions]).is_none() {
        setup.bridged = true;
        info = info.with_gate("packets_dropped", 1);
    }
    // Off loopback they ask for tokens anyway.
    let settings = if setup.bridged { Vec::new() } else { crate::admission::of_trusting_node() };
    let mut settings: Vec<_> = settings.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
    settings.push(("ROOMKEEPER_LOG_FILTER", super::cuts::LOG_FILTER));
    settings.extend(plan.chat.map(super::chat::setting));
    let release = machine.release(scenario.needs);
    let cluster = Cluster::start_logging_to(out, setup, &settings, release).await?;
    let run = Run::begin(out, info)?;
    if plan.needs_apps() {
        deploy(&cluster, run.recorder(), 1).await?;
    }
    let load = Workload::start(run.recorder(), cluster.urls(), plan.clone()).await?;
    let outboxes = match options.clients {
        0 => None,
        count => Some(Outboxes::start(count, &cluster.urls(), &out.join("outboxes"), seed).await?),
    };
    let chat = match plan.chat {
        Some(focus) => Some(Chat::start(&cluster, run.recorder(), &plan, focus).await?),
        None => None,
    };
    let files = match plan.large_values {
        true => Some(Files::start(run.recorder(), &cluster.urls(), &plan).await?),
        false => None,
    };
    let rooms = chat.as_ref().map_or(&plan.rooms[..], Chat::rooms).to_vec();
    let rng = StdRng::seed_from_u64(seed);
    let recorder = run.recorder().clone();
    let mut field = Field { cluster, rng, rooms, recorder };
    let mut trouble = Vec::new();
    if let Err(error) = faults(scenario, options.duration, &mut field, &load, machine).await {
        field.say(format!("TROUBLE: {error:#}"));
        trouble.push(format!("{error:#}"));
        // What was acked can be judged nevertheless, if the nodes come back.
        if let Err(error) = come_back(&mut field).await {
            field.say(format!("TROUBLE: {error:#}"));
            trouble.push(format!("{error:#}"));
        }
    }
    if let Some(outboxes) = outboxes {
        match outboxes.finish(field.cluster.client()).await {
            Ok(said) => field.say(said),
            Err(error) => trouble.push(format!("clients with outboxes: {error:#}")),
        }
    }
    match timeout(FINISH_LIMIT, load.finish()).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => trouble.push(format!("the load did not end well: {error:#}")),
        Err(_) => trouble.push(format!("the load did not end within {FINISH_LIMIT:?}")),
    }
    if let Some(chat) = chat
        && let Err(error) = chat.finish().await
    {
        trouble.push(format!("the chat load did not end well: {error:#}"));
    }
    if let Some(files) = files {
        if let Err(error) = files.finish(run.recorder(), &field.cluster.urls()).await {
            trouble.push(format!("the files did not end well: {error:#}"));
        }
        for k in (0..field.cluster.size()).filter(|k| field.cluster.runs(*k)) {
            run.recorder().count(HEAPS, count_heaps(&field.cluster.data_dir(k))?);
        }
    }
    let logs: Vec<PathBuf> = (0..field.cluster.size()).map(|k| field.cluster.log(k).to_owned()).collect();
    let verdict = run.judge(&field.cluster, &plan.rooms, &logs).await?;
    for (name, most) in scenario.at_most.iter().chain(&[(ENDED, 0)]) {
        let had = verdict.count(name);
        if had > *most {
            trouble.push(format!("{had} {name}, at most {most} are promised"));
        }
    }
    Ok(Outcome::Judged(Box::new(Judged { verdict, trouble, took: begun.elapsed() })))
}

/// The heaps that the manifest of a node's rows names.
fn count_heaps(data_dir: &Path) -> Result<u64> {
    let database = data_dir.join("data");
    let manifest = fs::read(database.join(fs::read_to_string(database.join("CURRENT"))?.trim()))?;
    Ok(String::from_utf8_lossy(&manifest).matches(".heap").count() as u64)
}

fn info(scenario: &Scenario, options: &Options, plan: &Plan, nodes: usize) -> RunInfo {
    // With outboxes beside the load, a small machine has no CPU time to spare.
    let may_stall = scenario.timers == Timers::Relaxed || options.clients > 0;
    let gates = scenario.at_least.iter().map(|(count, least)| Gate::new(count, *least));
    RunInfo {
        scenario: scenario.name.to_owned(),
        seed: plan.seed,
        nodes,
        binary: env!("CARGO_PKG_VERSION").to_owned(),
        gates: gates.chain(plan.gates()).chain(plan.large_values.then(|| Gate::new(HEAPS, 1))).collect(),
        op_limit_us: u64::try_from(OP_LIMIT.as_micros()).ok(),
        stall_us: if may_stall { STALL_US } else { 0 },
        sabotage: std::env::var(roomkeeper_sabotage::VARIABLE).ok(),
        ..RunInfo::default()
    }
}

/// The quiet start, the faults, and the healed end.
async fn faults(
    scenario: &Scenario,
    duration: Option<Duration>,
    field: &mut Field,
    load: &Workload,
    machine: &Machine,
) -> Result<()> {
    let is_relaxed = scenario.timers == Timers::Relaxed;
    let limit = if is_relaxed { RELAXED_LIMIT } else { RECOVERY_LIMIT };
    field.recorder.phase(Phase::Quiet);
    load.more_acks(SOME, limit).await.context("before any fault")?;
    field.recorder.phase(Phase::Faults);
    let begun = Instant::now();
    loop {
        for step in (scenario.steps)(&mut field.rng, machine) {
            let name = step.nemesis.name();
            let attack = Attack::begin(step.nemesis, field).await?;
            sleep(step.hold).await;
            attack.end(field).await?;
            load.more_acks(SOME, limit).await.with_context(|| format!("after {name}"))?;
            field.revive().await.with_context(|| format!("after {name}"))?;
            sleep(REST).await;
            if duration.is_some_and(|duration| begun.elapsed() >= duration) {
                break;
            }
        }
        if duration.is_none_or(|duration| begun.elapsed() >= duration) {
            break;
        }
    }
    field.recorder.phase(Phase::Healed);
    load.more_acks(SOME, limit).await.context("after everything was undone")?;
    sleep(AFTER).await;
    if is_relaxed {
        wait_for_gates(&field.recorder, load.plan()).await?;
    }
    Ok(())
}

/// Lets the load continue until it has met its gates, at most for [`RELAXED_LIMIT`]. The verdict reports those still unmet.
async fn wait_for_gates(recorder: &Recorder, plan: &Plan) -> Result<()> {
    let gates = [plan.gates(), vec![Gate::new(DEDUPED, 1)]].concat();
    let begun = Instant::now();
    while begun.elapsed() < RELAXED_LIMIT {
        recorder.flush()?;
        let path = recorder.path().to_owned();
        let history = tokio::task::spawn_blocking(move || History::load(&path)).await??;
        let mut counts = counts::counts(&history);
        // Told events are counted when the rooms are read back. Each payment causes at least one.
        counts.insert(TOLD.to_owned(), acked_payments(&history));
        if gates.iter().all(|gate| counts.get(&gate.count).is_some_and(|count| *count >= gate.at_least)) {
            break;
        }
        sleep(AFTER).await;
    }
    Ok(())
}

fn acked_payments(history: &History) -> u64 {
    let sends = history.rooms.values().flat_map(|room| &room.sends);
    let acked = sends.filter(|send| send.invoke.attempt == 1 && send.acked().is_some());
    acked.flat_map(|send| &send.invoke.events).filter(|event| event["type"] == "pay").count() as u64
}

/// After a run that broke off: paused nodes go on, dead ones start.
async fn come_back(field: &mut Field) -> Result<()> {
    let mut tries = 1;
    loop {
        for k in 0..field.cluster.size() {
            if field.cluster.take_ended(k)?.is_none() && field.cluster.runs(k) {
                field.cluster.resume(k)?;
            }
        }
        match field.restart().await {
            Ok(()) => return Ok(()),
            // A node may have been about to end just now.
            Err(error) if tries < COME_BACK_TRIES => field.say(format!("try {tries}: {error:#}")),
            Err(error) => return Err(error.context("after the run broke off")),
        }
        tries += 1;
    }
}

/// Runs scenarios and prints a table. The answer is the worst verdict.
///
/// # Errors
/// The folder cannot be written. A run without a verdict is no error but a line of the table.
pub async fn suite(
    scenarios: impl IntoIterator<Item = &'static Scenario>,
    seed: u64,
    out: &Path,
    machine: &Machine,
) -> Result<Class> {
    let begun = Instant::now();
    let (mut table, mut worst) = (Vec::new(), Class::Fine);
    let (mut run_count, mut skipped) = (0, 0);
    for scenario in scenarios {
        let folder = out.join(scenario.name);
        let options = Options { seed, nodes: None, duration: None, clients: 0, out: folder };
        let line = match run(scenario, &options, machine).await {
            Ok(Outcome::Skipped(why)) => {
                skipped += 1;
                format!("SKIPPED: {why}")
            }
            Ok(Outcome::Judged(judged)) => {
                run_count += 1;
                worst = worst.max(judged.class());
                show(&judged);
                format!("{} in {:.0?}", judged.class(), judged.took)
            }
            Err(error) => {
                run_count += 1;
                worst = worst.max(Class::Liveness);
                format!("NO VERDICT: {error:#}")
            }
        };
        println!("{}: {line}\n", scenario.name);
        table.push(format!("{:<16} {line}", scenario.name));
    }
    println!("seed {seed}, {run_count} run, {skipped} skipped, {:.0?}:", begun.elapsed());
    table.iter().for_each(|line| println!("  {line}"));
    // Nothing run is nothing shown.
    Ok(if run_count == 0 { worst.max(Class::Empty) } else { worst })
}

/// Prints what a run came to.
pub fn show(judged: &super::run::Judged) {
    println!("{}", judged.verdict);
    judged.trouble.iter().for_each(|line| println!("  TROUBLE: {line}"));
}

/// Faults of one round go on for so long.
const ROUND: Duration = Duration::from_secs(60);
/// One round in this many has five nodes.
const FIVE_EVERY: u64 = 4;

/// What is added up over the rounds.
const TOTALS: [&str; 8] =
    ["acks", "infos", "deduped", "deliveries", "elections", "faults", "kills", "bytes_dropped"];

/// Runs rounds until the time is over: each a new cluster, a schedule drawn by a seed of its own, and a verdict. Prints
/// a line per round and totals; the folder of a round is kept unless its verdict is fine.
///
/// # Errors
/// The folder cannot be written.
pub async fn soak(duration: Duration, seed: u64, out: &Path, machine: &Machine) -> Result<Class> {
    let scenario = by_name("mix").context("there is no scenario `mix`")?;
    let begun = Instant::now();
    let (mut worst, mut totals) = (Class::Fine, BTreeMap::<&str, u64>::new());
    let (mut fine, mut rounds) = (0, 0);
    while begun.elapsed() < duration {
        let round_seed = seed.wrapping_add(rounds);
        let nodes = if rounds % FIVE_EVERY == FIVE_EVERY - 1 { 5 } else { 3 };
        rounds += 1;
        let folder = out.join(format!("round-{rounds}"));
        let options = Options {
            seed: round_seed,
            nodes: Some(nodes),
            duration: Some(ROUND),
            clients: 0,
            out: folder.clone(),
        };
        let line = match run(scenario, &options, machine).await {
            Ok(Outcome::Skipped(why)) => {
                println!("skipped: {why}");
                return Ok(Class::Empty);
            }
            Ok(Outcome::Judged(judged)) => {
                let class = judged.class();
                worst = worst.max(class);
                for name in TOTALS {
                    *totals.entry(name).or_default() += judged.verdict.count(name);
                }
                if class == Class::Fine {
                    fine += 1;
                    fs::remove_dir_all(&folder)?;
                } else {
                    show(&judged);
                }
                let counts: Vec<String> =
                    TOTALS.iter().map(|name| format!("{} {name}", judged.verdict.count(name))).collect();
                format!("{class}, {}", counts.join(", "))
            }
            Err(error) => {
                worst = worst.max(Class::Liveness);
                format!("NO VERDICT: {error:#}")
            }
        };
        println!("round {rounds}, {nodes} nodes, seed {round_seed}: {line}\n");
    }
    let totals: Vec<String> = totals.iter().map(|(name, count)| format!("{count} {name}")).collect();
    println!(
        "soak of {:.0?}, seed {seed}: {fine} of {rounds} rounds fine; {}",
        begun.elapsed(),
        totals.join(", ")
    );
    Ok(worst)
}
