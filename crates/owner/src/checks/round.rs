//! One round of a queue: ask the checks about its first publishes, then store or answer these in order.
//!
//! A refusal is definite, so no earlier attempt may be stored, now or later. Before it refuses, a round therefore stores its refusals
//! in the log, and reads the rows again. That proves that this node still owned the room, and that the log has decided every earlier
//! attempt. Later rounds, also those of another owner, find the refusals in the rows.
//!
//! A round ends when the log has answered all that it proposed, so none of those waits in an app's queue either.

use std::sync::Arc;

use futures::future::join_all;
use roomkeeper_host::errors::{self, Outage};
use roomkeeper_host::{Completion, Owned, View};
use roomkeeper_protocol::{Error, ErrorCode, RefusedItem};
use roomkeeper_room::{Command, NewMessage, Outcome, Refuse};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};
use tokio_util::task::TaskTracker;

use super::job::{Job, QueueKey};
use super::screen::{Decision, Subject, screen};
use super::{Check, CheckAnswer, Checks};

/// Refused messages that one error names.
const ITEMS_MAX: usize = 100;

struct Round<'a> {
    checks: &'a Checks,
    key: &'a QueueKey,
    owned: Owned,
    subjects: Arc<[Subject]>,
}

pub(super) async fn run(checks: &Checks, key: &QueueKey, jobs: Vec<Job>) {
    let jobs = end_overdue(jobs);
    let last = jobs.iter().max_by_key(|job| job.deadline).map(|job| (job.owned.clone(), job.deadline));
    let Some((owned, deadline)) = last else { return };
    let subjects: Arc<[Subject]> = jobs.iter().map(Subject::of).collect();
    let round = Round { checks, key, owned, subjects };
    let decided = tokio::select! {
        biased;
        () = round.owned.lost() => Err(errors::no_owner()),
        decided = timeout_at(deadline, round.decide()) => decided.unwrap_or_else(|_| Err(errors::timed_out())),
    };
    let decisions = decided.unwrap_or_else(|error| vec![Decision::Fail(error); round.subjects.len()]);
    round.carry_out(jobs, decisions).await;
}

/// Ends the publishes whose senders no longer wait for them, and returns the others.
fn end_overdue(jobs: Vec<Job>) -> Vec<Job> {
    let now = Instant::now();
    let mut left = Vec::with_capacity(jobs.len());
    for job in jobs {
        if job.deadline <= now {
            job.fail(errors::timed_out());
        } else if job.is_behind_failure() {
            job.fail(errors::fenced());
        } else {
            left.push(job);
        }
    }
    left
}

