//! The values of message, id and tree rows. `row/mod.rs` has the conventions.

use bytes::{BufMut, Bytes};
use roomkeeper_rows::block::is_same;
use roomkeeper_types::{Epoch, Offset, UserId, Via};

use super::TreeHash;
use crate::RowsError;
use crate::entry::command::{NewMessage, Payload};
use crate::entry::due::HoldId;
use crate::entry::wire::{Reader, Reason, WriteExt};
use crate::hash::Digest;
use crate::item::Item;
use crate::row::{V1, V2, V3, read, read_v1};

/// The most bytes of a message row beside its sender's name and its data.
const NAMELESS_HEAD_MAX: usize = 45;

/// The value of a message row. The offset is in the key.
///
/// ```text
/// version u8 = 1 │ epoch u64 │ time u64 │ id (16) │ from: len u8, text │ sent: 0, or 1 and u64 │ kind u8 │ data …
/// version u8 = 2 │ via u8 │ as version 1
/// ```
///
/// A client's message is always written as version 1.
impl Item {
    /// The row's value.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = Vec::with_capacity(Self::encoded_len_max(&self.from, &self.payload));
        self.put(&mut out);
        out.into()
    }

    pub(crate) fn encoded_len_max(from: &UserId, payload: &Payload) -> usize {
        NAMELESS_HEAD_MAX + from.as_str().len() + payload.bytes.len()
    }

    pub(crate) fn put(&self, out: &mut impl BufMut) {
        self.put_head(out);
        out.put_slice(&self.payload.bytes);
    }

    /// Whether [`Item::encode`] would return these bytes.
    pub(crate) fn is_encoded_as(&self, value: &[u8]) -> bool {
        const HEAD_MAX: usize = NAMELESS_HEAD_MAX + u8::MAX as usize;
        let mut head = [0; HEAD_MAX];
        let mut free = &mut head[..];
        self.put_head(&mut free);
        let len = HEAD_MAX - free.len();
        value.strip_prefix(&head[..len]).is_some_and(|data| is_same(data, &self.payload.bytes))
    }

    fn put_head(&self, out: &mut impl BufMut) {
        if self.via == Via::Client {
            out.put_u8(V1);
        } else {
            out.put_u8(V2);
            out.put_via(self.via);
        }
        out.put_u64(self.epoch.get());
        out.put_time(self.time);
        out.put_slice(&self.id.0);
        out.put_name(self.from.as_str());
        out.put_option(self.sent, WriteExt::put_time);
        out.put_u8(self.payload.kind.code());
    }

    /// Reads the value of the row under `key`, the key of `offset`. The data is a slice of `value`.
    ///
    /// # Errors
    /// [`RowsError::Corrupt`].
    pub fn decode(key: &[u8], offset: Offset, value: &Bytes) -> Result<Self, RowsError> {
        read(key, value, V2, |version, row| {
            let via = if version == V1 { Via::Client } else { row.via()? };
            if version == V2 && via == Via::Client {
                return Err("non-canonical encoding of a client's message");
            }
            let (epoch, time, id) = (Epoch(row.u64()?), row.time()?, row.message_id()?);
            let (from, sent, kind) = (row.user()?, row.option(Reader::time)?, row.kind()?);
            let payload = Payload { kind, bytes: value.slice_ref(row.bytes(row.left())?) };
            payload.check()?;
            Ok(Self { offset, epoch, id, from, time, sent, payload, via })
        })
    }
}

impl NewMessage {
    /// Reads the sender's part of a message row. As in any command, the payload is checked when it is applied. It is a slice of `value`.
    pub(crate) fn from_row(value: &Bytes) -> Result<Self, Reason> {
        let mut row = Reader::new(value);
        match row.u8()? {
            V1 => {}
            V2 => drop(row.via()?),
            _ => return Err("a message's version is unknown"),
        }
        let (_epoch, _time, id, from_len) = (row.u64()?, row.time()?, row.message_id()?, row.u8()?);
        row.bytes(from_len.into())?;
        let (sent, kind) = (row.option(Reader::time)?, row.kind()?);
        Ok(Self { id, sent, payload: Payload { kind, bytes: value.slice(value.len() - row.left()..) } })
    }
}

