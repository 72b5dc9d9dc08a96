//! The command that fences the read-only mode, and its encoding in a log entry. `tables/read_only_fence.rs` draws the layout.

use bytes::BufMut;
use roomkeeper_types::{Epoch, LogIndex, LogPosition};

use super::wire::{Reader, Reason};

/// A position in meta's log at which the cluster is read-only.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReadOnlyFence(pub LogPosition);

impl ReadOnlyFence {
    pub(crate) const ENCODED_LEN: usize = 16;

    pub(crate) fn put(self, out: &mut impl BufMut) {
        out.put_u64(self.0.epoch.0);
        out.put_u64(self.0.index.get());
    }

    pub(crate) fn read(bytes: &mut Reader<'_>) -> Result<Self, Reason> {
        Ok(Self(LogPosition { epoch: Epoch(bytes.u64()?), index: LogIndex(bytes.u64()?) }))
    }
}
