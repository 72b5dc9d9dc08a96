//! Finds the events that are due in a shard, and starts a pass for each app that has rooms to receive some, and one for notices.
//!
//! A pass delivers page by page, in order, and waits for its receivers. The passes of different apps run side by side, so that none
//! waits for a slow app's handlers. They share one table, so a large backlog delays the others by up to [`SCAN_EVERY`].
//! A backlog of notices is read only once, and then skipped. So are calls, which belong to no pass, unless an older event waits.

use std::collections::{HashMap, HashSet};
use std::panic::resume_unwind;
use std::sync::Arc;
use std::time::Duration;

use roomkeeper_host::{Owned, Route, View};
use roomkeeper_room::row::TellRow;
use roomkeeper_room::{Due, RowsError, read};
use roomkeeper_sabotage::{self as sabotage, Bug};
use roomkeeper_types::{AppName, Apps, ShardId, Timestamp, Via};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::calls::{Schedule, Skipped, is_call};
use super::pauses::Pauses;
use super::{Outbox, RETRY, between, is_notice, reading_delay, sweep, waits};

/// Longest pause between two scans of a shard: it may have a new owner.
const SCAN_EVERY: Duration = Duration::from_secs(1);
/// Bytes of events that are read at a time.
const PAGE_BYTES: usize = 256 << 10;
/// An entry with a stamp this old, in milliseconds, is applied, or the shard has another owner by now.
const IN_FLIGHT_MAX: u64 = 10 * 60_000;
/// Timers cannot wait for less.
const DELAY_MIN: Duration = Duration::from_millis(1);

/// The receivers of one pass.
#[derive(Clone, PartialEq, Eq, Hash)]
enum Group {
    /// The rooms that are named after this app.
    App(AppName),
    /// The rooms that receive notices. Deleting one room may notify 100,000 of them.
    Notices,
    /// All other rooms.
    Other,
}

fn group_of(due: &Due, tell: &TellRow, deployed: &Apps) -> Group {
    match tell.to.app().filter(|app| deployed.contains_key(app)) {
        _ if is_notice(due) => Group::Notices,
        Some(app) => Group::App(app),
        None => Group::Other,
    }
}

/// Delivers a shard's events whenever this node owns it.
pub(super) async fn serve(outbox: &Arc<Outbox>, shard: ShardId) {
    let (mut dispatcher, mut versions) = (Dispatcher::new(None), outbox.executor.versions());
    loop {
        let pause = match outbox.rooms.host().route(shard) {
            Route::Owned(owned) => {
                if dispatcher.begun != Some(owned.begun()) {
                    dispatcher = Dispatcher::new(Some(&owned));
                }
                dispatcher.dispatch(outbox, &owned).await.unwrap_or_else(|error| unreadable(shard, &error))
            }
            Route::Elsewhere(_) | Route::Electing(_) => {
                outbox.executor.metrics.overdue.set(shard, None);
                SCAN_EVERY
            }
        };
        tokio::select! {
            () = outbox.executor.told(shard) => dispatcher.is_drained = false,
            Some(ended) = dispatcher.passes.join_next() => match ended {
                Ok((group, pauses)) => dispatcher.end_pass(group, pauses),
                Err(error) if error.is_panic() => resume_unwind(error.into_panic()),
                // The node is stopping.
                Err(_) => return,
            },
            () = dispatcher.calls.task_ended() => {}
            // The new version may take what the old one failed at.
            Ok(()) = versions.changed() => dispatcher.forget_pauses(),
            () = sleep(pause) => {}
        }
    }
}

/// Logs the error. Returns the pause before the next attempt.
fn unreadable(shard: ShardId, error: &RowsError) -> Duration {
    tracing::error!(%shard, %error, "the outbox is unreadable");
    SCAN_EVERY
}

/// The deliveries of one ownership. Dropping it ends them.
struct Dispatcher {
    /// When the ownership began.
    begun: Option<Instant>,
    /// Nothing is due before this time: a store may be slow to pass what was deleted there.
    earliest: Timestamp,
    /// Only notices are due before this time.
    earliest_event: Timestamp,
    /// When the oldest notice was due, as of the start of their running pass.
    oldest_notice: Option<Timestamp>,
    /// The last deploy or change of owner.
    changed: Instant,
    passes: JoinSet<(Group, Pauses)>,
    /// The groups whose pass is running.
    busy: HashSet<Group>,
    /// The pauses of idle groups.
    paused: HashMap<Group, Pauses>,
    /// Whether the last scan found no event, and none was announced since.
    is_drained: bool,
    /// When the last scan ended.
    scanned: Instant,
    /// By how much each group's waiting events, and the calls behind them, put off the next scan, until its pass ends.
    delays: HashMap<Group, Duration>,
    calls: Schedule,
}

