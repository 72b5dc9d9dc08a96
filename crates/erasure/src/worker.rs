//! Carries out the running erasures in the shards that this node owns, one shard at a time.
//!
//! Each record holds its pending shards and their checkpoints. Every step is idempotent, so after a failure or a change of owner the
//! shard continues from its checkpoint, or starts the stage over if it has none.

use std::sync::Arc;
use std::time::Duration;

use futures::future::try_join_all;
use roomkeeper_auth::Identity;
use roomkeeper_cluster::{
    Completion, JobKind, Node, OperateError, Ownership, RecordTable, Route, SubmitError,
};
use roomkeeper_export::removals::erased_event;
use roomkeeper_host::Deadline;
use roomkeeper_owner::{Call, Rooms, publish_of};
use roomkeeper_protocol::ErrorCode;
use roomkeeper_room::{
    Command, Delete, Due, Erase, Membership, MembershipChange, Outcome, Refusal, RowsError,
};
use roomkeeper_room::{read, trash};
use roomkeeper_types::{
    LifeId, MessageId, NameError, ReservedName, RoomName, ShardId, Timestamp, UserId, Via,
};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

use crate::checkpoint::Checkpoint;
use crate::record::{self, Counts, Erasure, Stage};
use crate::steps::{STEP_MAX, Step, empty_step};
use crate::survey::{Survey, USERS_MAX, Work};
use crate::walk::{self, Bookmark, Position};

/// Pending events in one read.
const TELL_BYTES_MAX: usize = 1 << 20;
/// Between two checks for work, while any erasure is running.
const POLL: Duration = Duration::from_millis(250);
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// After this long, a shard that waits for its outbox reports that, and lets the other shards go first.
const OUTBOX_WAIT_MAX: Duration = Duration::from_secs(120);
/// Attempts to tell an app that cannot run at the moment.
const TELL_ATTEMPTS: u32 = 4;
/// How long a revocation may take to reach all nodes.
const REVOCATION_SPREAD: Duration = Duration::from_secs(1);
/// The least time between two checkpoints.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(1);
/// After a checkpoint, a walk works at least this many times as long as saving took. That limits the load on meta.
const WORK_PER_CHECKPOINT: u32 = 20;

