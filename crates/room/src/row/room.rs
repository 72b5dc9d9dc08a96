//! Names and rooms.

use bytes::{BufMut, Bytes};
use roomkeeper_types::{AppVersion, LifeId, Offset, RoomName, ShardId, Timestamp, UserId};

use super::{
    Conversation, FileTallies, RelationIndex, RoomApp, Trashed, V1, V2, V3, V4, V5, V6, V7, V8, read, read_v1,
};
use crate::RowsError;
use crate::entry::command::{RoomOptions, Rules};
use crate::entry::wire::{Reader, Reason, WriteExt};
use crate::hash::{Digest, RoomHash};
use crate::item::Item;

/// Where the room of a name is.
///
/// ```text
/// version u8 = 1 │ 0 │ life (16)                  Life
/// version u8 = 1 │ 1 │ shard u32 │ life (16)      Forward
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NameRow {
    /// In this shard, with this life.
    Life(LifeId),
    /// In another shard: this is the name's hash shard and keeps the pointer only.
    Forward {
        /// The shard that holds the room.
        shard: ShardId,
        /// The place of the forward's entry. Not the room's life: a placed room that is deleted and created
        /// again has another one, and the forward stays.
        life: LifeId,
    },
}

impl NameRow {
    /// The row's value.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = Vec::with_capacity(22);
        out.put_u8(V1);
        match self {
            Self::Life(life) => {
                out.put_u8(0);
                out.put_slice(&life.to_bytes());
            }
            Self::Forward { shard, life } => {
                out.put_u8(1);
                out.put_u32(shard.0);
                out.put_slice(&life.to_bytes());
            }
        }
        out.into()
    }

    /// Reads the value of the row under `key`.
    ///
    /// # Errors
    /// [`RowsError::Corrupt`].
    pub fn decode(key: &[u8], value: &[u8]) -> Result<Self, RowsError> {
        read_v1(key, value, |row| match row.u8()? {
            0 => Ok(Self::Life(row.life()?)),
            1 => Ok(Self::Forward { shard: ShardId(row.u32()?), life: row.life()? }),
            _ => Err("neither a life nor a forward"),
        })
    }
}

/// One life of a room.
///
/// ```text
/// version u8 = 1 │ created u64 │ first u64 │ next u64 │ messages u64 │ bytes u64 │ hash (32) │ gone u64
///                │ name: len u8, text │ creator: len u8, text
/// version u8 = 2 │ as version 1 │ options │ age_due: 0, or 1 and u64
/// version u8 = 3 │ as version 2 │ app: len u8, text │ its version u64 │ its bytes u64
/// version u8 = 4 │ as version 2 │ app: 0, or 1 and as in version 3 │ grants u32 │ managers u32 │ uncounted u64
///                │ admin items u64
/// version u8 = 5 │ as version 4 │ relations: from u64, items u64, parts u64
/// version u8 = 6 │ as version 4 │ relations: 0, or 1 and as in version 5 │ conversation
/// version u8 = 7 │ as version 6 │ files
/// version u8 = 8 │ deleted u64 │ expires u64 │ the row in an earlier version
/// ```
///
/// Version 1 has the default options and no `age_due`, versions 1 and 2 have no app, versions 1 to 3 have no tallies, and such rows are written so. A room
/// without a creator has the length 0 there, or the layout in `released/` while that holds all of it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoomRow {
    /// The room's name.
    pub name: RoomName,
    /// The user who created it; `None` if it is of format 1, which did not store that.
    pub creator: Option<UserId>,
    /// Stamp of the entry that created it.
    pub created: Timestamp,
    /// First offset kept; `first == next`: none is.
    pub first: Offset,
    /// Offset that the next message will get.
    pub next: Offset,
    /// Messages kept.
    pub messages: u64,
    /// Bytes of their payloads and files.
    pub bytes: u64,
    /// Rolling hash of all messages below `next`, kept or trimmed.
    pub hash: RoomHash,
    /// Ids that are known of messages which are trimmed or dropped. Below 2^56.
    pub gone: u64,
    /// Its options.
    pub options: RoomOptions,
    /// Time of its [`DueKind::Age`](crate::DueKind::Age) in the due table, if it has one.
    pub age_due: Option<Timestamp>,
    /// The app that handles all that is published here, if there is one.
    pub app: Option<RoomApp>,
    /// Counts of its grants and items.
    pub tallies: Tallies,
    /// `None` until format 4 first appends to the room or reads a page of it.
    pub relations: Option<RelationIndex>,
    /// Its receipts, and which rows of its description and its users' settings exist.
    pub conversation: Conversation,
    /// `None` until the room first has an upload, or a message with files.
    pub files: Option<FileTallies>,
    /// Set once the room is deleted, while its rows are kept. Only from format 7 on.
    pub trashed: Option<Trashed>,
}

