//! The envelope around a command, a reply or a push.

use std::borrow::Cow;
use std::collections::HashMap;
use std::fmt;
use std::num::NonZeroU32;

use bytes::Bytes;
use roomkeeper_types::{ItemKind, MessageId};
use serde::Deserialize;
use serde::de::value::MapAccessDeserializer;
use serde::de::{
    DeserializeSeed, Deserializer, Error as _, IgnoredAny, IntoDeserializer, MapAccess, Visitor,
};
use serde_json::value::RawValue;

use super::changes::Changes;
use super::data::sharing;
use super::explain::explain;
use super::inline::{Key, Known, Object, ObjectSeed, once};
use super::numbers::with_integers;
use super::page::HistoryOrPage;
use super::{read_error, read_reply};
use crate::codec::{DecodeError, ID_EXPECTED, excerpt};
use crate::command::{EDIT, REDACT};
use crate::validate::validate;
use crate::{
    Command, CommandId, CommandKind, Error, Heartbeat, Limits, Push, Request, Seen, ServerFrame, SignalPush,
};

pub(in crate::codec) fn decode_request(frame: &Bytes, limits: &Limits) -> Result<Request, DecodeError> {
    let text = std::str::from_utf8(frame).map_err(|error| {
        let (id, _) = Number::of(&String::from_utf8_lossy(&frame[..error.valid_up_to()]));
        let unreadable = DecodeError::unreadable(format!("frame: expected UTF-8 text: {error}"));
        DecodeError { id: id.unwrap_or(0), ..unreadable }
    })?;
    let Ok(request) = sharing(frame, || serde_json::from_str::<Request>(text)) else {
        return with_integers(text)
            .map_or_else(|| Err(refuse(text)), |text| decode_request(&text.into(), limits));
    };
    match validate(&request.command, limits) {
        Ok(()) => Ok(request),
        Err(error) => Err(DecodeError { id: request.id, error }),
    }
}

/// Says what is wrong with a frame that does not read as a request, under its number if that can be read.
fn refuse(text: &str) -> DecodeError {
    let unreadable = |why: &dyn fmt::Display| {
        DecodeError::unreadable(format!("frame: expected one JSON object, {{\"id\": …, COMMAND: …}}: {why}"))
    };
    if !text.trim_start().starts_with('{') {
        // Without its text, which may be a token.
        return unreadable(&"the text is not an object");
    }
    let (id, has_id) = match Number::of(text) {
        (id, Ok(has_id)) => (id, has_id),
        (id, Err(error)) => return DecodeError { id: id.unwrap_or(0), ..unreadable(&error) },
    };
    let is_short = || {
        let keys = serde_json::from_str::<HashMap<Cow<'_, str>, IgnoredAny>>(text).unwrap_or_default();
        keys.contains_key("amhere") || keys.contains_key("msgSeen")
    };
    match id {
        None if has_id || !is_short() => DecodeError::unreadable(ID_EXPECTED),
        id => DecodeError { id: id.unwrap_or(0), error: explain::<Request>(text, "frame") },
    }
}

/// Finds the number of a frame, also if the text behind it is no JSON.
#[derive(Default)]
struct Number<'a>(Option<&'a RawValue>);

impl<'a> Number<'a> {
    /// The number, if it is one, and whether the frame has any; or why its text is no JSON object.
    fn of(text: &'a str) -> (Option<CommandId>, Result<bool, serde_json::Error>) {
        let (mut found, mut json) = (Self::default(), serde_json::Deserializer::from_str(text));
        let read = json.deserialize_map(&mut found).and_then(|()| json.end());
        let id = found.0.and_then(|id| serde_json::from_str(id.get()).ok()).map(NonZeroU32::get);
        (id, read.map(|()| found.0.is_some()))
    }
}

impl<'de> Visitor<'de> for &mut Number<'de> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        while let Some(Key(key)) = map.next_key()? {
            if key != "id" {
                map.next_value::<IgnoredAny>()?;
            } else if self.0.take().is_some() {
                return Err(A::Error::duplicate_field("id"));
            } else {
                self.0 = Some(map.next_value()?);
            }
        }
        Ok(())
    }
}

impl<'de> Deserialize<'de> for Request {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(RequestVisitor)
    }
}

struct RequestVisitor;

