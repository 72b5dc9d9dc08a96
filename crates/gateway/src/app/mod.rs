//! Rooms with an app: what is published there goes through the app's code before it goes to the shard's log.
//!
//! - `loading`: gives the worker the apps that are deployed.
//! - `queue`: the publishes to one room, each run upon the one before, proposed and answered.
//! - `budget`: how many bytes may wait in those queues.
//! - `rows`: the room's rows, for the worker.
//! - `views`: what is made of them, for those who watch.
//! - `sessions`: apps whose rooms are sessions.
//! - `removal`: apps that were removed, and what becomes of their rooms.
//!
//! The [`courier`](crate::courier) delivers what apps tell.

mod budget;
mod loading;
mod queue;
mod removal;
mod rows;
mod sessions;
mod views;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use roomkeeper_cluster::Reads;
use roomkeeper_protocol::{Error, ErrorCode};
use roomkeeper_room::row::TellRow;
use roomkeeper_room::{Publish, read};
use roomkeeper_sandbox::{Line, Options, Refusal, Runner, Session};
use roomkeeper_types::{AppName, AppVersion, Apps, Offset, RemovedApps, RoomName, ShardId};
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout};

use crate::host::{Completion, Host, Owned, SubmitError, Tenure};
use crate::hub::Hub;
use crate::metrics::{AppMetrics, TellOutcome};
use budget::Budget;
use queue::Entrance;
use views::AllViews;

pub(crate) use removal::REMOVED;
pub(crate) use sessions::SessionNode;
pub(crate) use views::{ViewId, Viewer, Watching};

/// How long a room waits for a version of its app to be loaded.
const LOAD_PATIENCE: Duration = Duration::from_secs(3);

/// Whether a publish ended in a fault of the app or at one of its limits, and not because the app refused it.
pub(crate) fn has_app_failed(error: &Error) -> bool {
    error.code == ErrorCode::TooLarge || error.items.iter().any(|item| item.reason == Refusal::FAILED)
}

/// The apps of the rooms that this node owns.
pub(crate) struct RoomApps {
    deployed: watch::Receiver<Arc<Apps>>,
    removed: watch::Receiver<Arc<RemovedApps>>,
    /// How long rooms wait for an app that was removed.
    removal_grace: Duration,
    options: Options,
    runner: Runner,
    /// The version of each app that the worker runs.
    loaded: watch::Sender<BTreeMap<AppName, AppVersion>>,
    /// The loaded apps whose rooms are sessions.
    sessions: Mutex<BTreeMap<AppName, Session>>,
    /// Whether each app that this node has loaded keeps its inputs private.
    privacy: Mutex<BTreeMap<AppName, bool>>,
    queues: Mutex<HashMap<(Tenure, RoomName), Entrance>>,
    /// The next [`Run::generation`](roomkeeper_sandbox::Run::generation).
    generations: AtomicU64,
    /// The rooms whose views are watched.
    views: AllViews,
    hub: Arc<Hub>,
    budget: Budget,
    reads: Reads,
    /// By shard: notified when an app there has told something.
    told: Vec<Notify>,
    pub(crate) metrics: AppMetrics,
}

impl RoomApps {
    /// `removal_grace`: how long rooms wait for an app that was removed. Starts no worker before an app is deployed. Needs a tokio
    /// runtime.
    pub(crate) fn new(
        host: &dyn Host,
        hub: Arc<Hub>,
        (options, removal_grace): (Options, Duration),
        reads: Reads,
        metrics: AppMetrics,
    ) -> Arc<Self> {
        Arc::new(Self {
            deployed: host.apps(),
            removed: host.removed_apps(),
            removal_grace,
            runner: Runner::start(options.clone()),
            options,
            loaded: watch::Sender::default(),
            sessions: Mutex::default(),
            privacy: Mutex::default(),
            queues: Mutex::default(),
            generations: AtomicU64::default(),
            views: Mutex::default(),
            hub,
            budget: Budget::new(),
            reads,
            told: host.shards().iter().map(|_| Notify::new()).collect(),
            metrics,
        })
    }

    /// Counts the workers that ended before the node, or did not start.
    pub(crate) fn workers_lost(&self) -> Arc<AtomicU64> {
        self.runner.workers_lost()
    }

    /// The app of a room: its name says which, or its row. `has_none` remembers that it has none, so that the row is not read for
    /// each publish.
    pub(crate) async fn app_of(
        &self,
        owned: &Owned,
        room: &RoomName,
        has_none: &AtomicBool,
    ) -> Option<AppName> {
        if self.deployed.borrow().is_empty() && self.removed.borrow().is_empty() {
            return None;
        }
        let named = self.named_by(room);
        if named.is_some() || has_none.load(Ordering::Acquire) {
            return named;
        }
        let name = room.clone();
        // Where the rows cannot be read the log decides, which refuses what an app has not handled.
        let info = self.reads.read(&owned.view(), move |view| read::room(view, &name)).await.ok()?;
        let is_unused = info.as_ref().is_none_or(|info| info.next == Offset::FIRST);
        if is_unused && let Some(app) = self.awaited_by(room, owned.now()) {
            return Some(app);
        }
        let app = info?.app.map(|app| app.name);
        has_none.store(app.is_none(), Ordering::Release);
        app
    }

