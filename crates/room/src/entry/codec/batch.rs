//! Encodes and decodes a batch: its header, its commands and their digests.

use std::collections::VecDeque;

use bytes::{BufMut, Bytes};

use super::COMMAND_MIN;
use super::compressed::{CarriedRow, V7, read_compressed};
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
pub(super) const V6: u8 = 6;

/// An entry's bytes could not be read. The replica must stop: going on would lose what the entry says.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CommandError {
    /// A version that this node does not know: it is older than the node that wrote the entry.
    #[error("the entry has version {0}, this node reads versions up to {V7}; upgrade it")]
    Version(u8),
    /// The bytes make no sense.
    #[error("the entry is unreadable: {0}")]
    Unreadable(&'static str),
}

/// A batch with all that its entry carries to save the replicas work.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct CarriedBatch {
    pub(crate) batch: Batch,
    /// One for each message of each publish.
    pub(crate) digests: Vec<Digest>,
    /// Of the messages that came in blocks, in the order of their commands.
    pub(crate) rows: VecDeque<CarriedRow>,
}

impl Batch {
    /// Bytes of an encoded batch without its commands. The rest is [`Command::encoded_len`] and [`Command::digests_len`] of each.
    pub const HEADER_LEN: usize = 41;

    /// The bytes of the batch, [`Batch::HEADER_LEN`] and the commands' lengths together.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let len = self.encoded_len();
        let mut out = Vec::with_capacity(len);
        self.put_with(&mut out, |out, command| command.encode(out));
        debug_assert_eq!(out.len(), len, "encoded_len is exact");
        out.into()
    }

    pub(crate) fn encoded_len(&self) -> usize {
        let digests_len = |command: &Command| if self.carries_digests() { command.digests_len() } else { 0 };
        let lens = self.commands.iter().map(|command| command.encoded_len() + digests_len(command));
        Self::HEADER_LEN + lens.sum::<usize>()
    }

    pub(crate) fn put_with(&self, out: &mut Vec<u8>, put_command: impl FnMut(&mut Vec<u8>, &Command)) {
        out.put_u8(match self.rules {
            Rules::Format3 => V1,
            Rules::Format4 => V2,
            Rules::Format5 => V3,
            Rules::Format6 => V4,
            Rules::Format7 => V5,
            Rules::Format8 => V6,
        });
        out.put_time(self.time);
        put_quotas(out, &self.quotas);
        out.put_list(&self.commands, put_command);
        if self.carries_digests() {
            self.digests().for_each(|digest| out.put_slice(&digest.0));
        }
    }

    /// Reads [`Batch::encode`] or [`Batch::encode_entry`] back. Messages' data are slices of `bytes` or of a decompressed block.
    ///
    /// # Errors
    /// The bytes are not those of a batch, or of a later version.
    pub fn decode(bytes: Bytes) -> Result<Self, CommandError> {
        let CarriedBatch { batch, digests, .. } = CarriedBatch::decode(&bytes)?;
        if !batch.digests().eq(digests) {
            return Err(CommandError::Unreadable("a digest is not that of its message"));
        }
        Ok(batch)
    }
}

impl CarriedBatch {
    /// As [`Batch::decode`], but trusts the digests that the entry carries.
    pub(crate) fn decode(bytes: &Bytes) -> Result<Self, CommandError> {
        let rules = match bytes.first() {
            Some(&V1) => Rules::Format3,
            Some(&V2) => Rules::Format4,
            Some(&V3) => Rules::Format5,
            Some(&V4) => Rules::Format6,
            Some(&V5) => Rules::Format7,
            Some(&V6) => Rules::Format8,
            Some(&V7) => return read_compressed(bytes).map_err(CommandError::Unreadable),
            Some(&version) => return Err(CommandError::Version(version)),
            None => return Err(CommandError::Unreadable("it is empty")),
        };
        read_batch(Reader::new(&bytes[1..]), rules, |entry| read_command(entry, bytes))
            .map_err(CommandError::Unreadable)
    }
}

/// Reads what follows the version.
pub(super) fn read_batch<'e>(
    mut entry: Reader<'e>,
    rules: Rules,
    read_command: impl FnMut(&mut Reader<'e>) -> Result<Command, Reason>,
) -> Result<CarriedBatch, Reason> {
    let time = entry.time()?;
    let quotas = read_quotas(&mut entry)?;
    let commands = entry.list(COMMAND_MIN, read_command)?;
    let batch = Batch { time, quotas, rules, commands };
    let digests = batch.read_digests(&mut entry)?;
    entry.end()?;
    Ok(CarriedBatch { batch, digests, rows: VecDeque::new() })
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
