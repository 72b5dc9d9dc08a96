//! Custom serde forms of single fields.

use std::fmt;
use std::sync::Arc;

use ::base64::Engine;
use ::base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use roomkeeper_types::{Actions, MessageId, Offset, Via};
use serde::de::{Deserialize, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Unexpected, Visitor};
use serde::ser::{Serialize, Serializer};
use serde_json::value::RawValue;

use super::data::slice;
use super::inline::{Key, Known, Object};
use crate::codec::read_actions;
use crate::{From, Item, NewMessage, RoomOptions};

pub(crate) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// `null` counts as left out.
pub(crate) fn or_default<'de, T: Deserialize<'de> + Default, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<T, D::Error> {
    Option::deserialize(deserializer).map(Option::unwrap_or_default)
}

pub(crate) fn yes() -> bool {
    true
}

pub(crate) fn or_yes<'de, D: Deserializer<'de>>(deserializer: D) -> Result<bool, D::Error> {
    Option::deserialize(deserializer).map(|value| value.unwrap_or(true))
}

pub(crate) fn options<'de, D: Deserializer<'de>>(deserializer: D) -> Result<RoomOptions, D::Error> {
    let options: Option<Object<_>> = Deserialize::deserialize(deserializer)?;
    Ok(options.map(|options| options.0).unwrap_or_default())
}

pub(crate) fn ids<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<MessageId>, D::Error> {
    deserializer.deserialize_seq(Array { expecting: "an array of UUIDs", keep: Some })
}

pub(crate) fn new_messages<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<NewMessage>, D::Error> {
    deserializer.deserialize_seq(Array { expecting: "an array of {id, data, sent?}", keep: Some })
}

pub(super) fn changes<'de, T: Deserialize<'de>, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Vec<T>, D::Error> {
    deserializer.deserialize_seq(Array { expecting: "an array of {id, ref, …}", keep: Some })
}

/// The actions of a grant, all of which must be known.
pub(crate) fn known_actions<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Actions>, D::Error> {
    let names = Option::<Vec<String>>::deserialize(deserializer)?;
    names.map(|names| read_actions(&names).map_err(D::Error::custom)).transpose()
}

/// Texts of JSON values, as they are.
pub(crate) fn texts<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Bytes>, D::Error> {
    let texts = Vec::<&RawValue>::deserialize(deserializer)?;
    Ok(texts.into_iter().map(|text| slice(text.get())).collect())
}

/// The text of a JSON value, as it is.
pub(crate) fn value<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Bytes, D::Error> {
    <&RawValue>::deserialize(deserializer).map(|text| slice(text.get()))
}

/// The text of an optional JSON value, where `null` is a value too.
pub(crate) fn present_text<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Bytes>, D::Error> {
    value(deserializer).map(Some)
}

/// The text of an optional JSON value, where `null` counts as left out.
pub(crate) fn text<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Bytes>, D::Error> {
    value(deserializer).map(|text| Some(text).filter(|text| text != "null"))
}

/// An error, whose code may be one of a later version.
pub(crate) fn required_error<'de, D: Deserializer<'de>>(deserializer: D) -> Result<crate::Error, D::Error> {
    let text = <&RawValue>::deserialize(deserializer)?;
    super::read_error(text.get()).map_err(D::Error::custom)
}

/// An error in a field that may be left out. Its code may be one of a later version.
pub(crate) fn error<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<crate::Error>, D::Error> {
    required_error(deserializer).map(Some)
}

/// A way that a later version knows is that of some room's app.
pub(crate) fn via<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Via, D::Error> {
    let Key(name) = Key::deserialize(deserializer)?;
    Ok(match &*name {
        "client" => Via::Client,
        "timer" => Via::Timer,
        _ => Via::Room,
    })
}

/// Items, some of which may be held. One without data is left out: a later version may have reasons for it.
pub(crate) fn items<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Item>, D::Error> {
    deserializer.deserialize_seq(Array { expecting: "an array of items", keep: |Known(item)| item })
}

/// Items that are not held: each has an offset.
pub(crate) fn stored_items<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Item>, D::Error> {
    let items = items(deserializer)?;
    match items.iter().all(|item| item.offset >= Offset::FIRST) {
        true => Ok(items),
        false => Err(D::Error::custom("expected an offset with each data")),
    }
}

