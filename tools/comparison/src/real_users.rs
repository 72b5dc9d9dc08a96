//! The load of real users. The TypeScript program in `tools/comparison/users` performs each run, because it uses that language's SDK.

use std::path::Path;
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
use crate::systems::{Kind, System};
use crate::table::{format_number, format_summary, markdown};

const SCRIPT: &str = "tools/comparison/users/dist/comparison/users/src/main.js";

/// A line of the program's output.
#[derive(Debug, Deserialize)]
struct Measured {
    label: String,
    value: f64,
}

/// Runs the binaries in turns, and prints the medians and their ratios.
pub(crate) async fn measure(args: &Args, ours: System, results: &Results) -> Result<()> {
    ensure!(Path::new(SCRIPT).exists(), "{SCRIPT} is missing; `make compare ARGS=--real-users` builds it");
    if args.load_flags.iter().any(|flag| flag == "--help") {
        return run(args, &ours).await.map(drop);
    }
    let name = if args.failover { "failover" } else { "real-users" };
    if results.keeps(name)? {
        return Ok(());
    }
    let mut our_runs: Vec<Map<String, Value>> = Vec::new();
    let our_name = ours.name;
    let mut systems = vec![ours];
    if let Some(other) = &args.against {
        systems.push(System::new("Baseline", Kind::Roomkeeper, other).context("--against")?);
    }
    let mut measured: [Vec<Measured>; 2] = Default::default();
    let mut order: Vec<_> = systems.iter().zip(&mut measured).collect();
    for turn in 1..=args.turns {
        for (system, measured) in &mut order {
            eprintln!("Real users, turn {turn} of {}, {}:", args.turns, system.name);
            let figures = run(args, system).await?;
            // A later run may fail.
            for Measured { label, value } in &figures {
                eprintln!("  {label}: {}", format_number(*value));
            }
            if system.name == our_name {
                our_runs.push(figures.iter().map(|one| (one.label.clone(), json!(one.value))).collect());
            }
            measured.extend(figures);
        }
        order.reverse();
    }
    print!("{}", render(&measured[0], &measured[1]));
    println!("- Machine: {}, shared by nodes and users.", machine::describe()?);
    println!("- Runs per binary: {}, in turns; medians and their ranges.", args.turns);
    let flags: String = args.load_flags.iter().flat_map(|flag| [" ", flag.as_str()]).collect();
    println!("- Flags: --duration {}{flags}", humantime::format_duration(args.duration));
    for system in &systems {
        println!("- {}: {}.", system.name, system.version);
    }
    results.save(name, &json!({"Roomkeeper": our_runs}), None)
}

async fn run(args: &Args, system: &System) -> Result<Vec<Measured>> {
    // It starts no server, but removes the folder even after an interruption.
    let servers = Servers::new(&args.data)?;
    let mut command = Command::from(bound_command(&args.node));
    command.arg(SCRIPT);
    if args.failover {
        command.arg("--phases=kill,rollout");
    }
    command.args(&args.load_flags);
    command.arg("--binary").arg(&system.program).arg("--data").arg(servers.folder_of(0));
    command.arg("--seconds").arg(args.duration.as_secs().to_string());
    let child = command.stdout(Stdio::piped()).kill_on_drop(true).spawn();
    let output = child.context("cannot run setpriv, which is part of util-linux")?.wait_with_output().await?;
    ensure!(output.status.success(), "the load ended with {}", output.status);
    let figures: Result<Vec<Measured>, _> =
        serde_json::Deserializer::from_slice(&output.stdout).into_iter().collect();
    figures.context("cannot read the figures of the load")
}

/// One line for each of our labels, in the order of a run.
fn render(ours: &[Measured], theirs: &[Measured]) -> String {
    let mut labels: Vec<&str> = Vec::new();
    for Measured { label, .. } in ours {
        if !labels.contains(&label.as_str()) {
            labels.push(label);
        }
    }
    let line = |label: &str| {
        let [ours, theirs] = [ours, theirs].map(|measured| {
            Summary::of_values(measured.iter().filter(|one| one.label == label).map(|one| one.value))
        });
        let ratio = ours.zip(theirs).filter(|(_, theirs)| theirs.median > 0.0);
        vec![
            label.to_owned(),
            ours.map(format_summary).unwrap_or_default(),
            theirs.map(format_summary).unwrap_or_default(),
            ratio.map(|(ours, theirs)| format!("{:.2}", ours.median / theirs.median)).unwrap_or_default(),
        ]
    };
    markdown(&["Real users", "Roomkeeper", "Baseline", "Ratio"], labels.into_iter().map(line))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn measured(lines: &[(&str, f64)]) -> Vec<Measured> {
        lines.iter().map(|&(label, value)| Measured { label: label.to_owned(), value }).collect()
    }

    #[test]
    fn table_has_the_ratio_of_the_medians_unless_the_baseline_is_zero() {
        let ours = measured(&[("kB", 10.0), ("entries", 1.0), ("kB", 30.0), ("entries", 1.0)]);
        let theirs = measured(&[("kB", 80.0), ("entries", 0.0)]);
        let lines = "|\n| kB | 20.0 (10.0 to 30.0) | 80.0 | 0.25 |\n| entries | 1.00 | 0 |  |\n\n";
        let table = render(&ours, &theirs);
        assert!(table.ends_with(lines), "{table}");
    }
}
