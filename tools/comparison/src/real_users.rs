//! The load of real users. The TypeScript program in `tools/comparison/users` performs each run, because it uses that language's SDK.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use serde::Deserialize;
use serde_json::{Map, Value, json};
use tokio::process::Command;

use crate::args::Args;
use crate::figures::Summary;
use crate::machine;
use crate::results::Results;
use crate::servers::{Servers, bound_command};
use crate::systems::{System, identify};
use crate::table::{format_number, format_summary, markdown};

const SCRIPT: &str = "tools/comparison/users/dist/comparison/users/src/main.js";
/// The result that has all figures except those of [`PHASES`].
const COSTS: &str = "real-users";
/// The phases that can be run alone are saved apart: the start of their labels, and the name of their result.
const PHASES: [(&str, &str); 4] =
    [("Capacity", "capacity"), ("No fault", "kill"), ("A kill", "kill"), ("A rolling restart", "rollout")];
const BASELINE: &str = "Baseline";

/// A line of the program's output.
#[derive(Debug, Deserialize)]
struct Measured {
    label: String,
    value: f64,
}

/// A system that takes turns, and the figures of its runs.
#[derive(Debug, Default)]
struct Side {
    name: &'static str,
    version: String,
    binary: PathBuf,
    /// Gets the load instead of the binary.
    ejabberd: Option<PathBuf>,
    runs: Vec<Vec<Measured>>,
}

impl Side {
    fn summary(&self, label: &str) -> Option<Summary> {
        Summary::of_values(self.runs.iter().flatten().filter(|one| one.label == label).map(|one| one.value))
    }

    /// The figures of this result, for each run that has any.
    fn select(&self, name: &str) -> Vec<Map<String, Value>> {
        let chosen = self.runs.iter().map(|run| {
            let figures = run.iter().filter(|one| result_of(&one.label) == name);
            figures.map(|one| (one.label.clone(), json!(one.value))).collect::<Map<_, _>>()
        });
        chosen.filter(|figures| !figures.is_empty()).collect()
    }
}

/// Runs the systems in turns, and prints the medians and their ratios.
pub(crate) async fn measure(args: &Args, ours: &System, results: &Results) -> Result<()> {
    ensure!(Path::new(SCRIPT).exists(), "{SCRIPT} is missing; `make compare ARGS=--real-users` builds it");
    let mut sides = find_sides(args, ours)?;
    if args.load_flags.iter().any(|flag| flag == "--help") {
        return run(args, &sides[0]).await.map(drop);
    }
    // The setup includes the phases, whose results are saved together. So any one of them shows a finished run.
    for name in std::iter::once(COSTS).chain(PHASES.map(|(_, name)| name)) {
        if results.keeps(name)? {
            return Ok(());
        }
    }
    let mut order: Vec<_> = sides.iter_mut().collect();
    for turn in 1..=args.turns {
        for side in &mut order {
            eprintln!("Real users, turn {turn} of {}, {}:", args.turns, side.name);
            let figures = run(args, side).await?;
            // A later run may fail.
            for Measured { label, value } in &figures {
                eprintln!("  {label}: {}", format_number(*value));
            }
            side.runs.push(figures);
        }
        order.reverse();
    }
    // ejabberd takes part only in the phase `messages`.
    sides.retain(|side| side.ejabberd.is_none() || side.runs.iter().any(|run| !run.is_empty()));
    print!("{}", render(&sides[0], &sides[1..]));
    describe(args, &sides)?;
    let names: BTreeSet<_> = sides[0].runs.iter().flatten().map(|one| result_of(&one.label)).collect();
    names.into_iter().try_for_each(|name| save(results, name, &sides))
}

fn result_of(label: &str) -> &'static str {
    PHASES.iter().find(|(start, _)| label.starts_with(start)).map_or(COSTS, |(_, name)| name)
}

/// Ours comes first.
fn find_sides(args: &Args, ours: &System) -> Result<Vec<Side>> {
    let with_our_binary = || Side { binary: ours.program.clone(), ..Side::default() };
    let mut sides = vec![Side { name: ours.name, version: ours.version.clone(), ..with_our_binary() }];
    if let Some(other) = &args.against {
        let (binary, version) = identify(other).context("--against")?;
        sides.push(Side { name: BASELINE, version, binary, ..Side::default() });
    }
    if let Some(launcher) = args.ejabberd.as_ref().filter(|_| !args.failover) {
        let (launcher, version) =
            identify(launcher).context("--ejabberd (`tools/peer.sh ejabberd` fetches one)")?;
        sides.push(Side { name: "ejabberd", version, ejabberd: Some(launcher), ..with_our_binary() });
    }
    Ok(sides)
}

