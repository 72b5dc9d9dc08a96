//! The result of running a room's app on a publish, and its encoding in a log entry.
//!
//! ```text
//! ran        upon: 0, or 1 │ life │ offset u64 │ app │ version u64 │ time u64 │ seed (16)
//!              │ limits: row, event, parts, publish u32 each │ room u64 │ upgrade: writes │ handled …
//! handled    writes │ sends: text … │ tells: room, text, after_ms u64 … │ answer: 0, or 1 and text │ private flag
//! writes     key, row: 0, or 1 and text …
//!
//! app        len u8, text       text, key    len u64, bytes       x …    count u32, and as many
//! ```

use bytes::{BufMut, Bytes};
use roomkeeper_types::{
    AppLimits, AppName, AppVersion, Handled, LifeId, MessageId, Offset, RowWrite, Tell, Timestamp,
};

use super::command::{GrantChange, Publish};
use super::due::TellId;
use super::wire::{Reader, Reason, WriteExt, option_len};

/// What a room's app made of a publish. The shard's owner ran it; apply compares what it ran upon with the room.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ran {
    /// The room that the app saw: its life, and its next offset less its [`admin_items`](crate::read::RoomInfo::admin_items). These always
    /// name the same state of the app's rows, whichever grants came in between. `None`: there was no room.
    pub upon: Option<(LifeId, Offset)>,
    /// Which app it is. A room without one has this one from now on.
    pub app: AppName,
    /// Which version of it ran.
    pub version: AppVersion,
    /// What the app took for the present time: the last stamp of the shard or later. The messages get it as theirs.
    pub time: Timestamp,
    /// Random, so that no client can foresee the ids of what the app sends and tells, and use them up before.
    pub seed: [u8; 16],
    /// What the app has to keep to.
    pub limits: AppLimits,
    /// What the app's new version changed in the room's rows before its first event.
    pub upgrade: Vec<RowWrite>,
    /// One per message.
    pub handled: Vec<Handled>,
    /// Changes of grants, in order. Their items follow the messages that the app sent. `entry/codec/write.rs` stores them behind the publish.
    pub grants: Vec<GrantChange>,
    /// The app refused the publish. The outcome is [`Stale`](crate::Refusal::Stale) in any case. If that names `upon`, the refusal stands, and the
    /// log remembers it. `entry/codec/write.rs` stores this in the command's number.
    pub is_refusal: bool,
}

/// Bytes of the smallest of each: no count can be larger than the bytes left divided by these.
const WRITE_MIN: usize = 9;
const TEXT_MIN: usize = 8;
const TELL_MIN: usize = 18;
const HANDLED_MIN: usize = 14;

impl Ran {
    /// A state that no room has, as no room's next offset is 0. A publish upon it stores nothing, and learns the room's state.
    pub const NOWHERE: (LifeId, Offset) = (LifeId::NONE, Offset(0));

    /// The id of an event that the app told, or of a message that it sent, which stands at `what.at`: a UUID of version 8
    /// from the first bytes of BLAKE3 of `seed (16) │ life │ at: offset u64 │ place u32`. All replicas make the same.
    #[must_use]
    pub fn id(&self, life: LifeId, what: TellId) -> MessageId {
        derived_id(&self.seed, life, what)
    }

    /// How many bytes [`Ran::put`] appends, exactly.
    pub(crate) fn encoded_len(&self) -> usize {
        let handled = self.handled.iter().map(handled_len).sum::<usize>();
        let numbers = 8 + 8 + 16 + 4 * 4 + 8;
        option_len(self.upon, LifeId::LEN + 8)
            + 1
            + self.app.as_str().len()
            + numbers
            + writes_len(&self.upgrade)
            + 4
            + handled
    }

    pub(crate) fn put(&self, out: &mut Vec<u8>) {
        out.put_option(self.upon, |out, (life, next)| {
            out.put_life(life);
            out.put_u64(next.get());
        });
        out.put_name(self.app.as_str());
        out.put_u64(self.version.0);
        out.put_time(self.time);
        out.put_slice(&self.seed);
        let AppLimits { row_bytes, event_bytes, event_parts, publish_bytes, room_bytes } = self.limits;
        for limit in [row_bytes, event_bytes, event_parts, publish_bytes] {
            out.put_u32(limit);
        }
        out.put_u64(room_bytes);
        put_writes(out, &self.upgrade);
        out.put_list(&self.handled, |out, handled| {
            put_writes(out, &handled.writes);
            out.put_list(&handled.sends, |out, text| out.put_long_bytes(text));
            out.put_list(&handled.tells, |out, tell| {
                out.put_name(tell.room.as_str());
                out.put_long_bytes(&tell.event);
                out.put_u64(tell.after_ms);
            });
            out.put_option(handled.answer.as_ref(), |out, text| out.put_long_bytes(text));
            out.put_flag(handled.is_private);
        });
    }

