//! The byte layout of a log entry's payload. Stored in every replica's log and sent between nodes.
//!
//! ```text
//! batch     version u8 = 1, 2 in format 4, 3 in format 5, 4 in format 6 │ time u64 │ quotas │ count u32 │ command …
//!           version u8 = 5 in format 7 │ as version 4 │ digests: see `entry/digests.rs`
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
pub(crate) mod conversation;
pub(crate) mod file;

use bytes::{BufMut, Bytes};
use roomkeeper_types::{ConsumerId, LifeId, MessageId, OptionsChange, ShardId, Via};

use crate::entry::app_fence::AppFence;
use crate::entry::command::conversation::{CreateConversation, Describe, Notify, Restrict};
use crate::entry::command::file::Upload;
use crate::entry::command::{
    Batch, Command, Commit, Create, CursorId, Delete, Erase, Forward, Grant, GrantChange, Hold, HoldRef,
    Import, Publish, Refuse, RoomOptions, Rules, SetOptions, Trash, Trim,
};
use crate::entry::digests::Digest;
use crate::entry::due::{Due, DueKind, PublishId, TellId, TombstoneId};
use crate::entry::quotas::Quotas;
use crate::entry::ran::Ran;
use crate::entry::read_only_fence::ReadOnlyFence;
use crate::entry::wire::{Reader, Reason, WriteExt, messages_len, option_len, options_len};

const V1: u8 = 1;
const V2: u8 = 2;
const V3: u8 = 3;
const V4: u8 = 4;
const V5: u8 = 5;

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

const DUE_HOLD: u8 = 1;
const DUE_ID: u8 = 2;
const DUE_AGE: u8 = 3;
const DUE_FORMER_CURSOR: u8 = 4;
const DUE_CURSOR: u8 = 5;
const DUE_TELL: u8 = 6;
const DUE_IMPORT: u8 = 7;
const DUE_TIMERS: u8 = 8;
const DUE_GRANTS: u8 = 9;
const DUE_REFUSAL: u8 = 10;
const DUE_TOMBSTONE: u8 = 12;
const DUE_PARTS: u8 = 13;
const DUE_RESTRICTION: u8 = 14;
const DUE_UPLOAD: u8 = 15;
const DUE_DELETED: u8 = 20;
const DUE_HIDDEN_PARTS: u8 = 21;
const DUE_PURGE: u8 = 22;

/// Bytes of the smallest command (a delete of a room with a name of one character), and of the smallest due: no
/// count can be larger than the bytes left divided by these.
pub(crate) const COMMAND_MIN: usize = 4;
const DUE_MIN: usize = 25;
/// Bytes of each publish in a [`Refuse`].
const REFUSED_LEN: usize = 20;

/// An entry's bytes could not be read. The replica must stop: going on would lose what the entry says.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CommandError {
    /// A version that this node does not know: it is older than the node that wrote the entry.
    #[error("the entry has version {0}, this node reads versions up to {V5}; upgrade it")]
    Version(u8),
    /// The bytes make no sense.
    #[error("the entry is unreadable: {0}")]
    Unreadable(&'static str),
}

impl Batch {
    /// Bytes of an encoded batch without its commands. The rest is [`Command::encoded_len`] and [`Command::digests_len`] of each.
    pub const HEADER_LEN: usize = 41;

