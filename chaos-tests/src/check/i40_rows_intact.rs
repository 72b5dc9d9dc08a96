//! I40, rows stay intact: no node finds its rows unreadable, unless a fault has damaged its files. The cluster replaces such a
//! replica, so clients would notice only once a majority is affected.

use super::Findings;
use crate::history::History;

/// The faults that change the files of the rows.
const DAMAGING_FAULTS: [&str; 2] = ["corrupt", "old_copy"];
/// The end of a node's reason for the quarantine of a running replica, before the details.
const UNREADABLE: &str = "rows is unreadable";

pub(super) fn check(history: &History) -> Findings {
    let mut findings = Findings::default();
    if history.faults.iter().any(|fault| DAMAGING_FAULTS.contains(&fault.begin.nemesis.as_str())) {
        return findings;
    }
    findings.look(history.said.len());
    for said in history.said.iter().filter(|said| said.reason.contains(UNREADABLE)) {
        findings.wrong_of_run(Some(said.at), || format!("node {}: {}", said.node, said.reason));
    }
    for verified in &history.verified {
        for node in &verified.damaged {
            findings
                .wrong_of_run(None, || format!("the rows of {} are unreadable on {node}", verified.shard));
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::super::sample::{Story, assert_fine, assert_found};
    use super::*;

    #[test]
    fn unreadable_rows_are_found_unless_a_fault_damaged_files() {
        let after = |nemesis: &str| {
            let mut story = Story::right();
            story.fault(nemesis, &[1]);
            story.said(1, "quarantine", 3);
            let mut history = story.load();
            history.said[0].reason = format!("a part of its {UNREADABLE}: the heap lacks value 2");
            check(&history)
        };
        assert_found(&after("power_cut"), "the heap lacks value 2");
        assert_fine(&after("corrupt"), 0);
    }
}
