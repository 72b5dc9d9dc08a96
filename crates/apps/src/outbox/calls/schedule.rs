//! Starts a task for each call that a scan of the outbox finds, within the limits of its room and app.

use std::collections::HashMap;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use roomkeeper_host::metrics::Label;
use roomkeeper_host::{Owned, View};
use roomkeeper_room::{Due, RowsError, read};
use roomkeeper_types::{AppName, LifeId, MessageId, Timestamp};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::super::{Outbox, Pending, RETRY, reading_delay, sweep};
use super::caller::{Caller, Stored};
use super::deltas::Deltas;
use super::intent::{Ending, Intent, Order};
use super::request::Request;
use crate::metrics::CallOutcome;

/// Tasks of one app in one shard. Further calls wait in the rows.
const APP_TASKS_MAX: usize = 256;
/// Open calls of one room.
const ROOM_CALLS_MAX: usize = 100;
/// Calls that one room may begin in each [`WINDOW`].
const WINDOW_CALLS_MAX: u32 = 600;
const WINDOW: Duration = Duration::from_secs(60);
/// Longest chain of calls in which each result makes the next call. Same number in clients/app/src/calls.js.
const DEPTH_MAX: u32 = 32;
/// How far a former owner's clock may have been ahead.
const CLOCK_MARGIN: Duration = Duration::from_secs(1);

/// A row that a task works on.
struct Task {
    /// `None`: the room was deleted.
    app: Option<AppName>,
    /// The call's id and what cancels it, unless the row is no call, or a refused one.
    call: Option<(MessageId, CancellationToken)>,
    /// Set before the result is sent, because its handler may make the next call before this row is swept.
    has_ended: Arc<AtomicBool>,
}

/// What a call's room has stored, as of the scan.
struct Origin {
    /// The room's name need not say which app it has. `None`: the room was deleted.
    app: Option<AppName>,
    /// An earlier owner stored the result, and left the row.
    has_result: bool,
}

impl Origin {
    fn read(view: &View, life: LifeId, id: MessageId) -> Result<Self, RowsError> {
        let app = read::life(view, life)?.and_then(|room| room.app).map(|app| app.name);
        Ok(Self { app, has_result: read::knows(view, life, id)? })
    }
}

/// The calls of one ownership. Their tasks end with it, except those that read a streamed answer at a hand-over.
pub(in crate::outbox) struct Schedule {
    running: JoinSet<Due>,
    tasks: HashMap<Due, Task>,
    tasks_of_app: HashMap<Option<AppName>, usize>,
    /// Calls by room since `window` began.
    begun: HashMap<LifeId, u32>,
    window: Instant,
    /// When the oldest row without a task was due, and when such rows may be read again.
    waiting: Option<(Timestamp, Instant)>,
    /// Whether the current scan skips the rows that wait.
    skips_waiting: bool,
}

impl Drop for Schedule {
    fn drop(&mut self) {
        self.running.detach_all();
    }
}

impl Schedule {
    pub(in crate::outbox) fn new() -> Self {
        Self {
            running: JoinSet::new(),
            tasks: HashMap::new(),
            tasks_of_app: HashMap::new(),
            begun: HashMap::new(),
            window: Instant::now(),
            waiting: None,
            skips_waiting: false,
        }
    }

    /// Begins a scan that would read from `earliest` on. Returns where it has to begin. Rows with a task need not be read again.
    pub(in crate::outbox) fn begin_scan(&mut self, earliest: Timestamp) -> Timestamp {
        if self.window.elapsed() >= WINDOW {
            (self.begun, self.window) = (HashMap::new(), Instant::now());
        }
        let waiting = self.waiting.filter(|(_, resume)| *resume <= Instant::now());
        self.skips_waiting = self.waiting.is_some() && waiting.is_none();
        waiting.map_or(earliest, |(oldest, _)| oldest.min(earliest))
    }

    /// Ends a scan that has read all its pages.
    pub(in crate::outbox) fn end_scan(&mut self, skipped: Skipped) {
        let Skipped { oldest, delay } = skipped;
        if !self.skips_waiting || self.waiting.is_none() {
            self.waiting = oldest.map(|oldest| (oldest, Instant::now() + delay));
        }
    }

