//! Remembers recent notifications in memory, and schedules a check of those that a change may have cleared.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use roomkeeper_types::{LifeId, MessageId, Offset, RoomName, ShardId, UserId};

use super::changes::{Change, Noted};
use super::check::{Check, Shown};
use super::decision::Decision;
use super::events::Cleared;

/// Most notifications that are remembered. Each takes about 300 bytes.
const NOTIFIED_MAX: usize = 100_000;
/// Most users of one check, and so of one request.
const CHECK_USERS_MAX: usize = 400;

type Key = (RoomName, UserId);

#[derive(Debug, Default)]
pub(crate) struct Notified {
    shown: BTreeMap<Key, Shown>,
    /// The cleared ones, which still cover the rest of their bursts.
    cleared: BTreeMap<Key, Shown>,
    /// Oldest first, including those that were replaced or cleared since.
    order: VecDeque<(Key, Offset)>,
    /// The keys of `shown` that need a check.
    due: BTreeSet<Key>,
}

impl Notified {
    /// Each recipient gets a check at once, because they may have read while the request was on its way.
    pub(crate) fn remember(
        &mut self,
        shard: ShardId,
        (room, life): (&RoomName, LifeId),
        decision: &Decision,
    ) {
        for recipient in &decision.recipients {
            let offset = recipient.offset;
            let message = &decision.messages[&offset].item;
            let in_thread = message.attributes().in_thread;
            let key = (room.clone(), recipient.user.clone());
            self.add(
                key,
                Shown { shard, life, offset, id: message.id, in_thread, covered: recipient.covered },
            );
        }
    }

    /// The user's last notification covers the items below this offset. 0 without one.
    pub(crate) fn covered(&self, (room, life): (&RoomName, LifeId), user: &UserId) -> Offset {
        let key = (room.clone(), user.clone());
        let shown =
            self.shown.get(&key).or_else(|| self.cleared.get(&key)).filter(|shown| shown.life == life);
        shown.map_or(Offset(0), |shown| shown.covered)
    }

    /// Whether the user has a notification that was not cleared.
    pub(crate) fn is_shown(&self, room: &RoomName, user: &UserId) -> bool {
        self.shown.contains_key(&(room.clone(), user.clone()))
    }

    fn add(&mut self, key: Key, shown: Shown) {
        if self.order.len() >= NOTIFIED_MAX
            && let Some((oldest, offset)) = self.order.pop_front()
        {
            self.withdraw(&oldest, offset);
            if self.cleared.get(&oldest).is_some_and(|cleared| cleared.offset == offset) {
                self.cleared.remove(&oldest);
            }
        }
        self.order.push_back((key.clone(), shown.offset));
        self.due.insert(key.clone());
        self.cleared.remove(&key);
        self.shown.insert(key, shown);
    }

    /// Returns whether the user's last notification was about this offset.
    fn withdraw(&mut self, key: &Key, offset: Offset) -> bool {
        let is_last = self.shown.get(key).is_some_and(|shown| shown.offset == offset);
        if is_last {
            self.cleared.extend(self.shown.remove_entry(key));
            self.due.remove(key);
        }
        is_last
    }

    /// Schedules a check of the notifications that these changes concern. Passes over each room's notifications at most once, and once
    /// more if blocks have changed.
    pub(crate) fn note(&mut self, Noted { changes, blockers }: Noted) {
        if !blockers.is_empty() {
            self.due.extend(self.shown.keys().filter(|(_, user)| blockers.contains(user)).cloned());
        }
        let mut removals: BTreeMap<RoomName, Removals> = BTreeMap::new();
        for (room, change) in changes {
            match change {
                Change::User(user) => {
                    self.due.extend(Some((room, user)).filter(|key| self.shown.contains_key(key)))
                }
                Change::Redaction(id) => {
                    removals.entry(room).or_default().redacted.insert(id);
                }
                Change::Removal => removals.entry(room).or_default().concerns_all = true,
            }
        }
        for (room, Removals { redacted, concerns_all }) in removals {
            let lowest: UserId = " ".parse().expect("a space is the lowest character of a user's name");
            let of_room =
                self.shown.range((room.clone(), lowest)..).take_while(|((name, _), _)| *name == room);
            let concerned = of_room.filter(|(_, shown)| concerns_all || redacted.contains(&shown.id));
            self.due.extend(concerned.map(|(key, _)| key.clone()));
        }
    }

    pub(crate) fn next_check(&mut self) -> Option<Check> {
        let first = self.due.first()?;
        let Shown { shard, life, .. } = self.shown[first];
        let mut check = Check { shard, room: first.0.clone(), life, users: Vec::new() };
        while check.users.len() < CHECK_USERS_MAX
            && self.due.first().is_some_and(|key| self.shown[key].life == life)
            && let Some(key) = self.due.pop_first()
        {
            let shown = self.shown[&key];
            check.users.push((key.1, shown));
        }
        Some(check)
    }

    /// Withdraws the cleared notifications, and keeps only those in the list that were neither replaced nor cleared meanwhile.
    pub(crate) fn clear(&mut self, room: &RoomName, cleared: &mut Vec<Cleared>) {
        cleared.retain(|it| self.withdraw(&(room.clone(), it.user.clone()), it.offset));
    }
}

#[derive(Default)]
struct Removals {
    redacted: BTreeSet<MessageId>,
    concerns_all: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_newest_notifications_are_remembered() {
        let life = LifeId { shard: ShardId(0), index: 1, ordinal: 0 };
        let shown = Shown {
            shard: ShardId(0),
            life,
            offset: Offset::FIRST,
            id: MessageId([1; 16]),
            in_thread: false,
            covered: Offset(2),
        };
        let room: RoomName = "a".parse().unwrap();
        let key = |number: usize| -> Key { (room.clone(), format!("{number:06}").parse().unwrap()) };
        let mut notified = Notified::default();
        (0..=NOTIFIED_MAX).for_each(|number| notified.add(key(number), shown));
        assert_eq!([notified.shown.len(), notified.order.len(), notified.due.len()], [NOTIFIED_MAX; 3]);
        assert!(notified.cleared.is_empty());
        let check = notified.next_check().unwrap();
        assert_eq!((check.users.len(), &check.users[0].0), (CHECK_USERS_MAX, &key(1).1));
    }
}
