//! Tells a dispatcher which rooms have new items. It is written on the threads that apply log entries, so it does little.

use std::collections::{BTreeSet, HashMap};
use std::ops::Range;

use parking_lot::Mutex;
use roomkeeper_room::Effect;
use roomkeeper_types::{LifeId, Offset, RoomName, ShardId};
use tokio::sync::Notify;

use crate::notify::changes::Changes;
use crate::webhook::Webhook;

/// A room that has pending items.
#[derive(Debug)]
pub(crate) struct Notice {
    pub(crate) shard: ShardId,
    pub(crate) room: RoomName,
    /// The offsets that were just appended. `None`: the room was imported or deleted, or a scan found it.
    pub(crate) appended: Option<Range<Offset>>,
    /// Whether its deletion may be pending.
    pub(crate) is_deleted: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Notices {
    pub(crate) rooms: HashMap<LifeId, Notice>,
    /// Shards whose notices did not fit, and which therefore need a scan.
    pub(crate) overflowed: BTreeSet<ShardId>,
}

#[derive(Debug)]
pub(crate) struct Inbox {
    rooms_max: usize,
    /// The shards that are followed, and their notices.
    state: Mutex<(BTreeSet<ShardId>, Notices)>,
    pub(crate) filled: Notify,
    /// Empty unless the webhook notifies.
    pub(crate) changes: Changes,
}

impl Inbox {
    pub(crate) fn new(rooms_max: usize) -> Self {
        Self { rooms_max, state: Mutex::default(), filled: Notify::new(), changes: Changes::default() }
    }

    /// Ignores all other shards from now on.
    pub(crate) fn follow(&self, shards: BTreeSet<ShardId>) {
        self.state.lock().0 = shards;
    }

    pub(crate) fn take(&self) -> Notices {
        std::mem::take(&mut self.state.lock().1)
    }

    pub(crate) fn note(&self, webhook: &Webhook, shard: ShardId, effects: &[Effect]) {
        let (followed, notices) = &mut *self.state.lock();
        if !followed.contains(&shard) {
            return;
        }
        if webhook.notify.is_some() {
            self.changes.note(webhook, effects);
        }
        let was_empty = notices.rooms.is_empty();
        for effect in effects {
            let (room, life, appended) = match effect {
                Effect::Appended { room, life, items } => {
                    let Some((first, last)) = items.first().zip(items.last()) else { continue };
                    (room, life, Some(first.offset..last.offset.next()))
                }
                Effect::Imported { room, life } => (room, life, None),
                Effect::Deleted { room, life } if webhook.notify.is_none() => (room, life, None),
                _ => continue,
            };
            let is_deleted = matches!(effect, Effect::Deleted { .. });
            if let Some(earlier) = notices.rooms.get_mut(life) {
                earlier.is_deleted |= is_deleted;
                if let Some(Range { start, end }) = appended {
                    earlier.appended.get_or_insert(start..end).end = end;
                }
            } else if webhook.matches(room) {
                if notices.rooms.len() < self.rooms_max {
                    notices.rooms.insert(*life, Notice { shard, room: room.clone(), appended, is_deleted });
                } else {
                    notices.overflowed.insert(shard);
                }
            }
        }
        if was_empty && !notices.rooms.is_empty() {
            self.filled.notify_one();
        }
    }
}
