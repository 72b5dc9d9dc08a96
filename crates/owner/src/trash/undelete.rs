//! Brings a room back from the trash: its shard's owner exports it, imports that export, and then purges it.
//!
//! The room stays in the trash until the import has finished, so a failure at any point loses nothing. A copy may outlast any request,
//! so it runs as a job, which repeated requests find.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use roomkeeper_auth::{Identity, Role};
use roomkeeper_cluster::read_only;
use roomkeeper_fair::Mutex;
use roomkeeper_protocol::{Cause, Error, ErrorCode};
use roomkeeper_types::{LifeId, RoomName, UserId};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::Trash;
use super::shard::{submit_purge, withdraw_deletion};
use super::wire::{Progress, TrashError, Undeleted};
use crate::host::Owned;
use crate::import::Import;
use crate::import_removals::GrantSource;
use crate::local::LocalRoom;
use crate::rooms::Rooms;

/// How long a request waits for its job.
const WAIT: Duration = Duration::from_secs(3);
/// How long the result of a job waits for a request.
const RESULT_KEPT: Duration = Duration::from_secs(30);

/// The undeletes of this node, by the life in the trash. A node runs only a few imports at once, and further jobs fail at once.
#[derive(Default)]
pub(super) struct Jobs(Mutex<HashMap<LifeId, Job>>);

#[derive(Clone)]
struct Job {
    /// The name that was asked for, if not the room's own.
    name: Option<RoomName>,
    end: watch::Receiver<Option<End>>,
}

#[derive(Clone)]
struct End {
    result: Result<Undeleted, String>,
    at: Instant,
}

impl Job {
    fn is_running(&self) -> bool {
        // The channel is closed without a result if the job's task has panicked.
        self.end.borrow().is_none() && self.end.has_changed().is_ok()
    }

    fn is_kept(&self) -> bool {
        self.is_running() || self.end.borrow().as_ref().is_some_and(|end| end.at.elapsed() < RESULT_KEPT)
    }
}

impl Jobs {
    pub(super) fn running(&self) -> Vec<LifeId> {
        self.0.lock().iter().filter(|(_, job)| job.is_running()).map(|(life, _)| *life).collect()
    }

    fn get(&self, life: LifeId) -> Option<Job> {
        let mut jobs = self.0.lock();
        jobs.retain(|_, job| job.is_kept());
        jobs.get(&life).cloned()
    }
}

impl Trash {
    pub(super) async fn undelete_here(
        &self,
        owned: Owned,
        life: LifeId,
        name: Option<RoomName>,
        by: UserId,
    ) -> Result<Progress, TrashError> {
        let mut is_new = false;
        let mut job = match self.jobs.get(life) {
            Some(job) => job,
            None => {
                let own_name = self.find(&owned, life).await?.row.name;
                if name.as_ref().is_some_and(|name| name.user() != own_name.user() || name.is_audit()) {
                    let rule = "a user's own room needs a new name of the same user, and any other room one without ~";
                    return Err(TrashError::Refused(rule.to_owned()));
                }
                let begin = || {
                    is_new = true;
                    self.begin(owned, life, own_name, name.clone(), by)
                };
                self.jobs.0.lock().entry(life).or_insert_with(begin).clone()
            }
        };
        if job.name != name {
            return Err(TrashError::Refused(
                "another request undeletes the room under another name".to_owned(),
            ));
        }
        let ending = async { job.end.wait_for(Option::is_some).await.ok().and_then(|end| end.clone()) };
        let Ok(end) = timeout(WAIT, ending).await else { return Ok(Progress::Running { is_new }) };
        let result = end.map_or_else(|| Err(interrupted("the node is stopping")), |end| end.result);
        if result.is_err() {
            // The next request tries again.
            self.jobs.0.lock().retain(|other, job| *other != life || job.is_running());
        }
        result.map(Progress::Done).map_err(TrashError::Refused)
    }

    fn begin(
        &self,
        owned: Owned,
        life: LifeId,
        own_name: RoomName,
        name: Option<RoomName>,
        by: UserId,
    ) -> Job {
        let (sender, end) = watch::channel(None);
        let rooms = self.rooms.clone();
        let target = name.clone().unwrap_or_else(|| own_name.clone());
        let copying = async move {
            let result = copy(rooms.clone(), owned.clone(), life, target, by).await.map_err(explain);
            if result.as_ref().is_ok_and(|it| it.room == own_name && it.life.shard != life.shard)
                && let Err(error) = withdraw_deletion(&rooms, &owned, life).await
            {
                tracing::warn!(%life, %error, "webhooks may still report the deletion of an undeleted room");
            }
            sender.send_replace(Some(End { result, at: Instant::now() }));
        };
        self.rooms.spawn_for_client(self.rooms.stop.clone().run_until_cancelled_owned(copying));
        Job { name, end }
    }
}

async fn copy(
    rooms: Arc<Rooms>,
    owned: Owned,
    life: LifeId,
    name: RoomName,
    by: UserId,
) -> Result<Undeleted, Error> {
    let source = LocalRoom::new(rooms.clone(), owned.clone(), name.clone());
    let mut export = source.export_trashed(life).await?.boxed();
    let import = Import {
        rooms,
        room: name,
        replace: false,
        // Also under another name, so that no revocation is undone.
        grants: Some(GrantSource::Current),
        is_undelete: true,
        identity: Identity::of_node(by).with_role(Some(Role::Admin)),
        from: None,
    };
    let imported = import.run(&mut export).await?;
    if let Err(error) = submit_purge(&owned, vec![life]).await {
        tracing::warn!(%life, %error, "an undeleted room also stays among the deleted ones, until it expires");
    }
    Ok(Undeleted { room: imported.room, life: imported.life, messages: imported.messages })
}

/// The reason must not name the room, because the audit log records it.
fn explain(error: Error) -> String {
    match error.code {
        ErrorCode::AlreadyExists => {
            "another room has that name now, and the deleted one is still kept: delete the other room first, or undelete under another name"
                .to_owned()
        }
        _ if error.cause == Some(Cause::ReadOnly) => read_only::NOTICE.to_owned(),
        code if code.is_unknown() => interrupted(&error.message),
        _ => format!("the room was not undeleted: {}", error.message),
    }
}

fn interrupted(reason: &str) -> String {
    format!("the undelete was interrupted: {reason}. Unless the room is back, run it again")
}
