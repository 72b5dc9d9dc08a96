//! Pushes that many subscribers share: batches of messages, and events (signals, holds).
//!
//! Subscribers pull events from a position, as they do messages. There is no log behind events: a subscriber that lags misses
//! signals, and learns that it has missed holds.

use std::any::Any;
use std::collections::{HashSet, VecDeque};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use roomkeeper_limits::{Charge, Exceeded};
use roomkeeper_protocol::{Codec, CurrentMessage, Data, Item, Push, ReactionTotal, Relations};
use roomkeeper_room::{Item as Stored, PayloadKind, read};
use roomkeeper_types::{Attributes, ItemKind, MessageId, Offset, RoomName};
use tokio::sync::OnceCell;

use crate::visibility::Anchors;

/// Most events that a ring keeps.
const EVENTS_MAX: usize = 256;
/// Most bytes that a ring keeps, by [`SharedPush::bytes`].
const BYTES_MAX: usize = 1 << 20;

/// A push that is encoded once for all the subscribers that use the same encoding.
pub struct SharedPush {
    push: Push,
    encodings: Encodings,
    /// Its share of the budget for unread bytes, if it is the value of a view.
    charge: OnceLock<Box<Charge>>,
}

/// A push in the protocol's binary encoding.
pub(crate) struct Protobuf(pub(crate) Bytes);

/// A list that grows without a lock. It has at most one entry of each type.
#[derive(Default)]
struct Encodings(OnceLock<Box<Encoding<dyn Any + Send + Sync>>>);

struct Encoding<T: ?Sized> {
    rest: Encodings,
    encoded: T,
}

impl Encoding<dyn Any + Send + Sync> {
    fn last(encoded: impl Any + Send + Sync) -> Box<Self> {
        Box::new(Encoding { rest: Encodings::default(), encoded })
    }
}

impl SharedPush {
    /// Shares a push, which is encoded when it is first needed.
    pub fn new(push: Push) -> Arc<Self> {
        Arc::new(Self { push, encodings: Encodings::default(), charge: OnceLock::new() })
    }

    /// A push from another node, which need not be encoded again for binary clients.
    pub(crate) fn relayed(push: Push, encoded: Protobuf) -> Arc<Self> {
        let encodings = Encodings(OnceLock::from(Encoding::last(encoded)));
        Arc::new(Self { push, encodings, charge: OnceLock::new() })
    }

    /// The push.
    #[must_use]
    pub fn push(&self) -> &Push {
        &self.push
    }

    /// The push as a `T`. Only the first caller for each type runs `encode`.
    pub fn encoded<T: Any + Send + Sync>(&self, encode: impl Fn(&Push) -> T) -> &T {
        let mut list = &self.encodings;
        loop {
            let Encoding { rest, encoded } = &**list.0.get_or_init(|| Encoding::last(encode(&self.push)));
            match encoded.downcast_ref() {
                Some(encoded) => return encoded,
                None => list = rest,
            }
        }
    }

    /// The push in protobuf. All connections share its bytes.
    pub fn protobuf(&self) -> &Bytes {
        &self.encoded(|push| Protobuf(Codec::Proto.encode_push(push).into_bytes())).0
    }

    /// Charges for the push until it is dropped, unless another of the clients that share it has paid.
    pub fn charge_once(
        &self,
        charge: impl FnOnce(usize) -> Result<Option<Charge>, Exceeded>,
    ) -> Result<(), Exceeded> {
        if self.charge.get().is_none()
            && let Some(charge) = charge(self.bytes())?
        {
            self.charge.get_or_init(|| Box::new(charge));
        }
        Ok(())
    }

    /// Its approximate size in memory.
    pub fn bytes(&self) -> usize {
        ITEM_OVERHEAD
            + match &self.push {
                Push::Messages { items, .. } | Push::Held { items, .. } => {
                    items.iter().map(|item| ITEM_OVERHEAD + item.content_size()).sum()
                }
                Push::RolledBack { ids, .. } => ids.len() * size_of::<[u8; 16]>(),
                Push::Signal(signal) => signal.data.bytes().len(),
                Push::View(view) => view.value.as_ref().or(view.changes.as_ref()).map_or(0, Bytes::len),
                _ => 0,
            }
    }
}

