//! Tracks what one follower has of a room, so that its reports leave that out.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use roomkeeper_delivery::summaries::wire::{Conversation, ConversationUpdate, Interest, Preview, Update};
use roomkeeper_types::UserId;

/// One node that has lines in a room.
#[derive(Default)]
pub(super) struct Follower {
    /// The users for whom it has asked, as a Bloom filter with one hash. With 40 users, it also seems to contain a quarter of all others.
    askers: u128,
    pub(super) has_preview: bool,
    pub(super) has_meta: bool,
    pub(super) has_seen: bool,
    /// See [`Update::readers`].
    readers: u64,
}

impl Follower {
    pub(super) fn add_asker(&mut self, user: &UserId) {
        self.askers |= bit_of(user);
    }

    pub(super) fn may_have_lines(&self, user: &UserId) -> bool {
        self.askers & bit_of(user) != 0
    }

    /// Whether this update of an unchanged room would tell it anything.
    pub(super) fn needs(&self, update: &Update, interest: Interest) -> bool {
        let has_all =
            self.has_meta && self.has_preview == interest.has_inboxes && self.has_seen == interest.wants_seen;
        !has_all || self.readers != update.readers || update.counts.is_none()
    }

    /// Adds the long parts that the follower lacks. The result must be sent.
    pub(super) fn complete(
        &mut self,
        mut update: Update,
        interest: Interest,
        preview: Option<&Preview>,
        conversation: Option<&Conversation>,
    ) -> Update {
        let keeps_meta = std::mem::replace(&mut self.has_meta, true);
        let keeps_seen = std::mem::replace(&mut self.has_seen, interest.wants_seen) && interest.wants_seen;
        let had_preview = std::mem::replace(&mut self.has_preview, interest.has_inboxes);
        self.readers = update.readers;
        update.keeps_preview = interest.has_inboxes && had_preview;
        update.preview = preview.filter(|_| interest.has_inboxes && !had_preview).cloned();
        update.conversation = conversation.cloned().map(|mut news| {
            news.meta.take_if(|_| keeps_meta);
            news.seen.take_if(|_| keeps_seen || !interest.wants_seen);
            Box::new(ConversationUpdate { news, keeps_meta, keeps_seen })
        });
        update
    }
}

fn bit_of(user: &UserId) -> u128 {
    1 << (BuildHasherDefault::<DefaultHasher>::default().hash_one(user) % u64::from(u128::BITS))
}

#[cfg(test)]
mod tests {
    use roomkeeper_delivery::summaries::wire::Counts;

    use super::*;

    #[test]
    fn answers_need_an_update_only_if_the_follower_lacks_a_part_of_it() {
        let joined = Interest { has_inboxes: false, wants_seen: false, takes_marks: true, readers: 1 };
        let update = Update { counts: Some(Counts::default()), ..Update::default() };
        let mut follower = Follower::default();
        assert!(follower.needs(&update, joined));
        follower.complete(update.clone(), joined, None, None);
        assert!(!follower.needs(&update, joined));
        assert!(follower.needs(&update, Interest { has_inboxes: true, ..joined }));
        assert!(follower.needs(&update, Interest { wants_seen: true, ..joined }));
        assert!(follower.needs(&Update { readers: 100, ..update.clone() }, joined));
        assert!(follower.needs(&Update { counts: None, ..update }, joined));
    }
}
