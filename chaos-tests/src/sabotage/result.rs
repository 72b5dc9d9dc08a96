//! The result of one run, and the table of all runs.

use std::fmt::{self, Write};
use std::time::Duration;

use roomkeeper_sabotage::Bug;

use super::expected::Expected;
use crate::check::{Class, Verdict};

/// How a run ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Ending {
    /// It read the rooms back, and gave this verdict.
    Judged(Class),
    /// It was stopped, or could not read the rooms back.
    Unfinished,
}

/// What a run has shown.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Evidence {
    /// The invariant that the bug names is violated. Holds its id and the first violation.
    Caught(String),
    /// Every invariant holds.
    Fine,
    /// The run could not have found anything, for this reason.
    Empty(String),
    /// The run failed in another way, with violations of these invariants or without any.
    OtherFailure(Vec<&'static str>),
    /// The run hung, or gave no verdict.
    Unfinished,
    /// This machine cannot run the scenario.
    Skipped,
}

impl Evidence {
    pub(super) fn of(bug: Option<Bug>, ending: Ending, verdict: &Verdict) -> Self {
        if let Some(expected) = bug.map(Expected::of)
            && (ending != Ending::Unfinished || expected.is_final_on_a_prefix())
            && let Some(judged) = verdict.broken().find(|judged| judged.invariant.id == expected.invariant)
            && let Some(violation) = judged.findings.violations().first()
        {
            return Self::Caught(format!("{}: {violation}", expected.invariant));
        }
        match ending {
            Ending::Judged(Class::Fine) => Self::Fine,
            Ending::Judged(Class::Empty) => Self::Empty(verdict.empty.join("; ")),
            Ending::Judged(Class::Liveness | Class::Safety) => {
                Self::OtherFailure(verdict.broken().map(|judged| judged.invariant.id).collect())
            }
            Ending::Unfinished => Self::Unfinished,
        }
    }
}

impl fmt::Display for Evidence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Caught(violation) => f.write_str(violation),
            Self::Fine => f.write_str("no violation"),
            Self::Empty(why) => write!(f, "the run is empty: {why}"),
            Self::OtherFailure(ids) if ids.is_empty() => f.write_str("the run failed without a violation"),
            Self::OtherFailure(ids) => write!(f, "unexpected violations of {}", ids.join(", ")),
            Self::Unfinished => f.write_str("the run hung, or gave no verdict"),
            Self::Skipped => f.write_str("not run: the scenario needs root"),
        }
    }
}

/// A run.
#[derive(Debug, Clone)]
pub struct Line {
    pub(super) bug: Option<Bug>,
    pub(super) scenario: &'static str,
    pub(super) seed: u64,
    pub(super) evidence: Evidence,
    /// From the first node's start to the verdict.
    pub(super) took: Duration,
}

impl Line {
    /// Whether the bug violated its invariant, or a run without a bug violated none.
    #[must_use]
    pub fn is_right(&self) -> bool {
        match self.evidence {
            Evidence::Caught(_) => true,
            Evidence::Fine => self.bug.is_none(),
            Evidence::Empty(_) | Evidence::OtherFailure(_) | Evidence::Unfinished | Evidence::Skipped => {
                false
            }
        }
    }

    /// Whether the next seed should be tried. Some bugs do harm only if a fault comes within a few milliseconds.
    pub(super) fn is_inconclusive(&self) -> bool {
        match self.evidence {
            Evidence::Caught(_) | Evidence::Skipped => false,
            Evidence::Empty(_) => true,
            Evidence::Fine | Evidence::OtherFailure(_) | Evidence::Unfinished => self.bug.is_some(),
        }
    }

    fn mark(&self) -> &'static str {
        if self.is_right() { "ok" } else { "WRONG" }
    }
}

impl fmt::Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { bug, scenario, seed, evidence, took } = self;
        let bug = bug.map_or("no bug", Bug::name);
        write!(f, "{:<5} {bug} in {scenario}, seed {seed}, {took:.0?}: {evidence}", self.mark())
    }
}

/// The results as a Markdown table.
#[must_use]
pub fn table(lines: &[Line]) -> String {
    let mut text =
        "| | bug | what is wrong | scenario | seed | evidence |\n|---|---|---|---|---|---|\n".to_owned();
    for line @ Line { bug, scenario, seed, evidence, .. } in lines {
        let name = bug.map_or("(none)", Bug::name);
        let about = bug.map_or("nothing", Bug::about).trim();
        // Writing to a string does not fail.
        let _ = writeln!(text, "| {} | `{name}` | {about} | {scenario} | {seed} | {evidence} |", line.mark());
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::sample::Story;
    use crate::check::{INVARIANTS, judge};

    fn is_right(bug: Option<Bug>, evidence: Evidence) -> bool {
        Line { bug, scenario: "kills", seed: 1, evidence, took: Duration::ZERO }.is_right()
    }

    #[test]
    fn only_the_named_violation_catches_a_bug() {
        let fine = judge(&Story::right().load());
        let lost = judge(&Story::right().with_log(&[(1, 1)]).load());
        let reordered = judge(&Story::right().with_log(&[(1, 2), (2, 1), (3, 3), (4, 4)]).load());
        let failed = Ending::Judged(Class::Safety);
        for (bug, ending, verdict, expected) in [
            (Some(Bug::AckBeforeCommit), failed, &lost, true),
            (Some(Bug::AckBeforeCommit), Ending::Unfinished, &lost, false),
            (Some(Bug::AckBeforeCommit), Ending::Judged(Class::Fine), &fine, false),
            (Some(Bug::AckBeforeCommit), Ending::Judged(Class::Liveness), &fine, false),
            (Some(Bug::TokenLivesOn), failed, &lost, false),
            (Some(Bug::OffsetReused), Ending::Unfinished, &reordered, true),
            (Some(Bug::OffsetReused), Ending::Unfinished, &fine, false),
            (None, Ending::Judged(Class::Fine), &fine, true),
            (None, Ending::Judged(Class::Empty), &fine, false),
            (None, Ending::Unfinished, &fine, false),
            (None, failed, &lost, false),
        ] {
            assert_eq!(is_right(bug, Evidence::of(bug, ending, verdict)), expected, "{bug:?} {ending:?}");
        }
    }

    #[test]
    fn skipped_run_is_no_pass() {
        assert!(!is_right(Some(Bug::AckBeforeFsync), Evidence::Skipped));
        assert!(!is_right(None, Evidence::Skipped));
    }

    #[test]
    fn each_bug_names_an_invariant_that_is_checked() {
        for bug in Bug::ALL {
            assert!(INVARIANTS.iter().any(|it| it.id == Expected::of(*bug).invariant), "{bug:?}");
        }
    }
}
