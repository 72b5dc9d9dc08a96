//! What `doctor` says about files. Settings that differ between nodes, and a failing sweep, have general rules.

use roomkeeper_files::{PATH, Status};
use roomkeeper_monitoring::doctor::{Finding, Topic};
use roomkeeper_platform::text::duration_text;

use super::{delays, owned_shards, unadopted, usages};
use crate::cli::ConnectArgs;
use crate::cli::admin::AdminArgs;

/// From this part of `files.shard_max_bytes` on, `doctor` recommends S3.
const FULL_PERCENT: u64 = 80;

pub(crate) async fn diagnose_at(admin: &AdminArgs, connect: &ConnectArgs) -> Vec<Finding> {
    // The other requests of `doctor` report a cluster that does not answer.
    let Ok(status) = admin.get::<Status>(connect, PATH).await else { return Vec::new() };
    diagnose(&status)
}

fn diagnose(status: &Status) -> Vec<Finding> {
    full_shards(status)
        .into_iter()
        .chain(short_retention(status))
        .chain(different_places(status))
        .chain(due_adoption(status))
        .chain(delays(status).into_iter().map(delayed_deletion))
        .collect()
}

fn different_places(status: &Status) -> Option<Finding> {
    let place =
        status.place.as_ref().or_else(|| usages(status).find_map(|(_, usage)| usage.place.as_ref()))?;
    let others = usages(status).filter(|(_, usage)| usage.place.as_ref() != Some(place));
    let nodes: Vec<_> = others.map(|(node, _)| node).collect();
    let names: Vec<String> = nodes.iter().map(ToString::to_string).collect();
    let text = format!("The files in {place} cannot be read at {}.", names.join(", "));
    let advice = "Give all nodes credentials for S3, and the same files.place. `roomkeeper files status` shows each node's place.";
    (!nodes.is_empty()).then(|| Finding::problem(Topic::Files, &nodes, text, advice))
}

fn due_adoption(status: &Status) -> Option<Finding> {
    let former = unadopted(status).next()?;
    let text = format!(
        "This cluster was restored from {former}, and does not delete that cluster's removed files from S3."
    );
    let advice = "Unless this is a drill, run `roomkeeper files adopt` with that id.";
    Some(Finding::problem(Topic::Files, &[], text, advice).into_note())
}

fn delayed_deletion(text: String) -> Finding {
    let advice = "If that cluster is production, run `roomkeeper files disown` here. If it is a drill, stop it; if no cluster was restored from the drill, also delete the folder with its id from the bucket. If it has stopped, wait.";
    Finding::problem(Topic::Files, &[], text, advice).into_note()
}

/// A note, until a file of the largest size no longer fits.
fn full_shards(status: &Status) -> Option<Finding> {
    let mut shards = owned_shards(status);
    shards.retain(|_, shard| shard.owner.place.is_none() && shard.percent() >= FULL_PERCENT);
    let (id, fullest) = shards.iter().max_by_key(|(_, shard)| shard.percent())?;
    let others = match shards.len() {
        1 => String::new(),
        count => format!(" {count} shards have reached {FULL_PERCENT}%."),
    };
    let text = format!(
        "Embedded files take {}% of files.shard_max_bytes in shard {id}. A full shard refuses uploads.{others}",
        fullest.percent()
    );
    let advice = "Set files.place to store new files in S3. `roomkeeper files status` shows all shards.";
    let finding = Finding::problem(Topic::Files, &[], text, advice);
    let has_space =
        fullest.embedded_bytes.saturating_add(fullest.owner.max_bytes) <= fullest.owner.shard_max_bytes;
    Some(if has_space { finding.into_note() } else { finding })
}

/// Only scheduled backups have a known retention.
fn short_retention(status: &Status) -> Option<Finding> {
    let sweeping = usages(status).filter(|(_, usage)| usage.place.is_some());
    let keep_removed_s = sweeping.map(|(_, usage)| usage.keep_removed_s).min()?;
    let backups_kept_s = usages(status).filter_map(|(_, usage)| usage.backups_kept_s).max()?;
    let [removed, backups] =
        [keep_removed_s, backups_kept_s].map(|seconds| duration_text(seconds as f64 * 1_000.0));
    let text = format!(
        "Removed files stay in S3 for {removed}, but backups are kept for {backups}. A restore of an older backup would lack those files."
    );
    let advice = "Raise files.keep_removed to at least backup.every times backup.keep.";
    (keep_removed_s < backups_kept_s).then(|| Finding::problem(Topic::Files, &[], text, advice))
}

#[cfg(test)]
mod tests {
    use roomkeeper_files::{NodeUsage, ShardUsage, Usage};
    use roomkeeper_types::{ClusterId, NodeId, ShardId};

    use super::*;

    /// Whether each finding is a problem.
    fn findings(usages: Vec<Usage>) -> Vec<bool> {
        let nodes = (1..).zip(usages).map(|(id, usage)| NodeUsage {
            node: NodeId(id),
            usage: Some(usage),
            error: None,
        });
        let status = Status {
            cluster: ClusterId([1; 16]),
            place: None,
            former: Vec::new(),
            adopted: Vec::new(),
            shards: 1,
            nodes: nodes.collect(),
        };
        diagnose(&status).iter().map(|finding| finding.is_problem).collect()
    }

    fn in_s3() -> Usage {
        Usage { place: Some("s3://bucket".to_owned()), keep_removed_s: 100, ..Usage::default() }
    }

    #[test]
    fn s3_is_recommended_from_four_fifths_of_a_shard_until_it_is_used() {
        let filled = |usage: Usage, embedded_bytes: u64| {
            let shards = vec![ShardUsage { shard: ShardId(0), embedded_bytes }];
            findings(vec![Usage { max_bytes: 25, shard_max_bytes: 1_000, shards, ..usage }])
        };
        assert!(filled(Usage::default(), 799).is_empty());
        assert_eq!(filled(Usage::default(), 800), [false]);
        assert_eq!(filled(Usage::default(), 976), [true]);
        assert!(filled(in_s3(), 1_000).is_empty());
    }

    #[test]
    fn nodes_must_use_one_place() {
        for place in [None, Some("s3://other".to_owned())] {
            assert_eq!(findings(vec![in_s3(), Usage { place, ..in_s3() }]), [true]);
        }
    }

    #[test]
    fn removed_files_must_outlast_the_backups_of_any_node() {
        let backing_up = |seconds: u64| Usage { backups_kept_s: Some(seconds), ..in_s3() };
        assert!(findings(vec![in_s3()]).is_empty());
        assert!(findings(vec![Usage { place: None, ..backing_up(101) }]).is_empty());
        assert!(findings(vec![in_s3(), backing_up(100)]).is_empty());
        assert_eq!(findings(vec![in_s3(), backing_up(101)]), [true]);
    }
}
