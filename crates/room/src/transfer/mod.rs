//! Moves a whole room out of a shard and into one: for exports, imports, and restores of single rooms.
//!
//! A room is a [`Header`] and a sequence of [`Record`]s. [`Records`] reads them from rows. An import writes them in [`Step`]s, each a
//! log command of bounded size, under a new life that no name points to. The last step gives that life its name.
//! `apply/import/staging.rs` applies the steps.
//!
//! Records are not rows: applying derives every key, counter, index and due from them. So no record can reach another room's rows,
//! or leave rows that contradict each other.

mod codec;
mod files;
mod read;

use bytes::Bytes;
use roomkeeper_types::{
    Actions, Ancestor, AppName, AppVersion, ConsumerId, FileId, GrantStart, LifeId, MessageId, NotifySetting,
    Offset, Timestamp, UserId,
};

pub use files::FileRecords;
pub use read::Records;

use crate::entry::command::RoomOptions;
use crate::entry::command::file::{FileKey, Piece};
use crate::item::Item;
use crate::message_log::{KnownId, TreeHash};
use crate::row::{HoldRow, Sender};

/// A staged room is discarded after so long without a step: 5 minutes.
pub const IMPORT_IDLE_MS: u64 = 5 * 60 * 1000;

/// Most redactions of a [`CatchUp`], and most items that it reads. Replicas agree on it: never change it.
pub const CATCH_UP_MAX: usize = 1_000;

/// Most [former grants](CatchUp::former_grants) of one import, because one command records them all.
pub const FORMER_GRANTS_MAX: usize = 10_000;

/// The ids of an app's own timers are hashes, so no app can give one this prefix.
const ERASURE_TIMER: &[u8; 8] = b"erased\x80\0";

/// The id of the timer with which a restore repeats an erasure's event. The outbox sends it as the erasure would.
#[must_use]
pub fn erasure_timer_id(mut erasure: MessageId) -> MessageId {
    erasure.0[..ERASURE_TIMER.len()].copy_from_slice(ERASURE_TIMER);
    erasure
}

/// The id of the timer with which a restore tells an app of a message's redaction. It is sent like an erasure's event.
#[must_use]
pub fn redaction_timer_id(message: MessageId) -> MessageId {
    // Clients choose ids, which may differ only in the bytes that the prefix replaces.
    let mut id = [0; 16];
    id.copy_from_slice(&blake3::hash(&message.0).as_bytes()[..16]);
    erasure_timer_id(MessageId(id))
}

/// Whether it is an [`erasure_timer_id`].
#[must_use]
pub fn is_erasure_timer(id: MessageId) -> bool {
    id.0.starts_with(ERASURE_TIMER)
}

/// What an app answers to the event that ends its session.
pub const SESSION_OVER: &[u8] = b"\"over\"";

/// The refusal of the records of format 5 in an entry of an earlier format.
pub(crate) const CONVERSATIONS_NEED_FORMAT_5: &str = "files, mentions, `thread`, descriptions, members, notification settings and restrictions need format 5: an operator has to run `roomkeeper upgrade finish`";

/// What a room is, apart from its name and content.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Header {
    /// When it was created.
    pub created: Timestamp,
    /// Who created it; `None` for a room of format 1.
    pub creator: Option<UserId>,
    /// The offset of its first message.
    pub first: Offset,
    /// Its options.
    pub options: RoomOptions,
    /// Its app, and the version that last changed the app's rows.
    pub app: Option<(AppName, AppVersion)>,
}