    /// The bytes of the batch, [`Batch::HEADER_LEN`] and the commands' lengths together.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut len = Self::HEADER_LEN + self.commands.iter().map(Command::encoded_len).sum::<usize>();
        if self.carries_digests() {
            len += self.commands.iter().map(Command::digests_len).sum::<usize>();
        }
        let mut out = Vec::with_capacity(len);
        out.put_u8(match self.rules {
            Rules::Format3 => V1,
            Rules::Format4 => V2,
            Rules::Format5 => V3,
            Rules::Format6 => V4,
            Rules::Format7 => V5,
        });
        out.put_time(self.time);
        put_quotas(&mut out, &self.quotas);
        out.put_u32(self.commands.len() as u32);
        for command in &self.commands {
            command.encode(&mut out);
        }
        if self.carries_digests() {
            self.digests().for_each(|digest| out.put_slice(&digest.0));
        }
        debug_assert_eq!(out.len(), len, "encoded_len is exact");
        out.into()
    }

    /// Reads [`Batch::encode`] back. Messages' data are slices of `bytes`, which live as long as any of them.
    ///
    /// # Errors
    /// The bytes are not those of a batch, or of a later version.
    pub fn decode(bytes: Bytes) -> Result<Self, CommandError> {
        let (batch, digests) = Self::decode_with_digests(bytes)?;
        if !batch.digests().eq(digests) {
            return Err(CommandError::Unreadable("a digest is not that of its message"));
        }
        Ok(batch)
    }

    /// As [`Batch::decode`], but trusts the digests that the entry carries, and returns them.
    pub(crate) fn decode_with_digests(bytes: Bytes) -> Result<(Self, Vec<Digest>), CommandError> {
        let rules = match bytes.first() {
            Some(&V1) => Rules::Format3,
            Some(&V2) => Rules::Format4,
            Some(&V3) => Rules::Format5,
            Some(&V4) => Rules::Format6,
            Some(&V5) => Rules::Format7,
            Some(&version) => return Err(CommandError::Version(version)),
            None => return Err(CommandError::Unreadable("it is empty")),
        };
        read_batch(&bytes, rules).map_err(CommandError::Unreadable)
    }
}

impl Command {
    /// How many bytes the command adds to an encoded batch, exactly.
    #[must_use]
    pub fn encoded_len(&self) -> usize {
        let room = self.room().map_or(0, |room| 1 + room.as_str().len());
        let life = |life: Option<LifeId>| option_len(life, LifeId::LEN);
        let rest = match self {
            Self::Create(create) => {
                let options = if is_plain(create) { 0 } else { 1 + options_len(&create.options) };
                let app = create.app.as_ref().map_or(0, |app| 1 + app.as_str().len());
                1 + create.from.as_str().len() + 1 + options + app
            }
            Self::Delete(delete) => life(delete.life),
            Self::DeleteAndReport(delete, webhooks) => life(delete.life) + webhooks_len(webhooks),
            Self::Trash(trash) => life(trash.delete.life) + webhooks_len(&trash.webhooks) + 8,
            Self::SetOptions(set) => life(set.life) + change_len(&set.change),
            Self::Trim(_) => LifeId::LEN + 8,
            Self::Import(import) => 1 + 8 + import.step.len(),
            Self::Grant(grant) => grant.encoded_len(),
            Self::Erase(erase) => erase.encoded_len(),
            Self::CreateConversation(create) => create.encoded_len(),
            Self::Describe(describe) => describe.encoded_len(),
            Self::Notify(notify) => notify.encoded_len(),
            Self::Restrict(restrict) => restrict.encoded_len(),
            Self::Upload(upload) => upload.encoded_len(),
            Self::Publish(publish) => {
                let create = if is_of_app(publish) {
                    let ran = publish.ran.as_ref().map_or(0, |ran| ran.encoded_len());
                    1 + publish.create.map_or(0, |options| options_len(&options)) + 1 + 1 + 1 + ran
                } else {
                    unusual(publish.create).map_or(1, |options| options_len(&options) + 1)
                };
                let from = 1 + publish.from.as_str().len();
                let expect = option_len(publish.expect, 8);
                let changes = publish.grant_changes().iter().map(GrantChange::encoded_len);
                let grants = if has_grants(publish) { 1 + 4 + changes.sum::<usize>() } else { 0 };
                life(publish.life) + from + expect + create + messages_len(&publish.messages) + grants
            }
            Self::Hold(hold) => {
                let from = 1 + hold.from.as_str().len();
                let create = unusual(hold.create).map_or(1, |options| options_len(&options));
                life(hold.life) + from + 8 + create + 1 + messages_len(&hold.messages)
            }
            Self::Confirm(hold) | Self::Rollback(hold) => {
                life(hold.life) + 1 + hold.from.as_str().len() + 4 + 16 * hold.ids.len()
            }
            Self::Commit(commit) => {
                let CursorId { user, consumer } = &commit.cursor;
                let names = 2 + consumer.as_str().len() + user.as_str().len();
                life(commit.life) + names + 8 + 1
            }
            Self::Refuse(refuse) => 4 + REFUSED_LEN * refuse.publishes.len(),
            Self::Forward(_) => 4,
            Self::FenceApp(fence) => fence.encoded_len(),
            Self::FenceReadOnly(_) => ReadOnlyFence::ENCODED_LEN,
            Self::Index(_) => LifeId::LEN,
            Self::Sweep(dues) => 4 + dues.iter().map(due_len).sum::<usize>(),
        };
        1 + room + rest
    }

