//! Finds out whether the cluster has outgrown its shards.

use roomkeeper_types::ShardCount;

use super::diagnose::{Finding, Reports, Topic};
use super::report::Shards;

/// As many as `init` creates for each expected node.
const SHARDS_PER_NODE: u64 = 4;
/// Up to this many nodes, each stores every shard by default, so uneven ownership matters little.
const SMALL_CLUSTER: u64 = 3;
/// A replica of this size takes ten minutes or more to rebuild (`docs/sizing.md`).
const LARGE_SHARD_BYTES: u64 = 20 << 30;
/// The advice leaves the shards room to grow this many times.
const GROWTH: u64 = 4;

/// A note if the nodes have too few shards to share, or if most shards are large. One large or busy shard is not enough: its cause
/// is usually one room, which more shards would not split.
pub(super) fn outgrown(reports: &Reports) -> Option<Finding> {
    let parts: Vec<&Shards> = reports.values().filter_map(|report| report.shards.as_ref()).collect();
    let count = u64::from(parts.first()?.count);
    let nodes = parts.iter().filter(|part| part.should_own).count() as u64;
    let mut sizes: Vec<u64> = parts.iter().flat_map(|part| &part.owned_bytes).copied().collect();
    sizes.sort_unstable_by(|one, other| other.cmp(one));
    // Shards without a report count as empty.
    let median_bytes = sizes.get(count as usize / 2).copied().unwrap_or(0);

    let mut reasons = Vec::new();
    if nodes > count {
        reasons.push(format!("of its {nodes} nodes, only {count} can own one"));
    } else if nodes > SMALL_CLUSTER && nodes < count && count < 2 * nodes {
        reasons.push(format!("of its {nodes} nodes, some own twice as many as others"));
    }
    if median_bytes >= LARGE_SHARD_BYTES {
        reasons.push(format!(
            "most take {} GiB or more, so replicas are slow to move and rebuild",
            median_bytes >> 30
        ));
    }
    if reasons.is_empty() {
        return None;
    }
    let noun = if count == 1 { "shard" } else { "shards" };
    let text = format!("The cluster has outgrown its {count} {noun}: {}.", reasons.join("; "));
    let for_nodes = (SHARDS_PER_NODE * nodes).div_ceil(count);
    let for_size = (GROWTH * median_bytes).div_ceil(LARGE_SHARD_BYTES);
    let advice = match for_nodes.max(for_size).min(u64::from(ShardCount::MAX) / count) {
        0 | 1 => format!(
            "A cluster has at most {} shards, so put new rooms into a second cluster.",
            ShardCount::MAX
        ),
        factor => format!(
            "Follow \"Move to more shards\" in the manual (more-shards.md): make the cluster read-only, create a last backup, and \
             restore it with a multiple of the shards, such as {}.",
            factor * count
        ),
    };
    Some(Finding::problem(Topic::Shards, &[], text, advice).into_note())
}

#[cfg(test)]
mod tests {
    use roomkeeper_types::NodeId;

    use super::*;
    use crate::doctor::Report;

    /// The finding for this many nodes that should own shards, and one that should not.
    fn finding(nodes: u32, count: u32, gib: &[u64]) -> Option<String> {
        let report = |node| {
            let owned_bytes = gib.iter().filter(|_| node == 1).map(|gib| gib << 30).collect();
            Report { shards: Some(Shards { count, should_own: node > 0, owned_bytes }), ..Report::default() }
        };
        let reports: Vec<Report> = (0..=nodes).map(report).collect();
        let finding = outgrown(&(0..).map(NodeId).zip(&reports).collect())?;
        Some(format!("{} {}", finding.text, finding.advice))
    }

    #[test]
    fn enough_shards_or_a_single_large_one_are_no_finding() {
        for (nodes, count, gib) in [
            (1, 1, &[][..]),
            (3, 4, &[]),
            (4, 4, &[]),
            (16, 32, &[]),
            (3, 4, &[500, 1, 1, 1]),
            (3, 32, &[30, 30]),
        ] {
            assert_eq!(finding(nodes, count, gib), None, "{nodes} nodes, {count} shards");
        }
    }

    #[test]
    fn too_few_or_large_shards_get_a_multiple_that_is_allowed() {
        for (nodes, count, gib, reason, advice) in [
            (6, 4, &[][..], "of its 6 nodes, only 4 can own one", "such as 24."),
            (24, 32, &[], "some own twice as many", "such as 96."),
            (3, 4, &[1, 25, 30, 40], "most take 25 GiB or more", "such as 20."),
            (1_100, 2_048, &[], "some own twice as many", "such as 4096."),
            (2_100, 4_096, &[], "some own twice as many", "a second cluster."),
        ] {
            let said = finding(nodes, count, gib).unwrap();
            assert!(said.contains(reason) && said.ends_with(advice), "{said}");
        }
    }
}
