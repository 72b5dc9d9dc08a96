//! Entries that carry the messages of busy rooms as compressed [blocks](roomkeeper_rows::block), from format 8 on.
//!
//! ```text
//! entry     version u8 = 7 │ the length without blocks u32 │ count u32 │ block … │ batch of version 6
//! block     room u32 │ len u32 │ compressed block
//! command   0 │ room u32 │ count u32 │ head?      a publish of the room's next `count` messages
//! head      a publish without messages; absent if the room's previous head was the same
//! ```
//!
//! Busy rooms are numbered from 0. A block holds the rows that its messages will have if all of them are appended. The owner can
//! write those, because the offset is no part of a row's value. Nothing relies on that: a replica reads only the messages from them, and
//! [compares](crate::tables::write_buffer::WriteBuffer::insert_message) each row with the one that it would write.

use std::collections::VecDeque;

use bytes::Bytes;
use roomkeeper_rows::block::CompressedBlock;

use super::batch::{CarriedBatch, V6, read_batch};
use super::read::read_numbered;
use crate::entry::command::{Batch, Command, NewMessage, Publish, Rules};
use crate::entry::wire::{Reader, Reason};

/// The entry's version.
pub(crate) const V7: u8 = 7;
pub(crate) const PUBLISH_FROM_BLOCKS: u8 = 0;
/// A block's room and length.
const BLOCK_HEAD: usize = 8;

/// A message's row as its entry has it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct CarriedRow {
    /// The place of its publish among the entry's commands.
    pub(crate) command: u32,
    pub(crate) value: Bytes,
    /// The block that begins with this row.
    pub(crate) block: Option<Box<CompressedBlock>>,
}

impl Batch {
    /// The length that an entry would have without compression. The work of applying it grows with that.
    #[must_use]
    pub fn plain_len(entry: &[u8]) -> usize {
        let declared = entry.strip_prefix(&[V7]).and_then(<[u8]>::first_chunk);
        declared.map_or(entry.len(), |len| u32::from_be_bytes(*len) as usize)
    }
}

/// A busy room while its entry is read.
#[derive(Default)]
struct RoomReader {
    head: Option<Publish>,
    /// The rows that no publish has taken yet.
    rows: VecDeque<CarriedRow>,
}

/// Reads an entry of version 7.
pub(super) fn read_compressed(bytes: &Bytes) -> Result<CarriedBatch, Reason> {
    let mut entry = Reader::new(bytes);
    let (_version, _plain_len) = (entry.u8()?, entry.u32()?);
    let mut rooms = read_blocks(&mut entry)?;
    if entry.u8()? != V6 {
        return Err("its blocks precede no batch of format 8");
    }
    let mut rows = VecDeque::with_capacity(rooms.iter().map(|room| room.rows.len()).sum());
    let mut places = 0..;
    let carried = read_batch(entry, Rules::Format8, |entry| {
        let command = places.next().unwrap_or_default();
        let number = entry.u8()?;
        if number != PUBLISH_FROM_BLOCKS {
            return read_numbered(entry, bytes, number);
        }
        let room = rooms.get_mut(entry.u32()? as usize).ok_or("a publish has no blocks")?;
        let count = entry.u32()? as usize;
        if count > room.rows.len() {
            return Err("a publish has more messages than its blocks");
        }
        if entry.flag()? {
            room.head = Some(read_head(entry, bytes)?);
        }
        let mut publish = room.head.clone().ok_or("a room's first publish has no head")?;
        publish.messages.reserve_exact(count);
        for row in room.rows.drain(..count) {
            publish.messages.push(NewMessage::from_row(&row.value)?);
            rows.push_back(CarriedRow { command, ..row });
        }
        Ok(Command::Publish(publish))
    })?;
    if rooms.iter().any(|room| !room.rows.is_empty()) {
        return Err("a block has messages of no publish");
    }
    Ok(CarriedBatch { rows, ..carried })
}

fn read_blocks(entry: &mut Reader<'_>) -> Result<Vec<RoomReader>, Reason> {
    let blocks = entry.list(BLOCK_HEAD, |entry| {
        let (room, len) = (entry.u32()? as usize, entry.u32()? as usize);
        Ok((room, CompressedBlock::read(entry.bytes(len)?)?))
    })?;
    let count = blocks.iter().map(|(room, _)| room + 1).max().unwrap_or_default();
    if count > blocks.len() {
        return Err("it has more rooms than blocks");
    }
    let mut rooms = Vec::from_iter(std::iter::repeat_with(RoomReader::default).take(count));
    for (room, block) in blocks {
        let rows = &mut rooms[room].rows;
        let first = rows.len();
        let row = |value| CarriedRow { command: 0, value: block.body().slice_ref(value), block: None };
        rows.extend(block.messages().map(row));
        rows[first].block = Some(Box::new(block));
    }
    Ok(rooms)
}

fn read_head(entry: &mut Reader<'_>, bytes: &Bytes) -> Result<Publish, Reason> {
    let number = entry.u8()?;
    match read_numbered(entry, bytes, number)? {
        Command::Publish(head @ Publish { ran: None, .. }) if head.messages.is_empty() => Ok(head),
        _ => Err("a head is no publish without messages"),
    }
}