    fn encode(&self, out: &mut Vec<u8>) {
        out.put_u8(self.number());
        if let Some(room) = self.room() {
            out.put_name(room.as_str());
        }
        match self {
            Self::Create(create) => {
                out.put_name(create.from.as_str());
                out.put_flag(create.exclusive);
                if !is_plain(create) {
                    out.put_flag(create.placed);
                    out.put_options(&create.options);
                }
                if let Some(app) = &create.app {
                    out.put_name(app.as_str());
                }
            }
            Self::Delete(delete) => out.put_option(delete.life, WriteExt::put_life),
            Self::DeleteAndReport(delete, webhooks) => {
                out.put_option(delete.life, WriteExt::put_life);
                out.put_list(webhooks, |out, name| out.put_name(name.as_str()));
            }
            Self::Trash(Trash { delete, webhooks, keep_ms }) => {
                out.put_option(delete.life, WriteExt::put_life);
                out.put_list(webhooks, |out, name| out.put_name(name.as_str()));
                out.put_u64(*keep_ms);
            }
            Self::SetOptions(set) => {
                out.put_option(set.life, WriteExt::put_life);
                put_change(out, &set.change);
            }
            Self::Trim(trim) => {
                out.put_life(trim.life);
                out.put_u64(trim.before.get());
            }
            Self::Import(import) => {
                out.put_flag(import.placed);
                out.put_long_bytes(&import.step);
            }
            Self::Publish(publish) => {
                out.put_option(publish.life, WriteExt::put_life);
                out.put_name(publish.from.as_str());
                out.put_option(publish.expect, |out, expect| out.put_u64(expect.get()));
                match unusual(publish.create) {
                    _ if is_of_app(publish) => {
                        out.put_option(publish.create.as_ref(), WriteExt::put_options);
                        out.put_flag(publish.placed);
                        out.put_via(publish.via);
                        out.put_option(publish.ran.as_ref(), |out, ran| ran.put(out));
                    }
                    Some(options) => {
                        out.put_options(&options);
                        out.put_flag(publish.placed);
                    }
                    None => out.put_flag(publish.create.is_some()),
                }
                out.put_messages(&publish.messages);
                if has_grants(publish) {
                    out.put_flag(publish.is_exempt);
                    out.put_list(publish.grant_changes(), |out, change| change.put(out));
                }
            }
            Self::Grant(grant) => grant.put(out),
            Self::Erase(erase) => erase.put(out),
            Self::CreateConversation(create) => create.put(out),
            Self::Describe(describe) => describe.put(out),
            Self::Notify(notify) => notify.put(out),
            Self::Restrict(restrict) => restrict.put(out),
            Self::Upload(upload) => upload.put(out),
            Self::Hold(hold) => {
                out.put_option(hold.life, WriteExt::put_life);
                out.put_name(hold.from.as_str());
                out.put_u64(hold.hold_ms);
                match unusual(hold.create) {
                    Some(options) => out.put_options(&options),
                    None => out.put_flag(hold.create.is_some()),
                }
                out.put_flag(hold.placed);
                out.put_messages(&hold.messages);
            }
            Self::Confirm(hold) | Self::Rollback(hold) => {
                out.put_option(hold.life, WriteExt::put_life);
                out.put_name(hold.from.as_str());
                out.put_u32(hold.ids.len() as u32);
                hold.ids.iter().for_each(|id| out.put_slice(&id.0));
            }
            Self::Commit(commit) => {
                out.put_option(commit.life, WriteExt::put_life);
                out.put_name(commit.cursor.consumer.as_str());
                out.put_name(commit.cursor.user.as_str());
                out.put_u64(commit.offset.get());
                out.put_flag(commit.reset);
            }
            Self::Refuse(refuse) => out.put_list(&refuse.publishes, |out, (id, index)| {
                out.put_slice(&id.0);
                out.put_u32(*index);
            }),
            Self::Forward(forward) => out.put_u32(forward.to.0),
            Self::FenceApp(fence) => fence.put(out),
            Self::FenceReadOnly(fence) => fence.put(out),
            Self::Index(life) => out.put_life(*life),
            Self::Sweep(dues) => {
                out.put_u32(dues.len() as u32);
                dues.iter().for_each(|due| put_due(out, due));
            }
        }
    }

