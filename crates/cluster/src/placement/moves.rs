//! Runs at a shard's owner: carries out the shard's plan, and removes what an earlier plan has left.
//!
//! Nothing is remembered between steps: the next one follows from what meta's leader says now and from what the
//! group is now. An owner that is cut off anywhere leaves a group that works, and the next owner goes on.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use roomkeeper_consensus::Member;
use roomkeeper_meta::{MetaCommand, MetaReply, Plan, PlanVersion, Refusal, ShardRecord};
use roomkeeper_net::shared_tick;
use roomkeeper_planner::{Step, next_step, wanted};
use roomkeeper_telemetry::{Event, EventKind};
use roomkeeper_types::{LogIndex, NodeId, ShardId};
use tokio::time::Instant;

use crate::backoff::PATIENT_BACKOFF;
use crate::failover::leadership::Leadership;
use crate::shard::ownership::Ownership;

/// How often an owner checks the members of its groups.
const TICK: Duration = Duration::from_secs(1);
/// Longest wait for one change of members.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(15);
/// Longest wait for meta's leader.
const ASK_TIMEOUT: Duration = Duration::from_secs(5);
/// How often replicas are checked until they have caught up.
const CATCH_UP_TICK: Duration = Duration::from_millis(100);

/// Carries out the plans of the shards that this node owns. One task per shard, so that changes of one group are
/// never concurrent; how many there are at a time is meta's leader's business.
pub(crate) async fn carry_out_plans(leadership: Arc<Leadership>) {
    let mut states = leadership.meta.states();
    let mut working = FuturesUnordered::new();
    let mut busy = BTreeSet::new();
    loop {
        let state = states.borrow_and_update().clone();
        for held in leadership.table.held() {
            let shard = held.shard();
            let has_work = state.shard(shard).is_some_and(|record| has_work(&leadership, shard, record));
            if has_work && busy.insert(shard) {
                let leadership = leadership.clone();
                working.push(async move {
                    carry_out(&leadership, &held).await;
                    shard
                });
            }
        }
        tokio::select! {
            changed = states.changed() => if changed.is_err() { return },
            Some(shard) = working.next() => { busy.remove(&shard); }
            () = shared_tick(TICK) => {}
        }
    }
}

/// Whether the group may have other members than it should. Before it is bootstrapped they are not ours to change.
fn has_work(leadership: &Leadership, shard: ShardId, record: &ShardRecord) -> bool {
    let Some(local) = leadership.shards.get(shard).filter(|_| record.bootstrapped) else { return false };
    record.plan.is_some() || next_step(&wanted(record), &local.group.status(), |_| true) != Step::Nothing
}

/// The entry that a new replica must reach: the end of the log up to a second ago. Over a long link, a replica of a busy shard
/// never gets close to the current end.
#[derive(Default)]
struct CatchUpGoal {
    index: Option<LogIndex>,
    set_at: Option<Instant>,
}

impl CatchUpGoal {
    fn update(&mut self, last: Option<LogIndex>, now: Instant) -> Option<LogIndex> {
        if self.set_at.is_none_or(|set_at| now >= set_at + TICK) {
            *self = Self { index: last, set_at: Some(now) };
        }
        self.index
    }
}

/// The result of a step.
enum Outcome {
    /// There may be another one.
    Next,
    /// There is none for this owner.
    Over,
    /// Something must happen first.
    Wait(Duration),
}

async fn carry_out(leadership: &Leadership, held: &Ownership) {
    let begun = Instant::now();
    let mut backoff = PATIENT_BACKOFF;
    let mut goal = CatchUpGoal::default();
    while !held.has_ended() {
        let pause = match step(leadership, held, begun, &mut goal).await {
            Ok(Outcome::Over) => return,
            Ok(Outcome::Next) => {
                backoff.reset();
                continue;
            }
            Ok(Outcome::Wait(pause)) => pause,
            Err(error) => {
                tracing::warn!(shard = %held.shard(), error, "a step of a move failed");
                backoff.next_pause()
            }
        };
        tokio::select! {
            () = held.lost() => return,
            () = tokio::time::sleep(pause) => {}
        }
    }
}