/// Why a shard's stage was interrupted.
#[derive(Debug, thiserror::Error)]
enum Error {
    #[error(transparent)]
    Walk(#[from] walk::Error),
    #[error(transparent)]
    Shard(#[from] SubmitError),
    #[error(transparent)]
    Rows(#[from] RowsError),
    #[error(transparent)]
    Record(#[from] OperateError),
    #[error(transparent)]
    Name(#[from] NameError),
    #[error("a step had the unexpected outcome {0:?}")]
    Outcome(Box<Outcome>),
    #[error("an app does not take the events for the user's private rooms: see `roomkeeper app logs`")]
    Undelivered,
}

/// Works until the node stops.
pub(crate) async fn run(node: Node, rooms: Arc<Rooms>) {
    let mut changes = node.watch_records(&[RecordTable::Erasures]);
    let mut running = Vec::new();
    let status = node.jobs().job(JobKind::Erasure, "");
    loop {
        let change = if running.is_empty() { changes.next_change().await } else { changes.take_change() };
        if let Some(current) = change {
            running = match record::all(&node, &current) {
                Ok(all) => all,
                Err(error) => {
                    tracing::error!(%error, "no erasure can continue on this node");
                    status.fail(error);
                    running.clear();
                    continue;
                }
            };
            running.retain(|erasure| erasure.finished.is_none());
        }
        let mut is_idle = true;
        let mut has_failed = false;
        for shard in node.shards().iter() {
            let Route::Owned(owned) = node.route(shard) else { continue };
            // A publish that was accepted before the revocation may wait this long for its room's owner.
            let settling = rooms.config().hold + REVOCATION_SPREAD;
            let Some((stage, jobs)) = next_batch(&running, shard, node.clock().now(), settling) else {
                continue;
            };
            is_idle = false;
            if let Err(error) = (Worker { node: &node, rooms: &rooms, owned }).run(stage, jobs).await {
                tracing::warn!(%shard, %error, "an erasure was interrupted in this shard, and will continue from its checkpoint");
                status.fail(format_args!("{shard}: {error}"));
                has_failed = true;
                sleep(RETRY_PAUSE).await;
            } else {
                status.succeed_in_part();
            }
        }
        if !has_failed {
            status.clear_error();
        }
        if is_idle && !running.is_empty() {
            sleep(POLL).await;
        }
    }
}

/// The oldest erasures that wait for the shard in the same stage, among those that have run for `settling`.
fn next_batch(
    running: &[Erasure],
    shard: ShardId,
    now: Timestamp,
    settling: Duration,
) -> Option<(Stage, Vec<Erasure>)> {
    let is_settled =
        |job: &Erasure| Duration::from_millis(now.millis().abs_diff(job.began.millis())) >= settling;
    let due = running.iter().filter(|job| is_settled(job) && job.pending.contains(&shard));
    let stage = due.clone().next()?.stage;
    Some((stage, due.filter(|job| job.stage == stage).take(USERS_MAX).cloned().collect()))
}

/// Works in one shard.
struct Worker<'a> {
    node: &'a Node,
    rooms: &'a Arc<Rooms>,
    owned: Ownership,
}

impl Worker<'_> {
    async fn run(&self, stage: Stage, candidates: Vec<Erasure>) -> Result<(), Error> {
        let shard = self.owned.shard();
        // This node's records may be old, and the name may belong to a new user by now.
        let mut jobs = Vec::new();
        for job in candidates {
            let current = record::confirm(self.node, &job.user).await?;
            jobs.extend(current.filter(|current| current.awaits(&job, shard)));
        }
        // One walk has one position. Jobs that are elsewhere get a later walk.
        let bookmark = |job: &Erasure| self.checkpoint(job).map(|checkpoint| checkpoint.at);
        let start = jobs.first().and_then(bookmark);
        jobs.retain(|job| bookmark(job) == start);
        // A walk also has one rule for unknown authors.
        let reaches_unknown_authors = jobs.first().is_some_and(|job| job.reaches_unknown_authors);
        jobs.retain(|job| job.reaches_unknown_authors == reaches_unknown_authors);
        self.owned.refuse_waiting(jobs.iter().map(|job| job.user.clone()));
        // This command does nothing but wait for the entry in flight, so that the walk finds its content.
        self.submit(Command::Sweep(Vec::new())).await?;
        let mut counts = vec![Counts::default(); jobs.len()];
        match stage {
            _ if jobs.is_empty() => {}
            Stage::Rooms => {
                self.erase_in_rooms(&jobs, &mut counts).await?;
                self.wait_for_outbox(&jobs).await?;
            }
            Stage::PrivateRooms => {
                for (job, counts) in jobs.iter().zip(&mut counts) {
                    self.delete_private_rooms(&job.user, counts).await?;
                    self.purge_private_rooms(&job.user, counts).await?;
                    self.request_scrub(&job.user).await?;
                }
            }
        }
        for (job, counts) in jobs.iter().zip(&counts) {
            let complete = |stored: Erasure| match stored.awaits(job, shard) {
                true => stored.complete(shard, counts, self.node.clock().now()),
                false => stored,
            };
            record::update(self.node, &job.user, |stored| stored.map(complete)).await?;
        }
        Ok(())
    }

    fn checkpoint<'j>(&self, job: &'j Erasure) -> Option<&'j Checkpoint> {
        job.checkpoint(self.owned.shard(), self.owned.generation())
    }

    /// Walks the shard from the jobs' common checkpoint.
    async fn erase_in_rooms(&self, jobs: &[Erasure], counts: &mut [Counts]) -> Result<(), Error> {
        let reaches_unknown_authors = jobs.iter().any(|job| job.reaches_unknown_authors);
        let (users, aliases) = jobs.iter().map(|job| (job.user.clone(), job.alias.clone())).unzip();
        let mut survey = Survey::new(users, reaches_unknown_authors).with_aliases(aliases);
        let mut next = Some(Position::default());
        for (index, job) in jobs.iter().enumerate() {
            if let Some(checkpoint) = self.checkpoint(job) {
                next = Some(checkpoint.at.into());
                survey.restore(index, checkpoint.findings);
                counts[index] = checkpoint.counts.clone();
            }
        }
        let mut save_at = Instant::now() + CHECKPOINT_INTERVAL;
        while let Some(from) = next {
            if Instant::now() >= save_at {
                let began = Instant::now();
                if let Err(error) = self.save_checkpoints(jobs, (&from).into(), &survey, counts).await {
                    tracing::warn!(shard = %self.owned.shard(), %error, "cannot save the progress of an erasure");
                }
                save_at = Instant::now() + CHECKPOINT_INTERVAL.max(began.elapsed() * WORK_PER_CHECKPOINT);
            }
            (survey, next) = walk::paced_page((&self.owned, self.rooms.reads()), from, survey).await?;
            for ((life, room, index), work) in survey.take_work() {
                self.erase_in_room((&room, life), &jobs[index], work, &mut counts[index]).await?;
            }
        }
        Ok(())
    }

    /// All work that `survey` has found must be committed.
    async fn save_checkpoints(
        &self,
        jobs: &[Erasure],
        at: Bookmark,
        survey: &Survey,
        counts: &[Counts],
    ) -> Result<(), OperateError> {
        let shard = self.owned.shard();
        let generation = self.owned.generation();
        // Together, so that a crash rarely leaves the jobs at different places, from which each needs its own walk.
        let saves = jobs.iter().enumerate().map(|(index, job)| {
            let checkpoint = Checkpoint {
                generation,
                at,
                findings: survey.findings(index),
                counts: counts[index].clone(),
            };
            record::update(self.node, &job.user, move |stored| {
                stored.map(|stored| {
                    if stored.awaits(job, shard) { stored.advance(shard, &checkpoint) } else { stored }
                })
            })
        });
        try_join_all(saves).await.map(drop)
    }

    async fn erase_in_room(
        &self,
        (room, life): (&RoomName, LifeId),
        job: &Erasure,
        work: Work,
        counts: &mut Counts,
    ) -> Result<(), Error> {
        // First, because every step revokes the grant.
        if job.deletes_empty_groups && work.may_manage {
            self.disband(room, &job.user).await?;
        }
        let mut locked_out = Vec::new();
        if work.may_manage && work.alias.is_some() {
            let (store, user) = (self.owned.read().await?, job.user.clone());
            locked_out =
                self.rooms.reads().wait(move || read::candidates(&store.view(), life, &user)).await?;
            locked_out.retain(|member| self.rooms.access().standing(member).locked_out);
        }
        for step in work.steps(room, life, &job.user) {
            match step {
                Step::Erase(erase) => {
                    counts.messages += self.erase(Erase { locked_out: locked_out.clone(), ..erase }).await?;
                }
                Step::DeleteSession => counts.sessions += u64::from(self.delete(room.clone(), life).await?),
                Step::TellApp { is_last: true } => self.tell_app((room, life), job, counts).await?,
                Step::TellApp { is_last: false } => {
                    self.tell_app((room, life), job, &mut Counts::default()).await?
                }
            }
        }
        counts.cursors += work.consumers.len() as u64;
        counts.holds += work.holds.len() as u64;
        counts.grants += u64::from(work.last.is_some_and(|last| last.has_grant));
        Ok(())
    }

    /// An app that fails must not hold up the erasure, so its failure is counted instead of returned.
    async fn tell_app(
        &self,
        (room, life): (&RoomName, LifeId),
        job: &Erasure,
        counts: &mut Counts,
    ) -> Result<(), Error> {
        let publish = publish_of([(job.id, erased_event(&job.user))], Some(life));
        let sender = Identity::of_app(&ReservedName::Erasure.room(), Via::Room);
        for attempt in 1..=TELL_ATTEMPTS {
            let deadline = Deadline::of_publish(&self.rooms.config(), Instant::now(), None);
            let Err(failure) = self.rooms.publish(Call::new(room, deadline), &sender, &publish).await else {
                counts.apps_told += 1;
                return Ok(());
            };
            let code = failure.error.code;
            if !self.owned.is_current() {
                return Err(SubmitError::NotProposed.into());
            } else if self.purge(life).await? || matches!(code, ErrorCode::NotFound | ErrorCode::Recreated) {
                return Ok(());
            } else if code.is_retryable() && attempt < TELL_ATTEMPTS {
                sleep(RETRY_PAUSE).await;
            } else if code.is_retryable() || failure.has_app_failed() {
                tracing::warn!(%room, error = %failure.error, "the room's app did not handle an erasure");
                counts.add_failure(room);
                return Ok(());
            } else {
                break;
            }
        }
        counts.apps_refused += 1;
        Ok(())
    }

    /// Waits until the outbox has delivered this shard's due events for the users' private rooms. Those that apps have told
    /// would create the rooms again.
    async fn wait_for_outbox(&self, jobs: &[Erasure]) -> Result<(), Error> {
        let (now, mut after) = (self.owned.now(), None::<Due>);
        let began = Instant::now();
        loop {
            let (store, from) = (self.owned.read().await?, after.clone());
            let read = move || read::tells(&store, Timestamp(0)..=now, from.as_ref(), TELL_BYTES_MAX);
            let tells = self.rooms.reads().wait(read).await?;
            if tells.is_empty() {
                return Ok(());
            }
            for (due, tell) in tells {
                if tell.via() != Via::Timer && jobs.iter().any(|job| tell.to.belongs_to(&job.user)) {
                    if began.elapsed() > OUTBOX_WAIT_MAX {
                        return Err(Error::Undelivered);
                    }
                    sleep(POLL).await;
                    break;
                }
                after = Some(due);
            }
        }
    }

    async fn delete_private_rooms(&self, user: &UserId, counts: &mut Counts) -> Result<(), Error> {
        let mut after = None::<RoomName>;
        loop {
            let store = self.owned.read().await?;
            let user = user.clone();
            let read = move || walk::private_rooms(&store.view(), &user, after.as_ref(), STEP_MAX);
            let names = self.rooms.reads().wait(read).await?;
            for (room, life) in names.found {
                counts.private_rooms += u64::from(self.delete(room, life).await?);
            }
            let Some(next) = names.next else { return Ok(()) };
            after = Some(next);
        }
    }

    async fn purge_private_rooms(&self, user: &UserId, counts: &mut Counts) -> Result<(), Error> {
        loop {
            let store = self.owned.read().await?;
            let user = user.clone();
            let read = move || walk::trashed_private_rooms(&store.view(), &user, STEP_MAX);
            let lives = self.rooms.reads().wait(read).await?;
            if lives.is_empty() {
                return Ok(());
            }
            for life in lives {
                counts.private_rooms += u64::from(self.purge(life).await?);
            }
        }
    }

    /// Purges a room if it is in the trash, and returns whether it was. No app runs there, so nothing else removes a user from its rows.
    async fn purge(&self, life: LifeId) -> Result<bool, Error> {
        let store = self.owned.read().await?;
        if self.rooms.reads().wait(move || trash::find(&store, life)).await?.is_none() {
            return Ok(false);
        }
        match self.submit(trash::purge([life])).await? {
            Outcome::Swept => Ok(true),
            other => Err(Error::Outcome(other.into())),
        }
    }

    /// Any step makes the replicas scrub their files, which may hold trimmed messages of the user even where no room has any.
    async fn request_scrub(&self, user: &UserId) -> Result<(), Error> {
        let no_life = LifeId { shard: self.owned.shard(), index: u64::MAX, ordinal: 0 };
        match self.submit(Command::Erase(empty_step(ReservedName::Erasure.room(), no_life, user))).await? {
            Outcome::Erased { .. } => Ok(()),
            other => Err(Error::Outcome(other.into())),
        }
    }

    /// Returns how many messages and edits lost their content.
    async fn erase(&self, mut step: Erase) -> Result<u64, Error> {
        let mut earlier = 0;
        loop {
            match self.submit(Command::Erase(step)).await? {
                Outcome::Erased { messages } => return Ok(earlier + messages),
                Outcome::PartlyErased { messages, rest } => {
                    earlier += messages;
                    step = *rest;
                }
                other => return Err(Error::Outcome(other.into())),
            }
        }
    }

    /// Deletes a room as its manager would, if that is this user and no other member is left.
    async fn disband(&self, room: &RoomName, user: &UserId) -> Result<(), Error> {
        // The ownership adds the webhooks.
        let change =
            MembershipChange::Disband { webhooks: Vec::new(), keep_ms: self.rooms.host().keep_deleted_ms() };
        let membership =
            Membership { room: room.clone(), user: user.clone(), seed: MessageId::generate(), change };
        match self.submit(Command::Membership(membership)).await? {
            // After a refusal, the name has no room that the user is alone in.
            Outcome::Deleted { .. } | Outcome::Refused(_) => Ok(()),
            other => Err(Error::Outcome(other.into())),
        }
    }

    /// Returns whether the room still existed.
    async fn delete(&self, room: RoomName, life: LifeId) -> Result<bool, Error> {
        match self.submit(Command::Delete(Delete { room, life: Some(life) })).await? {
            Outcome::Deleted { .. } => Ok(true),
            Outcome::Refused(Refusal::NotFound | Refusal::Recreated { .. } | Refusal::WrongShard(_)) => {
                self.purge(life).await
            }
            other => Err(Error::Outcome(other.into())),
        }
    }

    async fn submit(&self, command: Command) -> Result<Outcome, SubmitError> {
        let (done, outcome) = oneshot::channel();
        self.owned.submit(command, Completion::new(move |result| drop(done.send(result)))).await;
        outcome.await.unwrap_or_else(|_| Err(SubmitError::Unknown("the node is stopping".to_owned())))
    }
}
