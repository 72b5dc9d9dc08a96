//! The rates of messages. The client's node counts them for a connection and a user, and the owner counts them for a room.
//!
//! A sender pays for every attempt. A room pays only for writes that take effect: see [`Admitted`](crate::admitted::Admitted).

use std::sync::Arc;

use roomkeeper_fair::{Buckets, CurrentRate, Rate};
use roomkeeper_host::metrics::Limit;
use roomkeeper_types::{RoomName, UserId};
use tokio::time::Instant;

use super::{Bound, Exceeded, Limiter, Meter};

const CONNECTION: Bound = Bound::new(Limit::ConnectionMessages, "messages per second of one connection");
const USER: Bound = Bound::new(Limit::UserMessages, "messages per second of one user");
const ROOM: Bound = Bound::new(Limit::RoomMessages, "messages per second to one room");

/// What the rooms of this owner have used.
pub(super) struct RoomRates {
    pub(super) rate: CurrentRate,
    rooms: Buckets<RoomName>,
    /// Each sender's messages that a room was refunded for.
    refunded: Buckets<(RoomName, UserId)>,
}

impl RoomRates {
    pub(super) fn new() -> Arc<Self> {
        Arc::new(Self {
            rate: CurrentRate::default(),
            rooms: Buckets::default(),
            refunded: Buckets::default(),
        })
    }

    pub(super) fn sweep(&self, now: Instant) {
        self.rooms.sweep(now);
        self.refunded.sweep(now);
    }
}

/// A write's part of its room's rate. Dropping it charges the sender instead.
pub struct RoomCharge {
    rates: Arc<RoomRates>,
    rate: Rate,
    sender: (RoomName, UserId),
    /// Messages that the room has paid for, at most a second's worth.
    paid: u64,
    unpaid: u64,
    is_committed: bool,
}

impl RoomCharge {
    /// Charges the room for all messages.
    pub(crate) fn commit(mut self) {
        self.is_committed = true;
        if self.unpaid > 0 {
            self.rates.rooms.owe(&self.sender.0, self.rate, self.unpaid, Instant::now());
        }
    }
}

impl Drop for RoomCharge {
    fn drop(&mut self) {
        if !self.is_committed {
            self.rates.refunded.owe(&self.sender, self.rate, self.paid + self.unpaid, Instant::now());
            self.rates.rooms.put_back(&self.sender.0, self.rate, self.paid);
        }
    }
}

/// The limit that has refused a sender's write to a room. It refuses the later ones too, so that none overtakes the retry.
#[derive(Debug, Clone, Copy, Default)]
pub struct Pause(Option<(Exceeded, Instant)>);

impl Pause {
    /// Lasts until the refused write may be sent again.
    #[must_use]
    pub fn after(exceeded: Exceeded, now: Instant) -> Self {
        Self(exceeded.until(now).map(|until| (exceeded, until)))
    }

    /// Whether it still refuses writes.
    #[must_use]
    pub fn is_active(self, now: Instant) -> bool {
        self.0.is_some_and(|(_, until)| now < until)
    }

    /// Refuses a write during the pause.
    ///
    /// # Errors
    /// The limit, with the time that is left.
    pub fn check(self, limiter: &Limiter, now: Instant) -> Result<(), Exceeded> {
        let Some((exceeded, until)) = self.0.filter(|_| self.is_active(now)) else { return Ok(()) };
        limiter.limited.of(exceeded.bound.kind).inc();
        Err(Exceeded { wait: Some(until - now), ..exceeded })
    }
}

impl Limiter {
    /// Counts messages against the rates of their connection and their user, or against neither if one is exceeded.
    ///
    /// # Errors
    /// A rate is exceeded.
    pub fn charge_sender(
        &self,
        meter: Option<&Meter>,
        user: &UserId,
        messages: usize,
        now: Instant,
    ) -> Result<(), Exceeded> {
        let amount = messages as u64;
        let connection = meter.zip(self.messages.get());
        if let Some((meter, rate)) = connection {
            let taken = meter.messages.lock().take(rate, amount, now);
            taken.map_err(|wait| self.exceeded(CONNECTION, rate, wait))?;
        }
        if let Some(rate) = self.user_messages.get()
            && let Err(wait) = self.users.take(user, rate, amount, now)
        {
            if let Some((meter, rate)) = connection {
                meter.messages.lock().put_back(rate, amount);
            }
            return Err(self.exceeded(USER, rate, wait));
        }
        Ok(())
    }

    /// Counts messages against their room's rate. `None`: rooms have no rate.
    pub fn charge_room(
        &self,
        room: &RoomName,
        user: &UserId,
        messages: usize,
        now: Instant,
    ) -> Result<Option<RoomCharge>, Exceeded> {
        let rates = &self.rooms;
        let Some(rate) = rates.rate.get() else { return Ok(None) };
        let sender = (room.clone(), user.clone());
        let debt = rates.refunded.debt(&sender, now);
        if !debt.is_zero() {
            return Err(self.exceeded(ROOM, rate, debt));
        }
        let paid = (messages as u64).min(rate.per_second().into());
        rates.rooms.take(room, rate, paid, now).map_err(|wait| self.exceeded(ROOM, rate, wait))?;
        Ok(Some(RoomCharge {
            rates: rates.clone(),
            rate,
            sender,
            paid,
            unpaid: messages as u64 - paid,
            is_committed: false,
        }))
    }
}

#[cfg(test)]
mod tests {
    use roomkeeper_protocol::Error;

    use super::*;
    use roomkeeper_host::config::{GatewayConfig, RateLimits};
    use roomkeeper_host::metrics::Limited;

    fn limiter(rates: RateLimits) -> Limiter {
        Limiter::new(&GatewayConfig { rates, ..GatewayConfig::default() }, 100, Limited::default())
    }

    #[tokio::test(start_paused = true)]
    async fn messages_that_the_users_rate_refuses_cost_the_connection_nothing() {
        let limiter =
            limiter(RateLimits { messages_per_connection: 10, messages_per_user: 5, ..RateLimits::NONE });
        let meter = Meter::default();
        let send = |user: &str| {
            let charged = limiter.charge_sender(Some(&meter), &user.parse().unwrap(), 5, Instant::now());
            charged.map_err(|exceeded| Error::from(exceeded).message)
        };
        send("ann").unwrap();
        assert!(send("ann").unwrap_err().contains("one user: at most 5"));
        send("bob").unwrap();
        assert!(send("cat").unwrap_err().contains("one connection: at most 10"));
    }

    #[tokio::test(start_paused = true)]
    async fn large_batch_indebts_its_room_if_it_is_stored_and_its_sender_otherwise() {
        let limiter = limiter(RateLimits { messages_per_room: 10, ..RateLimits::NONE });
        let send = |user: &str, messages| {
            limiter.charge_room(&"a".parse().unwrap(), &user.parse().unwrap(), messages, Instant::now())
        };
        let wait_ms = |user| send(user, 1).err().and_then(|exceeded| Error::from(exceeded).retry_after_ms);
        let undecided = send("eve", 1_000).unwrap().unwrap();
        assert_eq!(wait_ms("bob"), Some(100));
        drop(undecided);
        assert_eq!(wait_ms("eve"), Some(99_000));
        send("ann", 1_000).unwrap().unwrap().commit();
        assert_eq!(wait_ms("bob"), Some(99_100));
    }
}
