//! Publishes that an owner begins, and repeats until their outcome is known.

use std::sync::Arc;
use std::time::Duration;

use roomkeeper_auth::Identity;
use roomkeeper_host::{Deadline, Owned, errors};
use roomkeeper_net::{Backoff, Jitter};
use roomkeeper_owner::{Call, LocalRoom, Rooms};
use roomkeeper_protocol::Publish;
use roomkeeper_relay::Failure;
use roomkeeper_types::RoomName;
use tokio::time::{Instant, sleep};

/// The pauses between attempts.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(250), Duration::from_secs(4), Jitter::None);

/// Publishes until the outcome is known, or an attempt fails after `until`. Drop the future when the ownership ends.
///
/// # Errors
/// The room was deleted, refuses the publish, or is still unavailable after `until`.
pub(crate) async fn publish_as_owner(
    rooms: &Arc<Rooms>,
    (owned, room): (&Owned, &RoomName),
    from: &Identity,
    publish: &Publish,
    until: Option<Instant>,
) -> Result<(), Failure> {
    let attempt = |deadline: Deadline| async move {
        let local = |room: LocalRoom, _| async move {
            if room.owned.tenure() != owned.tenure() {
                return Ok(Err(errors::no_owner().into()));
            }
            room.publish(from, publish.clone(), deadline.reply).await.map(|_| Ok(()))
        };
        let remote = |_, _| async { Ok(Err::<(), Failure>(errors::no_owner().into())) };
        rooms.call(Call::new(room, deadline), local, remote).await.map_err(Failure::from).flatten()
    };
    retry(rooms, until, attempt).await
}

/// Like `publish_as_owner`, but at whichever node owns the room.
///
/// # Errors
/// As [`publish_as_owner`].
pub(crate) async fn publish_at_any_owner(
    rooms: &Arc<Rooms>,
    room: &RoomName,
    from: &Identity,
    publish: &Publish,
    until: Option<Instant>,
) -> Result<(), Failure> {
    let attempt = |deadline: Deadline| {
        rooms.publish(Call { is_repeatable: true, ..Call::new(room, deadline) }, from, publish)
    };
    retry(rooms, until, attempt).await
}

async fn retry<F: Future<Output = Result<(), Failure>>>(
    rooms: &Rooms,
    until: Option<Instant>,
    attempt: impl Fn(Deadline) -> F,
) -> Result<(), Failure> {
    let mut backoff = BACKOFF;
    loop {
        let deadline = Deadline::of_publish(&rooms.config(), Instant::now(), None);
        let published = attempt(deadline).await;
        let has_time = until.is_none_or(|until| Instant::now() < until);
        match published {
            Err(failure) if failure.error.code.is_retryable() && has_time => {
                sleep(backoff.next_pause()).await
            }
            known => return known,
        }
    }
}
