//! Watched views of rooms with an app.
//!
//! Each room with watchers has one task here. It computes a view from this node's applied rows for each new watcher, and again when a
//! row that the view has read changes. A round runs views for one turn of the worker, [in a fair order](super::stale_views), and changes
//! collect meanwhile. A view that does not read the user runs once for all watchers.
//! A value is pushed if it has changed and this node still owns the room.
//!
//! In a granted room, each round first checks its watchers' current tokens, and their grants in the rows that the views will read. So no value shows a change that
//! followed its watcher's revocation.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::stream::{FuturesUnordered, StreamExt};
use parking_lot::Mutex;
use roomkeeper_delivery::fanout::{ChangedRows, RowWatch};
use roomkeeper_delivery::views::{CurrentReader, FirstValue, NextValue, ViewId, Viewer};
use roomkeeper_delivery::visibility::Reader;
use roomkeeper_fair::{Bucket, Rate};
use roomkeeper_host::{Owned, Tenure, View, errors};
use roomkeeper_owner::AppRuntime;
use roomkeeper_protocol::{Error, ErrorCode};
use roomkeeper_room::read::{self, RoomInfo};
use roomkeeper_sandbox::{Reads, Seen, SessionPlace, TURN_MAX, View as Task};
use roomkeeper_types::{Action, AppName, AppVersion, RoomName, UserId};
use tokio::time::{Instant, sleep, timeout};

use super::access::Subscribers;
use super::rows::RoomRows;
use super::stale_views::{StaleView, StaleWatch, in_turns};
use super::{Executor, READ_MAX};

/// Shortest pause between two rounds of one room's views.
const PAUSE: Duration = Duration::from_millis(10);
/// The microseconds of CPU time that one room's views may take in a second, because events have priority in the worker. The time to push
/// values to watchers does not count.
const CPU_RATE: Rate = Rate::new(250_000).expect("views may run");
/// Most views of one room that wait for the worker at a time.
const AT_ONCE_MAX: usize = 64;
/// Pause before another attempt when the ownership is in doubt, or rows cannot be read.
const RETRY: Duration = Duration::from_millis(100);

/// One client's watch. Dropping it ends the watch.
pub(crate) struct Watching {
    views: Arc<RoomViews>,
    id: u64,
}

impl Drop for Watching {
    fn drop(&mut self) {
        let mut viewers = self.views.viewers.lock();
        viewers.all.remove(&self.id);
        if viewers.all.is_empty() {
            self.views.rows.wake();
        }
    }
}

/// The views of one room that are watched, under one ownership.
pub(super) struct RoomViews {
    owned: Owned,
    room: RoomName,
    rows: RowWatch,
    viewers: Mutex<Viewers>,
    hasher: RandomState,
}

/// By ownership and room.
pub(super) type AllViews = Mutex<HashMap<(Tenure, RoomName), Arc<RoomViews>>>;

#[derive(Default)]
struct Viewers {
    all: BTreeMap<u64, Entry>,
    next: u64,
    /// Counts the results of views.
    results: u64,
    /// The number of each user's last result.
    last_results: HashMap<UserId, u64>,
}

impl Viewers {
    /// Numbers a new result. Forgets the users once most of them have left.
    fn count_result(&mut self) -> u64 {
        if self.last_results.len() > 2 * self.all.len() {
            self.last_results = HashMap::new();
        }
        self.results += 1;
        self.results
    }
}

struct Entry {
    view: Arc<ViewId>,
    user: UserId,
    reader: CurrentReader,
    /// Until it has the first value.
    first: Option<FirstValue>,
    show: NextValue,
    /// What it was shown last.
    seen: Option<Arc<Fingerprint>>,
    /// Whether the view has to run for it.
    is_stale: bool,
    /// The number of its last result.
    last_result: u64,
}

/// What a run of a view led to, as far as it is remembered.
struct Fingerprint {
    /// Of the value.
    hash: u64,
    reads: Reads,
}

/// The room at one moment.
struct Snapshot {
    rows: View,
    room: RoomInfo,
    app: AppName,
    ran_last: Option<AppVersion>,
}

/// What a view has computed.
struct Computed {
    value: Result<Bytes, Error>,
    reads: Reads,
    /// The app's fault, for its log.
    fault: Option<(AppName, String)>,
    /// The worker's CPU time.
    time: Duration,
}

impl Computed {
    fn unavailable(error: Error) -> Self {
        Self { value: Err(error), reads: Reads::everything(), fault: None, time: Duration::ZERO }
    }