impl Dispatcher {
    fn new(owned: Option<&Owned>) -> Self {
        let forgets = owned.filter(|_| sabotage::is(Bug::TellDropped));
        Self {
            begun: owned.map(|owned| owned.begun()),
            earliest: forgets.map_or(Timestamp(0), |owned| owned.now()),
            earliest_event: Timestamp(0),
            oldest_notice: None,
            changed: Instant::now(),
            passes: JoinSet::new(),
            busy: HashSet::new(),
            paused: HashMap::new(),
            is_drained: false,
            scanned: Instant::now(),
            delays: HashMap::new(),
            calls: Schedule::new(),
        }
    }

    /// Starts a pass for each group that has an event to receive now. Returns when there may be more.
    async fn dispatch(&mut self, outbox: &Arc<Outbox>, owned: &Owned) -> Result<Duration, RowsError> {
        // Without apps there are only notices, and each wakes this task. An idle node then reads nothing.
        if self.is_drained && !outbox.executor.has_apps() {
            return Ok(SCAN_EVERY);
        }
        let delay = SCAN_EVERY.min(self.delays.values().sum()).saturating_sub(self.scanned.elapsed());
        if delay >= DELAY_MIN {
            return Ok(delay);
        }
        self.delays.clear();
        let from = self.calls.begin_scan(self.earliest_for(self.oldest_notice.is_none()));
        let (mut skipped, mut newest_call) = (Skipped::default(), Timestamp(0));
        let (mut pages, started, mut oldest) = (Pages::new(owned, from), Instant::now(), self.oldest_notice);
        let (mut oldest_event, mut newest_notice) = (None, Timestamp(0));
        let apps = outbox.rooms.host().apps().borrow().clone();
        let mut starting = HashSet::new();
        // The group whose event keeps scans from skipping the calls behind it.
        let mut blocking = self.oldest_notice.map(|_| Group::Notices);
        while let Some(page) = pages.next(outbox).await? {
            let mut calls = Vec::new();
            for (due, tell) in page {
                if is_call(&tell) {
                    newest_call = due.time;
                    if let Some(group) = &blocking {
                        *self.delays.entry(group.clone()).or_default() += reading_delay(&tell);
                    }
                    calls.push((due, tell));
                    continue;
                }
                oldest = Some(oldest.map_or(due.time, |oldest| oldest.min(due.time)));
                let group = group_of(&due, &tell, &apps);
                blocking.get_or_insert_with(|| group.clone());
                match group {
                    Group::Notices => newest_notice = due.time,
                    _ => oldest_event = oldest_event.or(Some(due.time)),
                }
                let pauses = self.paused.get(&group);
                if starting.contains(&group) {
                    continue;
                }
                if self.busy.contains(&group) || pauses.is_some_and(|it| waits(it, &tell, started)) {
                    *self.delays.entry(group).or_default() += reading_delay(&tell);
                    continue;
                }
                if group == Group::Notices {
                    self.oldest_notice = oldest;
                }
                self.start_pass(outbox, owned, group.clone());
                starting.insert(group);
            }
            self.calls.offer((outbox, owned), (&pages.view, calls), &mut skipped).await?;
        }
        self.calls.end_scan(skipped);
        let now = pages.now;
        self.is_drained = oldest.is_none() && pages.next_due.is_none() && !pages.has_held;
        outbox.executor.metrics.overdue.set(owned.shard(), oldest.map(|oldest| between(oldest, now)));
        // Later scans must find the timers that were held.
        if !pages.has_held {
            // A call is due at its entry's stamp, like a notice.
            let settled = Timestamp(now.millis().saturating_sub(IN_FLIGHT_MAX)).max(newest_call);
            self.earliest = self.earliest.max(settled.min(oldest.unwrap_or(now)));
            // A notice is due at its entry's stamp, and later entries add nothing before that.
            self.earliest_event = self.earliest_event.max(newest_notice.min(oldest_event.unwrap_or(now)));
        }
        self.scanned = Instant::now();
        let retries = self.paused.values_mut().filter_map(|pauses| pauses.forget_before(started));
        let retries = retries.map(|at| at.saturating_duration_since(Instant::now()).max(RETRY));
        Ok(retries
            .chain(self.calls.resume_at().map(|at| DELAY_MIN.max(at - Instant::now())))
            .chain(pages.next_due.map(|next| between(owned.now(), next)))
            .fold(SCAN_EVERY, Duration::min))
    }

