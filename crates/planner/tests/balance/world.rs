//! A cluster without I/O: real meta state and planners, simulated owners, load averages and disks.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use roomkeeper_meta::testing::cluster_of;
use roomkeeper_meta::{JoinNonce, MetaCommand, MetaReply, MetaState, NodeSpec};
use roomkeeper_planner::{
    Balancer, Bounds, Disk, Load, NewPlan, Policy, Report, Silence, members, next_plans,
};
use roomkeeper_types::{NodeId, ShardCount, ShardId, Timestamp};

pub(crate) const POLICY: Policy = Policy {
    after: Duration::from_secs(30),
    messages_per_s_min: 250,
    bounds: Bounds { per_node: 2, all: 4 },
};
pub(crate) const DISK_BYTES: u64 = 1_000_000;
/// The time constant of the nodes' load averages, in seconds.
const MEMORY: f64 = 10.0;

pub(crate) struct World {
    pub(crate) state: MetaState,
    pub(crate) owner_zones: Vec<String>,
    pub(crate) balancer: Balancer,
    pub(crate) random: StdRng,
    /// By shard: messages a second.
    pub(crate) rates: Vec<f64>,
    /// Each round, a rate deviates by up to this part.
    pub(crate) noise: f64,
    /// By shard: the size of a replica.
    pub(crate) bytes: Vec<u64>,
    /// Files that are not replicas.
    pub(crate) other_bytes: BTreeMap<NodeId, u64>,
    /// Load that belongs to none of a node's shards.
    pub(crate) relayed: BTreeMap<NodeId, Load>,
    /// Nodes whose reports do not arrive.
    pub(crate) unreported: BTreeSet<NodeId>,
    /// Nodes that are down.
    pub(crate) silent: BTreeSet<NodeId>,
    /// While set, no hand-over or copy finishes.
    pub(crate) is_stalled: bool,
    /// All moves of the balancer.
    pub(crate) moves: Vec<NewPlan>,
    /// The number of the ring's plans.
    pub(crate) ring_plans: usize,
    /// By shard.
    pub(crate) owners: Vec<NodeId>,
    averages: Vec<f64>,
    now: Timestamp,
}

impl World {
    pub(crate) fn new(nodes: u32, shards: u32) -> Self {
        Self::with(nodes, shards, |_, _| {})
    }

    pub(crate) fn with(nodes: u32, shards: u32, describe: impl Fn(NodeId, &mut NodeSpec)) -> Self {
        let count = ShardCount::new(shards).unwrap();
        let mut state = cluster_of(nodes, count);
        state.nodes.iter_mut().for_each(|(node, record)| describe(*node, &mut record.spec));
        let placed = roomkeeper_ring::place(&members(&state, &[], |_| false), count, 3).unwrap();
        state.apply(MetaCommand::Place {
            table: placed.shards.into_iter().map(|shard| shard.nodes).collect(),
        });
        let replicas = state.shards.iter().map(|record| record.replicas[0].replica).collect();
        state.apply(MetaCommand::Born { replicas });
        Self {
            owner_zones: Vec::new(),
            balancer: Balancer::default(),
            random: StdRng::seed_from_u64(47),
            rates: vec![0.0; shards as usize],
            noise: 0.0,
            bytes: vec![0; shards as usize],
            other_bytes: BTreeMap::new(),
            relayed: BTreeMap::new(),
            unreported: BTreeSet::new(),
            silent: BTreeSet::new(),
            is_stalled: false,
            moves: Vec::new(),
            ring_plans: 0,
            owners: state.shards.iter().map(|record| record.preferred).collect(),
            averages: vec![0.0; shards as usize],
            now: Timestamp(1_000_000),
            state,
        }
    }

    pub(crate) fn apply(&mut self, command: MetaCommand) {
        assert_eq!(self.state.apply(command), MetaReply::Done);
    }

    pub(crate) fn join(&mut self) -> NodeId {
        let node = self.state.next_node;
        let spec = self.state.nodes.values().next().unwrap().spec.clone();
        let nonce = JoinNonce([node.0 as u8; 16]);
        self.state.apply(MetaCommand::Join { nonce, format: self.state.format(), node: spec });
        node
    }

    /// The indexes of the shards that the node owns.
    pub(crate) fn owned(&self, node: NodeId) -> Vec<usize> {
        (0..self.owners.len()).filter(|shard| self.owners[*shard] == node).collect()
    }

    /// Gives each shard of the node this rate.
    pub(crate) fn heat(&mut self, node: NodeId, rate: f64) {
        self.owned(node).into_iter().for_each(|shard| self.rates[shard] = rate);
    }

    /// The messages a second that the node stores.
    pub(crate) fn rate(&self, node: NodeId) -> f64 {
        self.owned(node).into_iter().map(|shard| self.rates[shard]).sum()
    }

