//! Enforces the limits of customers. Every transport's writes pass here, at the room's owner, before they are proposed.

use std::time::Duration;

use futures::future::BoxFuture;
use roomkeeper_auth::{Action, Identity};
use roomkeeper_delivery::visibility::Reader;
use roomkeeper_fair::Mutex;
use roomkeeper_host::{View, errors};
use roomkeeper_limits::customers::{
    Bound, Denial, Load, MESSAGE_OVERHEAD, ROOM_BYTES_MIN, Reservation, Verdict,
};
use roomkeeper_protocol::{Command, Error, HoldRef, NewMessage, Publish};
use roomkeeper_room::{RowsError, is_notice_room, read};
use roomkeeper_types::{ItemKind, LifeId, MessageId, RoomName, Via};
use tokio::time::{Instant, timeout_at};

use super::LocalRoom;

/// Longest wait for measurements. Then an estimate decides.
const MEASURE_WAIT: Duration = Duration::from_secs(2);

/// The denial of a sender's last publish. It also refuses the publishes that arrive before the retry is due, so that none overtakes it.
#[derive(Default)]
pub(super) struct LastDenial(Mutex<Option<Box<Denial>>>);

impl LastDenial {
    fn at(&self, arrived: Instant) -> Option<Denial> {
        self.0.lock().as_deref().filter(|denial| denial.until.is_some_and(|until| arrived < until)).cloned()
    }
}

/// Which limits a publish is charged to.
#[derive(Clone, Copy)]
pub(super) enum Charging {
    All,
    /// Before its checks.
    Rates,
    /// After them, so that it holds no space while it waits.
    Bytes,
}

/// The ids by which the room recognises a command that it has carried out.
struct Ids {
    life: Option<LifeId>,
    ids: Vec<MessageId>,
    /// Whether it is enough that they are held.
    may_be_held: bool,
}

