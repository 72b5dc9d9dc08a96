//! Replies that clients have not taken yet: one budget of bytes for the node, of which each user has a part.
//!
//! A request for something long is charged for the longest reply before it is made, and for its real size from then
//! on until it is written. So clients that ask and do not read use up a bounded part of the node's memory, and leave
//! the rest to others. The value of a view is usually short, so it is charged when it is made.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use roomkeeper_fair::Mutex;
use roomkeeper_protocol::{CurrentMessage, Hit, Item, Member, Reply, RoomSummary};
use roomkeeper_room::ITEM_OVERHEAD;
use roomkeeper_types::UserId;

/// Bytes of a reply from which it takes nothing more: it says where to go on.
pub const REPLY_BYTES: usize = 512 << 10;
/// One user has at most this part of the budget, but always two replies.
const USER_PART: u64 = 8;
/// All anonymous clients together have this part. They may be many people, but must leave some to users who have signed in.
const ANONYMOUS_PART: u64 = 2;
/// Approximate size of a listed room, without its name and messages.
const ROOM_OVERHEAD: usize = 256;
/// Approximate size of a member, without its names.
const MEMBER_OVERHEAD: usize = 64;
/// Approximate size of a total of reactions without its data, and of each of its ids.
const TOTAL_FIELD_BYTES: usize = 40;

/// The budget.
#[derive(Debug)]
pub(super) struct Replies {
    most: AtomicU64,
    charged: Mutex<Charged>,
}

#[derive(Debug, Default)]
struct Charged {
    all: u64,
    /// Those who have something.
    users: HashMap<UserId, u64>,
}

/// One reply's share of the budget. Dropping it releases the share.
#[derive(Debug)]
pub struct Charge {
    replies: Arc<Replies>,
    user: UserId,
    bytes: u64,
}

impl Replies {
    pub(super) fn new(most: u64) -> Arc<Self> {
        Arc::new(Self { most: most.into(), charged: Mutex::default() })
    }

    /// The whole budget, bytes.
    pub(super) fn most(&self) -> u64 {
        self.most.load(Ordering::Relaxed)
    }

    pub(super) fn set_most(&self, most: u64) {
        self.most.store(most, Ordering::Relaxed);
    }

    /// What one user may have of it.
    fn most_of(&self, user: &UserId) -> u64 {
        let part = if *user == UserId::anonymous() { ANONYMOUS_PART } else { USER_PART };
        (self.most() / part).max(2 * REPLY_BYTES as u64)
    }

    /// Charges a user. `None`: the budget, or the user's part of it, is used up.
    pub(super) fn charge(self: &Arc<Self>, user: &UserId, bytes: usize) -> Option<Charge> {
        let mut charge = self.empty_charge(user);
        let mut charged = self.charged.lock();
        let of_user = charged.users.get(user).copied().unwrap_or_default();
        let bytes = bytes as u64;
        let fits = charged.all + bytes <= self.most() && of_user + bytes <= self.most_of(user);
        if fits {
            charged.change(user, 0, bytes);
            charge.bytes = bytes;
        }
        drop(charged);
        fits.then_some(charge)
    }

    /// Charges a user, even beyond the budget.
    pub(super) fn overdraw(self: &Arc<Self>, user: &UserId, bytes: usize) -> Charge {
        let mut charge = self.empty_charge(user);
        charge.settle(bytes);
        charge
    }

    fn empty_charge(self: &Arc<Self>, user: &UserId) -> Charge {
        Charge { replies: self.clone(), user: user.clone(), bytes: 0 }
    }
}

impl Charged {
    fn change(&mut self, user: &UserId, from: u64, to: u64) {
        self.all = self.all + to - from;
        let of_user = self.users.entry(user.clone()).or_default();
        *of_user = *of_user + to - from;
        if *of_user == 0 {
            self.users.remove(user);
        }
    }
}

impl Charge {
    /// Corrects the charge to the reply's actual size.
    pub fn settle(&mut self, bytes: usize) {
        let before = std::mem::replace(&mut self.bytes, bytes as u64);
        self.replies.charged.lock().change(&self.user, before, self.bytes);
    }

