//! Tells apps with `arrivals` that a user has `joined` or `left` one of their rooms.
//!
//! Presence lives in the owner's memory. The app's library keeps one row for each user that the app believes present, and writes it with
//! the event. One task for each occupied room publishes the differences. A new owner looks for such rows, so it also reports the users who
//! left while the room had no owner.

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use futures::stream::{StreamExt, iter};
use parking_lot::Mutex;
use roomkeeper_auth::Identity;
use roomkeeper_host::{Owned, Route, Tenure, View};
use roomkeeper_owner::{Rooms, publish_of};
use roomkeeper_protocol::ErrorCode;
use roomkeeper_room::RowsError;
use roomkeeper_room::read::{self, AppRange, NameRange};
use roomkeeper_types::{AppName, Attributes, LifeId, MessageId, ReservedName, RoomName, UserId, Via};
use serde_json::json;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

use crate::executor::Executor;
use crate::owner::publish_as_owner;

/// What the keys of the users' rows begin with. Same text in clients/app/src/library.js.
const PRESENT: &[u8] = b"\0present:";
/// Pause between two looks for new ownerships and apps, and after a failed read.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Names that one read looks at.
const PAGE_NAMES: usize = 256;
/// Events of one room that are published at the same time.
const AT_ONCE: usize = 64;

/// Follows the members of the rooms that this node owns.
pub struct Arrivals {
    rooms: Arc<Rooms>,
    executor: Arc<Executor>,
    /// Wakes the task of each room that has one.
    tasks: Mutex<HashMap<(Tenure, LifeId), Arc<Notify>>>,
}

/// A room under one ownership.
#[derive(Clone)]
struct Room {
    owned: Owned,
    app: AppName,
    name: RoomName,
    life: LifeId,
}

impl Arrivals {
    /// Runs for as long as the node does.
    pub async fn run(rooms: Arc<Rooms>, executor: Arc<Executor>) {
        let arrivals = Arc::new(Self { rooms, executor, tasks: Mutex::default() });
        let weak = Arc::downgrade(&arrivals);
        arrivals.rooms.hub().listen_to_members(Box::new(move |name, life| {
            if let Some(arrivals) = weak.upgrade()
                && let Some(app) = name.app().filter(|app| arrivals.executor.wants_arrivals(app))
                && let Route::Owned(owned) = arrivals.rooms.host().route(life.shard)
            {
                arrivals.wake(Room { owned, app, name: name.clone(), life });
            }
        }));
        let host = arrivals.rooms.host();
        let mut scanned = HashMap::new();
        loop {
            let apps: Vec<_> = host.apps().borrow().keys().cloned().collect();
            let mut current = HashMap::new();
            for app in apps.into_iter().filter(|app| arrivals.executor.wants_arrivals(app)) {
                for shard in host.shards().iter() {
                    let Route::Owned(owned) = host.route(shard) else { continue };
                    let key = (shard, app.clone());
                    if scanned.get(&key) == Some(&owned.epoch()) || arrivals.scan(&owned, &app).await {
                        current.insert(key, owned.epoch());
                    }
                }
            }
            scanned = current;
            sleep(LOOK_EVERY).await;
        }
    }

    /// Wakes the app's rooms in this shard that have members, or rows of members. Returns whether it saw all.
    async fn scan(self: &Arc<Self>, owned: &Owned, app: &AppName) -> bool {
        let mut after: Option<RoomName> = None;
        loop {
            let prefix = format!("{app}:");
            let hub = self.rooms.hub().clone();
            let epoch = owned.epoch();
            let read = move |rows: &View| {
                let range =
                    NameRange { prefix: &prefix, below: None, after: after.as_ref().map(RoomName::as_str) };
                let is_occupied = |_: &RoomName, life| {
                    Ok(!hub.users(life, epoch).is_empty() || !read_told(rows, life, 1)?.is_empty())
                };
                read::names(rows, range, PAGE_NAMES, &mut { PAGE_NAMES }, is_occupied)
            };
            let Some(names) = self.read(&owned.view(), read).await else { return false };
            for (name, life) in names.found {
                self.wake(Room { owned: owned.clone(), app: app.clone(), name, life });
            }
            let Some(next) = names.next else { return true };
            after = Some(next);
            // Reads from memory never wait.
            tokio::task::yield_now().await;
        }
    }

