//! The bytes of a [`Step`]. Stored in logs, and sent between nodes.
//!
//! ```text
//! step     1 │ created u64 │ creator? │ first u64 │ options │ (app │ version u64)? │ replace flag     begin
//!          2 │ life │ before u64 │ count u32 │ record …                                               add
//!          3 │ life │ replace flag                                                                    finish
//!          4 │ life                                                                                   abort
//!          8 │ as 3 │ count u32 │ id (16) … │ (life │ next u64 │ uncounted u64)? │ grants flag        catch up
//!          9 │ as 8 │ revision u32                                                                    catch up, with settings
//!         10 │ as 8 │ revision u32? │ successor flag │ keep_ms u64? │ count u32 │ (user │ actions u8) …  catch up, in format 8
//!         11 │ life │ count u32 │ record …                                                            append
//! record   1 │ hash (32)                                  leaf
//!          2 │ offset u64 │ value                         message
//!          3 │ value                                      hold
//!          4 │ message id (16) │ value                    id
//!          5 │ user? │ consumer │ offset u64              cursor
//!          6 │ key │ JSON                                 row of the app
//!          7 │ message id (16) │ at u64 │ JSON            timer
//!          8 │ user │ actions u8 │ since u64              grant
//!         12 │ offset u64 │ value                         sender
//!         13 │ user?                                      author
//!         15 │ count u32 │ (life │ next u64) …            lineage
//!         16 │ as 8 │ life │ offset u64                   grant with its origin
//!         20 │ JSON? │ receipts flag                      description
//!         21 │ user │ level u8 │ muted_until?             notification setting
//!         22 │ user │ until u64                           restriction
//!         23 │ file id (16) │ offset u64 │ size u64 │ key (32) │ folder?    file
//!         24 │ file id (16) │ piece                       piece: see `entry/codec/file.rs`
//!
//! value, key, JSON    len u64, bytes; a value has the layout of its row
//! ```

use bytes::{BufMut, Bytes};
use roomkeeper_types::AppVersion;

use super::{CatchUp, FileRecord, Header, Position, Record, Step};
use crate::RowsError;
use crate::entry::codec::conversation::{put_setting, read_setting};
use crate::entry::codec::file::put_folder;
use crate::entry::command::file::{FileKey, Piece};
use crate::entry::wire::{Reader, Reason, WriteExt, messages_len};
use crate::item::Item;
use crate::message_log::KnownId;
use crate::row::{HoldRow, Sender, V1, V2, put_start, read_start};
use crate::tables::lineage::{ANCESTOR_LEN, put_ancestors, read_ancestors};

/// Bytes of the smallest record.
const RECORD_MIN: usize = 2;
/// Bytes of the smallest former grant.
const FORMER_GRANT_MIN: usize = 3;
/// No record has more bytes than this, apart from those that [`Record::size`] adds.
const RECORD_FIXED: usize = 64;

