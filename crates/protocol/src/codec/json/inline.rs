//! Objects some of whose fields belong to a part: a room and its life beside a command's own fields, `data` or
//! `data_b64` and the attributes beside a message's.
//!
//! `#[serde(flatten)]` writes them so. Reading by it would pass each value through a buffer, which loses the text of the
//! data and, for errors, the field's name; so the parts' entries are taken out here and serde derives the rest.

use std::borrow::Cow;
use std::fmt;
use std::marker::PhantomData;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use roomkeeper_types::{
    Actions, Attributes, ItemKind, LifeId, Mentions, MessageId, RoomName, StreamStep, UserId,
};
use serde::de::value::MapAccessDeserializer;
use serde::de::{
    Deserialize, DeserializeSeed, Deserializer, Error, IntoDeserializer, MapAccess, Unexpected, Visitor,
};
use serde_json::value::RawValue;

use super::conversations::NewMentions;
use super::data::slice;
use super::files::Files;
use crate::{
    Commit, Credit, Data, Describe, Grant, Grants, History, HoldRef, Item, Join, Links, NewMessage, Notify,
    Presence, Publish, Restrict, Revoke, RoomRef, Search, Signal, SignalPush, Watch,
};

pub(super) const BOTH_DATA: &str = "expected either data or data_b64, got both";

/// A key; borrowed unless it has escapes.
#[derive(serde::Deserialize)]
#[serde(transparent)]
pub(super) struct Key<'a>(#[serde(borrow)] pub(super) Cow<'a, str>);

/// Reads a field that may be given once.
pub(super) fn once<'de, T: Deserialize<'de>, A: MapAccess<'de>>(
    field: &mut Option<T>,
    name: &'static str,
    map: &mut A,
) -> Result<(), A::Error> {
    match field.replace(map.next_value()?) {
        None => Ok(()),
        Some(_) => Err(A::Error::duplicate_field(name)),
    }
}

/// The parts that were found among an object's fields.
#[derive(Default)]
pub(crate) struct Parts {
    room: Option<Option<RoomName>>,
    life: Option<Option<LifeId>>,
    data: Option<Data>,
    /// Allocated at the first attribute, so that plain messages pay nothing.
    extension: Option<Box<Extension>>,
}

impl Parts {
    fn extension(&mut self) -> &mut Extension {
        self.extension.get_or_insert_default()
    }

    fn room(&mut self) -> RoomRef {
        RoomRef { room: self.room.take().flatten(), life: self.life.take().flatten() }
    }

    fn data(&mut self) -> Data {
        self.data.take().unwrap_or_default()
    }

    fn add_data<E: Error>(&mut self, data: Data) -> Result<(), E> {
        match (self.data.replace(data), &self.data) {
            (None, _) => Ok(()),
            (Some(Data::Json(_)), Some(Data::Json(_))) => Err(E::duplicate_field("data")),
            (Some(Data::Binary(_)), Some(Data::Binary(_))) => Err(E::duplicate_field("data_b64")),
            (Some(_), _) => Err(E::custom(BOTH_DATA)),
        }
    }
}

/// The attributes that were found among the fields of an item or a new message.
#[derive(Default)]
struct Extension {
    kind: Option<Option<String>>,
    reference: Option<Option<MessageId>>,
    unread: Option<Option<bool>>,
    stream: Option<Option<StreamStep>>,
    part_index: Option<Option<u32>>,
    /// Those of an item, which may have the fields of a later version.
    mentions: Option<Option<Mentions>>,
    new_mentions: Option<Option<NewMentions>>,
    thread: Option<Option<bool>>,
    /// Those of an item, where an empty list stands for withheld ones.
    files: Option<Option<Files>>,
    new_files: Option<Option<Files>>,
    redacted: Option<Option<bool>>,
    user: Option<Option<UserId>>,
    actions: Option<Option<Actions>>,
    content: Option<Data>,
}

