//! `roomkeeper verify`: has the replicas read and compare their rows now, and prints the result.

use std::collections::BTreeMap;
use std::io::{IsTerminal, stderr};
use std::time::Duration;

use anyhow::{Context, Result};
use clap::Args;
use reqwest::Method;
use roomkeeper_client::types::{NodeId, ShardId};
use roomkeeper_cluster::{Damage, Verdict, Verification};
use roomkeeper_monitoring::doctor::{Finding, Topic};
use tokio::time::{Instant, sleep};

use crate::cli::admin::AdminArgs;
use crate::cli::trouble::{FINE, NO};
use crate::cli::{ConnectArgs, print};

const PATH: &str = "/v1/verification";
const POLL: Duration = Duration::from_millis(500);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);
/// The command ends when all remaining shards have been blocked for this long.
const BLOCKED_MAX: Duration = Duration::from_secs(30);

/// Flags of `verify`.
#[derive(Debug, Args)]
pub(crate) struct VerifyArgs {
    /// Only this shard, such as 7 or s7
    #[arg(long, value_parser = parse_shard)]
    shard: Option<ShardId>,
    /// Start nothing, and show each shard's last result and next verification
    #[arg(long)]
    last: bool,
    /// Print one JSON array
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    admin: AdminArgs,
}

fn parse_shard(text: &str) -> Result<ShardId, &'static str> {
    let number = text.strip_prefix('s').unwrap_or(text);
    number.parse().map(ShardId).map_err(|_| "a shard is a number, such as 7 or s7")
}

/// Exit code 1: a replica differs or is damaged, a shard cannot be verified now, or the request was refused.
pub(crate) async fn run(args: VerifyArgs) -> Result<u8> {
    let method = if args.last { Method::GET } else { Method::POST };
    let path = args.shard.map_or(PATH.to_owned(), |shard| format!("{PATH}?shard={}", shard.0));
    let listed: Vec<Verification> = match args.admin.send(&args.connect, method, &path, &()).await? {
        Ok(body) => {
            serde_json::from_slice(&body).with_context(|| format!("unexpected response to {PATH}"))?
        }
        Err(why) => {
            eprintln!("refused: {why}");
            return Ok(NO);
        }
    };
    if args.last {
        return show_last(&args, &listed);
    }
    let shards = wait(&args, listed).await?;
    let problems: Vec<String> = shards.iter().filter_map(describe_problem).collect();
    if args.json {
        print::json(&shards)?;
    } else if problems.is_empty() {
        let shard_count = print::count(shards.len() as u64, "shard");
        println!(
            "Verified {shard_count} with {} bytes: all replicas are readable and equal.",
            compared_bytes(&shards)
        );
    } else {
        print::lines(&problems.join("\n"));
        println!("\n{} of {} shards passed.", shards.len() - problems.len(), shards.len());
    }
    Ok(if problems.is_empty() { FINE } else { NO })
}

/// Follows the passes that have `begun`, until each has ended or is blocked. The result has no verdict of an earlier pass.
async fn wait(args: &VerifyArgs, begun: Vec<Verification>) -> Result<Vec<Verification>> {
    let passes: BTreeMap<ShardId, u64> = begun.iter().map(|it| (it.shard, it.pass)).collect();
    let mut last_unblocked = Instant::now();
    let mut last_progress = Instant::now();
    loop {
        sleep(POLL).await;
        let mut shards: Vec<Verification> = args.admin.get(&args.connect, PATH).await?;
        shards.retain(|it| passes.get(&it.shard).is_some_and(|pass| it.pass >= *pass));
        // The node that answers may not have heard of the request yet.
        if shards.len() < passes.len() {
            shards.clone_from(&begun);
        }
        for it in &mut shards {
            it.last.take_if(|verdict| verdict.pass < passes[&it.shard]);
        }
        let left: Vec<&Verification> = shards.iter().filter(|it| it.last.is_none()).collect();
        if left.iter().any(|it| it.obstacle.is_none()) {
            last_unblocked = Instant::now();
        }
        if left.is_empty() || last_unblocked.elapsed() >= BLOCKED_MAX {
            return Ok(shards);
        }
        if stderr().is_terminal() && last_progress.elapsed() >= PROGRESS_INTERVAL {
            eprintln!(
                "{} of {} shards left; {} bytes compared",
                left.len(),
                shards.len(),
                compared_bytes(&shards)
            );
            last_progress = Instant::now();
        }
    }
}

fn compared_bytes(shards: &[Verification]) -> String {
    print::number(shards.iter().map(|it| it.last.as_ref().map_or(it.bytes, |last| last.findings.bytes)).sum())
}

