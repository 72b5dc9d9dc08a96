//! The protocol's errors for refused commands.

use roomkeeper_cluster::SubmitError;
use roomkeeper_protocol::{Cause, Error, ErrorCode, RefusedItem};
use roomkeeper_room::{Refusal, RowsError, TargetError, UploadError};
use roomkeeper_types::{Action, AppName, FileId, LifeId, NodeId, Offset, RoomName};

/// The target in the log for the crates `host`, `limits`, `delivery` and `transfer`, so that `log.filter` selects them together with `owner`.
pub const LOG_TARGET: &str = "roomkeeper_owner";

/// The error for a command that the room's state machine refused.
pub fn refused(refusal: &Refusal) -> Error {
    let items = match (refusal, refusal.items()) {
        (Refusal::Invalid { index, id, reason, .. }, _) => {
            vec![RefusedItem { id: *id, index: *index, reason: reason.clone() }]
        }
        (Refusal::Target { index, id, .. } | Refusal::Attachment { index, id, .. }, _) => {
            vec![RefusedItem { id: *id, index: *index, reason: refusal.to_string() }]
        }
        (_, Some((ids, reason))) => {
            let item = |&(index, id)| RefusedItem { id, index, reason: reason.to_owned() };
            ids.0.iter().map(item).collect()
        }
        (_, None) => Vec::new(),
    };
    Error { items, ..refused_as_a_whole(refusal) }
}

fn refused_as_a_whole(refusal: &Refusal) -> Error {
    let text = refusal.to_string();
    match refusal {
        Refusal::NotFound | Refusal::WasPrivate | Refusal::UnknownId(_) | Refusal::NotMember(_) => {
            Error::new(ErrorCode::NotFound, text)
        }
        Refusal::AlreadyExists => Error::new(ErrorCode::AlreadyExists, text),
        Refusal::Recreated { .. } => Error::new(ErrorCode::Recreated, text),
        Refusal::Expected { next, .. } => {
            Error { next: Some(next.get()), ..Error::new(ErrorCode::Conflict, text) }
        }
        Refusal::IdReused(_) | Refusal::PartlyKnown(_) | Refusal::NotOneHold(_) | Refusal::Held(_) => {
            Error::new(ErrorCode::Conflict, text)
        }
        Refusal::NotSender
        | Refusal::NeedsManage
        | Refusal::MentionOfAll
        | Refusal::Erased
        | Refusal::Removed(_)
        | Refusal::ProtectedManager(_) => Error::new(ErrorCode::Forbidden, text),
        Refusal::NoGrant(_) => Error::caused_by(Cause::NoGrant, text),
        Refusal::Restricted { until } => {
            Error { until: Some(*until), ..Error::caused_by(Cause::Restricted, text) }
        }
        Refusal::LastManager(_) | Refusal::NotAlone(_) => Error::new(ErrorCode::Conflict, text),
        Refusal::Target { error, .. } => match error {
            TargetError::Unknown | TargetError::NoStream => Error::new(ErrorCode::NotFound, text),
            TargetError::Trimmed { first } => {
                Error { first: Some(first.get()), ..Error::new(ErrorCode::Trimmed, text) }
            }
            TargetError::Redacted | TargetError::StreamOver | TargetError::StreamGap => {
                Error::new(ErrorCode::Gone, text)
            }
            TargetError::Overtaken => Error::new(ErrorCode::Conflict, text),
            TargetError::NotAuthor => Error::new(ErrorCode::Forbidden, text),
            TargetError::NotMessage => Error::bad_request(text),
            TargetError::TooManyEdits | TargetError::StreamFull => Error::new(ErrorCode::TooLarge, text),
        },
        Refusal::Upload(error) | Refusal::Attachment { error, .. } => upload(*error),
        Refusal::Quota(_) => Error::new(ErrorCode::RateLimited, text),
        Refusal::Invalid { .. } => Error::new(ErrorCode::Invalid, text),
        Refusal::AppRests(ms) => {
            Error { retry_after_ms: Some(*ms), ..Error::new(ErrorCode::RateLimited, text) }
        }
        Refusal::AppLimit(_)
        | Refusal::TooManyGrants
        | Refusal::TooManySettings
        | Refusal::TooManyRestrictions
        | Refusal::TooManyTargets(_) => Error::new(ErrorCode::TooLarge, text),
        // The owner knows less of the app than the room does, for a moment.
        Refusal::Stale { .. } | Refusal::NeedsApp(_) => Error::new(ErrorCode::Unavailable, text),
        Refusal::TooLate => Error::new(ErrorCode::TooLate, text),
        Refusal::Gone(_) => Error::new(ErrorCode::Gone, text),
        Refusal::BeyondHead { next } => Error { next: Some(next.get()), ..Error::bad_request(text) },
        Refusal::Malformed(_) => Error::bad_request(text),
        // The gateway asked a shard that the room does not belong to.
        Refusal::WrongShard(_) => Error::new(ErrorCode::Internal, text),
    }
}

