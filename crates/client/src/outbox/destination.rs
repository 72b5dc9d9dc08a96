//! Chooses the life that a publish of the outbox names.

use parking_lot::Mutex;
use roomkeeper_protocol::{ErrorCode, NewMessage, Publish, PublishOk, RoomRef};
use roomkeeper_types::{Access, LifeId};

use super::Shared;
use super::copy::{recall_life, remember_life};
use super::known_life::KnownLife;
use crate::{Error, Room};

/// A room, as one sender's connection reaches it.
pub(super) struct Destination<'a> {
    shared: &'a Shared,
    generation: u64,
    room: &'a Room,
    /// The life that had the name when the sender last asked.
    current: Mutex<Option<KnownLife>>,
    /// The life for messages that were written while the room was closed.
    implied: Mutex<Option<KnownLife>>,
}

impl<'a> Destination<'a> {
    pub(super) fn new(shared: &'a Shared, generation: u64, room: &'a Room) -> Self {
        Self { shared, generation, room, current: Mutex::default(), implied: Mutex::default() }
    }

    /// Publishes to `life`, or with the same ids to the life that continues it.
    pub(super) async fn publish(
        &self,
        messages: Vec<NewMessage>,
        life: Option<&KnownLife>,
    ) -> Result<PublishOk, Error> {
        let publish = |life| {
            let room = RoomRef { room: None, life };
            self.room.publish_once(Publish {
                room,
                messages: messages.clone(),
                expect: None,
                hold_ms: None,
                timeout_ms: None,
            })
        };
        let life = match life {
            Some(life) => Some(life.clone()),
            None => self.implied_life().await?.filter(|life| !life.has(Access::Token)),
        };
        let Some(life) = life else { return publish(None).await };
        loop {
            let named = self.resolve(&life);
            match publish(Some(named)).await {
                Err(Error::Recreated) => {}
                result => return result,
            }
            let current = KnownLife::from(self.room.life().await?);
            if current.id == named || !life.leads_to(&current) {
                return Err(Error::Recreated);
            }
            *self.current.lock() = Some(current);
        }
    }

    fn resolve(&self, life: &KnownLife) -> LifeId {
        self.current.lock().as_ref().filter(|current| life.leads_to(current)).unwrap_or(life).id
    }

    /// The life that this device remembers, or else the server's. A private room's life is stored, so that it outlasts the room.
    async fn implied_life(&self) -> Result<Option<KnownLife>, Error> {
        if let Some(life) = self.implied.lock().clone() {
            return Ok(Some(life));
        }
        let mut life = recall_life(self.shared, self.generation, self.room.name()).await;
        if life.as_ref().is_none_or(|life| life.details.is_none()) {
            life = match self.room.life().await {
                Ok(life) => Some(life.into()),
                Err(error) if error.code() == Some(ErrorCode::NotFound) => life,
                Err(error) => return Err(error),
            };
            if let Some(private) = life.clone().filter(|life| life.has(Access::Granted)) {
                remember_life(self.shared, self.generation, self.room.name(), private).await;
            }
        }
        let life = life.map(KnownLife::or_successor);
        self.implied.lock().clone_from(&life);
        Ok(life)
    }
}