/// A part of a room's content, in the order in which a room lists them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Record {
    /// The leaf hash of the next trimmed message, in a room with proofs.
    Leaf(TreeHash),
    /// The next message.
    Message(Item),
    /// An open hold.
    Hold(HoldRow),
    /// An id that the messages do not explain: its message is trimmed or dropped, or the app answered it or withheld its data.
    Id(MessageId, KnownId),
    /// A consumer's cursor.
    Cursor {
        /// Whose it is; `None` for a cursor of format 1.
        user: Option<UserId>,
        /// The consumer.
        consumer: ConsumerId,
        /// The last offset that it has processed.
        offset: Offset,
    },
    /// A user's grant.
    Grant {
        /// The user.
        user: UserId,
        /// At least one.
        actions: Actions,
        /// What the user may read of the room's past. It has an origin from format 5 on.
        since: GrantStart,
    },
    /// A row of the room's app.
    Row {
        /// Its table and key.
        key: Bytes,
        /// JSON.
        value: Bytes,
    },
    /// An event that the room's app told the room itself.
    Timer {
        /// The id under which it is published.
        id: MessageId,
        /// When it is due.
        at: Timestamp,
        /// JSON.
        event: Bytes,
    },
    /// The sender of the trimmed message at this offset. From format 4 on.
    Sender(Offset, Sender),
    /// An author of trimmed messages. `None`: the records name all of them. From format 4 on.
    Author(Option<UserId>),
    /// The history that the room continues. An export has it in its header. From format 4 on.
    Lineage(Vec<Ancestor>),
    /// The room's description, which is its first record. From format 5 on.
    Description {
        /// A JSON object.
        meta: Option<Bytes>,
        /// Whether members see how far the others have read.
        receipts: bool,
    },
    /// A user's notification setting. From format 5 on.
    Notify(UserId, NotifySetting),
    /// The end of a user's restriction. From format 5 on.
    Restriction(UserId, Timestamp),
    /// A file or thumbnail, which follows its message. An import may leave one out: the message then keeps only the description. From
    /// format 5 on.
    File(FileRecord),
    /// The next bytes of a file. All its pieces precede the next file or message. From format 5 on.
    Piece(FileId, Piece),
}

/// An attached file, without its bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FileRecord {
    /// The id by which its message names it.
    pub id: FileId,
    /// The offset of that message.
    pub offset: Offset,
    /// Its bytes.
    pub size: u64,
    /// [`Records`] reads the stored key, which opens the file's objects and must stay out of exports. An import supplies a new one.
    pub key: FileKey,
    /// The folder with its objects. An import supplies a new one. `None`: its pieces are embedded.
    pub folder: Option<String>,
}

/// One command of an import. Each may be repeated after an unknown outcome.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Stage an empty room. The outcome names its life.
    Begin {
        /// The room.
        header: Header,
        /// Whether a room of this name may exist.
        replace: bool,
    },
    /// Add records. If one is invalid, the staged room is discarded.
    Add {
        /// The staged room.
        life: LifeId,
        /// How many records earlier steps have added.
        before: u64,
        /// The next ones.
        records: Vec<Record>,
    },
    /// Give the staged room its name.
    Finish {
        /// The staged room.
        life: LifeId,
        /// Whether a room of this name is deleted.
        replace: bool,
    },
    /// Apply the last removals, and then [`Step::Finish`]. If some are unknown, the staged room is discarded. From format 4 on.
    CatchUp {
        /// The staged room.
        life: LifeId,
        /// Whether a room of this name is deleted.
        replace: bool,
        /// The removals.
        removals: CatchUp,
    },
    /// Discard the staged room.
    Abort(LifeId),
    /// Add messages, grants, cursors and a description to a live room, which assigns the messages' offsets. The files of a message
    /// precede it, and a grant without actions is a revocation. Needs format 8.
    Append {
        /// The room.
        life: LifeId,
        /// Those before an invalid one stay.
        records: Vec<Record>,
    },
}

/// What the exported room has removed since its records were staged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CatchUp {
    /// The messages that it has redacted.
    pub redactions: Vec<MessageId>,
    /// If it is the room that is replaced: the position from which the step reads further removals in its log.
    pub replaced: Option<Position>,
    /// Whether those include changes of grants.
    pub keeps_grants: bool,
    /// The revision of the replaced room's settings that was staged, and must still be the current one. From format 6 on.
    pub settings_revision: Option<u32>,
    /// Whether a manager's grant was left out, so that the room may need a successor. Needs format 8.
    pub has_lost_manager: bool,
    /// How long a replaced room stays in the [trash](crate::trash). `None`: its rows are deleted at once. Needs format 8.
    pub keep_ms: Option<u64>,
    /// The members of the replaced room who lose actions, with the actions that they had. The step records that as revoked, if it
    /// replaces the room. At most [`FORMER_GRANTS_MAX`]. Needs format 8.
    pub former_grants: Vec<(UserId, Actions)>,
}

/// The end of a room's log at some moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Position {
    /// The room.
    pub life: LifeId,
    /// Its next offset.
    pub next: Offset,
    /// How many uncounted items it has had. Each removal adds one.
    pub uncounted: u64,
}