impl LocalRoom {
    /// Returns the future that charges a publish to its customers, if it has any. That may wait until their accounts are measured.
    /// A retry of stored messages always passes, so that the log answers it.
    ///
    /// # Errors
    /// `rate_limited`; `too_large`: the rooms store as much as they may.
    pub(super) fn reserve_publish(
        &self,
        identity: &Identity,
        publish: &Publish,
        arrived: Instant,
        charging: Charging,
    ) -> Option<BoxFuture<'static, Result<Reservation, Error>>> {
        let bounds = self.bounds(identity);
        if bounds.is_empty() {
            return None;
        }
        let size = |new: &NewMessage| new.content_size() as u64 + MESSAGE_OVERHEAD;
        let bytes = match publish.kind() {
            ItemKind::Redaction => 0,
            _ => publish.messages.iter().map(size).sum(),
        };
        let messages = publish.messages.len() as u64;
        let ids = Ids {
            life: publish.room.life,
            ids: publish.messages.iter().map(|new| new.id).collect(),
            may_be_held: true,
        };
        let room = self.clone();
        let identity = identity.clone();
        Some(Box::pin(async move {
            let (load, last) = match charging {
                Charging::All => (Load { messages, bytes, arrived }, &room.learned.denial),
                Charging::Rates => (Load { messages, bytes: 0, arrived }, &room.learned.denial),
                Charging::Bytes => {
                    (Load { messages: 0, bytes, arrived: Instant::now() }, &room.learned.denial_after_checks)
                }
            };
            let charged = match last.at(arrived) {
                Some(denial) => Err(denial),
                None => room.charge(&identity, &bounds, load).await,
            };
            match room.pass_retry(charged, ids).await {
                Ok(reservation) => Ok(reservation),
                Err(denial) => {
                    *last.0.lock() = Some(Box::new(denial.clone()));
                    Err(room.refuse(&identity, &denial).await)
                }
            }
        }))
    }

    /// Refuses to confirm a hold that does not fit into its rooms. Its messages have counted against the rate already.
    ///
    /// # Errors
    /// As [`LocalRoom::reserve_publish`].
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
        let ids = Ids { life: hold.room.life, ids: hold.ids.clone(), may_be_held: false };
        Box::pin(self.reserve(identity, &bounds, load, Some(ids))).await
    }

    /// Charges an empty room as one message, and each of its first members as another. If the room exists, the command passes, so that the log answers it.
    ///
    /// # Errors
    /// As [`LocalRoom::reserve_publish`].
    pub(super) async fn admit_room(&self, identity: &Identity, members: usize) -> Result<Reservation, Error> {
        let bounds = self.bounds(identity);
        if bounds.is_empty() {
            return Ok(Reservation::default());
        }
        // A user whose rooms are full must still learn of its grants.
        let bytes = if is_notice_room(&self.name) { 0 } else { ROOM_BYTES_MIN };
        let load = Load { messages: 1 + members as u64, bytes, arrived: Instant::now() };
        let ids = Ids { life: None, ids: Vec::new(), may_be_held: false };
        Box::pin(self.reserve(identity, &bounds, load, Some(ids))).await
    }

    /// Charges a new upload as one message of its whole size, so that a file that cannot fit is refused early. The next measurement
    /// finds only its pieces, so empty uploads fill no account.
    ///
    /// # Errors
    /// As [`LocalRoom::reserve_publish`].
    pub(super) async fn admit_upload(&self, identity: &Identity, size: u64) -> Result<Reservation, Error> {
        let bounds = self.bounds(identity);
        if bounds.is_empty() {
            return Ok(Reservation::default());
        }
        // It may create its room.
        let load = Load { messages: 1, bytes: size.max(ROOM_BYTES_MIN), arrived: Instant::now() };
        Box::pin(self.reserve(identity, &bounds, load, None)).await
    }

    /// Charges a piece of an upload to the limits of stored bytes.
    ///
    /// # Errors
    /// As [`LocalRoom::reserve_publish`], unless `is_stored` finds that the piece is a retry.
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
        let denial = match Box::pin(self.charge(identity, &bounds, load)).await {
            Ok(reservation) => return Ok(reservation),
            Err(denial) => denial,
        };
        if is_stored.await? { Ok(Reservation::default()) } else { Err(self.refuse(identity, &denial).await) }
    }

    /// Counts a grant, a description or a user's setting as one message against the rates.
    ///
    /// # Errors
    /// `rate_limited`.
    pub(super) async fn admit_change(
        &self,
        identity: &Identity,
        command: &Command,
    ) -> Result<Reservation, Error> {
        let mut bounds = self.bounds(identity);
        if matches!(command, Command::Restrict(_)) {
            // A flood must not use up the means to end it.
            bounds.retain(|bound| !bound.is_shared());
        }
        if bounds.is_empty() {
            return Ok(Reservation::default());
        }
        let load = Load { messages: 1, bytes: 0, arrived: Instant::now() };
        Box::pin(self.reserve(identity, &bounds, load, None)).await
    }

    /// Events of apps and of the cluster have no limit, because their sender could not react to a refusal.
    fn bounds(&self, identity: &Identity) -> Vec<Bound> {
        if identity.via() != Via::Client {
            return Vec::new();
        }
        self.rooms.customers.ledger.bounds(identity.user(), &self.name)
    }

    /// Charges a command other than a publish. It passes anyway if the room knows its `ids`.
    async fn reserve(
        &self,
        identity: &Identity,
        bounds: &[Bound],
        load: Load,
        ids: Option<Ids>,
    ) -> Result<Reservation, Error> {
        let mut charged = self.charge(identity, bounds, load).await;
        if let Some(ids) = ids {
            charged = self.pass_retry(charged, ids).await;
        }
        match charged {
            Ok(reservation) => Ok(reservation),
            Err(denial) => Err(self.refuse(identity, &denial).await),
        }
    }

    /// Lifts the denial of a command for which the log would store nothing.
    async fn pass_retry(
        &self,
        charged: Result<Reservation, Denial>,
        ids: Ids,
    ) -> Result<Reservation, Denial> {
        let Err(denial) = charged else { return charged };
        let name = self.name.clone();
        match self.read(&self.owned.view(), move |rows| may_be_done(rows, &name, &ids)).await {
            Ok(true) => Ok(Reservation::default()),
            Ok(false) if self.owned.is_current() => Err(denial),
            // These rows may lack an earlier attempt, so the refusal must not be final.
            Ok(false) | Err(_) => Err(denial.provisional(Instant::now())),
        }
    }

    /// Counts a denial, and returns the sender's error. A user without a grant learns no figures of the customer.
    async fn refuse(&self, identity: &Identity, denial: &Denial) -> Error {
        let seen = Box::pin(self.seen_by(&self.owned.view(), Reader::new(identity, &self.name), None)).await;
        let error = denial.error(Instant::now());
        self.rooms.metrics.limited(denial.label());
        if seen.is_ok_and(|room| !room.visibility.is_admitted()) {
            return match error.retry_after_ms {
                // An earlier attempt may be in flight, behind a new grant.
                Some(ms) => Error { message: format!("a limit is reached; try again in {ms} ms"), ..error },
                None => errors::no_grant(Action::Publish),
            };
        }
        self.rooms.customers.ledger.count(denial);
        if !error.retry {
            // Transports note `rate_limited` themselves.
            self.rooms.customers.note_refusal(identity.user(), &error);
        }
        error
    }

    async fn charge(&self, identity: &Identity, bounds: &[Bound], load: Load) -> Result<Reservation, Denial> {
        let ledger = &self.rooms.customers.ledger;
        let until = Instant::now() + MEASURE_WAIT;
        let mut may_wait = true;
        loop {
            // Before the check, so that no round is missed.
            let measured = ledger.measured.notified();
            match ledger.admit(identity.user(), bounds, load, may_wait) {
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
