//! Why a call failed, and whether doing it again may help.

use std::sync::Arc;
use std::time::Duration;

use roomkeeper_protocol::{self as protocol, Cause, CloseCode, ErrorCode};
use roomkeeper_tls::explain;
use roomkeeper_types::{Offset, Timestamp};

/// Longest wait that a server or proxy can ask for with `Retry-After`.
pub(crate) const RETRY_AFTER_MAX: Duration = Duration::from_secs(5);

/// Why a call failed. The client has already retried what is worth it, up to the deadline.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A URL that names no node.
    #[error("'{url}' is not a node's URL: {reason} (expected http://host:port or https://host:port)")]
    BadUrl {
        /// What was given.
        url: String,
        /// What is wrong with it.
        reason: String,
    },
    /// The list of URLs is empty.
    #[error("no node to connect to: the list of URLs is empty")]
    NoUrl,
    /// No connection, or none in time.
    #[error("cannot reach {url}: {reason}")]
    Unreachable {
        /// The node.
        url: String,
        /// What happened.
        reason: Arc<std::io::Error>,
    },
    /// The node cannot prove who it is, or does not speak TLS although its URL says `https`.
    #[error("no secure connection to {url}: {reason}")]
    Insecure {
        /// The node.
        url: String,
        /// What is wrong.
        reason: String,
    },
    /// The node answered the handshake or the request, but not as hoped.
    #[error("{url} answered {status}: {message}")]
    Refused {
        /// The node.
        url: String,
        /// The HTTP status.
        status: u16,
        /// What its body said.
        message: String,
        /// How long the node asks to wait.
        retry_after: Option<Duration>,
    },
    /// Each node pointed at another one.
    #[error("gave up after {hops} redirects, the last one to {url}")]
    TooManyRedirects {
        /// Redirects followed.
        hops: usize,
        /// Where the last one pointed.
        url: String,
    },
    /// The socket ended.
    #[error("the connection to {url} ended: {reason}")]
    Disconnected {
        /// The node.
        url: String,
        /// What ended it.
        reason: String,
    },
    /// The server closed the socket with a code that says not to come back (4500 to 4599).
    #[error("the server closed the connection for good: {code} {reason}")]
    Closed {
        /// The close code.
        code: u16,
        /// What the server said.
        reason: String,
    },
    /// The room was deleted and created again: what was asked for belongs to its former life.
    #[error("the room was deleted and created again, and starts anew at offset 1; open it again")]
    Recreated,
    /// The room was deleted while it was subscribed to.
    #[error("the room was deleted; open it again for the one that has its name by then")]
    Deleted,
    /// What was asked for is no longer kept.
    #[error("the messages asked for are trimmed; the first kept is {}", first.map_or("unknown".to_owned(), |o| o.to_string()))]
    Trimmed {
        /// The first offset kept.
        first: Option<Offset>,
    },
    /// The server skipped messages. Never expected: it promises a dense sequence.
    #[error("the server skipped messages: expected {expected}, got {got}")]
    Gap {
        /// The offset that had to come next.
        expected: Offset,
        /// The offset that came.
        got: Offset,
    },
    /// The server's definite answer.
    #[error("{0}")]
    Server(protocol::Error),
    /// An answer that this client cannot read.
    #[error("{url} sent what this client cannot read: {reason}")]
    Unreadable {
        /// The node.
        url: String,
        /// What is wrong with it.
        reason: String,
    },
    /// No answer in time. Whether the command was carried out is not known.
    #[error("no answer within {after:?}, the outcome is unknown{}", last.as_ref().map(|e| format!("; last: {e}")).unwrap_or_default())]
    Deadline {
        /// How long the client tried.
        after: Duration,
        /// The last thing that went wrong.
        last: Option<Box<Error>>,
    },
    /// The room has a subscription already; a second one needs a second [`Room`](crate::Room).
    #[error("this room handle has a subscription already; open the room once more for another one")]
    AlreadySubscribed,
    /// A commit by a subscription without a consumer.
    #[error("this subscription has no consumer: name one in its options to commit what was processed")]
    NoConsumer,
    /// There is no token to connect with.
    #[error("no token to connect with: {reason}")]
    Token {
        /// What its source said.
        reason: String,
    },
    /// The room's handle, or the outbox, was closed.
    #[error("it is closed")]
    Stopped,
    /// The outbox takes no more messages until some are sent.
    #[error("the outbox holds {} MB of unsent messages, and takes no more until some are sent", limit >> 20)]
    OutboxFull {
        /// How much it holds at most, bytes.
        limit: usize,
    },
    /// The server may have stored the message, so long ago that it cannot tell.
    #[error("the message may have been stored some time ago, and the server does not remember")]
    Uncertain,
    /// The message was taken out of the outbox.
    #[error("the message was discarded")]
    Discarded,
    /// A file that is to be uploaded cannot be read.
    #[error("cannot read {name}: {reason}")]
    File {
        /// Its path or name.
        name: String,
        /// What happened.
        reason: Arc<std::io::Error>,
    },
}

