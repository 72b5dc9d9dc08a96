//! Error and close codes. Codes are never reused for another meaning.

use roomkeeper_protocol as current;
pub use roomkeeper_protocol::{CloseCode, ErrorCode, RefusedItem, SizeLimit};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::message::serde_through_current;

/// The body of an error reply and of every HTTP error answer.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}", current::Error::from(self.clone()))]
pub struct Error {
    /// What went wrong, for programs.
    pub code: ErrorCode,
    /// What went wrong and what to do about it, for people. This struct cannot gain a field, so a [cause](crate::Error::server_cause)
    /// follows in brackets. `Display` leaves it out.
    pub message: String,
    /// Whether sending the same command again may succeed.
    pub retry: bool,
    /// With `trimmed`: the first offset that is still kept.
    pub first: Option<u64>,
    /// With `conflict` of an `expect`: the room's next offset.
    pub next: Option<u64>,
    /// With `rate_limited` by a rate: it may be asked for again after this time.
    pub retry_after_ms: Option<u32>,
    /// Of a publish that was refused for some of its messages: which, and why each.
    pub items: Vec<RefusedItem>,
    /// With `too_large`: which limit it was. Counted by the server, never sent.
    pub size_limit: Option<SizeLimit>,
}

impl Error {
    /// An error whose `retry` follows from its code.
    pub fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        current::Error::new(code, message).into()
    }

    /// `too_large`, for exceeding this limit.
    pub fn too_large(limit: SizeLimit, message: impl Into<String>) -> Self {
        current::Error::too_large(limit, message).into()
    }

    /// `bad_request`.
    pub fn bad_request(message: impl Into<String>) -> Self {
        current::Error::bad_request(message).into()
    }
}

impl From<current::Error> for Error {
    fn from(error: current::Error) -> Self {
        let message = error.tagged_message();
        let current::Error { code, retry, first, next, retry_after_ms, items, size_limit, .. } = error;
        Self { code, message, retry, first, next, retry_after_ms, items, size_limit }
    }
}

impl From<Error> for current::Error {
    fn from(error: Error) -> Self {
        let Error { code, message, retry, first, next, retry_after_ms, items, size_limit } = error;
        Self { retry, first, next, retry_after_ms, items, size_limit, ..Self::from_tagged(code, &message) }
    }
}

serde_through_current!(Error);
