//! The layouts of changes of grants and of erasures in a log entry, behind the command's number and room.
//!
//! ```text
//! grant     life? │ from │ flags: 1 exempt, 2 starts read │ id (16) │ change
//! change    user │ actions u8 │ since: 0 none, 1 beginning, 2 now
//! erase     life │ user │ offsets: u64 … │ consumers … │ hold ids … │ seed (16) │ last flag
//!           from format 8 on, unless all are missing: │ alias? │ meta? │ locked-out users …
//! ```

use bytes::{BufMut, Bytes};
use roomkeeper_types::{LifeId, Since};

use super::membership::users_len;
use crate::entry::command::{Erase, Grant, GrantChange};
use crate::entry::wire::{Reader, Reason, WriteExt, option_len};

const EXEMPT: u8 = 1;
const STARTS_READ: u8 = 2;
const SINCE: [Option<Since>; 3] = [None, Some(Since::Beginning), Some(Since::Now)];

impl GrantChange {
    /// Bytes of the smallest one.
    pub(crate) const MIN_LEN: usize = 4;

    pub(crate) fn encoded_len(&self) -> usize {
        3 + self.user.as_str().len()
    }

    pub(crate) fn put(&self, out: &mut Vec<u8>) {
        out.put_name(self.user.as_str());
        out.put_u8(self.actions.bits());
        out.put_u8(SINCE.iter().take_while(|since| **since != self.since).count() as u8);
    }

    pub(crate) fn read(entry: &mut Reader<'_>) -> Result<Self, Reason> {
        let (user, actions) = (entry.user()?, entry.actions()?);
        let since = *SINCE.get(usize::from(entry.u8()?)).ok_or("the start of a grant is unknown")?;
        Ok(Self { user, actions, since })
    }
}

impl Grant {
    pub(crate) fn encoded_len(&self) -> usize {
        option_len(self.life, LifeId::LEN) + 1 + self.from.as_str().len() + 1 + 16 + self.change.encoded_len()
    }

    pub(crate) fn put(&self, out: &mut Vec<u8>) {
        out.put_option(self.life, WriteExt::put_life);
        out.put_name(self.from.as_str());
        out.put_u8(u8::from(self.is_exempt) * EXEMPT + u8::from(self.starts_read) * STARTS_READ);
        out.put_slice(&self.id.0);
        self.change.put(out);
    }

    pub(crate) fn read(entry: &mut Reader<'_>) -> Result<Self, Reason> {
        let room = entry.room()?;
        let life = entry.option(Reader::life)?;
        let from = entry.user()?;
        let flags = entry.u8()?;
        if flags > EXEMPT | STARTS_READ {
            return Err("a grant has an unknown flag");
        }
        Ok(Self {
            room,
            life,
            from,
            is_exempt: flags & EXEMPT != 0,
            starts_read: flags & STARTS_READ != 0,
            id: entry.message_id()?,
            change: GrantChange::read(entry)?,
        })
    }
}

impl Erase {
    /// Whether it has an alias, a `meta` or locked-out members.
    #[must_use]
    pub fn needs_format_8(&self) -> bool {
        self.alias.is_some() || self.meta.is_some() || !self.locked_out.is_empty()
    }

    pub(crate) fn encoded_len(&self) -> usize {
        let consumers: usize = self.consumers.iter().map(|name| 1 + name.as_str().len()).sum();
        let lists = 3 * 4 + 8 * self.offsets.len() + consumers + 12 * self.holds.len();
        let alias = 1 + self.alias.as_ref().map_or(0, |alias| 1 + alias.as_str().len());
        let meta = 1 + self.meta.as_ref().map_or(0, |meta| 8 + meta.len());
        let rest = if self.needs_format_8() { alias + meta + users_len(&self.locked_out) } else { 0 };
        LifeId::LEN + 1 + self.user.as_str().len() + lists + 16 + 1 + rest
    }

    pub(crate) fn put(&self, out: &mut Vec<u8>) {
        out.put_life(self.life);
        out.put_name(self.user.as_str());
        out.put_list(&self.offsets, |out, offset| out.put_u64(offset.get()));
        out.put_list(&self.consumers, |out, name| out.put_name(name.as_str()));
        out.put_list(&self.holds, |out, hold| out.put_hold_id(*hold));
        out.put_slice(&self.seed.0);
        out.put_flag(self.is_last);
        if self.needs_format_8() {
            out.put_option(self.alias.as_ref(), |out, alias| out.put_name(alias.as_str()));
            out.put_option(self.meta.as_ref(), |out, meta| out.put_long_bytes(meta));
            out.put_list(&self.locked_out, |out, user| out.put_name(user.as_str()));
        }
    }

    pub(crate) fn read(entry: &mut Reader<'_>) -> Result<Self, Reason> {
        Ok(Self {
            room: entry.room()?,
            life: entry.life()?,
            user: entry.user()?,
            offsets: entry.list(8, Reader::offset)?,
            consumers: entry.list(2, Reader::consumer)?,
            holds: entry.list(12, Reader::hold_id)?,
            seed: entry.message_id()?,
            is_last: entry.flag()?,
            alias: None,
            meta: None,
            locked_out: Vec::new(),
        })
    }

    /// `meta` is a slice of `whole`, the bytes that `entry` reads.
    pub(crate) fn read_with_alias(entry: &mut Reader<'_>, whole: &Bytes) -> Result<Self, Reason> {
        let step = Self::read(entry)?;
        let step = Self {
            alias: entry.option(Reader::user)?,
            meta: entry.option(|it| it.text(whole))?,
            locked_out: entry.list(2, Reader::user)?,
            ..step
        };
        if step.needs_format_8() { Ok(step) } else { Err("non-canonical encoding of an erasure") }
    }
}
