//! Enforces the limits of customers. Every transport's publishes pass here, at the room's owner, before they are proposed.

use std::time::Duration;

use roomkeeper_auth::Identity;
use roomkeeper_protocol::{Error, HoldRef, NewMessage, Publish};
use roomkeeper_room::{RowsError, is_notice_room, read};
use roomkeeper_types::{ItemKind, LifeId, MessageId, RoomName, Via};
use tokio::time::{Instant, timeout_at};

use super::LocalRoom;
use crate::customers::{Bound, Denial, Load, MESSAGE_OVERHEAD, ROOM_BYTES_MIN, Reservation, Verdict};
use crate::host::View;

/// Longest wait for measurements. Then an estimate decides.
const MEASURE_WAIT: Duration = Duration::from_secs(2);

/// A command that a limit refuses.
pub(crate) struct Denied {
    pub(crate) error: Error,
    pub(crate) denial: Denial,
}

/// The ids by which the room recognises a command that it has carried out.
#[derive(Clone)]
struct Ids {
    life: Option<LifeId>,
    ids: Vec<MessageId>,
    /// Whether it is enough that they are held.
    may_be_held: bool,
}

impl LocalRoom {
    /// Charges a publish to its limits. It may wait until its accounts are measured. `earlier` refused the publish before it,
    /// which this one must not overtake. A retry of stored messages always passes, so that the log answers it.
    ///
    /// # Errors
    /// `rate_limited`; `too_large`: the rooms store as much as they may.
    pub(crate) async fn admit_publish(
        &self,
        identity: &Identity,
        publish: &Publish,
        arrived: Instant,
        earlier: Option<&Denial>,
    ) -> Result<Reservation, Box<Denied>> {
        let bounds = self.bounds(identity);
        if bounds.is_empty() {
            return Ok(Reservation::default());
        }
        let size = |new: &NewMessage| new.content_size() as u64 + MESSAGE_OVERHEAD;
        let bytes = match publish.kind() {
            ItemKind::Redaction => 0,
            _ => publish.messages.iter().map(size).sum(),
        };
        let load = Load { messages: publish.messages.len() as u64, bytes, arrived };
        let ids = || Ids {
            life: publish.room.life,
            ids: publish.messages.iter().map(|new| new.id).collect(),
            may_be_held: true,
        };
        // Boxed, because an idle client's task is as large as its largest future.
        Box::pin(self.admit(identity, &bounds, load, earlier, ids)).await
    }

    /// Refuses to confirm a hold that does not fit into its rooms. Its messages have counted against the rate already.
    ///
    /// # Errors
    /// As [`LocalRoom::admit_publish`].
    pub(super) async fn admit_confirm(
        &self,
        identity: &Identity,
        hold: &HoldRef,
    ) -> Result<Reservation, Error> {
        let bounds = self.bounds(identity);
        if bounds.is_empty() {
            return Ok(Reservation::default());
        }
        let arrived = Instant::now();
        let (name, first) = (self.name.clone(), hold.ids.first().copied());
        let held_bytes = move |rows: &View| match read::room(rows, &name)?.zip(first) {
            Some((room, id)) => read::held_bytes(rows, room.life, id),
            None => Ok(0),
        };
        let data = Box::pin(self.read(&self.owned.view(), held_bytes)).await?;
        let load = Load { messages: 0, bytes: data + hold.ids.len() as u64 * MESSAGE_OVERHEAD, arrived };
        let ids = || Ids { life: hold.room.life, ids: hold.ids.clone(), may_be_held: false };
        Box::pin(self.admit(identity, &bounds, load, None, ids)).await.map_err(|denied| denied.error)
    }

    /// Charges an empty room as one message, and each of its first members as another. If the room exists, the command passes, so that the log answers it.
    ///
    /// # Errors
    /// As [`LocalRoom::admit_publish`].
    pub(super) async fn admit_room(&self, identity: &Identity, members: usize) -> Result<Reservation, Error> {
        let bounds = self.bounds(identity);
        if bounds.is_empty() {
            return Ok(Reservation::default());
        }
        // A user whose rooms are full must still learn of its grants.
        let bytes = if is_notice_room(&self.name) { 0 } else { ROOM_BYTES_MIN };
        let load = Load { messages: 1 + members as u64, bytes, arrived: Instant::now() };
        let ids = || Ids { life: None, ids: Vec::new(), may_be_held: false };
        Box::pin(self.admit(identity, &bounds, load, None, ids)).await.map_err(|denied| denied.error)
    }

