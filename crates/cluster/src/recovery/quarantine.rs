//! Finds replicas that have lost data before they take part, and replaces them.
//!
//! A disk can lose what was acked: a flipped bit, an old copy of a data directory, a wiped one. A replica that
//! votes or is filled as its former self then undoes what its group has decided. So before a replica is opened:
//!
//! 1. Its own disk is asked: the log is compared with its durable mark ([`roomkeeper_storage`]).
//! 2. Its peers are asked ([`admission`](super::admission)): nodes tell each other about once a second how far their replicas are
//!    on disk ([`exchange`](super::exchange)) and keep that on disk themselves ([`Memory`]). A majority of the group's voters,
//!    this node included, must have answered, and nobody may remember more than there is. A node answers only the one
//!    process of another node that it speaks with, so that a copy of a data directory is not admitted either.
//!
//! A replica that fails either check goes into quarantine: it is not opened, its data stay on disk, and meta is asked
//! for a new replica in its place ([`renewal`](super::renewal)), which its group then fills. The rest of the node serves meanwhile.
//! Where a majority of a group is in quarantine the group stands still, since it cannot take new members either: only
//! an operator can go on.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use roomkeeper_consensus::{Consensus, GroupId};
use roomkeeper_datadir::Memory;
use roomkeeper_telemetry::Events;
use roomkeeper_types::{NodeId, ReplicaId};

use crate::config::Tuning;
use crate::membership::contacts::Contacts;
use crate::meta::Meta;
use crate::peer::payload::LoggedMembers;
use crate::shard::local::Shards;
use crate::tasks::Tasks;

/// Decides which of this node's replicas may take part, and replaces the others.
pub(crate) struct Quarantine {
    /// This node.
    pub(crate) me: NodeId,
    pub(crate) consensus: Consensus,
    pub(crate) contacts: Arc<Contacts>,
    pub(crate) meta: Arc<Meta>,
    pub(crate) shards: Arc<Shards>,
    pub(crate) events: Arc<Events>,
    pub(crate) tasks: Arc<Tasks>,
    pub(crate) tuning: Arc<Tuning>,
    /// What this node remembers of others' replicas.
    pub(crate) memory: Memory,
    /// The members of the groups whose replicas here wait for admission.
    pub(crate) waiting: Mutex<BTreeMap<ReplicaId, LoggedMembers>>,
    /// Replicas that may not take part.
    pub(crate) held: Mutex<BTreeMap<ReplicaId, GroupId>>,
    /// This node has checked what its own replicas on disk say of others: of shards, and of meta.
    pub(crate) checked: [AtomicBool; 2],
}

impl Quarantine {
    /// Whether this replica is in quarantine here.
    pub(crate) fn holds(&self, replica: ReplicaId) -> bool {
        self.held.lock().contains_key(&replica)
    }

    pub(super) fn set_checked(&self, meta: bool) {
        self.checked[usize::from(meta)].store(true, Ordering::Release);
    }

    pub(super) fn has_checked(&self, meta: bool) -> bool {
        self.checked[usize::from(meta)].load(Ordering::Acquire)
    }

    /// Puts a replica into quarantine. Returns false if it was there already.
    pub(super) fn take(&self, group: GroupId, replica: ReplicaId) -> bool {
        self.held.lock().insert(replica, group).is_none()
    }
}