    fn number(&self) -> u8 {
        match self {
            Self::Create(create) if is_plain(create) => CREATE,
            Self::Create(create) if create.app.is_some() => CREATE_FOR_APP,
            Self::Create(_) => CREATE_WITH,
            Self::Delete(_) => DELETE,
            Self::DeleteAndReport(..) => DELETE_AND_REPORT,
            Self::Trash(_) => TRASH,
            Self::SetOptions(_) => SET_OPTIONS,
            Self::Trim(_) => TRIM,
            Self::Import(_) => IMPORT,
            Self::Grant(_) => GRANT,
            Self::Erase(_) => ERASE,
            Self::Publish(publish) if publish.is_refusal() => PUBLISH_REFUSED,
            Self::Publish(publish) if has_grants(publish) => PUBLISH_WITH_GRANTS,
            Self::Publish(publish) if is_of_app(publish) => PUBLISH_OF_APP,
            Self::Publish(publish) if unusual(publish.create).is_some() => PUBLISH_WITH,
            Self::Publish(publish) if publish.placed => PUBLISH_PLACED,
            Self::Publish(_) => PUBLISH,
            Self::Hold(hold) if unusual(hold.create).is_some() => HOLD_WITH,
            Self::Hold(_) => HOLD,
            Self::Confirm(_) => CONFIRM,
            Self::Rollback(_) => ROLLBACK,
            Self::Commit(_) => COMMIT,
            Self::Forward(_) => FORWARD,
            Self::Sweep(_) => SWEEP,
            Self::FenceApp(_) => FENCE_APP,
            Self::FenceReadOnly(_) => FENCE_READ_ONLY,
            Self::Index(_) => INDEX,
            Self::CreateConversation(_) => CREATE_CONVERSATION,
            Self::Describe(_) => DESCRIBE,
            Self::Notify(_) => NOTIFY,
            Self::Restrict(_) => RESTRICT,
            Self::Refuse(_) => REFUSE,
            Self::Upload(_) => UPLOAD,
        }
    }
}

fn webhooks_len(webhooks: &[ConsumerId]) -> usize {
    4 + webhooks.iter().map(|name| 1 + name.as_str().len()).sum::<usize>()
}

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

fn read_unusual(entry: &mut Reader<'_>) -> Result<Option<RoomOptions>, Reason> {
    match entry.options()? {
        usual if usual == RoomOptions::default() => Err("non-canonical encoding of the default options"),
        options => Ok(Some(options)),
    }
}

/// A flag that says whether a room is created, with the default options.
fn read_usual(entry: &mut Reader<'_>) -> Result<Option<RoomOptions>, Reason> {
    Ok(entry.flag()?.then(RoomOptions::default))
}

fn read_batch(bytes: &Bytes, rules: Rules) -> Result<(Batch, Vec<Digest>), Reason> {
    let mut entry = Reader::new(&bytes[1..]);
    let (time, quotas) = (entry.time()?, read_quotas(&mut entry)?);
    let commands = entry.list(COMMAND_MIN, |entry| read_command(entry, bytes))?;
    let batch = Batch { time, quotas, rules, commands };
    let digests = batch.read_digests(&mut entry)?;
    entry.end()?;
    Ok((batch, digests))
}

fn put_quotas(out: &mut Vec<u8>, quotas: &Quotas) {
    out.put_u32(quotas.rooms_per_user);
    out.put_u32(quotas.cursors_per_user);
    out.put_u32(quotas.holds_per_user);
    out.put_u64(quotas.held_bytes_per_user);
    out.put_u64(quotas.ids_per_room);
}

fn read_quotas(entry: &mut Reader<'_>) -> Result<Quotas, Reason> {
    Ok(Quotas {
        rooms_per_user: entry.u32()?,
        cursors_per_user: entry.u32()?,
        holds_per_user: entry.u32()?,
        held_bytes_per_user: entry.u64()?,
        ids_per_room: entry.u64()?,
    })
}

fn change_len(change: &OptionsChange) -> usize {
    let limits = [change.retain_ms, change.retain_messages, change.retain_bytes];
    let members = 1 + change.max_members.map_or(0, |limit| option_len(limit, 4));
    limits.iter().map(|limit| 1 + limit.map_or(0, |limit| option_len(limit, 8))).sum::<usize>() + members
}

