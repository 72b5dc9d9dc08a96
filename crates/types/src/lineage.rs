//! Which history a restored or imported room continues, and what a position in one life means in another.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::ids::canonical_hex;
use crate::{Access, LifeId, Offset, ParseIdError, Timestamp};

/// Most ancestors that a room remembers.
pub const LINEAGE_MAX: usize = 32;

/// An earlier life that shares the start of a room's log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ancestor {
    /// The earlier life.
    pub life: LifeId,
    /// Both have the same items below this offset.
    pub next: Offset,
}

impl Ancestor {
    /// The lineage of a room that was copied from this life, whose own lineage is `earlier`. Newest first. A full lineage keeps
    /// its oldest life, because positions in that one name no ancestor.
    #[must_use]
    pub fn before(self, earlier: &[Self]) -> Vec<Self> {
        let earlier = earlier.iter().map(|ancestor| Self { next: ancestor.next.min(self.next), ..*ancestor });
        let mut ancestors: Vec<_> = [self].into_iter().chain(earlier).collect();
        if ancestors.len() > LINEAGE_MAX {
            ancestors.drain(LINEAGE_MAX - 1..ancestors.len() - 1);
        }
        ancestors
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
        Lineage::from(former).fork(self)
    }

    /// Like `continues`, for a life of which only the id is known.
    #[must_use]
    pub fn shares_with(&self, life: LifeId) -> Option<Offset> {
        Lineage::from(life).fork(self)
    }
}

/// The history that a position belongs to: its life, and what is known of that life's ancestors. It places the position in any later
/// life, also in one that has never heard of the position's own.
///
/// Its text is the life's id, followed by the ancestors if there are any. Numbers are hexadecimal.
///
/// ```text
/// life ~ created ~ life . next ~ life . next …
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lineage {
    life: LifeId,
    created: Option<Timestamp>,
    ancestors: Vec<Ancestor>,
}

impl Lineage {
    /// The position's own life.
    #[must_use]
    pub fn life(&self) -> LifeId {
        self.life
    }

    /// The first offset at which `current` may differ from this history. `None`: it is an unrelated room.
    #[must_use]
    pub fn fork(&self, current: &Life) -> Option<Offset> {
        let is_same_room = current.lineage.is_some() && self.created == Some(current.created);
        let lives: Vec<_> = Self::from(current).lives().collect();
        self.shared_with(&lives).or(is_same_room.then_some(Offset::FIRST))
    }

    /// The offset below which a log with these ancestors has the same items. `None`: they have no life in common.
    #[must_use]
    pub fn shared_with(&self, ancestors: &[Ancestor]) -> Option<Offset> {
        let through = |own: Ancestor| {
            let common = ancestors.iter().filter(move |other| other.life == own.life);
            common.map(move |other| other.next.min(own.next))
        };
        self.lives().flat_map(through).max()
    }

    fn lives(&self) -> impl Iterator<Item = Ancestor> {
        let own = Ancestor { life: self.life, next: Offset::MAX };
        [own].into_iter().chain(self.ancestors.iter().copied())
    }

    fn parse(text: &str) -> Option<Self> {
        let mut parts = text.split('~');
        let mut lineage = Self::from(LifeId::parse(parts.next()?)?);
        if let Some(created) = parts.next() {
            lineage.created = Some(Timestamp(canonical_hex(created)?));
        }
        for ancestor in parts {
            let (life, next) = ancestor.split_once('.')?;
            let next = Offset(canonical_hex(next)?);
            if lineage.ancestors.len() == LINEAGE_MAX || next < Offset::FIRST {
                return None;
            }
            lineage.ancestors.push(Ancestor { life: LifeId::parse(life)?, next });
        }
        Some(lineage)
    }
}

impl From<LifeId> for Lineage {
    fn from(life: LifeId) -> Self {
        Self { life, created: None, ancestors: Vec::new() }
    }
}

impl From<&Life> for Lineage {
    fn from(life: &Life) -> Self {
        let ancestors = life.lineage.clone().unwrap_or_default();
        Self { life: life.life, created: Some(life.created), ancestors }
    }
}

impl fmt::Display for Lineage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.life)?;
        if let Some(created) = self.created.filter(|_| !self.ancestors.is_empty()) {
            write!(f, "~{:x}", created.millis())?;
        }
        self.ancestors
            .iter()
            .try_for_each(|ancestor| write!(f, "~{}.{:x}", ancestor.life, ancestor.next.get()))
    }
}

impl FromStr for Lineage {
    type Err = ParseIdError;

    fn from_str(text: &str) -> Result<Self, ParseIdError> {
        Self::parse(text)
            .ok_or_else(|| ParseIdError::new("life", "the opaque string that a join returned", text))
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
    fn full_lineage_keeps_the_first_life() {
        let last = (2..50).fold(created(1), |source, index| restored(index, &source, 10));
        assert_eq!(last.lineage.as_ref().unwrap().len(), LINEAGE_MAX);
        assert_eq!(last.shares_with(created(1).life), Some(Offset(10)));
        assert_eq!(last.shares_with(created(2).life), None);
    }

    #[test]
    fn copy_without_ancestors_is_the_same_room_and_shares_nothing() {
        let copy = Life { lineage: Some(Vec::new()), ..restored(2, &created(1), 10) };
        assert_eq!(copy.continues(&created(1)), Some(Offset::FIRST));
    }

    #[test]
    fn text_places_a_position_in_a_life_that_does_not_know_its_own() {
        let original = created(1);
        let text = Lineage::from(&restored(2, &original, 10)).to_string();
        assert_eq!(text, "0-2-0~1~0-1-0.a");
        let lineage: Lineage = text.parse().unwrap();
        assert_eq!(lineage.fork(&restored(3, &original, 15)), Some(Offset(10)));
        assert_eq!(lineage.fork(&restored(3, &created(4), 15)), None);
        assert_eq!(text.parse::<LifeId>().unwrap(), lineage.life());
        assert_eq!(Lineage::from(&original).to_string(), original.life.to_string());
    }

    #[test]
    fn malformed_text_is_refused() {
        let too_long = format!("0-2-0~1{}", "~0-1-0.a".repeat(LINEAGE_MAX + 1));
        for text in
            ["~", "0-2-0~", "0-2-0~1~", "0-2-0~1~0-1-0", "0-2-0~1~0-1-0.0", "0-2-0~0-1-0.a", &too_long]
        {
            assert!(text.parse::<Lineage>().is_err(), "{text}");
        }
    }
}
