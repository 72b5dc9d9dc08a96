//! The findings about scheduled backups.

use roomkeeper_platform::text::duration_text;
use roomkeeper_types::NodeId;

use super::diagnose::{Finding, Reports, Topic, list};

/// Whether backups are scheduled, succeed and are recent. `are_all`: every node has reported.
pub(super) fn schedule(reports: &Reports, are_all: bool) -> Option<Finding> {
    let schedules: Vec<_> =
        reports.iter().filter_map(|(node, it)| Some((*node, it.backup.as_ref()?))).collect();
    let Some(every_s) = schedules.iter().map(|(_, schedule)| schedule.every_s).max() else {
        let (text, advice) = (
            "No node schedules backups.",
            "Set backup.place, or run `roomkeeper backup create PLACE` regularly.",
        );
        return are_all.then(|| Finding::problem(Topic::Backup, &[], text.to_owned(), advice).into_note());
    };
    let age_s = schedules.iter().filter_map(|(_, schedule)| schedule.age_s).min();
    let failed = schedules.iter().find_map(|(node, schedule)| Some((*node, schedule.error.as_ref()?)));
    let is_old = age_s.is_some_and(|age_s| age_s > 2 * every_s);
    let seconds = |seconds: u64| duration_text(seconds as f64 * 1_000.0);
    let age = age_s.map_or_else(
        || "There is no backup yet.".to_owned(),
        |age_s| {
            format!("The newest backup is {} old, and one is due every {}.", seconds(age_s), seconds(every_s))
        },
    );
    match failed {
        Some((node, error)) => {
            let failure = format!("The last attempt of {node} failed: {error}.");
            // The failure may have hidden the backups that exist.
            let text = if age_s.is_some() {
                format!("{age} {failure}")
            } else {
                format!("The scheduled backups fail. {failure}")
            };
            Some(Finding::problem(
                Topic::Backup,
                &[node],
                text,
                "Remove the cause. The node tries again within ten minutes.",
            ))
        }
        None if is_old => Some(Finding::problem(
            Topic::Backup,
            &[],
            age,
            "Check whether backups take longer than backup.every.",
        )),
        None => age_s.is_none().then(|| {
            Finding::problem(Topic::Backup, &[], age, "The first one is being created.").into_note()
        }),
    }
}

/// A note on the nodes that schedule backups without a key, although another node has one. Without any key, the backups are in a
/// private folder, or the operator has declined encryption.
pub(super) fn unencrypted(reports: &Reports) -> Option<Finding> {
    reports.values().find(|it| it.has_backup_key == Some(true))?;
    let plain = reports.iter().filter(|(_, it)| it.backup.is_some() && it.has_backup_key == Some(false));
    let nodes: Vec<NodeId> = plain.map(|(node, _)| *node).collect();
    let text = format!(
        "The scheduled backups of {} are not encrypted: anyone who can read them gets all messages and the secrets of webhooks.",
        list(&nodes)
    );
    let advice = "Give every node the same backup.key_file, and restart those that lack it.";
    (!nodes.is_empty()).then(|| Finding::problem(Topic::Encryption, &nodes, text, advice).into_note())
}
