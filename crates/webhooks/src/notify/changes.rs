//! Collects the changes that may clear a notification. It is written on the threads that apply log entries, so it does little.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use roomkeeper_room::{Effect, Item};
use roomkeeper_types::{ItemKind, MessageId, RoomName, UserId};

use crate::webhook::Webhook;

/// Further changes are dropped until the dispatcher takes these.
const CHANGES_MAX: usize = 20_000;

#[derive(Debug)]
pub(crate) enum Change {
    /// The user's cursor or grant has changed, or the user has answered.
    User(UserId),
    Redaction(MessageId),
    /// Any message may be gone, by an erasure or with its room.
    Removal,
}

impl Change {
    fn of(item: &Item) -> Option<Self> {
        let attributes = item.payload.attributes()?;
        match attributes.kind {
            ItemKind::Grant | ItemKind::Revocation => attributes.user.map(Self::User),
            ItemKind::Redaction => attributes.reference.map(Self::Redaction),
            ItemKind::Erasure => Some(Self::Removal),
            _ => None,
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Noted {
    pub(super) changes: Vec<(RoomName, Change)>,
    /// The users whose blocks have changed, which concerns all their rooms.
    pub(super) blockers: BTreeSet<UserId>,
}

#[derive(Debug, Default)]
pub(crate) struct Changes(Mutex<Noted>);

impl Changes {
    pub(crate) fn note(&self, webhook: &Webhook, effects: &[Effect]) {
        let Noted { changes, blockers } = &mut *self.0.lock();
        for effect in effects {
            let space = CHANGES_MAX - changes.len();
            match effect {
                Effect::CursorMoved { room, user, .. } if space > 0 && webhook.matches(room) => {
                    changes.push((room.clone(), Change::User(user.clone())));
                }
                Effect::BlocksChanged { user } if blockers.len() < CHANGES_MAX => {
                    blockers.insert(user.clone());
                }
                Effect::Deleted { room, .. } if space > 0 && webhook.matches(room) => {
                    changes.push((room.clone(), Change::Removal));
                }
                Effect::Appended { room, items, .. } if webhook.matches(room) => {
                    // The items of one command have one sender. Answers leave half of the space to the rarer changes.
                    let answer = items.iter().find(|item| item.direct_answer().is_some());
                    let author = answer
                        .filter(|_| space > CHANGES_MAX / 2)
                        .map(|item| Change::User(item.from.clone()));
                    let found = items.iter().filter_map(Change::of).chain(author).take(space);
                    changes.extend(found.map(|change| (room.clone(), change)));
                }
                _ => {}
            }
        }
    }

    pub(crate) fn take(&self) -> Noted {
        std::mem::take(&mut *self.0.lock())
    }
}
