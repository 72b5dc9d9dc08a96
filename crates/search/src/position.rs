//! The order of hits, and the cursor between pages.
//!
//! ```text
//! base64url of: version u8 = 1 │ time u64 │ offset u64 │ life (16) │ the room's name …      big-endian
//! ```
//!
//! A cursor is not signed. It grants nothing, because each page checks its reader again.

use std::fmt;
use std::str::FromStr;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use roomkeeper_types::{LifeId, Offset, RoomName, Timestamp};

const VERSION: u8 = 1;

/// An item's place among the items of all rooms. A search goes from greater positions to lesser ones.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// The item's time, adjusted so that it never falls within a room.
    pub time: Timestamp,
    /// Its room.
    pub room: RoomName,
    /// The room's life.
    pub life: LifeId,
    /// Its offset.
    pub offset: Offset,
}

/// A text is not a [`Position`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("after: expected the `next` of an earlier search")]
pub struct InvalidCursor;

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut bytes = vec![VERSION];
        bytes.extend(self.time.millis().to_be_bytes());
        bytes.extend(self.offset.get().to_be_bytes());
        bytes.extend(self.life.to_bytes());
        bytes.extend(self.room.as_str().bytes());
        f.write_str(&URL_SAFE_NO_PAD.encode(bytes))
    }
}

impl FromStr for Position {
    type Err = InvalidCursor;

    fn from_str(cursor: &str) -> Result<Self, InvalidCursor> {
        URL_SAFE_NO_PAD.decode(cursor).ok().and_then(|bytes| decode(&bytes)).ok_or(InvalidCursor)
    }
}

fn decode(bytes: &[u8]) -> Option<Position> {
    let (time, rest) = bytes.strip_prefix(&[VERSION])?.split_first_chunk::<8>()?;
    let (offset, rest) = rest.split_first_chunk::<8>()?;
    let (life, room) = rest.split_first_chunk::<{ LifeId::LEN }>()?;
    let position = Position {
        time: Timestamp(u64::from_be_bytes(*time)),
        room: RoomName::from_stored(str::from_utf8(room).ok()?).ok()?,
        life: LifeId::from_bytes(*life),
        offset: Offset(u64::from_be_bytes(*offset)),
    };
    (position.offset <= Offset::MAX).then_some(position)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cursor_is_read_back_and_other_texts_are_refused() {
        let position = Position {
            time: Timestamp(7),
            room: "a".parse().unwrap(),
            life: LifeId::NONE,
            offset: Offset(9),
        };
        let cursor = position.to_string();
        assert_eq!(cursor.parse::<Position>(), Ok(position.clone()));
        let beyond = Position { offset: Offset(u64::MAX), ..position }.to_string();
        for wrong in ["", "é", "AAAA", &cursor[..44], &cursor[4..], beyond.as_str()] {
            assert_eq!(wrong.parse::<Position>(), Err(InvalidCursor), "{wrong}");
        }
    }
}
