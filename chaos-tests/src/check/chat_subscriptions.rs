//! The subscriptions of a chat room's readers, each with the items of all its connections.

use std::collections::BTreeMap;
use std::fmt;

use roomkeeper_types::{Offset, UserId};

use super::counts::{ITEMS, REVOKED};
use crate::history::chat::{ChatEvent, Item, Kind, Path};
use crate::history::readers::{ReaderEvent, Transport};
use crate::history::{At, History, Id};

pub(super) struct Subscription<'h> {
    id: Id,
    user: &'h UserId,
    transport: Transport,
    pub(super) from: Offset,
    pub(super) is_permanent: bool,
    /// In the order of their arrival.
    pub(super) items: Vec<(At, &'h Item)>,
}

impl fmt::Display for Subscription<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({} on {:?})", self.id, self.user, self.transport)
    }
}

pub(super) fn subscriptions(events: &[(At, ChatEvent)]) -> impl Iterator<Item = Subscription<'_>> {
    let mut all = BTreeMap::new();
    for (at, event) in events {
        match event {
            ChatEvent::Reader(ReaderEvent::Subscribed {
                subscription,
                user,
                transport,
                from,
                is_permanent,
            }) => {
                let started = Subscription {
                    id: *subscription,
                    user,
                    transport: *transport,
                    from: *from,
                    is_permanent: *is_permanent,
                    items: Vec::new(),
                };
                all.insert(*subscription, started);
            }
            ChatEvent::Received { path: Path::Over { subscription, .. }, items, .. } => {
                all.entry(*subscription)
                    .and_modify(|it| it.items.extend(items.iter().map(|item| (*at, item))));
            }
            _ => {}
        }
    }
    all.into_values()
}

/// Counts each transport's items, and its subscriptions that a revocation ended.
pub(super) fn count(history: &History, add: &mut impl FnMut(&str, usize)) {
    for subscription in history.chat.values().flat_map(|events| subscriptions(events)) {
        let Subscription { user, transport, items, .. } = subscription;
        let is_revoked = items.last().is_some_and(|(_, item)| item.kind == Kind::Revocation(user.clone()));
        add(&transport.count(ITEMS), items.len());
        add(&transport.count(REVOKED), usize::from(is_revoked));
    }
}