impl Error {
    /// Whether doing the same again, later, may succeed.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Unreachable { .. }
            // Certificates are renewed, and another node may have a better one.
            | Self::Insecure { .. }
            | Self::TooManyRedirects { .. }
            | Self::Disconnected { .. }
            | Self::Token { .. }
            | Self::OutboxFull { .. }
            | Self::Deadline { .. } => true,
            Self::Refused { status, .. } => *status >= 500 || *status == 429,
            Self::Closed { code, .. } => CloseCode::should_reconnect(*code),
            Self::Server(error) => error.retry || error.code.is_retryable(),
            Self::BadUrl { .. }
            | Self::NoUrl
            | Self::Recreated
            | Self::Deleted
            | Self::Trimmed { .. }
            | Self::Gap { .. }
            | Self::Unreadable { .. }
            | Self::AlreadySubscribed
            | Self::NoConsumer
            | Self::Uncertain
            | Self::Discarded
            | Self::File { .. }
            | Self::Stopped => false,
        }
    }

    /// Whether a publish that failed so may be stored all the same. It is safe to publish it again with the
    /// same ids.
    #[must_use]
    pub fn is_unknown(&self) -> bool {
        match self {
            Self::Deadline { .. }
            | Self::Disconnected { .. }
            | Self::Closed { .. }
            | Self::Uncertain
            | Self::Stopped => true,
            Self::Server(error) => error.code.is_unknown(),
            _ => false,
        }
    }

    /// The server's error code, if this is its answer.
    #[must_use]
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Server(error) => Some(error.code),
            Self::Recreated => Some(ErrorCode::Recreated),
            Self::Trimmed { .. } => Some(ErrorCode::Trimmed),
            _ => None,
        }
    }

    /// The cause that the server has given for its refusal. `None` also for a cause that this version does not know.
    #[must_use]
    pub fn server_cause(&self) -> Option<Cause> {
        self.refusal()?.cause
    }

    /// The code, cause and time that the server has given in a reply, a close or a refused handshake.
    fn refusal(&self) -> Option<protocol::Error> {
        let (code, text) = match self {
            Self::Server(error) => return Some(error.clone()),
            Self::Closed { code, reason } if *code == CloseCode::Forbidden.number() => {
                (ErrorCode::Forbidden, reason)
            }
            Self::Closed { code, reason } if *code == CloseCode::Unauthorized.number() => {
                (ErrorCode::Unauthorized, reason)
            }
            Self::Refused { status: 401, message, .. } => (ErrorCode::Unauthorized, message),
            _ => return None,
        };
        Some(protocol::Error::from_tagged(code, text))
    }

    /// Whether the room refused because the user has no grant for the action. Drop cached messages if it refused a join.
    #[must_use]
    pub fn is_missing_grant(&self) -> bool {
        self.server_cause() == Some(Cause::NoGrant)
    }

    /// Why a check or an app has refused the first of the refused messages, in words for its sender.
    #[must_use]
    pub fn reason(&self) -> Option<&str> {
        let Self::Server(error) = self else { return None };
        error.items.first().map(|item| item.reason.as_str())
    }

    /// If the room refused because the user is [restricted](crate::Client::restrict): until when.
    #[must_use]
    pub fn restricted_until(&self) -> Option<Timestamp> {
        self.refusal()?.until
    }

    /// Whether the token was revoked, which is also the first step of erasing a user.
    pub(crate) fn is_revoked_token(&self) -> bool {
        self.server_cause() == Some(Cause::TokenRevoked)
    }

    /// How long the server has asked the client to wait; never zero.
    pub(crate) fn retry_after(&self) -> Option<Duration> {
        let delay = match self {
            Self::Server(error) => Duration::from_millis(error.retry_after_ms?.into()),
            Self::Refused { retry_after, .. } => (*retry_after)?.min(RETRY_AFTER_MAX),
            _ => return None,
        };
        (!delay.is_zero()).then_some(delay)
    }

    pub(crate) fn unreachable(url: impl ToString, reason: std::io::Error) -> Self {
        Self::Unreachable { url: url.to_string(), reason: Arc::new(reason) }
    }

    /// The node has accepted no connection, so it has not received the request.
    pub(crate) fn unsent(url: String, reason: Arc<std::io::Error>) -> Self {
        Self::unreachable(url, std::io::Error::new(std::io::ErrorKind::NotConnected, reason))
    }

    pub(crate) fn is_unsent(&self) -> bool {
        matches!(self, Self::Unreachable { reason, .. } if reason.kind() == std::io::ErrorKind::NotConnected)
    }

    /// For an error that may be one of TLS.
    pub(crate) fn no_connection(url: String, error: impl std::error::Error + Send + Sync + 'static) -> Self {
        match explain(&error, "those that this client trusts") {
            Some(reason) => Self::Insecure { url, reason },
            None => Self::unreachable(url, std::io::Error::other(root(&error))),
        }
    }

    /// The error of a request that the node may have received.
    pub(crate) fn into_unknown(self) -> Self {
        match self {
            Self::Unreachable { url, reason } => Self::disconnected(url, reason),
            other => other,
        }
    }

    pub(crate) fn disconnected(url: impl ToString, reason: impl ToString) -> Self {
        Self::Disconnected { url: url.to_string(), reason: reason.to_string() }
    }
}

