//! The findings about what clients meet: failed requests, slow checks, and disks that stop uploads.

use std::collections::{BTreeMap, BTreeSet};

use roomkeeper_platform::text::duration_text;
use roomkeeper_types::NodeId;

use super::diagnose::{Finding, Reports, SLOW_COUNT, SLOW_PUBLISH_MS, Topic, list};
use super::report::Report;

/// The failures of all nodes for one reason.
#[derive(Default)]
struct Failures<'r> {
    nodes: BTreeSet<NodeId>,
    /// By command.
    counts: BTreeMap<&'r str, u64>,
    ages_s: BTreeSet<u64>,
    is_ongoing: bool,
}

/// One finding for each reason. It is a note if the failures are rare or over.
pub(super) fn failures(reports: &Reports) -> Vec<Finding> {
    let mut reasons = BTreeMap::<&str, Failures>::new();
    for (node, report) in reports {
        for failed in &report.failures {
            let sum = reasons.entry(&failed.reason).or_default();
            sum.nodes.insert(*node);
            *sum.counts.entry(&failed.command).or_default() += failed.count;
            sum.ages_s.insert(failed.age_s);
            sum.is_ongoing |= failed.is_ongoing;
        }
    }
    reasons.into_iter().map(|(reason, sum)| describe_failures(reason, sum)).collect()
}

fn describe_failures(reason: &str, sum: Failures) -> Finding {
    let nodes: Vec<NodeId> = sum.nodes.into_iter().collect();
    let counts: Vec<String> =
        sum.counts.iter().map(|(command, count)| format!("{count} `{command}`")).collect();
    let text = format!(
        "Requests {} on {}: {reason}. In the last 5 min: {}; the latest {} s ago.",
        if sum.is_ongoing { "are failing" } else { "have failed" },
        list(&nodes),
        counts.join(", "),
        sum.ages_s.first().unwrap_or(&0),
    );
    let advice = "If no other finding names the cause, read those nodes' logs (`journalctl -u roomkeeper`).";
    Finding { is_problem: sum.is_ongoing, ..Finding::problem(Topic::Requests, &nodes, text, advice) }
}

/// Notes, because a service may need that time.
pub(super) fn slow_checks(reports: &Reports) -> Vec<Finding> {
    let mut slow = BTreeMap::<&str, BTreeMap<NodeId, f64>>::new();
    for (node, report) in reports {
        for (name, latency) in &report.checks {
            if latency.count >= SLOW_COUNT && latency.mean_ms >= SLOW_PUBLISH_MS {
                slow.entry(name).or_default().insert(*node, latency.mean_ms);
            }
        }
    }
    let describe = |(name, means): (&str, BTreeMap<NodeId, f64>)| {
        let nodes: Vec<NodeId> = means.keys().copied().collect();
        let mean = duration_text(means.values().sum::<f64>() / means.len() as f64);
        let text = format!(
            "The check {name} is slow: its requests from {} took {mean} on average in the last minute. Each publish to its rooms waits for one.",
            list(&nodes)
        );
        let advice =
            "Speed up its service, or move it closer to the nodes. `roomkeeper check list` names it.";
        Finding::problem(Topic::Check, &nodes, text, advice).into_note()
    };
    slow.into_iter().map(describe).collect()
}

/// A note from one and a half times the upload reserve on, as for the alert `RoomkeeperUploadSpaceLow`. A full disk is among the node's
/// warnings instead.
pub(super) fn upload_space(node: NodeId, report: &Report) -> Option<Finding> {
    let reserve = report.upload_reserve_bytes;
    if report.disk_left_bytes == 0 || report.disk_free_bytes >= reserve.saturating_add(reserve / 2) {
        return None;
    }
    let is_problem = report.disk_free_bytes < reserve;
    let text = format!(
        "{node}'s disk {} too full for uploads: {} MiB are free, and its shards take no files below {} MiB.",
        if is_problem { "is" } else { "will soon be" },
        report.disk_free_bytes >> 20,
        reserve >> 20,
    );
    let advice = "Enlarge the disk, set files.place to store new files in S3, or find rooms to trim with `roomkeeper room largest`.";
    Some(Finding { is_problem, ..Finding::problem(Topic::Files, &[node], text, advice) })
}