fn put_change(out: &mut Vec<u8>, change: &OptionsChange) {
    for limit in [change.retain_ms, change.retain_messages, change.retain_bytes] {
        out.put_option(limit, |out, limit| out.put_option(limit, BufMut::put_u64));
    }
    out.put_option(change.max_members, |out, limit| out.put_option(limit, BufMut::put_u32));
}

fn read_change(entry: &mut Reader<'_>) -> Result<OptionsChange, Reason> {
    let mut change = OptionsChange::default();
    for limit in [&mut change.retain_ms, &mut change.retain_messages, &mut change.retain_bytes] {
        *limit = entry.option(|entry| entry.option(Reader::u64))?;
    }
    change.max_members = entry.option(|entry| entry.option(Reader::u32))?;
    Ok(change)
}

fn read_command(entry: &mut Reader<'_>, bytes: &Bytes) -> Result<Command, Reason> {
    let number = entry.u8()?;
    read_numbered(entry, bytes, number)
}

/// Reads what follows a command's number.
pub(crate) fn read_numbered(entry: &mut Reader<'_>, bytes: &Bytes, number: u8) -> Result<Command, Reason> {
    match number {
        CREATE => {
            let (room, from, exclusive) = (entry.room()?, entry.user()?, entry.flag()?);
            let options = RoomOptions::default();
            Ok(Command::Create(Create { room, from, exclusive, options, placed: false, app: None }))
        }
        number @ (CREATE_WITH | CREATE_FOR_APP) => {
            let (room, from) = (entry.room()?, entry.user()?);
            let (exclusive, placed, options) = (entry.flag()?, entry.flag()?, entry.options()?);
            let app = if number == CREATE_FOR_APP { Some(entry.app()?) } else { None };
            let create = Create { room, from, exclusive, options, placed, app };
            if is_plain(&create) {
                Err("non-canonical encoding of a create")
            } else {
                Ok(Command::Create(create))
            }
        }
        DELETE => Ok(Command::Delete(Delete { room: entry.room()?, life: entry.option(Reader::life)? })),
        DELETE_AND_REPORT => {
            let delete = Delete { room: entry.room()?, life: entry.option(Reader::life)? };
            Ok(Command::DeleteAndReport(delete, entry.list(2, Reader::consumer)?))
        }
        TRASH => {
            let delete = Delete { room: entry.room()?, life: entry.option(Reader::life)? };
            Ok(Command::Trash(Trash {
                delete,
                webhooks: entry.list(2, Reader::consumer)?,
                keep_ms: entry.u64()?,
            }))
        }
        number @ (PUBLISH | PUBLISH_PLACED | PUBLISH_WITH | PUBLISH_OF_APP | PUBLISH_WITH_GRANTS
        | PUBLISH_REFUSED) => Ok(Command::Publish(read_publish(entry, bytes, number)?)),
        number @ (HOLD | HOLD_WITH) => Ok(Command::Hold(read_hold(entry, bytes, number)?)),
        SET_OPTIONS => {
            let (room, life) = (entry.room()?, entry.option(Reader::life)?);
            Ok(Command::SetOptions(SetOptions { room, life, change: read_change(entry)? }))
        }
        TRIM => Ok(Command::Trim(Trim { room: entry.room()?, life: entry.life()?, before: entry.offset()? })),
        IMPORT => Ok(Command::Import(Import {
            room: entry.room()?,
            placed: entry.flag()?,
            step: entry.text(bytes)?,
        })),
        GRANT => Ok(Command::Grant(Grant::read(entry)?)),
        ERASE => Ok(Command::Erase(Erase::read(entry)?)),
        CONFIRM => Ok(Command::Confirm(read_hold_ref(entry)?)),
        ROLLBACK => Ok(Command::Rollback(read_hold_ref(entry)?)),
        COMMIT => {
            let (room, life) = (entry.room()?, entry.option(Reader::life)?);
            let (consumer, user) = (entry.consumer()?, entry.user()?);
            let (cursor, offset, reset) = (CursorId { user, consumer }, entry.offset()?, entry.flag()?);
            Ok(Command::Commit(Commit { room, life, cursor, offset, reset }))
        }
        FORWARD => Ok(Command::Forward(Forward { room: entry.room()?, to: ShardId(entry.u32()?) })),
        SWEEP => Ok(Command::Sweep(entry.list(DUE_MIN, read_due)?)),
        FENCE_APP => Ok(Command::FenceApp(AppFence::read(entry)?)),
        FENCE_READ_ONLY => Ok(Command::FenceReadOnly(ReadOnlyFence::read(entry)?)),
        INDEX => Ok(Command::Index(entry.life()?)),
        CREATE_CONVERSATION => {
            Ok(Command::CreateConversation(Box::new(CreateConversation::read(entry, bytes)?)))
        }
        DESCRIBE => Ok(Command::Describe(Describe::read(entry, bytes)?)),
        NOTIFY => Ok(Command::Notify(Notify::read(entry)?)),
        RESTRICT => Ok(Command::Restrict(Restrict::read(entry)?)),
        REFUSE => Ok(Command::Refuse(Refuse {
            room: entry.room()?,
            publishes: entry.list(REFUSED_LEN, |entry| Ok((PublishId(entry.array()?), entry.u32()?)))?,
        })),
        UPLOAD => Ok(Command::Upload(Box::new(Upload::read(entry, bytes)?))),
        _ => Err("unknown command number"),
    }
}

