//! The signals and the presence that a subscription delivers.

use std::sync::Arc;

use super::Source;
use crate::fanout::{EventKind, EventNumber, Found, Newcomer, SharedPush, Subscriber, Told, Waiter};

/// A subscription's position in the events of its room.
pub struct Events {
    waiter: Arc<Waiter>,
    signals: EventNumber,
    presence: Option<Presence>,
}

/// A subscriber's part in the room's presence.
struct Presence {
    /// Whether it asked to hear of the members.
    is_wanted: bool,
    /// `None`: it does not hear of them.
    told: Option<Told>,
    /// `None` for a mirror, and once a client has had its first list or has said that it is away.
    newcomer: Option<Box<Newcomer>>,
}

impl Events {
    /// Misses nothing from here on.
    pub fn new(subscriber: &Subscriber, waiter: Arc<Waiter>) -> Self {
        subscriber.listen(waiter.clone());
        Self { waiter, signals: subscriber.next_event(EventKind::Signal), presence: None }
    }

    /// `is_wanted`: the subscriber asks to hear of the members, which [`Events::show_members`] allows.
    pub fn with_presence(self, newcomer: Option<Box<Newcomer>>, is_wanted: bool) -> Self {
        Self { presence: Some(Presence { is_wanted, told: None, newcomer }), ..self }
    }

    /// Wakes the subscription for events.
    pub(super) fn waiter(&self) -> &Arc<Waiter> {
        &self.waiter
    }

    /// Starts or stops presence pushes, as the client's grant allows. They start with the whole list. Returns whether that is a change.
    pub(super) fn show_members(&mut self, is_allowed: bool) -> bool {
        let Some(presence) = &mut self.presence else { return false };
        let is_shown = is_allowed && presence.is_wanted;
        let was_shown = presence.told.is_some();
        presence.told = is_shown.then(|| presence.told.unwrap_or(Told::Nothing));
        is_shown != was_shown
    }

    /// Notes whether the client is present.
    pub(crate) fn note_here(&mut self, here: bool) {
        if let Some(presence) = self.presence.as_mut().filter(|_| !here) {
            presence.newcomer = None;
        }
    }

    /// The next event for the subscriber.
    pub(crate) fn next(&mut self, subscriber: &Subscriber, source: &Source) -> Option<Arc<SharedPush>> {
        if let Some(Presence { told: Some(told), newcomer, .. }) = &mut self.presence {
            let next = match source {
                Source::Local(_) => subscriber.presence(*told),
                Source::Mirrored(followed) => followed.presence(*told, newcomer.as_deref()),
            };
            if let Some((event, until)) = next {
                *told = until;
                newcomer.take_if(|_| matches!(until, Told::Until(_)));
                return Some(event);
            }
        }
        loop {
            match subscriber.event(EventKind::Signal, self.signals) {
                Found::Event(event) => {
                    self.signals += 1;
                    return Some(event);
                }
                // Signals are sent at most once.
                Found::Missed(oldest) => self.signals = oldest,
                Found::None => return None,
            }
        }
    }
}
