//! Sizes a shard's step by the time of its commits.
//!
//! A shard commits one entry at a time. With a fixed step, a slow disk or a far follower would therefore throttle heavy users while the
//! node idles. A light user waits for whole commits there, and hardly notices a larger step.

use std::time::Duration;

use roomkeeper_fair::STEP_UNITS;

/// A step grows until applying it takes this part of a commit. So slow commands and busy cores enlarge no step.
const APPLY_PART: u32 = 4;
/// The least that [`STEP_UNITS`] take to apply. So a commit of less than 8 ms enlarges no step.
const APPLY_MIN: Duration = Duration::from_millis(1);
/// This many samples decide. Their quickest commit counts, and their median time of applying, so a brief delay changes no step.
const SAMPLES: usize = 16;
/// After this many commits without a sample, one step has the smallest size, and so yields one.
const PROBE_EVERY: u32 = 16;

/// A committed entry.
pub(super) struct Commit {
    pub(super) commands: usize,
    pub(super) units: u64,
    /// From its proposal to its outcomes.
    pub(super) took: Duration,
    /// The part of that time in which it was applied.
    pub(super) applying: Duration,
}

/// What the recent commits of one shard allow.
#[derive(Default)]
pub(super) struct StepSize {
    /// The samples, newest first. They begin at zero.
    took: [Duration; SAMPLES],
    applying: [Duration; SAMPLES],
    /// The step that they allow, as a multiple of [`STEP_UNITS`].
    multiple: u32,
    commits_since_sample: u32,
}

impl StepSize {
    /// The heavy work that the next entry may take while light users are active.
    pub(super) fn units(&self) -> u32 {
        if self.commits_since_sample == PROBE_EVERY {
            return STEP_UNITS;
        }
        STEP_UNITS.saturating_mul(self.multiple.max(1))
    }

    /// Only an entry that the smallest step allows is a sample, or large steps would justify themselves.
    pub(super) fn note(&mut self, commit: &Commit) {
        if commit.commands > 1 && commit.units > u64::from(STEP_UNITS) {
            self.commits_since_sample = self.commits_since_sample % PROBE_EVERY + 1;
            return;
        }
        self.commits_since_sample = 0;
        self.took.rotate_right(1);
        self.took[0] = commit.took;
        self.applying.rotate_right(1);
        self.applying[0] = commit.applying;

        let quickest = self.took.into_iter().min().unwrap_or_default();
        let mut applying = self.applying;
        let (_, median, _) = applying.select_nth_unstable(SAMPLES / 2);
        self.multiple = quickest.div_duration_f64(APPLY_MIN.max(*median) * APPLY_PART) as u32;
    }
}
