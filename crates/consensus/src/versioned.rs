//! Stored values and peer messages: one version byte, then postcard.
//!
//! Postcard stores no names or counts of fields, so a released struct never changes. A value gains a field behind its end instead:
//! [`Fields::added`] reads it where it is present, and it is written only once the cluster's format allows it. An older release
//! refuses the extra bytes; if it ignored them, its replica would silently differ from the others.

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Bytes could not be read. Never "nothing there".
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// Nothing at all.
    #[error("it is empty")]
    Empty,
    /// Another version.
    #[error("it has version {found}, this node reads version {known} only")]
    Version {
        /// What the bytes say.
        found: u8,
        /// What this node reads.
        known: u8,
    },
    /// Malformed bytes.
    #[error("it is malformed: {0}")]
    Unreadable(String),
}

/// The version byte and the value.
pub fn encode<T: Serialize>(version: u8, value: &T) -> Bytes {
    let mut bytes = vec![version];
    // Into growing memory, of types that all have a length: nothing here can fail.
    #[expect(clippy::expect_used, reason = "see above")]
    postcard::to_extend(value, &mut bytes).expect("values of ours have a postcard form");
    bytes.into()
}

/// Reads [`encode`] back. Bytes behind the value are refused.
pub fn decode<T: DeserializeOwned>(version: u8, bytes: &[u8]) -> Result<T, DecodeError> {
    let mut fields = Fields::of(version, bytes)?;
    let value = fields.read()?;
    fields.end().map(|()| value)
}

/// Reads a value that has gained fields. [`encode`] writes it as a tuple of the first value and the fields that it has.
pub struct Fields<'b>(&'b [u8]);

impl<'b> Fields<'b> {
    /// Checks the version byte.
    pub fn of(version: u8, bytes: &'b [u8]) -> Result<Self, DecodeError> {
        match bytes.split_first().ok_or(DecodeError::Empty)? {
            (&found, _) if found != version => Err(DecodeError::Version { found, known: version }),
            (_, rest) => Ok(Self(rest)),
        }
    }

    /// Reads the next field.
    pub fn read<T: DeserializeOwned>(&mut self) -> Result<T, DecodeError> {
        let (value, rest) =
            postcard::take_from_bytes(self.0).map_err(|error| DecodeError::Unreadable(error.to_string()))?;
        self.0 = rest;
        Ok(value)
    }

    /// The next field; `None` if the value ends here.
    pub fn added<T: DeserializeOwned>(&mut self) -> Result<Option<T>, DecodeError> {
        if self.0.is_empty() { Ok(None) } else { self.read().map(Some) }
    }

    /// Refuses fields that this release does not know.
    pub fn end(self) -> Result<(), DecodeError> {
        match self.0.len() {
            0 => Ok(()),
            left => Err(DecodeError::Unreadable(format!("{left} trailing bytes"))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decode_of_other_bytes_is_refused() {
        let bytes = encode(1, &(7u32, "seven"));
        assert_eq!(decode::<(u32, String)>(1, &bytes), Ok((7, "seven".to_owned())));
        assert_eq!(decode::<u32>(1, b""), Err(DecodeError::Empty));
        assert_eq!(decode::<u32>(2, &bytes), Err(DecodeError::Version { found: 1, known: 2 }));
        assert!(matches!(decode::<u32>(1, &bytes), Err(DecodeError::Unreadable(_))));
        assert!(matches!(decode::<(u32, String)>(1, &bytes[..3]), Err(DecodeError::Unreadable(_))));
    }

    #[test]
    fn value_gains_a_field() {
        let read = |bytes: &[u8]| -> Result<(u32, Option<String>), DecodeError> {
            let mut fields = Fields::of(1, bytes)?;
            let value = (fields.read()?, fields.added()?);
            fields.end().map(|()| value)
        };
        assert_eq!(read(&encode(1, &7u32)), Ok((7, None)));
        let gained = encode(1, &(7u32, "seven"));
        assert_eq!(read(&gained), Ok((7, Some("seven".to_owned()))));
        assert!(read(&gained[..4]).is_err(), "the field is cut off");
        assert!(read(&encode(1, &(7u32, "seven", true))).is_err(), "a field of a later release");
    }
}
