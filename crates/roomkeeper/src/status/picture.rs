//! Derives the cluster's state from the nodes' views. Does no I/O.

use std::collections::{BTreeMap, BTreeSet};

use roomkeeper_client::types::{ClusterId, Epoch, NodeId, ReplicaId, ShardId, Transfer, TransferPhase};
use roomkeeper_client::{
    ClusterMap, NodeLoad, NodeVersion, ShardEntry, ShardMove, ShardUsage, Survival, SurvivalGap,
};
use serde::Serialize;

use super::View;

/// A replica further behind than this many entries is worth a word.
const LAG_MAX: u64 = 1_000;

/// The cluster's state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Picture {
    /// `healthy`; `degraded`: all rooms are served, but something is missing; `down`: some rooms are not served, or meta has
    /// no majority.
    pub(super) status: &'static str,
    pub(super) cluster: Option<ClusterId>,
    /// Whether a node that answers hears a majority of meta.
    pub(super) meta_has_majority: bool,
    /// Whether the cluster waits for its initial nodes. A restored one has shards meanwhile.
    #[serde(skip)]
    pub(super) awaits_nodes: bool,
    pub(crate) nodes: Vec<NodeState>,
    pub(super) shards: Vec<ShardState>,
    /// What the cluster would survive, unless it is down or its nodes do not tell.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) survival: Option<Survival>,
    /// The replicas that catch up, by shard.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) transfers: Vec<Transfer>,
    /// Settings that should be equal on all nodes and are not. They differ during every rolling change, so `status` stays as it is.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) different_settings: Vec<String>,
    /// Why no admin port could say that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) settings_not_compared: Option<String>,
}

/// One node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct NodeState {
    pub(crate) node: NodeId,
    pub(crate) url: String,
    /// What it runs, if it answers and tells.
    #[serde(flatten)]
    pub(crate) version: Option<NodeVersion>,
    pub(crate) zone: Option<String>,
    pub(crate) weight: u32,
    /// What it is to the cluster.
    pub(crate) state: roomkeeper_client::NodeState,
    /// It votes in meta.
    pub(crate) votes: bool,
    /// It answered just now.
    pub(crate) answers: bool,
    /// It answered that it is ready.
    pub(crate) ready: bool,
    /// Why it does not answer or is not ready.
    pub(crate) reason: Option<String>,
    /// Whether it does not answer because this command has no secure connection to it.
    #[serde(skip)]
    pub(crate) is_insecure: bool,
    /// What it says is wrong with it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) warnings: Vec<String>,
    /// Whether it asks its clients for a token; unknown when it does not answer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) asks_for_token: Option<bool>,
    /// The cluster of the node that answers at its URL instead, if that is another cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) other_cluster: Option<ClusterId>,
    /// Why its URL does not lead to it from here, if it answered through another node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) detour: Option<String>,
    /// Nodes that answered and count it as alive.
    pub(crate) seen_by: Vec<NodeId>,
    /// Shards it owns.
    pub(crate) owned: usize,
    /// Shards it has a replica of.
    pub(crate) replicas: usize,
    /// Entries that its replica that is the furthest behind lacks, as far as the owners tell.
    pub(crate) lag: Option<u64>,
    /// What it has to do, by the newest that it told anybody who answers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) load: Option<NodeLoad>,
}

/// One shard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct ShardState {
    pub(super) shard: ShardId,
    /// The owner in the highest epoch that any node knows of.
    pub(super) owner: Option<NodeId>,
    pub(super) epoch: Epoch,
    pub(super) preferred: Option<NodeId>,
    pub(super) replicas: Vec<ReplicaState>,
    pub(super) problems: Vec<Problem>,
    /// Another node than the preferred one owns it: no harm, but worth knowing.
    pub(super) away: bool,
    /// The nodes that it is moving to, if it moves.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) moving_to: Option<Vec<NodeId>>,
    /// Its last move for load or disk space, if that still decides its place.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) moved: Option<ShardMove>,
    /// Its load and size, if its owner has reported them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) usage: Option<ShardUsage>,
}

/// One copy of a shard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct ReplicaState {
    pub(super) node: NodeId,
    pub(super) replica: ReplicaId,
    /// Entries behind the owner, as the owner says; unknown when it does not answer.
    pub(super) lag: Option<u64>,
}

/// What is wrong with a shard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Problem {
    /// Nobody owns it, and nobody can: these of its nodes do not answer, which is half of them or more.
    NoMajority(Vec<NodeId>),
    /// Nobody owns it.
    NoOwner,
    /// The last known owner does not answer.
    OwnerSilent(NodeId),
    /// Two nodes are named as its owner in the same epoch. Must never happen.
    TwoOwners(NodeId, NodeId),
    /// It has that many voters fewer than `cluster.replicas`.
    TooFewVoters(usize),
    /// A replica's node does not answer.
    ReplicaSilent(NodeId),
    /// A replica is that many entries behind.
    ReplicaBehind(NodeId, u64),
    /// The owner has not heard of a replica.
    ReplicaUnknown(NodeId),
    /// A replica is in quarantine; its group gets another one in its place.
    ReplicaQuarantined(NodeId),
    /// On most of its nodes, these, the replica is in quarantine: its group cannot go on by itself.
    MajorityQuarantined(Vec<NodeId>),
}

