//! The steps that wait for the disk, the log or the receiver. A dispatcher runs each as a task.

mod rounds;

use std::ops::Range;
use std::sync::Arc;

use parking_lot::Mutex;
use roomkeeper_auth::Revocations;
use roomkeeper_cluster::Reads;
use roomkeeper_host::{Completion, Owned, SubmitError, View};
use roomkeeper_room::{Command, DeletedRoom, Outcome, Refusal, RowsError};
use roomkeeper_types::{Attributes, ItemKind, LifeId, Offset, RoomName, Timestamp, UserId};
use tokio::sync::oneshot;
use tokio::sync::watch;
use tokio::time::timeout;

pub(crate) use rounds::{Posted, Step};

use crate::notify::Rest;
use crate::notify::notified::Notified;
use crate::request;
use crate::returned;
use crate::rows::{Cursors, Position, ScanAfter, Scanned, read_batch};
use crate::transport::{Failure, REQUEST_TIMEOUT, Request, Transport};
use crate::webhook::Webhook;

/// Returns the erased user who has an alias, unless the cluster has forgotten that erasure.
pub(crate) type ErasedUser = Arc<dyn Fn(&UserId) -> Option<UserId> + Send + Sync>;

/// What an attempt is to send.
#[derive(Debug)]
pub(crate) struct Attempt {
    pub(crate) room: RoomName,
    pub(crate) life: LifeId,
    /// The room's last undelete when its position was read.
    pub(crate) returned: Option<Timestamp>,
    pub(crate) is_deleted: bool,
    pub(crate) next: Offset,
    /// Where the failed attempt before it ended.
    pub(crate) end: Option<Offset>,
    /// Where the round of a notifying webhook continues.
    pub(crate) rest: Option<Box<Rest>>,
    /// Most items, or most users of a notifying webhook.
    pub(crate) items_max: usize,
}

/// What the rows say about a room that has entered the backlog.
#[derive(Debug)]
pub(crate) enum Loaded {
    /// With the room's last undelete.
    Position(Position, Option<Timestamp>),
    /// A deletion of its name must be delivered or dropped first.
    AwaitsDeletion,
    /// Nothing is left of it.
    Gone,
}

/// What became of an [`Attempt`].
#[derive(Debug)]
pub(crate) enum Attempted {
    Sent(Sent),
    /// Of a notifying webhook.
    Stepped(Step),
    /// The room was deleted, and nothing is left to send.
    Gone,
    /// The room was deleted and has returned, without these items. Its deletion is dropped.
    Returned(Range<Offset>),
    /// The room was undeleted in place, so its position must be read again.
    Outdated,
    /// This node's lease on the shard has expired, at least for the moment.
    Postponed,
    Unreadable(Failure),
}

impl Attempted {
    /// `None` if nothing was sent.
    pub(crate) fn response(&self) -> Option<&Result<(), Failure>> {
        match self {
            Self::Sent(sent) => Some(&sent.response),
            Self::Stepped(step) => step.posted.as_ref().map(|posted| &posted.response),
            Self::Gone | Self::Returned(_) | Self::Outdated | Self::Postponed | Self::Unreadable(_) => None,
        }
    }
}

#[derive(Debug)]
pub(crate) struct Sent {
    pub(crate) missed: Range<Offset>,
    /// What removed the first of them.
    pub(crate) cause: &'static str,
    /// The offset behind the batch.
    pub(crate) end: Offset,
    pub(crate) room_end: Offset,
    /// The times of the first and the last item.
    pub(crate) times: Option<(Timestamp, Timestamp)>,
    pub(crate) response: Result<(), Failure>,
}

/// What the jobs of one webhook share.
pub(crate) struct Jobs {
    pub(crate) webhook: Webhook,
    pub(crate) cursors: Cursors,
    pub(crate) reads: Reads,
    pub(crate) revocations: watch::Receiver<Arc<Revocations>>,
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) erased_user: ErasedUser,
    /// Empty unless the webhook notifies.
    pub(crate) notified: Mutex<Notified>,
}

impl Jobs {
    pub(crate) async fn scan(self: Arc<Self>, owned: Owned, after: ScanAfter) -> Result<Scanned, Failure> {
        let (jobs, view) = (self.clone(), owned.view());
        // A page is too much work for a runtime thread, even from memory.
        self.reads.wait(move || jobs.cursors.scan(&view, &jobs.webhook, after)).await.map_err(unreadable)
    }

    pub(crate) async fn load(
        self: Arc<Self>,
        owned: Owned,
        life: LifeId,
        first_seen: Option<Offset>,
    ) -> Result<Loaded, Failure> {
        let (jobs, view) = (self.clone(), owned.view());
        let read = move |view: &View| {
            let Some(position) = jobs.cursors.position(view, life, first_seen)? else { return Ok(None) };
            let is_within_copy = returned::is_within_copy(view, life, position.pending.start)?;
            let returned = returned::last_return(view, &jobs.webhook.consumer(), life)?;
            Ok(Some((position, is_within_copy, returned)))
        };
        let Some((position, is_within_copy, returned)) =
            self.reads.read(&view, read).await.map_err(unreadable)?
        else {
            return Ok(Loaded::Gone);
        };
        // A notifying webhook delivers no deletions.
        if is_within_copy && self.webhook.notify.is_none() {
            let webhook = self.webhook.consumer();
            let awaits_deletion = move || returned::awaits_deletion(&view, &webhook, life);
            if self.reads.wait(awaits_deletion).await.map_err(unreadable)? {
                return Ok(Loaded::AwaitsDeletion);
            }
        }
        Ok(Loaded::Position(position, returned))
    }

