//! What a copy does when its room's life has ended.

use roomkeeper_types::{ItemKind, MessageId, Offset};

use super::{Follower, Log, State};
use crate::outbox::KnownLife;
use crate::{Error, Room};

/// The room was restored, or replaced by its export.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Restored {
    /// The first offset at which the two histories may differ.
    pub from: Offset,
    /// The messages that the timeline dropped, and has not received again.
    pub lost: Vec<MessageId>,
}

impl Follower {
    /// Moves to the life that has the name now, if it continues the copy's or the application has asked to rejoin.
    ///
    /// # Errors
    /// [`Error::Deleted`] otherwise.
    pub(super) async fn follow_successor(&self, room: &Room) -> Result<(), Error> {
        let former = self.state.lock().life.clone().ok_or(Error::Deleted)?;
        let current = KnownLife::from(room.life().await?);
        match former.fork_of(&current) {
            Some(from) => self.state.lock().rewind(current, from),
            None if former.accepts_successor => {
                let mut state = self.state.lock();
                *state = State { life: Some(current), has_rejoined: state.has_rejoined, ..State::default() };
            }
            None => return Err(Error::Deleted),
        }
        self.save().await;
        Ok(())
    }
}

impl State {
    fn rewind(&mut self, life: KnownLife, from: Offset) {
        let dropped = self.log.split_off(from).into_values().chain(self.acked.split_off(&from).into_values());
        let lost =
            dropped.filter(|item| item.attributes.kind == ItemKind::Message).map(|item| item.id).collect();
        if self.log.items_mut().any(|item| item.attributes.is_redacted) {
            // The redaction may be lost too, so the room is loaded again.
            self.log = Log::default();
        }
        self.read = self.read.min(Offset(from.get().saturating_sub(1)));
        self.life = Some(life);
        self.restored = Some(Restored { from, lost });
    }
}
