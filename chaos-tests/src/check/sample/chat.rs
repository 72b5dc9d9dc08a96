//! Histories of one chat room. Each event happens after the one before.

use roomkeeper_types::{MessageId, Offset, UserId};

use crate::history::chat::{ChatEvent, Item, Kind, Path};
use crate::history::{At, History};

#[derive(Clone, Default)]
pub(crate) struct Chat {
    pub(crate) history: History,
}

pub(crate) fn user(name: &str) -> UserId {
    name.parse().unwrap()
}

/// The id of the item at this offset.
pub(crate) fn id(offset: u8) -> MessageId {
    MessageId([offset; 16])
}

pub(crate) fn item(offset: u8, from: &str, kind: Kind) -> Item {
    Item { offset: Offset(offset.into()), id: id(offset), from: user(from), kind, has_content: true }
}

impl Chat {
    pub(crate) fn tick(&mut self) -> At {
        self.history.end.0 += 1;
        self.history.end
    }

    pub(crate) fn record(&mut self, event: ChatEvent) {
        let at = self.tick();
        self.history.chat.entry("chat:0".parse().unwrap()).or_default().push((at, event));
    }

    pub(crate) fn store(&mut self, offset: u8) {
        let began = self.tick();
        self.record(ChatEvent::Stored { began, id: id(offset), offset: Offset(offset.into()) });
    }

    /// Ann receives an item through a relay.
    pub(crate) fn receive(&mut self, began: At, item: Item) {
        self.record(ChatEvent::Received { user: user("ann"), began, path: Path::Relayed, items: vec![item] });
    }
}
