//! Bounds the publishes that a multiplexed socket has in flight to checked rooms, so that a hanging check leaves units for its other rooms.
//!
//! The client's own node applies the bound, because only that node sees the socket's publishes to all owners.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use roomkeeper_fair::KeyedSemaphore;
use roomkeeper_protocol::{Error, ErrorCode};
use roomkeeper_types::RoomName;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

/// Half of a connection's units.
const SOCKET_UNITS_MAX: u32 = 512;
const ROOM_UNITS_MAX: u32 = 256;
/// After a refusal, the room's later publishes are refused for this long, so that none overtakes the refused one.
const PAUSE: Duration = Duration::from_secs(1);
const PAUSED_ROOMS_MAX: usize = 256;

/// One socket's publishes to checked rooms.
pub(crate) struct CheckedPublishes {
    units: Arc<Semaphore>,
    rooms: KeyedSemaphore<RoomName>,
    paused_until: HashMap<RoomName, Instant>,
    /// When a pause of all rooms ends. It replaces their own when there are too many.
    all_paused_until: Option<Instant>,
}

/// The units of one publish, which it holds until its reply.
pub(crate) struct CheckedUnits {
    _of_socket: OwnedSemaphorePermit,
    _of_room: OwnedSemaphorePermit,
}

impl Default for CheckedPublishes {
    fn default() -> Self {
        Self {
            units: Arc::new(Semaphore::new(SOCKET_UNITS_MAX as usize)),
            rooms: KeyedSemaphore::new(ROOM_UNITS_MAX),
            paused_until: HashMap::new(),
            all_paused_until: None,
        }
    }
}

impl CheckedPublishes {
    /// Whether the room's publishes are still refused, even if its check was removed meanwhile.
    pub(crate) fn is_paused(&self, room: &RoomName, now: Instant) -> bool {
        self.paused_until.get(room).is_some_and(|until| now < *until)
    }

    /// Takes the units of a publish. A publish that is larger than a bound takes all of it.
    ///
    /// # Errors
    /// `rate_limited` with a delay.
    pub(crate) fn admit(&mut self, room: &RoomName, units: u32, now: Instant) -> Result<CheckedUnits, Error> {
        let until = self.paused_until.get(room).copied().max(self.all_paused_until);
        if let Some(until) = until.filter(|until| now < *until) {
            return Err(refusal(until - now));
        }
        if let Ok(of_socket) = self.units.clone().try_acquire_many_owned(units.min(SOCKET_UNITS_MAX))
            && let Some(of_room) = self.rooms.try_acquire(room.clone(), units)
        {
            return Ok(CheckedUnits { _of_socket: of_socket, _of_room: of_room });
        }
        self.paused_until.retain(|_, until| now < *until);
        if self.paused_until.len() < PAUSED_ROOMS_MAX {
            self.paused_until.insert(room.clone(), now + PAUSE);
        } else {
            self.all_paused_until = Some(now + PAUSE);
        }
        Err(refusal(PAUSE))
    }
}

fn refusal(left: Duration) -> Error {
    let text = "too many publishes of this socket wait for checks; wait, then publish again in order";
    // Rounded up, so that a punctual retry arrives after the pause.
    let retry_after_ms = u32::try_from(left.as_nanos().div_ceil(1_000_000)).ok();
    Error { retry_after_ms, ..Error::new(ErrorCode::RateLimited, text) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn room(number: usize) -> RoomName {
        format!("room-{number}").parse().unwrap()
    }

    fn delay_ms(admitted: Result<CheckedUnits, Error>) -> Option<u32> {
        admitted.err().and_then(|error| error.retry_after_ms)
    }

    #[test]
    fn nothing_overtakes_a_refused_publish_when_units_become_free() {
        let now = Instant::now();
        let mut publishes = CheckedPublishes::default();
        let waiting = publishes.admit(&room(0), ROOM_UNITS_MAX + 1, now).unwrap();
        assert_eq!(delay_ms(publishes.admit(&room(0), 1, now)), Some(1_000));
        drop(waiting);
        assert!(publishes.admit(&room(1), 1, now).is_ok());
        assert!(publishes.is_paused(&room(0), now));
        assert_eq!(delay_ms(publishes.admit(&room(0), 1, now + PAUSE / 4)), Some(750));
        assert!(publishes.admit(&room(0), 1, now + PAUSE).is_ok());
    }

    #[test]
    fn many_rooms_share_one_bound_and_one_pause() {
        let now = Instant::now();
        let mut publishes = CheckedPublishes::default();
        let waiting: Vec<CheckedUnits> =
            (0..1_000).filter_map(|number| publishes.admit(&room(number), 1, now).ok()).collect();
        assert_eq!(
            (waiting.len(), publishes.paused_until.len()),
            (SOCKET_UNITS_MAX as usize, PAUSED_ROOMS_MAX)
        );
        drop(waiting);
        assert_eq!(delay_ms(publishes.admit(&room(999), 1, now)), Some(1_000));
        assert!(publishes.admit(&room(999), 1, now + PAUSE).is_ok());
    }
}
