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

use std::collections::{BTreeMap, VecDeque};

use bytes::{BufMut, Bytes};
use roomkeeper_rows::block::{self, BYTES_MAX, CompressedBlock, LENGTH_BYTES};
use roomkeeper_types::{Epoch, Offset, RoomName};

use super::batch::{CarriedBatch, V6, read_batch};
use super::read::read_numbered;
use crate::entry::command::{Batch, Command, NewMessage, Publish, Rules};
use crate::entry::wire::{Reader, Reason, WriteExt};
use crate::item::Item;

/// The entry's version.
pub(super) const V7: u8 = 7;
const PUBLISH_FROM_BLOCKS: u8 = 0;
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
    /// The entry that the owner of this epoch proposes. From format 8 on, a room whose messages fill a block has them compressed.
    #[must_use]
    pub fn encode_entry(&self, epoch: Epoch) -> Bytes {
        let plain_len = self.encoded_len();
        if self.rules < Rules::Format8 || plain_len < BYTES_MAX {
            return self.encode();
        }
        let mut rooms = busy_rooms(&self.commands);
        if rooms.is_empty() {
            return self.encode();
        }
        let mut blocks = Blocks::begin(plain_len);
        let mut batch = Vec::new();
        self.put_with(&mut batch, |out, command| {
            let busy =
                compressible(command).and_then(|(publish, _)| Some((publish, rooms.get_mut(&publish.room)?)));
            let Some((publish, room)) = busy else { return command.encode(out) };
            room.put_command(out, publish);
            for NewMessage { id, sent, payload } in publish.messages.iter().cloned() {
                let (from, via) = (publish.from.clone(), publish.via);
                let item = Item { offset: Offset(0), epoch, id, from, time: self.time, sent, payload, via };
                room.add(&mut blocks, &item);
            }
        });
        rooms.values_mut().for_each(|room| blocks.add(room));
        blocks.finish(&batch)
    }

    /// The length that an entry would have without compression. The work of applying it grows with that.
    #[must_use]
    pub fn plain_len(entry: &[u8]) -> usize {
        let declared = entry.strip_prefix(&[V7]).and_then(<[u8]>::first_chunk);
        declared.map_or(entry.len(), |len| u32::from_be_bytes(*len) as usize)
    }
}

/// The command as a publish whose messages may go into blocks, and the most bytes that they take there. An app may change what is stored.
fn compressible(command: &Command) -> Option<(&Publish, usize)> {
    let Command::Publish(publish @ Publish { ran: None, .. }) = command else { return None };
    let mut lens =
        publish.messages.iter().map(|new| LENGTH_BYTES + Item::encoded_len_max(&publish.from, &new.payload));
    lens.try_fold(0, |sum, len| (len <= BYTES_MAX).then_some(sum + len)).map(|sum| (publish, sum))
}

/// The rooms whose messages fill a block. The store makes larger blocks of the others' messages, from several entries.
fn busy_rooms(commands: &[Command]) -> BTreeMap<&RoomName, RoomWriter> {
    let (mut bytes, mut busy) = (BTreeMap::<&RoomName, usize>::new(), BTreeMap::new());
    for (publish, len) in commands.iter().filter_map(compressible) {
        let sum = bytes.entry(&publish.room).or_default();
        if (*sum..*sum + len).contains(&BYTES_MAX) {
            let room =
                RoomWriter { number: busy.len() as u32, head: None, body: Vec::with_capacity(BYTES_MAX) };
            busy.insert(&publish.room, room);
        }
        *sum += len;
    }
    busy
}

/// A busy room while its entry is written.
struct RoomWriter {
    number: u32,
    head: Option<Command>,
    /// Of its open block.
    body: Vec<u8>,
}

impl RoomWriter {
    fn put_command(&mut self, out: &mut Vec<u8>, publish: &Publish) {
        let (room, from) = (publish.room.clone(), publish.from.clone());
        let head = Command::Publish(Publish { room, from, messages: Vec::new(), ran: None, ..*publish });
        out.put_u8(PUBLISH_FROM_BLOCKS);
        out.put_u32(self.number);
        out.put_u32(publish.messages.len() as u32);
        let is_new = self.head.as_ref() != Some(&head);
        out.put_option(is_new.then(|| self.head.insert(head)), |out, head| head.encode(out));
    }

    fn add(&mut self, blocks: &mut Blocks, item: &Item) {
        if self.body.len() + LENGTH_BYTES + Item::encoded_len_max(&item.from, &item.payload) > BYTES_MAX {
            blocks.add(self);
        }
        block::put_message(&mut self.body, |out| item.put(out));
    }
}

/// The start of an entry, up to its last block so far.
struct Blocks {
    out: Vec<u8>,
    count: u32,
}

impl Blocks {
    const COUNT_AT: usize = 5;

    fn begin(plain_len: usize) -> Self {
        let mut out = Vec::with_capacity(plain_len);
        out.put_u8(V7);
        out.put_u32(plain_len as u32);
        out.put_u32(0);
        Self { out, count: 0 }
    }

    /// Ends the room's open block, which has a message.
    fn add(&mut self, room: &mut RoomWriter) {
        self.out.put_u32(room.number);
        block::put_message(&mut self.out, |out| block::put_compressed(out, &room.body));
        room.body.clear();
        self.count += 1;
    }

    fn finish(mut self, batch: &[u8]) -> Bytes {
        (&mut self.out[Self::COUNT_AT..]).put_u32(self.count);
        self.out.extend_from_slice(batch);
        // The log's cache counts an entry's length, not its capacity.
        self.out.into_boxed_slice().into()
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