impl<'de> Visitor<'de> for RequestVisitor {
    type Value = Request;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Request, A::Error> {
        let mut id: Option<NonZeroU32> = None;
        let mut command: Option<Command> = None;
        // The fields of the short heartbeat, which has no command around them.
        let mut here: Option<Option<bool>> = None;
        let mut seen: Option<Option<Vec<MessageId>>> = None;
        while let Some(Key(key)) = map.next_key()? {
            match &*key {
                "id" => once(&mut id, "id", &mut map)?,
                "amhere" if command.is_none() => once(&mut here, "amhere", &mut map)?,
                "msgSeen" if command.is_none() => once(&mut seen, "msgSeen", &mut map)?,
                name => {
                    let first = command.as_ref().map(Command::name);
                    let first = first.or(here.map(|_| "amhere")).or(seen.as_ref().map(|_| "msgSeen"));
                    if let Some(first) = first {
                        return Err(A::Error::custom(format_args!(
                            "expected one command beside the id, got '{first}' and '{}'",
                            excerpt(name)
                        )));
                    }
                    command = read_command(name, &mut map)?;
                    if command.is_none() {
                        let name = excerpt(name);
                        return Err(A::Error::custom(format_args!(
                            "'{name}' is not a command of this protocol"
                        )));
                    }
                }
            }
        }
        let is_short = here.is_some() || seen.is_some();
        let command = command.or_else(|| {
            let (here, seen) = (here.flatten().unwrap_or(true), seen.flatten().unwrap_or_default());
            is_short.then(|| {
                Command::Heartbeat(Heartbeat { rooms: vec![(None, Seen { here, seen, upto: None })] })
            })
        });
        let needs_id = !is_short && !matches!(command, Some(Command::Signal(_)));
        match (id, command) {
            (None, _) if needs_id => Err(A::Error::custom(ID_EXPECTED)),
            (_, None) => Err(A::Error::custom("expected one command beside the id, got none")),
            (id, Some(command)) => Ok(Request { id: id.map_or(0, NonZeroU32::get), command }),
        }
    }
}

/// `None`: there is no command of that name.
fn read_command<'de, A: MapAccess<'de>>(name: &str, map: &mut A) -> Result<Option<Command>, A::Error> {
    let kind = match name {
        EDIT => ItemKind::Edit,
        REDACT => ItemKind::Redaction,
        "history" => return map.next_value().map(|Object(HistoryOrPage(command))| Some(command)),
        _ => return variant(name, map),
    };
    let Object::<Changes>(changes) = map.next_value()?;
    Ok(Some(Command::Publish(changes.into_publish(kind))))
}

pub(in crate::codec) fn decode_server(
    frame: &Bytes,
    sent: impl FnOnce(CommandId) -> Option<CommandKind>,
) -> Result<Option<ServerFrame>, DecodeError> {
    let wrong = |error: &dyn fmt::Display| DecodeError::unreadable(format!("frame: {error}"));
    let text = std::str::from_utf8(frame).map_err(|error| wrong(&error))?;
    sharing(frame, || {
        Ok(match serde_json::from_str(text).map_err(|error| wrong(&error))? {
            ServerFields { id: Some(id), error: Some(error), .. } => {
                let unreadable = |why| Error::bad_request(format!("error: {why}"));
                let error =
                    read_error(error.get()).map_err(|why| DecodeError { id, error: unreadable(why) })?;
                Some(ServerFrame::Reply(id, Err(error)))
            }
            ServerFields { id: Some(id), ok: Some(ok), .. } => match sent(id) {
                None => None,
                Some(kind) => {
                    let reply = read_reply(kind, ok.get()).map_err(|error| DecodeError { id, error })?;
                    Some(ServerFrame::Reply(id, Ok(reply)))
                }
            },
            ServerFields { push, .. } => push.map(ServerFrame::Push),
        })
    })
}

/// A server's frame. A reply stays text until its number says which command it answers.
#[derive(Default)]
struct ServerFields<'a> {
    id: Option<CommandId>,
    ok: Option<&'a RawValue>,
    error: Option<&'a RawValue>,
    push: Option<Push>,
}

impl<'de> Deserialize<'de> for ServerFields<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(ServerVisitor)
    }
}

struct ServerVisitor;

impl<'de> Visitor<'de> for ServerVisitor {
    type Value = ServerFields<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<ServerFields<'de>, A::Error> {
        let mut frame = ServerFields::default();
        while let Some(Key(key)) = map.next_key()? {
            match &*key {
                "id" => frame.id = map.next_value()?,
                "ok" => frame.ok = map.next_value()?,
                "error" => frame.error = map.next_value()?,
                "signal" => frame.push = map.next_value::<Known<SignalPush>>()?.0.map(Push::Signal),
                name => frame.push = variant(name, &mut map)?.or(frame.push),
            }
        }
        Ok(frame)
    }
}

/// Reads an entry of an object as the variant of `T` that has the key's name. `None`: there is no such variant, and the
/// value was stepped over.
fn variant<'de, T: Deserialize<'de>, A: MapAccess<'de>>(
    key: &str,
    map: &mut A,
) -> Result<Option<T>, A::Error> {
    let mut entry = Entry { key: Some(key), is_known: false, map };
    match T::deserialize(MapAccessDeserializer::new(&mut entry)) {
        Err(_) if !entry.is_known => entry.map.next_value::<IgnoredAny>().map(|_| None),
        read => read.map(Some),
    }
}

/// One entry of an object, whose key has been read.
struct Entry<'a, A> {
    key: Option<&'a str>,
    /// Whether the key was taken for a variant, and its value read.
    is_known: bool,
    map: &'a mut A,
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for Entry<'_, A> {
    type Error = A::Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, A::Error> {
        self.key.take().map(|key| seed.deserialize(key.into_deserializer())).transpose()
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, A::Error> {
        self.is_known = true;
        self.map.next_value_seed(ObjectSeed(seed))
    }
}
