//! Watched summaries: each user's unread count and the last message of a room, pushed by its owner. `docs/reading.md` describes them.
//!
//! A summary is a view, so pipelines relay it and keep only its newest value for a slow client. Each watched room has one task, which
//! sleeps until the log changes the room.

mod compute;
mod watchers;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::{Mutex, RwLock};
use roomkeeper_cluster::Reads;
use roomkeeper_protocol::{Error, decode_summary_args_json};
use roomkeeper_room::Effect;
use roomkeeper_room::read::Tail;
use roomkeeper_types::RoomName;
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, sleep, timeout_at};

use crate::app_runtime::{ViewId, Viewer, WatchGuard};
use crate::errors;
use crate::fanout::Hub;
use crate::host::Owned;
use crate::limits::WorkAccounts;
use crate::visibility::Reader;
use compute::summarise;
use watchers::{Change, WatcherId, Watchers};

/// Pause before another attempt while the ownership is in doubt.
const RETRY: Duration = Duration::from_millis(100);

/// The watched summaries of this node's rooms.
pub(crate) struct Summaries {
    /// One entry for each ownership, so more than one only while a former one ends.
    rooms: RwLock<HashMap<RoomName, Vec<Arc<WatchedRoom>>>>,
    reads: Reads,
    work: Arc<WorkAccounts>,
}

struct WatchedRoom {
    name: RoomName,
    owned: Owned,
    watchers: Mutex<Watchers>,
    changed: Notify,
}

/// Dropping it ends a watch.
struct Watching {
    room: Arc<WatchedRoom>,
    id: WatcherId,
}

impl Drop for Watching {
    fn drop(&mut self) {
        let removed = self.room.watchers.lock().remove(&self.id);
        drop(removed);
        self.room.changed.notify_one();
    }
}

impl Summaries {
    pub(crate) fn new(hub: &Hub, reads: Reads, work: Arc<WorkAccounts>) -> Arc<Self> {
        let summaries = Arc::new(Self { rooms: RwLock::default(), reads, work });
        let listener = Arc::downgrade(&summaries);
        hub.listen_to_effects(Box::new(move |_, effects| {
            if let Some(summaries) = listener.upgrade() {
                summaries.note(effects);
            }
        }));
        summaries
    }

    /// Sends a summary's values to `viewer` until the guard is dropped.
    pub(crate) fn watch(self: &Arc<Self>, owned: &Owned, view: Arc<ViewId>, viewer: Viewer) -> WatchGuard {
        let args = match decode_summary_args_json(view.args.as_ref()) {
            Ok(args) => args,
            Err(error) => {
                (viewer.first)(Err(error));
                return Box::new(());
            }
        };
        let mut rooms = self.rooms.write();
        let named = rooms.entry(view.room.clone()).or_default();
        let room =
            named.iter().find(|room| room.owned.tenure() == owned.tenure()).cloned().unwrap_or_else(|| {
                let room = Arc::new(WatchedRoom {
                    name: view.room.clone(),
                    owned: owned.clone(),
                    watchers: Mutex::default(),
                    changed: Notify::new(),
                });
                named.push(room.clone());
                tokio::spawn(self.clone().serve(room.clone()));
                room
            });
        let id = room.watchers.lock().add(view, args, viewer);
        room.changed.notify_one();
        Box::new(Watching { room, id })
    }

    /// The present value of a summary.
    pub(crate) async fn read_once(
        self: &Arc<Self>,
        owned: &Owned,
        view: Arc<ViewId>,
        reader: Reader,
    ) -> Result<Bytes, Error> {
        let (sender, value) = oneshot::channel();
        let viewer = Viewer {
            reader: Box::new(move || reader.clone()),
            first: Box::new(move |value| drop(sender.send(value))),
            show: Arc::new(drop),
        };
        let _watching = self.watch(owned, view, viewer);
        value.await.unwrap_or_else(|_| Err(errors::no_owner()))
    }

    /// Runs on the apply threads.
    fn note(&self, effects: &[Effect]) {
        let rooms = self.rooms.read();
        for (name, change) in effects.iter().filter_map(Change::of) {
            for room in rooms.get(name).into_iter().flatten() {
                if room.watchers.lock().note(change) {
                    room.changed.notify_one();
                }
            }
        }
    }

    /// Runs until the room's last watch or its ownership ends.
    async fn serve(self: Arc<Self>, room: Arc<WatchedRoom>) {
        let mut lost = room.owned.lost();
        let mut tail = Tail::default();
        loop {
            let is_lost = tokio::select! {
                () = self.step(&room, &mut tail) => false,
                () = &mut lost => true,
            };
            let is_over = || is_lost || room.watchers.lock().is_empty();
            if !is_over() {
                continue;
            }
            // No watcher is added under this lock.
            let mut rooms = self.rooms.write();
            if is_over() {
                let mut named = rooms.remove(&room.name).unwrap_or_default();
                named.retain(|other| !Arc::ptr_eq(other, &room));
                rooms.extend((!named.is_empty()).then(|| (room.name.clone(), named)));
                break;
            }
        }
        // Pipelines tell the other clients that the room has moved.
        let watchers = std::mem::take(&mut *room.watchers.lock());
        watchers.into_unanswered().for_each(|answer| answer(Err(errors::no_owner())));
    }

    /// Sends the values that are due, or waits for a change.
    async fn step(&self, room: &WatchedRoom, tail: &mut Tail) {
        let round = room.watchers.lock().take_round(Instant::now());
        if round.is_redacted {
            *tail = Tail::default();
        }
        if round.queries.is_empty() {
            match round.resumes {
                Some(resumes) => drop(timeout_at(resumes, room.changed.notified()).await),
                None => room.changed.notified().await,
            }
            return;
        }
        let (ids, queries): (Vec<_>, Vec<_>) = round.queries.into_iter().unzip();
        let rows = self.work.bill(round.askers).meter(room.owned.view());
        let now = room.owned.now();
        let name = room.name.clone();
        let mut moved = std::mem::take(tail);
        let read = move || Ok((summarise(&rows, &name, &mut moved, &queries, now)?, moved));
        let values = match self.reads.wait(read).await {
            Ok((values, moved)) => {
                *tail = moved;
                values
            }
            Err(error) => vec![Err(errors::unreadable(&error)); ids.len()],
        };
        if !room.owned.is_current() {
            room.watchers.lock().repeat(ids);
            return sleep(RETRY).await;
        }
        for (id, value) in ids.iter().zip(values) {
            // Sending locks the client, so it happens after this lock is released.
            let send = room.watchers.lock().update(id, value);
            send.into_iter().for_each(|send| send());
        }
    }
}
