//! Which access an app declares for its new rooms, and who may see the views of a granted room.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use roomkeeper_delivery::visibility::Reader;
use roomkeeper_host::{SubmitError, View, errors};
use roomkeeper_protocol::{Error, ErrorCode};
use roomkeeper_room::read::RoomInfo;
use roomkeeper_types::{Access, Action, AppName, AppVersion, LifeId};
use tokio::time::timeout;

use super::{Executor, LOAD_TIMEOUT, READ_MAX};

/// Most readers that [`Subscribers`] remembers.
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

/// The readers of one room who were found to have `subscribe`. Saves a read for each watcher and value.
#[derive(Default)]
pub(super) struct Subscribers {
    /// The state of the room's grants for which `allowed` holds: every change of a grant appends an item.
    version: Option<(LifeId, u64)>,
    allowed: BTreeSet<Reader>,
}

impl Subscribers {
    /// Returns those of `readers` who need a grant and lack `subscribe` in these rows, from which `room` was read.
    pub(super) async fn find_denied(
        &mut self,
        apps: &Executor,
        rows: &View,
        room: &RoomInfo,
        readers: Vec<&Reader>,
    ) -> Result<BTreeSet<Reader>, Error> {
        let life = room.life;
        let access = room.options.access;
        let version = Some((life, room.admin_items));
        if self.version != version || self.allowed.len() > REMEMBERED_MAX {
            *self = Self { version, allowed: BTreeSet::new() };
        }
        let is_unknown = |reader: &&Reader| reader.needs_grant(access) && !self.allowed.contains(*reader);
        let unknown: Arc<BTreeSet<_>> = Arc::new(readers.into_iter().filter(is_unknown).cloned().collect());
        let readers = unknown.clone();
        let find = move |rows: &View| {
            let mut denied = BTreeSet::new();
            for reader in readers.iter() {
                if !reader.visibility(rows, life, access)?.allows_any(&[Action::Subscribe]) {
                    denied.insert(reader.clone());
                }
            }
            Ok(denied)
        };
        let denied = match timeout(READ_MAX, apps.reads.read(rows, find)).await {
            Ok(denied) => denied.map_err(|error| errors::unreadable(&error))?,
            Err(_) => return Err(Error::new(ErrorCode::Unavailable, "the room's grants cannot be read now")),
        };
        self.allowed.extend(unknown.difference(&denied).cloned());
        Ok(denied)
    }
}
