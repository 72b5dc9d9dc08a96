//! The state of meta, and what commands do to it. Pure: equal on every replica.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use roomkeeper_consensus::Member;
use roomkeeper_types::{ClusterId, NodeId, ReplicaId, ShardCount, ShardId};
use serde::{Deserialize, Serialize};

use super::shard::voters;
use super::{Joined, MetaCommand, MetaReply, NodeSpec, PlanVersion, Refusal, ShardRecord};
use crate::format::Format;
use crate::identity::{FOUNDER, FOUNDER_META, JoinNonce, RelayKey};
use crate::released;
use crate::versioned::{self, DecodeError, Fields};

/// 2: plans of moves, and states of nodes. 3: recoveries.
const STATE_VERSION: u8 = 3;

/// Everything the cluster agreed on. Some kilobytes; stored as one row.
///
/// - `nodes`, `shards` and the ids are empty or at their first values until the cluster is founded.
/// - Node and replica ids are allocated here only, ascending, and never used again. So a lower id than the next
///   one that is not here any more was removed for good.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MetaState {
    pub(crate) founded: Option<Founded>,
    pub(crate) nodes: BTreeMap<NodeId, NodeRecord>,
    /// By shard id. Empty until the first placement.
    pub(crate) shards: Vec<ShardRecord>,
    pub(crate) next_node: NodeId,
    pub(crate) next_replica: ReplicaId,
    /// The format that the last upgrade switched to. Stored behind the other fields, if there was one.
    #[serde(skip)]
    pub(crate) upgraded_to: Option<Format>,
}

/// The cluster's permanent settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Founded {
    pub(crate) cluster: ClusterId,
    /// The first one: [`MetaState::format`] is the present one.
    pub(crate) format: Format,
    pub(crate) shards: ShardCount,
    pub(crate) relay_key: RelayKey,
    /// Copies of each shard, where there are nodes enough.
    pub(crate) replicas: u32,
    /// The shards are placed when there are this many nodes.
    pub(crate) initial_nodes: u32,
}

/// One node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NodeRecord {
    pub(crate) spec: NodeSpec,
    pub(crate) meta_replica: ReplicaId,
    /// The replica of meta that it had before, if that one was renewed.
    pub(crate) former_meta: Option<ReplicaId>,
    /// The intention to join that brought it here; none for the founder.
    pub(crate) nonce: Option<JoinNonce>,
    pub(crate) state: NodeState,
}

impl NodeRecord {
    /// Whether its replica of meta is or was this one.
    pub(crate) fn has_meta(&self, replica: ReplicaId) -> bool {
        self.meta_replica == replica || self.former_meta == Some(replica)
    }
}

/// What a node is to the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeState {
    /// Holds shards and takes part in meta.
    Active,
    /// An operator wants it to hold nothing: its shards move to other nodes, and it does not vote in meta.
    Draining,
    /// Silent for longer than `replace_after`: as long as there are other nodes enough, they hold its shards.
    Lost,
}

impl Default for MetaState {
    fn default() -> Self {
        Self {
            founded: None,
            nodes: BTreeMap::new(),
            shards: Vec::new(),
            next_node: FOUNDER,
            next_replica: FOUNDER_META,
            upgraded_to: None,
        }
    }
}

impl MetaState {
    pub(crate) fn encode(&self) -> Bytes {
        match self.upgraded_to {
            Some(format) => versioned::encode(STATE_VERSION, &(self, format)),
            None => versioned::encode(STATE_VERSION, self),
        }
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        if bytes.first() == Some(&released::STATE_VERSION) {
            return released::decode_state(bytes);
        }
        let mut fields = Fields::of(STATE_VERSION, bytes)?;
        let mut state: Self = fields.read()?;
        state.upgraded_to = fields.added()?;
        fields.end().map(|()| state)
    }

    /// The cluster's format: nodes write nothing that it does not have.
    pub(crate) fn format(&self) -> Format {
        self.upgraded_to.or(self.founded.map(|founded| founded.format)).unwrap_or(Format::UNMARKED)
    }

    /// Where the nodes are reached by each other.
    pub(crate) fn peers(&self) -> Vec<(NodeId, String)> {
        self.nodes.iter().map(|(node, record)| (*node, record.spec.peer.clone())).collect()
    }

    /// The node that this intention to join has brought here.
    pub(crate) fn node_with(&self, nonce: JoinNonce) -> Option<NodeId> {
        self.nodes.iter().find(|(_, record)| record.nonce == Some(nonce)).map(|(node, _)| *node)
    }

