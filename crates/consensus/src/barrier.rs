//! A **barrier** is a log entry at which every replica takes a view of its rows, so that the replicas can be compared.
//!
//! It changes no row, and the machine sees it as one of Raft's own entries. Releases before format 7 cannot read it.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use openraft::EntryPayload;
use roomkeeper_storage::View;
use roomkeeper_types::{Epoch, LogPosition};
use tokio::sync::watch;

use crate::raft_types::{Entry, Payload};
use crate::{Group, ProposeError};

/// A machine's commands begin with their version, which is never this byte.
const PAYLOAD: &[u8] = b"\xffbarrier";
/// A view that is not claimed ends after this time, because scrubs wait for it. Replaying the log leaves such views.
const UNCLAIMED_MAX: Duration = Duration::from_secs(10);

pub(crate) fn is_barrier(entry: &Entry) -> bool {
    matches!(&entry.payload, EntryPayload::Normal(Payload::Loaded(bytes)) if bytes == PAYLOAD)
}

/// The last barrier that a replica has applied.
#[derive(Default)]
pub(crate) struct LastBarrier(watch::Sender<Reached>);

#[derive(Default)]
struct Reached {
    at: Option<LogPosition>,
    view: Option<View>,
}

impl LastBarrier {
    /// Replaces the previous barrier's view.
    pub(crate) fn set(self: &Arc<Self>, at: LogPosition, view: View) {
        self.0.send_replace(Reached { at: Some(at), view: Some(view) });
        let last = Arc::downgrade(self);
        tokio::spawn(async move {
            tokio::time::sleep(UNCLAIMED_MAX).await;
            drop(last.upgrade().and_then(|last| last.take(at)));
        });
    }

    fn take(&self, at: LogPosition) -> Option<View> {
        let mut view = None;
        self.0.send_if_modified(|reached| {
            view = reached.view.take_if(|_| reached.at == Some(at));
            false
        });
        view
    }
}

impl Group {
    /// Commits a barrier, and returns its position. The cluster must have format 7.
    ///
    /// # Errors
    /// As [`Group::propose`].
    pub async fn propose_barrier(&self, epoch: Epoch) -> Result<LogPosition, ProposeError> {
        let reply = self.propose(Some(epoch), Bytes::from_static(PAYLOAD)).await?;
        reply.into_value().ok_or_else(|| ProposeError::Unknown("a snapshot has passed it".to_owned()))
    }

    /// Waits for a barrier, and hands out its view, once. `None`: the view has ended, or a later barrier has replaced it.
    ///
    /// Needs a timeout, because a snapshot may pass the barrier.
    pub async fn view_at(&self, barrier: LogPosition) -> Option<View> {
        let mut changes = self.last_barrier.0.subscribe();
        drop(changes.wait_for(|reached| reached.at >= Some(barrier)).await.ok()?);
        self.last_barrier.take(barrier)
    }
}