    /// When the rows that wait may be read again, if the last scan skipped them.
    pub(in crate::outbox) fn resume_at(&self) -> Option<Instant> {
        self.waiting.filter(|_| self.skips_waiting).map(|(_, resume)| resume)
    }

    /// Starts a task for each of these rows of `view` that has none, or adds the row to `skipped`.
    pub(in crate::outbox) async fn offer(
        &mut self,
        (outbox, owned): (&Arc<Outbox>, &Owned),
        (view, mut rows): (&View, Vec<Pending>),
        skipped: &mut Skipped,
    ) -> Result<(), RowsError> {
        rows.retain(|(due, _)| !self.tasks.contains_key(due));
        let ids: Vec<_> = rows.iter().map(|(due, tell)| (due.life, tell.id)).collect();
        let read = move |view: &View| ids.iter().map(|(life, id)| Origin::read(view, *life, *id)).collect();
        let origins: Vec<_> = outbox.rooms.reads().read(view, read).await?;
        for (row, origin) in rows.into_iter().zip(origins) {
            self.start((outbox, owned), row, origin, skipped);
        }
        Ok(())
    }

    fn start(
        &mut self,
        (outbox, owned): (&Arc<Outbox>, &Owned),
        (due, tell): Pending,
        Origin { app, has_result }: Origin,
        skipped: &mut Skipped,
    ) {
        let order = serde_json::from_slice(&tell.event);
        // A cancellation stays in the rows while its call does, so that the next owner finds both.
        let must_wait = match &order {
            Ok(Order::Cancel(id)) => self.cancel(due.life, *id) || self.skips_waiting,
            _ => false,
        };
        if must_wait || self.tasks_of_app.get(&app).is_some_and(|tasks| *tasks >= APP_TASKS_MAX) {
            skipped.oldest.get_or_insert(due.time);
            skipped.delay += reading_delay(&tell);
            return;
        }
        let (outbox, owned) = (outbox.clone(), owned.clone());
        let age = Duration::from_millis(owned.now().millis().saturating_sub(due.time.millis()));
        let is_inherited = age + CLOCK_MARGIN >= owned.begun().elapsed();
        let caller = Caller {
            outbox,
            owned,
            room: tell.from,
            app: app.clone(),
            life: due.life,
            id: tell.id,
            is_inherited,
            is_streaming: AtomicBool::new(false),
        };
        let (cancelled, has_ended) = (CancellationToken::new(), Arc::<AtomicBool>::default());
        let mut task = Task { app: app.clone(), call: None, has_ended: has_ended.clone() };
        let call = match order {
            Ok(Order::Call(_)) if has_result => None,
            Ok(Order::Call(intent)) => {
                let refusal = self.admit(due.life, &intent).err();
                task.call = refusal.is_none().then(|| (intent.id, cancelled.clone()));
                Some((intent, refusal))
            }
            Ok(Order::Cancel(_)) => None,
            Err(error) => {
                caller.log(format!("an event for {} was dropped: {error}", tell.to));
                None
            }
        };
        *self.tasks_of_app.entry(app).or_default() += 1;
        self.tasks.insert(due.clone(), task);
        self.running.spawn(async move {
            let work = async {
                if let Some((intent, refusal)) = call {
                    run(&caller, &intent, refusal, (&cancelled, &has_ended)).await;
                }
                let sweeping = async {
                    while !sweep(&caller.owned, std::slice::from_ref(&due)).await {
                        sleep(RETRY).await;
                    }
                };
                caller.while_owned(sweeping).await;
            };
            // The work comes first, because a hand-over may follow right behind the ack of the first delta.
            tokio::select! {
                biased;
                () = work => {}
                () = caller.abandoned() => {}
                () = caller.outbox.rooms.stop().cancelled() => {}
            }
            due
        });
    }