    /// Whether the node was in this cluster once and never will be again.
    pub(crate) fn was_removed(&self, node: NodeId) -> bool {
        node < self.next_node && !self.nodes.contains_key(&node)
    }

    /// Whether the replica was in a shard's group once and is in none any more: it must not run again.
    pub(crate) fn has_left_group(&self, replica: ReplicaId) -> bool {
        replica < self.next_replica && !self.shards.iter().any(|record| record.has(replica))
    }

    /// Whether the replica was allocated once and is in no group any more, nor ever will be: what is left of it on a
    /// disk may go.
    pub(crate) fn was_dropped(&self, replica: ReplicaId) -> bool {
        let of_meta = |record: &NodeRecord| record.meta_replica == replica;
        replica < self.next_replica
            && !self.nodes.values().any(of_meta)
            && !self.shards.iter().any(|record| record.has(replica) || record.keeps(replica))
    }

    pub(crate) fn shard(&self, shard: ShardId) -> Option<&ShardRecord> {
        self.shards.get(usize::try_from(shard.0).ok()?)
    }

    /// All shards with their ids; none before the first placement.
    pub(crate) fn shards(&self) -> impl Iterator<Item = (ShardId, &ShardRecord)> {
        (0..).map(ShardId).zip(&self.shards)
    }

    /// How many voters the shard has too few: `cluster.replicas` says how many it should have. What a removed node
    /// held does not count, and neither does a lost replica whose successor does not vote yet.
    pub(crate) fn missing_voters(&self, record: &ShardRecord) -> usize {
        let wanted = self.founded.map_or(0, |founded| founded.replicas as usize);
        let there = |members: &[Member]| {
            let is_there =
                |m: &&Member| self.nodes.contains_key(&m.node) && !record.lost.contains(&m.replica);
            members.iter().filter(is_there).count()
        };
        wanted.saturating_sub(there(record.voting()).min(there(voters(record.wanted()))))
    }

    /// Whether shards are to be placed now.
    pub(crate) fn wants_placement(&self) -> bool {
        let initial_nodes = |founded: &Founded| founded.initial_nodes as usize;
        self.shards.is_empty()
            && self.founded.as_ref().is_some_and(|it| self.nodes.len() >= initial_nodes(it))
    }

    /// Carries out a command. What is refused changes nothing.
    pub(crate) fn apply(&mut self, command: MetaCommand) -> MetaReply {
        let done = match command {
            MetaCommand::Bootstrap {
                cluster,
                format,
                shards,
                relay_key,
                replicas,
                initial_nodes,
                founder,
            } => {
                let founded = Founded { cluster, format, shards, relay_key, replicas, initial_nodes };
                self.bootstrap(founded, founder)
            }
            MetaCommand::Join { nonce, format, node } => self.join(nonce, format, node),
            MetaCommand::UpdateNode { node, spec } => self.update_node(node, spec),
            MetaCommand::Place { table } => self.place(&table),
            MetaCommand::Born { replicas } => self.born(&replicas),
            MetaCommand::Plan { shard, version, nodes } => self.plan(shard, version, &nodes),
            MetaCommand::Finish { shard, version } => self.finish(shard, version),
            MetaCommand::Renew { replica } => self.renew(replica),
            MetaCommand::Drain { node, force } => self.drain(node, force),
            MetaCommand::Undrain { node } => self.undrain(node),
            MetaCommand::Lose { node } => self.lose(node),
            MetaCommand::Find { node } => self.find(node),
            MetaCommand::Remove { node, force } => self.remove(node, force),
            MetaCommand::Recover { copies } => self.recover(&copies),
            MetaCommand::Recovered { shard, version } => self.recovered(shard, version),
            MetaCommand::Survive { node, replica, lost } => self.survive(node, replica, &lost),
            MetaCommand::Upgrade { format, next_node } => self.upgrade(format, next_node),
            // Kept beside this state, each in a module of its own.
            MetaCommand::App(_)
            | MetaCommand::RotateSecret(_)
            | MetaCommand::Revoke(_)
            | MetaCommand::NewProofKey(_)
            | MetaCommand::Certify(_) => Ok(MetaReply::Done),
        };
        done.unwrap_or_else(MetaReply::Refused)
    }

    fn bootstrap(&mut self, founded: Founded, founder: NodeSpec) -> Result<MetaReply, Refusal> {
        match self.founded {
            Some(known) if known.cluster == founded.cluster => {
                if self.is_of_format_1() {
                    self.founded = Some(Founded { relay_key: founded.relay_key, ..known });
                    self.upgraded_to = Some(founded.format);
                }
                Ok(MetaReply::Done)
            }
            Some(known) => Err(Refusal::AlreadyFounded(known.cluster)),
            None => {
                self.founded = Some(founded);
                self.add_node(founder, None);
                Ok(MetaReply::Done)
            }
        }
    }

