//! Renders what the cluster would survive, for `status` and `doctor`.

use roomkeeper_client::{GapKind, Survival};
use roomkeeper_monitoring::doctor::{Finding, Topic};
use roomkeeper_platform::text::duration_text;

/// Three lines: nodes, zones and the backup.
pub(crate) fn survival_lines(survival: &Survival) -> String {
    let list = |names: &[String]| names.join(", ");
    let nodes = match survival.nodes {
        0 => {
            let critical: Vec<String> = survival.critical_nodes.iter().map(ToString::to_string).collect();
            format!("cannot lose {}", list(&critical))
        }
        count => format!("can lose any {count}"),
    };
    let zones = match (&survival.zones[..], &survival.critical_zones[..]) {
        ([], []) => "none are named".to_owned(),
        (safe, []) => format!("can lose any 1 of {}", list(safe)),
        ([], critical) => format!("cannot lose {}", list(critical)),
        (safe, critical) => format!("can lose any 1 of {}; cannot lose {}", list(safe), list(critical)),
    };
    let backup = match survival.backup_age_s {
        Some(age_s) => {
            format!("the newest verified one is {} old", duration_text(age_s.max(1) as f64 * 1_000.0))
        }
        None if survival.gaps.iter().any(|gap| gap.kind == GapKind::Backup) => "none is known".to_owned(),
        None => "shown after `roomkeeper upgrade finish`, to tokens with a role".to_owned(),
    };
    format!("Nodes:   {nodes}\nZones:   {zones}\nBackup:  {backup}")
}

/// The gaps that the `earlier` findings do not cover. A gap is a problem only if no other problem may have caused it.
pub(crate) fn diagnose_gaps(survival: &Survival, earlier: &[Finding]) -> Vec<Finding> {
    let is_degraded = earlier.iter().any(|finding| finding.topic == Topic::Availability);
    let covers_backup = |finding: &Finding| {
        finding.topic == Topic::Backup && (finding.is_problem || survival.backup_age_s.is_none())
    };
    let mut findings = Vec::new();
    for gap in &survival.gaps {
        let (topic, nodes) = match gap.kind {
            GapKind::Backup if earlier.iter().any(covers_backup) => continue,
            GapKind::Backup => (Topic::Backup, &[][..]),
            GapKind::Replicas | GapKind::Verification => (Topic::Survival, &[][..]),
            _ => (Topic::Survival, &survival.critical_nodes[..]),
        };
        let finding = Finding::problem(topic, nodes, gap.text.clone(), &gap.remedy);
        let is_explained = is_degraded && gap.kind != GapKind::Replicas;
        findings.push(if gap.degrades() && !is_explained { finding } else { finding.into_note() });
    }
    findings
}

#[cfg(test)]
mod tests {
    use roomkeeper_client::SurvivalGap;

    use super::*;

    #[test]
    fn critical_zone_is_named_and_is_a_problem_unless_a_failure_explains_it() {
        let mut survival = Survival::default();
        survival.nodes = 1;
        survival.zones = vec!["b".to_owned()];
        survival.critical_zones = vec!["a".to_owned()];
        survival.backup_age_s = Some(3 * 3_600);
        survival.gaps = vec![SurvivalGap::new(GapKind::Zone, "Zone a.", "Add a node.")];
        assert_eq!(
            survival_lines(&survival),
            "Nodes:   can lose any 1\nZones:   can lose any 1 of b; cannot lose a\nBackup:  the newest verified one is 3 h old"
        );

        let problem = Finding::problem(Topic::Survival, &[], "Zone a.".to_owned(), "Add a node.");
        assert_eq!(diagnose_gaps(&survival, &[]), std::slice::from_ref(&problem));
        let failure = Finding::problem(Topic::Availability, &[], String::new(), "");
        assert_eq!(diagnose_gaps(&survival, &[failure]), [problem.into_note()]);
    }
}
