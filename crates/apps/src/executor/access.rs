//! Which access an app declares for its new rooms, and who may see the views of a granted room.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use roomkeeper_protocol::{Error, ErrorCode};
use roomkeeper_room::read::{self, RoomInfo};
use roomkeeper_rooms::errors;
use roomkeeper_rooms::host::{SubmitError, View};
use roomkeeper_types::{Access, Action, AppName, AppVersion, LifeId, UserId};
use tokio::time::timeout;

use super::{Executor, LOAD_TIMEOUT, READ_MAX};

/// Most users that [`Subscribers`] remembers.
const REMEMBERED_MAX: usize = 65_536;

impl Executor {
    /// The access that an app declares. Waits for a version that was just deployed, because a room keeps its access for life. If that
    /// version does not load, the running one decides.
    pub(super) async fn declared_access(&self, app: &AppName) -> Result<Access, SubmitError> {
        let unknown =
            || SubmitError::Unknown(format!("the room's app {app} does not run on this node; try again"));
        let deployed = self.deployed.borrow().get(app).map(|release| release.version);
        let is_tried = |tried: &BTreeMap<_, AppVersion>| tried.get(app).copied() >= deployed;
        let mut tried = self.tried.subscribe();
        if !matches!(timeout(LOAD_TIMEOUT, tried.wait_for(is_tried)).await, Ok(Ok(_))) {
            return Err(unknown());
        }
        self.wait_for(app, AppVersion::default()).await?;
        self.abouts.lock().get(app).map(|about| about.access).ok_or_else(unknown)
    }
}

/// The users of one room who were found to have the grant `subscribe`. Saves a read for each watcher and value.
#[derive(Default)]
pub(super) struct Subscribers {
    /// The state of the room's grants for which `users` holds: every change of a grant appends an item.
    version: Option<(LifeId, u64)>,
    users: HashSet<UserId>,
}

impl Subscribers {
    /// Returns those of `users` who lack the grant `subscribe` in these rows, from which `room` was read.
    pub(super) async fn find_denied(
        &mut self,
        apps: &Executor,
        (rows, room): (&View, &RoomInfo),
        users: Vec<&UserId>,
    ) -> Result<HashSet<UserId>, Error> {
        if room.options.access == Access::Token {
            return Ok(HashSet::new());
        }
        let (life, version) = (room.life, Some((room.life, room.admin_items)));
        if self.version != version || self.users.len() > REMEMBERED_MAX {
            *self = Self { version, users: HashSet::new() };
        }
        let unknown: HashSet<_> =
            users.into_iter().filter(|user| !self.users.contains(*user)).cloned().collect();
        let unknown = Arc::new(unknown);
        let users = unknown.clone();
        let find = move |rows: &View| {
            let mut denied = HashSet::new();
            for user in users.iter() {
                if !read::grant(rows, life, user)?.is_some_and(|grant| grant.actions.has(Action::Subscribe)) {
                    denied.insert(user.clone());
                }
            }
            Ok(denied)
        };
        let denied = match timeout(READ_MAX, apps.reads.read(rows, find)).await {
            Ok(denied) => denied.map_err(|error| errors::unreadable(&error))?,
            Err(_) => return Err(Error::new(ErrorCode::Unavailable, "the room's grants cannot be read now")),
        };
        self.users.extend(unknown.difference(&denied).cloned());
        Ok(denied)
    }
}
