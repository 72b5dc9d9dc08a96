//! The result file: one line of JSON for each row or trial. `tools/figures.py` fills the manual's tables from it.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::args::{Args, NOISY_CONNECTIONS};
use crate::machine;
use crate::systems::System;
use crate::table::format_number;
use crate::text::Text;

/// What a figure depends on, apart from the code of this program.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Setup {
    commit: String,
    build: String,
    machine: String,
    /// The flags that size the load, or that choose its phases or the other system.
    load: String,
    text: String,
}

/// The fields of a line that this program reads back.
#[derive(Debug, Deserialize)]
struct Saved {
    name: String,
    setup: Setup,
}

#[derive(Debug)]
pub(crate) struct Results {
    path: PathBuf,
    setup: Setup,
    resumes: bool,
}

impl Results {
    pub(crate) fn new(args: &Args, ours: &System, text: &Text) -> Result<Self> {
        let build = args.build.as_deref().or_else(|| build_of(&ours.program));
        let path = args.results.clone().unwrap_or_else(|| args.data.join("results.jsonl"));
        let commit = ours.version.split_once("commit ").and_then(|(_, rest)| rest.split([',', ')']).next());
        let lines = format_number(text.line_count() as f64);
        let setup = Setup {
            commit: commit.unwrap_or("unknown").to_owned(),
            build: build.unwrap_or("unknown").to_owned(),
            machine: machine::describe()?,
            load: load_flags(args),
            text: if args.real_users {
                "the chat log of examples/logs".to_owned()
            } else if args.text.is_empty() {
                "generated text".to_owned()
            } else {
                format!("{lines} lines of chat logs")
            },
        };
        let results = Self { path, setup, resumes: args.resume };
        // A damaged file fails now, and not after the first measurement.
        results.read()?;
        Ok(results)
    }

    /// The caption of a plot.
    pub(crate) fn source(&self) -> String {
        let Setup { commit, build, load, text, .. } = &self.setup;
        format!("Source: {build} build of {commit}, with {load} and {text}")
    }

    /// Whether `--resume` skips this measurement, because the file has it with the same setup.
    pub(crate) fn keeps(&self, name: &str) -> Result<bool> {
        let keeps = self.resumes && self.read()?.get(name).is_some_and(|(setup, _)| *setup == self.setup);
        if keeps {
            eprintln!("{name}: kept from {}", self.path.display());
        }
        Ok(keeps)
    }

    /// Adds or replaces a measurement. `runs` has the figures of each run, by system.
    pub(crate) fn save(&self, name: &str, runs: &Value, peer_version: Option<&str>) -> Result<()> {
        let record = json!({
            "name": name, "setup": self.setup, "peer": peer_version, "runs": runs,
            "finished": humantime::format_rfc3339_seconds(SystemTime::now()).to_string(),
            "load_average": machine::load_average()?,
        });
        let mut lines: BTreeMap<String, String> =
            self.read()?.into_iter().map(|(name, (_, line))| (name, line)).collect();
        lines.insert(name.to_owned(), record.to_string());
        let content: String = lines.into_values().map(|line| line + "\n").collect();
        // An interruption leaves the old file whole.
        let partial = self.path.with_extension("partial");
        let written = std::fs::write(&partial, content).and_then(|()| std::fs::rename(&partial, &self.path));
        written.with_context(|| format!("--results: cannot write {}", self.path.display()))?;
        eprintln!("{name}: saved in {}", self.path.display());
        Ok(())
    }

    /// Each measurement's setup and line, by name.
    fn read(&self) -> Result<BTreeMap<String, (Setup, String)>> {
        let context = || format!("--results: cannot read {}", self.path.display());
        let content = match std::fs::read_to_string(&self.path) {
            Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
            read => read.with_context(context)?,
        };
        let mut lines = BTreeMap::new();
        for line in content.lines() {
            let Saved { name, setup } = serde_json::from_str(line).with_context(context)?;
            lines.insert(name, (setup, line.to_owned()));
        }
        Ok(lines)
    }
}

/// The Makefile puts each build into its own folder.
fn build_of(program: &Path) -> Option<&str> {
    match program.parent()?.file_name()?.to_str()? {
        "pgo" => Some("profile-guided"),
        folder @ ("release" | "profiling" | "debug") => Some(folder),
        _ => None,
    }
}

fn load_flags(args: &Args) -> String {
    let mut flags = vec![format!("--duration {}s --turns {}", args.duration.as_secs_f64(), args.turns)];
    if args.shrink > 1 {
        flags.push(format!("--shrink {}", args.shrink));
    }
    if args.noisy_connections != NOISY_CONNECTIONS {
        flags.push(format!("--noisy-connections {}", args.noisy_connections));
    }
    if let Some(other) = &args.against {
        flags.push(format!("--against {}", other.display()));
    }
    if args.failover {
        flags.push("--failover".to_owned());
    }
    if !args.load_flags.is_empty() {
        flags.push(format!("-- {}", args.load_flags.join(" ")));
    }
    flags.join(" ")
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[test]
    fn another_baseline_or_other_phases_are_another_setup() {
        let load = |line: &str| load_flags(&Args::parse_from(line.split(' ')));
        assert_ne!(load("comparison --against old"), load("comparison"));
        assert_ne!(load("comparison --real-users --failover"), load("comparison --real-users"));
    }

    #[test]
    fn resuming_keeps_only_what_was_saved_with_the_same_setup() {
        let folder = tempfile::tempdir().unwrap();
        let results = |commit: &str| Results {
            path: folder.path().join("results.jsonl"),
            setup: Setup { commit: commit.to_owned(), ..Setup::default() },
            resumes: true,
        };
        for (commit, name) in [("old", "chat"), ("old", "search"), ("new", "chat")] {
            results(commit).save(name, &json!({}), None).unwrap();
        }
        let kept =
            |commit: &str| ["chat", "search", "files"].map(|name| results(commit).keeps(name).unwrap());
        assert_eq!(kept("old"), [false, true, false]);
        assert_eq!(kept("new"), [true, false, false]);
        assert!(!Results { resumes: false, ..results("new") }.keeps("chat").unwrap());
    }
}
