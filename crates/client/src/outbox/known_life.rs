//! The life that a copy follows, or that a message is meant for. Commands name it, so they never create a room.

use roomkeeper_types::{Access, Life, LifeId, Offset};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KnownLife {
    #[serde(rename = "life")]
    pub(crate) id: LifeId,
    /// `None` from copies of earlier releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) details: Option<Box<Life>>,
    /// Whether an unrelated room of the same name may take its place.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) accepts_successor: bool,
}

impl From<LifeId> for KnownLife {
    fn from(id: LifeId) -> Self {
        Self { id, details: None, accepts_successor: false }
    }
}

impl From<Life> for KnownLife {
    fn from(life: Life) -> Self {
        Self { id: life.life, details: Some(Box::new(life)), accepts_successor: false }
    }
}

impl KnownLife {
    pub(crate) fn or_successor(self) -> Self {
        Self { accepts_successor: true, ..self }
    }

    /// Whether the room is known to have this access.
    pub(crate) fn has(&self, access: Access) -> bool {
        self.details.as_ref().is_some_and(|life| life.access == access)
    }

    /// The first offset at which `current` may differ from this life. `None`: they are unrelated.
    pub(crate) fn fork_of(&self, current: &Self) -> Option<Offset> {
        let current = current.details.as_ref()?;
        self.details.as_ref().map_or_else(|| current.shares_with(self.id), |own| current.continues(own))
    }

    /// Whether a message for this life may go to `current`. A message that may be private never goes to an open successor.
    pub(crate) fn leads_to(&self, current: &Self) -> bool {
        let is_disclosure = !self.has(Access::Token) && current.has(Access::Token);
        self.fork_of(current).is_some() || (self.accepts_successor && !is_disclosure)
    }
}