impl Picture {
    /// Puts the views together.
    pub(crate) fn of(views: &[View]) -> Self {
        let maps: Vec<(NodeId, &ClusterMap)> =
            views.iter().filter_map(|view| Some((view.node.node, view.map.as_ref().ok()?))).collect();
        let answers = |node: NodeId| maps.iter().any(|(who, _)| *who == node);
        let mut entries: BTreeMap<ShardId, Vec<(NodeId, &ShardEntry)>> = BTreeMap::new();
        for (who, map) in &maps {
            for shard in &map.shards {
                entries.entry(shard.shard).or_default().push((*who, shard));
            }
        }
        let mut shards: Vec<ShardState> =
            entries.values().filter_map(|said| judge_shard(said, &answers)).collect();
        let answered = views.iter().filter(|view| view.map.is_ok());
        let survival = survival(views);
        if survival.is_some_and(|survival| survival.is_single_node) {
            for shard in &mut shards {
                shard.problems.retain(|problem| !matches!(problem, Problem::TooFewVoters(_)));
            }
        }
        let mut moves = newest_moves(answered.clone());
        shards.iter_mut().for_each(|shard| shard.moved = moves.remove(&shard.shard).cloned());
        let usage = usage_by_owner(answered.clone());
        for shard in &mut shards {
            shard.usage = shard.owner.and_then(|owner| usage.get(&(shard.shard, owner)).copied());
        }
        let mut transfers: Vec<Transfer> = answered.flat_map(|view| view.transfers.clone()).collect();
        transfers.sort_by_key(|transfer| (transfer.shard, transfer.to));
        shards.iter_mut().for_each(|shard| shard.note_transfers(&transfers));
        let nodes: Vec<NodeState> = views.iter().map(|view| judge_node(view, &maps, &shards)).collect();
        // Nodes of release 0.1 do not name the leader, but are ready only if there is one.
        let meta_has_majority =
            maps.iter().any(|(_, map)| map.meta_leader.is_some()) || nodes.iter().any(|node| node.ready);
        let whole = nodes.iter().all(|node| node.ready && node.warnings.is_empty())
            && shards.iter().all(|shard| shard.problems.is_empty())
            && !survival.is_some_and(|survival| survival.gaps.iter().any(SurvivalGap::degrades));
        let is_served = meta_has_majority && shards.iter().all(ShardState::is_served);
        Self {
            status: match (is_served, whole) {
                (false, _) => "down",
                (true, false) => "degraded",
                (true, true) => "healthy",
            },
            cluster: maps.first().map(|(_, map)| map.cluster),
            meta_has_majority,
            awaits_nodes: views.iter().any(|view| view.awaits_nodes),
            nodes,
            shards,
            survival: survival.filter(|_| is_served).cloned(),
            transfers,
            different_settings: Vec::new(),
            settings_not_compared: None,
        }
    }

    /// Meta has a majority, and every shard an owner.
    pub(crate) fn is_served(&self) -> bool {
        self.status != "down"
    }

    /// It is healthy, apart from the nodes' warnings and its gaps.
    pub(crate) fn is_whole(&self) -> bool {
        self.is_served()
            && self.nodes.iter().all(|it| it.ready)
            && self.shards.iter().all(|it| it.problems.is_empty())
    }

    /// Whether a handover could explain a fault. For a moment, its shard has no owner or one that has not heard of the replicas, and
    /// nodes that know no owner are not ready. No handover explains a lost majority or a silent owner.
    pub(super) fn may_show_handover(&self) -> bool {
        let mut problems = self.shards.iter().flat_map(|shard| &shard.problems);
        let is_outage = |problem: &Problem| {
            matches!(
                problem,
                Problem::NoMajority(_) | Problem::MajorityQuarantined(_) | Problem::OwnerSilent(_)
            )
        };
        if !self.meta_has_majority || self.awaits_nodes || problems.clone().any(is_outage) {
            return false;
        }
        let is_unready = |node: &NodeState| node.answers && !node.ready && node.standing() == "active";
        problems.any(|problem| matches!(problem, Problem::NoOwner | Problem::ReplicaUnknown(_)))
            || self.nodes.iter().any(is_unready)
    }

    /// Whether the cluster has switched to this format, or a later one.
    pub(crate) fn has_format(&self, format: u32) -> bool {
        self.nodes.iter().filter_map(|node| node.version.as_ref()).any(|version| version.format >= format)
    }

