//! Publishes that belong to one ownership of their room: the next owner decides about them anew.

use std::sync::Arc;
use std::time::Duration;

use roomkeeper_auth::Identity;
use roomkeeper_protocol::Publish;
use roomkeeper_rooms::host::Owned;
use roomkeeper_rooms::{Call, Deadline, Failure, LocalRoom, Rooms, errors};
use roomkeeper_types::RoomName;
use tokio::time::{Instant, sleep};

/// The first and the longest pause between attempts.
const RETRY: Duration = Duration::from_millis(250);
const RETRY_MAX: Duration = Duration::from_secs(4);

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
    let mut pause = RETRY;
    loop {
        let deadline = Deadline::of_publish(&rooms.config(), Instant::now(), None);
        let local = |room: LocalRoom, _| async move {
            if room.owned.tenure() != owned.tenure() {
                return Ok(Err(errors::no_owner().into()));
            }
            room.publish(from, publish.clone(), deadline.reply).await.map(|_| Ok(()))
        };
        let remote = |_, _| async { Ok(Err::<(), Failure>(errors::no_owner().into())) };
        let published = rooms.call(Call::new(room, deadline), local, remote).await;
        let has_time = until.is_none_or(|until| Instant::now() < until);
        match published.map_err(Failure::from).flatten() {
            Err(failure) if failure.error.code.is_retryable() && has_time => sleep(pause).await,
            known => return known,
        }
        pause = RETRY_MAX.min(2 * pause);
    }
}
