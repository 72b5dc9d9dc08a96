//! Support for the files of earlier releases (`docs/upgrades.md`).

mod format_1_marks;
mod format_2_wal;

pub(crate) use format_1_marks::is_entry_digest;
pub(crate) use format_2_wal::cut_stale_tails;