impl Step {
    /// The step as [`Import::step`](crate::Import::step).
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = Vec::new();
        match self {
            Self::Begin { header, replace } => {
                out.put_u8(1);
                out.put_time(header.created);
                out.put_option(header.creator.as_ref(), |out, user| out.put_name(user.as_str()));
                out.put_u64(header.first.get());
                out.put_options(&header.options);
                out.put_option(header.app.as_ref(), |out, (app, version)| {
                    out.put_name(app.as_str());
                    out.put_u64(version.0);
                });
                out.put_flag(*replace);
            }
            Self::Add { life, before, records } => {
                out.put_u8(2);
                out.put_life(*life);
                out.put_u64(*before);
                out.put_list(records, put_record);
            }
            Self::Finish { life, replace } => {
                out.put_u8(3);
                out.put_life(*life);
                out.put_flag(*replace);
            }
            Self::CatchUp { life, replace, removals } => {
                let needs_format_8 = removals.has_lost_manager
                    || removals.keep_ms.is_some()
                    || !removals.former_grants.is_empty();
                out.put_u8(match removals.settings_revision {
                    _ if needs_format_8 => 10,
                    Some(_) => 9,
                    None => 8,
                });
                out.put_life(*life);
                out.put_flag(*replace);
                out.put_list(&removals.redactions, |out, id| out.put_slice(&id.0));
                out.put_option(removals.replaced, |out, seen| {
                    out.put_life(seen.life);
                    out.put_u64(seen.next.get());
                    out.put_u64(seen.uncounted);
                });
                out.put_flag(removals.keeps_grants);
                if needs_format_8 {
                    out.put_option(removals.settings_revision, BufMut::put_u32);
                    out.put_flag(removals.has_lost_manager);
                    out.put_option(removals.keep_ms, BufMut::put_u64);
                    out.put_list(&removals.former_grants, |out, (user, actions)| {
                        out.put_name(user.as_str());
                        out.put_u8(actions.bits());
                    });
                } else if let Some(revision) = removals.settings_revision {
                    out.put_u32(revision);
                }
            }
            Self::Append { life, records } => {
                out.put_u8(11);
                out.put_life(*life);
                out.put_list(records, put_record);
            }
            Self::Abort(life) => {
                out.put_u8(4);
                out.put_life(*life);
            }
        }
        out.into()
    }

    /// The inverse of [`Step::encode`].
    ///
    /// # Errors
    /// What is wrong with the bytes.
    pub fn decode(bytes: &Bytes) -> Result<Self, &'static str> {
        let mut step = Reader::new(bytes);
        let read = match step.u8()? {
            1 => {
                let (created, creator) = (step.time()?, step.option(Reader::user)?);
                let (first, options) = (step.offset()?, step.options()?);
                let app = step.option(|step| Ok((step.app()?, AppVersion(step.u64()?))))?;
                Self::Begin {
                    header: Header { created, creator, first, options, app },
                    replace: step.flag()?,
                }
            }
            2 => {
                let (life, before) = (step.life()?, step.u64()?);
                Self::Add { life, before, records: step.list(RECORD_MIN, |step| read_record(step, bytes))? }
            }
            3 => Self::Finish { life: step.life()?, replace: step.flag()? },
            4 => Self::Abort(step.life()?),
            tag @ 8..=10 => Self::CatchUp {
                life: step.life()?,
                replace: step.flag()?,
                removals: CatchUp {
                    redactions: step.list(16, Reader::message_id)?,
                    replaced: step.option(|step| {
                        Ok(Position { life: step.life()?, next: step.offset()?, uncounted: step.u64()? })
                    })?,
                    keeps_grants: step.flag()?,
                    settings_revision: match tag {
                        8 => None,
                        9 => Some(step.u32()?),
                        _ => step.option(Reader::u32)?,
                    },
                    has_lost_manager: tag == 10 && step.flag()?,
                    keep_ms: if tag == 10 { step.option(Reader::u64)? } else { None },
                    former_grants: match tag {
                        10 => step.list(FORMER_GRANT_MIN, |step| Ok((step.user()?, step.actions()?)))?,
                        _ => Vec::new(),
                    },
                },
            },
            11 => Self::Append {
                life: step.life()?,
                records: step.list(RECORD_MIN, |step| read_record(step, bytes))?,
            },
            _ => return Err("unknown step of an import"),
        };
        step.end().map(|()| read)
    }
}

impl Record {
    /// An upper bound of the bytes that it adds to a step.
    #[must_use]
    pub fn size(&self) -> usize {
        RECORD_FIXED
            + match self {
                Self::Leaf(_) | Self::Author(None) => 0,
                Self::Message(item) => item.from.as_str().len() + item.payload.bytes.len(),
                Self::Hold(hold) => hold.from.as_str().len() + messages_len(&hold.messages),
                Self::Id(_, known) => 8 + known.answer.as_ref().map_or(0, Bytes::len),
                Self::Cursor { user, consumer, .. } => {
                    user.as_ref().map_or(0, |user| user.as_str().len()) + consumer.as_str().len()
                }
                Self::Grant { user, .. }
                | Self::Author(Some(user))
                | Self::Notify(user, _)
                | Self::Restriction(user, _)
                | Self::Sender(_, Sender { from: user, .. }) => user.as_str().len(),
                Self::Row { key, value } => key.len() + value.len(),
                Self::Timer { event, .. } => event.len(),
                Self::Lineage(ancestors) => ancestors.len() * ANCESTOR_LEN,
                Self::Description { meta, .. } => meta.as_ref().map_or(0, Bytes::len),
                Self::File(file) => size_of::<FileKey>() + file.folder.as_ref().map_or(0, String::len),
                Self::Piece(_, piece) => piece.encoded_len(),
            }
    }
}

