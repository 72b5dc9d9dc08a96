//! Apps in rooms, as plain data: what an app's worker answers, what a log entry says and what a room keeps.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::{RoomName, Timestamp, text};

/// An app's name is not 1 to 64 of `A-Z a-z 0-9 . _ -`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("an app's name has 1 to 64 of A-Z a-z 0-9 . _ -, for example clock")]
pub struct AppNameError;

/// Which app it is: 1 to 64 of `A-Z a-z 0-9 . _ -`. `clock` serves the rooms `clock:…`, and those created with it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AppName(Arc<str>);

/// Why an event was refused. Nodes act on the cause; the reason beside it is text for the sender.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum RefusalCause {
    /// The app, or a check before it, refused the event.
    Refused,
    /// The app threw an error, took too long or exceeded a limit.
    AppFailed,
    /// The room is a session that has ended.
    SessionOver,
    /// The app was removed from the cluster.
    AppRemoved,
}

impl RefusalCause {
    /// The reason that a sender reads with [`RefusalCause::AppFailed`].
    pub const APP_FAILED_REASON: &'static str = "the app failed at this, and its log says why";
    /// The reason that a sender reads if only the log remembers the refusal.
    pub const REFUSED_EARLIER_REASON: &'static str = "an earlier attempt was refused";
}

impl RoomName {
    /// The app that the name stands for, deployed or not: `clock` for `clock:ann`.
    #[must_use]
    pub fn app(&self) -> Option<AppName> {
        self.as_str().split_once(':')?.0.parse().ok()
    }
}

impl AppName {
    /// Longest name, in bytes.
    pub const MAX_LEN: usize = 64;

    /// The name as text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for AppName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl FromStr for AppName {
    type Err = AppNameError;

    fn from_str(text: &str) -> Result<Self, AppNameError> {
        let allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
        let fits = (1..=Self::MAX_LEN).contains(&text.len()) && text.chars().all(allowed);
        if fits { Ok(Self(text.into())) } else { Err(AppNameError) }
    }
}

impl Serialize for AppName {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for AppName {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        text::deserialize(deserializer, "an app's name")
    }
}

/// Which version of an app. Each one that is deployed has a higher number than those before, also when an operator goes
/// back to older code. From 1; 0: none has run yet.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct AppVersion(pub u64);

impl fmt::Display for AppVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "v{}", self.0)
    }
}

/// An app's files, and the one that is the app.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppCode {
    /// The file whose default export is the app, for example `clock.ts`.
    pub entry: String,
    /// Source text by path, with `/` between folders: `.ts`, `.js` or `.json`.
    pub files: BTreeMap<String, String>,
}

/// A version of an app that was deployed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppRelease {
    /// Its number.
    pub version: AppVersion,
    /// What runs.
    pub code: Arc<AppCode>,
}

/// The apps of a cluster, each as deployed last.
pub type Apps = BTreeMap<AppName, AppRelease>;

/// The apps of a cluster that were removed, and when.
pub type RemovedApps = BTreeMap<AppName, Timestamp>;

/// A line that an app wrote to its console, or a fault of it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppLine {
    /// The app.
    pub app: AppName,
    /// In which room; `None` while it was loaded.
    pub room: Option<RoomName>,
    /// `debug`, `info`, `warn` or `error`.
    pub level: String,
    /// The text, with as many lines as the app wrote.
    pub text: String,
}

/// How an event came to its room. A client cannot choose it: the node that publishes vouches for it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Via {
    /// A client published it.
    #[default]
    Client,
    /// A room's app told it, or sent it into its own room. The sender is named as the room.
    Room,
    /// The room's own app told it to the same room.
    Timer,
}

/// What an app made of one event that it accepts. The worker answers so, and the event's log entry keeps all of it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Handled {
    /// Changes of the room's rows, in order; the last one of a key counts.
    pub writes: Vec<RowWrite>,
    /// Messages of the room's own, each the text of one JSON value. They are appended behind the event's publish.
    pub sends: Vec<Bytes>,
    /// Events for other rooms, or for this one later.
    pub tells: Vec<Tell>,
    /// For the event's sender alone, the text of one JSON value. A retry gets the same.
    pub answer: Option<Bytes>,
    /// Whether nobody but the app may see the event's data. It is then not kept with the message.
    pub is_private: bool,
}

