//! The room state machine: what a shard's log entries do to its rooms.
//!
//! Pure: input is an entry and replicated rows, output is replies, effects and row writes. No clock,
//! randomness, lock or await, so that every replica computes the same.

// Input: commands, batched into the payload of a log entry.
mod access_codec;
mod app_fence;
mod authority;
mod codec;
pub mod command;
mod conversation_codec;
mod conversation_commands;
pub mod due;
mod file_codec;
mod file_commands;
mod payload;
pub mod quotas;
mod ran;
mod wire;

// State: rows under keys.
mod app_fences;
pub mod hash;
mod item;
pub mod keys;
mod mask;
pub mod message_log;
mod reaction_keys;
pub mod row;
mod scan;
mod table;
mod write_buffer;

// Applying entries to the rows, and reading rooms.
mod app;
pub mod apply;
mod catch_up;
mod creator;
mod cursors;
mod deletions;
mod description;
mod edits;
mod erase;
mod files;
pub mod garbage;
mod grants;
pub mod hidden_parts;
mod holds;
pub mod later_tombstones;
pub mod lineage;
mod notify;
pub mod offline;
mod open;
pub mod orphans;
mod outcome;
mod overlay;
mod private_names;
mod reaction_ranks;
mod reactions;
pub mod read;
mod refusals;
mod relations;
pub mod restore;
mod restrictions;
mod retention;
mod rights;
mod staged_records;
mod staging;
mod streams;
mod succession;
mod sweep;
mod target;
pub mod tombstones;
pub mod transfer;
mod trimmed;
pub mod trimmed_parts;
pub mod work;

// Formats of earlier releases.
mod released;

pub use app_fence::AppFence;
pub use apply::{Applier, Effect, Outcome, Refusal};
pub use authority::Authority;
pub use codec::CommandError;
pub use command::{
    Batch, Command, Commit, Create, CursorId, Delete, Erase, Forward, Grant, GrantChange, Hold, HoldRef,
    Import, NewMessage, Payload, PayloadKind, Publish, Refuse, RoomOptions, Rules, SetOptions, Trim,
};
pub use conversation_commands::{CreateConversation, Describe, Notify, Restrict};
pub use cursors::CURSOR_IDLE_MS;
pub use deletions::DeletedRoom;
pub use due::{Due, DueKind, HoldId, PublishId, TellId};
pub use edits::EDITS_MAX;
pub use file_commands::{
    APPEND_BYTES_MAX, FileKey, NewUpload, OBJECT_BYTES_MAX, PIECE_BYTES, PIECES_MAX, Piece, PieceContent,
    UPLOAD_IDLE_MS, Upload, UploadError, UploadLimits, UploadStep,
};
pub use grants::{GRANTS_MAX, is_notice_room, notice_room};
pub use hash::RoomHash;
pub use item::{ITEM_OVERHEAD, Item};
pub use message_log::{FilterBudget, IdFilter, Tree, TreeHash, leaf};
pub use notify::SETTINGS_MAX;
pub use outcome::{RefusedIds, TargetError};
pub use payload::{PARTS_MAX, STREAM_BYTES_MAX};
pub use quotas::{DEDUPE_MIN_MS, QuotaError, Quotas};
pub use ran::Ran;
pub use released::{ATTRIBUTES_NEED_FORMAT_3, StoredBatch};
pub use restrictions::RESTRICTIONS_MAX;
pub use rights::{Act, Rights};
pub use roomkeeper_rows::{MemRows, Rows, RowsError, Visitor, Write};
pub use row::{RoomApp, Sender};
pub use staging::count_staged;
pub use table::Table;
pub use target::Target;
pub use transfer::CONVERSATIONS_NEED_FORMAT_5;
pub use trimmed::{Authorship, authorship};
