//! Members of the rooms that this node owns: clients count from their join to the end of their subscription.
//!
//! Changes are sent in batches, so that subscribers are woken at most a few times a second.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use roomkeeper_protocol::PresenceOk;
use roomkeeper_types::{Epoch, LifeId, RoomName, Timestamp, UserId};
use tokio::time::Instant;

use super::event::SharedPush;
use super::feed::Feed;
use super::members::{Full, MemberId, Members, Told};
use super::{Hub, Subscriber};

/// Pause between two batches of changes.
pub(super) const LOOK_EVERY: Duration = Duration::from_millis(200);

pub(super) type MemberListener = Box<dyn Fn(&RoomName, LifeId) + Send + Sync>;

/// One connection of a room's member. Dropping it leaves the room.
pub struct Membership {
    hub: Arc<Hub>,
    feed: Arc<Feed>,
    id: MemberId,
    epoch: Epoch,
}

/// An ownership under which members are counted.
#[derive(Debug, Clone, Copy)]
pub struct Counting {
    /// The ownership's epoch.
    pub epoch: Epoch,
    /// Until then, members of an earlier owner may still come back.
    pub settles_at: Option<Instant>,
}

impl Subscriber {
    /// Counts the room's members under this ownership, unless a newer one does.
    pub fn count_members(&self, Counting { epoch, settles_at }: Counting) {
        let is_new = self.feed.members.lock().begin(epoch, settles_at);
        if let Some(at) = settles_at.filter(|_| is_new) {
            self.hub.settling.lock().push((at, Arc::downgrade(&self.feed)));
            self.hub.members_due.notify_one();
        }
    }

    /// Makes the subscriber's client a member.
    ///
    /// # Errors
    /// The room has members of `max` users, and this is another one.
    pub(crate) fn enter(
        &self,
        id: MemberId,
        counting: Counting,
        now: Timestamp,
        max: Option<u32>,
    ) -> Result<Membership, Full> {
        let epoch = counting.epoch;
        self.count_members(counting);
        let mut members = self.feed.members.lock();
        // Ignores members of an older ownership, as leaving does.
        if members.is_of(epoch) {
            members.enter(&id, now, max)?;
        }
        drop(members);
        self.hub.note_change(&self.feed);
        Ok(Membership { hub: self.hub.clone(), feed: self.feed.clone(), id, epoch })
    }

    /// The next presence push for the subscriber.
    pub(crate) fn presence(&self, told: Told) -> Option<(Arc<SharedPush>, Told)> {
        self.feed.members.lock().tell(&self.feed.room, told, Instant::now())
    }
}

impl Drop for Membership {
    fn drop(&mut self) {
        self.feed.members.lock().exit(&self.id, self.epoch);
        self.hub.note_change(&self.feed);
    }
}

impl Hub {
    /// Shows `listener` each room whose members may have changed, a few times a second. It delays fan-out, so it must be quick.
    pub fn listen_to_members(&self, listener: MemberListener) {
        self.member_listeners.write().push(listener);
    }

    /// The users who are members of a life under this ownership. Those of an earlier one may still come back.
    pub fn users(&self, life: LifeId, epoch: Epoch) -> BTreeSet<UserId> {
        let users = |members: &Members| members.users().cloned().collect();
        self.counted(life, Counting { epoch, settles_at: None }, users).flatten().unwrap_or_default()
    }

    /// The number of members of a life. `None`: not known yet.
    pub fn member_count(&self, life: LifeId, counting: Counting) -> Option<u64> {
        Some(self.counted(life, counting, Members::count)?.unwrap_or_default())
    }

    /// Members of a life by user and device, after `after`, as many as fit in a reply. `None`: not known yet.
    pub fn members(&self, life: LifeId, counting: Counting, after: Option<&MemberId>) -> Option<PresenceOk> {
        let nobody = || PresenceOk { members: Vec::new(), next: None };
        Some(self.counted(life, counting, |members| members.page(after))?.unwrap_or_else(nobody))
    }

    /// `None`: not known yet; `Some(None)`: there were none under this ownership.
    fn counted<T>(
        &self,
        life: LifeId,
        counting: Counting,
        look: impl FnOnce(&Members) -> T,
    ) -> Option<Option<T>> {
        if counting.settles_at.is_some_and(|at| Instant::now() < at) {
            return None;
        }
        // Without a count, no client has joined under this ownership.
        let feed = self.feed(life);
        let members = feed.as_ref().map(|feed| feed.members.lock());
        Some(members.filter(|members| members.is_of(counting.epoch)).map(|members| look(&members)))
    }

    fn note_change(&self, feed: &Arc<Feed>) {
        if !feed.changed_members.swap(true, Ordering::AcqRel) {
            self.changed_members.lock().push(feed.clone());
            self.members_due.notify_one();
        }
    }

    /// Wakes the subscribers of rooms whose members have changed, or are complete now.
    pub(super) fn announce_members(&self, now: Instant) {
        let mut changed = std::mem::take(&mut *self.changed_members.lock());
        changed.iter().for_each(|feed| feed.changed_members.store(false, Ordering::Release));
        self.settling.lock().retain(|(at, feed)| {
            if *at <= now {
                changed.extend(feed.upgrade());
            } else {
                self.members_due.notify_one();
            }
            *at > now
        });
        for feed in changed {
            if !feed.members.lock().begin_look(now) {
                self.note_change(&feed);
                continue;
            }
            if feed.members.lock().announce(now) {
                feed.mark_events();
                self.mark_dirty(&feed);
            } else {
                self.note_change(&feed);
            }
            self.member_listeners.read().iter().for_each(|listener| listener(&feed.room, feed.life));
        }
    }
}
