//! The limits that operators have set, and the accounts that a publish is charged to.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt;
use std::num::{NonZeroU32, NonZeroU64};
use std::str::FromStr;

use bytes::Bytes;
use roomkeeper_types::{RoomName, UserId};
use serde::{Deserialize, Deserializer, Serialize};

const VERSION: u8 = 1;

/// What a limit applies to. As text: `own-rooms`, `prefix:acme.` or `user:ann`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    /// The own rooms of each user, separately. A user's limit takes precedence.
    OwnRooms,
    /// All rooms whose names begin with this text, together.
    Prefix(String),
    /// The messages that the user sends to any room, and the bytes in the user's own rooms.
    User(UserId),
}

impl Subject {
    /// The subject for the rooms whose names begin with `prefix`.
    ///
    /// # Errors
    /// No room's name begins with it.
    pub fn of_prefix(prefix: &str) -> Result<Self, String> {
        let begins_name = |rest| RoomName::from_stored(&format!("{prefix}{rest}")).is_ok();
        if prefix.is_empty() || !["", "x", "x:x"].into_iter().any(begins_name) {
            return Err("expected the beginning of room names, without a wildcard, such as acme:".to_owned());
        }
        Ok(Self::Prefix(prefix.to_owned()))
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OwnRooms => f.write_str("own-rooms"),
            Self::Prefix(prefix) => write!(f, "prefix:{prefix}"),
            Self::User(user) => write!(f, "user:{user}"),
        }
    }
}

impl FromStr for Subject {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.split_once(':') {
            Some(("prefix", prefix)) => Self::of_prefix(prefix),
            Some(("user", user)) => user.parse().map(Self::User).map_err(|error| error.to_string()),
            None if text == "own-rooms" => Ok(Self::OwnRooms),
            _ => Err("expected user:NAME, prefix:TEXT or own-rooms".to_owned()),
        }
    }
}

/// What a subject may use in the whole cluster. Stored as a version byte, then JSON.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limit {
    /// Messages, edits and redactions a second.
    pub messages_per_second: Option<NonZeroU32>,
    /// Stored bytes.
    pub bytes: Option<NonZeroU64>,
}

impl Limit {
    /// The value of its record.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = vec![VERSION];
        serde_json::to_writer(&mut out, self).expect("numbers are valid JSON");
        out.into()
    }

    /// Reads a record.
    ///
    /// # Errors
    /// Why it cannot be read.
    pub fn decode(record: &[u8]) -> Result<Self, &'static str> {
        match record {
            [VERSION, json @ ..] => serde_json::from_slice(json).map_err(|_| "its record is damaged"),
            _ => Err("its record has a version that this release cannot read"),
        }
    }
}

/// A change of a [`Limit`]. `None` keeps a bound, and `Some(None)` removes it. In JSON, these are a missing field and `null`.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct LimitChange {
    /// See [`Limit::messages_per_second`].
    #[serde(deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    pub messages_per_second: Option<Option<NonZeroU32>>,
    /// See [`Limit::bytes`].
    #[serde(deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    pub bytes: Option<Option<NonZeroU64>>,
}

fn present<'de, D: Deserializer<'de>, T: Deserialize<'de>>(field: D) -> Result<Option<T>, D::Error> {
    T::deserialize(field).map(Some)
}

impl LimitChange {
    /// The limit after the change.
    #[must_use]
    pub fn apply(self, limit: Limit) -> Limit {
        Limit {
            messages_per_second: self.messages_per_second.unwrap_or(limit.messages_per_second),
            bytes: self.bytes.unwrap_or(limit.bytes),
        }
    }
}

/// What usage is counted for.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum AccountId {
    /// What one user sends.
    Sender(UserId),
    /// The rooms with this prefix.
    Prefix(String),
    /// One user's own rooms, by their prefix, such as `~ann:`.
    OwnRooms(String),
}

impl AccountId {
    pub(super) fn own_rooms(user: &UserId) -> Self {
        Self::OwnRooms(RoomName::private_prefix(user))
    }

    /// The prefix of the rooms whose bytes it counts.
    pub(super) fn prefix(&self) -> Option<&str> {
        match self {
            Self::Sender(_) => None,
            Self::Prefix(prefix) | Self::OwnRooms(prefix) => Some(prefix),
        }
    }
}

