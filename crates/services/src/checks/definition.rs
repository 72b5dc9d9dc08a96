//! A check's definition, and the record that stores all of them: a version byte, then a JSON object by name.
//!
//! They share one record, so that a node can confirm with one comparison that it knows them all.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use bytes::Bytes;
use roomkeeper_auth::RoomPattern;
use roomkeeper_cluster::{Node, RecordTable, Records};
use roomkeeper_outbound::Secret;
use roomkeeper_types::RoomName;
use serde::{Deserialize, Serialize};

use crate::definition::ServiceName;

pub(super) const TABLE: RecordTable = RecordTable::Checks;
pub(super) const KEY: &str = "all";
/// With [`PATTERNS_MAX`] long patterns each, they fit the record.
pub(super) const CHECKS_MAX: usize = 32;

const VERSION: u8 = 1;
const PATTERNS_MAX: usize = 10;
const TIMEOUT_MS_DEFAULT: u64 = 2_000;
/// No publish waits for longer.
const TIMEOUT_MS_MAX: u64 = 60_000;
/// `accept` and `refuse` must decide before the publish times out, which takes 10 s by default.
const DECIDING_TIMEOUT_MS_MAX: u64 = 8_000;

/// The body of `POST` and `PUT /v1/checks/NAME`. What it omits stays as it is.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct CheckChange {
    /// As [`CheckDefinition::rooms`]. A new check needs them.
    pub rooms: Option<Vec<RoomPattern>>,
    /// As [`CheckDefinition::service`]. A new check needs it.
    pub service: Option<String>,
    /// As [`CheckDefinition::timeout_ms`].
    pub timeout_ms: Option<u64>,
    /// As [`CheckDefinition::on_failure`].
    pub on_failure: Option<OnFailure>,
    /// As [`CheckDefinition::secret`].
    pub secret: Option<Secret>,
    /// The secret for a check that has none yet.
    pub initial_secret: Option<Secret>,
    /// Whether an existing check may change.
    pub replace: bool,
}

impl CheckChange {
    /// The check after the change. `former` is `None` for a new one.
    pub(super) fn apply(self, former: Option<&CheckDefinition>) -> Result<CheckDefinition, String> {
        let definition = CheckDefinition {
            rooms: self.rooms.or_else(|| Some(former?.rooms.clone())).ok_or("a new check needs rooms")?,
            service: self
                .service
                .or_else(|| Some(former?.service.clone()))
                .ok_or("a new check needs a service")?,
            timeout_ms: self.timeout_ms.or_else(|| Some(former?.timeout_ms)).unwrap_or(TIMEOUT_MS_DEFAULT),
            on_failure: self.on_failure.or_else(|| Some(former?.on_failure)).unwrap_or_default(),
            secret: self.secret.or_else(|| former?.secret.clone()).or(self.initial_secret),
        };
        definition.validate().map(|()| definition)
    }
}

/// A check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CheckDefinition {
    /// The rooms whose messages are checked.
    pub rooms: Vec<RoomPattern>,
    /// The name of the service that decides.
    pub service: String,
    /// The time for one request, including the wait for a free slot.
    #[serde(default = "default_timeout_ms")]
    pub timeout_ms: u64,
    /// What a failed request means.
    #[serde(default)]
    pub on_failure: OnFailure,
    /// Signs the requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret: Option<Secret>,
}

fn default_timeout_ms() -> u64 {
    TIMEOUT_MS_DEFAULT
}

impl CheckDefinition {
    /// Private rooms need a pattern that starts with `~`.
    pub(super) fn covers(&self, room: &RoomName) -> bool {
        let is_private = room.as_str().starts_with('~');
        self.rooms
            .iter()
            .any(|pattern| pattern.as_str().starts_with('~') == is_private && pattern.matches(room))
    }

    fn validate(&self) -> Result<(), String> {
        if !(1..=PATTERNS_MAX).contains(&self.rooms.len()) {
            return Err(format!("rooms: expected 1 to {PATTERNS_MAX} patterns"));
        }
        if self.on_failure != OnFailure::Retry && self.timeout_ms > DECIDING_TIMEOUT_MS_MAX {
            return Err(format!(
                "timeout: expected at most {DECIDING_TIMEOUT_MS_MAX} ms with `{}`, because a publish times out after 10 s by default",
                self.on_failure.name()
            ));
        }
        if !(1..=TIMEOUT_MS_MAX).contains(&self.timeout_ms) {
            return Err(format!("timeout: expected 1 to {TIMEOUT_MS_MAX} ms"));
        }
        self.service.parse::<ServiceName>().map(drop).map_err(|why| format!("service: {why}"))
    }
}

/// What becomes of messages whose check has failed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum OnFailure {
    /// The publish is `unavailable`, so its sender tries again.
    #[default]
    Retry,
    /// They are stored unchecked.
    Accept,
    /// The publish is `invalid`.
    Refuse,
}

impl OnFailure {
    /// Its name in JSON and on the command line.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Retry => "retry",
            Self::Accept => "accept",
            Self::Refuse => "refuse",
        }
    }
}

impl FromStr for OnFailure {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let all = [Self::Retry, Self::Accept, Self::Refuse];
        all.into_iter().find(|policy| policy.name() == text).ok_or("expected retry, accept or refuse")
    }
}

