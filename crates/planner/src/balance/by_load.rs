//! Relieves an overloaded node. Its shards go to their other voters, which is cheap; a replica moves only where they are too busy.
//!
//! A node's *level* is its cost divided by its weight. Each move leaves both nodes below the source's former level, so under steady
//! load the moves come to an end.

use roomkeeper_meta::{MoveCause, ShardRecord, voters};
use roomkeeper_types::{NodeId, ShardId};

use super::MOVES_MAX;
use super::round::{Round, exchanged};
use crate::cost::MESSAGE_COST;

/// A node is overloaded above this multiple of the mean level.
const OVERLOAD: f64 = 1.25;
/// Relief aims at this multiple, so that noise does not overload the node again.
const GOAL: f64 = 1.1;
/// One level is clearly lower than another below this part of it.
const CLEARLY_LOWER: f64 = 0.9;
/// A move must lower the peak by this part of the shard's cost, or nodes would trade shards of about equal cost.
const GAIN_MIN: f64 = 1.0 / 3.0;
/// A node's moves in one round must together remove this part of its load. [`MOVES_MAX`] of the smallest possible shards reach it.
const RELIEF_MIN: f64 = 0.04;

/// Which moves may copy a replica.
#[derive(Clone, Copy)]
pub(super) enum Copies {
    None,
    /// Those that fit beside the plans in progress.
    Bounded,
    /// All, to find out whether relief is possible at all.
    Any,
}

/// A move of one shard's ownership.
struct Choice<'a> {
    shard: ShardId,
    record: &'a ShardRecord,
    to: NodeId,
    /// The higher level of the two nodes afterwards, raised if a replica must be copied.
    score: f64,
}

impl<'a> Round<'a> {
    /// The overloaded nodes, busiest first.
    pub(super) fn overloaded_nodes(&self) -> Vec<NodeId> {
        let cost_min = (u64::from(self.policy.messages_per_s_min) * MESSAGE_COST) as f64;
        let limit = OVERLOAD * self.mean();
        let loaded = self.nodes.iter().filter(|(_, share)| share.cost >= cost_min).map(|(node, _)| *node);
        let mut overloaded: Vec<NodeId> = loaded.filter(|node| self.level(*node) > limit).collect();
        overloaded.sort_by(|one, other| self.level(*other).total_cmp(&self.level(*one)));
        overloaded
    }

    /// The level of a node that may become an owner.
    pub(super) fn level(&self, node: NodeId) -> f64 {
        self.level_with(node, 0.0)
    }

    /// This round with moves away from an overloaded node, if they are worthwhile.
    pub(super) fn relieved(&self, node: NodeId, copies: Copies) -> Option<Self> {
        let mean = self.mean();
        let cause = MoveCause::Load { percent: (100.0 * self.level(node) / mean).round() as u32 };
        let mut relieved = self.clone();
        while relieved.level(node) > GOAL * mean
            && relieved.moves.len() < self.moves.len() + MOVES_MAX
            && let Some(choice) = relieved.best_choice(node, copies)
        {
            relieved.plan(choice.shard, choice.record, node, choice.to, cause);
        }
        (relieved.level(node) <= (1.0 - RELIEF_MIN) * self.level(node)).then_some(relieved)
    }

    fn best_choice(&self, from: NodeId, copies: Copies) -> Option<Choice<'a>> {
        let limit = OVERLOAD * self.mean();
        let is_overloaded = self.level(from) > limit;
        let choice = |shard: ShardId| {
            let cost = self.cost(shard);
            let record = self.movable(shard).filter(|record| record.preferred == from && cost > 0.0)?;
            let to = self.destination(shard, record, limit)?;
            let level = self.level_with(to, cost);
            let peak = level.max(self.level_with(from, -cost));
            let is_copy = record.on(to).is_none();
            let may_copy = match copies {
                Copies::None => false,
                Copies::Bounded => self.busy.allows(record, &exchanged(record, from, to)),
                Copies::Any => true,
            };
            let lowers_peak =
                level <= CLEARLY_LOWER * self.level(from) && level <= self.level_with(from, -GAIN_MIN * cost);
            let is_allowed = lowers_peak && (!is_copy || (may_copy && is_overloaded));
            let score = if is_copy { peak / CLEARLY_LOWER } else { peak };
            is_allowed.then_some(Choice { shard, record, to, score })
        };
        let owned = self.reports.get(&from)?.shards.keys().copied();
        owned.filter_map(choice).min_by(|one, other| one.score.total_cmp(&other.score))
    }

    /// The shard's least busy other voter. If the shard would lift that above `limit`, a clearly less busy node without a replica.
    fn destination(&self, shard: ShardId, record: &ShardRecord, limit: f64) -> Option<NodeId> {
        let from = record.preferred;
        let cost = self.cost(shard);
        let level = |node: &NodeId| self.level_with(*node, cost);
        let by_level = |one: &NodeId, other: &NodeId| level(one).total_cmp(&level(other));
        let voters = voters(&record.replicas).iter().map(|member| member.node);
        let voter = voters.filter(|node| *node != from && self.nodes.contains_key(node)).min_by(by_level);
        let voter_level = voter.as_ref().map_or(f64::INFINITY, level);
        if voter_level <= limit {
            return voter;
        }
        let mut best = None;
        let mut level_max = CLEARLY_LOWER * voter_level;
        for (node, share) in &self.nodes {
            let level = share.level_with(cost);
            if level < level_max && self.fits(shard, record, from, *node) {
                best = Some(*node);
                level_max = level;
            }
        }
        best.or(voter)
    }

    fn level_with(&self, node: NodeId, cost: f64) -> f64 {
        self.nodes[&node].level_with(cost)
    }

    fn mean(&self) -> f64 {
        let cost: f64 = self.nodes.values().map(|share| share.cost).sum();
        let weight: f64 = self.nodes.values().map(|share| share.weight).sum();
        cost / weight
    }
}
