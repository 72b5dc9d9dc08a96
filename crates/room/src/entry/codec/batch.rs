//! Encodes and decodes a batch: its header, its commands and their digests.

use bytes::{BufMut, Bytes};

use super::COMMAND_MIN;
use super::read::read_command;
use crate::entry::command::{Batch, Command, Rules};
use crate::entry::digests::Digest;
use crate::entry::quotas::Quotas;
use crate::entry::wire::{Reader, Reason, WriteExt};

const V1: u8 = 1;
const V2: u8 = 2;
const V3: u8 = 3;
const V4: u8 = 4;
const V5: u8 = 5;
const V6: u8 = 6;

/// An entry's bytes could not be read. The replica must stop: going on would lose what the entry says.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CommandError {
    /// A version that this node does not know: it is older than the node that wrote the entry.
    #[error("the entry has version {0}, this node reads versions up to {V6}; upgrade it")]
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
            Rules::Format8 => V6,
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
            Some(&V6) => Rules::Format8,
            Some(&version) => return Err(CommandError::Version(version)),
            None => return Err(CommandError::Unreadable("it is empty")),
        };
        read_batch(&bytes, rules).map_err(CommandError::Unreadable)
    }
}

fn read_batch(bytes: &Bytes, rules: Rules) -> Result<(Batch, Vec<Digest>), Reason> {
    let mut entry = Reader::new(&bytes[1..]);
    let time = entry.time()?;
    let quotas = read_quotas(&mut entry)?;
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
