//! Rate limits for unauthenticated clients: on new sessions, each of which uses disk space until it ends, and on requests to identity
//! providers.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use roomkeeper_fair::Mutex;
use roomkeeper_host::metrics::Limit;
use tokio::time::Instant;

use super::{Bound, Exceeded, Limiter};

const HOUR: Duration = Duration::from_secs(60 * 60);
const MINUTE: Duration = Duration::from_secs(60);

const ADDRESS: Bound = Bound::new(Limit::AddressSessions, "new sessions an hour from one address");
const NODE: Bound = Bound::new(Limit::NodeSessions, "new sessions an hour at this node");
const ADDRESS_SIGN_INS: Bound =
    Bound::new(Limit::SignIns, "requests to identity providers a minute from one address");
const NODE_SIGN_INS: Bound =
    Bound::new(Limit::SignIns, "requests to identity providers a minute at this node");
/// Signing in at a terminal takes twelve a minute, and each open page one whenever its token is about to expire.
const SIGN_INS_PER_ADDRESS: u32 = 120;
const SIGN_INS_PER_NODE: u32 = 1_200;

/// What began lately.
#[derive(Debug)]
pub(super) struct Starts {
    /// The time for which the limits are meant.
    period: Duration,
    /// How many within that time; 0: any number.
    per_address: (Bound, AtomicU32),
    per_node: (Bound, AtomicU32),
    used: Mutex<Used>,
}

/// Each as the time at which nothing of it is used any more, as a [`Bucket`](super::Bucket).
#[derive(Debug, Default)]
struct Used {
    node: Option<Instant>,
    addresses: HashMap<IpAddr, Instant>,
}

impl Starts {
    /// Sessions of apps.
    pub(super) fn of_sessions(per_address: u32, per_node: u32) -> Self {
        Self::new(HOUR, (ADDRESS, per_address), (NODE, per_node))
    }

    /// Requests to identity providers.
    pub(super) fn of_sign_ins() -> Self {
        let per_address = (ADDRESS_SIGN_INS, SIGN_INS_PER_ADDRESS);
        Self::new(MINUTE, per_address, (NODE_SIGN_INS, SIGN_INS_PER_NODE))
    }

    fn new(period: Duration, per_address: (Bound, u32), per_node: (Bound, u32)) -> Self {
        let [per_address, per_node] = [per_address, per_node].map(|(bound, most)| (bound, most.into()));
        Self { period, per_address, per_node, used: Mutex::default() }
    }

    pub(super) fn set_most(&self, per_address: u32, per_node: u32) {
        self.per_address.1.store(per_address, Ordering::Relaxed);
        self.per_node.1.store(per_node, Ordering::Relaxed);
    }

    /// Counts one more, or nothing if there were too many.
    fn take(&self, address: Option<IpAddr>, now: Instant) -> Result<(), Exceeded> {
        let mut used = self.used.lock();
        let take = |free_at, (bound, most): &(Bound, AtomicU32)| {
            let (bound, most) = (*bound, most.load(Ordering::Relaxed));
            take(free_at, (most, self.period), now).map_err(|wait| Exceeded { bound, most, wait: Some(wait) })
        };
        let node = take(used.node, &self.per_node)?;
        if let Some(address) = address
            && let Some(free_at) = take(used.addresses.get(&address).copied(), &self.per_address)?
        {
            used.addresses.insert(address, free_at);
        }
        used.node = node;
        Ok(())
    }

    /// Forgets addresses that have not begun any for long enough.
    pub(super) fn sweep(&self, now: Instant) {
        self.used.lock().addresses.retain(|_, free_at| *free_at > now);
    }
}

/// Takes one of `most` within a time. Returns when all are free again.
///
/// # Errors
/// None is left: when there will be one.
fn take(
    free_at: Option<Instant>,
    (most, period): (u32, Duration),
    now: Instant,
) -> Result<Option<Instant>, Duration> {
    if most == 0 {
        return Ok(None);
    }
    let after = free_at.map_or(Duration::ZERO, |at| at.saturating_duration_since(now)) + period / most;
    match after.saturating_sub(period) {
        Duration::ZERO => Ok(Some(now + after)),
        wait => Err(wait),
    }
}

impl Limiter {
    /// Counts a session that begins. `address`: that of its client, unless many share it.
    ///
    /// # Errors
    /// There were too many within the last hour.
    pub fn begin_session(&self, address: Option<IpAddr>, now: Instant) -> Result<(), Exceeded> {
        self.count_start(&self.sessions, address, now)
    }

    /// Counts a request to an identity provider. `address`: that of its client, unless many share it.
    ///
    /// # Errors
    /// There were too many within the last minute.
    pub fn sign_in(&self, address: Option<IpAddr>, now: Instant) -> Result<(), Exceeded> {
        self.count_start(&self.sign_ins, address, now)
    }

    fn count_start(&self, starts: &Starts, address: Option<IpAddr>, now: Instant) -> Result<(), Exceeded> {
        starts.take(address, now).inspect_err(|exceeded| {
            self.limited.of(exceeded.bound.kind).inc();
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sessions_of_one_address_and_of_all_have_a_bound_that_recovers() {
        let (starts, now) = (Starts::of_sessions(3, 5), Instant::now());
        let [ann, bob, eve] = [1, 2, 3].map(|last| Some(IpAddr::from([10, 0, 0, last])));
        for _ in 0..3 {
            assert_eq!(starts.take(ann, now), Ok(()));
        }
        let exceeded = starts.take(ann, now).unwrap_err();
        assert_eq!((exceeded.bound, exceeded.wait), (ADDRESS, Some(HOUR / 3)));
        assert_eq!(starts.take(bob, now), Ok(()));
        // A shared address has no limit of its own.
        assert_eq!(starts.take(None, now), Ok(()));
        assert_eq!(starts.take(eve, now).unwrap_err().bound, NODE);
        assert_eq!(starts.take(ann, now + HOUR / 3), Ok(()));
        starts.sweep(now + HOUR / 2);
        assert_eq!(starts.used.lock().addresses.len(), 1, "bob's are free again");
        let any = Starts::of_sessions(0, 0);
        assert!((0..100_000).all(|_| any.take(ann, now).is_ok()) && any.used.lock().addresses.is_empty());
    }

    #[test]
    fn stranger_cannot_make_a_node_flood_a_provider_or_keep_others_from_signing_in() {
        let (starts, now) = (Starts::of_sign_ins(), Instant::now());
        let [ann, eve] = [1, 2].map(|last| Some(IpAddr::from([10, 0, 0, last])));
        let asked = (0..100_000).filter(|_| starts.take(eve, now).is_ok()).count();
        assert_eq!(asked, SIGN_INS_PER_ADDRESS as usize);
        assert_eq!(starts.take(ann, now), Ok(()));
        assert_eq!(starts.take(eve, now + MINUTE / SIGN_INS_PER_ADDRESS), Ok(()));
    }
}
