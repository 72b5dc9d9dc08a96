//! The numbers by which Centrifuge's SDKs decide whether to try again.

use roomkeeper_protocol::{CloseCode, Error, ErrorCode};

use crate::wire;

impl From<Error> for wire::Error {
    fn from(error: Error) -> Self {
        let code = match error.code {
            ErrorCode::Unavailable | ErrorCode::Timeout | ErrorCode::Internal => 100,
            ErrorCode::Unauthorized => 101,
            ErrorCode::NotFound => 102,
            ErrorCode::Forbidden => 103,
            ErrorCode::TooLarge => 106,
            ErrorCode::BadRequest
            | ErrorCode::AlreadyExists
            | ErrorCode::Conflict
            | ErrorCode::Invalid
            | ErrorCode::TooLate
            | ErrorCode::Gone => 107,
            ErrorCode::RateLimited => 111,
            ErrorCode::Trimmed | ErrorCode::Recreated => 112,
        };
        Self { code, message: error.to_string(), temporary: error.code.is_retryable() }
    }
}

impl wire::Error {
    /// A feature of Centrifugo that we lack.
    #[must_use]
    pub fn not_available(feature: &str) -> Self {
        Self { code: 108, ..Error::bad_request(format!("{feature} is not available")).into() }
    }

    /// The server has subscribed the client to the channel.
    #[must_use]
    pub fn already_subscribed() -> Self {
        let text = "the backend has subscribed this connection to the channel";
        Self { code: 105, ..Error::new(ErrorCode::AlreadyExists, text).into() }
    }

    /// The SDK asks its application for a new token.
    #[must_use]
    pub fn token_expired() -> Self {
        Self {
            code: 109,
            ..Error::new(ErrorCode::Unauthorized, "the token has expired or was revoked").into()
        }
    }
}

/// A position from which a channel cannot be read without a gap.
#[must_use]
pub fn unrecoverable() -> Error {
    Error::new(ErrorCode::Trimmed, "the position is not in the channel's history")
}

/// Why the server ends a subscription. From 2500 on, the SDK subscribes again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unsubscribed {
    /// For good.
    Final = 2000,
    /// The next `subscribe` tells whether it can go on.
    Interrupted = 2500,
    /// Its token has ended.
    Expired = 2501,
}

/// Why the server closes a socket. From 3500 on, the SDK does not reconnect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Disconnect {
    /// A frame above `max_frame`.
    TooLarge = 1009,
    /// Another node may serve the client.
    Shutdown = 3001,
    /// The token has expired or was revoked.
    Expired = 3005,
    /// A server-side subscription cannot go on without a gap, or a new token names other channels.
    InsufficientState = 3010,
    /// The token is not valid.
    InvalidToken = 3500,
    /// A malformed frame, or a command out of order.
    BadRequest = 3501,
    /// No `connect` in time.
    Stale = 3502,
    /// The backend has asked for it.
    Forced = 3503,
    /// The user has too many connections.
    ConnectionLimit = 3504,
    /// `send`, which has no reply for an error.
    NotAvailable = 3508,
}

impl From<CloseCode> for Disconnect {
    fn from(code: CloseCode) -> Self {
        match code {
            CloseCode::Moved | CloseCode::Draining | CloseCode::SessionEnded => Self::Shutdown,
            CloseCode::Unauthorized => Self::Expired,
            CloseCode::Forbidden => Self::InvalidToken,
            CloseCode::ProtocolError => Self::BadRequest,
            CloseCode::TooLarge => Self::TooLarge,
            CloseCode::TooManySockets => Self::ConnectionLimit,
        }
    }
}

impl From<Disconnect> for CloseCode {
    fn from(code: Disconnect) -> Self {
        match code {
            Disconnect::TooLarge => Self::TooLarge,
            Disconnect::Shutdown => Self::Draining,
            Disconnect::InsufficientState => Self::SessionEnded,
            Disconnect::Expired | Disconnect::InvalidToken | Disconnect::Stale => Self::Unauthorized,
            Disconnect::BadRequest | Disconnect::NotAvailable => Self::ProtocolError,
            Disconnect::Forced => Self::Forbidden,
            Disconnect::ConnectionLimit => Self::TooManySockets,
        }
    }
}
