//! Finds the cause of an error that a node of 32edbe5 has made or passed on. That release has no field for it.
//!
//! The decoders call this, so all other code sees only causes. A new cause needs no entry here.

use roomkeeper_types::Timestamp;

use crate::{Cause, Error};

const RESTRICTED: &str = "restricted until ";

/// How that release's messages begin.
const BEGINNINGS: [(Cause, &str); 11] = [
    (Cause::TokenRevoked, "the token is not valid: it was revoked"),
    (Cause::TokenRevoked, "the token was revoked"),
    (Cause::NoGrant, "no grant"),
    (Cause::Restricted, RESTRICTED),
    (Cause::NoMessage, "from.id"),
    (Cause::NoUpload, "no upload "),
    (Cause::NoFile, "there is no file "),
    (Cause::StorageLimit, "stored bytes of "),
    (Cause::DiskFull, "the disk is full"),
    (Cause::CheckUnavailable, "the room's check is unavailable"),
    (Cause::FileStorageUnavailable, "the storage of files "),
];

impl Error {
    /// Adds the cause that the message stands for, unless the error has one.
    pub(crate) fn with_released_cause(self) -> Self {
        if self.cause.is_some() {
            return self;
        }
        let cause = cause_of(&self.message).filter(|cause| cause.code() == self.code);
        let until = cause.and_then(|_| end_of_restriction(&self.message));
        Self { cause, until, ..self }
    }
}

fn cause_of(message: &str) -> Option<Cause> {
    if is_not_owner(message) {
        return Some(Cause::NotOwner);
    }
    BEGINNINGS.into_iter().find(|(_, beginning)| message.starts_with(beginning)).map(|(cause, _)| cause)
}

/// Matches whole messages: with advice behind them, they belong to a publish that may be stored.
fn is_not_owner(message: &str) -> bool {
    let node = message.strip_prefix("node ").and_then(|rest| rest.strip_suffix(" does not own the room"));
    node.is_some() || message == "not proposed: this node no longer owns the shard"
}

fn end_of_restriction(message: &str) -> Option<Timestamp> {
    let millis = message.strip_prefix(RESTRICTED)?.split(' ').next()?;
    millis.parse().ok().map(Timestamp)
}
