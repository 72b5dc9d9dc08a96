//! Apps that were removed while they had rooms.
//!
//! For a while (`removed_app_grace`) the rooms wait: events are `unavailable`, and timers stay. If the app comes back by then, nothing is
//! lost. After that its sessions end, and its rooms refuse events, so that no sender waits forever.
//!
//! An app whose first deploy failed counts as removed at [`NEVER_RAN`]. Its new rooms refuse events until it is deployed.

use roomkeeper_cluster::NEVER_RAN;
use roomkeeper_host::Owned;
use roomkeeper_owner::AppRuntime;
use roomkeeper_room::read;
use roomkeeper_types::{AppName, RefusalCause, RoomName, Timestamp};

use super::Executor;

/// Why an app's rooms refuse events instead of waiting for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Absence {
    Removed,
    NeverDeployed,
}

impl Absence {
    pub(super) fn reason(self) -> &'static str {
        match self {
            Self::Removed => "the app was removed from this cluster, so its rooms can only be read",
            Self::NeverDeployed => {
                "the app's first deploy failed: fix it and deploy it again, or free its name with `roomkeeper app remove`"
            }
        }
    }

    pub(super) fn cause(self) -> RefusalCause {
        match self {
            Self::Removed => RefusalCause::AppRemoved,
            Self::NeverDeployed => RefusalCause::Refused,
        }
    }
}

impl Executor {
    /// Why the app's rooms refuse events, if they do not wait for it.
    pub(super) fn absence(&self, app: &AppName, now: Timestamp) -> Option<Absence> {
        let removed = self.removed.borrow().get(app).copied()?;
        if removed == NEVER_RAN {
            return Some(Absence::NeverDeployed);
        }
        let grace = u64::try_from(self.removal_grace.as_millis()).unwrap_or(u64::MAX);
        (now.millis() >= removed.millis().saturating_add(grace)).then_some(Absence::Removed)
    }

    /// Whether the app was removed, and its rooms do not wait for it any more.
    pub(super) fn is_given_up(&self, app: &AppName, now: Timestamp) -> bool {
        self.absence(app, now).is_some()
    }

    /// The app whose name is the first part of the room's, if it was removed and may come back, or has come back since the caller
    /// looked for a deployed one.
    pub(super) fn awaited_by(&self, room: &RoomName, now: Timestamp) -> Option<AppName> {
        let removed = room.app().filter(|app| self.removed.borrow().contains_key(app));
        removed.filter(|app| self.absence(app, now) != Some(Absence::Removed)).or_else(|| self.named_by(room))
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
