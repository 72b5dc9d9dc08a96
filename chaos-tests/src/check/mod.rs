//! Judges a history: one file per invariant, each a function over the history alone, in O(n log n), with its own
//! tests that feed it what would break it. Each file begins with its promise. There is no I24.

mod acked_before;
mod apps;
mod chat_log;
mod chat_subscriptions;
pub mod counts;
mod findings;
mod gates;
mod i01_acked_kept;
mod i02_one_order;
mod i03_no_phantom;
mod i04_no_aborted_read;
mod i05_no_duplicate;
mod i06_no_gap;
mod i07_monotonic_delivery;
mod i08_linearizable_append;
mod i09_fifo;
mod i10_read_after_ack;
mod i11_cursors;
mod i11_no_regress;
mod i12_one_owner;
mod i13_fencing;
mod i14_durable;
mod i15_atomic_bulk;
mod i16_no_shortened_vote;
mod i17_no_corruption;
mod i18_access;
mod i19_presence;
mod i20_session_survives;
mod i21_liveness;
mod i22_convergence;
mod i23_no_late_ghost;
mod i25_credit;
mod i26_holds;
mod i27_no_panic;
mod i28_events;
mod i29_told_once;
mod i30_no_guess;
mod i31_app_versions;
mod i32_views;
mod i33_revocation;
mod i34_redaction;
mod i35_webhooks;
mod i36_calls;
mod i37_pages;
mod i38_summaries;
mod i39_readers_catch_up;
mod i40_rows_intact;
mod i41_blocks;
mod i42_blocks_converge;
mod i43_managers;
mod lost;
mod verdict;

#[cfg(test)]
pub(crate) mod sample;

pub use apps::PURSE;
pub use counts::THROTTLE;
pub use findings::{Findings, Violation};
pub use i14_durable::POWER_CUT;
pub use verdict::{Class, Judged, Verdict};

use crate::history::History;

/// An invariant and its checker.
#[derive(Debug, Clone, Copy)]
pub struct Invariant {
    /// Its id, which reports and `docs/testing.md` use.
    pub id: &'static str,
    /// What it says, in a few words.
    pub name: &'static str,
    /// What a violation of it is.
    pub kind: Kind,
    check: fn(&History) -> Findings,
}

/// What a violation of an invariant is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Something wrong happened.
    Safety,
    /// Something right did not happen in time.
    Liveness,
}

const fn safety(id: &'static str, name: &'static str, check: fn(&History) -> Findings) -> Invariant {
    Invariant { id, name, kind: Kind::Safety, check }
}

const fn liveness(id: &'static str, name: &'static str, check: fn(&History) -> Findings) -> Invariant {
    Invariant { id, name, kind: Kind::Liveness, check }
}

/// All invariants that are checked.
pub const INVARIANTS: &[Invariant] = &[
    safety("I1", "no acked message lost", i01_acked_kept::check),
    safety("I2", "one total order for all", i02_one_order::check),
    safety("I3", "no phantom", i03_no_phantom::check),
    safety("I4", "no aborted read", i04_no_aborted_read::check),
    safety("I5", "no duplicate per client UUID", i05_no_duplicate::check),
    safety("I6", "gap-free offsets", i06_no_gap::check),
    safety("I7", "monotonic delivery", i07_monotonic_delivery::check),
    safety("I8", "linearizable append", i08_linearizable_append::check),
    safety("I9", "FIFO per sender", i09_fifo::check),
    safety("I10", "read after ack", i10_read_after_ack::check),
    safety("I11", "committed offset never regresses", i11_no_regress::check),
    safety("I12", "one owner per shard and epoch", i12_one_owner::check),
    safety("I13", "epochs fence", i13_fencing::check),
    safety("I14", "durable before ack", i14_durable::check),
    safety("I15", "atomic bulk", i15_atomic_bulk::check),
    safety("I16", "no vote with a shortened log", i16_no_shortened_vote::check),
    safety("I17", "corruption never served", i17_no_corruption::check),
    safety("I18", "nobody is told what its token does not allow", i18_access::check),
    liveness("I19", "presence converges", i19_presence::check),
    liveness("I20", "session survives", i20_session_survives::check),
    liveness("I21", "liveness", i21_liveness::check),
    liveness("I22", "convergence", i22_convergence::check),
    safety("I23", "no late ghosts", i23_no_late_ghost::check),
    safety("I25", "credit is kept to", i25_credit::check),
    safety("I26", "a hold is what its sender made of it", i26_holds::check),
    safety("I27", "no node panics", i27_no_panic::check),
    safety("I28", "an event and its effects are one", i28_events::check),
    safety("I29", "what rooms tell arrives once", i29_told_once::check),
    safety("I30", "no refusal from a guess", i30_no_guess::check),
    safety("I31", "no older app behind a newer one", i31_app_versions::check),
    safety("I32", "views show what is stored", i32_views::check),
    safety("I33", "a revocation holds from its offset", i33_revocation::check),
    safety("I34", "redacted content never returns", i34_redaction::check),
    safety("I35", "webhooks get every message in order", i35_webhooks::check),
    safety("I36", "a call's result counts once", i36_calls::check),
    safety("I37", "pages match the log", i37_pages::check),
    safety("I38", "summaries match the log", i38_summaries::check),
    liveness("I39", "readers catch up", i39_readers_catch_up::check),
    safety("I40", "rows stay intact", i40_rows_intact::check),
    safety("I41", "a block holds from its ack", i41_blocks::check),
    liveness("I42", "blocks reach every shard", i42_blocks_converge::check),
    safety("I43", "a group keeps a manager", i43_managers::check),
];

/// Judges a history by all invariants, and whether it could have shown that they are broken.
#[must_use]
pub fn judge(history: &History) -> Verdict {
    let judged = INVARIANTS
        .iter()
        .map(|invariant| Judged { invariant: *invariant, findings: (invariant.check)(history) });
    let counts = counts::counts(history);
    let empty = gates::check(history, &counts);
    Verdict { info: history.info.clone(), judged: judged.collect(), counts, empty }
}
