//! At a shard's owner: the shard goes back to the node that should own it, once that one is well and stays so. One
//! after the other, with pauses, so that a node that comes back is not handed everything at once.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use roomkeeper_consensus::Member;
use roomkeeper_meta::{MetaState, Override};
use roomkeeper_net::until_shared_tick;
use roomkeeper_planner::{OwnerRank, better_owners, has_caught_up};
use roomkeeper_types::{NodeId, ShardId};
use tokio::time::Instant;

use crate::config::Tuning;
use crate::failover::leadership::Leadership;

/// How often an owner checks whether others should own its shards.
const TICK: Duration = Duration::from_millis(250);
/// Longest trial of a node.
const TRIAL_MAX: Duration = Duration::from_secs(600);
/// A node that fails within this many trial times after it was given a shard gets a longer trial.
const SOON: u32 = 4;

/// Gives shards back to the nodes that should own them, but not to a replica whose rows differ from the others'.
pub(crate) async fn restore_owners(
    leadership: Arc<Leadership>,
    tuning: Arc<Tuning>,
    differing_replicas: impl Fn(ShardId) -> BTreeSet<Member>,
) {
    let mut trust = Trust::new(tuning.restore_after);
    loop {
        let (state, now) = (leadership.meta.state(), Instant::now());
        trust.trials.retain(|node, _| state.nodes.contains_key(node));
        for node in state.nodes.keys() {
            let pings = &leadership.pings;
            let is_well = pings.is_well(*node) && !pings.is_throttled(*node) && !pings.is_full(*node);
            trust.observe(*node, is_well, now);
        }
        let mut pause = until_shared_tick(TICK);
        let may = |shard, heir: Member| {
            !differing_replicas(shard).contains(&heir) && trust.gives(shard, heir.node, now)
        };
        if let Some((shard, to)) = next(&leadership, &state, &tuning.owner_zones, may) {
            let reason = reason(&state, &tuning.owner_zones, shard, leadership.me, to);
            // Its event tells how it went.
            let done = leadership.hand_over(shard, to, &reason).await;
            tracing::debug!(%shard, %to, ?done, "given back");
            pause = tuning.restore_interval;
        }
        tokio::time::sleep(pause).await;
    }
}

/// The first shard that can be given back now, and to whom.
fn next(
    leadership: &Leadership,
    state: &MetaState,
    owner_zones: &[String],
    mut may: impl FnMut(ShardId, Member) -> bool,
) -> Option<(ShardId, NodeId)> {
    leadership.table.held().into_iter().map(|held| held.shard()).find_map(|shard| {
        let better = better_owners(state, owner_zones, state.shard(shard)?, leadership.me);
        better.into_iter().find_map(|to| {
            let status = leadership.shards.get(shard)?.group.status();
            let heir = status.voters.iter().find(|voter| voter.node == to)?;
            (has_caught_up(heir, &status) && may(shard, *heir)).then_some((shard, to))
        })
    })
}

/// Why the shard changes its owner, for the event.
fn reason(state: &MetaState, owner_zones: &[String], shard: ShardId, from: NodeId, to: NodeId) -> String {
    let last_move = state.overrides.get(&shard).filter(|it| it.from == from && it.to == to);
    let cause = match state.nodes.get(&from).map(|record| OwnerRank::of(&record.spec, owner_zones)) {
        Some(OwnerRank::Weightless) => "this node has the weight 0",
        Some(OwnerRank::OtherZone) => "this node is outside placement.owner_zones",
        Some(OwnerRank::Wanted) | None => "the preferred owner is healthy again",
    };
    last_move.map_or_else(|| cause.to_owned(), Override::reason)
}

/// Which nodes may be given shards. A node is on trial until it has been well for some time without a break. If it fails
/// soon after it was given a shard, because it is not well or because the shard has to be given again, its next trial
/// takes twice as long. So a node that is well only for a while does not flap owners. Pure: the clock is an argument.
struct Trust {
    /// How long the first trial takes.
    first: Duration,
    trials: BTreeMap<NodeId, Trial>,
}