fn read_publish(entry: &mut Reader<'_>, bytes: &Bytes, number: u8) -> Result<Publish, Reason> {
    let (room, life, from) = (entry.room()?, entry.option(Reader::life)?, entry.user()?);
    let expect = entry.option(Reader::offset)?;
    let (mut via, mut ran) = (Via::Client, None);
    let with_grants = matches!(number, PUBLISH_WITH_GRANTS | PUBLISH_REFUSED);
    let of_app = with_grants || number == PUBLISH_OF_APP;
    let (create, placed) = match number {
        _ if of_app => {
            let create = (entry.option(Reader::options)?, entry.flag()?);
            via = entry.via()?;
            ran = entry.option(|entry| Ran::read(entry, bytes))?.map(Box::new);
            create
        }
        PUBLISH_WITH => (read_unusual(entry)?, entry.flag()?),
        _ => (read_usual(entry)?, number == PUBLISH_PLACED),
    };
    let (messages, mut is_exempt) = (entry.messages(bytes)?, false);
    if with_grants {
        is_exempt = entry.flag()?;
        match (entry.list(GrantChange::MIN_LEN, GrantChange::read)?, &mut ran) {
            (changes, Some(ran)) => (ran.grants, ran.is_refusal) = (changes, number == PUBLISH_REFUSED),
            (changes, None) if changes.is_empty() && number != PUBLISH_REFUSED => {}
            (_, None) => return Err("only an app changes grants with a publish, or refuses it"),
        }
    }
    let publish = Publish { room, life, from, messages, expect, create, placed, via, is_exempt, ran };
    if (of_app, with_grants) == (is_of_app(&publish), has_grants(&publish)) {
        Ok(publish)
    } else {
        Err("non-canonical encoding of a publish")
    }
}

fn read_hold(entry: &mut Reader<'_>, bytes: &Bytes, number: u8) -> Result<Hold, Reason> {
    let (room, life, from) = (entry.room()?, entry.option(Reader::life)?, entry.user()?);
    let hold_ms = entry.u64()?;
    let create = if number == HOLD_WITH { read_unusual(entry)? } else { read_usual(entry)? };
    let placed = entry.flag()?;
    Ok(Hold { room, life, from, messages: entry.messages(bytes)?, hold_ms, create, placed })
}

fn read_hold_ref(entry: &mut Reader<'_>) -> Result<HoldRef, Reason> {
    Ok(HoldRef {
        room: entry.room()?,
        life: entry.option(Reader::life)?,
        from: entry.user()?,
        ids: entry.list(size_of::<MessageId>(), Reader::message_id)?,
    })
}