    fn upgrade(&mut self, format: Format, next_node: NodeId) -> Result<MetaReply, Refusal> {
        self.founded.ok_or(Refusal::NotFounded)?;
        if format > self.format() {
            if next_node != self.next_node {
                return Err(Refusal::NodeJoined);
            }
            self.upgraded_to = Some(format);
        }
        Ok(MetaReply::Done)
    }

    fn join(&mut self, nonce: JoinNonce, format: Format, spec: NodeSpec) -> Result<MetaReply, Refusal> {
        let founded = self.founded.ok_or(Refusal::NotFounded)?;
        if format != self.format() {
            return Err(Refusal::Format { cluster: self.format(), node: format });
        }
        let node = match self.node_with(nonce) {
            Some(node) => {
                self.update_node(node, spec)?;
                node
            }
            None => self.add_node(spec, Some(nonce)),
        };
        let record = self.nodes.get(&node).ok_or(Refusal::UnknownNode(node))?;
        Ok(MetaReply::Joined(Joined {
            cluster: founded.cluster,
            shards: founded.shards,
            relay_key: founded.relay_key,
            node,
            meta_replica: record.meta_replica,
        }))
    }

    fn update_node(&mut self, node: NodeId, spec: NodeSpec) -> Result<MetaReply, Refusal> {
        self.nodes.get_mut(&node).ok_or(Refusal::UnknownNode(node))?.spec = spec;
        Ok(MetaReply::Done)
    }

    fn place(&mut self, table: &[Vec<NodeId>]) -> Result<MetaReply, Refusal> {
        let founded = self.founded.ok_or(Refusal::NotFounded)?;
        if !self.shards.is_empty() {
            return Err(Refusal::AlreadyPlaced);
        }
        self.check_table(table, founded.shards)?;
        for nodes in table {
            let record = self.unborn(nodes, PlanVersion::default());
            self.shards.push(record);
        }
        Ok(MetaReply::Done)
    }

    /// A shard that begins on these nodes, with replicas that no group has had.
    pub(super) fn unborn(&mut self, nodes: &[NodeId], version: PlanVersion) -> ShardRecord {
        let replicas =
            nodes.iter().map(|node| Member { replica: self.next_replica(), node: *node }).collect();
        ShardRecord {
            replicas,
            preferred: nodes[0],
            born: false,
            version,
            plan: None,
            lost: BTreeSet::new(),
            recovery: None,
        }
    }

    /// A table has a row for each shard, and each names nodes of this cluster, none twice.
    fn check_table(&self, table: &[Vec<NodeId>], shards: ShardCount) -> Result<(), Refusal> {
        let rows = table.len();
        if rows != shards.get() as usize {
            return Err(Refusal::Malformed(format!("it has {rows} rows for {} shards", shards.get())));
        }
        (0..).map(ShardId).zip(table).try_for_each(|(shard, nodes)| self.check_row(shard, nodes))
    }

    /// A shard is on nodes of this cluster, on none twice.
    pub(super) fn check_row(&self, shard: ShardId, nodes: &[NodeId]) -> Result<(), Refusal> {
        if nodes.is_empty() {
            return Err(Refusal::Malformed(format!("{shard} is nowhere")));
        }
        let distinct: BTreeSet<&NodeId> = nodes.iter().collect();
        if distinct.len() < nodes.len() {
            return Err(Refusal::Malformed(format!("{shard} is twice on a node")));
        }
        match distinct.into_iter().find(|node| !self.nodes.contains_key(node)) {
            Some(node) => Err(Refusal::UnknownNode(*node)),
            None => Ok(()),
        }
    }

    fn born(&mut self, replicas: &[ReplicaId]) -> Result<MetaReply, Refusal> {
        self.founded.ok_or(Refusal::NotFounded)?;
        for record in &mut self.shards {
            record.born |= replicas.iter().any(|replica| record.has(*replica));
        }
        Ok(MetaReply::Done)
    }

    fn add_node(&mut self, spec: NodeSpec, nonce: Option<JoinNonce>) -> NodeId {
        let node = self.next_node;
        self.next_node = NodeId(node.0 + 1);
        let meta_replica = self.next_replica();
        let state = NodeState::Active;
        self.nodes.insert(node, NodeRecord { spec, meta_replica, former_meta: None, nonce, state });
        node
    }

    pub(super) fn next_replica(&mut self) -> ReplicaId {
        let replica = self.next_replica;
        self.next_replica = ReplicaId(replica.0 + 1);
        replica
    }
}