    /// For a watcher without a grant. A new grant counts as a change of all rows.
    fn denied() -> Self {
        Self { reads: Reads::default(), ..Self::unavailable(errors::no_grant(Action::Subscribe)) }
    }

    /// Whether the result may change soon although no row does.
    fn is_to_be_repeated(&self) -> bool {
        self.value.as_ref().is_err_and(|error| error.retry)
    }
}

impl Executor {
    /// Adds a watcher to a view of a room that this node owns, up to `most` at the same time. `None`: there are too many, which
    /// `viewer` was told.
    pub(super) fn add_viewer(
        self: &Arc<Self>,
        owned: &Owned,
        view: Arc<ViewId>,
        viewer: Viewer,
        most: usize,
    ) -> Option<Watching> {
        let user = (viewer.reader)().user;
        let mut all = self.views.lock();
        let views = all.entry((owned.tenure(), view.room.clone())).or_insert_with(|| {
            let (room, rows) = (view.room.clone(), self.hub.watch_rows(&view.room));
            let (viewers, hasher) = (Mutex::default(), RandomState::new());
            let views = Arc::new(RoomViews { owned: owned.clone(), room, rows, viewers, hasher });
            tokio::spawn(views.clone().run(self.clone()));
            views
        });
        let views = views.clone();
        let mut viewers = views.viewers.lock();
        drop(all);
        if viewers.all.len() >= most {
            drop(viewers);
            let text = format!("room {} has {most} watches, which is the most: try again later", view.room);
            (viewer.first)(Err(Error::new(ErrorCode::RateLimited, text)));
            return None;
        }
        let id = viewers.next;
        viewers.next += 1;
        let Viewer { reader, first, show } = viewer;
        let entry = Entry {
            view,
            user,
            reader,
            first: Some(first),
            show,
            seen: None,
            is_stale: true,
            last_result: 0,
        };
        viewers.all.insert(id, entry);
        drop(viewers);
        views.rows.wake();
        Some(Watching { views, id })
    }

    /// The value of a view now.
    ///
    /// # Errors
    /// `invalid`: the app refused or failed; `bad_request`: the room has no app; `forbidden`: the user has no grant; `not_found`;
    /// `unavailable`, …
    pub(crate) async fn see(&self, owned: &Owned, view: &ViewId, reader: &Reader) -> Result<Bytes, Error> {
        let snapshot = self.snapshot(owned, &view.room).await?;
        let denied =
            Subscribers::default().find_denied(self, &snapshot.rows, &snapshot.room, vec![reader]).await?;
        if !denied.is_empty() {
            return Err(errors::no_grant(Action::Subscribe));
        }
        let computed = self.run_view(&snapshot, view, &reader.user).await;
        if let Some((app, fault)) = computed.fault {
            self.log(&app, Some(&view.room), fault);
        }
        computed.value
    }

    async fn snapshot(&self, owned: &Owned, room: &RoomName) -> Result<Snapshot, Error> {
        let (rows, name) = (owned.view(), room.clone());
        let info = match timeout(READ_MAX, self.reads.read(&rows, move |rows| read::room(rows, &name))).await
        {
            Ok(info) => info.map_err(|error| errors::unreadable(&error))?,
            Err(_) => return Err(errors::timed_out()),
        };
        let info = info.ok_or_else(|| errors::not_found(room))?;
        let (app, version) = info.app.as_ref().map(|app| (app.name.clone(), app.version)).unzip();
        let awaited = || self.awaited_by(room, owned.now()).filter(|app| self.is_given_up(app, owned.now()));
        let app = app.or_else(|| self.named_by(room)).or_else(awaited);
        let app =
            app.ok_or_else(|| Error::bad_request(format!("room {room} has no app, and so no views")))?;
        if let Some(absence) = self.absence(&app, owned.now()) {
            return Err(Error::new(ErrorCode::Invalid, absence.reason()));
        }
        let ran_last = version.filter(|version| *version > AppVersion::default());
        let loaded = self.wait_for(&app, ran_last.unwrap_or_default()).await;
        loaded.map_err(|error| errors::unsubmitted(&error))?;
        Ok(Snapshot { rows, room: info, app, ran_last })
    }

