//! The rows of the reaction totals. `tables/reaction_keys.rs` draws their keys.

use bytes::{BufMut, Bytes};
use roomkeeper_types::json::canonical_form;
use roomkeeper_types::{MessageId, Offset, UserId, Via};

use super::{V1, read_v1};
use crate::RowsError;
use crate::entry::command::{Payload, PayloadKind};
use crate::entry::wire::WriteExt;

/// Most bytes of a reaction that has a kind. Replicas agree on it: never change it.
const KIND_BYTES_MAX: usize = 128;

/// What all reactions with the same JSON value share: the first 16 bytes of BLAKE3 of its [`canonical_form`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ReactionKind(pub(crate) [u8; 16]);

impl ReactionKind {
    /// `None` unless the content is short JSON. Nor may it repeat a key: a total keeps its first reaction's text, so the
    /// overridden value would outlast that reaction's redaction.
    pub(crate) fn of(content: &Payload) -> Option<Self> {
        if content.kind != PayloadKind::Json || content.bytes.len() > KIND_BYTES_MAX {
            return None;
        }
        let canonical = canonical_form(&content.bytes);
        (count_keys(&canonical) == count_keys(&content.bytes)).then(|| {
            let mut kind = [0; 16];
            kind.copy_from_slice(&blake3::hash(&canonical).as_bytes()[..16]);
            Self(kind)
        })
    }
}

/// The keys of all objects in a JSON text, which are as many as the colons outside its strings.
fn count_keys(json: &[u8]) -> usize {
    let mut keys = 0;
    let mut is_in_string = false;
    let mut is_escaped = false;
    for byte in json {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = true,
            b'"' => is_in_string = !is_in_string,
            b':' if !is_in_string => keys += 1,
            _ => {}
        }
    }
    keys
}

/// How the totals count one reaction. Its id finds the row, so that an edit need not read its target.
///
/// ```text
/// version u8 = 1 │ message id (16) │ offset u64 │ via u8 │ from: len u8, text │ kind: 0, or 1 and (16)
/// ```
pub(crate) struct TalliedRow {
    /// The message that it refers to.
    pub(crate) message: MessageId,
    pub(crate) offset: Offset,
    pub(crate) via: Via,
    pub(crate) from: UserId,
    /// That of its latest content.
    pub(crate) kind: Option<ReactionKind>,
}

impl TalliedRow {
    pub(crate) fn sender(&self) -> (&UserId, Via) {
        (&self.from, self.via)
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut out = vec![V1];
        out.put_slice(&self.message.0);
        out.put_u64(self.offset.get());
        out.put_via(self.via);
        out.put_name(self.from.as_str());
        out.put_option(self.kind, |out, kind| out.put_slice(&kind.0));
        out.into()
    }

    pub(crate) fn decode(key: &[u8], value: &[u8]) -> Result<Self, RowsError> {
        read_v1(key, value, |row| {
            Ok(Self {
                message: row.message_id()?,
                offset: row.offset()?,
                via: row.via()?,
                from: row.user()?,
                kind: row.option(|row| row.array().map(ReactionKind))?,
            })
        })
    }
}

/// One kind among the reactions to a message.
///
/// ```text
/// version u8 = 1 │ users u64 │ kind (16) │ data …
/// ```
pub(crate) struct RankRow {
    /// Distinct senders, at least one.
    pub(crate) users: u64,
    pub(crate) kind: ReactionKind,
    /// The JSON, as the kind's first reaction spelled it.
    pub(crate) data: Bytes,
}

impl RankRow {
    pub(crate) fn encode(&self) -> Bytes {
        [&[V1], &self.users.to_be_bytes()[..], &self.kind.0[..], &self.data[..]].concat().into()
    }

    pub(crate) fn decode(key: &[u8], value: &[u8]) -> Result<Self, RowsError> {
        read_v1(key, value, |row| {
            Ok(Self {
                users: Some(row.u64()?).filter(|users| *users > 0).ok_or("the counter is zero")?,
                kind: ReactionKind(row.array()?),
                data: Bytes::copy_from_slice(row.bytes(row.left())?),
            })
        })
    }
}

/// Reads the offset from which a room's reactions are in the totals. `None`: none is.
pub(crate) fn decode_totals_start(key: &[u8], value: Option<Bytes>) -> Result<Option<Offset>, RowsError> {
    value.map(|value| read_v1(key, &value, |row| row.offset())).transpose()
}
