//! Finds the cause of an error that a node of release 0.6 has made or passed on. That release has no field for it.
//!
//! The decoders call this, so all other code sees only causes. A new cause needs no entry here.

use roomkeeper_types::Timestamp;

use crate::{Cause, Error};

const RESTRICTED: &str = "restricted until ";

/// How that release's messages begin.
const BEGINNINGS: [(Cause, &str); 17] = [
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
    (Cause::FileLost, "a part of the file is missing"),
    (Cause::ShardFull, "the room's shard would have"),
    (Cause::NodeBusy, "the node is busy; "),
    (Cause::TooManyUploads, "your other uploads come first"),
    (Cause::UploadStalled, "body: "),
    (Cause::RevokedMeanwhile, "the token was revoked while the command waited"),
];

impl Error {
    /// Adds the cause that the message stands for, unless the error has one.
    pub(crate) fn with_released_cause(self) -> Self {
        if self.cause.is_some() {
            return self;
        }
        let cause = causes_of(&self.message).find(|cause| cause.code() == self.code);
        let until = cause.and_then(|_| end_of_restriction(&self.message));
        Self { cause, until, ..self }
    }
}

fn causes_of(message: &str) -> impl Iterator<Item = Cause> {
    let matching = BEGINNINGS.into_iter().filter(|(_, beginning)| message.starts_with(beginning));
    matching.map(|(cause, _)| cause).chain(is_not_owner(message).then_some(Cause::NotOwner))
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
