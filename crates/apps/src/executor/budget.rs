//! How many events may wait for apps, or for the log behind them. Beyond that publishers wait.

use std::collections::HashMap;

use parking_lot::Mutex;
use roomkeeper_fair::{FairPermit, FairSemaphore, KeyedPermit, KeyedSemaphore, user_slots_max};
use roomkeeper_types::{AppName, RoomName, UserId};

/// Of all apps together.
const BYTES_MAX: u32 = 64 << 20;
/// Of one app, so that a slow one leaves room for the others.
const APP_BYTES_MAX: u32 = BYTES_MAX / 4;
const SENDER_BYTES_MAX: u32 = user_slots_max(APP_BYTES_MAX);
/// Publishes that wait for one room's app.
pub(super) const WAITING_MAX: usize = 1_024;

/// No sender fills a room's queue, or takes all bytes of an app.
pub(super) struct Budget {
    sender_places: KeyedSemaphore<(RoomName, UserId)>,
    sender_bytes: KeyedSemaphore<(AppName, UserId)>,
    /// Has an entry for each app that has had an event since the node started.
    app_bytes: Mutex<HashMap<AppName, FairSemaphore<UserId>>>,
    all_bytes: FairSemaphore<UserId>,
}

/// One publish's part of the [`Budget`], until this is dropped.
pub(super) struct Reserved {
    _place: KeyedPermit,
    _of_sender: KeyedPermit,
    _of_app: FairPermit<UserId>,
    _of_all: FairPermit<UserId>,
}

impl Budget {
    pub(super) fn new() -> Self {
        Self {
            sender_places: KeyedSemaphore::new(user_slots_max(WAITING_MAX as u32)),
            sender_bytes: KeyedSemaphore::new(SENDER_BYTES_MAX),
            app_bytes: Mutex::default(),
            all_bytes: FairSemaphore::new(BYTES_MAX),
        }
    }

    /// Waits for a place and for `bytes`. Larger requests are capped at [`SENDER_BYTES_MAX`].
    pub(super) async fn reserve(
        &self,
        app: AppName,
        room: &RoomName,
        from: &UserId,
        bytes: usize,
    ) -> Reserved {
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX).min(SENDER_BYTES_MAX);
        let new = || FairSemaphore::new(APP_BYTES_MAX);
        let app_bytes = self.app_bytes.lock().entry(app.clone()).or_insert_with(new).clone();
        Reserved {
            _place: self.sender_places.acquire((room.clone(), from.clone()), 1).await,
            _of_sender: self.sender_bytes.acquire((app, from.clone()), bytes).await,
            _of_app: app_bytes.acquire(from, bytes).await,
            _of_all: self.all_bytes.acquire(from, bytes).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    async fn reserve(budget: &Budget, app: &str, from: &str, bytes: usize) -> Reserved {
        budget.reserve(app.parse().unwrap(), &app.parse().unwrap(), &from.parse().unwrap(), bytes).await
    }

    #[test]
    fn app_that_has_used_its_part_leaves_room_for_others_until_all_is_used() {
        let budget = Budget::new();
        let half = APP_BYTES_MAX as usize / 2;
        let fill = |app| ["eve", "max"].map(|from| reserve(&budget, app, from, half).now_or_never().unwrap());
        let slow = fill("slow");
        let mut waiting = reserve(&budget, "slow", "ann", 1).boxed();
        assert!((&mut waiting).now_or_never().is_none());
        let _others = ["a", "b", "c"].map(fill);
        assert!(reserve(&budget, "d", "ann", 1).now_or_never().is_none());
        drop(slow);
        assert!(waiting.now_or_never().is_some());
    }

    #[test]
    fn sender_leaves_places_and_bytes_to_others() {
        for (bytes, most) in [(1, 768), (1 << 20, 12), (usize::MAX, 1)] {
            let budget = Budget::new();
            let held =
                Vec::from_iter(std::iter::from_fn(|| reserve(&budget, "a", "eve", bytes).now_or_never()));
            assert_eq!(held.len(), most);
            assert!(reserve(&budget, "a", "ann", 1 << 20).now_or_never().is_some());
        }
    }
}
