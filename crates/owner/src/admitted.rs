//! What a write holds of the owner's limits, from its admission until its outcome.

use roomkeeper_protocol::Error;
use roomkeeper_room::Outcome;

use crate::customers::Reservation;
use crate::host::SubmitError;
use crate::limits::{RoomCharge, Turn};

/// The charges of one write. Dropping them makes them final, which is right if the outcome is unknown.
///
/// A room and a customer serve many senders, so they advance at most a second's worth of their rate. They pay the rest if the write takes
/// effect. Otherwise they get the advance back, and the sender alone has to wait for as long as they would have.
#[derive(Default)]
pub(crate) struct Admitted {
    pub(crate) room: Option<RoomCharge>,
    pub(crate) customers: Reservation,
    pub(crate) turn: Option<Turn>,
}

impl From<Reservation> for Admitted {
    fn from(customers: Reservation) -> Self {
        Self { customers, ..Self::default() }
    }
}

impl Admitted {
    /// The write has had no effect.
    pub(crate) fn refund(self) {
        let Self { room, customers, turn } = self;
        room.into_iter().for_each(RoomCharge::refund);
        customers.refund();
        drop(turn);
    }

    /// The log has decided.
    pub(crate) fn settle(self, outcome: &Result<Outcome, SubmitError>) {
        let may_have_effect = match outcome {
            Ok(Outcome::Refused(_)) | Err(SubmitError::NotProposed | SubmitError::DiskFull) => false,
            Ok(Outcome::Published { duplicates, .. }) => duplicates.contains(&false),
            Ok(Outcome::Held { duplicate, .. } | Outcome::Uploaded { duplicate, .. }) => !duplicate,
            Ok(Outcome::Created { existed, .. }) => !existed,
            Ok(_) | Err(SubmitError::Unknown(_)) => true,
        };
        if !may_have_effect {
            self.refund();
        }
    }

    /// The command is answered, with this error or none.
    pub(crate) fn settle_reply(self, error: Option<&Error>) {
        if error.is_some_and(|error| !error.code.is_unknown()) {
            self.refund();
        }
    }
}
