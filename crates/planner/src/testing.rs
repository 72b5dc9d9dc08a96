//! A cluster for tests, whose plans are carried out at once.

use roomkeeper_consensus::Member;
use roomkeeper_meta::testing::cluster_of;
use roomkeeper_meta::{FORMAT, JoinNonce, MetaCommand, MetaState, NodeSpec};
use roomkeeper_types::{NodeId, ShardCount};

use crate::{Bounds, Silence, members, meta_members, next_plans};

pub(crate) struct Cluster {
    pub(crate) state: MetaState,
    pub(crate) voters: Vec<Member>,
    pub(crate) owner_zones: Vec<String>,
}

impl Cluster {
    /// One node joins for each letter, which is its zone; `-` is none. The shards are placed on the first `initial` nodes.
    pub(crate) fn grown(zones: &str, initial: usize, replicas: u32) -> Self {
        let shards = ShardCount::new(8).unwrap();
        let mut cluster = Self { state: cluster_of(1, shards), voters: Vec::new(), owner_zones: Vec::new() };
        let founded = cluster.state.founded.as_mut().unwrap();
        founded.replicas = replicas;
        founded.initial_nodes = initial as u32;
        for (number, zone) in (1_u8..).zip(zones.chars()) {
            let state = &mut cluster.state;
            let zone = (zone != '-').then(|| zone.to_string());
            let spec =
                NodeSpec { zone, peer: format!("n{number}:1"), ..state.nodes[&NodeId(1)].spec.clone() };
            state.apply(match number {
                1 => MetaCommand::UpdateNode { node: NodeId(1), spec },
                _ => MetaCommand::Join { nonce: JoinNonce([number; 16]), format: FORMAT, node: spec },
            });
            if state.wants_placement() {
                let placed =
                    roomkeeper_ring::place(&members(state, &[], |_| false), shards, replicas as usize);
                let table = placed.unwrap().shards.into_iter().map(|shard| shard.nodes).collect();
                state.apply(MetaCommand::Place { table });
                let replicas = state.shards.iter().map(|record| record.replicas[0].replica).collect();
                state.apply(MetaCommand::Born { replicas });
            }
            cluster.settle();
        }
        cluster
    }

    pub(crate) fn settle(&mut self) {
        self.voters = meta_members(&self.state, &self.voters, |_| true).voters;
        assert_eq!(
            meta_members(&self.state, &self.voters, |_| true).voters,
            self.voters,
            "votes keep moving"
        );
        for _ in 0..100 {
            let plans =
                next_plans(&self.state, &self.owner_zones, |_| Silence::None, Bounds { per_node: 8, all: 8 })
                    .unwrap();
            if plans.is_empty() {
                return;
            }
            for plan in plans {
                let shard = plan.shard;
                self.state.apply(plan.into());
                let version = self.state.shard(shard).unwrap().version;
                self.state.apply(MetaCommand::Finish { shard, version });
            }
        }
        panic!("replicas keep moving");
    }
}
