//! The mentions among the items of a [`Tail`](super::Tail).

use std::collections::{BTreeMap, BTreeSet};

use roomkeeper_types::{Mentions, Offset, UserId};

/// Most marks of a tail, at up to 300 bytes each. Beyond that, the oldest mentions are not counted.
const MARKS_MAX: usize = 10_000;

/// What a message means for the counts.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Mark {
    /// It names this user, who has not sent it, and does not mention everyone.
    Named(UserId),
    /// It mentions everyone.
    Everyone,
    /// It mentions everyone, and this user has sent it.
    EveryoneBy(UserId),
}

/// Counts the messages that mention a user. Messages may be added in any order.
#[derive(Debug, Default)]
pub(super) struct MentionIndex {
    by_mark: BTreeSet<(Mark, Offset)>,
    by_offset: BTreeMap<Offset, Vec<Mark>>,
    /// Earlier messages are left out.
    floor: Offset,
}

impl MentionIndex {
    pub(super) fn add(&mut self, offset: Offset, author: Option<&UserId>, mentions: Mentions) {
        if offset < self.floor {
            return;
        }
        let marks: Vec<_> = if mentions.all {
            author.cloned().map(Mark::EveryoneBy).into_iter().chain([Mark::Everyone]).collect()
        } else {
            mentions.users.into_iter().filter(|user| Some(user) != author).map(Mark::Named).collect()
        };
        self.by_mark.extend(marks.iter().map(|mark| (mark.clone(), offset)));
        self.by_offset.insert(offset, marks);
        while self.by_mark.len() > MARKS_MAX
            && let Some(oldest) = self.by_offset.keys().next().copied()
        {
            self.trim(oldest.next());
        }
    }

    /// Forgets the messages below `floor`.
    pub(super) fn trim(&mut self, floor: Offset) {
        self.floor = self.floor.max(floor);
        while let Some(oldest) = self.by_offset.first_entry().filter(|oldest| *oldest.key() < floor) {
            let (offset, marks) = oldest.remove_entry();
            for mark in marks {
                self.by_mark.remove(&(mark, offset));
            }
        }
    }

    /// How many messages of others mention the user, from this offset on.
    pub(super) fn count(&self, user: &UserId, from: Offset) -> u64 {
        let count =
            |mark: Mark| self.by_mark.range((mark.clone(), from)..=(mark, Offset(u64::MAX))).count() as u64;
        count(Mark::Named(user.clone())) + count(Mark::Everyone) - count(Mark::EveryoneBy(user.clone()))
    }
}
