//! Shows that the checkers would find what they are for: each bug of `roomkeeper-sabotage` is put into a program of
//! its own build, run through the scenario that should bring it out, and has to be caught.
//!
//! Every run is a process of its own, `chaos-tests run`, told the program and the bug by its environment. A run
//! of each scenario without a bug has to be fine, or catching means nothing.
//!
//! Several mechanisms guard against a log that comes back shorter. Bugs of that kind disable all of them, because any one
//! would hide the loss of the others.

mod drills;

use std::collections::BTreeSet;
use std::fmt::{self, Write};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
pub use drills::DRILLS;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use roomkeeper_sabotage::{Bug, VARIABLE};
use tokio::process::{Child, Command};
use tokio::time::timeout;

use crate::check::Class;
use crate::history::At;
use crate::run::replay;

/// A run that takes longer hangs, and is told to stop.
const RUN_LIMIT: Duration = Duration::from_secs(150);
/// For a run that was told to stop to clean up after itself.
const STOP_LIMIT: Duration = Duration::from_secs(10);
/// Most runs of a bug, or of a scenario that proves nothing.
const RUNS: u64 = 5;

/// The scenario that should bring a bug out.
#[must_use]
pub const fn scenario_for(bug: Bug) -> &'static str {
    match bug {
        Bug::AckBeforeCommit | Bug::DeliverBeforeCommit => "lost-quorum",
        Bug::AckBeforeWrite | Bug::VoteNotKept | Bug::ShortLogVotes => "blackouts",
        Bug::AckBeforeFsync => "dark",
        Bug::DedupeNotInSnapshot => "long-absence",
        Bug::ZombieKeepsAcking => "zombies",
        // An owner that wakes hears of its successor before it answers a new read.
        Bug::StaleRead => "partitions",
        Bug::ReplicaIdReused => "lost-log",
        Bug::ChannelOutOfOrder => "relays",
        Bug::RelayIgnoresRevocation
        | Bug::SignalAfterRevocation
        | Bug::EditNotRedacted
        | Bug::WebhookBacklogDropped
        | Bug::ResultStoredTwice
        | Bug::DownloadIgnoresSince => "chat",
        Bug::RevocationMissedInFailover | Bug::GapAfterResume | Bug::WrongUnread => "readers",
        Bug::DedupeInMemory
        | Bug::PartialBulk
        | Bug::BatchOutOfOrder
        | Bug::ResumeResets
        | Bug::OffsetReused
        | Bug::CommitNotStored
        | Bug::CreditIgnored
        | Bug::RollbackNotDone
        | Bug::LeftAtOnce
        | Bug::TokenLivesOn => "kills",
        Bug::ToldTwice
        | Bug::TellDropped
        | Bug::GuessedRefusal
        | Bug::RowLost
        | Bug::OldVersionStays
        | Bug::PrivateShown => "apps",
    }
}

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
        let scenarios: BTreeSet<&str> = bugs.iter().map(|bug| scenario_for(*bug)).collect();
        for scenario in scenarios {
            lines.push(run(options, scenario, None).await?);
        }
    }
    for bug in bugs {
        lines.push(run(options, scenario_for(bug), Some(bug)).await?);
    }
    Ok(lines)
}