/// The names of the fields that no other field took: up to eight, each up to 32 characters.
pub(crate) fn unknown_names<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<Arc<Vec<String>>>, D::Error> {
    struct Names;

    impl<'de> Visitor<'de> for Names {
        type Value = Vec<String>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("an object")
        }

        fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Vec<String>, A::Error> {
            let mut names = Vec::new();
            while let Some((Key(name), IgnoredAny)) = map.next_entry()? {
                if names.len() < 8 {
                    names.push(name.chars().take(32).collect());
                }
            }
            Ok(names)
        }
    }

    let names = deserializer.deserialize_map(Names)?;
    Ok((!names.is_empty()).then(|| Arc::new(names)))
}

/// An array of `T`, from which `keep` makes the elements.
struct Array<T, U> {
    expecting: &'static str,
    keep: fn(T) -> Option<U>,
}

impl<'de, T: Deserialize<'de>, U> Visitor<'de> for Array<T, U> {
    type Value = Vec<U>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.expecting)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Vec<U>, A::Error> {
        let mut elements = Vec::new();
        while let Some(element) = seq.next_element()? {
            elements.extend((self.keep)(element));
        }
        Ok(elements)
    }
}

/// The `ok` of a command that returns nothing.
pub(crate) fn nothing<S: Serializer>(serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_map([(); 0].map(|()| ("", ())))
}

/// The `ok` of a rollback.
pub(crate) fn no_offsets<S: Serializer>(serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_map([("offsets", [(); 0])])
}

/// Binary data as a JSON text of base64.
pub(crate) fn base64<S: Serializer>(bytes: &Bytes, serializer: S) -> Result<S::Ok, S::Error> {
    let mut text = String::with_capacity(bytes.len().div_ceil(3) * 4 + 2);
    text.push('"');
    STANDARD.encode_string(bytes, &mut text);
    text.push('"');
    serializer.serialize_bytes(text.as_bytes())
}

/// A token has no serde form of its own, so that nothing writes it by accident.
pub(crate) mod secret {
    use roomkeeper_types::Token;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    pub(crate) fn serialize<S: Serializer>(token: &Option<Token>, serializer: S) -> Result<S::Ok, S::Error> {
        token.as_ref().map(Token::secret).serialize(serializer)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Token>, D::Error> {
        Option::<String>::deserialize(deserializer).map(|token| token.map(Token::from))
    }
}

/// A heartbeat's rooms: an object of [`Seen`](crate::Seen) by the room's name, `""` for the room of a room socket.
pub(crate) mod seen_by_room {
    use roomkeeper_types::RoomName;

    use super::*;
    use crate::Seen;
    use crate::codec::{beat_key, read_beat_room};

    type Rooms = Vec<(Option<RoomName>, Seen)>;

    pub(crate) fn serialize<S: Serializer>(rooms: &Rooms, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(rooms.iter().map(|(room, seen)| (beat_key(room.as_ref()), seen)))
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Rooms, D::Error> {
        struct Entries;

        impl<'de> Visitor<'de> for Entries {
            type Value = Rooms;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an object of {here?, seen?, upto?} by room")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Rooms, A::Error> {
                let mut rooms = Vec::new();
                while let Some(Key(key)) = map.next_key()? {
                    let room = read_beat_room(&key).map_err(A::Error::custom)?;
                    rooms.push((room, map.next_value::<Object<Seen>>()?.0));
                }
                Ok(rooms)
            }
        }

        deserializer.deserialize_map(Entries)
    }
}

/// The rooms of a `summaries`: an object of tags by the room's name.
pub(crate) mod tag_by_room {
    use roomkeeper_types::RoomName;

    use super::*;
    use crate::codec::read_room_key;

    type Rooms = Vec<(RoomName, String)>;

    pub(crate) fn serialize<S: Serializer>(rooms: &Rooms, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(rooms.iter().map(|(room, tag)| (room.as_str(), tag)))
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Rooms, D::Error> {
        struct Entries;

        impl<'de> Visitor<'de> for Entries {
            type Value = Rooms;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an object of tags by room")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Rooms, A::Error> {
                let mut rooms = Vec::new();
                while let Some(Key(key)) = map.next_key()? {
                    let room = read_room_key(&key).map_err(A::Error::custom)?;
                    rooms.push((room, map.next_value::<String>()?));
                }
                Ok(rooms)
            }
        }

        deserializer.deserialize_map(Entries)
    }
}

impl Serialize for From {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        From::serialize(self, serializer)
    }
}

impl<'de> Deserialize<'de> for From {
    /// Whatever is wrong with a start, its error lists the forms there are.
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        const FORMS: &str =
            r#""latest", "beginning", "committed", {"offset": n}, {"range": [a, b]} or {"last": n}"#;
        let start = serde_json::Value::deserialize(deserializer)?;
        From::deserialize(start).map_err(|_| D::Error::invalid_value(Unexpected::Other("another"), &FORMS))
    }
}
