//! The first placement: computed by meta's leader from the ring, stored by meta, and used by everybody.

use std::sync::Arc;

use roomkeeper_meta::{MetaCommand, MetaReply, MetaState, Refusal};
use roomkeeper_planner::members;
use roomkeeper_ring as ring;
use roomkeeper_types::NodeId;

use crate::backoff::QUICK_BACKOFF;
use crate::config::Tuning;
use crate::meta::Meta;

/// Places the shards when enough nodes have joined, if this node leads meta then.
pub(crate) async fn place_shards(meta: Arc<Meta>, tuning: Arc<Tuning>) {
    let Some(mut leadership) = meta.group().map(|group| group.watch()) else { return };
    let mut states = meta.states();
    let mut backoff = QUICK_BACKOFF;
    loop {
        leadership.mark_unchanged();
        let state = states.borrow_and_update().clone();
        let mut pause = None;
        if meta.leads() && state.wants_placement() {
            match place(&meta, &state, &tuning.owner_zones).await {
                Ok(()) => tracing::info!(nodes = state.nodes.len(), "shards are placed"),
                Err(error) => {
                    tracing::warn!(error, "shards are not placed yet");
                    pause = Some(backoff.next_pause());
                }
            }
        }
        tokio::select! {
            changed = leadership.changed() => if changed.is_err() { return },
            changed = states.changed() => if changed.is_err() { return },
            () = tokio::time::sleep(pause.unwrap_or_default()), if pause.is_some() => {}
        }
    }
}

async fn place(meta: &Meta, state: &MetaState, owner_zones: &[String]) -> Result<(), String> {
    let table = first_table(state, owner_zones).map_err(|error| error.to_string())?;
    match meta.propose_here(MetaCommand::Place { table }.encode()).await {
        // Another proposal came first.
        Ok(MetaReply::Done | MetaReply::Refused(Refusal::AlreadyPlaced)) => Ok(()),
        Ok(MetaReply::Refused(refusal)) => Err(refusal.to_string()),
        Ok(MetaReply::Joined(_) | MetaReply::Renewed(_) | MetaReply::Deployed(_)) => {
            Err("unexpected reply from meta".to_owned())
        }
        Err(error) => Err(error.to_string()),
    }
}

/// The ring's choice for all shards: nodes in order of preference. Nodes that drain have no part in it.
fn first_table(state: &MetaState, owner_zones: &[String]) -> Result<Vec<Vec<NodeId>>, ring::RingError> {
    let Some(founded) = state.founded else { return Ok(Vec::new()) };
    let members = members(state, owner_zones, |_| false);
    let placement = ring::place(&members, founded.shards, founded.replicas as usize)?;
    Ok(placement.shards.into_iter().map(|shard| shard.nodes).collect())
}