/// Runs it again with the next seeds, as long as that proves nothing. Some bugs do harm only if a fault comes within a few
/// milliseconds, so each has several runs to show itself.
async fn run(options: &Options, scenario: &'static str, bug: Option<Bug>) -> Result<Line> {
    let name = bug.map_or_else(|| format!("sound-{scenario}"), |bug| bug.name().to_owned());
    let mut line = run_once(options, (scenario, options.seed), bug, &name).await?;
    for again in 1..RUNS {
        let proves_nothing = matches!(line.caught, Caught::Empty(_)) || !line.is_right() && bug.is_some();
        if !proves_nothing {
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
    let code = match timeout(RUN_LIMIT, child.wait()).await {
        Ok(status) => status.context("cannot wait for a scenario")?.code(),
        Err(_) => {
            stop(&mut child).await?;
            None
        }
    };
    let took = begun.elapsed();
    let caught = judge(&out, code)?;
    if bug.is_some() && !matches!(caught, Caught::Skipped) {
        ensure!(
            is_sabotaged(&out)?,
            "{} ran without its bug: is the build one with the feature?",
            out.display()
        );
    }
    let line = Line { bug, scenario, caught, took };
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

/// By what a run was caught, if it was.
fn judge(out: &Path, code: Option<i32>) -> Result<Caught> {
    // A machine that cannot run it is said to have nothing proved.
    if code == Some(i32::from(Class::Empty.exit_code())) && !out.exists() {
        return Ok(Caught::Skipped);
    }
    let verdict = replay(out).with_context(|| format!("the run in {} left no history", out.display()))?;
    let broken: Vec<&'static str> = verdict.broken().map(|judged| judged.invariant.id).collect();
    let violations: Vec<_> = verdict.broken().flat_map(|judged| judged.findings.violations()).collect();
    let after = violations.iter().filter_map(|violation| violation.at).min();
    let first = violations.first();
    Ok(match code {
        Some(0) => Caught::No,
        Some(code) if code == i32::from(Class::Empty.exit_code()) => Caught::Empty(verdict.empty.join("; ")),
        Some(1) => Caught::NoVerdict,
        None => Caught::Hung,
        Some(_) if broken.is_empty() => Caught::Trouble,
        Some(_) => Caught::By { broken, after, first: first.map(ToString::to_string).unwrap_or_default() },
    })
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

/// A run.
#[derive(Debug, Clone)]
pub struct Line {
    /// With which bug, if with one.
    pub bug: Option<Bug>,
    /// Of which scenario.
    pub scenario: &'static str,
    /// By what it was caught.
    pub caught: Caught,
    /// From the first node's start to the verdict.
    pub took: Duration,
}

/// By what a run was caught.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Caught {
    /// Nothing was found.
    No,
    /// Nothing was found, and the run proves nothing.
    Empty(String),
    /// These invariants are broken.
    By {
        /// Their ids.
        broken: Vec<&'static str>,
        /// When the first violation showed, by the history's clock.
        after: Option<At>,
        /// A violation.
        first: String,
    },
    /// No invariant is broken, but a node did not come back or a count is too large.
    Trouble,
    /// The cluster was beyond being read.
    NoVerdict,
    /// The run did not end.
    Hung,
    /// This machine cannot run it.
    Skipped,
}

impl Line {
    /// Whether it came out as it should: a bug is caught, and without one nothing is.
    #[must_use]
    pub fn is_right(&self) -> bool {
        match (&self.caught, self.bug) {
            (Caught::Skipped, _) => true,
            (Caught::No, bug) => bug.is_none(),
            (Caught::Empty(_), _) => false,
            (_, bug) => bug.is_some(),
        }
    }
}

impl fmt::Display for Caught {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::No => f.write_str("nothing"),
            Self::Empty(why) => write!(f, "nothing, the run is empty: {why}"),
            Self::By { broken, after, .. } => {
                f.write_str(&broken.join(" "))?;
                after.map_or(Ok(()), |after| write!(f, ", after {after}"))
            }
            Self::Trouble => f.write_str("liveness: nodes do not come back"),
            Self::NoVerdict => f.write_str("liveness: the rooms cannot be read any more"),
            Self::Hung => f.write_str("liveness: the run does not end"),
            Self::Skipped => f.write_str("(not run: this machine cannot)"),
        }
    }
}

impl fmt::Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bug = self.bug.map_or("no bug", Bug::name);
        let mark = if self.is_right() { "ok" } else { "WRONG" };
        write!(f, "{mark:<5} {bug:<29} in {:<14} {:>4.0?}: {}", self.scenario, self.took, self.caught)?;
        match &self.caught {
            Caught::By { first, .. } => write!(f, "\n        {first}"),
            _ => Ok(()),
        }
    }
}

/// The results as a Markdown table.
#[must_use]
pub fn table(lines: &[Line]) -> String {
    let mut text =
        "| bug | what is wrong | scenario | caught by | run |\n| --- | --- | --- | --- | --- |\n".to_owned();
    for Line { bug, scenario, caught, took } in lines {
        let (name, about) = bug.map_or(("(none)", "nothing"), |bug| (bug.name(), bug.about().trim()));
        // Writing to a string does not fail.
        let _ = writeln!(text, "| `{name}` | {about} | {scenario} | {caught} | {} s |", took.as_secs());
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(bug: Option<Bug>, caught: Caught) -> Line {
        Line { bug, scenario: "kills", caught, took: Duration::from_secs(20) }
    }

    fn by_i1() -> Caught {
        Caught::By {
            broken: vec!["I1", "I5"],
            after: Some(At(2_500_000)),
            first: "room r-0: lost".to_owned(),
        }
    }

    #[test]
    fn bug_has_to_be_caught_and_a_sound_program_must_not() {
        let bug = Some(Bug::PartialBulk);
        for (bug, caught, right) in [
            (bug, by_i1(), true),
            (bug, Caught::NoVerdict, true),
            (bug, Caught::No, false),
            (bug, Caught::Empty("0 acks".to_owned()), false),
            (None, Caught::No, true),
            (None, by_i1(), false),
            (None, Caught::Trouble, false),
            (None, Caught::Empty("0 acks".to_owned()), false),
        ] {
            assert_eq!(line(bug, caught.clone()).is_right(), right, "{bug:?} {caught:?}");
        }
    }

    #[test]
    fn table_names_bug_scenario_and_checks() {
        let text = table(&[line(Some(Bug::PartialBulk), by_i1())]);
        assert!(
            text.ends_with("the last one is not stored. | kills | I1 I5, after 2.500 s | 20 s |\n"),
            "{text}"
        );
    }
}
