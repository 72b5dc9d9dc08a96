//! The byte layout of a log entry's payload. Stored in every replica's log and sent between nodes.
//!
//! ```text
//! batch     version u8 = 1, 2 in format 4, 3 in format 5, 4 in format 6 │ time u64 │ quotas │ count u32 │ command …
//!           version u8 = 5 in format 7, 6 in format 8 │ as version 4 │ digests: see `entry/digests.rs`
//!           version u8 = 7 │ see `compressed.rs`
//! command    1 │ room │ from │ exclusive flag                                                     create
//!            2 │ room │ life?                                                                delete
//!            3 │ room │ life? │ from │ expect? │ create flag │ messages                      publish
//!            4 │ room │ from │ exclusive flag │ placed flag │ options                        create
//!            5 │ as 3                                                                        publish, placed
//!            6 │ room │ life? │ from │ hold_ms u64 │ create flag │ placed flag │ messages    hold
//!            7 │ room │ life? │ from │ ids                                                   confirm
//!            8 │ room │ life? │ from │ ids                                                   rollback
//!            9 │ room │ life? │ consumer │ user │ offset u64 │ reset flag                    commit
//!           10 │ room │ shard u32                                                            forward
//!           11 │ dues                                                                        sweep
//!           12 │ room │ life? │ from │ expect? │ options │ placed flag │ messages            publish, creating
//!           13 │ room │ life? │ from │ hold_ms u64 │ options │ placed flag │ messages        hold, creating
//!           14 │ room │ life? │ from │ expect? │ create: 0, or 1 and options │ placed flag
//!                 │ via │ ran? │ messages                                                    publish, of apps
//!           15 │ room │ from │ exclusive flag │ placed flag │ options │ app                  create, with an app
//!           16                                      no command: options say since then whether a room has proofs
//!           17 │ room │ life? │ retain_ms?? │ retain_messages?? │ retain_bytes?? │ max_members??    set options
//!           18 │ room │ placed flag │ len u64, step: see `transfer/codec.rs`                 import
//!           19 │ as 14 │ exempt flag │ the app's changes of grants                          publish, with grants
//!           20 │ room │ see `access.rs`                                                      grant
//!           21 │ room │ see `access.rs`                                                      erase
//!           22 │ as 19                                                                      publish, refused by the app
//!           23 │ life                                                                        index
//!           24 │ room │ life │ before u64                                                    trim
//!           25 │ room │ see `conversation.rs`                                                create a conversation
//!           26 │ room │ see `conversation.rs`                                                describe
//!           27 │ room │ see `conversation.rs`                                                notify
//!           28 │ room │ see `conversation.rs`                                                restrict
//!           29 │ room │ count u32 │ (publish id (16) │ index u32) …                          refuse
//!           30 │ room │ see `file.rs`                                                        upload
//!           34 │ room │ life? │ count u32 │ consumer …                                      delete and report
//!           35 │ see `tables/app_fences.rs`                                                  fence an app
//!           36 │ as 34 │ keep_ms u64                                                         trash
//!           37 │ see `tables/read_only_fence.rs`                                             fence the read-only mode
//!           38 │ see `blocks.rs`                                                             copy block lists
//!           42 │ as 21 │ see `access.rs`                                                     erase, with an alias
//!           43 │ room │ see `membership.rs`                                                  leave, return or disband
//!           44 │ room │ see `undelete.rs`                                                    undelete
//!           45 │ as 27 │ sent u64                                                            notify, having waited
//!
//! quotas                rooms, cursors, holds u32 each │ held bytes, ids u64 each
//! messages, ids, dues   count u32, and as many
//! due                   time u64 │ life │ 1 │ hold id      or 2 │ message id (16)      or 3
//!                                       or 4 │ consumer, 00      or 5 │ user, 00 │ consumer, 00
//!                                       or 6 │ at: offset u64 │ place u32      or 7      or 8 │ timer u32      or 9 │ slot u32
//!                                       or 10 │ publish id (16)      or 12 │ tombstone id (16)      or 13 │ message id (16)
//!                                       or 14 │ user, 00      or 15 │ user, 00 │ file id (16)      or 20 │ consumer, 00
//!                                       or 21 │ message id (16)      or 22
//! expect                offset u64                         life   16 bytes        ran   see `entry/ran.rs`
//! ```
//!
//! Numbers are big-endian, the other pieces are drawn in `entry/wire.rs`. A command that an older number can say is written
//! by it: 4 is only what 1 cannot say, with options that are not the default ones, or placed, and 12 and 13 are only
//! what 3, 5 and 6 cannot say, whose create flag means the default options; 14 and 15 have what only apps need. A new
//! command takes the next number, and is written only once the cluster's format has it (`docs/upgrades.md`).

