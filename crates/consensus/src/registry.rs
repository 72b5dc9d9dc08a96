//! The groups that this node has replicas of.

use std::collections::HashMap;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;

use openraft::Raft;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::raft::{AppendEntriesRequest, AppendResult};
use parking_lot::RwLock;
use roomkeeper_storage::{GroupLog, ReplicaStore};
use roomkeeper_types::{Epoch, NodeId, ReplicaId, Transfer};
use tokio::time::Instant;

use crate::durable::Synced;
use crate::followers::SharedFollowers;
use crate::idle::Idle;
use crate::machine::MachineAdapter;
use crate::raft_types::{Types, position};
use crate::snapshot_receiver::SnapshotReceiver;
use crate::{DurablePosition, GroupId, Members, Timing};

/// A replica that runs here.
pub(crate) struct Local {
    pub(crate) replica: ReplicaId,
    pub(crate) raft: Raft<Types, MachineAdapter>,
    pub(crate) store: ReplicaStore,
    pub(crate) log: GroupLog,
    pub(crate) synced: Synced,
    pub(crate) timing: Timing,
    pub(crate) idle: Arc<Idle>,
    pub(crate) followers: SharedFollowers,
    pub(crate) snapshots: SnapshotReceiver,
    pub(crate) is_stopping: AtomicBool,
}

impl Local {
    /// Hands a leader's request to Raft, and waits for the answer.
    pub(crate) async fn append(
        &self,
        request: AppendEntriesRequest<Types>,
    ) -> Result<AppendResult<Types>, String> {
        let mut appended = pin!(self.raft.append_entries(request));
        // openraft would log an error for each request that a planned stop leaves unanswered.
        poll_fn(|context| match self.is_stopping.load(Ordering::Acquire) {
            true => Poll::Ready(Err(format!("{} has stopped", self.replica))),
            false => appended.as_mut().poll(context).map_err(|error| error.to_string()),
        })
        .await
    }

    /// Stops its Raft.
    pub(crate) async fn stop(&self) {
        self.is_stopping.store(true, Ordering::Release);
        if let Err(error) = self.raft.shutdown().await {
            tracing::warn!(replica = %self.replica, %error, "replica did not stop cleanly");
        }
    }

    /// The members of its group, as it knows them.
    pub(crate) fn members(&self) -> Members {
        Members::of(self.raft.metrics().borrow_watched().membership_config.membership())
    }

    /// What this replica knows of others: that one which it voted for, and, where it leads, those that took its
    /// entries and with them its vote.
    pub(crate) fn others(&self) -> Vec<(ReplicaId, DurablePosition)> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let standing = |last| DurablePosition {
            term: Epoch(metrics.current_term),
            elected: true,
            last: Some(position(last)),
        };
        let matched = metrics.replication.iter().flatten();
        let matched = matched.filter(|(replica, _)| **replica != self.replica.0);
        let followers =
            matched.filter_map(|(replica, last)| Some((ReplicaId(*replica), standing(last.as_ref()?))));
        let candidate = self.synced.candidate().filter(|(candidate, _)| *candidate != self.replica);
        followers.chain(candidate).collect()
    }
}

/// Replicas by group. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct Registry(Arc<RwLock<HashMap<GroupId, Arc<Local>>>>);

impl Registry {
    pub(crate) fn get(&self, group: GroupId) -> Option<Arc<Local>> {
        self.0.read().get(&group).cloned()
    }

    pub(crate) fn insert(&self, group: GroupId, local: Local) {
        self.0.write().insert(group, Arc::new(local));
    }

    pub(crate) fn all(&self) -> Vec<Arc<Local>> {
        self.0.read().values().cloned().collect()
    }

    pub(crate) fn matching(&self, matches: impl Fn(&Local) -> bool) -> Vec<(GroupId, Arc<Local>)> {
        let locals = self.0.read();
        locals
            .iter()
            .filter(|(_, local)| matches(local))
            .map(|(group, local)| (*group, local.clone()))
            .collect()
    }

    /// The transfers of the groups that this node, `me`, leads.
    pub(crate) fn transfers(&self, me: NodeId) -> Vec<Transfer> {
        let now = Instant::now();
        self.0
            .read()
            .iter()
            .flat_map(|(group, local)| local.followers.lock().transfers(*group, me, now))
            .collect()
    }

    /// Takes out this replica, if it is the group's.
    pub(crate) fn take_replica(&self, group: GroupId, replica: ReplicaId) -> Option<Arc<Local>> {
        let mut locals = self.0.write();
        let same = locals.get(&group).is_some_and(|local| local.replica == replica);
        if same { locals.remove(&group) } else { None }
    }

    /// Takes out all, for shutdown.
    pub(crate) fn take(&self) -> Vec<Arc<Local>> {
        self.0.write().drain().map(|(_, local)| local).collect()
    }
}
