//! Roomkeeper's protobuf frames on a room socket. The field numbers are those of `client.proto`.

use anyhow::{Context, Result, bail, ensure};

use super::{Dialect, Event, Handler, Message};

pub(crate) const SUBPROTOCOL: &str = "roomkeeper.v1.proto";
/// `id: 1, hello: {}`
pub(crate) const HELLO: &[u8] = &[1 << 3, 1, 2 << 3 | 2, 0];
/// `id: 1, join: {presence: false}`
pub(crate) const JOIN: &[u8] = &[1 << 3, 1, 3 << 3 | 2, 2, 7 << 3, 0];

#[derive(Debug)]
pub(crate) struct Protobuf;

impl Dialect for Protobuf {
    fn publish(&self, message: Message<'_>, out: &mut Vec<u8>) {
        let data = field_size(message.payload.len());
        let new_message = field_size(16) + field_size(data);
        out.push(1 << 3); // ClientFrame.id, which starts at 1
        push_varint(message.sequence + 1, out);
        push_head(5, field_size(new_message), out); // ClientFrame.publish
        push_head(3, new_message, out); // Publish.messages
        push_head(1, 16, out); // NewMessage.id
        out.extend(message.id.as_bytes());
        push_head(2, data, out); // NewMessage.data
        push_head(2, message.payload.len(), out); // Data.binary
        out.extend(message.payload);
    }

    fn parse(&mut self, frame: &[u8], handler: Handler<'_>) -> Result<usize> {
        match take_field(&mut &*frame)? {
            (1, Value::Bytes(reply)) => handler(parse_reply(reply)?)?,
            (2, Value::Bytes(push)) => parse_push(push, handler)?,
            _ => bail!("the server sent neither a reply nor a push: {}", frame.escape_ascii()),
        }
        Ok(frame.len())
    }
}

fn parse_reply(mut reply: &[u8]) -> Result<Event<'_>> {
    let mut id = 0;
    loop {
        match take_field(&mut reply)? {
            (1, Value::Number(number)) => id = number,
            (2, Value::Bytes(error)) => bail!("the server refused: {}", find(error, 2)?.escape_ascii()),
            (6, Value::Bytes(ack)) => {
                ensure!(find(ack, 3)? == [0], "the server took a new message for a duplicate");
                return Ok(Event::Ack(id.checked_sub(1).context("an ack has no id")?));
            }
            (_, Value::Bytes(body)) => return Ok(Event::Reply(body)),
            (_, Value::Number(_)) => {}
        }
    }
}

fn parse_push(mut push: &[u8], handler: Handler<'_>) -> Result<()> {
    let mut messages = match take_field(&mut push)? {
        (1, Value::Bytes(messages)) => messages,
        (7 | 8, _) => bail!("the room moved to another node"),
        (field, _) => bail!("the server sent the unexpected push {field}"),
    };
    while !messages.is_empty() {
        if let (2, Value::Bytes(item)) = take_field(&mut messages)? {
            handler(Event::Delivery(find(find(item, 7)?, 2)?))?; // Item.data, Data.binary
        }
    }
    Ok(())
}

enum Value<'a> {
    Number(u64),
    Bytes(&'a [u8]),
}

/// Returns the first length-delimited field with this number.
fn find(mut message: &[u8], wanted: u64) -> Result<&[u8]> {
    loop {
        if let (field, Value::Bytes(bytes)) = take_field(&mut message)?
            && field == wanted
        {
            return Ok(bytes);
        }
    }
}

fn take_field<'a>(input: &mut &'a [u8]) -> Result<(u64, Value<'a>)> {
    let mut take = || {
        let (tag, number) = (take_varint(input)?, take_varint(input)?);
        match tag & 7 {
            0 => Some((tag >> 3, Value::Number(number))),
            2 => Some((tag >> 3, Value::Bytes(input.split_off(..usize::try_from(number).ok()?)?))),
            _ => None,
        }
    };
    take().context("a protobuf frame is malformed or lacks a field")
}

fn take_varint(input: &mut &[u8]) -> Option<u64> {
    let mut number = 0;
    for shift in (0..64).step_by(7) {
        let byte = *input.split_off_first()?;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
    }
    None
}

fn push_varint(mut number: u64, out: &mut Vec<u8>) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

/// Appends the tag and the length of a length-delimited field.
fn push_head(field: u8, length: usize, out: &mut Vec<u8>) {
    out.push(field << 3 | 2);
    push_varint(length as u64, out);
}

/// The size of a length-delimited field, with its head.
fn field_size(length: usize) -> usize {
    2 + length.max(1).ilog2() as usize / 7 + length
}
