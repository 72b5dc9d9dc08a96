//! Records in each shard where meta's log last changed each app. An owner whose copy of meta is older thereby knows which rooms it must
//! not treat as plain ones. From format 6 on.
//!
//! ```text
//! fence    version u8 = 1 │ app │ epoch u64 │ index u64        the command has no version
//! ```

use super::scan::{Order, collect};
use super::table::Table;
use crate::entry::app_fence::AppFence;
use crate::row::{self, V1};
use crate::{Rows, RowsError};

impl AppFence {
    /// All fences of a shard: one for each name that an app has had.
    ///
    /// # Errors
    /// The rows could not be read.
    pub fn list<R: Rows>(rows: &R) -> Result<Vec<Self>, RowsError> {
        let all = Table::AppFence.range();
        collect(rows, (all.start, all.end), Order::Forward, usize::MAX, |key, value| {
            row::read_v1(key, value, Self::read).map(Some)
        })
    }

    /// The key and value of its row.
    pub(crate) fn row(&self) -> (Vec<u8>, Vec<u8>) {
        let mut value = vec![V1];
        self.put(&mut value);
        ([&[Table::AppFence.byte()], self.app.as_str().as_bytes()].concat(), value)
    }
}
