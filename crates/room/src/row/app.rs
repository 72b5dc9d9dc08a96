//! Rows of a room's app.

use bytes::{BufMut, Bytes};
use roomkeeper_types::{AppName, AppVersion, MessageId, RoomName, Via};

use super::{V1, read_v1};
use crate::RowsError;
use crate::entry::wire::WriteExt;

/// The app of a room: a part of the room's row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoomApp {
    /// Which one.
    pub name: AppName,
    /// The version that handled the last event; 0: there was none.
    pub version: AppVersion,
    /// Bytes of its rows with their keys, and of what it has told that is not delivered yet.
    pub bytes: u64,
}

impl RoomApp {
    /// An app that has handled nothing yet.
    #[must_use]
    pub fn new(name: AppName) -> Self {
        Self { name, version: AppVersion::default(), bytes: 0 }
    }
}

/// The value of a row of an app.
///
/// ```text
/// version u8 = 1 │ row …
/// ```
#[must_use]
pub fn encode_app_row(row: &[u8]) -> Bytes {
    [&[V1], row].concat().into()
}

/// Reads the row of an app under `key`.
///
/// # Errors
/// [`RowsError::Corrupt`].
pub fn decode_app_row<'v>(key: &[u8], value: &'v [u8]) -> Result<&'v [u8], RowsError> {
    read_v1(key, value, |row| row.bytes(row.left()))
}

/// An event that a room's app told, until it is delivered.
///
/// ```text
/// version u8 = 1 │ id (16) │ from: len u8, text │ to: len u8, text │ event …
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TellRow {
    /// The id under which it is published, however often that is tried.
    pub id: MessageId,
    /// The room whose app told it.
    pub from: RoomName,
    /// The room that it is for.
    pub to: RoomName,
    /// The text of one JSON value.
    pub event: Bytes,
}

impl TellRow {
    /// How the event comes to the room that it is for. What a room told itself is for the life that told it only.
    #[must_use]
    pub fn via(&self) -> Via {
        if self.from == self.to { Via::Timer } else { Via::Room }
    }

    /// Bytes of the row's value.
    pub(crate) fn encoded_len(from: &RoomName, to: &RoomName, event: &[u8]) -> usize {
        19 + from.as_str().len() + to.as_str().len() + event.len()
    }

    /// The row's value.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = Vec::with_capacity(Self::encoded_len(&self.from, &self.to, &self.event));
        out.put_u8(V1);
        out.put_slice(&self.id.0);
        out.put_name(self.from.as_str());
        out.put_name(self.to.as_str());
        out.put_slice(&self.event);
        out.into()
    }

    /// Reads the value of the row under `key`. The event is a slice of `value`.
    ///
    /// # Errors
    /// [`RowsError::Corrupt`].
    pub fn decode(key: &[u8], value: &Bytes) -> Result<Self, RowsError> {
        read_v1(key, value, |row| {
            let (id, from, to) = (row.message_id()?, row.room()?, row.room()?);
            Ok(Self { id, from, to, event: value.slice_ref(row.bytes(row.left())?) })
        })
    }
}