    /// The reply's bytes, which are charged for until the last copy of them is dropped: when they are written.
    pub fn hold(mut self, reply: Bytes) -> Bytes {
        struct Held(Bytes, #[expect(dead_code, reason = "it is dropped with the bytes")] Charge);

        impl AsRef<[u8]> for Held {
            fn as_ref(&self) -> &[u8] {
                &self.0
            }
        }

        self.settle(reply.len());
        Bytes::from_owner(Held(reply, self))
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.settle(0);
    }
}

/// Approximate size of a reply in bytes; 0 for those that are always short.
pub fn reply_size(reply: &Reply) -> usize {
    match reply {
        Reply::History(history) => history.items.iter().map(item_size).sum(),
        Reply::Page(page) => page.items.iter().map(message_size).sum(),
        Reply::Search(page) => page.hits.iter().map(hit_size).sum(),
        Reply::Rooms(rooms) => rooms.rooms.iter().map(room_size).sum(),
        Reply::Presence(presence) => presence.members.iter().map(member_size).sum(),
        Reply::Grants(page) => {
            page.grants.iter().map(|grant| ITEM_OVERHEAD + grant.user.as_str().len()).sum()
        }
        Reply::Unread(badges) => badges.users.keys().map(|user| MEMBER_OVERHEAD + user.as_str().len()).sum(),
        Reply::Links(ok) => ok.links.values().map(|link| MEMBER_OVERHEAD + link.len()).sum(),
        Reply::Watch(view) => view.value.len(),
        Reply::Hello(_)
        | Reply::Join(_)
        | Reply::Leave
        | Reply::Publish(_)
        | Reply::Signal
        | Reply::Commit(_)
        | Reply::Credit
        | Reply::Heartbeat
        | Reply::Create(_)
        | Reply::Delete
        | Reply::Confirm(_)
        | Reply::Rollback
        | Reply::Unwatch
        | Reply::Summaries(_)
        | Reply::Grant(_)
        | Reply::Revoke(_)
        | Reply::Describe
        | Reply::Notify(_)
        | Reply::Restrict
        | Reply::Life(_) => 0,
    }
}

/// The bytes that an item counts in a reply.
pub fn item_size(item: &Item) -> usize {
    ITEM_OVERHEAD + item.from.as_str().len() + item.content_size()
}

/// The bytes that a hit of a search counts in a reply.
pub fn hit_size(hit: &Hit) -> usize {
    let snippet: usize = hit.snippet.iter().map(|piece| size_of::<String>() + piece.len()).sum();
    hit.room.as_str().len() + message_size(&hit.message) + snippet
}

fn message_size(CurrentMessage { item, relations }: &CurrentMessage) -> usize {
    let items: usize = relations.latest_reactions.iter().chain([item]).map(item_size).sum();
    let totals =
        relations.reaction_totals.iter().map(|it| it.data.len() + TOTAL_FIELD_BYTES * (1 + it.own.len()));
    items
        + totals.sum::<usize>()
        + relations.parts.iter().map(|part| size_of::<Bytes>() + part.len()).sum::<usize>()
}

/// The bytes that a listed room counts in a reply.
pub fn room_size(room: &RoomSummary) -> usize {
    ROOM_OVERHEAD
        + room.room.as_str().len()
        + room.items.iter().chain(&room.last).map(item_size).sum::<usize>()
}

/// The bytes that a member counts in a reply.
pub fn member_size(member: &Member) -> usize {
    MEMBER_OVERHEAD + member.user.as_str().len() + member.device.as_ref().map_or(0, String::len)
}

#[cfg(test)]
mod tests {
    use super::*;

    const REPLY: u64 = REPLY_BYTES as u64;

    fn user(name: &str) -> UserId {
        name.parse().unwrap()
    }

    #[test]
    fn user_has_a_part_of_the_budget_and_the_others_the_rest() {
        let replies = Replies::new(32 * REPLY);
        let eve: Vec<Charge> = std::iter::from_fn(|| replies.charge(&user("eve"), REPLY_BYTES)).collect();
        assert_eq!(eve.len(), 4);
        let mut bob = replies.charge(&user("bob"), REPLY_BYTES).unwrap();
        bob.settle(7);
        assert_eq!(replies.charged.lock().all, 4 * REPLY + 7);
        let nobody: Vec<Charge> =
            std::iter::from_fn(|| replies.charge(&UserId::anonymous(), REPLY_BYTES)).collect();
        assert_eq!(nobody.len(), 16);
        let others: Vec<Charge> =
            (0..).map_while(|n| replies.charge(&user(&format!("user{n}")), REPLY_BYTES)).collect();
        assert_eq!(others.len(), 11);
        drop((eve, bob, nobody, others));
        let charged = replies.charged.lock();
        assert!(charged.all == 0 && charged.users.is_empty(), "{:?}", *charged);
    }

    #[test]
    fn reply_is_charged_for_until_its_last_bytes_are_dropped() {
        let replies = Replies::new(8 * REPLY);
        let bytes =
            replies.charge(&user("ann"), REPLY_BYTES).unwrap().hold(Bytes::from_static(b"0123456789"));
        let rest = bytes.slice(4..);
        drop(bytes);
        assert_eq!((replies.charged.lock().all, &rest[..]), (10, &b"456789"[..]));
        drop(rest);
        assert_eq!(replies.charged.lock().all, 0);
    }
}
