//! Gets a new leader elected in every group that a suspected node led.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use roomkeeper_consensus::GroupId;
use roomkeeper_detector::{SuspectBackoff, Suspicion, Verdict, judge};
use roomkeeper_telemetry::{Event, EventKind};
use roomkeeper_types::NodeId;
use tokio::time::Instant;

use crate::failover::Reason;
use crate::failover::accuse::Led;
use crate::failover::leadership::Leadership;

/// Pause between two rounds. Usually there is a new leader by then.
const ROUND_PAUSE: Duration = Duration::from_millis(40);
/// How often another node's accusation starts the next round at once. The first node that sees a process die finds no
/// other that agrees yet, and must not lose time because of that. There is a limit, because accusers nudge each other.
const NUDGES: usize = 3;
/// Minimum pause between two rounds.
const ROUND_MIN: Duration = Duration::from_millis(2);
/// Rounds in a row. After that Raft's timers are faster. A suspect that still leads a group is checked again after
/// [`REST`].
const ROUNDS: usize = 5;
const REST: Duration = Duration::from_millis(500);

/// Pursues every suspect until it leads no group here or is not suspected any more. One task per suspect at a time.
pub(crate) async fn pursue_suspects(leadership: Arc<Leadership>) {
    let mut changes = leadership.pings.changes();
    let backoff = Mutex::new(SuspectBackoff::default());
    let mut pursued = BTreeSet::new();
    let mut pursuits = FuturesUnordered::new();
    loop {
        for suspicion in leadership.pings.suspicions() {
            if pursued.insert(suspicion.node) {
                let (leadership, backoff) = (leadership.clone(), &backoff);
                pursuits.push(async move {
                    pursue(&leadership, suspicion, backoff).await;
                    suspicion.node
                });
            }
        }
        tokio::select! {
            changed = changes.changed() => if changed.is_err() { return },
            Some(node) = pursuits.next() => { pursued.remove(&node); }
        }
    }
}

/// The result of a round.
enum Round {
    /// The suspect leads nothing here.
    Done,
    /// Some group has no new leader yet.
    Again,
    /// Others hear the suspect.
    Alive,
}

async fn pursue(leadership: &Leadership, suspicion: Suspicion, backoff: &Mutex<SuspectBackoff>) {
    let Suspicion { node, cause, since, known, planned } = suspicion;
    let tell = |event: Event| match known {
        true => leadership.events.record(Event { from: Some(node), ..event }),
        // A node that was not there yet when this one started.
        false => tracing::debug!(%node, reason = event.reason, "suspicion"),
    };
    // Suspicions are counted as trouble, which a planned restart is not.
    tell(match planned {
        true => Event::new(EventKind::Membership, format!("{node} has shut down")),
        false => Event::new(EventKind::Suspicion, format!("{node} is suspected: {cause}")),
    });
    let (mut rounds, mut nudges) = (0, NUDGES);
    while let Some(now) = leadership.pings.suspicion(node) {
        let accused = leadership.failover.accused.notified();
        let pause = match round(leadership, now).await {
            Round::Done => REST,
            Round::Again => {
                rounds += 1;
                if rounds % ROUNDS == 0 { REST } else { ROUND_PAUSE }
            }
            Round::Alive => backoff.lock().was_alive(node, Instant::now()),
        };
        let mut changes = leadership.pings.changes();
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            // Another node suspects it too by now.
            () = accused, if nudges > 0 || pause > ROUND_PAUSE => {
                tokio::time::sleep(if nudges > 0 { ROUND_MIN } else { ROUND_PAUSE }).await;
                nudges = nudges.saturating_sub(1);
            }
            changed = changes.changed() => if changed.is_err() { return },
        }
    }
    if planned && !leadership.meta.state().nodes.contains_key(&node) {
        // It was removed meanwhile.
        return;
    }
    let event = match planned {
        true => Event::new(EventKind::Membership, format!("{node} is back")),
        false => Event::new(EventKind::Suspicion, format!("{node} is no longer suspected")),
    };
    tell(Event { duration: Some(since.elapsed()), ..event });
}

/// Asks once and does what follows, for all groups of the suspect.
async fn round(leadership: &Leadership, suspicion: Suspicion) -> Round {
    let suspect = suspicion.node;
    let led = leadership.led_by(suspect);
    if led.is_empty() {
        return Round::Done;
    }
    let heard = leadership.hear_voters(suspicion, &led).await;
    // It may have spoken meanwhile, or it was this node that slept.
    if leadership.pings.suspicion(suspect).is_none() {
        return Round::Done;
    }
    let none = BTreeMap::new();
    let mut alive = false;
    let mut mine = Vec::new();
    for led in &led {
        let said = heard.get(&led.group.id()).unwrap_or(&none);
        let verdict = judge(led.group.replica(), led.epoch, &led.status.voters, said);
        tracing::debug!(group = %led.group.id(), epoch = %led.epoch, %suspect, ?verdict, "leader suspected");
        match verdict {
            Verdict::TakeOver => mine.push(led),
            Verdict::Alive(_) => alive = true,
            Verdict::LeaveTo(_) | Verdict::Past(_) | Verdict::NoMajority => {}
        }
    }
    let campaigns = mine.into_iter().map(|led| take_over(leadership, suspicion, suspect, led));
    join_all(campaigns).await;
    if alive { Round::Alive } else { Round::Again }
}

async fn take_over(leadership: &Leadership, suspicion: Suspicion, suspect: NodeId, led: &Led) {
    let group = led.group.id();
    let reason = format!("took over from {suspect}: {}", suspicion.cause);
    if let GroupId::Shard(shard) = group {
        let reason = Reason { text: reason.clone(), since: suspicion.since, is_hand_over: false };
        leadership.failover.set_reason(shard, reason);
    }
    match led.group.take_over(led.epoch).await {
        Ok(()) if group == GroupId::Meta => {
            let event = Event::new(EventKind::Election, format!("meta: campaigns, {reason}"));
            let (from, to) = (Some(suspect), Some(leadership.me));
            leadership.events.record(Event { epoch: Some(led.epoch), from, to, ..event });
        }
        Ok(()) => {}
        Err(error) => tracing::debug!(%group, %error, "not taken over"),
    }
}