    fn wake(self: &Arc<Self>, room: Room) {
        let key = (room.owned.tenure(), room.life);
        let changed = match self.tasks.lock().entry(key) {
            Entry::Occupied(task) => return task.get().notify_one(),
            Entry::Vacant(task) => task.insert(Arc::default()).clone(),
        };
        let arrivals = self.clone();
        tokio::spawn(async move {
            let is_empty = tokio::select! {
                biased;
                () = room.owned.lost() => false,
                () = arrivals.rooms.stop().cancelled() => false,
                is_empty = arrivals.follow(&room, &changed) => is_empty,
            };
            arrivals.tasks.lock().remove(&key);
            // Somebody may have come while this task ended.
            if is_empty && !arrivals.present(&room).is_empty() {
                arrivals.wake(room);
            }
        });
    }

    /// Tells the app of each change. Returns `true` when nobody is left, and `false` if the app wants no arrivals any more.
    async fn follow(&self, room: &Room, changed: &Notify) -> bool {
        let life = room.life;
        let mut told = loop {
            if let Some(told) =
                self.read(&room.owned.view(), move |rows| read_told(rows, life, usize::MAX)).await
            {
                break told;
            }
            sleep(LOOK_EVERY).await;
        };
        let mut absent_since = BTreeMap::new();
        while self.executor.wants_arrivals(&room.app) {
            // As long as members have to come back to a new owner.
            let grace = self.rooms.config().presence_settling;
            let (present, now) = (self.present(room), Instant::now());
            let since = |user: &UserId| (user.clone(), absent_since.get(user).copied().unwrap_or(now));
            absent_since = told.difference(&present).map(since).collect();
            let left =
                absent_since.extract_if(.., |_, since| now - *since >= grace).map(|(user, _)| ("left", user));
            let joined = present.difference(&told).map(|user| ("joined", user.clone()));
            let events: Vec<_> = left.chain(joined).collect();
            told = present.into_iter().chain(absent_since.keys().cloned()).collect();
            let telling: Vec<_> = events.iter().map(|(kind, user)| self.tell(room, kind, user)).collect();
            iter(telling).buffer_unordered(AT_ONCE).collect::<()>().await;
            if told.is_empty() {
                return true;
            }
            match absent_since.values().min() {
                Some(since) => drop(timeout(grace.saturating_sub(since.elapsed()), changed.notified()).await),
                None => changed.notified().await,
            }
        }
        false
    }

    fn present(&self, room: &Room) -> BTreeSet<UserId> {
        self.rooms.hub().users(room.life, room.owned.epoch())
    }

    async fn tell(&self, room: &Room, kind: &str, user: &UserId) {
        let event = json!({ "type": kind, "user": user }).to_string();
        let mut publish = publish_of([(MessageId::generate(), event.into())], Some(room.life));
        publish.messages[0].attributes = Some(Box::new(Attributes::of_message(None, true)));
        let from = Identity::of_app(&ReservedName::Presence.room(), Via::Room);
        if let Err(failure) =
            publish_as_owner(&self.rooms, (&room.owned, &room.name), &from, &publish, None).await
            && !matches!(failure.error.code, ErrorCode::NotFound | ErrorCode::Recreated)
        {
            let text = format!("the event {kind} of {user} was dropped: {}", failure.error);
            self.executor.log(&room.app, Some(&room.name), text);
        }
    }

    async fn read<T: Send + 'static>(
        &self,
        rows: &View,
        read: impl Fn(&View) -> Result<T, RowsError> + Send + 'static,
    ) -> Option<T> {
        let read = self.rooms.reads().read(rows, read).await;
        read.inspect_err(|error| tracing::error!(%error, "rows are unreadable")).ok()
    }
}

/// The first users that the room's app believes present.
fn read_told(rows: &View, life: LifeId, limit: usize) -> Result<BTreeSet<UserId>, RowsError> {
    let found =
        read::app_rows(rows, life, AppRange { prefix: PRESENT, ..AppRange::default() }, limit, usize::MAX)?;
    // An import may have brought any key.
    let user = |key: &[u8]| str::from_utf8(key.strip_prefix(PRESENT)?).ok()?.parse().ok();
    Ok(found.iter().filter_map(|(key, _)| user(key)).collect())
}