impl Round<'_> {
    /// One decision for each publish.
    async fn decide(&self) -> Result<Vec<Decision>, Error> {
        let checks = self.checks.of_room(&self.key.room).await;
        if checks.is_empty() {
            return Ok(vec![Decision::Bypass; self.subjects.len()]);
        }
        let mut by_checks: Vec<Option<Decision>> =
            self.subjects.iter().map(|it| it.is_redaction().then_some(Decision::Accept)).collect();
        let mut by_rows = self.read_rows().await?;
        loop {
            let is_open = |place: &usize| by_rows[*place].is_none() && by_checks[*place].is_none();
            let open: Vec<usize> = (0..self.subjects.len()).filter(is_open).collect();
            let answered = self.ask(&checks, &open).await;
            for (place, decision) in open.into_iter().zip(answered) {
                by_checks[place] = Some(decision);
            }
            let merged = merge(&by_rows, &by_checks);
            if merged.iter().flatten().any(is_refusal) {
                self.store_refusals(&merged).await?;
                by_rows = self.read_rows().await?;
            }
            // A publish is open again if its sender has just been allowed to publish.
            let decisions: Option<Vec<Decision>> = merge(&by_rows, &by_checks).into_iter().collect();
            if let Some(decisions) = decisions {
                return Ok(decisions);
            }
        }
    }

    async fn read_rows(&self) -> Result<Vec<Option<Decision>>, Error> {
        let key = self.key.clone();
        let subjects = self.subjects.clone();
        let now = self.owned.now();
        let read = move |rows: &View| screen(rows, &key, &subjects, now);
        let view = self.owned.view();
        self.checks.reads.read(&view, read).await.map_err(|error| errors::unreadable(&error))
    }

    /// Asks all checks at once about the publishes at these places, and returns a decision for each place.
    async fn ask(&self, checks: &[Arc<dyn Check>], places: &[usize]) -> Vec<Decision> {
        if places.is_empty() {
            return Vec::new();
        }
        let messages: Vec<NewMessage> =
            places.iter().flat_map(|place| self.subjects[*place].messages.iter().cloned()).collect();
        let requests: Vec<_> =
            checks.iter().map(|check| check.ask(&self.key.room, &self.key.from, &messages)).collect();
        let answers = join_all(requests).await;
        let mut decisions = Vec::with_capacity(places.len());
        let mut start = 0;
        for place in places {
            let own = &self.subjects[*place].messages;
            decisions.push(combine(&answers, start, own));
            start += own.len();
        }
        decisions
    }

    /// Stores the checks' refusals among the decisions. Returns when the log has also decided all earlier commands of the room.
    async fn store_refusals(&self, decisions: &[Option<Decision>]) -> Result<(), Error> {
        let mut publishes = Vec::new();
        for (subject, decision) in self.subjects.iter().zip(decisions) {
            if let Some(Decision::Refuse(items)) = decision {
                publishes.push((subject.id(self.key), items[0].index));
            }
        }
        let (done, outcome) = oneshot::channel();
        // The round may have ended meanwhile.
        let done = Completion::new(move |outcome| drop(done.send(outcome)));
        self.owned.submit(Command::Refuse(Refuse { room: self.key.room.clone(), publishes }), done).await;
        let outcome = outcome.await.map_err(|_| errors::no_owner())?;
        if let Outcome::Refused(refusal) = outcome.map_err(|error| errors::unsubmitted(&error))? {
            return Err(errors::refused(&refusal));
        }
        Ok(())
    }

    async fn carry_out(&self, jobs: Vec<Job>, decisions: Vec<Decision>) {
        let undecided = TaskTracker::new();
        undecided.close();
        for (job, decision) in jobs.into_iter().zip(decisions) {
            job.trace.end_stage("check");
            if is_refusal(&decision) || matches!(decision, Decision::Fail(_)) {
                // Earlier publishes are answered first: a failure would otherwise leave their results unknown too.
                undecided.wait().await;
            }
            if job.is_behind_failure() {
                job.fail(errors::fenced());
                continue;
            }
            match decision {
                Decision::Bypass => job.store(None).await,
                Decision::Accept => job.store(Some(undecided.token())).await,
                Decision::Probe(life) => job.probe(life, undecided.token()).await,
                Decision::ProbeAsPublish(life) => {
                    job.into_publish().probe(Some(life), undecided.token()).await
                }
                Decision::Forbid(_) | Decision::Refuse(_) if !self.owned.is_current() => {
                    job.fail(errors::no_owner());
                }
                Decision::Forbid(error) => job.refuse(error),
                Decision::Refuse(items) => job.refuse(invalid(items)),
                Decision::Fail(error) => job.fail(error),
            }
        }
        undecided.wait().await;
    }
}

fn invalid(items: Vec<RefusedItem>) -> Error {
    let first = &items[0];
    let text = format!("the room's check refused message {}: {}", first.index, first.reason);
    Error { items, ..Error::new(ErrorCode::Invalid, text) }
}

fn is_refusal(decision: &Decision) -> bool {
    matches!(decision, Decision::Forbid(_) | Decision::Refuse(_))
}

/// The rows decide first: a stored publish is a duplicate, whatever a check says now.
fn merge(by_rows: &[Option<Decision>], by_checks: &[Option<Decision>]) -> Vec<Option<Decision>> {
    let choose = |(rows, checks): (&Option<Decision>, &Option<Decision>)| {
        // The rows have this round's own refusal, without its reasons.
        let is_own = matches!((rows, checks), (Some(Decision::Refuse(_)), Some(Decision::Refuse(_))));
        rows.as_ref().filter(|_| !is_own).or(checks.as_ref()).cloned()
    };
    by_rows.iter().zip(by_checks).map(choose).collect()
}

/// Decides about a publish whose messages begin at `start` in the request. A refusal stands even if another check is unavailable.
fn combine(answers: &[CheckAnswer], start: usize, messages: &[NewMessage]) -> Decision {
    let refused = |(index, new): (u32, &NewMessage)| {
        let reason = answers.iter().find_map(|answer| match answer {
            CheckAnswer::Reasons(reasons) => reasons[start + index as usize].clone(),
            CheckAnswer::Unavailable => None,
        })?;
        Some(RefusedItem { id: new.id, index, reason })
    };
    let items: Vec<RefusedItem> = (0..).zip(messages).filter_map(refused).take(ITEMS_MAX).collect();
    if !items.is_empty() {
        Decision::Refuse(items)
    } else if answers.contains(&CheckAnswer::Unavailable) {
        Decision::Fail(Outage::Check.error())
    } else {
        Decision::Accept
    }
}