    /// The busiest node's rate, relative to the mean. Ignores weights.
    pub(crate) fn peak(&self) -> f64 {
        let mean = self.rates.iter().sum::<f64>() / self.state.nodes.len() as f64;
        self.state.nodes.keys().map(|node| self.rate(*node)).fold(0.0, f64::max) / mean
    }

    pub(crate) fn used_bytes(&self, node: NodeId) -> u64 {
        DISK_BYTES - self.reports()[&node].disk.as_ref().unwrap().free_bytes
    }

    /// Runs both planners. Returns how many moves the balancer made.
    pub(crate) fn run(&mut self, seconds: u64) -> usize {
        self.rounds(seconds, |world| {
            world.plan_by_count();
        })
    }

    /// Like [`Self::run`] without the ring, which is slow on large clusters.
    pub(crate) fn run_balancer(&mut self, seconds: u64) -> usize {
        self.rounds(seconds, |_| {})
    }

    pub(crate) fn plan_by_count(&mut self) {
        let silence = |node| if self.silent.contains(&node) { Silence::Long } else { Silence::None };
        for plan in next_plans(&self.state, &self.owner_zones, silence, POLICY.bounds).unwrap() {
            self.ring_plans += 1;
            self.apply(plan.into());
        }
    }

    fn rounds(&mut self, seconds: u64, after_each: impl Fn(&mut Self)) -> usize {
        let before = self.moves.len();
        for _ in 0..seconds / POLICY.interval().as_secs() {
            self.measure();
            // Reports show the owners from before this round's hand-overs.
            let reports = self.reports();
            if !self.is_stalled {
                self.carry_out();
            }
            for plan in
                self.balancer.next_moves(&self.state, &self.owner_zones, &reports, |_| true, POLICY, self.now)
            {
                self.moves.push(plan.clone());
                self.apply(plan.into());
            }
            after_each(self);
        }
        self.moves.len() - before
    }

    fn measure(&mut self) {
        self.now.0 += POLICY.interval().as_millis() as u64;
        let share = 1.0 - (-POLICY.interval().as_secs_f64() / MEMORY).exp();
        for (average, rate) in self.averages.iter_mut().zip(&self.rates) {
            let rate = rate * (1.0 + self.noise * self.random.random_range(-1.0..1.0));
            *average += share * (rate - *average);
        }
    }

    fn carry_out(&mut self) {
        for index in 0..self.owners.len() {
            let record = &self.state.shards[index];
            let nodes = record.wanted_nodes();
            self.owners[index] = *nodes.iter().find(|node| !self.silent.contains(node)).unwrap();
            if record.plan.is_some() && nodes.iter().all(|node| !self.silent.contains(node)) {
                self.apply(MetaCommand::Finish { shard: ShardId(index as u32), version: record.version });
            }
        }
    }

    fn reports(&self) -> BTreeMap<NodeId, Report> {
        let heard = self
            .state
            .nodes
            .keys()
            .filter(|node| !self.silent.contains(node) && !self.unreported.contains(node));
        let empty = |node: &NodeId| {
            let free_bytes = DISK_BYTES - self.other_bytes.get(node).unwrap_or(&0);
            let disk = Some(Disk { total_bytes: DISK_BYTES, free_bytes, replica_bytes: BTreeMap::new() });
            let total = self.relayed.get(node).copied().unwrap_or_default();
            (*node, Report { total, shards: BTreeMap::new(), disk, clients: None })
        };
        let mut reports: BTreeMap<NodeId, Report> = heard.map(empty).collect();
        for (shard, record) in self.state.shards() {
            let index = shard.0 as usize;
            let load = Load { messages_per_s: self.averages[index].round() as u64, ..Load::default() };
            if let Some(report) = reports.get_mut(&self.owners[index]).filter(|_| load != Load::default()) {
                report.total += load;
                report.shards.insert(shard, load);
            }
            for member in record.replicas.iter().filter(|_| self.bytes[index] > 0) {
                if let Some(disk) = reports.get_mut(&member.node).and_then(|report| report.disk.as_mut()) {
                    disk.free_bytes = disk.free_bytes.saturating_sub(self.bytes[index]);
                    disk.replica_bytes.insert(shard, self.bytes[index]);
                }
            }
        }
        reports
    }

    /// Whether every shard has three replicas, in three zones if nodes have zones, and no plan.
    pub(crate) fn is_whole(&self) -> bool {
        self.state.shards.iter().all(|record| {
            let zone = |node: NodeId| self.state.nodes[&node].spec.zone.clone().unwrap_or(node.to_string());
            let zones: BTreeSet<String> = record.wanted_nodes().into_iter().map(zone).collect();
            record.plan.is_none() && record.replicas.len() == 3 && zones.len() == 3
        })
    }
}

pub(crate) fn three_zones(node: NodeId, spec: &mut NodeSpec) {
    spec.zone = Some(format!("z{}", node.0 % 3));
}
