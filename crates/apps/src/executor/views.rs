//! Watched views of rooms with an app.
//!
//! Each room with watchers has one task here. It computes a view from this node's applied rows for each new watcher, and again when a
//! row that the view has read changes. It gives the worker as many views as fit into one turn, and changes collect meanwhile. A view that
//! does not read the user runs once for all watchers. A value is pushed if it has changed and this node still owns the room.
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
use roomkeeper_owner::errors;
use roomkeeper_owner::host::{Owned, Tenure, View};
use roomkeeper_owner::{
    AppRuntime, ChangedRows, CurrentReader, FirstValue, NextValue, Reader, RowWatch, ViewId, Viewer,
};
use roomkeeper_protocol::{Error, ErrorCode};
use roomkeeper_room::read::{self, RoomInfo};
use roomkeeper_sandbox::{Reads, Seen, SessionPlace, TURN_MAX, View as Task};
use roomkeeper_types::{Action, AppName, AppVersion, RoomName, UserId};
use tokio::time::{sleep, timeout};

use super::access::Subscribers;
use super::rows::RoomRows;
use super::{Executor, READ_MAX};

/// Shortest pause between two rounds of one room's views.
const PAUSE: Duration = Duration::from_millis(10);
/// The pause after a round is at least this multiple of its views' CPU time, because events have priority in the worker. The time to push
/// values to watchers does not count.
const PAUSE_PART: u32 = 3;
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
}

struct Entry {
    view: Arc<ViewId>,
    reader: CurrentReader,
    /// Until it has the first value.
    first: Option<FirstValue>,
    show: NextValue,
    /// What it was shown last.
    seen: Option<Arc<Fingerprint>>,
    /// Whether the view has to run for it.
    is_stale: bool,
}

/// A view that has to run, and for whom: the ids of the viewers, by reader.
struct Stale {
    view: Arc<ViewId>,
    viewers: BTreeMap<Reader, Vec<u64>>,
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
        let entry = Entry { view, reader, first: Some(first), show, seen: None, is_stale: true };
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
        loop {
            let round = async {
                let is_done = self.round(&apps, &mut subscribers).await;
                if is_done {
                    tokio::select! {
                        () = self.rows.changed() => {}
                        Ok(()) = loaded.changed() => self.viewers.lock().all.values_mut().for_each(|it| it.is_stale = true),
                    }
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

    /// Runs the views that have to, and pauses. Returns whether all watchers are up to date.
    async fn round(&self, apps: &Executor, subscribers: &mut Subscribers) -> bool {
        let (mut stale, is_again) = self.take_stale();
        if stale.is_empty() {
            return true;
        }
        let (mut ran, mut is_done, mut at_once) = (Duration::ZERO, true, 1);
        let mut snapshot = apps.snapshot(&self.owned, &self.room).await;
        if let Ok(Snapshot { rows, room, .. }) = &snapshot {
            let readers = stale.iter().flat_map(|stale| stale.viewers.keys()).collect();
            match subscribers.find_denied(apps, rows, room, readers).await {
                Ok(denied) => is_done &= self.deny(apps, &mut stale, &denied),
                Err(error) => snapshot = Err(error),
            }
        }
        let run = async |stale: Stale| {
            let reader = stale.viewers.keys().next().expect("a stale view has a viewer");
            let computed = match &snapshot {
                Ok(snapshot) => apps.run_view(snapshot, &stale.view, &reader.user).await,
                Err(error) => Computed::unavailable(error.clone()),
            };
            (stale, computed)
        };
        while !stale.is_empty() {
            let mut running: FuturesUnordered<_> = stale.drain(..at_once.min(stale.len())).map(run).collect();
            let mut longest = Duration::from_micros(1);
            while let Some((Stale { view, mut viewers }, computed)) = running.next().await {
                (ran, longest) = (ran + computed.time, longest.max(computed.time));
                if computed.reads.from {
                    // It ran for the first user. Each of the others needs a run of their own.
                    while viewers.len() > 1 {
                        stale.push_back(Stale {
                            view: view.clone(),
                            viewers: viewers.pop_last().into_iter().collect(),
                        });
                    }
                }
                is_done &= self.show(apps, &view, viewers.into_values().flatten(), computed);
            }
            // In steps, as one quick view says little about the next ones.
            at_once = (TURN_MAX.div_duration_f32(longest) as usize).clamp(1, AT_ONCE_MAX.min(4 * at_once));
        }
        // Newcomers wait for their answers one after the other anyway.
        match (is_done, is_again) {
            (false, _) => sleep(RETRY).await,
            (true, true) => sleep(PAUSE.max(ran * PAUSE_PART)).await,
            (true, false) => {}
        }
        is_done
    }

    /// Takes the viewers of these readers out of `stale`, and sends them the error. Returns as [`RoomViews::show`] does.
    fn deny(&self, apps: &Executor, stale: &mut VecDeque<Stale>, denied: &BTreeSet<Reader>) -> bool {
        let mut is_done = true;
        stale.retain_mut(|Stale { view, viewers }| {
            let mut ids = Vec::new();
            viewers.retain(|reader, own| {
                let is_denied = denied.contains(reader);
                if is_denied {
                    ids.append(own);
                }
                !is_denied
            });
            is_done &= ids.is_empty() || self.show(apps, view, ids.into_iter(), Computed::denied());
            !viewers.is_empty()
        });
        is_done
    }

    /// For which viewers views have to run, and whether any of them has seen an older value.
    fn take_stale(&self) -> (VecDeque<Stale>, bool) {
        let changed = self.rows.take();
        let may_change = |fingerprint: &Arc<Fingerprint>| match &changed {
            ChangedRows::All => true,
            ChangedRows::Keys(keys) => keys.iter().any(|key| fingerprint.reads.includes(key)),
        };
        let (mut stale, mut is_again) = (HashMap::<_, BTreeMap<_, Vec<_>>>::new(), false);
        for (id, entry) in &mut self.viewers.lock().all {
            if std::mem::take(&mut entry.is_stale) || entry.seen.as_ref().is_some_and(may_change) {
                is_again |= entry.seen.is_some();
                stale.entry(entry.view.clone()).or_default().entry((entry.reader)()).or_default().push(*id);
            }
        }
        (stale.into_iter().map(|(view, viewers)| Stale { view, viewers }).collect(), is_again)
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
        let mut all = self.viewers.lock();
        for id in viewers {
            let Some(entry) = all.all.get_mut(&id) else { continue };
            entry.is_stale = !is_current || is_to_be_repeated;
            if !is_current {
                continue;
            }
            let before = entry.seen.replace(fingerprint.clone());
            if let Some(waiting) = entry.first.take() {
                first.push(waiting);
                if value.is_err() {
                    all.all.remove(&id);
                }
            } else if before.is_none_or(|before| before.hash != hash) {
                again.push(entry.show.clone());
            }
        }
        // They lock what belongs to their clients.
        drop(all);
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
