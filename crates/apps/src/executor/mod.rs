//! The executor: between a publish and the log, a room's app handles the events.
//!
//! - `queue`: the publishes of one room wait for their round. `budget` bounds the bytes of all queues.
//! - `views`: watched views, computed again when their rows change.
//! - `access`: the access of an app's new rooms, and who may see views.
//! - `loading`, `removal`: which version of each app runs, and what happens to the rooms of a removed app.
//! - `rows`: an app's rows, as the worker reads them. `placement`: the settings of apps with sessions.

mod access;
mod budget;
mod loading;
mod placement;
mod queue;
mod removal;
mod rows;
mod stale_views;
mod views;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use prometheus_client::registry::Registry;
use roomkeeper_cluster::Reads;
use roomkeeper_delivery::fanout::Hub;
use roomkeeper_delivery::views::{ViewId, Viewer, WatchGuard};
use roomkeeper_delivery::visibility::Reader;
use roomkeeper_host::{Completion, Host, Owned, SubmitError, Tenure, errors};
use roomkeeper_owner::AppRuntime;
use roomkeeper_protocol::Error;
use roomkeeper_room::{Command, Effect, Outcome, Refusal, read};
use roomkeeper_sandbox::{About, Line, Options, Runner, Session};
use roomkeeper_types::{Access, AppName, AppVersion, Apps, Offset, RemovedApps, RoomName, ShardId};
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout};

use crate::metrics::AppMetrics;
use budget::Budget;
use queue::QueueHandle;
use views::AllViews;

pub(crate) use placement::SessionNode;

/// How long a room waits for a version of its app to be loaded.
const LOAD_TIMEOUT: Duration = Duration::from_secs(3);
/// How long the disk may take to say what a room is.
const READ_MAX: Duration = Duration::from_secs(5);

/// The apps of the rooms that this node owns.
pub struct Executor {
    deployed: watch::Receiver<Arc<Apps>>,
    removed: watch::Receiver<Arc<RemovedApps>>,
    /// How long rooms wait for an app that was removed.
    removal_grace: Duration,
    options: Options,
    runner: Runner,
    /// The version of each app that the worker runs.
    loaded: watch::Sender<BTreeMap<AppName, AppVersion>>,
    /// The newest version of each app that the worker has loaded or rejected.
    tried: watch::Sender<BTreeMap<AppName, AppVersion>>,
    /// The loaded apps whose rooms are sessions.
    sessions: Mutex<BTreeMap<AppName, Session>>,
    /// What each app declares, in the version that this node loaded last.
    abouts: Mutex<BTreeMap<AppName, About>>,
    queues: Mutex<HashMap<(Tenure, RoomName), QueueHandle>>,
    /// The next [`Run::generation`](roomkeeper_sandbox::Run::generation).
    generations: AtomicU64,
    /// The rooms whose views are watched.
    views: AllViews,
    hub: Arc<Hub>,
    budget: Budget,
    reads: Reads,
    /// By shard: notified when an app there has told something, or a room has a notice to send.
    told: Arc<[Notify]>,
    pub(crate) metrics: AppMetrics,
}

impl Executor {
    /// `removal_grace`: how long rooms wait for an app that was removed. Starts no worker before an app is deployed. Needs a tokio
    /// runtime.
    #[must_use]
    pub fn new(
        host: &dyn Host,
        hub: Arc<Hub>,
        (options, removal_grace): (Options, Duration),
        reads: Reads,
    ) -> Arc<Self> {
        let told: Arc<[Notify]> = host.shards().iter().map(|_| Notify::new()).collect();
        let noticed = told.clone();
        hub.listen_to_effects(Box::new(move |shard: ShardId, effects: &[Effect]| {
            if effects.iter().any(|effect| matches!(effect, Effect::Noticed)) {
                noticed[shard.0 as usize].notify_one();
            }
        }));
        Arc::new(Self {
            deployed: host.apps(),
            removed: host.removed_apps(),
            removal_grace,
            runner: Runner::start(options.clone()),
            options,
            loaded: watch::Sender::default(),
            tried: watch::Sender::default(),
            sessions: Mutex::default(),
            abouts: Mutex::default(),
            queues: Mutex::default(),
            generations: AtomicU64::default(),
            views: Mutex::default(),
            hub,
            budget: Budget::new(),
            reads,
            told,
            metrics: AppMetrics::default(),
        })
    }