mod access;
mod batch;
mod blocks;
pub(crate) mod compressed;
pub(crate) mod conversation;
mod due;
pub(crate) mod file;
mod membership;
mod read;
mod undelete;
mod write;

use roomkeeper_types::Via;

pub(crate) use self::batch::CarriedBatch;
pub use self::batch::CommandError;
pub(crate) use self::compressed::CarriedRow;
pub(crate) use self::due::{due_len, put_due, read_due};
pub(crate) use self::read::read_numbered;
use crate::entry::command::{Create, Publish, RoomOptions};

pub(crate) const CREATE: u8 = 1;
const DELETE: u8 = 2;
const PUBLISH: u8 = 3;
pub(crate) const CREATE_WITH: u8 = 4;
const PUBLISH_PLACED: u8 = 5;
const HOLD: u8 = 6;
const CONFIRM: u8 = 7;
const ROLLBACK: u8 = 8;
pub(crate) const COMMIT: u8 = 9;
const FORWARD: u8 = 10;
const SWEEP: u8 = 11;
const PUBLISH_WITH: u8 = 12;
pub(crate) const HOLD_WITH: u8 = 13;
const PUBLISH_OF_APP: u8 = 14;
const CREATE_FOR_APP: u8 = 15;
const SET_OPTIONS: u8 = 17;
const IMPORT: u8 = 18;
const PUBLISH_WITH_GRANTS: u8 = 19;
const GRANT: u8 = 20;
const ERASE: u8 = 21;
const ERASE_WITH_ALIAS: u8 = 42;
const MEMBERSHIP: u8 = 43;
const UNDELETE: u8 = 44;
const NOTIFY_WAITED: u8 = 45;
const PUBLISH_REFUSED: u8 = 22;
const INDEX: u8 = 23;
const TRIM: u8 = 24;
const CREATE_CONVERSATION: u8 = 25;
const DESCRIBE: u8 = 26;
const NOTIFY: u8 = 27;
const RESTRICT: u8 = 28;
const REFUSE: u8 = 29;
const UPLOAD: u8 = 30;
const DELETE_AND_REPORT: u8 = 34;
const FENCE_APP: u8 = 35;
const TRASH: u8 = 36;
const FENCE_READ_ONLY: u8 = 37;
const BLOCKS: u8 = 38;

/// Bytes of the smallest command (a delete of a room with a name of one character): no count can be larger than the bytes left
/// divided by this.
pub(crate) const COMMAND_MIN: usize = 4;
/// Bytes of each publish in a [`Refuse`](crate::Refuse).
const REFUSED_LEN: usize = 20;

/// Whether the first layout of a create says all of it.
fn is_plain(create: &Create) -> bool {
    !create.placed && create.options == RoomOptions::default() && create.app.is_none()
}

/// Whether only the layout for apps says all of a publish.
fn is_of_app(publish: &Publish) -> bool {
    publish.ran.is_some() || publish.via != Via::Client || publish.is_exempt
}

/// Whether a publish needs what follows that layout, too.
fn has_grants(publish: &Publish) -> bool {
    publish.is_exempt || !publish.grant_changes().is_empty() || publish.is_refusal()
}

/// The options of a create that are not the default ones, which a flag says.
fn unusual(create: Option<RoomOptions>) -> Option<RoomOptions> {
    create.filter(|options| *options != RoomOptions::default())
}
