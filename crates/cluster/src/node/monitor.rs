//! Watches one of this node's replicas: begins and ends ownership, and tells the router.

use std::sync::Arc;
use std::time::Duration;

use roomkeeper_consensus::{Member, Role, Status};
use roomkeeper_net::{Backoff, Jitter, next_shared_tick};
use roomkeeper_telemetry::{Event, EventKind};
use roomkeeper_types::{Epoch, NodeId};
use tokio::time::Instant;

use crate::node::Shared;
use crate::peer::message::Fact;
use crate::shard::batcher::ShardGroup;
use crate::shard::local::LocalShard;
use crate::shard::ownership::{Ownership, claim, ignores_quorum};
use crate::shard::{orphans, sweeper};

/// How often an owner checks that it still is the owner. Everything else arrives as an event.
const OWNER_TICK: Duration = Duration::from_millis(250);
/// The pauses before a new leader checks again whether it has heard its quorum. Short, because clients wait for this.
const LEADER_BACKOFF: Backoff =
    Backoff::new(Duration::from_millis(2), Duration::from_millis(50), Jitter::None);
/// Why an ownership starts over in the same epoch.
const TIME_AHEAD: &str = "the shard's time was ahead of the cluster's and was corrected";

/// Watches the replica until the node stops or the replica does.
pub(crate) async fn watch_ownership(shared: Arc<Shared>, local: Arc<LocalShard>) {
    let mut changes = local.group.watch();
    let mut health = shared.pings.changes();
    let mut damage = local.group.store().damage();
    let mut states = shared.meta.states();
    let mut held: Option<Ownership> = None;
    // Who was heard to lead before this node does.
    let mut former_owner = None;
    let mut backoff = LEADER_BACKOFF;
    loop {
        // Marked as seen before the status is read: a later change wakes again.
        changes.mark_unchanged();
        states.mark_unchanged();
        let status = local.group.status();
        if local.leaving.is_cancelled() {
            break;
        }
        // Before anything else: it may be why the replica stopped.
        let damaged = damage.borrow_and_update().clone();
        if let Some(reason) = damaged {
            if let Some(held) = held.take() {
                give_up(&shared, &held, "a part of the rows is unreadable");
            }
            return shared.quarantine.isolate_running(&local, &reason).await;
        }
        if status.role == Role::Stopped {
            let why = status.stopped.unwrap_or_else(|| "no reason given".to_owned());
            shared.failure.report(format!("the replica of {} stopped: {why}", local.shard));
            break;
        }
        // A shard that was never served may still begin with other replicas: until meta has recorded its bootstrap, nobody
        // owns it, and nobody is told of a leader whose epochs may not be the shard's.
        let is_bootstrapped = is_bootstrapped(&shared, &local);
        if is_bootstrapped {
            tell_router(&shared, &local, &status);
        }
        let me = shared.identity.node;
        former_owner = status.leader.map(|leader| leader.node).filter(|node| *node != me).or(former_owner);
        // A node whose disk hangs owns nothing, though its followers may still commit for it. One that hears too
        // few voters is about to be replaced: it lets go before its last quorum is too long ago.
        let claim = claim(&status, Instant::now(), shared.tuning.quorum_age_max)
            .filter(|_| !shared.pings.is_unfit_here() && hears_quorum(&shared, &status));
        if claim.is_some() && !is_bootstrapped {
            shared.bootstraps.notify_one();
        }
        let claim = claim.filter(|_| is_bootstrapped);
        let is_ahead = claim.is_some() && local.stamps.is_ahead();
        held = match (held.take(), claim) {
            (Some(ownership), Some((epoch, until)))
                if ownership.epoch() == epoch && !ownership.has_ended() && !is_ahead =>
            {
                ownership.extend(until);
                Some(ownership)
            }
            (former, claim) => {
                if let Some(former) = former.filter(|_| !ignores_quorum() || claim.is_some()) {
                    let why = if is_ahead { TIME_AHEAD } else { why_over(&shared, &status) };
                    give_up(&shared, &former, why);
                }
                if is_ahead {
                    tracing::warn!(shard = %local.shard, "{TIME_AHEAD}");
                    local.stamps.set_right();
                }
                claim.and_then(|claim| take(&shared, &local, claim, former_owner.take()))
            }
        };
        let pause = match claim {
            Some((_, until)) => next_shared_tick(OWNER_TICK).min(until) - Instant::now(),
            None if status.role == Role::Leader => backoff.next_pause(),
            None => Duration::MAX,
        };
        if claim.is_some() || status.role != Role::Leader {
            backoff.reset();
        }
        tokio::select! {
            () = shared.tasks.stopping() => break,
            () = local.leaving.cancelled() => break,
            changed = changes.changed() => if changed.is_err() { break },
            changed = health.changed() => if changed.is_err() { break },
            changed = damage.changed() => if changed.is_err() { break },
            changed = states.changed(), if !is_bootstrapped => if changed.is_err() { break },
            () = tokio::time::sleep(pause) => {}
        }
    }
    if let Some(held) = held {
        let why =
            if local.leaving.is_cancelled() { "the replica leaves this node" } else { "the node stops" };
        give_up(&shared, &held, why);
    }
}

