//! The work that each user causes at this node: rows that its reads examine, and items that its writes rewrite or trim.
//!
//! Work is known only afterwards. So a command is charged when it is done, and a user in debt has to wait. The room's owner does both,
//! whichever node the user is connected to. A subscription's node charges the pages of the log that it reads.
//! [`roomkeeper_room::work`] defines the unit.
//!
//! Visitors share one name and may open any number of connections, so an account for each would bound nothing. They have two accounts
//! instead. A connection that has read more than its share uses the second one, and so cannot delay the ordinary visitors.

use std::num::NonZeroU32;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use roomkeeper_auth::Identity;
use roomkeeper_room::work::{FREE_UNITS, UNIT_BYTES};
use roomkeeper_room::{Effect, Rows, RowsError, Visitor};
use roomkeeper_types::{ShardId, UserId};
use tokio::time::{Instant, sleep};

use super::bucket::{Buckets, CurrentRate};
use super::{Bound, Exceeded};
use crate::host::{Host, Route, View};
use crate::metrics::{Limit, Limited};

const WORK: Bound = Bound { kind: Limit::UserWork, what: "units of work per second of one user" };
/// A debt that is paid within this time refuses nothing. So a client that sends one ordinary read at a time is only slowed down.
const PAUSE_MAX: Duration = Duration::from_millis(400);
/// A row of a scan costs at least as much as these bytes.
const SCANNED_ROW_BYTES: u64 = 256;
/// A visitor's connection is heavy while it has read more than this part of a user's rate allows.
const VISIT_PART: u64 = 100;

/// Who pays for a read.
pub(crate) struct Payer {
    pub(crate) user: UserId,
    visit: Option<NonZeroU32>,
}

impl Payer {
    pub(crate) fn of(reader: &Identity) -> Self {
        Self { user: reader.user().clone(), visit: reader.visit() }
    }
}

/// The debts of a node's users.
pub(crate) struct WorkAccounts {
    rate: CurrentRate,
    users: Buckets<UserId>,
    /// Takes the place of `users` for the reads of heavy connections.
    heavy: Buckets<UserId>,
    /// What each visitor's connection has read, times [`VISIT_PART`].
    visits: Buckets<NonZeroU32>,
    limited: Limited,
}

impl WorkAccounts {
    pub(super) fn new(limited: Limited) -> Arc<Self> {
        Arc::new(Self {
            rate: CurrentRate::default(),
            users: Buckets::new(),
            heavy: Buckets::new(),
            visits: Buckets::new(),
            limited,
        })
    }

    pub(super) fn set_rate(&self, units_per_second: u32) {
        self.rate.set(units_per_second);
    }

    pub(crate) fn is_limited(&self) -> bool {
        self.rate.get().is_some()
    }

    pub(super) fn sweep(&self, now: Instant) {
        self.users.sweep(now);
        self.heavy.sweep(now);
        self.visits.sweep(now);
    }

    /// A listener that charges the work of the entries that this node applies as their owner. A follower may be replaying old ones.
    pub(crate) fn charge_writes(
        self: &Arc<Self>,
        host: &Arc<dyn Host>,
    ) -> impl Fn(ShardId, &[Effect]) + Send + Sync + use<> {
        let accounts = Arc::downgrade(self);
        let host = Arc::downgrade(host);
        move |shard, effects| {
            for effect in effects {
                if let Effect::Worked { user, units } = effect
                    && let Some((accounts, host)) = accounts.upgrade().zip(host.upgrade())
                    && matches!(host.route(shard), Route::Owned(_))
                {
                    accounts.charge(&Payer { user: user.clone(), visit: None }, *units);
                }
            }
        }
    }

    fn charge(&self, payer: &Payer, units: u64) {
        let Some(rate) = self.rate.get().filter(|_| units > 0) else { return };
        let now = Instant::now();
        // The read that makes a connection heavy is still an ordinary one, or reconnecting would avoid every debt.
        self.accounts_of(payer, now).owe(&payer.user, rate, units, now);
        if let Some(visit) = &payer.visit {
            self.visits.owe(visit, rate, units.saturating_mul(VISIT_PART), now);
        }
    }

    fn accounts_of(&self, payer: &Payer, now: Instant) -> &Buckets<UserId> {
        let is_heavy = payer.visit.is_some_and(|visit| !self.visits.debt(&visit, now).is_zero());
        if is_heavy { &self.heavy } else { &self.users }
    }