impl Extension {
    fn attributes(self) -> Option<Box<Attributes>> {
        let mut attributes =
            Attributes::of_message(self.reference.flatten(), self.unread.flatten() == Some(false));
        attributes.kind = self.kind.flatten().map_or(ItemKind::Message, |name| ItemKind::from_name(&name));
        attributes.is_redacted = self.redacted.flatten().unwrap_or_default();
        attributes.stream = self.stream.flatten();
        attributes.user = self.user.flatten();
        attributes.actions = self.actions.flatten().unwrap_or_default();
        attributes.in_thread = self.thread.flatten().unwrap_or_default();
        let new_files = self.new_files.flatten().filter(|files| !files.0.is_empty());
        attributes.files = self.files.flatten().or(new_files).map(|files| files.0);
        let new_mentions = self.new_mentions.flatten().map(|mentions| mentions.0);
        let mentions = self.mentions.flatten().or(new_mentions);
        attributes.mentioning(mentions).at_part_index(self.part_index.flatten()).boxed()
    }
}

/// A type with inline parts.
pub(crate) trait Inline: Sized {
    /// Whether the fields `room` and `data` are parts.
    const WITH_ROOM: bool = false;
    const WITH_DATA: bool = false;
    /// Whether `ref`, `unread`, `stream`, `part_index`, `mentions`, `thread` and `files` are parts.
    const WITH_REF: bool = false;
    /// Whether it is an item: it may lack data, and the attributes that only servers set are parts.
    const IS_ITEM: bool = false;
    /// Reads all but the parts.
    fn read_rest<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error>;
    fn set(&mut self, parts: Parts);
}

macro_rules! is_same {
    (room room) => {
        true
    };
    (data data) => {
        true
    };
    ($part:ident $other:ident) => {
        false
    };
}

macro_rules! deserialize {
    ($($name:ident),+) => {$(
        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                Known::deserialize(deserializer)?.0.ok_or_else(|| D::Error::missing_field("data"))
            }
        }
    )+};
}

macro_rules! inline {
    ($($name:ident { $($part:ident),+ })+) => {$(
        impl Inline for $name {
            const WITH_ROOM: bool = $(is_same!(room $part))||+;
            const WITH_DATA: bool = $(is_same!(data $part))||+;

            fn read_rest<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                $name::deserialize(deserializer)
            }

            fn set(&mut self, mut parts: Parts) {
                $(self.$part = parts.$part();)+
            }
        }

        impl serde::Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                $name::serialize(self, serializer)
            }
        }

        deserialize!($name);
    )+};
}

inline! {
    Join { room }
    Publish { room }
    Signal { room, data }
    History { room }
    Commit { room }
    Presence { room }
    Watch { room }
    Credit { room }
    HoldRef { room }
    Grant { room }
    Revoke { room }
    Grants { room }
    Describe { room }
    Notify { room }
    Restrict { room }
    Search { room }
    Links { room }
    SignalPush { data }
}

deserialize!(NewMessage, Item);

impl Inline for NewMessage {
    const WITH_DATA: bool = true;
    const WITH_REF: bool = true;

    fn read_rest<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        NewMessage::deserialize(deserializer)
    }

    fn set(&mut self, mut parts: Parts) {
        self.data = parts.data();
        self.attributes = parts.extension.and_then(|extension| extension.attributes());
    }
}

impl Inline for Item {
    const WITH_DATA: bool = true;
    const WITH_REF: bool = true;
    const IS_ITEM: bool = true;

    fn read_rest<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Item::deserialize(deserializer)
    }

    fn set(&mut self, mut parts: Parts) {
        if let Some(mut extension) = parts.extension {
            let content = extension.content.take();
            self.attributes = extension.attributes();
            if self.kind() != ItemKind::Message {
                parts.data = content;
            }
        }
        self.data = parts.data.unwrap_or(Data::Withheld);
    }
}

/// An object that has data, or may lack them. `None`: it has none that this version knows, whatever else it lacks.
pub(super) struct Known<T>(pub(super) Option<T>);

impl<'de, T: Inline> Deserialize<'de> for Known<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(KnownVisitor(PhantomData)).map(Self)
    }
}

struct KnownVisitor<T>(PhantomData<T>);

impl<'de, T: Inline> Visitor<'de> for KnownVisitor<T> {
    type Value = Option<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Option<T>, A::Error> {
        let mut rest = Rest { map, parts: Parts::default(), is_read: false, of: PhantomData::<T> };
        let value = T::read_rest(MapAccessDeserializer::new(&mut rest));
        if rest.is_read && rest.parts.data.is_none() && T::WITH_DATA && !(T::IS_ITEM && value.is_ok()) {
            return Ok(None);
        }
        let mut value = value?;
        value.set(rest.parts);
        Ok(Some(value))
    }
}

