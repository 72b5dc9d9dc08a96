//! Records in each shard where meta's log last made the cluster read-only. An owner whose copy of meta is older thereby knows that it must
//! refuse writes. From format 7 on.
//!
//! ```text
//! fence    version u8 = 1 │ epoch u64 │ index u64        the command has no version
//! ```

use bytes::Bytes;

use super::table::Table;
use crate::entry::read_only_fence::ReadOnlyFence;
use crate::row::{self, V1};
use crate::{Rows, RowsError, Write};

const KEY: &[u8] = &[Table::ReadOnlyFence.byte()];

impl ReadOnlyFence {
    /// The shard's fence, if it has ever been read-only.
    ///
    /// # Errors
    /// The rows could not be read.
    pub fn stored<R: Rows>(rows: &R) -> Result<Option<Self>, RowsError> {
        rows.get(KEY)?.map(|value| row::read_v1(KEY, &value, Self::read)).transpose()
    }

    /// Removes the fence from restored rows.
    #[must_use]
    pub fn removal() -> Write {
        Write::Delete(Bytes::from_static(KEY))
    }

    /// The key and value of its row.
    pub(crate) fn row(self) -> (Vec<u8>, Vec<u8>) {
        let mut value = vec![V1];
        self.put(&mut value);
        (KEY.to_vec(), value)
    }
}
