//! Rows of a room's description, and of its users' notification settings and restrictions. From format 5 on.
//!
//! ```text
//! meta           version u8 = 1 │ JSON
//! notify         version u8 = 1 │ muted_until?      the key has the level
//!                version u8 = 2 │ muted_until? │ changed u64      from format 8 on, if `notify` has written it
//! restriction    version u8 = 1 │ until u64
//! ```

use std::num::NonZeroU32;

use bytes::{BufMut, Bytes};
use roomkeeper_types::{NotifyLevel, NotifySetting, Timestamp};

use super::{V1, V2, read, read_v1};
use crate::RowsError;
use crate::entry::codec::conversation::level_code;
use crate::entry::wire::{Reader, Reason, WriteExt};

const RECEIPTS: u8 = 1;
const HAS_META: u8 = 2;
const MENTIONS_OR_THREADS: u8 = 4;
const BY_USER: u8 = 32;
const BY_BACKEND: u8 = 64;
const HAS_REVISION: u8 = 128;

/// Whose token created a room with grants.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum CreatorKind {
    /// The room is open, older than format 6, imported, or an app's.
    #[default]
    Unknown,
    /// Any client, unless it is known as a backend.
    User,
    /// An exempt token, with the command `create`.
    Backend,
}

/// The part of a room's row that says which of these rows exist, so that nobody looks for the others.
///
/// ```text
/// flags u8 │ settings: u32 for each level │ restrictions u32 │ revision u32, unless it is 0
///
/// flags    1 receipts + 2 has meta + 4 has mentions or threads
///          from format 6 on: + 32 by a user, or 64 by a backend + 128 has a revision
/// ```
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Conversation {
    /// Whether members see how far the others have read.
    pub receipts: bool,
    /// Whether the room has a `meta`.
    pub has_meta: bool,
    /// Whether it has ever stored or held a message with mentions, or a reply that stays in its thread.
    pub has_mentions_or_threads: bool,
    /// Its notification settings.
    pub settings: SettingCounts,
    /// Its restrictions, including those that have ended and are not swept yet.
    pub restrictions: u32,
    /// Whose token created it.
    pub creator_kind: CreatorKind,
    /// Counts the commands that have changed its description, settings and restrictions. It wraps around.
    pub revision: u32,
}

impl Conversation {
    /// Whether any user has a notification setting or a restriction.
    #[must_use]
    pub fn has_user_rows(self) -> bool {
        self.settings.total() > 0 || self.restrictions > 0
    }

    pub(super) fn put(self, out: &mut impl BufMut) {
        let creator_kind = match self.creator_kind {
            CreatorKind::Unknown => 0,
            CreatorKind::User => BY_USER,
            CreatorKind::Backend => BY_BACKEND,
        };
        let flags = u8::from(self.receipts) * RECEIPTS
            + u8::from(self.has_meta) * HAS_META
            + u8::from(self.has_mentions_or_threads) * MENTIONS_OR_THREADS
            + creator_kind
            + u8::from(self.revision != 0) * HAS_REVISION;
        out.put_u8(flags);
        self.settings.0.into_iter().for_each(|count| out.put_u32(count));
        out.put_u32(self.restrictions);
        if self.revision != 0 {
            out.put_u32(self.revision);
        }
    }

    pub(super) fn read(row: &mut Reader<'_>) -> Result<Self, Reason> {
        let flags = row.u8()?;
        let creator_kind = match flags & !(RECEIPTS | HAS_META | MENTIONS_OR_THREADS | HAS_REVISION) {
            0 => CreatorKind::Unknown,
            BY_USER => CreatorKind::User,
            BY_BACKEND => CreatorKind::Backend,
            _ => return Err("a room has a flag of a later version"),
        };
        Ok(Self {
            receipts: flags & RECEIPTS != 0,
            has_meta: flags & HAS_META != 0,
            has_mentions_or_threads: flags & MENTIONS_OR_THREADS != 0,
            settings: SettingCounts([row.u32()?, row.u32()?, row.u32()?, row.u32()?]),
            restrictions: row.u32()?,
            creator_kind,
            revision: match flags & HAS_REVISION {
                0 => 0,
                _ => NonZeroU32::new(row.u32()?).ok_or("a room's revision is 0")?.get(),
            },
        })
    }
}

/// How many notification settings a room stores, by the stored number of their level.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SettingCounts(pub [u32; 4]);

impl SettingCounts {
    /// The settings with this level.
    #[must_use]
    pub fn at(self, level: NotifyLevel) -> u32 {
        self.0[usize::from(level_code(level))]
    }

    /// The settings of all levels.
    #[must_use]
    pub fn total(self) -> u64 {
        self.0.into_iter().map(u64::from).sum()
    }

    /// The levels that have settings.
    pub(crate) fn levels(self) -> impl Iterator<Item = NotifyLevel> {
        NotifyLevel::ALL.into_iter().filter(move |level| self.at(*level) > 0)
    }

    pub(crate) fn at_mut(&mut self, level: NotifyLevel) -> &mut u32 {
        &mut self.0[usize::from(level_code(level))]
    }
}

pub(crate) fn encode_meta(meta: &[u8]) -> Bytes {
    [&[V1], meta].concat().into()
}

/// Returns a slice of `value`.
pub(crate) fn decode_meta(key: &[u8], value: &Bytes) -> Result<Bytes, RowsError> {
    read_v1(key, value, |row| Ok(value.slice_ref(row.bytes(row.left())?)))
}

/// A user's notification setting. The default one has a row only to keep its time.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct SettingRow {
    pub(crate) setting: NotifySetting,
    /// When the user chose it.
    pub(crate) changed: Option<Timestamp>,
}

impl SettingRow {
    pub(crate) fn encode(self) -> Bytes {
        let mut out = vec![if self.changed.is_some() { V2 } else { V1 }];
        out.put_option(self.setting.muted_until, WriteExt::put_time);
        if let Some(changed) = self.changed {
            out.put_time(changed);
        }
        out.into()
    }

    /// `level` is that of the key.
    pub(crate) fn decode(key: &[u8], value: &[u8], level: NotifyLevel) -> Result<Self, RowsError> {
        read(key, value, V2, |version, row| {
            let setting = NotifySetting { level, muted_until: row.option(Reader::time)? };
            Ok(Self { setting, changed: (version == V2).then(|| row.time()).transpose()? })
        })
    }
}

pub(crate) fn encode_restriction(until: Timestamp) -> Bytes {
    let mut out = vec![V1];
    out.put_time(until);
    out.into()
}

pub(crate) fn decode_restriction(key: &[u8], value: &[u8]) -> Result<Timestamp, RowsError> {
    read_v1(key, value, |row| row.time())
}
