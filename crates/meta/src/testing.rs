//! A state of meta that several tests here begin with.

use std::collections::BTreeMap;

use roomkeeper_consensus::{Member, Role, Status};
use roomkeeper_types::{ClusterId, Epoch, NodeId, ReplicaId, ShardCount};
use tokio::time::Instant;

use crate::command::{MetaCommand, NodeSpec};
use crate::format::FORMAT;
use crate::identity::JoinNonce;
use crate::state::MetaState;

/// A cluster of nodes 1 to `nodes`, three copies of each shard wanted, none placed; each node's replica of meta has
/// its number.
pub fn cluster_of(nodes: u32, shards: ShardCount) -> MetaState {
    let spec = |node: u32| NodeSpec {
        peer: format!("n{node}:1"),
        client_url: format!("http://n{node}"),
        admin: None,
        zone: None,
        weight: 1,
    };
    let mut state = MetaState::default();
    state.apply(MetaCommand::Bootstrap {
        cluster: ClusterId([1; 16]),
        format: FORMAT,
        shards,
        relay_key: crate::RelayKey([9; 32]),
        replicas: 3,
        initial_nodes: 1,
        founder: spec(1),
    });
    for node in 2..=nodes {
        let nonce = JoinNonce([node as u8; 16]);
        state.apply(MetaCommand::Join { nonce, format: FORMAT, node: spec(node) });
    }
    state
}

/// A member for [`leader_status`].
pub fn member(number: u32) -> Member {
    Member { replica: ReplicaId(u64::from(number) * 10), node: NodeId(number) }
}

/// The status of an owner: replica 10 on node 1, of three.
pub fn leader_status(epoch: u64, quorum_acked: Instant) -> Status {
    Status {
        role: Role::Leader,
        epoch: Epoch(epoch),
        leader: Some(member(1)),
        term_applied: true,
        quorum_acked: Some(quorum_acked),
        last: None,
        applied: None,
        voters: vec![member(1), member(2), member(3)],
        learners: vec![],
        members_at: None,
        joint: false,
        matched: BTreeMap::new(),
        stopped: None,
    }
}
