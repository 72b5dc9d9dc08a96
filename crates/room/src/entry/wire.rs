//! Pieces that all byte layouts here share. Numbers are big-endian; a layout has one encoding per value, and
//! whatever else the bytes say is refused with a reason, never guessed at.
//!
//! ```text
//! room, user, consumer   len u8, text
//! message                id (16) │ sent? │ kind u8 │ data: len u64, bytes
//! hold id                index u64 │ ordinal u32
//! via                    0 client, 1 room, 2 timer
//! options                retain_ms? │ retain_messages? │ retain_bytes? │ u8: 1 presence + 2 proofs + 4 granted │ max_members?
//!
//! flag                   0 or 1
//! x?                     0, or 1 and x: u64, but max_members u32
//! ```

use bytes::{BufMut, Bytes};
use roomkeeper_types::{
    Access, Actions, AppName, ConsumerId, FileId, LifeId, MessageId, Offset, RoomName, Timestamp, UserId, Via,
};

use super::command::{NewMessage, Payload, PayloadKind, RoomOptions};
use super::due::HoldId;

/// What is wrong with the bytes.
pub(crate) type Reason = &'static str;

/// Options that are flags.
const PRESENCE: u8 = 1;
const PROOFS: u8 = 2;
const GRANTED: u8 = 4;

/// Bytes of the smallest message.
const MESSAGE_MIN: usize = 26;

/// The last name if it is the same, otherwise a new one, which becomes the last.
fn reuse<T: Clone>(
    last: &mut Option<T>,
    is_same: impl Fn(&T) -> bool,
    parse: impl FnOnce() -> Result<T, Reason>,
) -> Result<T, Reason> {
    match last {
        Some(name) if is_same(name) => Ok(name.clone()),
        _ => Ok(last.insert(parse()?).clone()),
    }
}

/// Takes one piece after the other off the front.
pub(crate) struct Reader<'a> {
    rest: &'a [u8],
    /// The last names read. The commands of a batch mostly name the same, which are then checked and kept once.
    names: (Option<RoomName>, Option<UserId>, Option<AppName>),
}

