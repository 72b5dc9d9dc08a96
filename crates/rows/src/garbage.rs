//! Lets the store find the space that deleted rows still take.

use crate::keys::KeyRange;
use crate::{Rows, RowsError};

/// A state machine's knowledge of where it has deleted rows.
pub trait Garbage {
    /// Visits disjoint ranges that have no rows, while `visit` returns true. Skips each table for which `is_large` is false.
    ///
    /// # Errors
    /// The rows are unreadable, or belong to another state machine.
    fn visit_dead_ranges(
        &self,
        rows: &impl Rows,
        is_large: impl Fn(&KeyRange) -> bool,
        visit: impl FnMut(KeyRange) -> bool,
    ) -> Result<(), RowsError>;
}
