//! Tracks which rows of a room's app have changed, so that watched views can be computed again.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use roomkeeper_fair::Mutex;
use roomkeeper_types::RoomName;
use tokio::sync::Notify;

use super::Hub;

/// Most keys that are remembered. Beyond that, every row counts as changed.
const KEYS_MAX: usize = 1_000;

/// Only rooms with watched views have an entry.
pub(super) type Watched = Mutex<HashMap<RoomName, Vec<Arc<Changes>>>>;

/// The changes since the last [`RowWatch::take`].
#[derive(Default)]
pub(super) struct Changes {
    changed: Mutex<ChangedRows>,
    notify: Notify,
}

/// Rows of one room's app that have changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ChangedRows {
    /// Those with these keys.
    Keys(Vec<Bytes>),
    /// Perhaps every row.
    All,
}

impl Default for ChangedRows {
    fn default() -> Self {
        Self::Keys(Vec::new())
    }
}

impl Changes {
    fn add(&self, keys: Option<&[Bytes]>) {
        let mut changed = self.changed.lock();
        match (&mut *changed, keys) {
            (ChangedRows::Keys(known), Some(keys)) if known.len() + keys.len() <= KEYS_MAX => {
                known.extend_from_slice(keys);
            }
            _ => *changed = ChangedRows::All,
        }
        drop(changed);
        self.notify.notify_one();
    }
}

/// Collects what changes in the rows of one room's app until it is dropped.
pub struct RowWatch {
    hub: Arc<Hub>,
    room: RoomName,
    changes: Arc<Changes>,
}

impl RowWatch {
    /// Resolves when rows have changed, or after [`RowWatch::wake`], since the last call.
    pub async fn changed(&self) {
        self.changes.notify.notified().await;
    }

    /// Makes [`RowWatch::changed`] resolve.
    pub fn wake(&self) {
        self.changes.notify.notify_one();
    }

    /// What has changed since the last call. Rows that are read afterwards are at least as new.
    pub fn take(&self) -> ChangedRows {
        std::mem::take(&mut self.changes.changed.lock())
    }
}

impl Drop for RowWatch {
    fn drop(&mut self) {
        let mut watched = self.hub.watched.lock();
        if let Some(all) = watched.get_mut(&self.room) {
            all.retain(|changes| !Arc::ptr_eq(changes, &self.changes));
            if all.is_empty() {
                watched.remove(&self.room);
            }
        }
    }
}

impl Hub {
    /// Collects what changes in the rows of a room's app from now on.
    pub fn watch_rows(self: &Arc<Self>, room: &RoomName) -> RowWatch {
        let changes = Arc::<Changes>::default();
        self.watched.lock().entry(room.clone()).or_default().push(changes.clone());
        RowWatch { hub: self.clone(), room: room.clone(), changes }
    }

    /// Rows with these keys have changed. `None`: all have, because the room was deleted or imported.
    pub(super) fn note_rows(&self, room: &RoomName, keys: Option<&[Bytes]>) {
        let watched = self.watched.lock();
        watched.get(room).into_iter().flatten().for_each(|changes| changes.add(keys));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_are_collected_until_they_are_taken_and_too_many_count_as_all() {
        let (hub, room): (_, RoomName) = (Hub::new(), "a".parse().unwrap());
        let rows = hub.watch_rows(&room);
        let key = |number: usize| Bytes::from(number.to_string());
        hub.note_rows(&"b".parse().unwrap(), None);
        assert_eq!(rows.take(), ChangedRows::default());
        hub.note_rows(&room, Some(&[key(1)]));
        hub.note_rows(&room, Some(&[key(2), key(3)]));
        assert_eq!(rows.take(), ChangedRows::Keys(vec![key(1), key(2), key(3)]));
        (0..=KEYS_MAX).for_each(|number| hub.note_rows(&room, Some(&[key(number)])));
        assert_eq!(rows.take(), ChangedRows::All);
        hub.note_rows(&room, None);
        assert_eq!(rows.take(), ChangedRows::All);
        drop(rows);
        assert!(hub.watched.lock().is_empty());
    }
}
