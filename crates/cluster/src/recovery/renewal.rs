//! Reports a quarantined replica to operators, and asks meta for a replacement.

use std::sync::Arc;

use roomkeeper_consensus::GroupId;
use roomkeeper_meta::{MetaCommand, MetaReply};
use roomkeeper_telemetry::{Event, EventKind};
use roomkeeper_types::ReplicaId;
use tokio::time::Instant;

use crate::backoff::PATIENT_BACKOFF;
use crate::recovery::quarantine::Quarantine;
use crate::shard::local::LocalShard;

impl Quarantine {
    /// A shard's replica may not take part. Its bytes stay until its group has another one.
    pub(crate) fn isolate(self: &Arc<Self>, group: GroupId, replica: ReplicaId, reason: &str) {
        if self.take(group, replica) {
            self.tell_isolated(group, replica, reason);
            let quarantine = self.clone();
            self.tasks.spawn_loop(async move {
                quarantine.renew(group, replica).await;
            });
        }
    }

    /// The first replica of a new group could not be filled. Its group has no other, so that nobody can renew it.
    pub(crate) fn isolate_heir(&self, group: GroupId, replica: ReplicaId, reason: &str) {
        if self.take(group, replica) {
            self.tell_isolated(group, replica, reason);
        }
    }

    /// A part of a running replica's rows is unreadable. It stops, and the node goes on.
    pub(crate) async fn isolate_running(self: &Arc<Self>, local: &LocalShard, reason: &str) {
        let (group, replica) = (local.group.id(), local.group.replica());
        // Before it is taken out, or it would be opened again.
        self.isolate(group, replica, &format!("a part of its rows is unreadable: {reason}"));
        self.shards.take(local);
        self.consensus.close(group, replica).await;
    }

    pub(crate) fn tell_isolated(&self, group: GroupId, replica: ReplicaId, reason: &str) {
        let reason = format!("{replica} of {group} is in quarantine: {reason}");
        tracing::error!(%group, %replica, reason, "replica in quarantine");
        self.events.record(Event { from: Some(self.me), ..of(EventKind::Quarantine, group, reason) });
    }

    /// Asks meta for another replica until it answers; `None` if none is wanted on this node any more.
    pub(crate) async fn renew(&self, group: GroupId, replica: ReplicaId) -> Option<ReplicaId> {
        let command = MetaCommand::Renew { replica };
        let mut backoff = PATIENT_BACKOFF;
        let begun = Instant::now();
        loop {
            let deadline = Instant::now() + self.tuning.answer_timeout;
            match self.meta.propose(&command, deadline).await {
                Ok(MetaReply::Renewed(renewed)) => {
                    let reason = match renewed {
                        Some(renewed) => format!("{renewed} replaces {replica} in {group}"),
                        None => format!("{replica} has left {group}"),
                    };
                    let event = of(EventKind::Repair, group, reason);
                    let (to, duration) = (Some(self.me), Some(begun.elapsed()));
                    self.events.record(Event { to, duration, ..event });
                    return renewed;
                }
                Ok(reply) => tracing::warn!(%group, %replica, ?reply, "no new replica yet"),
                Err(error) => tracing::warn!(%group, %replica, %error, "no new replica yet"),
            }
            tokio::time::sleep(backoff.next_pause()).await;
        }
    }
}

fn of(kind: EventKind, group: GroupId, reason: String) -> Event {
    let shard = match group {
        GroupId::Meta => None,
        GroupId::Shard(shard) => Some(shard),
    };
    Event { shard, ..Event::new(kind, reason) }
}
