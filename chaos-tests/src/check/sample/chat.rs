//! Histories of one chat room. Each event happens after the one before.

use roomkeeper_types::{MessageId, Offset, UserId};

use crate::history::chat::{CallEvent, CallItem, CallResult, ChatEvent, Item, Kind, Path};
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
    Item {
        offset: Offset(offset.into()),
        id: id(offset),
        from: user(from),
        kind,
        has_content: true,
        text: Some(id(offset)),
    }
}

/// The id of the only call. Its event has `id(1)`.
pub(crate) const CALL: &str = "call";

/// A result of that call with this body.
pub(crate) fn answer(body: &str) -> CallResult {
    let (call, body) = (CALL.to_owned(), Some(body.to_owned()));
    CallResult { call, context: id(1), ok: true, status: Some(200), body, text: None, error: None }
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

    /// The call's event is acked.
    pub(crate) fn ask(mut self) -> Self {
        self.record(ChatEvent::Call(CallEvent::Acked { ask: id(1) }));
        self
    }

    /// The service receives and answers a request.
    pub(crate) fn attempt(mut self, key: &str, status: u16, text: &str) -> Self {
        self.record(ChatEvent::Call(CallEvent::Requested { ask: id(1), key: Some(key.to_owned()) }));
        self.record(ChatEvent::Call(CallEvent::Answered { ask: id(1), status, text: text.to_owned() }));
        self
    }

    /// The log ends up with the call's event, these deltas and these results.
    pub(crate) fn settle(mut self, deltas: &[&str], results: &[CallResult], counted: u32) -> History {
        let deltas =
            deltas.iter().map(|text| CallItem::Delta { call: CALL.to_owned(), text: (*text).to_owned() });
        let items =
            [CallItem::Ask].into_iter().chain(deltas).chain(results.iter().cloned().map(CallItem::Answered));
        let log = (1..=u8::MAX).map(id).zip(items).collect();
        self.record(ChatEvent::Call(CallEvent::Settled { log, counts: vec![(id(1), counted)] }));
        self.history
    }
}