    /// Texts and rows are slices of `whole`, the bytes that `entry` reads.
    pub(crate) fn read(entry: &mut Reader<'_>, whole: &Bytes) -> Result<Self, Reason> {
        Ok(Self {
            upon: entry.option(|entry| Ok((entry.life()?, entry.offset()?)))?,
            app: entry.app()?,
            version: AppVersion(entry.u64()?),
            time: entry.time()?,
            seed: entry.array()?,
            limits: AppLimits {
                row_bytes: entry.u32()?,
                event_bytes: entry.u32()?,
                event_parts: entry.u32()?,
                publish_bytes: entry.u32()?,
                room_bytes: entry.u64()?,
            },
            upgrade: read_writes(entry, whole)?,
            grants: Vec::new(),
            is_refusal: false,
            handled: entry.list(HANDLED_MIN, |entry| {
                Ok(Handled {
                    writes: read_writes(entry, whole)?,
                    sends: entry.list(TEXT_MIN, |entry| entry.text(whole))?,
                    tells: entry.list(TELL_MIN, |entry| {
                        let (room, event) = (entry.room()?, entry.text(whole)?);
                        Ok(Tell { room, event, after_ms: entry.u64()? })
                    })?,
                    answer: entry.option(|entry| entry.text(whole))?,
                    is_private: entry.flag()?,
                })
            })?,
        })
    }
}

impl Publish {
    /// The changes of grants that the room's app made with it.
    pub(crate) fn grant_changes(&self) -> &[GrantChange] {
        self.ran.as_ref().map_or(&[], |ran| &ran.grants)
    }

    pub(crate) fn is_refusal(&self) -> bool {
        self.ran.as_ref().is_some_and(|ran| ran.is_refusal)
    }
}

/// See [`Ran::id`].
pub(crate) fn derived_id(seed: &[u8; 16], life: LifeId, what: TellId) -> MessageId {
    let mut from = Vec::with_capacity(44);
    from.put_slice(seed);
    from.put_life(life);
    from.put_u64(what.at.get());
    from.put_u32(what.place);
    let mut id = [0; 16];
    id.copy_from_slice(&blake3::hash(&from).as_bytes()[..16]);
    id[6] = 0x80 | id[6] & 0x0f;
    id[8] = 0x80 | id[8] & 0x3f;
    MessageId(id)
}

fn put_writes(out: &mut Vec<u8>, writes: &[RowWrite]) {
    out.put_list(writes, |out, write| {
        out.put_long_bytes(&write.key);
        out.put_option(write.row.as_ref(), |out, row| out.put_long_bytes(row));
    });
}

fn read_writes(entry: &mut Reader<'_>, whole: &Bytes) -> Result<Vec<RowWrite>, Reason> {
    entry.list(WRITE_MIN, |entry| {
        Ok(RowWrite { key: entry.text(whole)?, row: entry.option(|entry| entry.text(whole))? })
    })
}

fn handled_len(handled: &Handled) -> usize {
    let Handled { writes, sends, tells, answer, is_private: _ } = handled;
    let tell_len = |tell: &Tell| 1 + tell.room.as_str().len() + text_len(&tell.event) + 8;
    let sends = 4 + sends.iter().map(text_len).sum::<usize>();
    let tells = 4 + tells.iter().map(tell_len).sum::<usize>();
    writes_len(writes) + sends + tells + 1 + answer.as_ref().map_or(0, text_len) + 1
}

fn writes_len(writes: &[RowWrite]) -> usize {
    let write_len = |write: &RowWrite| text_len(&write.key) + 1 + write.row.as_ref().map_or(0, text_len);
    4 + writes.iter().map(write_len).sum::<usize>()
}

fn text_len(text: &Bytes) -> usize {
    8 + text.len()
}
