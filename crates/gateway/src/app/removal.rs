//! Apps that were removed while they had rooms.
//!
//! For a while (`removed_app_grace`) the rooms wait: events are `unavailable`, and timers stay. If the app comes back by then, nothing is
//! lost. After that its sessions end, and what is sent to its rooms is refused, so that nobody waits forever.

use roomkeeper_room::read;
use roomkeeper_types::{AppName, RoomName, Timestamp};

use super::RoomApps;
use crate::host::Owned;

/// Why events of such a room are refused.
pub(crate) const REMOVED: &str = "the app was removed from this cluster, so its rooms can only be read";

impl RoomApps {
    /// Whether the app was removed, and its rooms do not wait for it any more.
    pub(super) fn is_given_up(&self, app: &AppName, now: Timestamp) -> bool {
        let removed = self.removed.borrow().get(app).copied();
        let grace = u64::try_from(self.removal_grace.as_millis()).unwrap_or(u64::MAX);
        removed.is_some_and(|at| now.millis() >= at.millis().saturating_add(grace))
    }

    /// The removed app whose name is the first part of the room's, while it may come back.
    pub(super) fn awaited_by(&self, room: &RoomName, now: Timestamp) -> Option<AppName> {
        let app = room.app().filter(|app| self.removed.borrow().contains_key(app))?;
        (!self.is_given_up(&app, now)).then_some(app)
    }

    /// Whether the room waits for its app, which was removed.
    pub(crate) async fn is_waiting(&self, owned: &Owned, room: &RoomName) -> bool {
        let name = room.clone();
        let info = self.reads.read(&owned.view(), move |view| read::room(view, &name)).await;
        let app = info.ok().flatten().and_then(|info| info.app);
        app.is_some_and(|app| {
            !self.deployed.borrow().contains_key(&app.name) && !self.is_given_up(&app.name, owned.now())
        })
    }
}
