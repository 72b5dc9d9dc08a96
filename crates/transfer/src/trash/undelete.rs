//! Runs an undelete at the owner of the room's shard: [in place](super::in_place) if it can, and otherwise as a [copy](super::copy).
//!
//! The room stays in the trash until it is back, so a failure at any point loses nothing. Either way may outlast a request, so it runs
//! as a job, which repeated requests find.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use roomkeeper_fair::Mutex;
use roomkeeper_host::Owned;
use roomkeeper_owner::Rooms;
use roomkeeper_room::trash::{self, TrashedRoom};
use roomkeeper_room::{Rows, RowsError, lineage, read};
use roomkeeper_types::{LifeId, RoomName, UserId};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::shard::read_current;
use super::wire::{Progress, TrashError, Undeleted};
use super::{Trash, copy, in_place};

/// How long a request waits for its job.
const WAIT: Duration = Duration::from_secs(3);
/// How long the result of a job waits for a request.
const RESULT_KEPT: Duration = Duration::from_secs(30);
/// Most jobs that a node runs at once.
const JOBS_MAX: usize = 256;

/// The undeletes of this node, by the life in the trash.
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
    result: Result<Undeleted, TrashError>,
    at: Instant,
}

impl Job {
    fn is_running(&self) -> bool {
        // The channel is closed without a result if the job's task has panicked.
        self.end.borrow().is_none() && self.end.has_changed().is_ok()
    }

    /// The rows tell whether a room is back in place. A kept result would be wrong once it is deleted again.
    fn is_kept(&self, life: LifeId) -> bool {
        let is_awaited = |end: &End| {
            end.at.elapsed() < RESULT_KEPT && !end.result.as_ref().is_ok_and(|back| back.life == life)
        };
        self.is_running() || self.end.borrow().as_ref().is_some_and(is_awaited)
    }
}

impl Jobs {
    pub(super) fn running(&self) -> Vec<LifeId> {
        self.0.lock().iter().filter(|(_, job)| job.is_running()).map(|(life, _)| *life).collect()
    }

    fn get(&self, life: LifeId) -> Option<Job> {
        let mut jobs = self.0.lock();
        jobs.retain(|life, job| job.is_kept(*life));
        jobs.get(&life).cloned()
    }
}

/// What a shard has under a life.
enum Found {
    Trashed(Box<TrashedRoom>),
    /// It has returned in place.
    Back(Undeleted),
    Nothing,
}

fn find(rows: &impl Rows, life: LifeId) -> Result<Found, RowsError> {
    if let Some(room) = trash::find(rows, life)? {
        return Ok(Found::Trashed(Box::new(room)));
    }
    Ok(match read::life(rows, life)?.zip(lineage::returned(rows, life)?) {
        Some((info, _)) => Found::Back(Undeleted { room: info.room, life, messages: info.messages }),
        None => Found::Nothing,
    })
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
                let room = match read_current(&self.rooms, &owned, move |rows| find(rows, life)).await? {
                    Found::Trashed(room) => *room,
                    // An earlier request has done it, perhaps at a former owner.
                    Found::Back(back) if name.as_ref().is_none_or(|name| *name == back.room) => {
                        return Ok(Progress::Done(back));
                    }
                    Found::Back(_) | Found::Nothing => return Err(TrashError::missing(life)),
                };
                if name.as_ref().is_some_and(|name| name.user() != room.row.name.user() || name.is_audit()) {
                    let rule = "a user's own room needs a new name of the same user, and any other room one without ~";
                    return Err(TrashError::Refused(rule.to_owned()));
                }
                if self.jobs.running().len() >= JOBS_MAX {
                    return Err(TrashError::Unavailable(format!(
                        "the node runs {JOBS_MAX} undeletes already"
                    )));
                }
                let begin = || {
                    is_new = true;
                    self.begin(owned, room, name.clone(), by)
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
        let stopping = || Err(TrashError::Unavailable("the node is stopping".to_owned()));
        let result = end.map_or_else(stopping, |end| end.result);
        if result.is_err() {
            // The next request tries again.
            self.jobs.0.lock().retain(|other, job| *other != life || job.is_running());
        }
        result.map(Progress::Done)
    }

    fn begin(&self, owned: Owned, room: TrashedRoom, name: Option<RoomName>, by: UserId) -> Job {
        let (sender, end) = watch::channel(None);
        let rooms = self.rooms.clone();
        let target = name.clone().unwrap_or_else(|| room.row.name.clone());
        let running = async move {
            let result = run(rooms, owned, room, target, by).await;
            sender.send_replace(Some(End { result, at: Instant::now() }));
        };
        self.rooms.spawn_for_client(self.rooms.stop().clone().run_until_cancelled_owned(running));
        Job { name, end }
    }
}

async fn run(
    rooms: Arc<Rooms>,
    owned: Owned,
    room: TrashedRoom,
    name: RoomName,
    by: UserId,
) -> Result<Undeleted, TrashError> {
    if name == room.row.name
        && let Some(back) = in_place::undelete(&rooms, &owned, &room).await?
    {
        return Ok(back);
    }
    copy::undelete(rooms, owned, &room, name, by).await
}