/// A check's name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CheckName(ServiceName);

impl FromStr for CheckName {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        text.parse().map(Self).map_err(|_| "a check's name is 1 to 64 of the characters A-Z a-z 0-9 _ -")
    }
}

impl fmt::Display for CheckName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

/// All checks, by name.
pub(super) type Definitions = BTreeMap<String, CheckDefinition>;

/// The record of the checks among these.
pub(super) fn record_in(records: &Records) -> Option<Bytes> {
    records.get(&(TABLE, KEY.to_owned())).cloned()
}

/// The record, as far as this node has applied it.
pub(super) fn record_of(node: &Node) -> Option<Bytes> {
    record_in(&node.records().borrow())
}

/// Without checks there is no record.
pub(super) fn encode(definitions: &Definitions) -> Option<Bytes> {
    let mut out = vec![VERSION];
    serde_json::to_writer(&mut out, definitions).expect("the keys are strings");
    (!definitions.is_empty()).then(|| out.into())
}

pub(super) fn decode(record: Option<&[u8]>) -> Result<Definitions, &'static str> {
    let unreadable = "the record of checks is unreadable, so no client can publish: `roomkeeper check remove` with any name deletes it";
    match record {
        None => Ok(Definitions::new()),
        Some([VERSION, json @ ..]) => serde_json::from_slice(json).map_err(|_| unreadable),
        Some(_) => Err(unreadable),
    }
}

/// The names of the checks that use this service.
pub(crate) fn users_of(node: &Node, service: &str) -> Result<Vec<String>, &'static str> {
    let definitions = decode(record_of(node).as_deref())?;
    Ok(definitions.into_iter().filter(|(_, check)| check.service == service).map(|(name, _)| name).collect())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn definition(json: Value) -> CheckDefinition {
        serde_json::from_value(json).unwrap()
    }

    #[test]
    fn change_keeps_what_it_omits() {
        let [secret, other] = ["A", "B"].map(|digit| format!("whsec_{}", digit.repeat(32)));
        let former = json!({ "rooms": ["a"], "service": "s", "timeout_ms": 5, "on_failure": "refuse", "secret": secret });
        let after = |change: Value| {
            let change: CheckChange = serde_json::from_value(change).unwrap();
            json!(change.apply(Some(&definition(former.clone()))).unwrap())
        };
        assert_eq!(after(json!({ "initial_secret": other })), former);
        for (field, value) in [
            ("rooms", json!(["b"])),
            ("service", json!("t")),
            ("timeout_ms", json!(6)),
            ("on_failure", json!("retry")),
            ("secret", json!(other)),
        ] {
            let mut expected = former.clone();
            expected[field] = value.clone();
            assert_eq!(after(json!({ field: value })), expected);
        }
    }

    #[test]
    fn private_rooms_need_a_pattern_that_starts_with_a_tilde() {
        for (pattern, room, is_covered) in [
            ("*", "dm:1", true),
            ("dm:*", "lobby", false),
            ("*", "~ann:notes", false),
            ("~*", "~ann:notes", true),
        ] {
            let check = definition(json!({ "rooms": [pattern], "service": "s" }));
            assert_eq!(check.covers(&room.parse().unwrap()), is_covered, "{pattern}, {room}");
        }
    }

    #[test]
    fn definition_beyond_a_limit_names_its_field() {
        for (json, field) in [
            (json!({ "rooms": [], "service": "s" }), "rooms"),
            (json!({ "rooms": ["a"], "service": "s", "timeout_ms": 0 }), "timeout"),
            (json!({ "rooms": ["a"], "service": "s", "timeout_ms": 60_001 }), "timeout"),
            (json!({ "rooms": ["a"], "service": "a b" }), "service"),
        ] {
            assert!(definition(json).validate().unwrap_err().starts_with(field), "{field}");
        }
    }

    #[test]
    fn only_retry_may_wait_longer_than_eight_seconds() {
        for policy in ["retry", "accept", "refuse"] {
            let is_valid = |ms: u64| {
                let body = json!({ "rooms": ["a"], "service": "s", "timeout_ms": ms, "on_failure": policy });
                definition(body).validate().is_ok()
            };
            assert!(is_valid(8_000), "{policy}");
            assert_eq!(is_valid(8_001), policy == "retry", "{policy}");
        }
    }

    #[test]
    fn most_checks_of_the_largest_size_fit_one_record_and_a_damaged_one_is_not_empty() {
        let rooms = vec!["r".repeat(RoomName::MAX_LEN); PATTERNS_MAX];
        let secret = format!("whsec_{}==", "A".repeat(86));
        let largest = definition(
            json!({ "rooms": rooms, "service": "s".repeat(64), "timeout_ms": TIMEOUT_MS_MAX, "secret": secret }),
        );
        let all: Definitions =
            (0..CHECKS_MAX).map(|number| (format!("{number:064}"), largest.clone())).collect();
        let record = encode(&all).unwrap();
        assert!(record.len() <= 64 << 10, "{}", record.len());
        assert_eq!(decode(Some(&record[..])), Ok(all));
        assert!(decode(Some(&record[..9])).is_err());
    }
}