/// Counts that are zero in a room of plain messages without grants.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Tallies {
    /// Grants.
    pub grants: u32,
    /// Grants with `manage`.
    pub managers: u32,
    /// Items that do not count as unread, trimmed ones too.
    pub uncounted: u64,
    /// Grants, revocations and erasures among those.
    pub admin_items: u64,
}

impl Tallies {
    /// Whether the room has two grants and no manager. A block by one member then keeps the other from writing.
    #[must_use]
    pub fn is_pair(&self) -> bool {
        self.grants == 2 && self.managers == 0
    }
}

impl RoomRow {
    /// The bytes of its messages' data, its files, its app's rows, and what its uploads have received.
    #[must_use]
    pub fn stored_bytes(&self) -> u64 {
        self.bytes
            + self.files.map_or(0, |files| files.upload_bytes)
            + self.app.as_ref().map_or(0, |app| app.bytes)
    }

    /// The stored bytes that are not in S3. An unfinished upload that began before format 6 makes this too low.
    #[must_use]
    pub fn shard_bytes(&self) -> u64 {
        self.stored_bytes().saturating_sub(self.files.map_or(0, |files| files.object_bytes))
    }

    /// A room without messages.
    #[must_use]
    pub fn new(name: RoomName, creator: UserId, created: Timestamp, options: RoomOptions) -> Self {
        Self {
            name,
            creator: Some(creator),
            created,
            first: Offset::FIRST,
            next: Offset::FIRST,
            messages: 0,
            bytes: 0,
            hash: RoomHash::default(),
            gone: 0,
            options,
            age_due: None,
            app: None,
            tallies: Tallies::default(),
            relations: None,
            conversation: Conversation::default(),
            files: None,
            trashed: None,
        }
    }

    /// Whether the room has a retention limit.
    pub(crate) fn may_trim(&self) -> bool {
        let options = &self.options;
        options.retain_ms.is_some() || options.retain_messages.is_some() || options.retain_bytes.is_some()
    }

    /// The retained parts of streams.
    pub(crate) fn parts(&self) -> u64 {
        self.relations.map_or(0, |index| index.parts)
    }

    /// Counts and hashes `item`, whose offset is `next` and whose digest is `content`.
    pub(crate) fn append(&mut self, item: &Item, content: Digest, rules: Rules) {
        self.hash = match rules >= Rules::Format7 {
            true => self.hash.append_digest(item, content),
            false => self.hash.append(item),
        };
        self.next = item.offset.next();
        self.messages += 1;
        self.bytes += item.payload.bytes.len() as u64;
        self.conversation.has_mentions_or_threads |= item.payload.has_mentions_or_thread();
        if item.payload.has_files() {
            self.files.get_or_insert_default();
        }
    }

    /// Removes the first message, which has `bytes` bytes. The hash does not change: it covers removed messages too.
    pub(crate) fn trim(&mut self, bytes: u64) -> Result<(), Reason> {
        let left = self.messages.checked_sub(1).zip(self.bytes.checked_sub(bytes));
        (self.messages, self.bytes) = left.ok_or("the message counters are below actual usage")?;
        self.first = self.first.next();
        Ok(())
    }

