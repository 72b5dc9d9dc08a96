//! At meta's leader: changes meta's members to those that the planner chooses.

use std::sync::Arc;
use std::time::Duration;

use roomkeeper_consensus::GroupError;
use roomkeeper_net::until_shared_tick;
use roomkeeper_planner::{Step, meta_members, next_step};

use crate::backoff::PATIENT_BACKOFF;
use crate::failover::leadership::Leadership;

/// Longest wait for one change of the membership.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(15);
/// How often replicas are checked until they have caught up.
const CATCH_UP_TICK: Duration = Duration::from_millis(200);
/// How often a leader checks whether nodes became well.
const TICK: Duration = Duration::from_secs(1);

/// Brings meta's members to what they should be whenever this node leads meta.
pub(crate) async fn reconcile_meta(leadership: Arc<Leadership>) {
    let Some(group) = leadership.meta.group().cloned() else { return };
    let mut changes = group.watch();
    let mut states = leadership.meta.states();
    let mut backoff = PATIENT_BACKOFF;
    loop {
        changes.mark_unchanged();
        let state = states.borrow_and_update().clone();
        let mut pause = None;
        if leadership.meta.leads() {
            pause = Some(until_shared_tick(TICK));
            let status = group.status();
            let is_well = |node| leadership.pings.is_well(node);
            let wanted = meta_members(&state, &status.voters, is_well);
            let done = match next_step(&wanted, &status, is_well) {
                Step::Nothing => Ok(()),
                Step::Settle => {
                    pause = Some(CATCH_UP_TICK);
                    Ok(())
                }
                Step::CatchUp(nodes) => {
                    tracing::debug!(?nodes, "meta waits for replicas to catch up");
                    pause = Some(CATCH_UP_TICK);
                    Ok(())
                }
                Step::Change(change) => {
                    tracing::info!(?change, "changing meta's members");
                    pause = Some(CATCH_UP_TICK);
                    let change = group.change_members(status.members_at, &change);
                    let late = || GroupError(format!("not done within {CHANGE_TIMEOUT:?}"));
                    tokio::time::timeout(CHANGE_TIMEOUT, change).await.unwrap_or_else(|_| Err(late()))
                }
                Step::HandOver(heirs) => {
                    pause = Some(CATCH_UP_TICK);
                    let reason = "this node is no longer a voter";
                    let done = leadership.hand_over_meta(heirs[0].node, reason).await;
                    done.map_err(|error| GroupError(error.to_string()))
                }
            };
            match done {
                Ok(()) => backoff.reset(),
                Err(error) => {
                    tracing::warn!(%error, "meta's members are not changed yet");
                    pause = Some(backoff.next_pause());
                }
            }
        }
        tokio::select! {
            changed = changes.changed() => if changed.is_err() { return },
            changed = states.changed() => if changed.is_err() { return },
            () = tokio::time::sleep(pause.unwrap_or_default()), if pause.is_some() => {}
        }
    }
}
