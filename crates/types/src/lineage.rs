//! Which history a restored or imported room continues.

use serde::{Deserialize, Serialize};

use crate::{Access, LifeId, Offset, Timestamp};

/// Most ancestors that a room remembers.
pub const LINEAGE_MAX: usize = 32;

/// An earlier life that shares the start of a room's log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ancestor {
    /// That life.
    pub life: LifeId,
    /// Both have the same items below this offset.
    pub next: Offset,
}

impl Ancestor {
    /// The lineage of a room that was copied from this life, whose own lineage is `earlier`. Newest first.
    #[must_use]
    pub fn before(self, earlier: &[Self]) -> Vec<Self> {
        let earlier = earlier.iter().map(|ancestor| Self { next: ancestor.next.min(self.next), ..*ancestor });
        [self].into_iter().chain(earlier).take(LINEAGE_MAX).collect()
    }
}

/// The facts about a life of a room that never change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Life {
    /// Its id.
    pub life: LifeId,
    /// When the room was created. Restores and imports keep this.
    pub created: Timestamp,
    /// Whether users need a grant.
    pub access: Access,
    /// Its known ancestors. `None` unless it came from a restore or an import.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lineage: Option<Vec<Ancestor>>,
}

impl Life {
    /// The first offset at which this life may differ from `former`. `None`: they are unrelated rooms.
    #[must_use]
    pub fn continues(&self, former: &Self) -> Option<Offset> {
        let through = |common: Ancestor| Some(self.shares_with(common.life)?.min(common.next));
        let is_same_room = self.lineage.is_some() && self.created == former.created;
        former.ancestors().filter_map(through).max().or(is_same_room.then_some(Offset::FIRST))
    }

    /// The same for a life of which only the id is known.
    #[must_use]
    pub fn shares_with(&self, life: LifeId) -> Option<Offset> {
        self.ancestors().filter(|ancestor| ancestor.life == life).map(|ancestor| ancestor.next).max()
    }

    /// This life and its lineage.
    fn ancestors(&self) -> impl Iterator<Item = Ancestor> {
        let own = Ancestor { life: self.life, next: Offset::MAX };
        [own].into_iter().chain(self.lineage.iter().flatten().copied())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn created(index: u64) -> Life {
        Life {
            life: LifeId { index, ..LifeId::NONE },
            created: Timestamp(index),
            access: Access::Token,
            lineage: None,
        }
    }

    fn restored(index: u64, source: &Life, next: u64) -> Life {
        let parent = Ancestor { life: source.life, next: Offset(next) };
        let lineage = parent.before(source.lineage.as_deref().unwrap_or_default());
        Life { created: source.created, lineage: Some(lineage), ..created(index) }
    }

    #[test]
    fn relatives_share_the_log_up_to_their_first_fork() {
        let original = created(1);
        let child = restored(2, &original, 10);
        let grandchild = restored(3, &child, 20);
        let sibling = restored(4, &original, 15);
        assert_eq!(grandchild.continues(&child), Some(Offset(20)));
        assert_eq!(grandchild.continues(&original), Some(Offset(10)));
        assert_eq!(sibling.continues(&grandchild), Some(Offset(10)));
        assert_eq!(child.continues(&sibling), Some(Offset(10)));
        assert_eq!(restored(6, &created(5), 10).continues(&child), None);
        assert_eq!(Life { created: original.created, ..created(7) }.continues(&original), None);
    }

    #[test]
    fn forgotten_ancestor_is_the_same_room_and_shares_nothing() {
        let last = (2..50).fold(created(1), |source, index| restored(index, &source, 10));
        assert_eq!(last.lineage.as_ref().unwrap().len(), LINEAGE_MAX);
        assert_eq!(last.continues(&created(1)), Some(Offset::FIRST));
    }
}