/// Prints the machine, the settings and the versions, as a Markdown list.
fn describe(args: &Args, sides: &[Side]) -> Result<()> {
    println!("- Machine: {}, shared by servers and users.", machine::describe()?);
    println!("- Runs per system: {}, in turns; medians and their ranges.", args.turns);
    let flags: String = args.load_flags.iter().flat_map(|flag| [" ", flag.as_str()]).collect();
    println!("- Flags: --duration {}{flags}", humantime::format_duration(args.duration));
    for side in sides {
        println!("- {}: {}.", side.name, side.version);
        if side.ejabberd.is_some() {
            println!(
                "- Not like for like: ejabberd is one node with one copy, and counts nothing as unread. It sends every stanza to all \
                 ten members, who signal typing once for each message. docs/benchmarks.md has the whole list."
            );
        }
    }
    Ok(())
}

/// Saves one result, with our figures and the peer's.
fn save(results: &Results, name: &str, sides: &[Side]) -> Result<()> {
    let runs: BTreeMap<_, _> = sides
        .iter()
        .filter(|side| side.name != BASELINE)
        .map(|side| (side.name, side.select(name)))
        .filter(|(_, runs)| !runs.is_empty())
        .collect();
    let peer = sides.iter().find(|side| side.ejabberd.is_some() && runs.contains_key(side.name));
    results.save(name, &json!(runs), peer.map(|peer| peer.version.as_str()))
}

async fn run(args: &Args, side: &Side) -> Result<Vec<Measured>> {
    // It starts no server, but removes the folder even after an interruption.
    let servers = Servers::new(&args.data)?;
    let mut command = Command::from(bound_command(&args.node));
    command.arg(SCRIPT);
    if args.failover {
        command.arg("--phases=kill,rollout");
    }
    command.args(&args.load_flags);
    if let Some(launcher) = &side.ejabberd {
        command.arg("--ejabberd").arg(launcher);
    }
    command.arg("--binary").arg(&side.binary).arg("--data").arg(servers.folder_of(0));
    command.arg("--seconds").arg(args.duration.as_secs().to_string());
    let child = command.stdout(Stdio::piped()).kill_on_drop(true).spawn();
    let output = child.context("cannot run setpriv, which is part of util-linux")?.wait_with_output().await?;
    ensure!(output.status.success(), "the load ended with {}", output.status);
    let figures: Result<Vec<Measured>, _> =
        serde_json::Deserializer::from_slice(&output.stdout).into_iter().collect();
    figures.context("cannot read the figures of the load")
}

/// One line for each of our labels, in the order of a run.
fn render(ours: &Side, others: &[Side]) -> String {
    let line = |Measured { label, .. }: &Measured| {
        let our_summary = ours.summary(label);
        let mut cells = vec![label.clone(), our_summary.map(format_summary).unwrap_or_default()];
        for theirs in others.iter().map(|side| side.summary(label)) {
            let both = our_summary.zip(theirs).filter(|(_, theirs)| theirs.median > 0.0);
            let ratio = both.map(|(ours, theirs)| format!("{:.2}", ours.median / theirs.median));
            cells.extend([theirs.map(format_summary).unwrap_or_default(), ratio.unwrap_or_default()]);
        }
        cells
    };
    let mut head = vec!["Real users", ours.name];
    head.extend(others.iter().flat_map(|side| [side.name, "Ratio"]));
    markdown(&head, ours.runs.first().into_iter().flatten().map(line))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn side(name: &'static str, runs: &[&[(&str, f64)]]) -> Side {
        let measured = |&(label, value): &(&str, f64)| Measured { label: label.to_owned(), value };
        let runs = runs.iter().map(|run| run.iter().map(measured).collect()).collect();
        Side { name, runs, ..Side::default() }
    }

    #[test]
    fn table_has_the_ratio_of_the_medians_unless_the_other_is_zero_or_missing() {
        let ours =
            side("Roomkeeper", &[&[("kB", 10.0), ("entries", 1.0)], &[("kB", 30.0), ("entries", 1.0)]]);
        let others =
            [side(BASELINE, &[&[("kB", 80.0), ("entries", 0.0)]]), side("ejabberd", &[&[("kB", 40.0)]])];
        let lines = "|\n| kB | 20.0 (10.0 to 30.0) | 80.0 | 0.25 | 40.0 | 0.50 |\n| entries | 1.00 | 0 |  |  |  |\n\n";
        let table = render(&ours, &others);
        assert!(table.ends_with(lines), "{table}");
    }

    #[test]
    fn result_has_only_the_figures_of_its_phase() {
        let ours = side("Roomkeeper", &[&[("kB", 10.0), ("No fault: ms", 1.0), ("A kill: ms", 2.0)]]);
        assert_eq!(json!(ours.select(COSTS)), json!([{"kB": 10.0}]));
        assert_eq!(json!(ours.select("kill")), json!([{"No fault: ms": 1.0, "A kill: ms": 2.0}]));
        assert!(ours.select("capacity").is_empty());
    }
}
