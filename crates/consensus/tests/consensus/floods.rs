//! A flooded shard leaves the runtime to the heartbeats and to other groups.

use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use roomkeeper_consensus::{Committed, GroupId, Machine, Member, Role, Run};
use roomkeeper_room::RowsError;
use roomkeeper_storage::ReplicaStore;
use roomkeeper_types::{ReplicaId, ShardId};
use tokio::sync::Notify;

use crate::support::{
    Cluster, Counters, PATIENCE, TIMING, commit, elect, eventually, leader_after_heartbeats,
};

/// Keeps its thread busy with each command for as long as the gate is locked.
#[derive(Clone, Default)]
struct Slow {
    gate: Arc<Mutex<()>>,
    began: Arc<Notify>,
}

impl Machine for Slow {
    fn restore(&mut self, _: &ReplicaStore) -> Result<(), RowsError> {
        Ok(())
    }

    fn apply(&mut self, store: &ReplicaStore, entries: &[Committed]) -> Result<Run, RowsError> {
        if entries.iter().any(|entry| entry.payload.is_some()) {
            self.began.notify_one();
            assert!(self.gate.try_lock_for(PATIENCE).is_some(), "applying blocked the runtime");
        }
        Counters.apply(store, entries)
    }
}

/// All three nodes share the test's one thread.
#[tokio::test]
async fn heartbeats_and_other_groups_go_on_while_a_large_run_is_applied() {
    let (_cluster, nodes) = Cluster::three().await;
    elect(&nodes).await;
    let (slow, member) = (Slow::default(), Member { replica: ReplicaId(100), node: nodes[0].member.node });
    let (id, voters) = (GroupId::Shard(ShardId(0)), [member]);
    let shard = nodes[0].consensus.open(id, member.replica, TIMING, slow.clone(), &voters).await.unwrap();
    shard.campaign().await.unwrap();
    let leads = || Some(shard.status()).filter(|status| status.role == Role::Leader && status.term_applied);
    eventually("the shard's leader", leads).await;

    let gate = slow.gate.lock();
    let meanwhile = async {
        slow.began.notified().await;
        leader_after_heartbeats(&nodes).await;
        commit(&nodes, Bytes::from_static(b"a")).await;
        drop(gate);
    };
    tokio::join!(shard.propose(None, vec![b'x'; 64 << 10].into()), meanwhile).0.unwrap();
}