    /// The format that all nodes read, if the cluster has an older one.
    pub(super) fn format_to_finish(&self) -> Option<u32> {
        let versions: Vec<_> = self.nodes.iter().map(|node| node.version.as_ref()).collect::<Option<_>>()?;
        let readable = versions.iter().map(|version| version.newest_format).min()?;
        versions.iter().any(|version| version.format < readable).then_some(readable)
    }

    /// The only voter of meta, where there are other nodes or should be.
    pub(super) fn only_voter(&self) -> Option<NodeId> {
        let is_few = |problem: &Problem| matches!(problem, Problem::TooFewVoters(_));
        let wants_more = self.nodes.len() > 1 || self.shards.iter().flat_map(|it| &it.problems).any(is_few);
        let mut voters = self.nodes.iter().filter(|node| node.votes).map(|node| node.node);
        voters.next().filter(|_| wants_more && voters.next().is_none())
    }

    /// Every node is ready, without a warning, every shard has an owner and all its replicas, and no gap degrades it.
    pub(super) fn is_healthy(&self) -> bool {
        self.status == "healthy"
    }
}

impl ShardState {
    /// A replica that needs a snapshot, or cannot catch up, is behind however few entries it lacks.
    fn note_transfers(&mut self, transfers: &[Transfer]) {
        if self.problems.is_empty() {
            let own = transfers.iter().filter(|transfer| transfer.shard == Some(self.shard));
            let behind = own
                .filter(|transfer| transfer.phase != TransferPhase::Replaying || transfer.obstacle.is_some());
            self.problems =
                behind.map(|transfer| Problem::ReplicaBehind(transfer.to, transfer.entries_behind)).collect();
        }
    }

    /// It has an owner that answers.
    pub(super) fn is_served(&self) -> bool {
        let unserved = |problem: &Problem| {
            matches!(problem, Problem::NoMajority(_) | Problem::NoOwner | Problem::OwnerSilent(_))
        };
        !self.problems.iter().any(unserved)
    }
}

impl NodeState {
    /// Its version, for a table.
    pub(crate) fn version_text(&self) -> &str {
        match &self.version {
            Some(version) => &version.version,
            None if self.answers => "89fa779 or older",
            None => "-",
        }
    }

    /// What it is to the cluster, in a word.
    pub(crate) fn standing(&self) -> &'static str {
        use roomkeeper_client::NodeState as State;
        match self.state {
            State::Active => "active",
            State::Draining if self.replicas == 0 && !self.votes => "drained",
            State::Draining => "draining",
            State::Lost => "lost",
            State::Unknown => "unknown",
        }
    }
}

fn judge_node(view: &View, maps: &[(NodeId, &ClusterMap)], shards: &[ShardState]) -> NodeState {
    let node = view.node.node;
    let entry_of = |map: &ClusterMap| map.nodes.iter().find(|entry| entry.node == node).cloned();
    let says_alive = |map: &ClusterMap| entry_of(map).is_some_and(|entry| entry.alive);
    NodeState {
        node,
        url: view.node.url.clone(),
        version: view.version.clone().filter(|_| view.map.is_ok()),
        zone: view.node.zone.clone(),
        weight: view.node.weight,
        state: view.node.state,
        votes: view.node.votes,
        answers: view.map.is_ok(),
        ready: view.map.is_ok() && view.ready.is_ok(),
        reason: view.map.as_ref().err().or(view.ready.as_ref().err()).cloned(),
        is_insecure: view.is_insecure && view.map.is_err(),
        warnings: view.map.as_ref().map(|map| map.warnings.clone()).unwrap_or_default(),
        asks_for_token: view.asks_for_token,
        other_cluster: view.other_cluster,
        detour: view.detour.clone(),
        seen_by: maps.iter().filter(|(_, map)| says_alive(map)).map(|(who, _)| *who).collect(),
        owned: shards.iter().filter(|shard| shard.owner == Some(node)).count(),
        replicas: shards.iter().filter(|shard| shard.replicas.iter().any(|r| r.node == node)).count(),
        lag: shards
            .iter()
            .flat_map(|shard| &shard.replicas)
            .filter(|replica| replica.node == node)
            .filter_map(|replica| replica.lag)
            .max(),
        load: maps.iter().filter_map(|(_, map)| entry_of(map)?.load).min_by_key(|load| load.age_ms),
    }
}

