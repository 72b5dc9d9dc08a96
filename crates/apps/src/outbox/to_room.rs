//! Rooms as the destination of events.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use roomkeeper_auth::Identity;
use roomkeeper_host::{Deadline, errors};
use roomkeeper_owner::{AppRuntime, Call, LocalRoom, Rooms, publish_of};
use roomkeeper_protocol::{Error, ErrorCode};
use roomkeeper_relay::Failure;
use roomkeeper_room::row::TellRow;
use roomkeeper_room::transfer::is_erasure_timer;
use roomkeeper_sabotage::{self as sabotage, Bug};
use roomkeeper_types::{MessageId, ReservedName, Via};
use tokio::time::Instant;

use super::{Destination, Pending, Undelivered, is_notice};
use crate::executor::Executor;
use crate::sessions::{Ending, fire_timer};

/// How long a delivery waits for a room's owner. The other rooms of its app wait meanwhile.
const OWNER_TIMEOUT: Duration = Duration::from_millis(500);

pub(super) struct ToRoom {
    pub(super) rooms: Arc<Rooms>,
    pub(super) executor: Arc<Executor>,
}

impl Destination for ToRoom {
    /// Events of one sender share a publish, since each publish waits for a commit. An event that may end a session goes alone, because
    /// its own outcome decides that. So does an erasure, which has another sender.
    fn may_batch(&self, (due, tell): &Pending, (next_due, next): &Pending) -> bool {
        let goes_alone = |tell: &TellRow| {
            tell.via() == Via::Timer && (Ending::of(&tell.event).is_some() || is_erasure_timer(tell.id))
        };
        (due.life, &tell.from) == (next_due.life, &next.from) && !goes_alone(tell) && !goes_alone(next)
    }

    fn deliver<'a>(
        &'a self,
        events: &'a [Pending],
        left: Duration,
    ) -> BoxFuture<'a, Result<(), Undelivered>> {
        Box::pin(async move {
            let Some(first @ (due, tell)) = events.first() else { return Ok(()) };
            // A user named `cluster` may create a room of such a name.
            if ReservedName::includes(tell.from.as_str()) {
                return Err(Undelivered::Refused(Error::bad_request(
                    "only the node's own events have this sender",
                )));
            }
            let Err(failure) = self.publish(first, events, left.is_zero()).await else { return Ok(()) };
            let code = failure.error.code;
            // Only users who have joined their room of notices want any.
            if code == ErrorCode::NotFound && is_notice(due) {
                return Ok(());
            }
            // The owner creates the room once it has heard of the app that was just deployed.
            let owner_lacks_app = code == ErrorCode::NotFound
                && self.rooms.config().auto_create
                && self.executor.named_by(&tell.to).is_some()
                && !left.is_zero();
            // Apps have no token, so `unauthorized` means that the owner does not trust this node yet.
            Err(if code.is_retryable() || code == ErrorCode::Unauthorized || owner_lacks_app {
                Undelivered::Unavailable(failure.error)
            } else if failure.has_app_failed() {
                Undelivered::Failed(failure.error)
            } else {
                Undelivered::Refused(failure.error)
            })
        })
    }
}

impl ToRoom {
    async fn publish(
        &self,
        (due, tell): &Pending,
        events: &[Pending],
        is_last_attempt: bool,
    ) -> Result<(), Failure> {
        let event = |(_, tell): &Pending| {
            let id = if sabotage::is(Bug::ToldTwice) { MessageId(rand::random()) } else { tell.id };
            (id, tell.event.clone())
        };
        // A timer is for the life that set it.
        let is_timer = tell.via() == Via::Timer;
        let publish = &publish_of(events.iter().map(event), is_timer.then_some(due.life));
        let deadline = Deadline::of_publish(&self.rooms.config(), Instant::now(), None);
        let deadline = Deadline { owner: deadline.owner.min(Instant::now() + OWNER_TIMEOUT), ..deadline };
        let call = Call::new(&tell.to, deadline);
        if !is_timer {
            return self.rooms.publish(call, &Identity::of_app(&tell.from, tell.via()), publish).await;
        }
        let sender = &match is_erasure_timer(tell.id) {
            true => Identity::of_app(&ReservedName::Erasure.room(), Via::Room),
            false => Identity::of_app(&tell.from, Via::Timer),
        };
        let local = |room: LocalRoom, _| async move {
            fire_timer(&self.executor, &room, sender, publish.clone(), (deadline.reply, is_last_attempt))
                .await
                .map(Ok)
        };
        // The room's next owner finds the timer in its own outbox.
        self.rooms.call(call, local, |_, _| async { Ok(Err(errors::no_owner().into())) }).await?
    }
}
