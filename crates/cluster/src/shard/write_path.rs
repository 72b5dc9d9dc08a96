//! The state that the batchers and state machines of all shards on a node share.

use std::sync::Arc;

use parking_lot::{Mutex, RwLock};
use roomkeeper_room::{FilterBudget, Quotas};
use roomkeeper_telemetry::Histogram;

use crate::disk::space::Space;
use crate::shard::contention::Contention;
use crate::shard::rounds::Rounds;

/// The histograms are described at [`StageTimes`](crate::StageTimes).
pub(crate) struct WritePath {
    pub(crate) space: Arc<Space>,
    /// Each entry carries those that are current when it is proposed.
    pub(crate) quotas: RwLock<Quotas>,
    pub(crate) rounds: Rounds,
    pub(crate) contention: Arc<Mutex<Contention>>,
    pub(crate) id_filters: FilterBudget,
    pub(crate) queue: Histogram,
    pub(crate) commit: Histogram,
    pub(crate) apply: Histogram,
}

impl WritePath {
    pub(crate) fn new(space: Arc<Space>, quotas: Quotas) -> Arc<Self> {
        let (rounds, contention, id_filters, queue, commit, apply) = Default::default();
        Arc::new(Self {
            space,
            quotas: RwLock::new(quotas),
            rounds,
            contention,
            id_filters,
            queue,
            commit,
            apply,
        })
    }
}