/// Stores or deletes one row of a room's app.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RowWrite {
    /// 1 to [`RowWrite::KEY_MAX`] bytes. Rows are sorted by it. The worker's library makes it of a table and an id.
    pub key: Bytes,
    /// The row; `None` deletes it.
    pub row: Option<Bytes>,
}

impl RowWrite {
    /// Longest key, in bytes. Replicas agree on it: never change it.
    pub const KEY_MAX: usize = 1_024;
}

/// An event for another room, or for the same one later. Delivered once, also if nodes fail.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tell {
    /// To which room.
    pub room: RoomName,
    /// The event, the text of one JSON value.
    pub event: Bytes,
    /// How long after the event that tells it.
    pub after_ms: u64,
}

/// How much an app may do at a time and keep in a room. Each log entry brings its limits along, since replicas have to
/// agree on them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppLimits {
    /// Bytes of one row with its key, of one message sent, of one event told and of one answer.
    pub row_bytes: u32,
    /// Bytes of all that one event writes, sends, tells and answers, and [`AppLimits::PART_BYTES`] for each of these.
    pub event_bytes: u32,
    /// Maximum number of rows written by one event; the same maximum applies to messages sent and to events told.
    pub event_parts: u32,
    /// Like `event_bytes`, for all events of one publish together, and the upgrade before them.
    pub publish_bytes: u32,
    /// Bytes of all that an app keeps in one room: rows with their keys, and events told that are not delivered yet.
    pub room_bytes: u64,
}

impl Default for AppLimits {
    fn default() -> Self {
        Self {
            row_bytes: 64 << 10,
            event_bytes: 256 << 10,
            event_parts: 1_000,
            publish_bytes: 1 << 20,
            room_bytes: 64 << 20,
        }
    }
}

/// An app did more with an event than [`AppLimits`] allow.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum AppLimitError {
    /// See [`RowWrite::key`].
    #[error("the app wrote a row whose key has {0} bytes: a key has 1 to {max}", max = RowWrite::KEY_MAX)]
    Key(usize),
    /// See [`AppLimits::row_bytes`].
    #[error("the app wrote a row, message or answer of {bytes} bytes: one has at most {max}; split it")]
    Row {
        /// What it has.
        bytes: u64,
        /// What it may have.
        max: u32,
    },
    /// See [`AppLimits::event_bytes`].
    #[error(
        "the app wrote, sent and told {bytes} bytes at one event: at most {max} are allowed; \
         tell the room itself to go on with the rest"
    )]
    Event {
        /// What it did.
        bytes: u64,
        /// What it may do.
        max: u32,
    },
    /// See [`AppLimits::event_parts`].
    #[error(
        "the app wrote, sent or told {parts} things at one event: at most {max} of each are allowed; \
         tell the room itself to go on with the rest"
    )]
    Parts {
        /// What it did.
        parts: usize,
        /// What it may do.
        max: u32,
    },
    /// See [`AppLimits::publish_bytes`].
    #[error(
        "the app wrote, sent and told {bytes} bytes for one publish: at most {max} are allowed; publish fewer events at once"
    )]
    Publish {
        /// What it did.
        bytes: u64,
        /// What it may do.
        max: u32,
    },
    /// See [`AppLimits::room_bytes`].
    #[error(
        "the app would keep {bytes} bytes in this room, and may keep {max}: delete rows, or wait until what it told \
         other rooms is delivered"
    )]
    Room {
        /// What it would keep.
        bytes: u64,
        /// What it may keep.
        max: u64,
    },
}

impl AppLimits {
    /// What each row, message, event and answer counts beside its own bytes, so that many small ones have a bound too.
    /// Replicas agree on it: never change it.
    pub const PART_BYTES: u64 = 64;