/// Number of an event in its ring, from 0, for as long as the room has subscribers.
pub(crate) type EventNumber = u64;

/// The newest events of one kind.
#[derive(Default)]
pub(super) struct Ring {
    events: VecDeque<Arc<SharedPush>>,
    bytes: usize,
    /// Number of the event that comes next.
    next: EventNumber,
}

/// What a subscriber finds at a number.
pub(crate) enum Found {
    /// The event.
    Event(Arc<SharedPush>),
    /// Nothing yet.
    None,
    /// The event was dropped already. The number of the oldest one left.
    Missed(EventNumber),
}

impl Ring {
    pub(super) fn push(&mut self, event: Arc<SharedPush>) {
        self.bytes += event.bytes();
        self.events.push_back(event);
        self.next += 1;
        while self.events.len() > EVENTS_MAX || (self.bytes > BYTES_MAX && self.events.len() > 1) {
            if let Some(dropped) = self.events.pop_front() {
                self.bytes -= dropped.bytes();
            }
        }
    }

    /// Counts an event that never arrived, so that every reader finds it missing.
    pub(super) fn skip(&mut self) {
        *self = Self { next: self.next + 1, ..Self::default() };
    }

    /// Number of the event that comes next.
    pub(super) fn next(&self) -> EventNumber {
        self.next
    }

    pub(super) fn at(&self, number: EventNumber) -> Found {
        let oldest = self.next - self.events.len() as u64;
        if number < oldest {
            return Found::Missed(oldest);
        }
        match self.events.get((number - oldest) as usize) {
            Some(event) => Found::Event(event.clone()),
            None => Found::None,
        }
    }
}

/// Approximate size of an item besides its data, in memory and on the wire.
pub(crate) const ITEM_OVERHEAD: usize = 160;

/// Consecutive messages of one life of a room; at least one. Cheap to clone.
#[derive(Clone)]
pub struct Batch {
    push: Arc<SharedPush>,
    first: Offset,
    last: Offset,
    changes_grants: bool,
    removes_content: bool,
    anchors: Option<Arc<OnceCell<Anchors>>>,
}

impl Batch {
    /// `None` if there are no items.
    pub(crate) fn new(room: &RoomName, items: Vec<Item>) -> Option<Self> {
        Self::of(SharedPush::new(Push::Messages { room: room.clone(), items }))
    }

    /// `None` unless it is a `messages` push with items.
    pub(crate) fn of(push: Arc<SharedPush>) -> Option<Self> {
        let Push::Messages { items, .. } = push.push() else { return None };
        let (first, last) = (items.first()?.offset, items.last()?.offset);
        let has = |kinds: [ItemKind; 2]| items.iter().any(|item| kinds.contains(&item.kind()));
        let changes_grants = has([ItemKind::Grant, ItemKind::Revocation]);
        let removes_content = has([ItemKind::Redaction, ItemKind::Erasure]);
        let has_anchor = |item: &Item| item.kind() == ItemKind::Grant || item.content_of().is_some();
        let anchors = items.iter().any(has_anchor).then(Arc::default);
        Some(Self { push, first, last, changes_grants, removes_content, anchors })
    }

    /// A push from the room's owner, which is shared unless it has anchors. `None` unless it is a `messages` push with items.
    pub fn mirrored(push: Arc<SharedPush>) -> Option<Self> {
        let mut batch = Self::of(push)?;
        let has_anchor = |item: &Item| item.attributes.as_ref().is_some_and(|it| it.anchor.is_some());
        let mut anchors = Anchors::default();
        if batch.anchors.is_some() && batch.items().iter().any(has_anchor) {
            // Clients get no anchors.
            let mut items = batch.items().to_vec();
            anchors = Anchors::detach(&mut items);
            batch = Self::new(batch.push.push().room(), items)?;
        }
        if let Some(cell) = &batch.anchors {
            cell.set(anchors).expect("the batch is new");
        }
        Some(batch)
    }

