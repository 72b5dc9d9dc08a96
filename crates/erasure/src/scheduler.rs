//! Begins the scheduled erasures that are due. The owner of the first shard does that; during a failover, two nodes may, without harm.

use std::sync::Arc;
use std::time::Duration;

use roomkeeper_cluster::{JobKind, Node, OperateError, Route};
use roomkeeper_owner::Rooms;
use roomkeeper_owner::audit::Act;
use roomkeeper_types::{ShardId, Timestamp};
use tokio::time::sleep;

use crate::record;
use crate::routes::erasure_path;
use crate::schedule::{self, Record, ScheduleState, ScheduledErasure};

/// Between two checks, while any erasure is scheduled.
const POLL: Duration = Duration::from_secs(1);

/// Works until the node stops.
pub(crate) async fn run(node: Node, rooms: Arc<Rooms>) {
    let mut changes = node.watch_records(&[schedule::TABLE]);
    let status = node.jobs().job(JobKind::Erasure, "schedule");
    while let Some(records) = changes.next_change().await {
        let mut scheduled = schedule::all(&node, &records);
        while !scheduled.as_ref().is_ok_and(Vec::is_empty) {
            let outcome = match &scheduled {
                Ok(scheduled) => step(&node, &rooms, scheduled).await,
                Err(error) => Err(error.to_string()),
            };
            match outcome {
                Ok(()) => status.clear_error(),
                Err(why) => status.fail(why),
            }
            sleep(POLL).await;
            if let Some(records) = changes.take_change() {
                scheduled = schedule::all(&node, &records);
            }
        }
        status.remove();
    }
}

/// Fails with what an operator must know.
async fn step(node: &Node, rooms: &Rooms, scheduled: &[Record]) -> Result<(), String> {
    // A clock that has jumped would cut the delay short.
    if !matches!(node.route(ShardId(0)), Route::Owned(_)) || node.clock().unconfirmed_ms() != 0 {
        return Ok(());
    }
    // It could remove nothing, and would no longer be cancellable on the way back from a move.
    if node.is_read_only() {
        return Ok(());
    }
    let now = node.clock().now();
    let mut outcome = Ok(());
    let mut suspended = Vec::new();
    for record in scheduled {
        if let Err(error) = advance(node, rooms, record, now).await {
            tracing::warn!(%error, "a scheduled erasure has not begun, and is tried again");
            outcome = Err(format!("the erasure of {} has not begun: {error}", record.erasure.user));
        } else if record.erasure.state == ScheduleState::Suspended {
            suspended.push(&record.erasure.user);
        }
    }
    outcome?;
    let which = match suspended.as_slice() {
        [] => return Ok(()),
        [user] => format!("the erasure of {user}"),
        all => format!("{} erasures (see `roomkeeper user erased --scheduled`)", all.len()),
    };
    Err(format!(
        "the restore has suspended {which}, which may have been cancelled after the backup. Repeat `roomkeeper user erase`, or run \
         `roomkeeper user cancel-erasure`"
    ))
}

/// Every step is idempotent, so another node can continue after any of them.
async fn advance(node: &Node, rooms: &Rooms, record: &Record, now: Timestamp) -> Result<(), OperateError> {
    if record.seems_fulfilled(node)? && record.is_fulfilled(node).await? {
        return schedule::remove(node, record).await;
    }
    if !record.is_due(now) {
        return Ok(());
    }
    let Some(claimed) = schedule::claim(node, &record.erasure.user, now).await? else { return Ok(()) };
    if !claimed.is_fulfilled(node).await? {
        let ScheduledErasure { user, by, revoke_for_ms, .. } = &claimed.erasure;
        let request = record::EraseRequest { revoke_for_ms: *revoke_for_ms, delete_empty_groups: false };
        record::begin(node, (user, by), request, |erasure| claimed.is_fulfilled_by(erasure)).await?;
        let act = Act {
            request: format!("POST {}", erasure_path(user)),
            user: Some(by.clone()),
            role: None,
            from: None,
            status: 200,
            note: Some("the delay has ended".to_owned()),
        };
        rooms.audit().record(act, true);
    }
    schedule::remove(node, &claimed).await
}
