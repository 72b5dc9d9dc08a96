//! Runs the systems of each row in turns, and reports the results.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};

use crate::args::Args;
use crate::figures::{Figure, Summary};
use crate::perf::Perf;
use crate::results::Results;
use crate::rows::{Row, Scenario};
use crate::run::{Settings, run};
use crate::systems::{Kind, System};
use crate::table::{self, Outcome, Side};
use crate::text::Text;
use crate::{growth, machine, real_users, scale, trials};

/// Does what the command line asks. A failed run fails the comparison, but only after the table.
pub(crate) async fn compare(args: &Args) -> Result<()> {
    if let Some(plan) = &args.members {
        return scale::run_members(serde_json::from_str(plan).context("--members")?).await;
    }
    ensure!(args.real_users || args.load_flags.is_empty(), "the flags after `--` need --real-users");
    let rows = args.rows();
    let text = Arc::new(Text::read(&args.text)?);
    let perf = Perf::find().await;
    let ours = System::new("Roomkeeper", Kind::Roomkeeper, &args.binary).context("--binary")?;
    let settings = Settings {
        duration: args.duration,
        shrink: args.shrink,
        binary: ours.program.clone(),
        data: args.data.clone(),
        text,
        is_held: args.hold.is_some(),
        perf,
    };
    if !args.growth.is_empty() {
        let source = Results::new(args, &ours, &settings.text)?.source();
        return growth::measure(args, &ours.program, &settings, &source).await;
    }
    if settings.is_held {
        let Row { name, scenario, .. } = rows[0];
        ensure!(
            !matches!(scenario, Scenario::Sdk),
            "--hold: the row {name} is `roomkeeper bench publish`; run that instead"
        );
        ensure!(!matches!(scenario, Scenario::Files), "--hold: the row {name} has no steady load");
        return run(&ours, *scenario, &settings).await.map(drop);
    }
    let results = Results::new(args, &ours, &settings.text)?;
    if args.real_users {
        return real_users::measure(args, &ours, &results).await;
    }
    let peers = find_peers(args, &rows)?;
    let comparison = Comparison { settings, turns: args.turns, machine: machine::describe()?, ours, peers };
    let mut outcomes = Vec::new();
    for row in rows {
        if !results.keeps(row.name)? {
            outcomes.push(comparison.run_row(row, &results).await?);
        }
    }
    if !outcomes.is_empty() {
        println!(
            "{}{}{}",
            table::render(&outcomes),
            table::render_counts(&outcomes),
            comparison.describe(&outcomes)
        );
    }
    trials::measure(args, &comparison.settings, &results).await?;
    ensure!(
        sides(&outcomes).all(|side| !side.has_failed),
        "some runs failed; their errors are above the table"
    );
    Ok(())
}

/// The peers that these rows need.
fn find_peers(args: &Args, rows: &[&Row]) -> Result<Vec<System>> {
    if let Some(other) = &args.against {
        return Ok(vec![System::new("Baseline", Kind::Roomkeeper, other).context("--against")?]);
    }
    let peers = [
        ("JetStream", Kind::JetStream, &args.nats_server, "nats-server"),
        ("Redis", Kind::Redis, &args.redis_server, "redis-server"),
    ];
    let needed = peers.iter().filter(|(_, kind, ..)| rows.iter().any(|row| row.peer == Some(*kind)));
    needed
        .map(|(name, kind, program, flag)| {
            let hint = || format!("--{flag} (`tools/peer.sh {flag}` fetches one)");
            System::new(name, *kind, program).with_context(hint)
        })
        .collect()
}

fn sides(outcomes: &[Outcome]) -> impl Iterator<Item = &Side> {
    outcomes.iter().flat_map(|outcome| std::iter::once(&outcome.ours).chain(&outcome.theirs))
}

struct Comparison {
    settings: Settings,
    turns: u32,
    machine: String,
    ours: System,
    peers: Vec<System>,
}

impl Comparison {
    async fn run_row(&self, row: &'static Row, results: &Results) -> Result<Outcome> {
        let peer =
            self.peers.iter().find(|peer| peer.kind == Kind::Roomkeeper || Some(peer.kind) == row.peer);
        let side = |system: &System| Side { name: system.name, ..Side::default() };
        let (mut ours, mut theirs) = (side(&self.ours), peer.map(side));
        let mut order: Vec<_> =
            std::iter::once((&self.ours, &mut ours)).chain(peer.zip(theirs.as_mut())).collect();
        for turn in 1..=self.turns {
            for (system, side) in &mut order {
                self.run_once(row, turn, system, side).await;
            }
            // Neither system always runs first, so a drift in the machine's speed favours neither.
            order.reverse();
        }
        let both: Vec<&Side> = std::iter::once(&ours).chain(&theirs).collect();
        if both.iter().all(|side| !side.has_failed) {
            let runs: BTreeMap<_, _> = both.iter().map(|side| (side.name, &side.runs)).collect();
            results.save(row.name, &serde_json::to_value(runs)?, peer.map(|peer| peer.version.as_str()))?;
        }
        Ok(Outcome { row, ours, theirs })
    }

    async fn run_once(&self, row: &Row, turn: u32, system: &System, side: &mut Side) {
        eprint!("{}, turn {turn} of {}, {}:", row.name, self.turns, system.name);
        match run(system, row.scenario, &self.settings).await {
            Ok(figures) => {
                let shown = row.lines.iter().filter_map(|(_, figure)| figures.get_key_value(figure));
                eprintln!(" {}", table::format_figures(shown));
                side.runs.push(figures);
            }
            Err(error) => {
                eprintln!(" failed: {error:#}");
                side.has_failed = true;
            }
        }
    }

    /// The machine, the settings and the versions, as a Markdown list.
    fn describe(&self, outcomes: &[Outcome]) -> String {
        let others = sides(outcomes).filter_map(|side| Summary::of(&side.runs, Figure::OtherCores));
        let mut notes = vec![
            format!("- Machine: {}, shared by servers and clients.", self.machine),
            format!(
                "- Runs per system: {} × {}, in turns; medians, and in the first table their ranges. Text: {} lines of chat.",
                self.turns,
                humantime::format_duration(self.settings.duration),
                self.settings.text.line_count()
            ),
            "- CPU time and counts are those of all servers together; in rows with one publisher and many subscribers, per delivery.".to_owned(),
        ];
        let others = others.map(|summary| summary.max).reduce(f64::max);
        notes.extend(others.map(|cores| {
            format!("- Other processes and the kernel used up to {cores:.2} cores during a run.")
        }));
        if let Err(error) = &self.settings.perf {
            notes.push(format!("- System calls and context switches were not counted: {error:#}."));
        }
        let systems = std::iter::once(&self.ours).chain(&self.peers);
        notes.extend(
            systems
                .map(|system| format!("- {}: {}; {}.", system.name, system.version, system.kind.settings())),
        );
        notes.join("\n")
    }
}