    /// Checks what an app did with one event. Returns what it counts.
    ///
    /// # Errors
    /// The first limit that it exceeds.
    pub fn check(&self, handled: &Handled) -> Result<u64, AppLimitError> {
        let parts = handled.writes.len().max(handled.sends.len()).max(handled.tells.len());
        if parts > self.event_parts as usize {
            return Err(AppLimitError::Parts { parts, max: self.event_parts });
        }
        let mut bytes = self.check_writes(&handled.writes)?;
        let texts = handled.sends.iter().chain(handled.tells.iter().map(|tell| &tell.event));
        for text in texts.chain(&handled.answer) {
            bytes += self.check_part(text.len())?;
        }
        match bytes > u64::from(self.event_bytes) {
            true => Err(AppLimitError::Event { bytes, max: self.event_bytes }),
            false => Ok(bytes),
        }
    }

    /// Checks each of these writes, but not their number. Returns what they count.
    ///
    /// # Errors
    /// A key or row is too long.
    pub fn check_writes(&self, writes: &[RowWrite]) -> Result<u64, AppLimitError> {
        let mut bytes = 0;
        for RowWrite { key, row } in writes {
            if !(1..=RowWrite::KEY_MAX).contains(&key.len()) {
                return Err(AppLimitError::Key(key.len()));
            }
            bytes += self.check_part(key.len() + row.as_ref().map_or(0, Bytes::len))?;
        }
        Ok(bytes)
    }

    /// Checks one row, message or event of `len` bytes. Returns what it counts.
    ///
    /// # Errors
    /// It is too long.
    pub fn check_part(&self, len: usize) -> Result<u64, AppLimitError> {
        let bytes = len as u64;
        match bytes > u64::from(self.row_bytes) {
            true => Err(AppLimitError::Row { bytes, max: self.row_bytes }),
            false => Ok(bytes + Self::PART_BYTES),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn app_names_have_bounds_and_a_grammar() {
        for name in ["clock", "a", "Time-clock_2.1", &"a".repeat(64)] {
            assert_eq!(name.parse::<AppName>().unwrap().as_str(), name);
        }
        for wrong in ["", "a:b", "~a", "a b", "ä", &"a".repeat(65)] {
            assert_eq!(wrong.parse::<AppName>(), Err(AppNameError), "{wrong:?}");
        }
    }

    #[test]
    fn event_within_the_limits_is_measured_and_beyond_any_of_them_refused() {
        let limits = AppLimits {
            row_bytes: 5,
            event_bytes: 332,
            event_parts: 3,
            publish_bytes: u32::MAX,
            room_bytes: u64::MAX,
        };
        let text = |len| Bytes::from(vec![b'1'; len]);
        let write = |key, row: Option<usize>| RowWrite { key: text(key), row: row.map(text) };
        let tell = |len| Tell { room: "a".parse().unwrap(), event: text(len), after_ms: 0 };
        let most = Handled {
            writes: vec![write(1, Some(4)), write(1, None)],
            sends: vec![text(1)],
            tells: vec![tell(3)],
            answer: Some(text(2)),
            is_private: false,
        };
        assert_eq!(limits.check(&most), Ok(12 + 5 * 64));
        let (row, event) = (|bytes| Err(AppLimitError::Row { bytes, max: 5 }), most.clone());
        let refused = [
            (Handled { writes: vec![write(0, None)], ..event.clone() }, Err(AppLimitError::Key(0))),
            (Handled { writes: vec![write(1_025, None)], ..event.clone() }, Err(AppLimitError::Key(1_025))),
            (Handled { writes: vec![write(2, Some(4))], ..event.clone() }, row(6)),
            (Handled { sends: vec![text(7)], ..event.clone() }, row(7)),
            (Handled { tells: vec![tell(8)], ..event.clone() }, row(8)),
            (Handled { answer: Some(text(9)), ..event.clone() }, row(9)),
            (
                Handled { answer: Some(text(3)), ..event.clone() },
                Err(AppLimitError::Event { bytes: 333, max: 332 }),
            ),
            (Handled { tells: vec![tell(0); 4], ..event }, Err(AppLimitError::Parts { parts: 4, max: 3 })),
        ];
        for (handled, error) in refused {
            assert_eq!(limits.check(&handled), error);
        }
    }
}