struct Trial {
    takes: Duration,
    well_since: Option<Instant>,
    /// What the node was given since it last failed, and when.
    given: BTreeMap<ShardId, Instant>,
}

impl Trust {
    fn new(first: Duration) -> Self {
        Self { first, trials: BTreeMap::new() }
    }

    /// To be called often, for every node.
    fn observe(&mut self, node: NodeId, is_well: bool, now: Instant) {
        let new = || Trial { takes: self.first, well_since: None, given: BTreeMap::new() };
        let trial = self.trials.entry(node).or_insert_with(new);
        if is_well {
            trial.well_since.get_or_insert(now);
        } else if trial.well_since.take().is_some() {
            trial.fail(self.first, now);
        }
    }

    /// Whether to give the node this shard now, which is remembered.
    fn gives(&mut self, shard: ShardId, node: NodeId, now: Instant) -> bool {
        let Some(trial) = self.trials.get_mut(&node) else { return false };
        if trial.well_since.is_none_or(|since| now - since < trial.takes) {
            return false;
        }
        match trial.given.get(&shard).map(|at| now - *at) {
            // Its other shards do not wait for one that it did not take.
            Some(ago) if ago < trial.takes => false,
            Some(ago) if ago < trial.takes * SOON => {
                trial.well_since = Some(now);
                trial.fail(self.first, now);
                false
            }
            _ => {
                trial.given.insert(shard, now);
                true
            }
        }
    }
}

impl Trial {
    fn fail(&mut self, first: Duration, now: Instant) {
        if let Some(last) = std::mem::take(&mut self.given).into_values().max() {
            let is_soon = now - last < self.takes * SOON;
            self.takes = if is_soon { (self.takes * 2).min(TRIAL_MAX.max(first)) } else { first };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: NodeId = NodeId(3);
    const SHARDS: [ShardId; 2] = [ShardId(1), ShardId(2)];

    /// Looks every second. Returns when the node is given a shard that it does not have. It loses all that it has `loses`
    /// seconds after it was given the first one, and is not well then if `shows`.
    fn given(seconds: u64, loses: u64, shows: bool) -> Vec<u64> {
        let (mut trust, start) = (Trust::new(Duration::from_secs(5)), Instant::now());
        let (mut has, mut given) = (Vec::new(), Vec::new());
        for second in 0..seconds {
            let now = start + Duration::from_secs(second);
            let fails = given.last().is_some_and(|last| second == last + loses) && !has.is_empty();
            if fails {
                has.clear();
            }
            trust.observe(NODE, !(fails && shows), now);
            let missing = SHARDS.into_iter().find(|shard| !has.contains(shard));
            if let Some(shard) = missing.filter(|shard| trust.gives(*shard, NODE, now)) {
                if has.is_empty() {
                    given.push(second);
                }
                has.push(shard);
            }
        }
        given
    }

    #[test]
    fn node_is_given_shards_once_it_was_well_for_some_time() {
        assert_eq!(given(100, 1_000, true), [5]);
        let mut trust = Trust::new(Duration::from_secs(5));
        let start = Instant::now();
        assert!(!trust.gives(SHARDS[0], NODE, start), "it was never seen");
        for second in 0..20 {
            let now = start + Duration::from_secs(second);
            trust.observe(NODE, second % 4 != 0, now);
            assert!(!trust.gives(SHARDS[0], NODE, now), "it was not well {} s ago", second % 4);
        }
    }

    #[test]
    fn node_that_loses_shards_soon_waits_longer_each_time() {
        // Well again one second after it failed.
        assert_eq!(given(200, 3, true), [5, 19, 43, 87, 171]);
        // Always well, as it seems: that it fails shows when a shard has to be given again.
        assert_eq!(given(200, 3, false), [5, 20, 50, 110]);
    }

    #[test]
    fn node_that_keeps_shards_for_long_begins_anew() {
        assert_eq!(given(200, 50, true), [5, 61, 117, 173]);
    }

    #[test]
    fn trial_has_a_bound() {
        let given = given(20_000, 3, true);
        let longest = given.windows(2).map(|pair| pair[1] - pair[0]).max();
        assert_eq!(longest, Some(TRIAL_MAX.as_secs() + 4));
    }
}
