//! One round of a room's queue: run the waiting publishes, propose them, and answer them.
//!
//! The app runs each publish on the result of the one before. All are proposed, and the next round begins when the log has answered.
//! Each proposal names the offset that the app saw; the log refuses it if the room is elsewhere, and the publish runs again. So a round
//! may start from the state that the last one left, without reading the rows, and may run a publish that is already stored: the log
//! answers that one as a duplicate. That offset does not count grants, revocations and erasures, because commands append those at any time.
//!
//! A refusal goes through the log too. The log answers as it would without an app, or else reports the room's state. If that is the state
//! that the app saw, the refusal stands. So no message is refused that an earlier attempt has stored or may still store. Nor is a copy
//! accepted later: the log remembers the refusal, and the queue remembers its last refusals with their reasons.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use roomkeeper_host::{Completion, Sequence, SubmitError, View};
use roomkeeper_owner::AppRuntime;
use roomkeeper_room::read::{self, RoomInfo};
use roomkeeper_room::{Command, GrantChange, Outcome, Publish, Ran, Refusal, RowsError};
use roomkeeper_sabotage::{self as sabotage, Bug};
use roomkeeper_sandbox::{Accepted, Error as RunError, Outcome as Handling, Refusal as AppRefusal, Run};
use roomkeeper_types::{
    Access, AppName, AppVersion, Handled, ItemKind, LifeId, MessageId, Offset, ReservedName, RoomName,
    Timestamp, Via,
};
use tokio::sync::oneshot;
use tokio::task::unconstrained;
use tokio::time::{Instant, timeout, timeout_at};

use super::screen::{Facts, Query, Screened, target_of};
use super::{Job, Queue, bytes_of};
use crate::executor::READ_MAX;
use crate::executor::rows::RoomRows;
use crate::metrics::EventOutcome;

/// Bytes of data after which a round takes no more publishes.
const ROUND_BYTES: usize = 4 << 20;

/// Refusals that a queue remembers. For a copy that comes after that many others, the app runs again.
const REFUSALS_MAX: usize = 256;

/// The room as a round finds it.
pub(super) struct Found {
    /// Its state, as [`Ran::upon`] names it. `None`: there is no room yet.
    at: Option<(LifeId, Offset)>,
    /// Its access, or the one that the round creates it with.
    access: Access,
    /// The app that handles what is published there, and the version that did so last.
    app: Option<(AppName, AppVersion)>,
    /// Whether it was read just now, and the ids of the waiting publishes with it.
    is_read: bool,
}

impl Found {
    fn new(info: Option<RoomInfo>) -> Self {
        let at = info.as_ref().map(|info| (info.life, Offset(info.next.get() - info.admin_items)));
        let access = info.as_ref().map(|info| info.options.access).unwrap_or_default();
        let app = info.and_then(|info| info.app).map(|app| (app.name, app.version));
        Self { at, access, app, is_read: true }
    }

    fn life(&self) -> Option<LifeId> {
        self.at.map(|(life, _)| life)
    }

    /// The version that changed the room's rows last, if there is one.
    fn ran_last(&self) -> Option<AppVersion> {
        self.app.as_ref().map(|(_, version)| *version).filter(|version| *version > AppVersion::default())
    }
}

/// What becomes of a publish before it is proposed.
enum Verdict {
    /// The log answers it without the app.
    Skipped,
    /// It is stored without the app.
    Own,
    Accepted(Accepted),
    Refused(AppRefusal),
}

/// A publish that the log has not answered yet.
struct Proposed {
    /// What the room is if all before it went as expected.
    upon: Option<(LifeId, Offset)>,
    /// The app ran, and the room changes.
    is_accepted: bool,
    refusal: Option<AppRefusal>,
    settled: oneshot::Receiver<Settled>,
}

/// The log's outcome for a publish.
enum Settled {
    /// It is stored, and answered.
    Answered,
    /// The queue has to answer it.
    Open(Box<Job>, Result<Outcome, SubmitError>),
}

/// Whether a publish was stored, and not before.
fn is_new(outcome: &Result<Outcome, SubmitError>) -> bool {
    matches!(outcome, Ok(Outcome::Published { duplicates, .. }) if !duplicates[0])
}