    /// Charges a scan of so many rows, with so many bytes in all.
    pub(crate) fn charge_scan(&self, payer: &Payer, rows: usize, bytes: usize) {
        self.charge(payer, (bytes as u64).max(rows as u64 * SCANNED_ROW_BYTES) / UNIT_BYTES);
    }

    /// How long a read has to wait.
    pub(crate) fn read_debt(&self, payer: &Payer, now: Instant) -> Duration {
        if self.is_limited() { self.accounts_of(payer, now).debt(&payer.user, now) } else { Duration::ZERO }
    }

    /// How long the user's writes have to wait.
    pub(crate) fn debt(&self, user: &UserId, now: Instant) -> Duration {
        if self.is_limited() { self.users.debt(user, now) } else { Duration::ZERO }
    }

    /// Refuses a user whose debt is too long to wait for. Returns the debt of any other.
    pub(crate) fn check(&self, user: &UserId, now: Instant) -> Result<Duration, Exceeded> {
        self.check_debt(self.debt(user, now))
    }

    fn check_debt(&self, debt: Duration) -> Result<Duration, Exceeded> {
        match self.rate.get().filter(|_| debt > PAUSE_MAX) {
            Some(rate) => {
                self.limited.of(WORK.kind).inc();
                Err(Exceeded { bound: WORK, most: rate.per_second(), wait: Some(debt) })
            }
            None => Ok(debt),
        }
    }

    /// Waits for a short debt, and returns the bill for a read.
    pub(crate) async fn admit_read(self: &Arc<Self>, payer: Payer) -> Result<Arc<Bill>, Exceeded> {
        let debt = self.check_debt(self.read_debt(&payer, Instant::now()))?;
        if !debt.is_zero() {
            sleep(debt).await;
        }
        Ok(self.bill_of(vec![payer]))
    }

    /// A bill that these users share.
    pub(crate) fn bill(self: &Arc<Self>, users: Vec<UserId>) -> Arc<Bill> {
        self.bill_of(users.into_iter().map(|user| Payer { user, visit: None }).collect())
    }

    fn bill_of(self: &Arc<Self>, payers: Vec<Payer>) -> Arc<Bill> {
        Arc::new(Bill { accounts: self.clone(), payers, bytes: AtomicU64::new(0) })
    }
}

/// Counts the work of one read, and charges it when its last view is dropped. So a client does not avoid the charge by disconnecting.
pub(crate) struct Bill {
    accounts: Arc<WorkAccounts>,
    payers: Vec<Payer>,
    /// The work so far, in bytes.
    bytes: AtomicU64,
}

impl Bill {
    /// The same rows. Reading them adds to this bill.
    pub(crate) fn meter(self: &Arc<Self>, rows: View) -> View {
        View::new(MeteredRows { rows, bill: self.clone() })
    }

    pub(crate) fn units(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed) / UNIT_BYTES
    }

    fn add(&self, bytes: u64) {
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
    }
}

impl Drop for Bill {
    fn drop(&mut self) {
        let share = self.units().checked_div(self.payers.len() as u64).unwrap_or_default();
        for payer in &self.payers {
            self.accounts.charge(payer, share.saturating_sub(FREE_UNITS));
        }
    }
}

struct MeteredRows {
    rows: View,
    bill: Arc<Bill>,
}

impl MeteredRows {
    fn counting<'v>(&'v self, visit: Visitor<'v>) -> impl FnMut(&[u8], &[u8]) -> ControlFlow<()> + 'v {
        self.bill.add(UNIT_BYTES);
        move |key, value| {
            self.bill.add(SCANNED_ROW_BYTES.max(value.len() as u64));
            visit(key, value)
        }
    }
}

impl Rows for MeteredRows {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, RowsError> {
        let value = self.rows.get(key)?;
        self.bill.add(UNIT_BYTES + value.as_ref().map_or(0, |value| value.len() as u64));
        Ok(value)
    }

    fn scan(&self, from: &[u8], to: &[u8], visit: Visitor<'_>) -> Result<(), RowsError> {
        self.rows.scan(from, to, &mut self.counting(visit))
    }

    fn scan_back(&self, from: &[u8], to: &[u8], visit: Visitor<'_>) -> Result<(), RowsError> {
        self.rows.scan_back(from, to, &mut self.counting(visit))
    }
}