impl fmt::Display for AccountId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Sender(user) => write!(f, "the user {user}"),
            Self::Prefix(prefix) | Self::OwnRooms(prefix) => write!(f, "the rooms {prefix}*"),
        }
    }
}

/// An account with its limit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Bound {
    pub(super) account: AccountId,
    pub(super) limit: Limit,
}

impl Bound {
    /// Whether other senders use its rate too.
    pub fn is_shared(&self) -> bool {
        match self.account {
            AccountId::Prefix(_) => true,
            AccountId::Sender(_) | AccountId::OwnRooms(_) => false,
        }
    }
}

/// All limits of the cluster.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Rules {
    pub(super) limits: BTreeMap<Subject, Limit>,
    /// For each record that cannot be read, why.
    pub(super) errors: Vec<String>,
    /// The limits of users, by the prefix of their own rooms.
    by_own_prefix: HashMap<String, Limit>,
    prefix_lengths: BTreeSet<usize>,
}

impl Rules {
    pub(super) fn decode<'r>(records: impl IntoIterator<Item = (&'r str, &'r Bytes)>) -> Self {
        let mut rules = Self::default();
        for (key, record) in records {
            let decoded = key.parse::<Subject>().and_then(|subject| Ok((subject, Limit::decode(record)?)));
            match decoded {
                Ok((subject, limit)) => rules.add(subject, limit),
                Err(why) => rules.errors.push(format!("the limit {key} is not enforced: {why}")),
            }
        }
        rules
    }

    fn add(&mut self, subject: Subject, limit: Limit) {
        match &subject {
            Subject::OwnRooms => {}
            Subject::Prefix(prefix) => {
                self.prefix_lengths.insert(prefix.len());
            }
            Subject::User(user) => {
                self.by_own_prefix.insert(RoomName::private_prefix(user), limit);
            }
        }
        self.limits.insert(subject, limit);
    }

    /// The accounts that a publish of `sender` to `room` is charged to.
    pub(super) fn bounds(&self, sender: &UserId, room: &RoomName) -> Vec<Bound> {
        let mut bounds = Vec::new();
        if self.limits.is_empty() || room.is_audit() {
            return bounds;
        }
        if let Some(limit) = self.limits.get(&Subject::User(sender.clone())) {
            let limit = Limit { bytes: None, ..*limit };
            bounds.push(Bound { account: AccountId::Sender(sender.clone()), limit });
        }
        for prefix in self.prefix_lengths.iter().filter_map(|length| room.as_str().get(..*length)) {
            if let Some(limit) = self.limits.get(&Subject::Prefix(prefix.to_owned())) {
                bounds.push(Bound { account: AccountId::Prefix(prefix.to_owned()), limit: *limit });
            }
        }
        if let Some(owner) = room.user() {
            let prefix = format!("~{owner}:");
            if let Some(limit) = self.of_own_rooms(&prefix) {
                bounds.push(Bound { account: AccountId::OwnRooms(prefix), limit });
            }
        }
        bounds
    }

    /// The limit of one user's own rooms, if any applies.
    pub(super) fn of_own_rooms(&self, prefix: &str) -> Option<Limit> {
        let of_each = self.limits.get(&Subject::OwnRooms).copied();
        let Some(of_user) = self.by_own_prefix.get(prefix) else { return of_each };
        let of_each = of_each.unwrap_or_default();
        Some(Limit {
            // The sender's account enforces the user's rate.
            messages_per_second: of_each
                .messages_per_second
                .filter(|_| of_user.messages_per_second.is_none()),
            bytes: of_user.bytes.or(of_each.bytes),
        })
    }

    /// Whether a limit names the account. Such accounts are never forgotten, so that their counters only grow.
    pub(super) fn names(&self, account: &AccountId) -> bool {
        match account {
            AccountId::Sender(user) => self.limits.contains_key(&Subject::User(user.clone())),
            AccountId::Prefix(prefix) => self.limits.contains_key(&Subject::Prefix(prefix.clone())),
            AccountId::OwnRooms(prefix) => self.by_own_prefix.contains_key(prefix),
        }
    }

    /// Each limit of a user or prefix, with its accounts.
    pub(super) fn named(&self) -> impl Iterator<Item = Named> {
        self.limits.iter().filter_map(|(subject, limit)| {
            let subject = subject.clone();
            match &subject {
                Subject::OwnRooms => None,
                Subject::Prefix(prefix) => {
                    let account = AccountId::Prefix(prefix.clone());
                    Some(Named { messages: account.clone(), bytes: account, limit: *limit, subject })
                }
                Subject::User(user) => {
                    let of_rooms = self.of_own_rooms(&RoomName::private_prefix(user)).unwrap_or_default();
                    Some(Named {
                        messages: AccountId::Sender(user.clone()),
                        bytes: AccountId::own_rooms(user),
                        limit: Limit { bytes: of_rooms.bytes, ..*limit },
                        subject,
                    })
                }
            }
        })
    }
}