impl Queue {
    /// Runs what waits, as far as possible, and answers it.
    ///
    /// # Errors
    /// A publish failed, or nothing can be run now.
    pub(super) async fn round(&mut self) -> Result<(), SubmitError> {
        self.expire();
        self.refuse_copies();
        if self.waiting.is_empty() {
            return Ok(());
        }
        let allowed = self.take_turns();
        let mut found = match self.left.take() {
            Some(left) => left,
            None => self.look().await?,
        };
        let app = found.app.as_ref().map(|(app, _)| app.clone()).or_else(|| self.apps.named_by(&self.room));
        let app = app.or_else(|| self.apps.awaited_by(&self.room, self.owned.now()));
        let app = app.ok_or_else(|| SubmitError::Unknown("the room has no app any more".to_owned()))?;
        let ran_last = found.ran_last();
        if !self.apps.is_given_up(&app, self.owned.now()) {
            self.apps.wait_for(&app, ran_last.unwrap_or_default()).await?;
            if found.at.is_none() {
                // The first publish creates the room.
                let asked = self.waiting.front().and_then(|job| job.publish.create);
                found.access = match asked.map(|options| options.access) {
                    Some(Access::Granted) => Access::Granted,
                    _ => self.apps.declared_access(&app).await?,
                };
            }
        }
        if self.life != Some(found.life()) || self.app.as_ref() != Some(&app) {
            self.generation = self.apps.generations.fetch_add(1, Ordering::Relaxed);
            (self.app, self.life) = (Some(app.clone()), Some(found.life()));
        }

        // A room that has no app yet also takes publishes past it.
        let most = if self.is_certain && ran_last.is_some() { allowed } else { 1 };
        let now = self.owned.now();
        let verdicts = self.judge(&app, &found, now, self.count(most)).await?;
        if verdicts.is_empty() {
            return Ok(());
        }
        // Without tokio's cooperative yield after a few dozen submissions: the shard would propose those, and the rest would wait for their
        // commit.
        let (proposed, left) = unconstrained(self.propose(&app, found, now, verdicts)).await;
        // An entry of unknown outcome may have been applied since the room was read. Only a publish that the log stores as new
        // proves that none was.
        let is_confirmed = self.is_certain || proposed.iter().all(|publish| publish.is_accepted);
        let is_as_expected = self.answer(&app, proposed).await? && is_confirmed;
        if !is_confirmed {
            self.life = None;
        }
        // Of a room that was created by now, the queue does not know the life.
        self.left = Some(Found { is_read: false, ..left }).filter(|left| is_as_expected && left.at.is_some());
        Ok(())
    }

    /// Reads the room's state, and which waiting publishes it has stored already.
    async fn look(&mut self) -> Result<Found, SubmitError> {
        let name = self.room.clone();
        let ids = |job: &Job| job.publish.messages.iter().map(|new| new.id).collect::<Vec<_>>();
        let ids: Vec<_> = self.waiting.iter().map(|job| ids(job)).collect();
        let read = move |view: &View| {
            let info = read::room(view, &name)?;
            let life = info.as_ref().map(|info| info.life);
            let is_known = |ids: &Vec<MessageId>| -> Result<bool, RowsError> {
                let Some(life) = life else { return Ok(false) };
                for id in ids {
                    if read::knows(view, life, *id)? {
                        return Ok(true);
                    }
                }
                Ok(false)
            };
            let known = ids.iter().map(is_known).collect::<Result<Vec<_>, _>>()?;
            Ok((info, known))
        };
        let (info, known) = self.read(read).await?;
        self.waiting.iter_mut().zip(known).for_each(|(job, is_known)| job.is_known = is_known);
        Ok(Found::new(info))
    }

    /// Decides which of the first `count` publishes the app sees. May decide about fewer, but about one at least.
    async fn screen(
        &mut self,
        app: &AppName,
        found: &Found,
        now: Timestamp,
        count: usize,
    ) -> Result<Vec<Screened>, SubmitError> {
        let queries: Vec<_> = self.waiting.iter().take(count).map(|job| Query::of(job)).collect();
        let facts = match found.life().filter(|_| !queries.iter().all(Query::is_empty)) {
            Some(life) => self.read(move |rows| Facts::read(rows, life, &queries, now)).await?,
            None => Facts::default(),
        };
        let (count, absence) = (facts.overflow.unwrap_or(count).max(1), self.apps.absence(app, now));
        Ok(self.waiting.iter().take(count).map(|job| facts.screen(job, found.access, absence)).collect())
    }

