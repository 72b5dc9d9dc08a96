//! At the first owner of a group that took the place of a lost one: meta hears of it, and what is left of the former
//! group may go.

use std::sync::Arc;
use std::time::Duration;

use roomkeeper_meta::{MetaCommand, MetaReply, MetaState, ShardRecord};
use roomkeeper_telemetry::{Event, EventKind};
use roomkeeper_types::ShardId;
use tokio::time::Instant;

use crate::failover::leadership::Leadership;

/// How often to check whether a new group has its owner.
const TICK: Duration = Duration::from_millis(200);
/// One attempt to reach meta's leader.
const ATTEMPT: Duration = Duration::from_secs(5);

/// Reports the recoveries that this node was chosen for, until the node stops.
pub(crate) async fn report_recoveries(leadership: Arc<Leadership>) {
    let mut states = leadership.meta.states();
    loop {
        let state = states.borrow_and_update().clone();
        let mine = recovering_here(&leadership, &state);
        for (shard, record) in &mine {
            if is_owned_by_heir(&leadership, *shard, record) {
                report(&leadership, *shard, record).await;
            }
        }
        tokio::select! {
            changed = states.changed() => if changed.is_err() { return },
            () = tokio::time::sleep(TICK), if !mine.is_empty() => {}
        }
    }
}

fn recovering_here<'a>(leadership: &Leadership, state: &'a MetaState) -> Vec<(ShardId, &'a ShardRecord)> {
    let me = leadership.me;
    let here = |record: &ShardRecord| record.recovery.as_ref().is_some_and(|it| it.from.node == me);
    state.shards().filter(|(_, record)| here(record)).collect()
}

/// This node may still hold the shard as an owner of the former group.
fn is_owned_by_heir(leadership: &Leadership, shard: ShardId, record: &ShardRecord) -> bool {
    let runs = leadership.shards.get(shard).is_some_and(|local| record.has(local.group.replica()));
    runs && leadership.table.known(shard).holds()
}

async fn report(leadership: &Leadership, shard: ShardId, record: &ShardRecord) {
    let command = MetaCommand::Recovered { shard, version: record.version };
    match leadership.meta.propose(&command, Instant::now() + ATTEMPT).await {
        Ok(MetaReply::Done) => {
            let epoch = leadership.table.known(shard).epoch;
            let reason = "recovered from this node's copy: the other copies were lost";
            let event = Event::of(EventKind::Repair, shard, epoch, reason);
            leadership.events.record(Event { to: Some(leadership.me), ..event });
        }
        Ok(reply) => tracing::warn!(%shard, ?reply, "meta rejected a recovery"),
        Err(error) => tracing::warn!(%shard, %error, "meta was not told of a recovery yet"),
    }
}