    /// The anchors of its edits and grants, if it has any. At the owner, the first subscriber that needs them reads them for all.
    pub(crate) fn anchors(&self) -> Option<&OnceCell<Anchors>> {
        self.anchors.as_deref()
    }

    pub(crate) fn items(&self) -> &[Item] {
        match self.push.push() {
            Push::Messages { items, .. } => items,
            _ => &[],
        }
    }

    /// Whether it has a grant or a revocation.
    pub(crate) fn changes_grants(&self) -> bool {
        self.changes_grants
    }

    /// What its redactions and erasures remove; `None` if it has none.
    pub(crate) fn removals(&self) -> Option<Removals> {
        self.removes_content.then(|| {
            let of = |kind| {
                self.items()
                    .iter()
                    .filter_map(|item| item.attributes.as_deref())
                    .filter(move |it| it.kind == kind)
            };
            let targets = of(ItemKind::Redaction).filter_map(|it| it.reference).collect();
            Removals { targets, has_erasure: of(ItemKind::Erasure).next().is_some() }
        })
    }

    /// The offset of its first message.
    pub fn first(&self) -> Offset {
        self.first
    }

    /// The offset of its last message.
    pub fn last(&self) -> Offset {
        self.last
    }

    /// Its approximate size in memory. Each encoding takes as much again.
    pub(crate) fn bytes(&self) -> usize {
        self.push.bytes() - ITEM_OVERHEAD
    }

    /// The push of the messages from `from` to `to`, both inclusive. It is shared if that is the whole batch.
    pub(crate) fn into_push(self, room: &RoomName, from: Offset, to: Offset) -> Arc<SharedPush> {
        if (from, to) == (self.first, self.last) {
            return self.push;
        }
        let items = self.items().iter().filter(|item| (from..=to).contains(&item.offset));
        SharedPush::new(Push::Messages { room: room.clone(), items: items.cloned().collect() })
    }
}

/// The content that some redactions and erasures remove.
pub(crate) struct Removals {
    targets: HashSet<MessageId>,
    /// Erasures are rare, so they count as removing everything.
    pub(super) has_erasure: bool,
}

impl Removals {
    /// Whether the batch has such content.
    pub(crate) fn affect(&self, batch: &Batch) -> bool {
        let plain = Attributes::default();
        batch.items().iter().filter(|item| item.data != Data::Withheld).any(|item| {
            let attributes = item.attributes.as_deref().unwrap_or(&plain);
            self.has_erasure || attributes.covering_ids(item.id).any(|id| self.targets.contains(&id))
        })
    }
}

/// A stored message as clients see it.
#[must_use]
pub fn to_protocol(item: Stored) -> Item {
    let (attributes, content) = match item.payload.kind {
        PayloadKind::Extended => item.payload.split(),
        _ => (None, item.payload),
    };
    Item {
        offset: item.offset,
        epoch: item.epoch,
        id: item.id,
        from: item.from,
        time: item.time,
        sent: item.sent,
        data: match content.kind {
            PayloadKind::Json => Data::Json(content.bytes),
            PayloadKind::Binary => Data::Binary(content.bytes),
            PayloadKind::Withheld | PayloadKind::Extended => Data::Withheld,
        },
        via: item.via,
        attributes,
    }
}

/// A message in its latest state, as clients get it.
pub fn current_to_protocol(message: read::CurrentMessage) -> CurrentMessage {
    let total = |read::ReactionTotal { data, users, own }| ReactionTotal { data, users, own };
    let relations = Relations {
        edited: message.edited,
        replies: message.replies,
        reactions: message.reactions,
        latest_reactions: message.latest_reactions.into_iter().map(to_protocol).collect(),
        parts: message.parts,
        progress: message.progress,
        reaction_totals: message.reaction_totals.into_iter().map(total).collect(),
        unread_replies: message.unread_replies,
    };
    CurrentMessage { item: to_protocol(message.item), relations }
}
