//! What a write holds of the owner's limits, from its admission until its outcome.

use roomkeeper_host::SubmitError;
use roomkeeper_room::Outcome;

use crate::customers::Reservation;
use crate::limiter::{RoomCharge, Turn};

/// The charges of one write. Dropping them refunds them, so a sender gains nothing by abandoning a write.
///
/// A room and a customer serve many senders, so they advance at most a second's worth of their rate. They pay the rest if the write takes
/// effect. Otherwise they get the advance back, and the sender alone has to wait for as long as they would have.
#[derive(Default)]
pub struct Admitted {
    /// The write's part of its room's rate.
    pub room: Option<RoomCharge>,
    /// The write's part of its customers' rates and bytes.
    pub customers: Reservation,
    /// Its user's turn, if the write may cause much work.
    pub turn: Option<Turn>,
}

impl From<Reservation> for Admitted {
    fn from(customers: Reservation) -> Self {
        Self { customers, ..Self::default() }
    }
}

impl Admitted {
    /// The write has taken effect.
    pub fn commit(self) {
        let Self { room, customers, turn } = self;
        room.into_iter().for_each(RoomCharge::commit);
        customers.commit();
        drop(turn);
    }

    /// The log has decided.
    pub fn settle(self, outcome: &Result<Outcome, SubmitError>) {
        let has_effect = match outcome {
            Ok(Outcome::Refused(_))
            | Err(SubmitError::NotProposed | SubmitError::DiskFull | SubmitError::ReadOnly) => false,
            Ok(Outcome::Published { duplicates, .. }) => duplicates.contains(&false),
            Ok(Outcome::Held { duplicate, .. } | Outcome::Uploaded { duplicate, .. }) => !duplicate,
            Ok(Outcome::Created { existed, .. }) => !existed,
            Ok(_) => true,
            // Any sender can cause this, with a timeout that is too short for the room's app.
            Err(SubmitError::Unknown(_)) => return self.customers.commit_bytes(),
        };
        if has_effect {
            self.commit();
        }
    }
}
