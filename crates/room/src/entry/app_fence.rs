//! The command that fences an app, and its encoding in a log entry. `tables/app_fences.rs` draws the layout, and stores the fence.

use bytes::BufMut;
use roomkeeper_types::{AppName, Epoch, LogIndex, LogPosition};

use super::wire::{Reader, Reason, WriteExt};

/// An app, and a position in meta's log at which it exists.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AppFence {
    /// The app.
    pub app: AppName,
    /// The position.
    pub at: LogPosition,
}

impl AppFence {
    pub(crate) fn encoded_len(&self) -> usize {
        1 + self.app.as_str().len() + 16
    }

    pub(crate) fn put(&self, out: &mut impl BufMut) {
        out.put_name(self.app.as_str());
        out.put_u64(self.at.epoch.0);
        out.put_u64(self.at.index.get());
    }

    pub(crate) fn read(bytes: &mut Reader<'_>) -> Result<Self, Reason> {
        Ok(Self {
            app: bytes.app()?,
            at: LogPosition { epoch: Epoch(bytes.u64()?), index: LogIndex(bytes.u64()?) },
        })
    }
}