    pub(crate) async fn attempt(self: Arc<Self>, owned: Owned, attempt: Attempt) -> Attempted {
        if self.webhook.notify.is_some() {
            // Boxed, so that the tasks of other webhooks stay small.
            return Box::pin(self.notify(owned, attempt)).await;
        }
        let Attempt { room, life, returned, is_deleted, next, end, items_max, .. } = attempt;
        let jobs = self.clone();
        let read = move |view: &View| {
            let batch = read_batch(view, &jobs.webhook, life, next, end, items_max)?;
            Ok((batch, returned::last_return(view, &jobs.webhook.consumer(), life)?))
        };
        let mut batch = match self.reads.read(&owned.view(), read).await {
            // A former owner may not have heard of a redaction.
            _ if !owned.is_current() => return Attempted::Postponed,
            Ok((_, last_return)) if last_return != returned => return Attempted::Outdated,
            Ok((Some(batch), _)) if is_deleted && batch.deletion.is_none() => return Attempted::Outdated,
            Ok((Some(batch), _)) => batch,
            Ok((None, _)) => return self.forget(&owned, (life, returned), next).await,
            Err(error) => return Attempted::Unreadable(unreadable(error)),
        };
        // The receiver keeps old messages under the name, and must drop them.
        for item in &mut batch.items {
            let Attributes { kind: ItemKind::Erasure, user: Some(alias), .. } = item.attributes() else {
                continue;
            };
            if let Some(user) = alias.is_alias().then(|| (self.erased_user)(&alias)).flatten() {
                item.rename(&alias, &user);
            }
        }
        let (missed, end, room_end) = (batch.missed.clone(), batch.end(), batch.room_end);
        let cause = match batch.deletion {
            Some(_) => "deleting the room",
            None if self.webhook.next_skip(life, next) == Some(next) => "an operator",
            None => "retention",
        };
        let times = batch.items.first().zip(batch.items.last()).map(|(first, last)| (first.time, last.time));
        let request = match request::build(&self.webhook, (&room, life, returned), batch, owned.now()) {
            Ok(request) => request,
            Err(error) => return Attempted::Unreadable(unencodable(&error)),
        };
        match self.post(&owned, request).await {
            Some(response) => Attempted::Sent(Sent { missed, cause, end, room_end, times, response }),
            None => Attempted::Postponed,
        }
    }

    /// Removes the row of a deletion that was delivered or skipped, or is obsolete.
    async fn forget(
        &self,
        owned: &Owned,
        (life, returned): (LifeId, Option<Timestamp>),
        next: Offset,
    ) -> Attempted {
        let webhook = self.webhook.consumer();
        let read = move |view: &View| {
            let room = DeletedRoom::read(view, &webhook, life)?;
            // Otherwise it is a later deletion of the life.
            let Some(room) = room.filter(|room| room.returned <= returned) else { return Ok(None) };
            let lost = returned::lost_if_obsolete(view, &room, next)?;
            Ok(Some((room.removal(&webhook, life), lost)))
        };
        let (removal, lost) = match self.reads.read(&owned.view(), read).await {
            Ok(Some(found)) => found,
            Ok(None) => return Attempted::Gone,
            Err(error) => return Attempted::Unreadable(unreadable(error)),
        };
        match store_position(owned, removal).await {
            Ok(true) => lost.map_or(Attempted::Gone, Attempted::Returned),
            Ok(false) => Attempted::Postponed,
            Err(failure) => Attempted::Unreadable(failure),
        }
    }

    /// `None`: the ownership ended first.
    async fn post(&self, owned: &Owned, request: Request) -> Option<Result<(), Failure>> {
        tokio::select! {
            response = timeout(REQUEST_TIMEOUT, self.transport.post(&self.webhook.url, request)) => {
                Some(response.unwrap_or(Err(Failure::Timeout)))
            }
            () = owned.lost() => None,
        }
    }

    /// Stores `next` as the first pending offset. `Ok(false)`: the shard is changing its owner.
    pub(crate) async fn save(
        self: Arc<Self>,
        owned: Owned,
        (room, life): (RoomName, LifeId),
        next: Offset,
    ) -> Result<bool, Failure> {
        store_position(&owned, self.cursors.store(room, life, next)).await
    }
}

/// `Ok(false)`: the shard is changing its owner.
async fn store_position(owned: &Owned, command: Command) -> Result<bool, Failure> {
    let (sender, outcome) = oneshot::channel();
    let done = Completion::new(move |outcome| drop(sender.send(outcome)));
    owned.submit(command, done).await;
    let failed = |why: String| Err(Failure::Storage(format!("cannot store the cursor: {why}")));
    match outcome.await {
        // A deleted room needs no cursor.
        Ok(Ok(Outcome::Refused(Refusal::NotFound | Refusal::Recreated { .. }))) => Ok(true),
        Ok(Ok(Outcome::Refused(refusal))) => failed(refusal.to_string()),
        Ok(Ok(_)) => Ok(true),
        Ok(Err(error @ (SubmitError::DiskFull | SubmitError::ReadOnly))) => failed(error.to_string()),
        Ok(Err(SubmitError::NotProposed | SubmitError::Unknown(_))) | Err(_) => Ok(false),
    }
}

fn unencodable(error: &serde_json::Error) -> Failure {
    Failure::Storage(format!("cannot encode the items: {error}"))
}

fn unreadable(error: RowsError) -> Failure {
    Failure::Storage(error.to_string())
}