fn describe_problem(it: &Verification) -> Option<String> {
    let Some(verdict) = &it.last else {
        return Some(format!(
            "{}: not verified yet, and continues by itself: {}",
            it.shard,
            it.obstacle.as_ref()?
        ));
    };
    let reasons = verdict
        .findings
        .damaged
        .iter()
        .map(|damage| format!("\n  {}: {}", damage.member.node, damage.reason));
    Some(format!("{}: {}{}", it.shard, verdict.describe()?, reasons.collect::<String>()))
}

fn show_last(args: &VerifyArgs, shards: &[Verification]) -> Result<u8> {
    if args.json {
        print::json(&shards)?;
    } else if shards.is_empty() {
        println!("No verification is scheduled yet. `roomkeeper verify` runs one now.");
    } else {
        let mut table = print::table(["SHARD", "VERIFIED", ">BYTES", "RESULT", "NEXT"]);
        shards.iter().for_each(|it| table.add_row(row(it)));
        print::show(&table);
    }
    let has_problem = shards.iter().filter_map(|it| it.last.as_ref()).any(|last| last.describe().is_some());
    Ok(if has_problem { NO } else { FINE })
}

fn row(it: &Verification) -> [String; 5] {
    let of_last = |text: fn(&Verdict) -> String| it.last.as_ref().map_or("-".to_owned(), text);
    let due = print::time(it.due.millis());
    let next = match (&it.obstacle, it.bytes) {
        (Some(why), _) => format!("{due}, blocked: {why}"),
        (None, 0) => due,
        (None, bytes) => format!("{due}, {} bytes compared", print::number(bytes)),
    };
    [
        it.shard.to_string(),
        of_last(|last| print::time(last.finished.millis())),
        of_last(|last| print::number(last.findings.bytes)),
        of_last(|last| last.describe().unwrap_or_else(|| "equal".to_owned())),
        next,
    ]
}

/// The notes of `doctor` on replaced replicas. Damage that stays is among the cluster's gaps instead.
pub(crate) async fn diagnose_at(admin: &AdminArgs, connect: &ConnectArgs) -> Vec<Finding> {
    match admin.get::<Vec<Verification>>(connect, PATH).await {
        Ok(shards) => diagnose_replaced(&shards),
        Err(error) => {
            let text = format!("The verifications of replicas were not examined: {error:#}.");
            vec![Finding::problem(Topic::NoReport, &[], text, "").into_note()]
        }
    }
}

/// One note for each node. It lasts until the shards' next pass, because the disk that lost the rows is still in use.
fn diagnose_replaced(shards: &[Verification]) -> Vec<Finding> {
    let mut by_node = BTreeMap::<NodeId, Vec<(ShardId, &Damage)>>::new();
    for it in shards {
        let replaced = it.last.iter().filter(|verdict| verdict.is_replaced);
        for damage in replaced.flat_map(|verdict| &verdict.findings.damaged) {
            by_node.entry(damage.member.node).or_default().push((it.shard, damage));
        }
    }
    let describe = |(node, found): (NodeId, Vec<(ShardId, &Damage)>)| {
        let (shard, damage) = found[0];
        let text = format!(
            "The last verification found {} on {node}, which the cluster replaces by itself. In {shard}: {}.",
            print::count(found.len() as u64, "damaged replica"),
            damage.reason.trim_end_matches('.')
        );
        let advice =
            "Check that disk, and look for errors in `dmesg`. `roomkeeper verify` checks the new replicas.";
        Finding::problem(Topic::Disk, &[node], text, advice).into_note()
    };
    by_node.into_iter().map(describe).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn replaced_replicas_are_one_note_for_their_node() {
        let damaged = |(shard, node, is_replaced): (u32, u32, bool)| {
            let damage = json!({ "member": { "replica": 1, "node": node }, "reason": "bad block" });
            let findings = json!({ "bytes": 1, "differing": [], "damaged": [damage] });
            let last = json!({ "pass": 0, "finished": 1, "findings": findings, "is_replaced": is_replaced });
            serde_json::from_value(json!({ "shard": shard, "pass": 1, "due": 2, "bytes": 0, "last": last }))
                .unwrap()
        };
        let shards: [Verification; 3] = [(0, 2, true), (1, 2, true), (2, 3, false)].map(damaged);
        let [note] = &diagnose_replaced(&shards)[..] else { panic!("expected one note") };
        assert!(note.text.contains("2 damaged replicas on n2") && note.text.ends_with("In s0: bad block."));
    }
}