/// The error for an upload that cannot be created, continued, dropped or attached.
pub fn upload(error: UploadError) -> Error {
    let code = match error {
        UploadError::Unknown(_) => return Error::caused_by(Cause::NoUpload, error.to_string()),
        UploadError::IdInUse(_)
        | UploadError::Attached(_)
        | UploadError::Incomplete { .. }
        | UploadError::OtherSize { .. }
        | UploadError::Gap { .. }
        | UploadError::OtherPlace => ErrorCode::Conflict,
        // A full shard is final, like a customer's full account: an outbox would retry without end.
        UploadError::LargeThumbnail(_)
        | UploadError::TooLarge { .. }
        | UploadError::AboveRetention { .. }
        | UploadError::BeyondEnd { .. }
        | UploadError::TooManyPieces => ErrorCode::TooLarge,
        UploadError::ShardFull { .. } => return Error::caused_by(Cause::ShardFull, error.to_string()),
    };
    Error::new(code, error.to_string())
}

/// The file is unknown, unattached, removed or hidden. The client must not learn which.
pub fn no_file(id: FileId) -> Error {
    Error::caused_by(Cause::NoFile, format!("there is no file {id} that you may read"))
}

/// S3 has lost an object of a file, so no retry helps.
#[must_use]
pub fn file_lost() -> Error {
    Error::caused_by(Cause::FileLost, "a part of the file is missing or damaged in its storage")
}

/// The error for a new file while this node cannot open the cluster's place.
pub fn no_file_store() -> Error {
    Error::new(ErrorCode::Unavailable, "the room's owner cannot open the storage of files; try again")
}

/// The error for a command without an outcome. Always unknown to the client, which sends it again with the same ids.
pub fn unsubmitted(error: &SubmitError) -> Error {
    let text = error.to_string();
    match error {
        SubmitError::NotProposed => Error::caused_by(Cause::NotOwner, text),
        SubmitError::DiskFull => Error::caused_by(Cause::DiskFull, text),
        SubmitError::ReadOnly => Error::caused_by(Cause::ReadOnly, text),
        SubmitError::Unknown(_) => Error::new(ErrorCode::Unavailable, text),
    }
}

/// A former owner may have carried out the command, so its result is unknown.
pub fn revoked_meanwhile() -> Error {
    Error::caused_by(Cause::RevokedMeanwhile, "the token was revoked while the command waited: get a new one")
}

/// The room's owner refuses writes for lack of space.
pub(crate) fn disk_full() -> Error {
    unsubmitted(&SubmitError::DiskFull)
}

/// Why an owner keeps its room, but takes no publishes for now. Sending them to it again at once would not help.
#[derive(Debug, Clone, Copy)]
pub enum Outage {
    /// Its disk is full.
    Disk,
    /// A check of the room has failed.
    Check,
    /// The cluster is read-only.
    ReadOnly,
}

impl Outage {
    /// The outage that an error reports.
    pub fn of(error: &Error) -> Option<Self> {
        match error.cause? {
            Cause::DiskFull => Some(Self::Disk),
            Cause::CheckUnavailable => Some(Self::Check),
            Cause::ReadOnly => Some(Self::ReadOnly),
            _ => None,
        }
    }

    /// The code is `unavailable`, on which every client keeps the message and retries in order.
    pub fn error(self) -> Error {
        match self {
            Self::Disk => disk_full(),
            Self::ReadOnly => unsubmitted(&SubmitError::ReadOnly),
            Self::Check => Error::caused_by(Cause::CheckUnavailable, "the room's check is unavailable"),
        }
    }
}

/// The rows could not be read. The reason is for the operator's log, not for clients.
pub fn unreadable(error: &RowsError) -> Error {
    tracing::error!(target: LOG_TARGET, %error, "rows are unreadable");
    Error::new(ErrorCode::Internal, "the server could not read its rows")
}

/// The room does not exist.
pub fn not_found(room: &RoomName) -> Error {
    Error::new(ErrorCode::NotFound, format!("room {room} does not exist"))
}

/// The user's grant lacks the action, or the user has none.
#[must_use]
pub fn no_grant(action: Action) -> Error {
    refused(&Refusal::NoGrant(action))
}

/// The room is open, and the token has the action `member` for it.
pub fn members_only(action: Action) -> Error {
    let message = format!(
        "no grant: the room is open, and a token with the action member works only in rooms with grants; for an open room, sign \
         {action} in place of member"
    );
    Error { message, ..no_grant(action) }
}