/// The reason at the root of an error: `connection refused` rather than `error sending request`.
fn root(error: &dyn std::error::Error) -> String {
    let mut root = error;
    while let Some(source) = root.source() {
        root = source;
    }
    root.to_string()
}

impl From<protocol::Error> for Error {
    fn from(error: protocol::Error) -> Self {
        match error.code {
            ErrorCode::Recreated => Self::Recreated,
            ErrorCode::Trimmed => Self::Trimmed { first: error.first.map(Offset) },
            _ => Self::Server(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cause_does_not_depend_on_the_message() {
        let caused_by = |cause| protocol::Error::caused_by(cause, "reworded");
        assert!(Error::from(caused_by(Cause::NoGrant)).is_missing_grant());
        let until = Some(Timestamp(1_800));
        let restricted = Error::from(protocol::Error { until, ..caused_by(Cause::Restricted) });
        assert_eq!(restricted.restricted_until(), until);
        assert_eq!(restricted.to_string(), "forbidden: reworded");
    }

    #[test]
    fn close_says_that_the_token_was_revoked() {
        let closed = |reason: &str| Error::Closed { code: 4500, reason: reason.to_owned() };
        assert!(closed("reworded [token_revoked]").is_revoked_token());
        assert!(!closed("the token is missing or no longer valid").is_revoked_token());
    }
}