fn put_record(out: &mut Vec<u8>, record: &Record) {
    match record {
        Record::Leaf(hash) => {
            out.put_u8(1);
            out.put_slice(hash);
        }
        Record::Message(item) => {
            out.put_u8(2);
            out.put_u64(item.offset.get());
            out.put_long_bytes(&item.encode());
        }
        Record::Hold(hold) => {
            out.put_u8(3);
            out.put_long_bytes(&hold.encode());
        }
        Record::Id(id, known) => {
            out.put_u8(4);
            out.put_slice(&id.0);
            out.put_long_bytes(&known.encode());
        }
        Record::Cursor { user, consumer, offset } => {
            out.put_u8(5);
            out.put_option(user.as_ref(), |out, user| out.put_name(user.as_str()));
            out.put_name(consumer.as_str());
            out.put_u64(offset.get());
        }
        Record::Grant { user, actions, since } => {
            out.put_u8(if since.origin().is_some() { 16 } else { 8 });
            out.put_name(user.as_str());
            out.put_u8(actions.bits());
            put_start(out, *since);
        }
        Record::Sender(offset, sender) => {
            out.put_u8(12);
            out.put_u64(offset.get());
            out.put_long_bytes(&sender.encode());
        }
        Record::Author(user) => {
            out.put_u8(13);
            out.put_option(user.as_ref(), |out, user| out.put_name(user.as_str()));
        }
        Record::Lineage(ancestors) => {
            out.put_u8(15);
            put_ancestors(out, ancestors);
        }
        Record::Row { key, value } => {
            out.put_u8(6);
            out.put_long_bytes(key);
            out.put_long_bytes(value);
        }
        Record::Timer { id, at, event } => {
            out.put_u8(7);
            out.put_slice(&id.0);
            out.put_time(*at);
            out.put_long_bytes(event);
        }
        Record::Description { meta, receipts } => {
            out.put_u8(20);
            out.put_option(meta.as_ref(), |out, meta| out.put_long_bytes(meta));
            out.put_flag(*receipts);
        }
        Record::Notify(user, setting) => {
            out.put_u8(21);
            out.put_name(user.as_str());
            put_setting(out, *setting);
        }
        Record::Restriction(user, until) => {
            out.put_u8(22);
            out.put_name(user.as_str());
            out.put_time(*until);
        }
        Record::File(file) => {
            out.put_u8(23);
            out.put_slice(&file.id.0);
            out.put_u64(file.offset.get());
            out.put_u64(file.size);
            out.put_slice(&file.key.0);
            put_folder(out, file.folder.as_deref());
        }
        Record::Piece(id, piece) => {
            out.put_u8(24);
            out.put_slice(&id.0);
            piece.put(out);
        }
    }
}

fn read_record(step: &mut Reader<'_>, whole: &Bytes) -> Result<Record, Reason> {
    let reason = |error| match error {
        RowsError::Corrupt { reason, .. } => reason,
        RowsError::Io(_) | RowsError::NotInMemory => "a record is unreadable",
    };
    Ok(match step.u8()? {
        1 => Record::Leaf(step.array()?),
        2 => Record::Message(Item::decode(&[], step.offset()?, &step.text(whole)?).map_err(reason)?),
        3 => Record::Hold(HoldRow::decode(&[], &step.text(whole)?).map_err(reason)?),
        4 => Record::Id(step.message_id()?, KnownId::decode(&[], step.long_bytes()?).map_err(reason)?),
        5 => {
            let user = step.option(Reader::user)?;
            Record::Cursor { user, consumer: step.consumer()?, offset: step.offset()? }
        }
        6 => Record::Row { key: step.text(whole)?, value: step.text(whole)? },
        7 => Record::Timer { id: step.message_id()?, at: step.time()?, event: step.text(whole)? },
        8 => Record::Grant { user: step.user()?, actions: step.actions()?, since: read_start(step, V1)? },
        12 => Record::Sender(step.offset()?, Sender::decode(&[], step.long_bytes()?).map_err(reason)?),
        13 => Record::Author(step.option(Reader::user)?),
        15 => Record::Lineage(read_ancestors(step)?),
        16 => Record::Grant { user: step.user()?, actions: step.actions()?, since: read_start(step, V2)? },
        20 => Record::Description { meta: step.option(|step| step.text(whole))?, receipts: step.flag()? },
        21 => Record::Notify(step.user()?, read_setting(step)?),
        22 => Record::Restriction(step.user()?, step.time()?),
        23 => Record::File(FileRecord {
            id: step.file_id()?,
            offset: step.offset()?,
            size: step.u64()?,
            key: FileKey(step.array()?),
            folder: step.option(Reader::string)?,
        }),
        24 => Record::Piece(step.file_id()?, Piece::read(step, whole)?),
        _ => return Err("unknown kind of record"),
    })
}
