//! Writes items and new messages, whose attributes stand beside their other fields. `inline` reads them.

use roomkeeper_types::{Attributes, ItemKind};
use serde::ser::{Serialize, SerializeMap, Serializer};

use super::fields;
use crate::{Data, Item, NewMessage};

/// The keys of JSON content and of binary content.
const DATA: [&str; 2] = ["data", "data_b64"];
const CONTENT: [&str; 2] = ["content", "content_b64"];

impl Serialize for Item {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        write_unless_default(&mut map, "offset", &self.offset)?;
        map.serialize_entry("epoch", &self.epoch)?;
        map.serialize_entry("id", &self.id)?;
        map.serialize_entry("from", &self.from)?;
        map.serialize_entry("time", &self.time)?;
        write_unless_default(&mut map, "sent", &self.sent)?;
        write_unless_default(&mut map, "via", &self.via)?;
        if let Some(attributes) = &self.attributes {
            write_attributes(&mut map, attributes)?;
        }
        write_data(&mut map, if self.kind() == ItemKind::Message { DATA } else { CONTENT }, &self.data)?;
        map.end()
    }
}

impl Serialize for NewMessage {
    /// The kind is not written: the command's name has it.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("id", &self.id)?;
        write_unless_default(&mut map, "ref", &self.reference())?;
        write_unless_default(&mut map, "unread", &self.is_quiet().then_some(false))?;
        write_unless_default(&mut map, "stream", &self.stream())?;
        write_unless_default(&mut map, "part_index", &self.part_index())?;
        write_unless_default(&mut map, "mentions", &self.mentions())?;
        write_unless_default(&mut map, "thread", &self.in_thread())?;
        write_unless_default(&mut map, "files", &self.files())?;
        write_data(&mut map, DATA, &self.data)?;
        write_unless_default(&mut map, "sent", &self.sent)?;
        map.end()
    }
}

fn write_attributes<M: SerializeMap>(map: &mut M, attributes: &Attributes) -> Result<(), M::Error> {
    if attributes.kind != ItemKind::Message {
        map.serialize_entry("kind", attributes.kind.name())?;
    }
    write_unless_default(map, "ref", &attributes.reference)?;
    write_unless_default(map, "unread", &attributes.is_quiet.then_some(false))?;
    write_unless_default(map, "stream", &attributes.stream)?;
    write_unless_default(map, "mentions", &attributes.mentions)?;
    write_unless_default(map, "thread", &attributes.in_thread)?;
    write_unless_default(map, "files", &attributes.files)?;
    write_unless_default(map, "redacted", &attributes.is_redacted)?;
    write_unless_default(map, "user", &attributes.user)?;
    write_unless_default(map, "actions", &attributes.actions)
}

fn write_data<M: SerializeMap>(map: &mut M, [json, binary]: [&str; 2], data: &Data) -> Result<(), M::Error> {
    struct Encoded<'a>(&'a bytes::Bytes);

    impl Serialize for Encoded<'_> {
        fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            fields::base64(self.0, serializer)
        }
    }

    match data {
        Data::Json(text) => map.serialize_entry(json, text),
        Data::Binary(bytes) => map.serialize_entry(binary, &Encoded(bytes)),
        Data::Withheld => Ok(()),
    }
}

fn write_unless_default<M: SerializeMap, T: Serialize + Default + PartialEq>(
    map: &mut M,
    key: &str,
    value: &T,
) -> Result<(), M::Error> {
    if fields::is_default(value) { Ok(()) } else { map.serialize_entry(key, value) }
}