    /// Adds the metrics of apps to a registry.
    pub fn register_metrics(&self, registry: &mut Registry) {
        self.metrics.register(self.runner.workers_lost(), registry);
    }

    /// The app of a room: its name says which, or its row. Sets `has_none` if it has none.
    async fn app_of(&self, owned: &Owned, room: &RoomName, has_none: &AtomicBool) -> Option<AppName> {
        if let Some(named) = self.named_by(room) {
            return Some(named);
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

    fn queue(self: &Arc<Self>, owned: &Owned, room: &RoomName) -> QueueHandle {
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
        match timeout(LOAD_TIMEOUT, loaded.wait_for(is_loaded)).await {
            Ok(Ok(_)) => Ok(()),
            _ => Err(SubmitError::Unknown(format!(
                "the room's app {app} does not run on this node; try again"
            ))),
        }
    }

    /// Whether what the rooms of this app tell is private, because it keeps its inputs private. An app that this node
    /// cannot load counts as private.
    async fn tells_privately(&self, app: AppName) -> bool {
        let is_known = || self.abouts.lock().get(&app).map(|about| about.is_private);
        let Some(version) = self.deployed.borrow().get(&app).map(|release| release.version) else {
            return is_known().unwrap_or_else(|| self.removed.borrow().contains_key(&app));
        };
        // An earlier version may have had public inputs.
        self.wait_for(&app, version).await.is_err() || is_known().unwrap_or(true)
    }

    /// Whether the app is deployed, and its running version asks for `joined` and `left`.
    pub(crate) fn wants_arrivals(&self, app: &AppName) -> bool {
        self.is_deployed(app) && self.abouts.lock().get(app).is_some_and(|about| about.arrivals)
    }

    /// Whether any app is deployed, or was.
    pub(crate) fn has_apps(&self) -> bool {
        let has_deployed = || !self.deployed.borrow().is_empty();
        // Asked twice, because the only app may come back between the first two looks.
        has_deployed() || !self.removed.borrow().is_empty() || has_deployed()
    }

    /// Resolves when a room in this shard has a new event or notice to deliver.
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

    /// Writes to the app's log.
    pub(crate) fn log(&self, app: &AppName, room: Option<&RoomName>, text: String) {
        let line = Line { app: app.clone(), room: room.cloned(), level: "error".to_owned(), text };
        (self.options.log)(line);
    }
}

impl AppRuntime for Executor {
    fn is_deployed(&self, app: &AppName) -> bool {
        self.deployed.borrow().contains_key(app)
    }

    fn may_have_app(&self, room: &RoomName, has_no_app: &AtomicBool) -> bool {
        self.has_apps() && (!has_no_app.load(Ordering::Acquire) || self.named_by(room).is_some())
    }

    fn access<'a>(&'a self, app: &'a AppName) -> BoxFuture<'a, Result<Access, Error>> {
        Box::pin(async move { self.declared_access(app).await.map_err(|error| errors::unsubmitted(&error)) })
    }

    fn propose<'a>(
        self: Arc<Self>,
        (owned, room, has_no_app): (&'a Owned, &'a RoomName, &'a AtomicBool),
        command: Command,
        deadline: Instant,
        done: Completion,
    ) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            match (self.app_of(owned, room, has_no_app).await, command) {
                (None, command) => owned.submit(command, done).await,
                (Some(app), Command::Publish(publish)) => {
                    self.queue(owned, room).enter(&self.budget, app, publish, deadline, done).await;
                }
                (Some(_), _) => {
                    let refusal = Refusal::Malformed("the room has an app, which takes no held messages");
                    // Not on the caller's stack.
                    tokio::spawn(async move { done.complete(Ok(Outcome::Refused(refusal))) });
                }
            }
        })
    }

    fn view<'a>(
        &'a self,
        owned: &'a Owned,
        view: &'a ViewId,
        reader: &'a Reader,
    ) -> BoxFuture<'a, Result<Bytes, Error>> {
        Box::pin(self.see(owned, view, reader))
    }

    fn watch(
        self: Arc<Self>,
        owned: &Owned,
        view: Arc<ViewId>,
        viewer: Viewer,
        most: usize,
    ) -> Option<WatchGuard> {
        Some(Box::new(self.add_viewer(owned, view, viewer, most)?))
    }
}