/// Whether meta has recorded the bootstrap of the shard with this replica's group.
fn is_bootstrapped(shared: &Shared, local: &LocalShard) -> bool {
    let state = shared.meta.state();
    state.shard(local.shard).is_some_and(|record| record.bootstrapped && record.has(local.group.replica()))
}

fn tell_router(shared: &Shared, local: &LocalShard, status: &Status) {
    let (shard, epoch) = (local.shard, status.epoch);
    match status.leader {
        Some(leader) => shared.table.learn(Fact { shard, epoch, owner: leader.node }),
        None => {
            shared.leadership.failover.leaderless.notify_one();
            shared.table.leaderless(shard, epoch)
        }
    };
}

fn take(
    shared: &Arc<Shared>,
    local: &LocalShard,
    claim: (Epoch, Instant),
    from: Option<NodeId>,
) -> Option<Ownership> {
    let (shard, epoch) = (local.shard, claim.0);
    let group: Arc<dyn ShardGroup> = Arc::new(local.group.clone());
    let store = local.group.store().clone();
    #[cfg(feature = "sabotage")]
    let group: Arc<dyn ShardGroup> = Arc::new(crate::shard::sabotaged::Guessing {
        group,
        store: store.clone(),
        shard,
        shards: shared.identity.shards,
        observer: shared.observer.clone(),
    });
    let (ownership, batcher) = Ownership::begin(
        shard,
        claim,
        group,
        store,
        (local.stamps.clone(), local.turn.clone()),
        &shared.tuning,
        (shared.write_path.clone(), shared.meta.states(), shared.meta_view.clone()),
    );
    let me = shared.identity.node;
    if !shared.table.hold(me, ownership.clone()) {
        tracing::debug!(%shard, %epoch, "not taking ownership: a higher epoch is known");
        return None;
    }
    let (node, owned) = (shared.clone(), ownership.clone());
    shared.tasks.spawn(async move {
        // Entries are written only in the formats that are served. After a loss, the batcher refuses what has queued.
        tokio::select! {
            () = node.await_served_meta() => {}
            () = owned.lost() => {}
        }
        drop((node, owned));
        batcher.run().await;
    });
    shared.tasks.spawn(sweeper::run(ownership.clone(), local.stamps.clone()));
    shared.tasks.spawn(orphans::run(ownership.clone(), local.traffic.clone(), shared.identity.shards));
    shared.announcer.announce(Fact { shard, epoch, owner: me });
    let (reason, duration) = match shared.leadership.failover.note_election(shard) {
        Some((reason, took)) => (reason, Some(took)),
        None if from.is_some() => ("elected".to_owned(), None),
        None => ("elected, no other owner was known".to_owned(), None),
    };
    let event = Event::of(EventKind::Election, shard, epoch, reason);
    shared.events.record(Event { from, to: Some(me), duration, ..event });
    Some(ownership)
}

/// Whether a majority of the voters is there, this node included, as far as pings tell.
fn hears_quorum(shared: &Shared, status: &Status) -> bool {
    let is_there = |voter: &&Member| !shared.pings.is_gone(voter.node);
    status.voters.iter().filter(is_there).count() * 2 > status.voters.len()
}

fn why_over(shared: &Shared, status: &Status) -> &'static str {
    match status.role {
        Role::Leader if shared.pings.is_unfit_here() => "the disk hangs",
        Role::Leader if !hears_quorum(shared, status) => "too few voters are reachable",
        Role::Leader if status.term_applied => "no contact with a quorum for too long",
        Role::Leader => "elected again, in a higher epoch",
        _ => "another replica leads or is being elected",
    }
}

fn give_up(shared: &Shared, ownership: &Ownership, reason: &str) {
    let (shard, epoch) = (ownership.shard(), ownership.epoch());
    ownership.end();
    shared.table.release(shard, epoch);
    let event = Event::of(EventKind::StepDown, shard, epoch, reason);
    shared.events.record(Event { from: Some(shared.identity.node), ..event });
}