/// One shard, from what the nodes said of it. `None` without any.
fn judge_shard(said: &[(NodeId, &ShardEntry)], answers: &impl Fn(NodeId) -> bool) -> Option<ShardState> {
    let newest = said.iter().map(|(_, entry)| entry.epoch).max()?;
    let mut owners =
        said.iter().filter(|(_, entry)| entry.epoch == newest).filter_map(|(_, entry)| entry.owner);
    let owner = owners.next();
    let other = owners.find(|other| Some(*other) != owner);
    // Only the owner knows its replicas' lag, and whether it is the owner still.
    let by_owner = said.iter().find(|(who, _)| Some(*who) == owner);
    let owner = owner.filter(|owner| by_owner.is_none_or(|(_, entry)| entry.owner == Some(*owner)));
    let by_owner = by_owner.filter(|_| owner.is_some());
    let (_, entry) = by_owner.or(said.iter().find(|(_, entry)| entry.epoch == newest))?;
    let replicas: Vec<ReplicaState> = entry
        .replicas
        .iter()
        .map(|replica| {
            let lag = replica.lag.filter(|_| owner.is_some());
            ReplicaState { node: replica.node, replica: replica.replica, lag }
        })
        .collect();
    let mut problems = Vec::new();
    let quarantined = in_quarantine(said);
    let nodes: BTreeSet<NodeId> = replicas.iter().map(|replica| replica.node).collect();
    if owner.is_none() && quarantined.len() * 2 > nodes.len() {
        problems.push(Problem::MajorityQuarantined(quarantined.iter().copied().collect()));
    }
    match owner {
        None => {
            let silent: Vec<NodeId> = nodes.iter().copied().filter(|node| !answers(*node)).collect();
            let is_lost = silent.len() * 2 >= nodes.len();
            problems.push(if is_lost { Problem::NoMajority(silent) } else { Problem::NoOwner });
        }
        Some(owner) if !answers(owner) => problems.push(Problem::OwnerSilent(owner)),
        Some(_) => {}
    }
    if entry.missing_voters > 0 {
        problems.push(Problem::TooFewVoters(entry.missing_voters));
    }
    if let (Some(owner), Some(other)) = (owner, other) {
        problems.push(Problem::TwoOwners(owner, other));
    }
    for replica in replicas.iter().filter(|replica| Some(replica.node) != owner) {
        problems.extend(match replica.lag {
            _ if !answers(replica.node) => Some(Problem::ReplicaSilent(replica.node)),
            _ if quarantined.contains(&replica.node) => Some(Problem::ReplicaQuarantined(replica.node)),
            // Those that it moves to are being filled.
            _ if entry.moving_to.is_some() => None,
            Some(lag) if lag > LAG_MAX => Some(Problem::ReplicaBehind(replica.node, lag)),
            None if by_owner.is_some() => Some(Problem::ReplicaUnknown(replica.node)),
            _ => None,
        });
    }
    let away = owner.is_some() && entry.preferred.is_some() && owner != entry.preferred;
    let (shard, preferred, moving_to) = (entry.shard, entry.preferred, entry.moving_to.clone());
    Some(ShardState {
        shard,
        owner,
        epoch: newest,
        preferred,
        replicas,
        problems,
        away,
        moving_to,
        moved: None,
        usage: None,
    })
}

/// What meta's leader says that the cluster would survive, or else another node that hears meta.
fn survival(views: &[View]) -> Option<&Survival> {
    let told = views.iter().filter_map(|view| {
        let leader = view.map.as_ref().ok()?.meta_leader?;
        Some((leader != view.node.node, view.survival.as_ref()?))
    });
    told.min_by_key(|(is_follower, _)| *is_follower).map(|(_, survival)| survival)
}

/// Each shard's newest move that any node knows of.
fn newest_moves<'v>(views: impl Iterator<Item = &'v View>) -> BTreeMap<ShardId, &'v ShardMove> {
    let mut moves: Vec<&ShardMove> = views.flat_map(|view| &view.moves).collect();
    moves.sort_by_key(|moved| moved.at);
    moves.into_iter().map(|moved| (moved.shard, moved)).collect()
}

/// The figures of each shard and owner. The owner's own answer is the newest, but one of an earlier release has none.
fn usage_by_owner<'v>(views: impl Iterator<Item = &'v View>) -> BTreeMap<(ShardId, NodeId), ShardUsage> {
    let mut newest = BTreeMap::new();
    for view in views {
        for usage in &view.shard_usage {
            let known = newest.entry((usage.shard, usage.owner)).or_insert(*usage);
            if usage.owner == view.node.node {
                *known = *usage;
            }
        }
    }
    newest
}

/// The nodes that say that their replica of the shard is in quarantine.
fn in_quarantine(said: &[(NodeId, &ShardEntry)]) -> BTreeSet<NodeId> {
    let own = |who: NodeId, entry: &ShardEntry| {
        entry.replicas.iter().any(|replica| replica.node == who && replica.quarantined)
    };
    said.iter().filter(|(who, entry)| own(*who, entry)).map(|(who, _)| *who).collect()
}

#[cfg(test)]
#[path = "picture_test.rs"]
mod tests;