    /// The deployed app whose name is the first part of the room's.
    pub(crate) fn named_by(&self, room: &RoomName) -> Option<AppName> {
        room.app().filter(|app| self.deployed.borrow().contains_key(app))
    }

    /// Lets the room's app handle a publish, then hands it to the log. Waits while too much is waiting, as
    /// [`Ownership::submit`](crate::host::Ownership::submit) does, and keeps the same promises. After `deadline` nobody waits for the
    /// outcome, and a publish that has not run does not run any more.
    pub(crate) async fn publish(
        self: &Arc<Self>,
        owned: &Owned,
        app: AppName,
        publish: Publish,
        deadline: Instant,
        done: Completion,
    ) {
        let entrance = self.entrance(owned, &publish.room);
        entrance.enter(&self.budget, app, publish, deadline, done).await;
    }

    fn entrance(self: &Arc<Self>, owned: &Owned, room: &RoomName) -> Entrance {
        let mut queues = self.queues.lock();
        let open = || queue::open(self.clone(), owned.clone(), room.clone());
        queues.entry((owned.tenure(), room.clone())).or_insert_with(open).clone()
    }

    /// Waits until the worker has this version of an app, or a later one.
    async fn wait_for(&self, app: &AppName, version: AppVersion) -> Result<(), SubmitError> {
        if !self.deployed.borrow().contains_key(app) {
            return Err(SubmitError::Unknown(format!(
                "the room's app {app} was removed: it has to be deployed again"
            )));
        }
        let mut loaded = self.loaded.subscribe();
        let is_loaded = |apps: &BTreeMap<_, _>| apps.get(app).is_some_and(|loaded| *loaded >= version);
        match timeout(LOAD_PATIENCE, loaded.wait_for(is_loaded)).await {
            Ok(Ok(_)) => Ok(()),
            _ => Err(SubmitError::Unknown(format!(
                "the room's app {app} does not run on this node; try again"
            ))),
        }
    }

    /// Whether what the rooms of this app tell is private, because it keeps its inputs private. An app that this node
    /// cannot load counts as private.
    async fn tells_privately(&self, app: AppName) -> bool {
        let is_known = || self.privacy.lock().get(&app).copied();
        let Some(version) = self.deployed.borrow().get(&app).map(|release| release.version) else {
            return is_known().unwrap_or_else(|| self.removed.borrow().contains_key(&app));
        };
        // An earlier version may have had public inputs.
        self.wait_for(&app, version).await.is_err() || is_known().unwrap_or(true)
    }

    /// Resolves when an app is deployed, or was.
    pub(crate) async fn first_deployed(&self) {
        let (mut deployed, mut removed) = (self.deployed.clone(), self.removed.clone());
        let is_there = tokio::select! {
            apps = deployed.wait_for(|apps| !apps.is_empty()) => apps.is_ok(),
            apps = removed.wait_for(|apps| !apps.is_empty()) => apps.is_ok(),
        };
        if !is_there {
            // The cluster has stopped.
            std::future::pending().await
        }
    }

    /// Resolves when an app of a room in this shard has told something.
    pub(crate) async fn told(&self, shard: ShardId) {
        match self.told.get(shard.0 as usize) {
            Some(told) => told.notified().await,
            None => std::future::pending().await,
        }
    }

    /// Follows the version of each app that runs here.
    pub(crate) fn versions(&self) -> watch::Receiver<BTreeMap<AppName, AppVersion>> {
        self.loaded.subscribe()
    }

    /// Reports an event that its receiver's app failed at, and that is tried again for the time that is `left`.
    pub(crate) fn postponed(&self, tell: &TellRow, error: &Error, left: Duration) {
        self.log_tell(tell, &format!("is tried again for up to {} s", left.as_secs()), error);
    }

    /// Reports an event that is given up.
    pub(crate) fn undelivered(&self, tell: &TellRow, error: &Error) {
        self.metrics.tells.of(TellOutcome::Refused).inc();
        self.log_tell(tell, "was dropped", error);
    }

    /// Tells the author of the sender's app what became of an event.
    fn log_tell(&self, TellRow { from, to, event, .. }: &TellRow, fate: &str, error: &Error) {
        let event = String::from_utf8_lossy(event);
        match self.named_by(from) {
            Some(app) => self.log(&app, Some(from), format!("tell(\"{to}\", {event:.1000}) {fate}: {error}")),
            // A timer whose app was removed: the operator knows.
            None if from == to => {}
            None => tracing::warn!(%from, %to, fate, %error, "a room did not take what it was told"),
        }
    }

    /// Writes to the app's log.
    fn log(&self, app: &AppName, room: Option<&RoomName>, text: String) {
        let line = Line { app: app.clone(), room: room.cloned(), level: "error".to_owned(), text };
        (self.options.log)(line);
    }
}
