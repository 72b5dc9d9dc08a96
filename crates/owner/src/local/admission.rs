//! Admits a write at its room's owner, whichever transport has brought it: the user's work, the room's rate, then the customers' limits.

use roomkeeper_auth::Identity;
use roomkeeper_limits::{Admitted, Exceeded, Pause, needs_turn};
use roomkeeper_protocol::{Command, Error, Publish};
use roomkeeper_types::Via;
use tokio::time::Instant;

use super::LocalRoom;
use super::limits::Charging;

impl LocalRoom {
    /// Waits for the user's turn if the publish may be expensive.
    ///
    /// # Errors
    /// `rate_limited`, `too_large`.
    pub(super) async fn admit_publish(
        &self,
        identity: &Identity,
        publish: &Publish,
        arrived: Instant,
        charging: Charging,
    ) -> Result<Admitted, Error> {
        let mut admitted = self.admit_messages(identity, publish.messages.len())?;
        if needs_turn(publish) && self.has_rates(identity) {
            let turn = Box::pin(self.rooms.limiter.work.admit_write(identity.user().clone())).await;
            admitted.turn = turn.map_err(|exceeded| self.begin_pause(exceeded))?;
        }
        if let Some(reserving) = self.reserve_publish(identity, publish, arrived, charging) {
            admitted.customers = reserving.await?;
        }
        self.audit_publish(identity, publish).await;
        Ok(admitted)
    }

    /// Admits any other command. Those that store bytes charge their customers once they know how many.
    ///
    /// # Errors
    /// `rate_limited`.
    pub(super) async fn admit_command(
        &self,
        identity: &Identity,
        command: &Command,
    ) -> Result<Admitted, Error> {
        let admit_messages = || self.admit_messages(identity, command.properties().messages);
        match command {
            // `submit_publish` admits it.
            Command::Publish(_) => Ok(Admitted::default()),
            Command::Grant(_) | Command::Describe(_) | Command::Notify(_) | Command::Restrict(_) => {
                let admitted = admit_messages()?;
                Ok(Admitted { customers: self.admit_change(identity, command).await?, ..admitted })
            }
            _ => admit_messages(),
        }
    }

    /// Checks the user's debt of work, and charges the room's rate.
    ///
    /// # Errors
    /// `rate_limited`.
    pub(crate) fn admit_messages(&self, identity: &Identity, messages: usize) -> Result<Admitted, Error> {
        if messages == 0 || !self.has_rates(identity) {
            return Ok(Admitted::default());
        }
        let limiter = &self.rooms.limiter;
        let user = identity.user();
        let now = Instant::now();
        self.pause().check(limiter, now)?;
        match limiter
            .work
            .check(user, now)
            .and_then(|()| limiter.charge_room(&self.name, user, messages, now))
        {
            Ok(room) => Ok(Admitted { room, ..Admitted::default() }),
            Err(exceeded) => Err(self.begin_pause(exceeded)),
        }
    }

    /// Apps and the cluster have none. And a refusal would be wrong if a former owner has run the command.
    fn has_rates(&self, identity: &Identity) -> bool {
        identity.via() == Via::Client && !self.name.is_audit() && !self.may_be_done
    }

    /// The pause after the last refusal by a rate.
    pub(crate) fn pause(&self) -> Pause {
        *self.learned.pause.lock()
    }

    fn begin_pause(&self, exceeded: Exceeded) -> Error {
        *self.learned.pause.lock() = Pause::after(exceeded, Instant::now());
        exceeded.into()
    }
}