    async fn run_view(&self, snapshot: &Snapshot, view: &ViewId, user: &UserId) -> Computed {
        if view.view == SessionPlace::VIEW {
            let error = Error::new(ErrorCode::Invalid, format!("there is no view \"{}\" here", view.view));
            return Computed {
                value: Err(error),
                reads: Reads::default(),
                fault: None,
                time: Duration::ZERO,
            };
        }
        let Snapshot { rows, room, app, ran_last } = snapshot;
        let rows = rows.clone();
        let rows = RoomRows { view: move || rows.clone(), life: Some(room.life), reads: self.reads.clone() };
        let task = Task {
            app: app.clone(),
            room: view.room.clone(),
            name: view.view.clone(),
            args: view.args.clone().unwrap_or(Bytes::from_static(b"{}")),
            from: user.clone(),
            ran_last: *ran_last,
        };
        match self.runner.view(task, Arc::new(rows)).await {
            Ok((Seen::Value { value, reads }, time)) => {
                Computed { value: Ok(value), reads, fault: None, time }
            }
            Ok((Seen::Refused { refusal, reads }, time)) => {
                let value = Err(Error::new(ErrorCode::Invalid, refusal.reason));
                Computed { value, reads, fault: refusal.fault.map(|fault| (app.clone(), fault)), time }
            }
            Ok((Seen::Unreadable, _)) => Computed::unavailable(Error::new(
                ErrorCode::Unavailable,
                "the room's rows cannot be read now",
            )),
            Err(error) => Computed::unavailable(Error::new(ErrorCode::Unavailable, error.to_string())),
        }
    }
}

impl RoomViews {
    /// Runs until the last watch or the ownership ends.
    async fn run(self: Arc<Self>, apps: Arc<Executor>) {
        let (mut lost, mut loaded) = (self.owned.lost(), apps.loaded.subscribe());
        let mut subscribers = Subscribers::default();
        let mut cpu_time = Bucket::default();
        loop {
            let round = async {
                let is_done = self.round(&apps, &mut subscribers, &mut cpu_time).await;
                // A deploy also counts while views are always left for the next round.
                tokio::select! {
                    biased;
                    Ok(()) = loaded.changed() => self.viewers.lock().all.values_mut().for_each(|it| it.is_stale = true),
                    () = self.rows.changed(), if is_done => {}
                    () = std::future::ready(()), if !is_done => {}
                }
            };
            tokio::select! {
                () = round => {}
                () = &mut lost => break,
            }
            let mut all = apps.views.lock();
            if self.viewers.lock().all.is_empty() {
                all.remove(&(self.owned.tenure(), self.room.clone()));
                return;
            }
        }
        // Clients are told by their pipelines that the room has moved.
        apps.views.lock().remove(&(self.owned.tenure(), self.room.clone()));
        let viewers = std::mem::take(&mut self.viewers.lock().all);
        for first in viewers.into_values().filter_map(|entry| entry.first) {
            first(Err(errors::no_owner()));
        }
    }

    /// Runs stale views for one turn, and pauses. Returns whether all watchers are up to date.
    async fn round(&self, apps: &Executor, subscribers: &mut Subscribers, cpu_time: &mut Bucket) -> bool {
        let (mut watches, is_again) = self.take_stale();
        if watches.is_empty() {
            return true;
        }
        let mut is_shown = true;
        let mut snapshot = apps.snapshot(&self.owned, &self.room).await;
        if let Ok(Snapshot { rows, room, .. }) = &snapshot {
            let readers = watches.iter().map(|watch| &watch.reader).collect();
            match subscribers.find_denied(apps, rows, room, readers).await {
                Ok(denied) => is_shown &= self.deny(apps, &mut watches, &denied),
                Err(error) => snapshot = Err(error),
            }
        }
        let run = async |stale: StaleView| {
            let computed = match &snapshot {
                Ok(snapshot) => apps.run_view(snapshot, stale.view(), stale.user()).await,
                Err(error) => Computed::unavailable(error.clone()),
            };
            (stale, computed)
        };
        let mut waiting = in_turns(watches);
        let mut ran = Duration::ZERO;
        let mut at_once = 1;
        while !waiting.is_empty() && ran < TURN_MAX {
            let mut running: FuturesUnordered<_> =
                waiting.drain(..at_once.min(waiting.len())).map(run).collect();
            let mut longest = Duration::from_micros(1);
            while let Some((mut stale, computed)) = running.next().await {
                ran += computed.time;
                longest = longest.max(computed.time);
                if computed.reads.from {
                    // It is the turn of the other users too, and each needs a run.
                    stale.split_off_other_users().into_iter().rev().for_each(|run| waiting.push_front(run));
                }
                is_shown &= self.show(apps, stale.view(), stale.ids(), computed);
            }
            // In steps, as one quick view says little about the next ones.
            let fitting = TURN_MAX.saturating_sub(ran).div_duration_f32(longest) as usize;
            at_once = fitting.clamp(1, AT_ONCE_MAX.min(4 * at_once));
        }
        self.leave_stale(&waiting);
        if !is_shown {
            sleep(RETRY).await;
        } else if is_again {
            // Newcomers are not paced: they wait for their answers one after the other anyway.
            let now = Instant::now();
            cpu_time.owe(CPU_RATE, u64::try_from(ran.as_micros()).unwrap_or(u64::MAX), now);
            sleep(PAUSE.max(cpu_time.debt(now))).await;
        }
        is_shown && waiting.is_empty()
    }