    /// The row's value.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = Vec::with_capacity(self.encoded_len_hint());
        self.put(&mut out);
        out.into()
    }

    /// Enough for the value, unless the room has an app or many options.
    pub(crate) fn encoded_len_hint(&self) -> usize {
        let conversation = if self.conversation == Conversation::default() { 0 } else { 28 };
        let files = if self.files.is_some() { 56 } else { 0 };
        168 + conversation
            + files
            + self.name.as_str().len()
            + self.creator.as_ref().map_or(0, |creator| creator.as_str().len())
    }

    /// Writes the row's value.
    pub(crate) fn put(&self, out: &mut impl BufMut) {
        if let Some(Trashed { deleted, expires }) = self.trashed {
            out.put_u8(V8);
            out.put_time(deleted);
            out.put_time(expires);
        }
        let has_conversation = self.conversation != Conversation::default() || self.files.is_some();
        let has_tallies = self.tallies != Tallies::default() || self.relations.is_some() || has_conversation;
        if !has_tallies && let Some(value) = self.encode_format_1() {
            return out.put_slice(&value);
        }
        let creator = self.creator.as_ref().map_or("", UserId::as_str);
        out.put_u8(match self.app {
            _ if self.files.is_some() => V7,
            _ if has_conversation => V6,
            _ if self.relations.is_some() => V5,
            _ if has_tallies => V4,
            None if self.is_plain() => V1,
            None => V2,
            Some(_) => V3,
        });
        out.put_time(self.created);
        out.put_u64(self.first.get());
        out.put_u64(self.next.get());
        out.put_u64(self.messages);
        out.put_u64(self.bytes);
        out.put_slice(&self.hash.0);
        out.put_u64(self.gone);
        out.put_name(self.name.as_str());
        out.put_name(creator);
        if has_tallies || !self.is_plain() {
            out.put_options(&self.options);
            out.put_option(self.age_due, WriteExt::put_time);
        }
        if has_tallies {
            out.put_flag(self.app.is_some());
        }
        if let Some(app) = &self.app {
            out.put_name(app.name.as_str());
            out.put_u64(app.version.0);
            out.put_u64(app.bytes);
        }
        if has_tallies {
            out.put_u32(self.tallies.grants);
            out.put_u32(self.tallies.managers);
            out.put_u64(self.tallies.uncounted);
            out.put_u64(self.tallies.admin_items);
        }
        if has_conversation {
            out.put_flag(self.relations.is_some());
        }
        if let Some(RelationIndex { from, items, parts }) = self.relations {
            out.put_u64(from.get());
            out.put_u64(items);
            out.put_u64(parts);
        }
        if has_conversation {
            self.conversation.put(out);
        }
        if let Some(files) = self.files {
            files.put(out);
        }
    }

    /// Whether the first layout says all of it.
    pub(crate) fn is_plain(&self) -> bool {
        self.options == RoomOptions::default() && self.age_due.is_none() && self.app.is_none()
    }

    /// Reads the value of the row under `key`.
    ///
    /// # Errors
    /// [`RowsError::Corrupt`].
    pub fn decode(key: &[u8], value: &[u8]) -> Result<Self, RowsError> {
        if value.first() != Some(&V8) {
            return Self::decode_unmarked(key, value);
        }
        let (trashed, rest) = read(key, value, V8, |_, row| {
            Ok((Trashed { deleted: row.time()?, expires: row.time()? }, row.bytes(row.left())?))
        })?;
        Ok(Self { trashed: Some(trashed), ..Self::decode_unmarked(key, rest)? })
    }

    fn decode_unmarked(key: &[u8], value: &[u8]) -> Result<Self, RowsError> {
        if Self::has_format_1_layout(value) {
            return Self::decode_format_1(key, value);
        }
        read(key, value, V7, |version, row| {
            let (created, first, next) = (row.time()?, row.offset()?, row.offset()?);
            if first < Offset::FIRST || first > next {
                return Err("its offsets are out of order");
            }
            let (messages, bytes, hash) = (row.u64()?, row.u64()?, RoomHash(row.array()?));
            let (gone, name, creator) = (row.u64()?, row.room()?, row.user_or_empty()?);
            let (options, age_due, app) = (RoomOptions::default(), None, None);
            let mut read = Self {
                name,
                creator,
                created,
                first,
                next,
                messages,
                bytes,
                hash,
                gone,
                options,
                age_due,
                app,
                tallies: Tallies::default(),
                relations: None,
                conversation: Conversation::default(),
                files: None,
                trashed: None,
            };
            if version >= V2 {
                (read.options, read.age_due) = (row.options()?, row.option(Reader::time)?);
            }
            if version == V3 || (version >= V4 && row.flag()?) {
                let (name, version) = (row.app()?, AppVersion(row.u64()?));
                read.app = Some(RoomApp { name, version, bytes: row.u64()? });
            }
            if version >= V4 {
                read.tallies = Tallies {
                    grants: row.u32()?,
                    managers: row.u32()?,
                    uncounted: row.u64()?,
                    admin_items: row.u64()?,
                };
            }
            if version == V5 || (version >= V6 && row.flag()?) {
                read.relations =
                    Some(RelationIndex { from: row.offset()?, items: row.u64()?, parts: row.u64()? });
            }
            if version >= V6 {
                read.conversation = Conversation::read(row)?;
            }
            if version == V7 {
                read.files = Some(FileTallies::read(row)?);
            }
            let fits_older = (version == V2 && read.is_plain())
                || (version == V4 && read.tallies == Tallies::default())
                || (version == V6 && read.conversation == Conversation::default());
            if fits_older { Err("non-canonical encoding of a room") } else { Ok(read) }
        })
    }
}