/// An entry of the id index.
///
/// ```text
/// version u8 = 1 │ offset u64 │ epoch u64 │ digest (16)                          stored
/// version u8 = 2 │ 1 │ hold: index u64, ordinal u32 │ digest (16)                held
/// version u8 = 2 │ 2 │ digest (16)                                               dropped
/// version u8 = 3 │ offset u64 │ epoch u64 │ digest (16) │ answer: len u64, text  stored, and answered by the room's app
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KnownId {
    /// Digest of its message's sender and content.
    pub digest: Digest,
    /// The message's state.
    pub state: IdState,
    /// The answer of the room's app, repeated to each retry while the id is known.
    pub answer: Option<Bytes>,
}

/// The state of a message whose id is known.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IdState {
    /// It is in the log, or was and is trimmed.
    Stored {
        /// Its offset.
        offset: Offset,
        /// Epoch of the entry that stored it.
        epoch: Epoch,
    },
    /// It is held. The hold may have run out by now, without being dropped yet.
    Held(HoldId),
    /// It was held, and never confirmed.
    Dropped,
}

const HELD: u8 = 1;
const DROPPED: u8 = 2;

impl KnownId {
    /// The row's value.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = Vec::with_capacity(self.encoded_len_max());
        self.put(&mut out);
        out.into()
    }

    pub(super) fn encoded_len_max(&self) -> usize {
        33 + self.answer.as_ref().map_or(0, |answer| 8 + answer.len())
    }

    pub(super) fn put(&self, out: &mut impl BufMut) {
        match self.state {
            IdState::Stored { offset, epoch } => {
                out.put_u8(if self.answer.is_some() { V3 } else { V1 });
                out.put_u64(offset.get());
                out.put_u64(epoch.get());
            }
            IdState::Held(hold) => {
                out.put_slice(&[V2, HELD]);
                out.put_hold_id(hold);
            }
            IdState::Dropped => out.put_slice(&[V2, DROPPED]),
        }
        out.put_slice(&self.digest.0);
        if let Some(answer) = &self.answer {
            out.put_long_bytes(answer);
        }
    }

    /// Reads the value of the row under `key`.
    ///
    /// # Errors
    /// [`RowsError::Corrupt`].
    pub fn decode(key: &[u8], value: &[u8]) -> Result<Self, RowsError> {
        read(key, value, V3, |version, row| {
            let state = if version != V2 {
                IdState::Stored { offset: row.offset()?, epoch: Epoch(row.u64()?) }
            } else {
                match row.u8()? {
                    HELD => IdState::Held(row.hold_id()?),
                    DROPPED => IdState::Dropped,
                    _ => return Err("neither held nor dropped"),
                }
            };
            let digest = Digest(row.array()?);
            let answer = if version == V3 { Some(Bytes::copy_from_slice(row.long_bytes()?)) } else { None };
            Ok(Self { digest, state, answer })
        })
    }
}

/// The hashes of the complete subtrees that end with a message: its leaf, then one for each time that its offset can be
/// halved.
///
/// ```text
/// version u8 = 1 │ hash (32) …
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TreeRow(pub Vec<TreeHash>);

impl TreeRow {
    /// The row's value.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = Vec::with_capacity(1 + self.0.as_flattened().len());
        out.put_u8(V1);
        out.put_slice(self.0.as_flattened());
        out.into()
    }

    /// Reads the value of the row under `key`, the key of `offset`.
    ///
    /// # Errors
    /// [`RowsError::Corrupt`].
    pub fn decode(key: &[u8], offset: Offset, value: &[u8]) -> Result<Self, RowsError> {
        let hashes = 1 + offset.get().trailing_zeros();
        read_v1(key, value, |row| (0..hashes).map(|_| row.array()).collect::<Result<_, _>>().map(Self))
    }
}