    /// Takes the watches of these readers out of `watches`, and sends them the error. Returns as [`RoomViews::show`] does.
    fn deny(&self, apps: &Executor, watches: &mut Vec<StaleWatch>, denied: &BTreeSet<Reader>) -> bool {
        let mut is_shown = true;
        for watch in watches.extract_if(.., |watch| denied.contains(&watch.reader)) {
            is_shown &= self.show(apps, &watch.view, std::iter::once(watch.id), Computed::denied());
        }
        is_shown
    }

    /// The watches whose views have to run, and whether any of them has seen an older value.
    fn take_stale(&self) -> (Vec<StaleWatch>, bool) {
        let changed = self.rows.take();
        let may_change = |fingerprint: &Arc<Fingerprint>| match &changed {
            ChangedRows::All => true,
            ChangedRows::Keys(keys) => keys.iter().any(|key| fingerprint.reads.includes(key)),
        };
        let mut watches = Vec::new();
        let mut is_again = false;
        let Viewers { all, last_results, .. } = &mut *self.viewers.lock();
        for (id, entry) in all {
            if std::mem::take(&mut entry.is_stale) || entry.seen.as_ref().is_some_and(may_change) {
                is_again |= entry.seen.is_some();
                watches.push(StaleWatch {
                    id: *id,
                    view: entry.view.clone(),
                    reader: (entry.reader)(),
                    last_result: entry.last_result,
                    last_result_of_user: last_results.get(&entry.user).copied().unwrap_or(0),
                });
            }
        }
        (watches, is_again)
    }

    /// Leaves views that did not fit into a round to the next one.
    fn leave_stale(&self, views: &VecDeque<StaleView>) {
        let mut viewers = self.viewers.lock();
        for id in views.iter().flat_map(StaleView::ids) {
            viewers.all.entry(id).and_modify(|entry| entry.is_stale = true);
        }
    }

    /// Sends a value to the watchers that have not seen it. `false`: it cannot be sent now, or may change soon.
    fn show(
        &self,
        apps: &Executor,
        view: &ViewId,
        viewers: impl Iterator<Item = u64>,
        computed: Computed,
    ) -> bool {
        let (is_current, is_to_be_repeated) = (self.owned.is_current(), computed.is_to_be_repeated());
        let Computed { value, reads, fault, .. } = computed;
        let hash = self.hasher.hash_one(match &value {
            Ok(value) => (true, &value[..]),
            Err(error) => (false, error.message.as_bytes()),
        });
        let fingerprint = Arc::new(Fingerprint { hash, reads });
        let (mut first, mut again) = (Vec::new(), Vec::new());
        let mut locked = self.viewers.lock();
        let result = locked.count_result();
        let Viewers { all, last_results, .. } = &mut *locked;
        for id in viewers {
            let Some(entry) = all.get_mut(&id) else { continue };
            entry.last_result = result;
            last_results.insert(entry.user.clone(), result);
            entry.is_stale = !is_current || is_to_be_repeated;
            if !is_current {
                continue;
            }
            let before = entry.seen.replace(fingerprint.clone());
            if let Some(waiting) = entry.first.take() {
                first.push(waiting);
                if value.is_err() {
                    all.remove(&id);
                }
            } else if before.is_none_or(|before| before.hash != hash) {
                again.push(entry.show.clone());
            }
        }
        // They lock what belongs to their clients.
        drop(locked);
        // Not each time that it fails in the same way.
        if let Some((app, fault)) = fault.filter(|_| !(first.is_empty() && again.is_empty())) {
            apps.log(&app, Some(&self.room), fault);
        }
        first.into_iter().for_each(|first| first(value.clone()));
        if !again.is_empty() {
            let event = view.event(&value);
            again.into_iter().for_each(|show| show(event.clone()));
        }
        is_current && !is_to_be_repeated
    }
}
