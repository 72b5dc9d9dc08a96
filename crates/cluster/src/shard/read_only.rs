//! Decides whether an owner refuses writes because the cluster is read-only, and which commands it still proposes.

use std::sync::Arc;

use parking_lot::Mutex;
use roomkeeper_meta::read_only;
use roomkeeper_room::{Command, ReadOnlyFence};
use roomkeeper_types::LogPosition;

use crate::shard::meta_view::MetaView;

/// One ownership's view of the mode. Its batcher asks before each entry.
#[derive(Default)]
pub(crate) struct ReadOnlyGate {
    view: Arc<MetaView>,
    /// The shard's fence, until this node's copy of meta has reached it.
    fence: Mutex<Option<LogPosition>>,
}

impl ReadOnlyGate {
    pub(super) fn new(view: Arc<MetaView>) -> Self {
        Self { view, fence: Mutex::default() }
    }

    /// Notes a fence that is stored, or about to be queued.
    pub(super) fn add_fence(&self, ReadOnlyFence(at): ReadOnlyFence) {
        let mut fence = self.fence.lock();
        *fence = fence.max(Some(at));
    }

    /// Whether the cluster is read-only, or may be for all that this node knows.
    pub(super) fn is_closed(&self) -> bool {
        let mut fence = self.fence.lock();
        // The position is read before the records, so they are at least as new.
        if fence.is_some() && self.view.meta.upgrade().and_then(|meta| meta.applied()) < *fence {
            return true;
        }
        *fence = None;
        read_only::is_on(&self.view.published.applied_records())
    }
}

/// Whether a read-only cluster proposes a command. These change nothing that a backup must have.
pub(super) fn is_exempt(command: &Command) -> bool {
    match command {
        Command::FenceApp(_) | Command::FenceReadOnly(_) => true,
        // A read of old threads needs it.
        Command::Index(_) => true,
        // A barrier.
        Command::Sweep(dues) => dues.is_empty(),
        // What operators do meanwhile is still recorded.
        Command::Publish(publish) => publish.room.is_audit(),
        _ => false,
    }
}
