//! How the reads of a connection wait for [admission](roomkeeper_limits::Admission).
//!
//! A waiting read holds up the commands behind it in its pipeline, but not its connection. It gives way early if it holds up a publish
//! or a join.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use roomkeeper_host::{Deadline, errors};
use roomkeeper_limits::units::{READ_UNITS, summary_units};
use roomkeeper_limits::{Priority, Slot};
use roomkeeper_protocol::{Command, Error, ReplySize, SUMMARY_VIEW};
use roomkeeper_types::{RoomName, ShardId};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use super::Pipeline;
use crate::client::{Client, Responder};
use crate::limits::SharedSlots;

/// How long a waiting read may hold up urgent commands.
const HOLD_UP_MAX: Duration = Duration::from_secs(2);

/// Counts the publishes and joins in a pipeline's queue.
#[derive(Default)]
pub(super) struct Urgent {
    count: AtomicU32,
    added: Notify,
}

impl Urgent {
    pub(super) fn includes(command: &Command) -> bool {
        matches!(command, Command::Publish(_) | Command::Join(_))
    }

    pub(super) fn add(&self) {
        self.count.fetch_add(1, Ordering::AcqRel);
        self.added.notify_one();
    }

    pub(super) fn remove(&self) {
        self.count.fetch_sub(1, Ordering::AcqRel);
    }

    async fn any(&self) {
        while self.count.load(Ordering::Acquire) == 0 {
            self.added.notified().await;
        }
    }
}

impl Pipeline {
    /// Waits until a read may run, and gives its responder what it holds meanwhile.
    ///
    /// # Errors
    /// `rate_limited` with a delay; `timeout` if the client does not read its values, or is gone.
    pub(super) async fn admit_read(
        &mut self,
        command: &Command,
        responder: &mut Responder,
        deadline: &mut Deadline,
    ) -> Result<(), Error> {
        let client = &*self.client;
        let urgent = &self.shared.urgent;
        let queue = client.rooms.read_queue(&self.room, *deadline).await;
        let reply = command.properties().reply;
        let is_summary = matches!(command, Command::Watch(watch) if watch.view == SUMMARY_VIEW);
        let priority = match command {
            _ if reply == ReplySize::Page => Priority::High,
            _ if is_summary => Priority::Low,
            _ => Priority::Normal,
        };
        let value_units = if is_summary { summary_units(client.limits().max_message) } else { READ_UNITS };
        let entering = async {
            let (value, _queued) = match reply {
                ReplySize::Short => (None, client.reads.joins.acquire().await.ok()),
                ReplySize::Varying => (client.reads.reserve_value(value_units).await, None),
                // The connection's own units bound these.
                ReplySize::Page => (None, None),
            };
            let Some(queue) = &queue else { return (value, None) };
            (value, Some(Arc::new(queue.enter(priority, Some(client.user())).await)))
        };
        let holds_up = async {
            urgent.any().await;
            sleep(HOLD_UP_MAX).await;
        };
        let entered = tokio::select! {
            biased;
            entered = deadline.queue(entering) => entered,
            () = holds_up => None,
        };
        let Some((value, slot)) = entered else {
            return Err(queue.map_or_else(errors::timed_out, |queue| queue.refuse().into()));
        };
        check_still_wanted(client, responder)?;
        responder.slot = slot;
        responder.reserve_value(value);
        // Only now, or the pages that queue for a frozen owner would use up the node's budget.
        if reply == ReplySize::Page {
            responder.begin_page()?;
        }
        Ok(())
    }
}

/// Waits until a watch of a `summaries` may run. It reserves nothing for its value, because that becomes a push, which the budget for
/// unread replies bounds. Returns whether it may keep its slot for a heartbeat's time.
///
/// # Errors
/// As [`Pipeline::admit_read`].
pub(super) async fn admit_line(
    client: &Client,
    shard: ShardId,
    slots: &SharedSlots,
    responder: &mut Responder,
    deadline: &mut Deadline,
) -> Result<bool, Error> {
    let Some(queue) = client.rooms.read_queue_of(shard, *deadline).await else { return Ok(false) };
    let slot = deadline.queue(slots.enter(&queue, client.user())).await.ok_or_else(|| queue.refuse())?;
    check_still_wanted(client, responder)?;
    responder.slot = Some(slot);
    Ok(queue.has_spare_slots())
}

/// Fails if the client has gone. Clients that gave up and reconnected would otherwise keep the queue full.
fn check_still_wanted(client: &Client, responder: &Responder) -> Result<(), Error> {
    let is_abandoned = client.is_gone() && responder.taken().elapsed() > HOLD_UP_MAX;
    if is_abandoned { Err(errors::timed_out()) } else { Ok(()) }
}

/// Waits until the node may repeat a client's watches of one room. They run one after the other, so they take one slot.
///
/// # Errors
/// `rate_limited` with a delay.
pub(super) async fn admit_resumption(client: &Client, room: &RoomName) -> Result<Option<Slot>, Error> {
    let mut deadline = Deadline::of_command(&client.rooms.config(), Instant::now());
    let Some(queue) = client.rooms.read_queue(room, deadline).await else { return Ok(None) };
    let entering = async {
        let _queued = client.reads.joins.acquire().await;
        queue.enter(Priority::Low, Some(client.user())).await
    };
    deadline.queue(entering).await.map(Some).ok_or_else(|| queue.refuse().into())
}