    /// Charges a new upload as one message of its whole size, so that a file that cannot fit is refused early. The next measurement
    /// finds only its pieces, so empty uploads fill no account.
    ///
    /// # Errors
    /// As [`LocalRoom::admit_publish`].
    pub(super) async fn admit_upload(&self, identity: &Identity, size: u64) -> Result<Reservation, Error> {
        let bounds = self.bounds(identity);
        if bounds.is_empty() {
            return Ok(Reservation::default());
        }
        // It may create its room.
        let load = Load { messages: 1, bytes: size.max(ROOM_BYTES_MIN), arrived: Instant::now() };
        Box::pin(self.charge(&bounds, load)).await.map_err(|denial| self.refuse(identity, denial).error)
    }

    /// Charges a piece of an upload to the limits of stored bytes.
    ///
    /// # Errors
    /// As [`LocalRoom::admit_publish`], unless `is_stored` finds that the piece is a retry.
    pub(super) async fn admit_upload_piece(
        &self,
        identity: &Identity,
        bytes: u64,
        is_stored: impl Future<Output = Result<bool, Error>>,
    ) -> Result<Reservation, Error> {
        let bounds = self.bounds(identity);
        if bounds.is_empty() {
            return Ok(Reservation::default());
        }
        let load = Load { messages: 0, bytes, arrived: Instant::now() };
        let denial = match Box::pin(self.charge(&bounds, load)).await {
            Ok(reservation) => return Ok(reservation),
            Err(denial) => denial,
        };
        if is_stored.await? { Ok(Reservation::default()) } else { Err(self.refuse(identity, denial).error) }
    }

    /// Counts a grant, a description or a user's setting as one message against the rates.
    ///
    /// # Errors
    /// `rate_limited`.
    pub(super) async fn admit_change(&self, identity: &Identity) -> Result<(), Error> {
        let bounds = self.bounds(identity);
        if bounds.is_empty() {
            return Ok(());
        }
        let load = Load { messages: 1, bytes: 0, arrived: Instant::now() };
        let charged = Box::pin(self.charge(&bounds, load)).await;
        charged.map(drop).map_err(|denial| self.refuse(identity, denial).error)
    }

    /// Events of apps and of the cluster have no limit, because their sender could not react to a refusal.
    fn bounds(&self, identity: &Identity) -> Vec<Bound> {
        if identity.via() != Via::Client {
            return Vec::new();
        }
        self.rooms.customers.ledger.bounds(identity.user(), &self.name)
    }

    async fn admit(
        &self,
        identity: &Identity,
        bounds: &[Bound],
        load: Load,
        earlier: Option<&Denial>,
        ids: impl FnOnce() -> Ids,
    ) -> Result<Reservation, Box<Denied>> {
        let charged = match earlier {
            Some(denial) => Err(denial.clone()),
            None => self.charge(bounds, load).await,
        };
        let denial = match charged {
            Ok(reservation) => return Ok(reservation),
            Err(denial) => denial,
        };
        let (name, ids) = (self.name.clone(), ids());
        let is_done = self.read(&self.owned.view(), move |rows| may_be_done(rows, &name, &ids)).await;
        let denial = match is_done {
            Ok(true) => return Ok(Reservation::default()),
            Ok(false) if self.owned.is_current() => denial,
            // These rows may lack an earlier attempt, so the refusal must not be final.
            Ok(false) | Err(_) => denial.provisional(Instant::now()),
        };
        Err(Box::new(self.refuse(identity, denial)))
    }

    fn refuse(&self, identity: &Identity, denial: Denial) -> Denied {
        let error = denial.error(Instant::now());
        self.rooms.customers.ledger.count(&denial);
        self.rooms.metrics.limited(denial.label());
        if !error.retry {
            // Transports note `rate_limited` themselves.
            self.rooms.customers.note_refusal(identity.user(), &error);
        }
        Denied { error, denial }
    }

    async fn charge(&self, bounds: &[Bound], load: Load) -> Result<Reservation, Denial> {
        let ledger = &self.rooms.customers.ledger;
        let until = Instant::now() + MEASURE_WAIT;
        let mut may_wait = true;
        loop {
            // Before the check, so that no round is missed.
            let measured = ledger.measured.notified();
            match ledger.admit(bounds, load, may_wait) {
                Verdict::Admitted(reservation) => return Ok(reservation),
                Verdict::Denied(denial) => return Err(denial),
                Verdict::Measuring => may_wait = timeout_at(until, measured).await.is_ok(),
            }
        }
    }
}

/// Whether the log would store nothing for the command: it knows all ids, or the room is in another shard.
fn may_be_done(rows: &View, name: &RoomName, ids: &Ids) -> Result<bool, RowsError> {
    if read::forward(rows, name)?.is_some() {
        return Ok(true);
    }
    let Some(room) = read::room(rows, name)? else { return Ok(false) };
    let life = ids.life.unwrap_or(room.life);
    for id in &ids.ids {
        let is_known = match ids.may_be_held {
            true => read::knows(rows, life, *id)?,
            false => read::offset_of(rows, life, *id)?.is_some(),
        };
        if !is_known {
            return Ok(false);
        }
    }
    Ok(true)
}
