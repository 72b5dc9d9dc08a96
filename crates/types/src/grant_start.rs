//! Where a grant's view of a room begins, and where it begins after a restore.

use serde::{Deserialize, Serialize};

use crate::{Ancestor, LifeId, Lineage, Offset};

/// The item at which a grant's start was set. No restore changes it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Origin {
    /// The life that stored the item.
    pub life: LifeId,
    /// Its offset there.
    pub offset: Offset,
}

/// What a grant shows of a room's past.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Fields", into = "Fields")]
pub enum GrantStart {
    /// Everything, in every life.
    Beginning,
    /// Nothing that was written before some item.
    At {
        /// The first offset that it shows in the present life. It is 1 if that life has no earlier item.
        offset: Offset,
        /// `None` if it was set before format 5.
        origin: Option<Origin>,
    },
}

/// The log that an import brings.
#[derive(Debug, Clone, Copy)]
pub struct RestoredLog<'a> {
    /// The lives that it continues.
    pub ancestors: &'a [Ancestor],
    /// The offset after its last item.
    pub end: Offset,
}

impl GrantStart {
    /// A start from its stored fields. Without an origin, offset 1 stands for the beginning.
    #[must_use]
    pub fn new(offset: Offset, origin: Option<Origin>) -> Self {
        if offset == Offset::FIRST && origin.is_none() {
            Self::Beginning
        } else {
            Self::At { offset, origin }
        }
    }

    /// The first offset that it shows in the present life.
    #[must_use]
    pub fn offset(self) -> Offset {
        match self {
            Self::Beginning => Offset::FIRST,
            Self::At { offset, .. } => offset,
        }
    }

    /// Where it was set, if that is known.
    #[must_use]
    pub fn origin(self) -> Option<Origin> {
        match self {
            Self::Beginning => None,
            Self::At { origin, .. } => origin,
        }
    }

    /// Whether it shows more than another start in the same life, now or after a restore.
    #[must_use]
    pub fn is_before(self, other: Self) -> bool {
        let rank = |start: Self| (start.offset(), start.origin().map(|origin| origin.offset));
        rank(self) < rank(other)
    }

    /// This start in a restored log. `present` is the life that has it now, if that exists. `saved` is the same user's start in the
    /// restored log.
    ///
    /// A log that lacks the start's item was written before that item or apart from it, so all of it is hidden.
    #[must_use]
    pub fn carry(self, present: Option<&Lineage>, log: RestoredLog<'_>, saved: Option<Self>) -> Self {
        let Self::At { offset, origin } = self else { return Self::Beginning };
        let find =
            |lineage: &Lineage, item: Offset| (lineage.shared_with(log.ancestors)? > item).then_some(item);
        let saved = saved.filter(|saved| match (origin, saved.origin()) {
            (Some(own), Some(other)) => own == other,
            // Only the offsets can tell whether it is the same grant.
            (None, _) | (_, None) => *saved != Self::Beginning && offset <= saved.offset(),
        });
        let found = present
            .and_then(|present| find(present, offset))
            .or_else(|| origin.and_then(|origin| find(&origin.life.into(), origin.offset)))
            .or(saved.map(Self::offset));
        let here = Origin { life: present.map_or(LifeId::NONE, Lineage::life), offset };
        let origin = origin.or(saved.and_then(Self::origin)).unwrap_or(here);
        Self::At { offset: found.unwrap_or(log.end).min(log.end), origin: Some(origin) }
    }
}

/// The form in which nodes exchange it. Those before format 5 know only `since`.
#[derive(Serialize, Deserialize)]
struct Fields {
    since: Offset,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    origin: Option<Origin>,
}

impl From<Fields> for GrantStart {
    fn from(fields: Fields) -> Self {
        Self::new(fields.since, fields.origin)
    }
}

impl From<GrantStart> for Fields {
    fn from(start: GrantStart) -> Self {
        Self { since: start.offset(), origin: start.origin() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn life(index: u64) -> LifeId {
        LifeId { index, ..LifeId::NONE }
    }

    /// Where a start without an origin, at offset 5 of life 1, begins in a log that ends at 9.
    fn carried(ancestors: &[Ancestor], saved: Option<u64>) -> GrantStart {
        let saved = saved.map(|offset| GrantStart::new(Offset(offset), None));
        let log = RestoredLog { ancestors, end: Offset(9) };
        GrantStart::new(Offset(5), None).carry(Some(&life(1).into()), log, saved)
    }

    #[test]
    fn start_of_an_earlier_format_gets_an_origin() {
        let origin = Some(Origin { life: life(1), offset: Offset(5) });
        for (shared, offset) in [(6, Offset(5)), (5, Offset(9))] {
            let ancestors = [Ancestor { life: life(1), next: Offset(shared) }];
            assert_eq!(carried(&ancestors, None), GrantStart::At { offset, origin });
        }
    }

    #[test]
    fn export_without_a_lineage_shows_no_more_than_its_own_grant() {
        let offsets =
            [None, Some(1), Some(4), Some(5), Some(7)].map(|saved| carried(&[], saved).offset().get());
        assert_eq!(offsets, [9, 9, 9, 5, 7]);
    }

    #[test]
    fn nodes_of_format_4_read_and_write_only_the_offset() {
        assert_eq!(serde_json::to_string(&GrantStart::Beginning).unwrap(), r#"{"since":1}"#);
        let read: GrantStart = serde_json::from_str(r#"{"since":5}"#).unwrap();
        assert_eq!(read, GrantStart::At { offset: Offset(5), origin: None });
    }
}
