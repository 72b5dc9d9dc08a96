//! The JSON subprotocol, and the bodies of REST.
//!
//! Serde derives both directions on the message types themselves ([`crate::message`]), with [`fields`] for what an
//! attribute alone cannot say. `frame` reads what stands around a message, `explain` words what is wrong with one.
//!
//! Message data never passes through a value tree: it is cut out of the received text and copied into the
//! sent one, byte for byte.

mod changes;
mod conversations;
mod data;
mod explain;
pub(crate) mod fields;
mod files;
mod frame;
mod inline;
mod item;
mod numbers;
mod page;

use std::io;

use bytes::Bytes;
use roomkeeper_types::RoomName;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::ser::{Formatter, Serializer};

use self::data::sharing;
use crate::codec::understood;
use crate::{Command, CommandId, CommandKind, Error, Item, Push, Reply, Request, RoomSummary};

pub(crate) use changes::Changes;
pub(crate) use conversations::members;
pub(super) use frame::{decode_request, decode_server};

/// Bytes that a message takes beside its data, and a frame beside its messages. An estimate: a longer frame grows.
const MESSAGE_LEN: usize = 192;
const FRAME_LEN: usize = 256;

pub(super) fn encode_request(request: &Request) -> Bytes {
    write(command_len(&request.command), request)
}

/// A command's fields alone: the body of a REST request.
pub(crate) fn encode_command(command: &Command) -> Bytes {
    let tagged = write(command_len(command), command);
    // Without `{"NAME":` and `}`.
    tagged.slice(command.name().len() + 4..tagged.len() - 1)
}

fn command_len(command: &Command) -> usize {
    match command {
        Command::Publish(publish) => {
            publish.messages.iter().map(|message| MESSAGE_LEN + message.content_size()).sum()
        }
        Command::Signal(signal) => signal.data.bytes().len(),
        _ => 0,
    }
}

pub(super) fn encode_reply(id: CommandId, reply: &Result<Reply, Error>) -> Bytes {
    #[derive(Serialize)]
    struct Frame<'a> {
        id: CommandId,
        #[serde(flatten)]
        outcome: Outcome<'a>,
    }
    match reply {
        Ok(reply) => write(reply_len(reply), &Frame { id, outcome: Outcome::Ok(reply) }),
        Err(error) => write(0, &Frame { id, outcome: Outcome::Error(error) }),
    }
}

/// The `ok` object alone: the body of a REST answer.
pub(crate) fn encode_ok(reply: &Reply) -> Bytes {
    write(reply_len(reply), reply)
}

fn reply_len(reply: &Reply) -> usize {
    match reply {
        Reply::History(history) => items_len(&history.items),
        Reply::Watch(watch) => watch.value.len(),
        Reply::Rooms(rooms) => {
            let len =
                |room: &RoomSummary| FRAME_LEN + items_len(&room.items) + items_len(room.last.as_slice());
            rooms.rooms.iter().map(len).sum()
        }
        _ => 0,
    }
}

/// One room as in a list.
pub(crate) fn encode_summary(summary: &RoomSummary) -> Bytes {
    write(items_len(&summary.items), summary)
}

/// `{"error": {…}}`: the body of every HTTP error answer.
pub(crate) fn encode_error(error: &Error) -> Bytes {
    write(0, &Outcome::Error(error))
}

#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
enum Outcome<'a> {
    Ok(&'a Reply),
    Error(&'a Error),
}

pub(super) fn encode_push(push: &Push) -> Bytes {
    let len = match push {
        Push::Messages { items, .. } | Push::Sync { items, .. } | Push::Held { items, .. } => {
            items_len(items)
        }
        Push::Signal(signal) => signal.data.bytes().len(),
        Push::View(view) => view.value.as_ref().or(view.changes.as_ref()).map_or(0, Bytes::len),
        _ => 0,
    };
    write(len, push)
}

pub(super) fn encode_messages(room: &RoomName, items: &[Item]) -> Bytes {
    write(items_len(items), &ItemsPush::Messages { room, items })
}

pub(super) fn encode_sync(room: &RoomName, items: &[Item]) -> Bytes {
    write(items_len(items), &ItemsPush::Sync { room, items })
}

/// [`Push`] of borrowed items.
#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
enum ItemsPush<'a> {
    Messages { room: &'a RoomName, items: &'a [Item] },
    Sync { room: &'a RoomName, items: &'a [Item] },
}

fn items_len(items: &[Item]) -> usize {
    items.iter().map(|item| MESSAGE_LEN + item.content_size()).sum()
}