    async fn read<T: Send + 'static>(
        &mut self,
        read: impl Fn(&View) -> Result<T, RowsError> + Send + 'static,
    ) -> Result<T, SubmitError> {
        let view = self.owned.view();
        match timeout(READ_MAX, self.apps.reads.read(&view, read)).await {
            Ok(Ok(found)) => Ok(found),
            Ok(Err(error)) => {
                tracing::error!(room = %self.room, %error, "rows are unreadable");
                Err(unreadable())
            }
            Err(_) => Err(unreadable()),
        }
    }

    /// How many publishes the round takes: at least one.
    fn count(&self, most: usize) -> usize {
        let (mut ids, mut bytes) = (HashSet::new(), 0);
        let fits = |job: &&Job| {
            bytes += bytes_of(&job.publish);
            // The same message again is known when this round is over.
            let is_new = job.publish.messages.iter().all(|new| ids.insert(new.id));
            // Targets are read from the rows, so one that this round appends or redacts has to be applied first.
            let is_applied = job.publish.messages.iter().filter_map(target_of).all(|(kind, id)| match kind {
                ItemKind::Redaction => ids.insert(id),
                _ => !ids.contains(&id),
            });
            is_new && is_applied && bytes <= ROUND_BYTES
        };
        self.waiting.iter().take(most).map(Box::as_ref).take_while(fits).count().max(1)
    }

    /// Lets the app handle the first `count` publishes. Returns a verdict on each, or on fewer: on none if they were refused, or are
    /// overdue.
    async fn judge(
        &mut self,
        app: &AppName,
        found: &Found,
        now: Timestamp,
        count: usize,
    ) -> Result<Vec<Verdict>, SubmitError> {
        let (mut decided, mut publishes) = (Vec::new(), Vec::new());
        for screened in self.screen(app, found, now, count).await? {
            decided.push(match screened {
                Screened::Open(events) => {
                    publishes.push(events);
                    None
                }
                Screened::Skipped => Some(Verdict::Skipped),
                Screened::Own => Some(Verdict::Own),
                Screened::Refused(refusal) => Some(Verdict::Refused(refusal)),
            });
        }
        let told_by = |publish: &Publish| (publish.via == Via::Room).then(|| publish.from.clone());
        let senders: Vec<_> = self.waiting.iter().take(count).map(|job| told_by(&job.publish)).collect();
        let mut handled = Vec::new().into_iter();
        if !publishes.is_empty() {
            let run = Run {
                app: app.clone(),
                room: self.room.clone(),
                access: found.access,
                generation: self.generation,
                next: found.at.map_or(Offset::FIRST, |(_, next)| next),
                is_settled: true,
                ran_last: found.ran_last(),
                now,
                publishes,
            };
            // Should they be newer than what the round found, the log refuses what ran upon them.
            let owned = self.owned.clone();
            let rows =
                RoomRows { view: move || owned.view(), life: found.life(), reads: self.apps.reads.clone() };
            let last = self.waiting.iter().take(count).map(|job| job.deadline).max();
            let deadline = last.unwrap_or_else(Instant::now);
            let begun = Instant::now();
            let ran = timeout_at(deadline, self.apps.runner.run(run, Arc::new(rows))).await;
            self.apps.metrics.run_duration.observe(begun.elapsed());
            handled = match ran {
                Ok(Ok(handled)) => handled.into_iter(),
                Ok(Err(RunError::Rests(rest))) => {
                    // What is stored already needs no app. The next round finds out what that is.
                    if !found.is_read {
                        return Ok(Vec::new());
                    }
                    self.refuse_new(rest);
                    return Ok(self.waiting.iter().take(count).map(|_| Verdict::Skipped).collect());
                }
                Ok(Err(error)) => return Err(SubmitError::Unknown(error.to_string())),
                Err(_) => {
                    // The worker may have run them, and know rows that are not written.
                    self.life = None;
                    return Ok(Vec::new());
                }
            };
        }
        let verdict = |decided: Option<Verdict>| {
            decided.or_else(|| match handled.next()? {
                Handling::Accepted(accepted) => Some(Verdict::Accepted(accepted)),
                Handling::Refused(refusal) => Some(Verdict::Refused(refusal)),
                Handling::Unsettled | Handling::Unreadable => None,
            })
        };
        let mut verdicts: Vec<_> = decided.into_iter().map_while(verdict).collect();
        // Asked once for each app: the answer may take until that app has loaded.
        let mut private = BTreeMap::new();
        for (verdict, from) in verdicts.iter_mut().zip(senders) {
            if let Verdict::Accepted(accepted) = verdict
                && from.as_ref().is_some_and(|from| *from == ReservedName::Erasure.user())
            {
                // The event names the erased user.
                accepted.events.iter_mut().for_each(|event| event.is_private = true);
            }
            let app = from.and_then(|from| from.as_str().parse::<RoomName>().ok()?.app());
            let (Verdict::Accepted(accepted), Some(app)) = (verdict, app) else { continue };
            if !private.contains_key(&app) {
                private.insert(app.clone(), self.apps.tells_privately(app.clone()).await);
            }
            accepted.events.iter_mut().for_each(|event| event.is_private |= private[&app]);
        }
        if verdicts.is_empty() { Err(unreadable()) } else { Ok(verdicts) }
    }

    /// Proposes the first publishes, with what the app made of them. Also returns what the room is if all goes as expected.
    async fn propose(
        &mut self,
        app: &AppName,
        mut found: Found,
        now: Timestamp,
        verdicts: Vec<Verdict>,
    ) -> (Vec<Proposed>, Found) {
        let mut proposed = Vec::with_capacity(verdicts.len());
        // Answers keep the order of the publishes.
        let mut are_accepted = true;
        // If the log rejects one publish of the round, it must not store a later one.
        let sequence = Sequence::default();
        for (job, verdict) in self.waiting.drain(..verdicts.len()).zip(verdicts) {
            if let Verdict::Refused(AppRefusal { index, reason, cause, .. }) = &verdict
                && sabotage::is(Bug::GuessedRefusal)
            {
                let (index, reason, id) = (*index, reason.clone(), job.publish.messages[0].id);
                job.done.complete(Ok(Outcome::Refused(Refusal::Invalid {
                    index,
                    id,
                    reason,
                    cause: *cause,
                })));
                continue;
            }
            let before = found.at;
            let mut ran = Ran {
                upon: Some(Ran::NOWHERE),
                app: app.clone(),
                version: AppVersion::default(),
                time: now,
                seed: rand::random(),
                limits: self.apps.limits(app),
                upgrade: Vec::new(),
                handled: Vec::new(),
                grants: Vec::new(),
                is_refusal: false,
            };
            let (mut is_accepted, mut tells, mut refusal) = (false, false, None);
            match verdict {
                Verdict::Skipped => {}
                Verdict::Refused(why) => {
                    if is_final(&job.publish, &why) {
                        ran = Ran { upon: before, is_refusal: true, ..ran };
                    }
                    refusal = Some(why);
                }
                Verdict::Own => {
                    is_accepted = true;
                    let count = job.publish.messages.len() as u64;
                    found.at = before.map(|(life, next)| (life, Offset(next.get() + count)));
                    // The room keeps its version, so that its next event still runs the upgrade.
                    ran = Ran { upon: before, version: found.ran_last().unwrap_or_default(), ..ran };
                }
                Verdict::Accepted(accepted) => {
                    is_accepted = true;
                    tells = accepted.events.iter().any(|event| !event.tells.is_empty());
                    found.at = before.map(|(life, next)| (life, accepted.next(next)));
                    found.app = Some((app.clone(), accepted.version));
                    let Accepted { version, upgrade, events: handled, grants } = accepted;
                    let grants = grants.into_iter().map(|it| GrantChange {
                        user: it.user,
                        actions: it.actions,
                        since: it.since,
                    });
                    ran = Ran { upon: before, version, upgrade, handled, grants: grants.collect(), ..ran };
                }
            }
            ran.handled.resize_with(job.publish.messages.len(), Handled::default);
            let mut publish = Publish { ran: Some(Box::new(ran)), ..job.publish.clone() };
            if let (None, Some(options)) = (before, &mut publish.create) {
                options.access = found.access;
            }
            are_accepted &= is_accepted;
            let (settle, settled) = oneshot::channel();
            let (apps, shard) = (self.apps.clone(), self.owned.shard());
            let trace = job.done.trace().clone();
            trace.end_stage("app");
            let arrived = job.done.arrival();
            let done = move |outcome: Result<Outcome, SubmitError>| {
                let is_new = is_new(&outcome);
                if is_new {
                    apps.metrics.events.of(EventOutcome::Accepted).inc_by(job.publish.messages.len() as u64);
                }
                if is_new && tells {
                    apps.told[shard.0 as usize].notify_one();
                }
                let settled = if is_new && are_accepted {
                    // Here, as the client waits for it.
                    job.done.complete(outcome);
                    Settled::Answered
                } else {
                    Settled::Open(job, outcome)
                };
                // The queue may have ended with its node.
                drop(settle.send(settled));
            };
            let done = Completion::new(done).in_sequence(sequence.clone()).traced(trace).arrived_at(arrived);
            self.owned.submit(Command::Publish(publish), done).await;
            proposed.push(Proposed { upon: before, is_accepted, refusal, settled });
        }
        (proposed, found)
    }

    /// Answers what the log has decided, if that is still to be done. What ran upon another state waits again, before the
    /// others. Returns whether the room is now what the queue expects.
    ///
    /// # Errors
    /// A publish failed.
    async fn answer(&mut self, app: &AppName, proposed: Vec<Proposed>) -> Result<bool, SubmitError> {
        let (mut as_expected, mut failure) = (true, None);
        let mut again = Vec::new();
        for Proposed { upon, is_accepted, refusal, settled } in proposed {
            let (job, outcome) = match settled.await {
                Ok(Settled::Answered) => continue,
                Ok(Settled::Open(job, outcome)) => (job, outcome),
                Err(_) => {
                    as_expected = false;
                    failure.get_or_insert_with(|| SubmitError::Unknown("it was dropped".to_owned()));
                    continue;
                }
            };
            match (outcome, refusal) {
                (Ok(Outcome::Refused(Refusal::Stale { now, .. })), Some(refusal))
                    if as_expected && now == upon =>
                {
                    let refusal = self.refused(app, &job.publish, refusal);
                    job.done.complete(Ok(Outcome::Refused(refusal)));
                }
                (Ok(Outcome::Refused(Refusal::Stale { .. } | Refusal::NeedsApp(_))), _) => {
                    as_expected &= !is_accepted;
                    match &failure {
                        None => again.push(job),
                        Some(error) => job.done.complete(Err(SubmitError::clone(error))),
                    }
                }
                (outcome, _) => {
                    as_expected &= !is_accepted || is_new(&outcome);
                    if let Err(error) = &outcome {
                        failure.get_or_insert_with(|| error.clone());
                    }
                    job.done.complete(outcome);
                }
            }
        }
        if !as_expected {
            // The worker knows rows that were not written.
            self.life = None;
        }
        let is_known = as_expected && again.is_empty();
        for job in again.into_iter().rev() {
            self.waiting.push_front(job);
        }
        // What was proposed before is applied now, or never will be.
        self.is_certain = failure.is_none();
        failure.map_or(Ok(is_known), Err)
    }

    /// The answer for the publisher, which is remembered for copies. What is wrong with the app is for its author.
    fn refused(&mut self, app: &AppName, publish: &Publish, refusal: AppRefusal) -> Refusal {
        let is_final = is_final(publish, &refusal);
        let AppRefusal { index, reason, cause, fault } = refusal;
        let outcome = if fault.is_some() { EventOutcome::Failed } else { EventOutcome::Refused };
        self.apps.metrics.events.of(outcome).inc();
        if let Some(fault) = fault {
            self.apps.log(app, Some(&self.room), fault);
        }
        let id = publish.messages.get(index as usize).map_or(MessageId([0; 16]), |new| new.id);
        let refusal = Refusal::Invalid { index, id, reason, cause };
        if is_final {
            if self.refusals.len() == REFUSALS_MAX {
                self.refusals.pop_front();
            }
            self.refusals.push_back((publish.messages.iter().map(|new| new.id).collect(), refusal.clone()));
        }
        refusal
    }
}

/// Whether a refusal holds for copies. The outbox sends an event again that the app failed at, but alone.
fn is_final(publish: &Publish, refusal: &AppRefusal) -> bool {
    refusal.fault.is_none() || publish.via == Via::Client || publish.messages.len() > 1
}

fn unreadable() -> SubmitError {
    SubmitError::Unknown("the room's rows cannot be read now".to_owned())
}