impl<'a> Reader<'a> {
    pub(crate) fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes, names: (None, None, None) }
    }

    /// How many bytes are left: an upper bound for any count that the bytes claim.
    pub(crate) fn left(&self) -> usize {
        self.rest.len()
    }

    pub(crate) fn bytes(&mut self, len: usize) -> Result<&'a [u8], Reason> {
        let (taken, rest) = self.rest.split_at_checked(len).ok_or("it is truncated")?;
        self.rest = rest;
        Ok(taken)
    }

    pub(crate) fn array<const N: usize>(&mut self) -> Result<[u8; N], Reason> {
        let (taken, rest) = self.rest.split_first_chunk().ok_or("it is truncated")?;
        self.rest = rest;
        Ok(*taken)
    }

    pub(crate) fn u8(&mut self) -> Result<u8, Reason> {
        self.array().map(u8::from_be_bytes)
    }

    pub(crate) fn u32(&mut self) -> Result<u32, Reason> {
        self.array().map(u32::from_be_bytes)
    }

    pub(crate) fn u64(&mut self) -> Result<u64, Reason> {
        self.array().map(u64::from_be_bytes)
    }

    pub(crate) fn flag(&mut self) -> Result<bool, Reason> {
        match self.u8()? {
            0 => Ok(false),
            1 => Ok(true),
            _ => Err("a flag is neither 0 nor 1"),
        }
    }

    /// A length of 8 bytes, and as many bytes.
    pub(crate) fn long_bytes(&mut self) -> Result<&'a [u8], Reason> {
        let len = usize::try_from(self.u64()?).map_err(|_| "a length does not fit into memory")?;
        self.bytes(len)
    }

    pub(crate) fn option<T>(
        &mut self,
        some: impl FnOnce(&mut Self) -> Result<T, Reason>,
    ) -> Result<Option<T>, Reason> {
        if self.flag()? { some(self).map(Some) } else { Ok(None) }
    }

    pub(crate) fn room(&mut self) -> Result<RoomName, Reason> {
        let text = self.short_text()?;
        reuse(
            &mut self.names.0,
            |last| last.as_str() == text,
            || RoomName::from_stored(text).map_err(|_| "invalid room name"),
        )
    }

    pub(crate) fn user(&mut self) -> Result<UserId, Reason> {
        let text = self.short_text()?;
        reuse(
            &mut self.names.1,
            |last| last.as_str() == text,
            || text.parse().map_err(|_| "invalid user name"),
        )
    }

    /// A user's name, or `None` for the length 0.
    pub(crate) fn user_or_empty(&mut self) -> Result<Option<UserId>, Reason> {
        match self.rest.first() {
            Some(0) => self.u8().map(|_| None),
            _ => self.user().map(Some),
        }
    }

    pub(crate) fn consumer(&mut self) -> Result<ConsumerId, Reason> {
        ConsumerId::from_stored(self.short_text()?).map_err(|_| "invalid consumer name")
    }

    pub(crate) fn app(&mut self) -> Result<AppName, Reason> {
        let text = self.short_text()?;
        reuse(
            &mut self.names.2,
            |last| last.as_str() == text,
            || text.parse().map_err(|_| "invalid app name"),
        )
    }

    /// Long bytes as a slice of `whole`, the bytes that this reads.
    pub(crate) fn text(&mut self, whole: &Bytes) -> Result<Bytes, Reason> {
        Ok(whole.slice_ref(self.long_bytes()?))
    }

    /// Long bytes that are text.
    pub(crate) fn string(&mut self) -> Result<String, Reason> {
        str::from_utf8(self.long_bytes()?).map(str::to_owned).map_err(|_| "a text is not UTF-8")
    }

    pub(crate) fn via(&mut self) -> Result<Via, Reason> {
        match self.u8()? {
            0 => Ok(Via::Client),
            1 => Ok(Via::Room),
            2 => Ok(Via::Timer),
            _ => Err("unknown kind of sender"),
        }
    }

    /// See [`WriteExt::put_ended`].
    pub(crate) fn ended_user(&mut self) -> Result<UserId, Reason> {
        self.ended_text()?.parse().map_err(|_| "invalid user name")
    }

    /// See [`WriteExt::put_ended`].
    pub(crate) fn ended_consumer(&mut self) -> Result<ConsumerId, Reason> {
        ConsumerId::from_stored(self.ended_text()?).map_err(|_| "invalid consumer name")
    }

    pub(crate) fn life(&mut self) -> Result<LifeId, Reason> {
        self.array().map(LifeId::from_bytes)
    }

    pub(crate) fn message_id(&mut self) -> Result<MessageId, Reason> {
        self.array().map(MessageId)
    }

    pub(crate) fn file_id(&mut self) -> Result<FileId, Reason> {
        self.array().map(FileId)
    }

    pub(crate) fn offset(&mut self) -> Result<Offset, Reason> {
        self.u64().map(Offset)
    }

    pub(crate) fn time(&mut self) -> Result<Timestamp, Reason> {
        self.u64().map(Timestamp)
    }

    pub(crate) fn kind(&mut self) -> Result<PayloadKind, Reason> {
        PayloadKind::from_code(self.u8()?).ok_or("the kind of a payload is unknown")
    }

    pub(crate) fn actions(&mut self) -> Result<Actions, Reason> {
        Actions::from_bits(self.u8()?).ok_or("an action is unknown")
    }

    pub(crate) fn hold_id(&mut self) -> Result<HoldId, Reason> {
        Ok(HoldId { index: self.u64()?, ordinal: self.u32()? })
    }

    pub(crate) fn options(&mut self) -> Result<RoomOptions, Reason> {
        let retain = (self.option(Self::u64)?, self.option(Self::u64)?, self.option(Self::u64)?);
        let (retain_ms, retain_messages, retain_bytes) = retain;
        let flags = self.u8()?;
        if flags > PRESENCE | PROOFS | GRANTED {
            return Err("a room has an option of a later version");
        }
        let (presence, proofs) = (flags & PRESENCE != 0, flags & PROOFS != 0);
        let max_members = self.option(Self::u32)?;
        let access = if flags & GRANTED == 0 { Access::Token } else { Access::Granted };
        Ok(RoomOptions { retain_ms, retain_messages, retain_bytes, presence, max_members, proofs, access })
    }

    /// A list of messages, whose data are slices of `whole`, the bytes that this reads.
    pub(crate) fn messages(&mut self, whole: &Bytes) -> Result<Vec<NewMessage>, Reason> {
        self.list(MESSAGE_MIN, |list| {
            let (id, sent, kind) = (list.message_id()?, list.option(Self::time)?, list.kind()?);
            Ok(NewMessage { id, sent, payload: Payload { kind, bytes: list.text(whole)? } })
        })
    }

    /// A count of 4 bytes, and as many elements of at least `min` bytes each.
    pub(crate) fn list<T>(
        &mut self,
        min: usize,
        mut element: impl FnMut(&mut Self) -> Result<T, Reason>,
    ) -> Result<Vec<T>, Reason> {
        let count = usize::try_from(self.u32()?).map_err(|_| "a count does not fit into memory")?;
        // Checked before anything is reserved: a broken count must not take the memory it claims.
        if count > self.left() / min {
            return Err("it is truncated");
        }
        // `collect` would reserve four elements at least, and most lists have one.
        let mut list = Vec::with_capacity(count);
        for _ in 0..count {
            list.push(element(self)?);
        }
        Ok(list)
    }

    /// Nothing may be left.
    pub(crate) fn end(self) -> Result<(), Reason> {
        if self.rest.is_empty() { Ok(()) } else { Err("it has trailing bytes") }
    }

    fn short_text(&mut self) -> Result<&'a str, Reason> {
        let len = self.u8()?;
        std::str::from_utf8(self.bytes(usize::from(len))?).map_err(|_| "a name is not UTF-8")
    }

    fn ended_text(&mut self) -> Result<&'a str, Reason> {
        let len = self.rest.iter().position(|byte| *byte == 0).ok_or("it is truncated")?;
        let name = std::str::from_utf8(self.bytes(len)?).map_err(|_| "a name is not UTF-8")?;
        self.u8()?;
        Ok(name)
    }
}