/// Writes a value of the vocabulary, whose data take about `len` bytes.
pub(crate) fn write<T: Serialize + ?Sized>(len: usize, value: &T) -> Bytes {
    /// Writes bytes as they are: those of the message types are the text of JSON values.
    struct Verbatim;

    impl Formatter for Verbatim {
        fn write_byte_array<W: ?Sized + io::Write>(&mut self, writer: &mut W, text: &[u8]) -> io::Result<()> {
            writer.write_all(text)
        }
    }

    let mut out = Vec::with_capacity(FRAME_LEN + len);
    value
        .serialize(&mut Serializer::with_formatter(&mut out, Verbatim))
        .expect("writing to memory does not fail, nor does any message's `Serialize`");
    out.into()
}

/// Reads a REST body: a command's object. Message data are slices of the body.
pub(crate) fn decode_body<T: DeserializeOwned>(body: &Bytes) -> Result<T, Error> {
    let wrong =
        |why: &dyn std::fmt::Display| Error::bad_request(format!("body: expected a JSON object: {why}"));
    let text = std::str::from_utf8(body).map_err(|error| wrong(&error))?;
    let read = sharing(body, || serde_json::from_str::<inline::Object<T>>(text));
    read.map(|object| object.0).or_else(|error| match (numbers::with_integers(text), error.classify()) {
        (Some(text), _) => decode_body(&text.into()),
        (None, serde_json::error::Category::Data) => Err(explain::explain::<inline::Object<T>>(text, "body")),
        (None, _) => Err(wrong(&error)),
    })
}

/// Reads the `ok` object alone, as REST answers it.
pub(crate) fn decode_reply(kind: CommandKind, body: &Bytes) -> Result<Reply, Error> {
    let text = std::str::from_utf8(body).map_err(|error| Error::bad_request(format!("body: {error}")))?;
    sharing(body, || read_reply(kind, text))
}

fn read_reply(kind: CommandKind, text: &str) -> Result<Reply, Error> {
    fn read<'a, T: Deserialize<'a>>(text: &'a str) -> Result<T, serde_json::Error> {
        serde_json::from_str(text)
    }
    let reply = match kind {
        CommandKind::Hello => read(text).map(Reply::Hello),
        CommandKind::Join => read(text).map(Reply::Join),
        CommandKind::Leave => Ok(Reply::Leave),
        CommandKind::Publish => read(text).map(Reply::Publish),
        CommandKind::Signal => Ok(Reply::Signal),
        CommandKind::History => read(text).map(Reply::History),
        CommandKind::Commit => read(text).map(Reply::Commit),
        CommandKind::Credit => Ok(Reply::Credit),
        CommandKind::Heartbeat => Ok(Reply::Heartbeat),
        CommandKind::Presence => read(text).map(Reply::Presence),
        CommandKind::Rooms => read(text).map(Reply::Rooms),
        CommandKind::Create => read(text).map(Reply::Create),
        CommandKind::Delete => Ok(Reply::Delete),
        CommandKind::Confirm => read(text).map(Reply::Confirm),
        CommandKind::Rollback => Ok(Reply::Rollback),
        CommandKind::Watch => read(text).map(Reply::Watch),
        CommandKind::Unwatch => Ok(Reply::Unwatch),
        CommandKind::Grant => read(text).map(Reply::Grant),
        CommandKind::Revoke => read(text).map(Reply::Revoke),
        CommandKind::Grants => read(text).map(Reply::Grants),
        CommandKind::Life => read(text).map(Reply::Life),
        CommandKind::Page => read(text).map(Reply::Page),
        CommandKind::Summaries => read(text).map(Reply::Summaries),
        CommandKind::Describe => Ok(Reply::Describe),
        CommandKind::Notify => read(text).map(Reply::Notify),
        CommandKind::Restrict => Ok(Reply::Restrict),
        CommandKind::Unread => read(text).map(Reply::Unread),
        CommandKind::Search => read(text).map(Reply::Search),
        CommandKind::Links => read(text).map(Reply::Links),
    };
    reply.map_err(|error| Error::bad_request(format!("{}: {error}", kind.name())))
}

/// Reads `{"error": {…}}`, as HTTP errors have it.
pub(crate) fn decode_error(body: &Bytes) -> Result<Error, Error> {
    #[derive(Deserialize)]
    struct Body<'a> {
        #[serde(borrow)]
        error: &'a serde_json::value::RawValue,
    }
    let read = serde_json::from_slice(body).and_then(|Body { error }| read_error(error.get()));
    read.map_err(|error| Error::bad_request(format!("body: {error}")))
}

/// Reads an error. A code of a later version is taken by the error's `retry`.
fn read_error(text: &str) -> Result<Error, serde_json::Error> {
    serde_json::from_str(text).or_else(|_| {
        let mut error: Value = serde_json::from_str(text)?;
        let retry = error["retry"] == true;
        if let Some(code) = error.get_mut("code").filter(|code| code.is_string()) {
            *code = understood(None, retry).name().into();
        }
        serde_json::from_value(error)
    })
}