/// A backend has joined, published to or uploaded to a missing room.
pub fn not_created_by_backend(room: &RoomName) -> Error {
    let text = format!(
        "room {room} does not exist, and a token with manage creates none by using it: create it first, with members, or with the \
         access \"token\" for an open room"
    );
    Error::new(ErrorCode::NotFound, text)
}

/// The app is not deployed.
pub fn no_app(app: &AppName) -> Error {
    Error::new(ErrorCode::NotFound, format!("app {app} is not deployed here: check its name"))
}

/// The room was deleted since the client joined it; another one may have its name by now.
pub fn deleted(room: &RoomName) -> Error {
    let text = format!("room {room} was deleted after this socket joined it: leave it, or join it again");
    Error::new(ErrorCode::NotFound, text)
}

/// The room has another life than the command means.
pub fn recreated(now: LifeId) -> Error {
    refused(&Refusal::Recreated { now })
}

/// `from` is below the first offset kept.
pub fn trimmed(from: Offset, first: Offset) -> Error {
    let text = format!("offset {} is trimmed, the first that is kept is {}", from.get(), first.get());
    Error { first: Some(first.get()), ..Error::new(ErrorCode::Trimmed, text) }
}

/// `from` is above the next offset.
pub fn beyond(from: Offset, next: Offset) -> Error {
    let text = format!("from: offset {} is beyond the next one, {}", from.get(), next.get());
    Error { next: Some(next.get()), ..Error::bad_request(text) }
}

/// The room takes no further member for now.
pub fn room_full(full: &impl std::fmt::Display) -> Error {
    Error::new(ErrorCode::RateLimited, format!("{full}; try again when a member has left"))
}

/// The deadline has passed, and the outcome is unknown.
pub fn timed_out() -> Error {
    Error::new(ErrorCode::Timeout, "no outcome in time; send it again with the same ids")
}

/// The owner answered another question.
pub fn mixed_up() -> Error {
    Error::new(ErrorCode::Internal, "the room's owner mixed up two replies")
}

/// The previous release serves ranges, held messages and some summaries at the owner, and this one at the client's node.
pub fn needs_upgraded_nodes() -> Error {
    Error::new(
        ErrorCode::Unavailable,
        "your node and the room's owner run different releases; try again soon",
    )
}

/// The shard has no owner, and did not get one in time.
pub fn no_owner() -> Error {
    Error::new(ErrorCode::Unavailable, "the room has no owner at the moment; try again")
}

/// This node has lost the room before the command changed anything.
pub fn ownership_lost() -> Error {
    Error { cause: Some(Cause::NotOwner), ..no_owner() }
}

/// Whether a node has refused this attempt of a command without running it, so that any command may go to the next owner.
pub fn was_not_run(error: &Error) -> bool {
    error.cause == Some(Cause::NotOwner)
}

/// The room has an owner, and the request could not be sent to it.
pub fn owner_unreachable() -> Error {
    Error::new(ErrorCode::Unavailable, "the room's owner cannot be reached; try again")
}

/// Another node took this one for the owner.
pub fn not_owner(node: NodeId) -> Error {
    Error::caused_by(Cause::NotOwner, format!("node {} does not own the room", node.0))
}

/// An earlier publish to the room has an unknown outcome.
pub fn fenced() -> Error {
    fenced_by(Error::new(ErrorCode::Unavailable, "an earlier publish to this room has no known outcome"))
}

/// How the error of a fenced pipeline ends.
pub(crate) const REJOIN_ADVICE: &str =
    ": join the room again, then publish again with the same ids, in order";

/// The client's pipeline to the room is fenced because of this error.
pub fn fenced_by(Error { mut message, cause, .. }: Error) -> Error {
    // The owner behind a relay has added it already.
    if !message.ends_with(REJOIN_ADVICE) {
        message.push_str(REJOIN_ADVICE);
    }
    // A former owner may have stored the publish.
    let cause = cause.filter(|cause| *cause != Cause::NotOwner);
    Error { cause, ..Error::new(ErrorCode::Unavailable, message) }
}

#[cfg(test)]
mod tests {
    use roomkeeper_room::{QuotaError, RefusedIds};
    use roomkeeper_types::{AppLimitError, AppVersion, MessageId, RefusalCause, ShardId, Timestamp};

    use super::*;