    /// Waits until a task has ended. Safe to cancel.
    pub(in crate::outbox) async fn task_ended(&mut self) {
        let due = match self.running.join_next().await {
            Some(Ok(due)) => due,
            Some(Err(error)) if error.is_panic() => resume_unwind(error.into_panic()),
            // There is no task, or the node is stopping.
            None | Some(Err(_)) => return std::future::pending().await,
        };
        if let Some(tasks) = self.tasks.remove(&due).and_then(|task| self.tasks_of_app.get_mut(&task.app)) {
            *tasks -= 1;
        }
    }

    fn tasks_of(&self, life: LifeId) -> impl Iterator<Item = &Task> {
        self.tasks.iter().filter(move |(due, _)| due.life == life).map(|(_, task)| task)
    }

    /// Returns whether the call has a task.
    fn cancel(&self, life: LifeId, call: MessageId) -> bool {
        let mut calls = self.tasks_of(life).filter_map(|task| task.call.as_ref());
        calls.find(|(id, _)| *id == call).inspect(|(_, token)| token.cancel()).is_some()
    }

    /// Counts a call, unless it exceeds a limit of its room.
    fn admit(&mut self, life: LifeId, intent: &Intent) -> Result<(), String> {
        let is_open = |task: &&Task| task.call.is_some() && !task.has_ended.load(Ordering::Acquire);
        let open = self.tasks_of(life).filter(is_open).count();
        let begun = self.begun.entry(life).or_default();
        if intent.depth > DEPTH_MAX {
            Err(format!("results have made {DEPTH_MAX} calls in a row: does the app answer itself?"))
        } else if open >= ROOM_CALLS_MAX {
            Err(format!("the room has {ROOM_CALLS_MAX} open calls"))
        } else if *begun >= WINDOW_CALLS_MAX {
            Err(format!("the room has made {WINDOW_CALLS_MAX} calls within a minute"))
        } else {
            *begun += 1;
            Ok(())
        }
    }
}

/// The rows that one scan left without a task.
#[derive(Default)]
pub(in crate::outbox) struct Skipped {
    oldest: Option<Timestamp>,
    /// How long to wait before reading them again.
    delay: Duration,
}

/// Gives the call's room a result, unless it has one. `refusal`: the limit that the call exceeds.
async fn run(
    caller: &Caller,
    intent: &Intent,
    refusal: Option<String>,
    (cancelled, has_ended): (&CancellationToken, &AtomicBool),
) {
    let host = caller.outbox.rooms.host();
    let mut stored = caller.stored().await;
    if matches!(stored, Stored::Begun(_)) {
        // A former owner may still read the answer.
        host.wait_for_stream(caller.id, cancelled).await;
        stored = caller.stored().await;
    }
    let opens_stream = intent.stream && matches!(stored, Stored::Nothing(_));
    let _open = opens_stream.then(|| host.open_streams().open(caller.id, cancelled.clone()));
    let (mut ending, mut written) = match (stored, refusal) {
        (Stored::Ended, _) => return,
        (Stored::Begun(written), _) if cancelled.is_cancelled() => {
            (Ending::new(CallOutcome::Cancelled), written)
        }
        (Stored::Begun(written), _) => (Ending::interrupted("the room's owner changed"), written),
        (Stored::Nothing(_), Some(why)) => {
            (Ending::failed(CallOutcome::TooManyCalls, why), Deltas::new(caller, intent).finish().await)
        }
        (Stored::Nothing(app), None) => Request::new(caller, intent, cancelled).run(&app).await,
    };
    // The room would redact the result, but its handler could still repeat the text or run the tools.
    if written.is_stream && caller.is_redacted(intent.id).await {
        (ending, written.text) = (Ending::new(CallOutcome::Cancelled), String::new());
    }
    has_ended.store(true, Ordering::Release);
    caller.outbox.executor.metrics.calls.of(ending.outcome).inc();
    if let Some(reason) = &ending.reason {
        caller.log(format!("call({:?}) failed with {}: {reason}", intent.service, ending.outcome.value()));
    }
    caller.send_result(intent.id, intent.result(&ending, &written.text), written.is_stream).await;
}