/// The entries of an object but those of its parts.
struct Rest<A, T> {
    map: A,
    parts: Parts,
    /// Whether the object was read to its end.
    is_read: bool,
    of: PhantomData<T>,
}

impl<'de, A: MapAccess<'de>, T: Inline> MapAccess<'de> for Rest<A, T> {
    type Error = A::Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, A::Error> {
        let Self { map, parts, .. } = self;
        while let Some(Key(key)) = map.next_key()? {
            match &*key {
                "room" if T::WITH_ROOM => once(&mut parts.room, "room", map)?,
                "life" if T::WITH_ROOM => once(&mut parts.life, "life", map)?,
                "data" if T::WITH_DATA => {
                    let text = map.next_value::<&RawValue>()?.get();
                    parts.add_data(Data::Json(slice(text)))?;
                }
                "data_b64" if T::WITH_DATA => {
                    if let Some(Base64(bytes)) = map.next_value()? {
                        parts.add_data(Data::Binary(bytes))?;
                    }
                }
                "ref" if T::WITH_REF => once(&mut parts.extension().reference, "ref", map)?,
                "unread" if T::WITH_REF => once(&mut parts.extension().unread, "unread", map)?,
                "stream" if T::WITH_REF => once(&mut parts.extension().stream, "stream", map)?,
                "part_index" if T::WITH_REF => once(&mut parts.extension().part_index, "part_index", map)?,
                "mentions" if T::IS_ITEM => once(&mut parts.extension().mentions, "mentions", map)?,
                "mentions" if T::WITH_REF => once(&mut parts.extension().new_mentions, "mentions", map)?,
                "thread" if T::WITH_REF => once(&mut parts.extension().thread, "thread", map)?,
                "files" if T::IS_ITEM => once(&mut parts.extension().files, "files", map)?,
                "files" if T::WITH_REF => once(&mut parts.extension().new_files, "files", map)?,
                "kind" if T::IS_ITEM => once(&mut parts.extension().kind, "kind", map)?,
                "redacted" if T::IS_ITEM => once(&mut parts.extension().redacted, "redacted", map)?,
                "user" if T::IS_ITEM => once(&mut parts.extension().user, "user", map)?,
                "actions" if T::IS_ITEM => once(&mut parts.extension().actions, "actions", map)?,
                "content" if T::IS_ITEM => {
                    parts.extension().content = Some(Data::Json(slice(map.next_value::<&RawValue>()?.get())));
                }
                "content_b64" if T::IS_ITEM => {
                    if let Some(Base64(bytes)) = map.next_value()? {
                        parts.extension().content = Some(Data::Binary(bytes));
                    }
                }
                other => return seed.deserialize(other.into_deserializer()).map(Some),
            }
        }
        self.is_read = true;
        Ok(None)
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, A::Error> {
        self.map.next_value_seed(seed)
    }
}

pub(super) struct Base64(pub(super) Bytes);

impl<'de> Deserialize<'de> for Base64 {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        const EXPECTED: &str = "standard base64 with padding";
        let Key(text) = Key::deserialize(deserializer)?;
        match STANDARD.decode(text.as_bytes()) {
            Ok(bytes) => Ok(Self(bytes.into())),
            Err(_) => Err(D::Error::invalid_value(Unexpected::Str(&text), &EXPECTED)),
        }
    }
}

/// A `T` that is read from an object alone: serde's derived code takes an array of the fields' values too.
pub(crate) struct Object<T>(pub(crate) T);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Object<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        ObjectSeed(PhantomData).deserialize(deserializer).map(Self)
    }
}

pub(super) struct ObjectSeed<S>(pub(super) S);

impl<'de, S: DeserializeSeed<'de>> DeserializeSeed<'de> for ObjectSeed<S> {
    type Value = S::Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<S::Value, D::Error> {
        deserializer.deserialize_map(self)
    }
}

impl<'de, S: DeserializeSeed<'de>> Visitor<'de> for ObjectSeed<S> {
    type Value = S::Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<S::Value, A::Error> {
        self.0.deserialize(MapAccessDeserializer::new(map))
    }
}