    /// Where a read begins.
    fn earliest_for(&self, needs_notices: bool) -> Timestamp {
        if needs_notices { self.earliest } else { self.earliest.max(self.earliest_event) }
    }

    fn start_pass(&mut self, outbox: &Arc<Outbox>, owned: &Owned, group: Group) {
        let mut pauses = self.paused.remove(&group).unwrap_or_else(|| Pauses::new(self.changed));
        self.busy.insert(group.clone());
        let (outbox, owned, earliest) =
            (outbox.clone(), owned.clone(), self.earliest_for(group == Group::Notices));
        self.passes.spawn(async move {
            if let Err(pause) = pass(&outbox, &owned, earliest, &group, &mut pauses).await {
                sleep(pause).await;
            }
            (group, pauses)
        });
    }

    fn end_pass(&mut self, group: Group, pauses: Pauses) {
        if group == Group::Notices {
            self.oldest_notice = None;
        }
        self.busy.remove(&group);
        self.delays.remove(&group);
        if pauses.since == self.changed {
            self.paused.insert(group, pauses);
        }
    }

    fn forget_pauses(&mut self) {
        self.changed = Instant::now();
        self.paused.clear();
    }
}

/// Delivers and sweeps the events that are due for one group, as far as they do not have to wait.
///
/// # Errors
/// The pause before the next pass, if this one could not go on.
async fn pass(
    outbox: &Arc<Outbox>,
    owned: &Owned,
    earliest: Timestamp,
    group: &Group,
    pauses: &mut Pauses,
) -> Result<(), Duration> {
    // A pass uses one point in time and one set of apps, so that no pause ends and no room changes its group between an event and those
    // that must not overtake it.
    let (mut pages, started) = (Pages::new(owned, earliest), Instant::now());
    let apps = outbox.rooms.host().apps().borrow().clone();
    while let Some(mut page) = pages.next(outbox).await.map_err(|error| unreadable(owned.shard(), &error))? {
        page.retain(|(due, tell)| !is_call(tell) && group_of(due, tell, &apps) == *group);
        let count = page.len();
        let done = outbox.deliver_page(page, (pages.now, started), pauses).await;
        outbox.rooms.host().outbox_resumed().await;
        if !sweep(owned, &done).await {
            return Err(RETRY);
        }
        if done.len() < count && pauses.is_full() {
            pauses.forget_before(started);
            return Err(SCAN_EVERY);
        }
    }
    pauses.forget_before(started);
    Ok(())
}

/// Reads the events that are due at one moment, oldest first.
struct Pages {
    view: View,
    earliest: Timestamp,
    now: Timestamp,
    last: Option<Due>,
    /// When the first of the other events is due. Known after the last page.
    next_due: Option<Timestamp>,
    /// Timers until this time are left out, because only a jump of the clock may have made them due.
    held_until: Option<Timestamp>,
    /// Whether one was left out.
    has_held: bool,
}

impl Pages {
    fn new(owned: &Owned, earliest: Timestamp) -> Self {
        let view = owned.view();
        let now = owned.now();
        let held_until = owned.unconfirmed_until();
        Self { view, earliest, now, last: None, next_due: None, held_until, has_held: false }
    }

    async fn next(&mut self, outbox: &Outbox) -> Result<Option<Vec<(Due, TellRow)>>, RowsError> {
        let (earliest, now, after) = (self.earliest, self.now, self.last.clone());
        let read = move |view: &View| {
            let page = read::tells(view, earliest..=now, after.as_ref(), PAGE_BYTES)?;
            let later = Timestamp(now.millis() + 1)..=Timestamp(u64::MAX);
            let next = if page.is_empty() { read::tells(view, later, None, 1)? } else { Vec::new() };
            Ok((page, next.first().map(|(due, _)| due.time)))
        };
        if self.last.is_some() {
            // Reads from memory never wait, and a backlog may have thousands of pages.
            tokio::task::yield_now().await;
        }
        let (mut page, next_due) = outbox.rooms.reads().read(&self.view, read).await?;
        (self.last, self.next_due) = (page.last().map(|(due, _)| due.clone()), next_due);
        if let Some(until) = self.held_until {
            let count = page.len();
            page.retain(|(due, tell)| due.time > until || tell.via() != Via::Timer || is_notice(due));
            self.has_held |= page.len() < count;
        }
        Ok(self.last.is_some().then_some(page))
    }
}
