//! `chaos-tests list`, `run`, `suite`, `soak` and `replay`.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result};
use chaos_tests::check::Class;
use chaos_tests::machine::Machine;
use chaos_tests::run::replay;
use chaos_tests::scenario::run::{Options, Outcome, run, show, soak, suite};
use chaos_tests::scenario::{Scenario, catalogue};
use clap::Args;

/// Where runs go unless told otherwise, below the current folder.
const OUT: &str = "chaos-runs";

/// What the machine has beyond what is found by trying.
#[derive(Debug, Args)]
struct MachineArgs {
    /// The binary of the previous release, for the scenario `upgrade`. `tools/release-binary.sh COMMIT` prints its path
    #[arg(long, value_name = "FILE")]
    release: Option<PathBuf>,
}

impl MachineArgs {
    /// Probes the machine only if one of the scenarios can use more than processes.
    fn look_for(self, scenarios: &[&Scenario]) -> Result<Machine> {
        if scenarios.iter().all(|scenario| scenario.is_plain() && !scenario.prefers_partitions()) {
            return Ok(Machine::unprobed());
        }
        self.release.into_iter().try_fold(Machine::look(), Machine::with_release)
    }
}

/// One scenario.
#[derive(Debug, Args)]
pub(crate) struct RunArgs {
    /// Its name: see `chaos-tests list`
    scenario: String,
    /// Decides everything random
    #[arg(long)]
    seed: Option<u64>,
    /// Nodes, if not the scenario's
    #[arg(long)]
    nodes: Option<usize>,
    /// Faults go on for so long, "90s"; without it each is done once
    #[arg(long, value_parser = humantime::parse_duration)]
    duration: Option<Duration>,
    /// Clients with outboxes that live through it too, half of them in TypeScript: needs `tools/npm.sh run build`
    #[arg(long, default_value_t = 0)]
    clients: usize,
    #[command(flatten)]
    machine: MachineArgs,
    /// New folder for the history and the nodes' logs
    #[arg(long)]
    out: Option<PathBuf>,
}

/// All scenarios.
#[derive(Debug, Args)]
pub(crate) struct SuiteArgs {
    /// Only these: see `chaos-tests list`
    scenarios: Vec<String>,
    /// Decides everything random
    #[arg(long)]
    seed: Option<u64>,
    #[command(flatten)]
    machine: MachineArgs,
    /// New folder for the histories and the nodes' logs
    #[arg(long)]
    out: Option<PathBuf>,
}

/// Random mixes.
#[derive(Debug, Args)]
pub(crate) struct SoakArgs {
    /// For how long, "60m"
    #[arg(long, value_parser = humantime::parse_duration)]
    duration: Duration,
    /// Decides everything random
    #[arg(long)]
    seed: Option<u64>,
    /// New folder for the rounds that were not fine
    #[arg(long)]
    out: Option<PathBuf>,
}

/// An old run.
#[derive(Debug, Args)]
pub(crate) struct ReplayArgs {
    /// Its folder
    folder: PathBuf,
}

fn find(name: &str) -> Result<&'static Scenario> {
    catalogue::by_name(name).with_context(|| format!("there is no scenario `{name}`: see `chaos-tests list`"))
}

fn out_or(out: Option<PathBuf>, name: &str, seed: u64) -> PathBuf {
    out.unwrap_or_else(|| PathBuf::from(OUT).join(format!("{name}-{seed}")))
}

fn seed_or(seed: Option<u64>) -> u64 {
    // Short enough to be typed again.
    seed.unwrap_or_else(|| u64::from(rand::random::<u32>()))
}

fn code(class: Class) -> ExitCode {
    ExitCode::from(class.exit_code())
}

pub(crate) fn list() {
    let machine = Machine::look();
    for scenario in catalogue::all() {
        let refused = machine.refuses(scenario.needs).map(|why| format!(" (not here: {why})"));
        println!("{:<16} {}{}", scenario.name, scenario.about, refused.unwrap_or_default());
    }
}

pub(crate) async fn one(args: RunArgs) -> Result<ExitCode> {
    let name = &args.scenario;
    let scenario = find(name)?;
    let seed = seed_or(args.seed);
    let out = out_or(args.out, name, seed);
    let options = Options { seed, nodes: args.nodes, duration: args.duration, clients: args.clients, out };
    let machine = args.machine.look_for(&[scenario])?;
    Ok(match run(scenario, &options, &machine).await? {
        Outcome::Skipped(why) => {
            println!("skipped: {why}");
            code(Class::Empty)
        }
        Outcome::Judged(judged) => {
            show(&judged);
            println!("{name}, seed {seed}: {} in {:.0?}", judged.class(), judged.took);
            code(judged.class())
        }
    })
}

pub(crate) async fn all(args: SuiteArgs) -> Result<ExitCode> {
    let seed = seed_or(args.seed);
    let out = out_or(args.out, "suite", seed);
    let chosen = if args.scenarios.is_empty() {
        catalogue::SUITE.iter().collect()
    } else {
        args.scenarios.iter().map(|name| find(name)).collect::<Result<Vec<_>>>()?
    };
    let machine = args.machine.look_for(&chosen)?;
    Ok(code(suite(chosen, seed, &out, &machine).await?))
}

pub(crate) async fn long(args: SoakArgs) -> Result<ExitCode> {
    let seed = seed_or(args.seed);
    let out = out_or(args.out, "soak", seed);
    Ok(code(soak(args.duration, seed, &out, &Machine::look()).await?))
}

pub(crate) fn again(args: &ReplayArgs) -> Result<ExitCode> {
    let verdict = replay(&args.folder)?;
    println!("{verdict}");
    Ok(code(verdict.class()))
}