/// The layout of a due, which is also what its key says behind the table.
pub(crate) fn put_due(out: &mut Vec<u8>, due: &Due) {
    out.put_time(due.time);
    out.put_life(due.life);
    match &due.what {
        DueKind::Hold(hold) => {
            out.put_u8(DUE_HOLD);
            out.put_hold_id(*hold);
        }
        DueKind::Id(id) => {
            out.put_u8(DUE_ID);
            out.put_slice(&id.0);
        }
        DueKind::Parts(stream) => {
            out.put_u8(DUE_PARTS);
            out.put_slice(&stream.0);
        }
        DueKind::HiddenParts(stream) => {
            out.put_u8(DUE_HIDDEN_PARTS);
            out.put_slice(&stream.0);
        }
        DueKind::Age => out.put_u8(DUE_AGE),
        DueKind::Purge => out.put_u8(DUE_PURGE),
        DueKind::FormerCursor(consumer) => {
            out.put_u8(DUE_FORMER_CURSOR);
            out.put_ended(consumer.as_str());
        }
        DueKind::Cursor(cursor) => {
            out.put_u8(DUE_CURSOR);
            out.put_ended(cursor.user.as_str());
            out.put_ended(cursor.consumer.as_str());
        }
        DueKind::Tell(tell) => {
            out.put_u8(DUE_TELL);
            out.put_u64(tell.at.get());
            out.put_u32(tell.place);
        }
        DueKind::Import => out.put_u8(DUE_IMPORT),
        DueKind::Timers(number) => {
            out.put_u8(DUE_TIMERS);
            out.put_u32(*number);
        }
        DueKind::Grants(below) => {
            out.put_u8(DUE_GRANTS);
            out.put_u32(*below);
        }
        DueKind::Deleted(webhook) => {
            out.put_u8(DUE_DELETED);
            out.put_ended(webhook.as_str());
        }
        DueKind::Tombstone(id) => {
            out.put_u8(DUE_TOMBSTONE);
            out.put_slice(&id.0);
        }
        DueKind::Refusal(id) => {
            out.put_u8(DUE_REFUSAL);
            out.put_slice(&id.0);
        }
        DueKind::Restriction(user) => {
            out.put_u8(DUE_RESTRICTION);
            out.put_ended(user.as_str());
        }
        DueKind::Upload(user, id) => {
            out.put_u8(DUE_UPLOAD);
            out.put_ended(user.as_str());
            out.put_slice(&id.0);
        }
    }
}

pub(crate) fn read_due(bytes: &mut Reader<'_>) -> Result<Due, Reason> {
    let (time, life) = (bytes.time()?, bytes.life()?);
    let what = match bytes.u8()? {
        DUE_HOLD => DueKind::Hold(bytes.hold_id()?),
        DUE_ID => DueKind::Id(bytes.message_id()?),
        DUE_PARTS => DueKind::Parts(bytes.message_id()?),
        DUE_HIDDEN_PARTS => DueKind::HiddenParts(bytes.message_id()?),
        DUE_AGE => DueKind::Age,
        DUE_PURGE => DueKind::Purge,
        DUE_FORMER_CURSOR => DueKind::FormerCursor(bytes.ended_consumer()?),
        DUE_CURSOR => {
            DueKind::Cursor(CursorId { user: bytes.ended_user()?, consumer: bytes.ended_consumer()? })
        }
        DUE_TELL => DueKind::Tell(TellId { at: bytes.offset()?, place: bytes.u32()? }),
        DUE_IMPORT => DueKind::Import,
        DUE_TIMERS => DueKind::Timers(bytes.u32()?),
        DUE_GRANTS => DueKind::Grants(bytes.u32()?),
        DUE_TOMBSTONE => DueKind::Tombstone(TombstoneId(bytes.array()?)),
        DUE_DELETED => DueKind::Deleted(bytes.ended_consumer()?),
        DUE_REFUSAL => DueKind::Refusal(PublishId(bytes.array()?)),
        DUE_RESTRICTION => DueKind::Restriction(bytes.ended_user()?),
        DUE_UPLOAD => DueKind::Upload(bytes.ended_user()?, bytes.file_id()?),
        _ => return Err("unknown kind of scheduled task"),
    };
    Ok(Due { time, life, what })
}

pub(crate) fn due_len(due: &Due) -> usize {
    let what = match &due.what {
        DueKind::Hold(_) => 12,
        DueKind::Id(_)
        | DueKind::Parts(_)
        | DueKind::HiddenParts(_)
        | DueKind::Refusal(_)
        | DueKind::Tombstone(_) => 16,
        DueKind::Age | DueKind::Import | DueKind::Purge => 0,
        DueKind::Timers(_) | DueKind::Grants(_) => 4,
        DueKind::Deleted(consumer) | DueKind::FormerCursor(consumer) => consumer.as_str().len() + 1,
        DueKind::Cursor(cursor) => cursor.user.as_str().len() + 1 + cursor.consumer.as_str().len() + 1,
        DueKind::Tell(_) => 12,
        DueKind::Restriction(user) => user.as_str().len() + 1,
        DueKind::Upload(user, _) => user.as_str().len() + 1 + 16,
    };
    DUE_MIN + what
}