/// The limit of a user or prefix.
pub(super) struct Named {
    pub(super) subject: Subject,
    /// With the bytes that a user has from the limit of all own rooms.
    pub(super) limit: Limit,
    /// The account of its messages.
    pub(super) messages: AccountId,
    /// The account of its bytes. It may be the same.
    pub(super) bytes: AccountId,
}

impl Named {
    /// The sum of a count over its accounts.
    pub(super) fn sum(&self, count: impl Fn(&AccountId) -> u64) -> u64 {
        count(&self.messages) + if self.bytes == self.messages { 0 } else { count(&self.bytes) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit(messages: u32, bytes: u64) -> Limit {
        Limit { messages_per_second: NonZeroU32::new(messages), bytes: NonZeroU64::new(bytes) }
    }

    #[test]
    fn publish_is_charged_to_its_sender_each_prefix_and_its_rooms_user() {
        let records = [
            ("own-rooms", limit(1, 10).encode()),
            ("user:a:b", limit(2, 0).encode()),
            ("user:bob", limit(0, 30).encode()),
            ("prefix:acme", limit(4, 40).encode()),
            ("prefix:acme:x", limit(5, 0).encode()),
            ("prefix:~", limit(6, 0).encode()),
        ];
        let rules = Rules::decode(records.iter().map(|(key, record)| (*key, record)));
        let prefix = |text: &str| AccountId::Prefix(text.to_owned());
        let own = |text: &str| AccountId::OwnRooms(text.to_owned());
        let sender = AccountId::Sender("a:b".parse().unwrap());
        let cases = [
            ("eve", "acm", vec![]),
            ("eve", "acme:xy", vec![(prefix("acme"), limit(4, 40)), (prefix("acme:x"), limit(5, 0))]),
            ("eve", "~émile:x", vec![(prefix("~"), limit(6, 0)), (own("~émile:"), limit(1, 10))]),
            ("eve", "~bob:x", vec![(prefix("~"), limit(6, 0)), (own("~bob:"), limit(1, 30))]),
            (
                "a:b",
                "~a%3Ab:x",
                vec![(sender, limit(2, 0)), (prefix("~"), limit(6, 0)), (own("~a%3Ab:"), limit(0, 10))],
            ),
            ("a:b", "~cluster:audit", vec![]),
        ];
        for (user, room, expected) in cases {
            let bounds = rules.bounds(&user.parse().unwrap(), &room.parse().unwrap());
            let found: Vec<_> = bounds.into_iter().map(|bound| (bound.account, bound.limit)).collect();
            assert_eq!(found, expected, "{user} to {room}");
        }
    }

    #[test]
    fn subject_that_matches_nothing_is_refused() {
        for text in ["own-rooms", "user:a:b", "prefix:acme.", "prefix:~", "prefix:~ann@example.com:"] {
            assert_eq!(text.parse::<Subject>().unwrap().to_string(), text);
        }
        for text in ["", "ann", "user:", "prefix:", "prefix:acme*", "prefix:a b", "room:a"] {
            assert!(text.parse::<Subject>().is_err(), "{text}");
        }
    }

    #[test]
    fn unreadable_record_is_reported() {
        let rules = Rules::decode([("user:ann", &Bytes::from_static(b"\x09{}"))]);
        assert!(rules.errors[0].starts_with("the limit user:ann is not enforced"), "{rules:?}");
    }
}