async fn step(
    leadership: &Leadership,
    held: &Ownership,
    begun: Instant,
    goal: &mut CatchUpGoal,
) -> Result<Outcome, String> {
    let shard = held.shard();
    // This node's copy of meta may be old, and replicas that it names long gone.
    let fresh = leadership.meta.fresh(Instant::now() + ASK_TIMEOUT).await;
    let fresh = fresh.map_err(|error| error.to_string())?;
    let Some((record, local)) = fresh.shard(shard).zip(leadership.shards.get(shard)) else {
        return Ok(Outcome::Over);
    };
    let mut status = local.group.status();
    status.last = goal.update(status.last, Instant::now());
    match next_step(&wanted(record), &status, |node| leadership.pings.is_well(node)) {
        Step::Nothing => match &record.plan {
            Some(plan) => finish(leadership, held, record.version, plan, begun).await,
            None => Ok(Outcome::Over),
        },
        Step::Settle => Ok(Outcome::Wait(CATCH_UP_TICK)),
        Step::CatchUp(nodes) => {
            tracing::debug!(%shard, ?nodes, "a move waits for replicas to catch up");
            Ok(Outcome::Wait(CATCH_UP_TICK))
        }
        Step::Change(change) => {
            tracing::info!(%shard, version = %record.version, ?change, "changing a shard's members");
            let changing = local.group.change_members(status.members_at, &change);
            match tokio::time::timeout(CHANGE_TIMEOUT, changing).await {
                Ok(Ok(())) => Ok(Outcome::Next),
                Ok(Err(error)) => Err(error.to_string()),
                Err(_) => Err(format!("not done within {CHANGE_TIMEOUT:?}")),
            }
        }
        Step::HandOver(heirs) => hand_over(leadership, shard, &heirs).await,
    }
}

/// The first that takes it.
async fn hand_over(leadership: &Leadership, shard: ShardId, heirs: &[Member]) -> Result<Outcome, String> {
    let mut last = "no replica can take over".to_owned();
    for heir in heirs {
        match leadership.hand_over(shard, heir.node, "the shard moves").await {
            Ok(()) => return Ok(Outcome::Over),
            Err(error) => last = error.to_string(),
        }
    }
    Err(last)
}

async fn finish(
    leadership: &Leadership,
    held: &Ownership,
    version: PlanVersion,
    plan: &Plan,
    begun: Instant,
) -> Result<Outcome, String> {
    let shard = held.shard();
    let command = MetaCommand::Finish { shard, version };
    match leadership.meta.propose(&command, Instant::now() + ASK_TIMEOUT).await {
        Ok(MetaReply::Done) => {
            leadership.events.record(completed(held, plan, begun.elapsed()));
            Ok(Outcome::Over)
        }
        // Another plan by now.
        Ok(MetaReply::Refused(Refusal::OtherPlan { .. })) => Ok(Outcome::Next),
        Ok(reply) => Err(format!("meta rejected the completion of a move: {reply:?}")),
        Err(error) => Err(error.to_string()),
    }
}

/// The event of a plan that is carried out.
fn completed(held: &Ownership, plan: &Plan, duration: Duration) -> Event {
    let only_in = |these: &[Member], others: &[Member]| -> Vec<NodeId> {
        let others: BTreeSet<_> = others.iter().map(|member| member.replica).collect();
        these.iter().filter(|member| !others.contains(&member.replica)).map(|member| member.node).collect()
    };
    let (gained, lost) = (only_in(&plan.target, &plan.from), only_in(&plan.from, &plan.target));
    let words = |nodes: Vec<NodeId>| nodes.iter().map(NodeId::to_string).collect::<Vec<_>>().join(" ");
    let nodes = |members: &[Member]| words(members.iter().map(|member| member.node).collect());
    let (kind, reason) = if !gained.is_empty() && gained == lost {
        (EventKind::Repair, format!("replica rebuilt on {}", words(gained.clone())))
    } else {
        (EventKind::Move, format!("replicas on {} instead of {}", nodes(&plan.target), nodes(&plan.from)))
    };
    let event = Event::of(kind, held.shard(), held.epoch(), reason);
    Event { from: lost.first().copied(), to: gained.first().copied(), duration: Some(duration), ..event }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn goal_stands_still_for_a_second_while_the_log_grows() {
        let mut goal = CatchUpGoal::default();
        let start = Instant::now();
        let goals = [0, 900, 1_000, 1_500]
            .map(|ms| goal.update(Some(LogIndex(ms)), start + Duration::from_millis(ms)));
        assert_eq!(goals, [0, 0, 1_000, 1_000].map(|index| Some(LogIndex(index))));
    }
}
