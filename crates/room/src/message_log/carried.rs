//! Writes the [entries that carry blocks](crate::entry::codec::compressed): the rows that a busy room's messages will have, compressed.

use std::collections::BTreeMap;

use bytes::{BufMut, Bytes};
use roomkeeper_rows::block::{self, BYTES_MAX, LENGTH_BYTES};
use roomkeeper_types::{Epoch, Offset, RoomName};

use crate::entry::codec::compressed::{PUBLISH_FROM_BLOCKS, V7};
use crate::entry::command::{Batch, Command, NewMessage, Publish, Rules};
use crate::entry::wire::WriteExt;
use crate::item::Item;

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
