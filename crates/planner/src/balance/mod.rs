//! Moves shards away from nodes that stay much busier than the others, or whose disks fill. Pure: time and reports are arguments.
//!
//! The [`Balancer`] looks at the cluster in rounds, and decides which nodes need relief. `round.rs` projects the effect of each
//! move; `by_load.rs` and `by_disk.rs` choose the moves.

mod by_disk;
mod by_load;
mod round;

use std::collections::BTreeMap;
use std::time::Duration;

use roomkeeper_meta::{MetaState, Override};
use roomkeeper_types::{NodeId, ShardId, Timestamp};

use crate::busy::Bounds;
use crate::report::Report;
use crate::table::NewPlan;
use by_load::Copies;
use round::Round;

/// Rounds in [`Policy::after`].
const ROUNDS: u32 = 6;
/// Moves in one round. Storing more would take so long that their figures are outdated.
const MOVES_MAX: usize = 64;

/// When shards move.
#[derive(Debug, Clone, Copy)]
pub struct Policy {
    /// How long a node must need relief before it gets any. Moving a replica for load takes twice as long, and a moved shard rests
    /// ten times as long.
    pub after: Duration,
    /// A node is never too busy if its load costs less than storing this many messages a second.
    pub messages_per_s_min: u32,
    /// The bounds of all plans. The balancer uses at most half, which leaves the rest to repairs and drains.
    pub bounds: Bounds,
}

impl Policy {
    /// The time between two calls of [`Balancer::next_moves`].
    pub fn interval(&self) -> Duration {
        self.after / ROUNDS
    }
}

/// What meta's leader remembers between rounds. A new leader starts with an empty one, which only delays moves.
#[derive(Debug, Default)]
pub struct Balancer {
    overloaded: BTreeMap<NodeId, Overload>,
    /// For how many rounds each nearly full disk has been so.
    filling: BTreeMap<NodeId, u32>,
    /// The shards' costs in the last round. During a hand-over, neither owner may report a shard.
    costs: BTreeMap<ShardId, f64>,
}

/// The consecutive rounds in which a node was overloaded, and moves would have relieved it.
#[derive(Debug, Clone, Copy, Default)]
struct Overload {
    rounds: u32,
    /// Its highest level since it began, or since the node's last relief.
    peak: f64,
}

impl Overload {
    /// Reports are moving averages, in which a short burst lingers. A level that has halved therefore starts the count again.
    fn continued(self, level: f64) -> Self {
        if level * 2.0 < self.peak {
            Self { rounds: 1, peak: level }
        } else {
            Self { rounds: self.rounds.saturating_add(1), peak: self.peak.max(level) }
        }
    }
}

impl Balancer {
    /// Runs one round, and returns the plans to store. `reports` holds the recent reports of healthy nodes: other nodes neither
    /// give nor get shards. `is_fit` is false for a node that should get none in spite of its report.
    pub fn next_moves(
        &mut self,
        state: &MetaState,
        owner_zones: &[String],
        reports: &BTreeMap<NodeId, Report>,
        is_fit: impl Fn(NodeId) -> bool,
        policy: Policy,
        now: Timestamp,
    ) -> Vec<NewPlan> {
        if state.format() < Override::SINCE {
            return Vec::new();
        }
        let mut round = Round::new(state, owner_zones, reports, is_fit, policy, now);
        self.costs = round.add_shards(&self.costs);
        self.relieve_disks(&mut round);
        self.relieve_loads(&mut round);
        round.moves.into_iter().take(MOVES_MAX).collect()
    }

    fn relieve_disks(&mut self, round: &mut Round<'_>) {
        let before = std::mem::take(&mut self.filling);
        for node in round.filling_nodes() {
            let rounds = before.get(&node).map_or(1, |rounds| rounds.saturating_add(1));
            // After a move the count starts again, so that the next one sees the freed space.
            let has_moved = rounds > ROUNDS && round.relieve_disk(node);
            if !has_moved {
                self.filling.insert(node, rounds);
            }
        }
    }

    fn relieve_loads(&mut self, round: &mut Round<'_>) {
        let before = std::mem::take(&mut self.overloaded);
        let mut nodes = round.overloaded_nodes();
        // Otherwise a node that cannot be relieved would trade a shard whenever noise favours that for a moment.
        nodes.retain(|node| round.relieved(*node, Copies::Any).is_some());
        for node in nodes {
            let mut overload = before.get(&node).copied().unwrap_or_default().continued(round.level(node));
            let copies = if overload.rounds > 2 * ROUNDS { Copies::Bounded } else { Copies::None };
            if overload.rounds > ROUNDS
                && let Some(relieved) = round.relieved(node, copies)
            {
                *round = relieved;
                overload.peak = round.level(node);
            }
            self.overloaded.insert(node, overload);
        }
    }
}
