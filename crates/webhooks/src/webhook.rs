//! A webhook's definition, and its stored form.

use std::fmt;
use std::num::NonZeroUsize;
use std::str::FromStr;
use std::time::Duration;

use bytes::Bytes;
use roomkeeper_auth::RoomPattern;
use roomkeeper_outbound::{Endpoint, Secret};
use roomkeeper_room::is_notice_room;
use roomkeeper_types::{ConsumerId, LifeId, Offset, RoomName, Timestamp};
use serde::{Deserialize, Serialize};

const VERSION: u8 = 1;
const NAME_LEN_MAX: usize = 64;
const FORMER_SECRETS_MAX: usize = 4;
/// An older skip has long been passed by its room's cursor.
const SKIPS_MAX: usize = 256;
const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

/// Where the items of which rooms go. Stored as a version byte, then JSON.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Webhook {
    /// Random, and never shown. It names the cursors, so no client can guess and move them, and a webhook that is added again
    /// under the same name starts afresh.
    pub id: u128,
    /// When it was added. Earlier items are not sent.
    pub since: Timestamp,
    /// Its rooms.
    pub rooms: Vec<RoomPattern>,
    /// The receiver.
    pub url: Endpoint,
    /// Signs the requests.
    pub secret: Secret,
    /// The size of its requests.
    #[serde(default, skip_serializing_if = "BatchLimits::is_unset")]
    pub batch: BatchLimits,
    /// Present if it posts the users who have not read, instead of the items. Needs format 5.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub notify: Option<NotifyOptions>,
    /// Secrets that sign too, each until its time. Newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) former_secrets: Vec<(Secret, Timestamp)>,
    /// Items that are reported as missed instead of sent. Newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    skips: Vec<(LifeId, Offset)>,
}

/// The most that one request carries. It always has room for one item.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct BatchLimits {
    /// `None`: any number.
    pub items: Option<NonZeroUsize>,
    /// Roughly the bytes of the items. `None`: 64 KiB.
    pub bytes: Option<NonZeroUsize>,
}

impl BatchLimits {
    /// The highest limit of bytes.
    pub const BYTES_MAX: usize = 1 << 20;

    pub(crate) fn is_unset(&self) -> bool {
        *self == Self::default()
    }
}

/// When a notifying webhook posts, and what.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct NotifyOptions {
    /// How long users have to read a message. One second to one day.
    pub delay_ms: u64,
    /// The length of the periods in which a room reminds its users once. One second to 30 days.
    pub repeat_ms: u64,
    /// Whether requests have the messages' data and the room's description.
    pub content: bool,
}

impl Default for NotifyOptions {
    fn default() -> Self {
        Self { delay_ms: 10_000, repeat_ms: 15 * 60 * 1_000, content: true }
    }
}

impl NotifyOptions {
    pub(crate) fn check(self) -> Result<(), &'static str> {
        if !(1_000..=DAY_MS).contains(&self.delay_ms) {
            return Err("notify: expected a delay of one second to one day");
        }
        if !(1_000..=30 * DAY_MS).contains(&self.repeat_ms) {
            return Err("notify: expected a repeat period of one second to 30 days");
        }
        Ok(())
    }

    pub(crate) fn delay(self) -> Duration {
        Duration::from_millis(self.delay_ms)
    }
}

impl Webhook {
    /// A new webhook.
    #[must_use]
    pub fn new(since: Timestamp, rooms: Vec<RoomPattern>, url: Endpoint, secret: Secret) -> Self {
        Self {
            id: rand::random(),
            since,
            rooms,
            url,
            secret,
            batch: BatchLimits::default(),
            notify: None,
            former_secrets: Vec::new(),
            skips: Vec::new(),
        }
    }

    /// The name of its cursor in each room.
    #[must_use]
    pub fn consumer(&self) -> ConsumerId {
        format!("{:032x}", self.id).parse().expect("it is a valid consumer name")
    }

    /// Signs with a new secret, and with the present one too until a time.
    pub fn rotate(&mut self, secret: Secret, overlap_until: Timestamp) {
        if secret != self.secret {
            self.former_secrets.insert(0, (std::mem::replace(&mut self.secret, secret), overlap_until));
            self.former_secrets.truncate(FORMER_SECRETS_MAX);
        }
    }

    /// The secrets that sign at this time.
    pub(crate) fn secrets(&self, now: Timestamp) -> impl Iterator<Item = &Secret> {
        let former = self.former_secrets.iter().filter(move |(_, until)| now < *until);
        std::iter::once(&self.secret).chain(former.map(|(secret, _)| secret))
    }

    /// Never sends this item again.
    pub fn skip(&mut self, life: LifeId, offset: Offset) {
        self.skips.insert(0, (life, offset));
        self.skips.truncate(SKIPS_MAX);
    }

    /// The first skipped item from this offset on.
    pub(crate) fn next_skip(&self, life: LifeId, from: Offset) -> Option<Offset> {
        self.skips
            .iter()
            .filter(|(of, offset)| *of == life && *offset >= from)
            .map(|(_, offset)| *offset)
            .min()
    }

    /// Whether the room's items are sent. Private rooms and the audit room need a pattern that starts with `~`.
    #[must_use]
    pub fn matches(&self, room: &RoomName) -> bool {
        // The cluster writes these rooms, and their items are no news for people.
        if self.notify.is_some() && (is_notice_room(room) || room.is_audit()) {
            return false;
        }
        let is_private = room.as_str().starts_with('~');
        self.rooms
            .iter()
            .any(|pattern| pattern.as_str().starts_with('~') == is_private && pattern.matches(room))
    }

    /// What the names of all its rooms begin with.
    pub(crate) fn prefix(&self) -> &str {
        let prefixes = self.rooms.iter().map(RoomPattern::prefix);
        // Patterns are ASCII.
        let common =
            prefixes.reduce(|a, b| &a[..a.bytes().zip(b.bytes()).take_while(|(a, b)| a == b).count()]);
        common.unwrap_or_default()
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut out = vec![VERSION];
        serde_json::to_writer(&mut out, self).expect("strings and numbers are valid JSON");
        out.into()
    }

    /// The error never quotes the record, which holds the secret.
    pub(crate) fn decode(record: &[u8]) -> Result<Self, &'static str> {
        match record {
            [VERSION, json @ ..] => serde_json::from_slice(json).map_err(|_| "its record is damaged"),
            _ => Err("its record has a version that this release cannot read"),
        }
    }
}

/// A webhook's name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WebhookName(String);

impl FromStr for WebhookName {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_');
        let is_valid = (1..=NAME_LEN_MAX).contains(&text.len()) && text.chars().all(is_allowed);
        is_valid
            .then(|| Self(text.to_owned()))
            .ok_or("a webhook's name is 1 to 64 of the characters A-Z a-z 0-9 _ -")
    }
}

impl fmt::Display for WebhookName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
