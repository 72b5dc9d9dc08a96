//! The tables of a shard. `keys.rs` draws their keys.
//!
//! Deletion (here), export (`transfer/read.rs`), restore (`restore/mod.rs` and `restore/split.rs`) and erasure (`walk.rs` in its crate) each
//! match [`Table`] exhaustively, so a new table does not compile until all of them handle it.

use roomkeeper_rows::keys::{ID_TABLE, KeyRange, MESSAGE_TABLE, NAME_TABLE, PIECE_TABLE};
use roomkeeper_types::{LifeId, Offset};

use super::keys;
use crate::RowsError;
use crate::row::RoomRow;

/// Declares the enum together with the list of its variants, so that the list lacks none.
macro_rules! tables {
    ($($(#[$doc:meta])* $name:ident = $byte:expr,)*) => {
        /// A table. Its number is the first byte of its keys: never change one.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        #[repr(u8)]
        pub enum Table {
            $($(#[$doc])* $name = $byte,)*
        }

        impl Table {
            /// All tables, in the order of their keys.
            pub const ALL: [Self; [$($byte),*].len()] = [$(Self::$name),*];
        }
    };
}

tables! {
    /// Room name → life, or the shard that holds it.
    Name = NAME_TABLE,
    /// Life → the room's counters and hash.
    Room = 0x02,
    /// The message log's messages.
    Message = MESSAGE_TABLE,
    /// The message log's id index.
    Id = ID_TABLE,
    /// Life, user and consumer → committed offset.
    Cursor = 0x05,
    /// Life and hold → messages without offsets.
    Hold = 0x06,
    /// What is to be done later, by its time.
    Due = 0x07,
    /// The shard's last time stamp, which the crate `cluster` writes.
    Stamp = 0x08,
    /// Life and user → what the user has in the room.
    Share = 0x09,
    /// User → how many rooms of the shard it created.
    Rooms = 0x0a,
    /// Life and key → a row of the room's app.
    App = 0x0b,
    /// What rooms' apps have told, by the time from which on it is to be delivered.
    Tell = 0x0c,
    /// The message log's Merkle trees.
    Tree = 0x0d,
    /// Life → a room that is being imported, and its timers.
    Staging = 0x0e,
    /// Life and user → the user's grant.
    Grant = 0x0f,
    /// Life and number → the user of a grant.
    Slot = 0x10,
    /// User and room name, for each grant.
    Granted = 0x11,
    /// Life and message id → the offsets of its edits.
    Edits = 0x12,
    /// Life and offset, for each item that does not count as unread.
    Uncounted = 0x13,
    /// The publishes that apps and checks have refused lately.
    Refusal = 0x14,
    /// Life and offset → the sender of a trimmed message.
    Sender = 0x18,
    /// Life and user, for each author of trimmed messages.
    Author = 0x19,
    /// The redactions and revocations of the last year.
    Tombstone = 0x1a,
    /// Life → the history that a restored or imported room continues.
    Lineage = 0x1c,
    /// The hashed names of deleted rooms that had grants.
    PrivateName = 0x1d,
    /// Life and message id → how many replies, reactions and parts it has.
    RelationCounts = 0x1e,
    /// Life, message id, relation and offset, for each reply, reaction and part. Also the totals of reactions.
    Related = 0x1f,
    /// Life → the room's `meta`.
    Meta = 0x20,
    /// Life, level and user → the user's mute, for each notification setting.
    Notify = 0x21,
    /// Life and user → the end of the user's restriction.
    Restriction = 0x22,
    /// Life and file id → an upload, or an attached file.
    File = 0x23,
    /// Life, file number and index → bytes of the file, or the object that has them.
    Piece = PIECE_TABLE,
    /// User → its unattached uploads in the shard.
    Uploads = 0x25,
    /// The sum of the shard's embedded files.
    FileBytes = 0x26,
    /// Webhook and life → a deletion that is not delivered yet.
    Deleted = 0x2e,
    /// App → where meta's log last changed it.
    AppFence = 0x2f,
    /// Room name and life, for each room in the trash.
    Trash = 0x30,
    /// Where meta's log last made the cluster read-only.
    ReadOnlyFence = 0x31,
    /// Hash of a user → the copy of the user's block list.
    Blocks = 0x32,
    /// Version → the room of a block list whose change other shards may lack.
    BlockChange = 0x33,
    /// The newest version of the shard's own block lists.
    BlockSource = 0x34,
}

/// How a room's rows leave a table when the room is deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Deletion {
    /// The command deletes the range of the room's life.
    Range,
    /// They are in that range too, but are deleted one by one: by the command, or by a due.
    Rows,
    /// They are keyed by the name of the room or of a user, and are changed one by one.
    Index,
    /// They are keyed by time: see `apply/removal/orphans.rs`.
    Search,
    /// They stay, and hold no content.
    Never,
}

impl Table {
    /// The table of a key.
    ///
    /// # Errors
    /// [`RowsError::Corrupt`]: this release has no such table.
    pub fn of(key: &[u8]) -> Result<Self, RowsError> {
        let table = Self::ALL.into_iter().find(|table| key.first() == Some(&table.byte()));
        table.ok_or_else(|| RowsError::corrupt(key, "its table is unknown"))
    }

    /// The first byte of its keys.
    #[must_use]
    pub const fn byte(self) -> u8 {
        self as u8
    }

    /// All its keys.
    #[must_use]
    pub fn range(self) -> KeyRange {
        vec![self.byte()]..vec![self.byte() + 1]
    }

    /// Its keys that begin with a life.
    #[must_use]
    pub fn of_life(self, life: LifeId) -> KeyRange {
        let (start, end) = keys::life_range(self, life);
        start..end
    }

    pub(crate) fn deletion(self) -> Deletion {
        match self {
            Self::Message
            | Self::Id
            | Self::Tree
            | Self::Cursor
            | Self::Hold
            | Self::Share
            | Self::App
            | Self::Edits
            | Self::RelationCounts
            | Self::Related
            | Self::Uncounted
            | Self::Meta
            | Self::Notify
            | Self::Restriction
            | Self::File
            | Self::Piece
            | Self::Sender
            | Self::Author => Deletion::Range,
            Self::Room | Self::Staging | Self::Grant | Self::Slot | Self::Lineage => Deletion::Rows,
            Self::Name | Self::Rooms | Self::Granted | Self::Uploads | Self::Trash => Deletion::Index,
            Self::Due | Self::Tell => Deletion::Search,
            Self::AppFence
            | Self::Deleted
            | Self::Stamp
            | Self::Refusal
            | Self::Tombstone
            | Self::PrivateName
            | Self::ReadOnlyFence
            | Self::Blocks
            | Self::BlockChange
            | Self::BlockSource
            | Self::FileBytes => Deletion::Never,
        }
    }

    /// Whether the room certainly has no rows here. Deleting even an empty range slows down the store's reads.
    pub(crate) fn is_unused_by(self, room: &RoomRow) -> bool {
        match self {
            Self::App => room.app.is_none(),
            Self::Tree => !room.options.proofs,
            Self::Edits | Self::Uncounted => room.tallies.uncounted == 0,
            Self::RelationCounts | Self::Related => room.relations.is_none_or(|index| index.items == 0),
            Self::Sender | Self::Author => room.first == Offset::FIRST,
            Self::Meta => !room.conversation.has_meta,
            Self::Notify => room.conversation.settings.total() == 0,
            Self::Restriction => room.conversation.restrictions == 0,
            Self::File | Self::Piece => room.files.is_none(),
            _ => false,
        }
    }
}
