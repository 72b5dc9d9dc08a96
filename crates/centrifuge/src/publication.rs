//! Items as publications, and publishes as ours.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use roomkeeper_protocol::{Command, Data, Item, NewMessage, Publish, RoomRef, encode_item_json};
use roomkeeper_types::{ItemKind, MessageId, RoomName};
use serde::Deserialize;

use crate::wire::{Info, Publication, Push, SubscribeRequest};
use crate::{Encoding, channel};

/// The data of a subscriber's publications.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Content {
    /// The data of messages. Other items are skipped.
    Data,
    /// Every item, in our JSON.
    Items,
}

impl Content {
    /// The content that a subscriber asks for. Applications send other data too, which is ignored.
    #[must_use]
    pub fn asked_by(request: &SubscribeRequest) -> Self {
        #[derive(Deserialize)]
        struct Options {
            items: bool,
        }
        match serde_json::from_slice(&request.data) {
            Ok(Options { items: true }) => Self::Items,
            Ok(Options { items: false }) | Err(_) => Self::Data,
        }
    }
}

/// Whether a subscriber of [`Content::Data`] gets the item.
#[must_use]
pub fn is_plain(item: &Item) -> bool {
    item.kind() == ItemKind::Message && item.data != Data::Withheld
}

/// An item as a publication. `None`: it is skipped.
pub(crate) fn of(item: &Item, content: Content, encoding: Encoding) -> Option<Publication> {
    let data = match (content, &item.data, encoding) {
        (Content::Items, ..) => encode_item_json(item),
        _ if !is_plain(item) => return None,
        (_, Data::Binary(bytes), Encoding::Json) => {
            format!(r#"{{"data_b64":"{}"}}"#, STANDARD.encode(bytes)).into()
        }
        (_, data, _) => data.bytes().clone(),
    };
    let reference = item.attributes.as_ref().and_then(|attributes| attributes.reference);
    let tags = [("id", item.id)].into_iter().chain(reference.map(|id| ("ref", id)));
    Some(Publication {
        data,
        info: Some(Info { user: item.from.to_string(), client: String::new() }),
        offset: item.offset.get(),
        tags: tags.map(|(name, id)| (name.to_owned(), id.to_string())).collect(),
        time: item.time.millis().cast_signed(),
    })
}

/// The frame that pushes these items. `None`: all are skipped.
#[must_use]
pub fn frame(room: &RoomName, items: &[Item], content: Content, encoding: Encoding) -> Option<Bytes> {
    let channel = channel::of(room);
    let push =
        |publication| Push { channel: channel.clone(), r#pub: Some(publication), ..Push::default() }.into();
    encoding.encode(items.iter().filter_map(|item| of(item, content, encoding)).map(push))
}

/// The command that publishes data. Valid JSON is stored as JSON, so that the clients of both encodings can read it.
#[must_use]
pub fn publish(room: RoomRef, id: MessageId, data: Bytes) -> Command {
    let data = Data::json(data.clone()).unwrap_or(Data::Binary(data));
    let messages = vec![NewMessage { id, data, sent: None, attributes: None }];
    Command::Publish(Publish { room, messages, expect: None, hold_ms: None, timeout_ms: None })
}