/// Appends the counterparts of what [`Reader`] takes.
pub(crate) trait WriteExt: BufMut {
    fn put_flag(&mut self, flag: bool) {
        self.put_u8(u8::from(flag));
    }

    fn put_option<T>(&mut self, value: Option<T>, put: impl FnOnce(&mut Self, T))
    where
        Self: Sized,
    {
        self.put_flag(value.is_some());
        if let Some(value) = value {
            put(self, value);
        }
    }

    /// A length of 1 byte and the text. For names, which have at most 128 bytes by their types.
    fn put_name(&mut self, name: &str) {
        self.put_u8(name.len() as u8);
        self.put_slice(name.as_bytes());
    }

    /// A name, which has no control characters, and a zero. Its end and not its length is marked, so that keys sort by it.
    fn put_ended(&mut self, name: &str) {
        self.put_slice(name.as_bytes());
        self.put_u8(0);
    }

    fn put_long_bytes(&mut self, bytes: &[u8]) {
        self.put_u64(bytes.len() as u64);
        self.put_slice(bytes);
    }

    /// A count of 4 bytes, and the elements.
    fn put_list<T>(&mut self, list: &[T], mut put: impl FnMut(&mut Self, &T))
    where
        Self: Sized,
    {
        self.put_u32(list.len() as u32);
        list.iter().for_each(|element| put(self, element));
    }

    fn put_via(&mut self, via: Via) {
        self.put_u8(match via {
            Via::Client => 0,
            Via::Room => 1,
            Via::Timer => 2,
        });
    }

    fn put_time(&mut self, time: Timestamp) {
        self.put_u64(time.millis());
    }

    fn put_life(&mut self, life: LifeId) {
        self.put_slice(&life.to_bytes());
    }

    fn put_hold_id(&mut self, hold: HoldId) {
        self.put_u64(hold.index);
        self.put_u32(hold.ordinal);
    }

    fn put_options(&mut self, options: &RoomOptions)
    where
        Self: Sized,
    {
        self.put_option(options.retain_ms, Self::put_u64);
        self.put_option(options.retain_messages, Self::put_u64);
        self.put_option(options.retain_bytes, Self::put_u64);
        let granted = u8::from(options.access == Access::Granted) * GRANTED;
        self.put_u8(u8::from(options.presence) * PRESENCE + u8::from(options.proofs) * PROOFS + granted);
        self.put_option(options.max_members, Self::put_u32);
    }

    fn put_messages(&mut self, messages: &[NewMessage])
    where
        Self: Sized,
    {
        self.put_list(messages, |out, new| {
            out.put_slice(&new.id.0);
            out.put_option(new.sent, Self::put_time);
            out.put_u8(new.payload.kind.code());
            out.put_long_bytes(&new.payload.bytes);
        });
    }
}

impl<B: BufMut> WriteExt for B {}

/// How many bytes the encoded pieces of variable length take.
pub(crate) fn option_len<T>(value: Option<T>, len: usize) -> usize {
    1 + value.map_or(0, |_| len)
}

pub(crate) fn options_len(options: &RoomOptions) -> usize {
    let numbers = [options.retain_ms, options.retain_messages, options.retain_bytes];
    numbers.map(|number| option_len(number, 8)).iter().sum::<usize>() + 1 + option_len(options.max_members, 4)
}

pub(crate) fn messages_len(messages: &[NewMessage]) -> usize {
    4 + messages
        .iter()
        .map(|new| 16 + option_len(new.sent, 8) + 1 + 8 + new.payload.bytes.len())
        .sum::<usize>()
}
