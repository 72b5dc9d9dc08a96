//! Shows that the checkers would find what they are for: each bug of `roomkeeper-sabotage` is put into a program of
//! its own build, run through the scenario that should bring it out, and has to violate the invariant that it names.
//!
//! Every run is a process of its own, `chaos-tests run`, told the program and the bug by its environment. A run
//! of each scenario without a bug has to be fine, or catching means nothing.
//!
//! Several mechanisms guard against a log that comes back shorter. Bugs of that kind disable all of them, because any one
//! would hide the loss of the others.

mod drills;
mod expected;
mod result;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
pub use drills::DRILLS;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use roomkeeper_sabotage::{Bug, VARIABLE};
use tokio::process::{Child, Command};
use tokio::time::{sleep, timeout};

use self::expected::Expected;
use self::result::{Ending, Evidence};
pub use self::result::{Line, table};
use crate::check::{Class, judge};
use crate::history::{FILE, History};
use crate::run::replay;

/// A run that takes longer hangs, and is told to stop.
const RUN_LIMIT: Duration = Duration::from_secs(300);
/// How often the history of a running scenario is searched for the violation.
const POLL: Duration = Duration::from_secs(5);
/// For a run that was told to stop to clean up after itself.
const STOP_LIMIT: Duration = Duration::from_secs(10);
/// Most runs of a bug, or of a scenario that proves nothing.
const RUNS: u64 = 5;

/// What is run, and with what.
#[derive(Debug, Clone)]
pub struct Options {
    /// Bugs; empty: all.
    pub bugs: Vec<Bug>,
    /// Whether each scenario is run without a bug first.
    pub sound: bool,
    /// Decides everything random.
    pub seed: u64,
    /// New folder for all runs.
    pub out: PathBuf,
    /// The program that can have bugs.
    pub program: PathBuf,
}

/// Runs it all; the table has a line per run.
///
/// # Errors
/// A run cannot be started, or its folder not be read.
pub async fn sabotage(options: &Options) -> Result<Vec<Line>> {
    let bugs: Vec<Bug> = if options.bugs.is_empty() { Bug::ALL.to_vec() } else { options.bugs.clone() };
    let mut lines = Vec::new();
    if options.sound {
        let scenarios: BTreeSet<&str> = bugs.iter().map(|bug| Expected::of(*bug).scenario).collect();
        for scenario in scenarios {
            lines.push(run(options, scenario, None).await?);
        }
    }
    for bug in bugs {
        lines.push(run(options, Expected::of(bug).scenario, Some(bug)).await?);
    }
    Ok(lines)
}

/// Runs it again with the next seeds, as long as that proves nothing.
async fn run(options: &Options, scenario: &'static str, bug: Option<Bug>) -> Result<Line> {
    let name = bug.map_or_else(|| format!("sound-{scenario}"), |bug| bug.name().to_owned());
    let mut line = run_once(options, (scenario, options.seed), bug, &name).await?;
    for again in 1..RUNS {
        if !line.is_inconclusive() {
            break;
        }
        let seed = options.seed.wrapping_add(again);
        line = run_once(options, (scenario, seed), bug, &format!("{name}-{seed}")).await?;
    }
    Ok(line)
}

async fn run_once(
    options: &Options,
    (scenario, seed): (&'static str, u64),
    bug: Option<Bug>,
    name: &str,
) -> Result<Line> {
    let out = options.out.join(name);
    ensure!(!out.exists(), "{} is there already", out.display());
    std::fs::create_dir_all(&options.out)?;
    let mut command = Command::new(std::env::current_exe().context("cannot find out where this program is")?);
    command.args(["run", scenario, "--seed", &seed.to_string(), "--out"]).arg(&out);
    command.env("ROOMKEEPER_BIN", &options.program).stdin(Stdio::null()).kill_on_drop(true);
    if let Some(bug) = bug {
        command.env(VARIABLE, bug.name());
    }
    let begun = Instant::now();
    let mut child = command.spawn().context("cannot run a scenario")?;
    let exited = tokio::select! {
        status = child.wait() => status.map(|status| status.code()).context("cannot wait for a scenario"),
        found = wait_for_violation(&out, bug) => found.map(|()| None),
        () = sleep(RUN_LIMIT) => Ok(None),
    };
    stop(&mut child).await?;
    let took = begun.elapsed();
    let evidence = read_evidence(&out, bug, exited?)?;
    if bug.is_some() && evidence != Evidence::Skipped {
        ensure!(
            is_sabotaged(&out)?,
            "{} ran without its bug: is the build one with the feature?",
            out.display()
        );
    }
    let line = Line { bug, scenario, seed, evidence, took };
    println!("{line}\n");
    Ok(line)
}

/// Lets a run undo what it made on this machine, then kills it.
async fn stop(child: &mut Child) -> Result<()> {
    if let Some(pid) = child.id() {
        kill(Pid::from_raw(i32::try_from(pid)?), Signal::SIGTERM).context("cannot stop a run")?;
    }
    if timeout(STOP_LIMIT, child.wait()).await.is_err() {
        child.kill().await.context("cannot kill a run")?;
    }
    Ok(())
}

/// Returns once a running scenario has proved its bug. Some bugs keep the load from ever ending.
async fn wait_for_violation(out: &Path, bug: Option<Bug>) -> Result<()> {
    if !bug.is_some_and(|bug| Expected::of(bug).is_final_on_a_prefix()) {
        return std::future::pending().await;
    }
    loop {
        sleep(POLL).await;
        let path = out.join(FILE);
        if !path.metadata().is_ok_and(|file| file.len() > 0) {
            continue;
        }
        let judging =
            tokio::task::spawn_blocking(move || History::load(&path).map(|history| judge(&history)));
        if matches!(Evidence::of(bug, Ending::Unfinished, &judging.await??), Evidence::Caught(_)) {
            return Ok(());
        }
    }
}

/// `code` is the run's exit code, unless the run was stopped.
fn read_evidence(out: &Path, bug: Option<Bug>, code: Option<i32>) -> Result<Evidence> {
    let class = [Class::Fine, Class::Empty, Class::Liveness, Class::Safety]
        .into_iter()
        .find(|class| code == Some(i32::from(class.exit_code())));
    if class == Some(Class::Empty) && !out.exists() {
        return Ok(Evidence::Skipped);
    }
    let verdict = replay(out).with_context(|| format!("the run in {} left no history", out.display()))?;
    Ok(Evidence::of(bug, class.map_or(Ending::Unfinished, Ending::Judged), &verdict))
}

/// Whether a node said that it has a bug.
fn is_sabotaged(out: &Path) -> Result<bool> {
    for entry in std::fs::read_dir(out)? {
        let path = entry?.path();
        let is_log = path.extension().is_some_and(|extension| extension == "log");
        if is_log && String::from_utf8_lossy(&std::fs::read(&path)?).contains("SABOTAGED") {
            return Ok(true);
        }
    }
    Ok(false)
}
