//! Scopes: the actions that a token allows on a pattern of rooms.

use std::str::FromStr;

use roomkeeper_types::RoomName;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::{Action, Actions, RoomPattern};

const MEMBER: &str = "member";

/// Some actions on some rooms: `{"rooms": "chat.*", "actions": ["publish", "subscribe"]}` in a token. Members that
/// are not known are ignored, except that they never grant anything.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scope {
    /// Which rooms.
    pub rooms: RoomPattern,
    /// What may be done with them.
    pub actions: ScopeActions,
}

impl Scope {
    /// The scope of one room. `None`: no pattern names it, as it is a user's own room, which scopes do not govern.
    #[must_use]
    pub fn of_room(room: &RoomName, actions: impl Into<ScopeActions>) -> Option<Self> {
        let rooms = room.as_str().parse().ok().filter(|_| room.user().is_none())?;
        Some(Self { rooms, actions: actions.into() })
    }
}

/// The actions of a scope: those that a grant can have, and `member`. In a token, unknown names grant nothing.
///
/// `member` allows [`Actions::MEMBER`], and confines the token to rooms in which its user has a grant. It is an action and not a field of
/// the scope, because a release that does not know it must allow less, and not more.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ScopeActions {
    named: Actions,
    has_member: bool,
}

impl ScopeActions {
    /// Only `member`.
    pub const MEMBER: Self = Self { named: Actions::NONE, has_member: true };

    /// The action that has this name in a token.
    #[must_use]
    pub fn of_name(name: &str) -> Option<Self> {
        match name {
            MEMBER => Some(Self::MEMBER),
            name => name.parse::<Action>().ok().map(|action| Self::from_iter([action])),
        }
    }

    /// The actions that it allows, including those of `member`.
    #[must_use]
    pub const fn allowed(self) -> Actions {
        if self.has_member { self.named.and(Actions::MEMBER) } else { self.named }
    }

    /// Whether it allows the action.
    #[must_use]
    pub const fn has(self, action: Action) -> bool {
        self.allowed().has(action)
    }

    /// Whether it names `member`.
    #[must_use]
    pub const fn has_member(self) -> bool {
        self.has_member
    }

    /// The names of either set.
    #[must_use]
    pub const fn and(self, other: Self) -> Self {
        Self { named: self.named.and(other.named), has_member: self.has_member || other.has_member }
    }

    /// The names, as a token has them.
    pub fn names(self) -> impl Iterator<Item = &'static str> {
        self.has_member.then_some(MEMBER).into_iter().chain(self.named.iter().map(Action::name))
    }
}

impl From<Actions> for ScopeActions {
    fn from(named: Actions) -> Self {
        Self { named, has_member: false }
    }
}

impl FromIterator<Action> for ScopeActions {
    fn from_iter<I: IntoIterator<Item = Action>>(actions: I) -> Self {
        Actions::from_iter(actions).into()
    }
}

impl FromIterator<Self> for ScopeActions {
    fn from_iter<I: IntoIterator<Item = Self>>(sets: I) -> Self {
        sets.into_iter().fold(Self::default(), Self::and)
    }
}

/// A name that no scope can have among its actions.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("expected member, publish, subscribe, history, create, delete, presence, manage or all")]
pub struct UnknownScopeAction;

/// Reads a name in the settings or on the command line, where `all` stands for every action but `member`.
impl FromStr for ScopeActions {
    type Err = UnknownScopeAction;

    fn from_str(name: &str) -> Result<Self, UnknownScopeAction> {
        if name == "all" { Ok(Actions::ALL.into()) } else { Self::of_name(name).ok_or(UnknownScopeAction) }
    }
}

impl Serialize for ScopeActions {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.names())
    }
}

impl<'de> Deserialize<'de> for ScopeActions {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Vec::<String>::deserialize(deserializer)?.iter().filter_map(|name| Self::of_name(name)).collect())
    }
}