    #[test]
    fn refusal_of_any_kind_has_its_code() {
        let life = LifeId { shard: ShardId(1), index: 2, ordinal: 3 };
        let id = MessageId([7; 16]);
        let ids = RefusedIds(vec![(2, id), (5, MessageId([8; 16]))]);
        let expected = Refusal::Expected { expected: Offset(3), next: Offset(9) };
        let table = [
            (Refusal::NotFound, ErrorCode::NotFound),
            (Refusal::AlreadyExists, ErrorCode::AlreadyExists),
            (Refusal::Recreated { now: life }, ErrorCode::Recreated),
            (expected.clone(), ErrorCode::Conflict),
            (Refusal::IdReused(ids.clone()), ErrorCode::Conflict),
            (Refusal::PartlyKnown(ids.clone()), ErrorCode::Conflict),
            (Refusal::UnknownId(id), ErrorCode::NotFound),
            (Refusal::NotOneHold(id), ErrorCode::Conflict),
            (Refusal::NotSender, ErrorCode::Forbidden),
            (Refusal::Quota(QuotaError::Rooms("ann".parse().unwrap(), 7)), ErrorCode::RateLimited),
            (
                Refusal::Invalid { index: 0, id, reason: "why".into(), cause: RefusalCause::Refused },
                ErrorCode::Invalid,
            ),
            (Refusal::AppRests(7), ErrorCode::RateLimited),
            (Refusal::AppLimit(AppLimitError::Key(0)), ErrorCode::TooLarge),
            (Refusal::Stale { now: None, version: AppVersion(1) }, ErrorCode::Unavailable),
            (Refusal::NeedsApp("clock".parse().unwrap()), ErrorCode::Unavailable),
            (Refusal::NeedsManage, ErrorCode::Forbidden),
            (Refusal::MentionOfAll, ErrorCode::Forbidden),
            (Refusal::ProtectedManager("ann".parse().unwrap()), ErrorCode::Forbidden),
            (Refusal::NotMember("ann".parse().unwrap()), ErrorCode::NotFound),
            (Refusal::TooManySettings, ErrorCode::TooLarge),
            (Refusal::TooManyRestrictions, ErrorCode::TooLarge),
            (Refusal::TooLate, ErrorCode::TooLate),
            (Refusal::Gone(ids.clone()), ErrorCode::Gone),
            (Refusal::Held(ids.clone()), ErrorCode::Conflict),
            (Refusal::BeyondHead { next: Offset(9) }, ErrorCode::BadRequest),
            (Refusal::Malformed("why"), ErrorCode::BadRequest),
            (Refusal::WrongShard(ShardId(4)), ErrorCode::Internal),
        ];
        for (refusal, code) in table {
            let error = refused(&refusal);
            assert_eq!(error.code, code, "{refusal:?}");
            assert_eq!(error.retry, code.is_retryable(), "{refusal:?}");
        }
        assert_eq!((refused(&expected).next, refused(&expected).items), (Some(9), vec![]));
        let reused = refused(&Refusal::IdReused(ids));
        let places: Vec<_> = reused.items.iter().map(|item| (item.index, item.id)).collect();
        assert_eq!(places, [(2, id), (5, MessageId([8; 16]))]);
        assert!(reused.items[0].reason.contains("another message"), "{reused:?}");
        assert!(reused.message.contains("and 1 more"), "{reused}");
    }

    #[test]
    fn submit_error_of_any_kind_is_unknown() {
        for error in [
            SubmitError::NotProposed,
            SubmitError::DiskFull,
            SubmitError::ReadOnly,
            SubmitError::Unknown("fatal".into()),
        ] {
            let error = unsubmitted(&error);
            assert_eq!(error.code, ErrorCode::Unavailable);
            assert!(error.code.is_unknown() && error.retry);
        }
    }

    #[test]
    fn errors_that_programs_tell_apart_have_a_cause() {
        let restricted = refused(&Refusal::Restricted { until: Timestamp(1_800) });
        assert_eq!(restricted.until, Some(Timestamp(1_800)));
        let file: FileId = "0189f7d2-7f3a-7c21-9d4e-5b6a7c8d9e0f".parse().unwrap();
        let table = [
            (no_grant(Action::Publish), Cause::NoGrant),
            (restricted, Cause::Restricted),
            (upload(UploadError::Unknown(file)), Cause::NoUpload),
            (no_file(file), Cause::NoFile),
            (unsubmitted(&SubmitError::NotProposed), Cause::NotOwner),
            (not_owner(NodeId(2)), Cause::NotOwner),
            (fenced_by(Outage::Disk.error()), Cause::DiskFull),
            (fenced_by(Outage::Check.error()), Cause::CheckUnavailable),
        ];
        for (error, cause) in table {
            assert_eq!(error.cause, Some(cause), "{error}");
        }
    }

    #[test]
    fn fenced_publish_never_counts_as_not_run() {
        for error in [unsubmitted(&SubmitError::NotProposed), not_owner(NodeId(2))].map(fenced_by) {
            assert_eq!(error.cause, None);
        }
    }

    #[test]
    fn offset_outside_the_log_names_the_bound() {
        assert_eq!(trimmed(Offset(1), Offset(5)).first, Some(5));
        assert_eq!(beyond(Offset(12), Offset(5)).next, Some(5));
        assert_eq!(beyond(Offset(12), Offset(5)).code, ErrorCode::BadRequest);
    }
}
