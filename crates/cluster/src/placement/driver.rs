//! At meta's leader: joins, drains and losses of nodes become plans, a bounded number at a time.

use std::sync::Arc;
use std::time::Duration;

use roomkeeper_meta::{MetaCommand, MetaReply, MetaState, NodeState, Refusal};
use roomkeeper_net::until_shared_tick;
use roomkeeper_planner::{Watch, new_beginnings, next_plans};
use roomkeeper_telemetry::{Event, EventKind};
use roomkeeper_types::NodeId;
use tokio::time::Instant;

use crate::backoff::PATIENT_BACKOFF;
use crate::config::Tuning;
use crate::failover::leadership::Leadership;

/// How often the leader checks the nodes.
const TICK: Duration = Duration::from_millis(500);

/// Stores plans whenever this node leads meta.
pub(crate) async fn drive_placement(leadership: Arc<Leadership>, tuning: Arc<Tuning>) {
    let mut states = leadership.meta.states();
    let mut backoff = PATIENT_BACKOFF;
    let mut watch = Watch::default();
    loop {
        let state = states.borrow_and_update().clone();
        let mut pause = until_shared_tick(TICK);
        if leadership.meta.leads() {
            watch.observe(Instant::now(), TICK, &leadership.meta.other_nodes(), |node| {
                leadership.pings.is_alive(node)
            });
            match drive(&leadership, &tuning, &state, &watch).await {
                Ok(()) => backoff.reset(),
                Err(error) => {
                    tracing::warn!(error, "cannot update the placement plans");
                    pause = backoff.next_pause();
                }
            }
        } else {
            // The next leader starts counting from zero.
            watch = Watch::default();
        }
        tokio::select! {
            changed = states.changed() => if changed.is_err() { return },
            () = tokio::time::sleep(pause) => {}
        }
    }
}

async fn drive(
    leadership: &Leadership,
    tuning: &Tuning,
    state: &MetaState,
    watch: &Watch,
) -> Result<(), String> {
    for (node, record) in &state.nodes {
        match record.state {
            NodeState::Active if watch.is_silent_for(*node, tuning.replace_after) => {
                propose(leadership, MetaCommand::Lose { node: *node }).await?;
                let why = format!("silent for {:?}: its replicas are replaced", tuning.replace_after);
                tell(leadership, *node, why);
            }
            NodeState::Lost if watch.is_back(*node) => {
                propose(leadership, MetaCommand::Find { node: *node }).await?;
                tell(leadership, *node, "reachable again after it was declared lost".to_owned());
            }
            _ => {}
        }
    }
    let owner_zones = &tuning.owner_zones;
    let anew =
        new_beginnings(state, owner_zones, |node| watch.of(node)).map_err(|error| error.to_string())?;
    for plan in anew {
        tracing::warn!(shard = %plan.shard, nodes = ?plan.nodes, "too few nodes of a new shard are available: bootstrapping it on other nodes");
        propose(leadership, plan.into()).await?;
    }
    let bounds = tuning.move_bounds();
    let plans =
        next_plans(state, owner_zones, |node| watch.of(node), bounds).map_err(|error| error.to_string())?;
    for plan in plans {
        tracing::info!(shard = %plan.shard, version = %plan.version, nodes = ?plan.nodes, "planned a move of the shard");
        propose(leadership, plan.into()).await?;
        tokio::time::sleep(tuning.move_interval).await;
    }
    Ok(())
}

/// Returns `false` if another plan for the shard came first. The state shows that plan in a moment.
pub(super) async fn propose(leadership: &Leadership, command: MetaCommand) -> Result<bool, String> {
    match leadership.meta.propose_here(command.encode()).await {
        Ok(MetaReply::Done) => Ok(true),
        Ok(MetaReply::Refused(Refusal::OtherPlan { .. })) => Ok(false),
        Ok(MetaReply::Refused(refusal)) => Err(refusal.to_string()),
        Ok(reply) => Err(format!("unexpected reply from meta: {reply:?}")),
        Err(error) => Err(error.to_string()),
    }
}

fn tell(leadership: &Leadership, node: NodeId, reason: String) {
    leadership.events.record(Event { from: Some(node), ..Event::new(EventKind::Membership, reason) });
}
