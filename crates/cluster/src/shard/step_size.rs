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
/// The smallest of this many samples counts.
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
    /// Multiples of [`STEP_UNITS`], newest first.
    samples: [u32; SAMPLES],
    commits_since_sample: u32,
}

impl StepSize {
    /// The heavy work that the next entry may take while light users are active.
    pub(super) fn units(&self) -> u32 {
        if self.commits_since_sample == PROBE_EVERY {
            return STEP_UNITS;
        }
        let multiple = self.samples.into_iter().min().unwrap_or_default();
        STEP_UNITS.saturating_mul(multiple.max(1))
    }

    /// Only an entry that the smallest step allows is a sample, or large steps would justify themselves.
    pub(super) fn note(&mut self, commit: &Commit) {
        if commit.commands > 1 && commit.units > u64::from(STEP_UNITS) {
            self.commits_since_sample = self.commits_since_sample % PROBE_EVERY + 1;
            return;
        }
        self.commits_since_sample = 0;
        self.samples.rotate_right(1);
        self.samples[0] = commit.took.div_duration_f64(commit.applying.max(APPLY_MIN) * APPLY_PART) as u32;
    }
}
