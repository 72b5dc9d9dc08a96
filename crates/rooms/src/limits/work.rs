//! The work that each user causes at this node: rows that its reads examine, and items that its writes rewrite or trim.
//!
//! Work is known only afterwards. So a command is charged when it is done, and a user in debt has to wait. The room's owner does both,
//! whichever node the user is connected to. A subscription's node charges the pages of the log that it reads.
//! [`roomkeeper_room::work`] defines the unit.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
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

/// The debts of a node's users.
pub(crate) struct WorkAccounts {
    rate: CurrentRate,
    users: Buckets<UserId>,
    limited: Limited,
}

impl WorkAccounts {
    pub(super) fn new(limited: Limited) -> Arc<Self> {
        Arc::new(Self { rate: CurrentRate::default(), users: Buckets::new(), limited })
    }

    pub(super) fn set_rate(&self, units_per_second: u32) {
        self.rate.set(units_per_second);
    }

    pub(crate) fn is_limited(&self) -> bool {
        self.rate.get().is_some()
    }

    pub(super) fn sweep(&self, now: Instant) {
        self.users.sweep(now);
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
                    accounts.charge(user, *units);
                }
            }
        }
    }

    pub(crate) fn charge(&self, user: &UserId, units: u64) {
        if let Some(rate) = self.rate.get().filter(|_| units > 0) {
            self.users.owe(user, rate, units, Instant::now());
        }
    }

    /// Charges a scan of so many rows, with so many bytes in all.
    pub(crate) fn charge_scan(&self, user: &UserId, rows: usize, bytes: usize) {
        self.charge(user, (bytes as u64).max(rows as u64 * SCANNED_ROW_BYTES) / UNIT_BYTES);
    }

    /// How long the user has to wait.
    pub(crate) fn debt(&self, user: &UserId, now: Instant) -> Duration {
        if self.is_limited() { self.users.debt(user, now) } else { Duration::ZERO }
    }

    /// Refuses a user whose debt is too long to wait for. Returns the debt of any other.
    pub(crate) fn check(&self, user: &UserId, now: Instant) -> Result<Duration, Exceeded> {
        let debt = self.debt(user, now);
        match self.rate.get().filter(|_| debt > PAUSE_MAX) {
            Some(rate) => {
                self.limited.of(WORK.kind).inc();
                Err(Exceeded { bound: WORK, most: rate.per_second(), wait: Some(debt) })
            }
            None => Ok(debt),
        }
    }

    /// Waits for a short debt, and returns the bill for a read.
    pub(crate) async fn admit_read(self: &Arc<Self>, user: &UserId) -> Result<Arc<Bill>, Exceeded> {
        let debt = self.check(user, Instant::now())?;
        if !debt.is_zero() {
            sleep(debt).await;
        }
        Ok(self.bill(vec![user.clone()]))
    }

    /// A bill that these users share.
    pub(crate) fn bill(self: &Arc<Self>, users: Vec<UserId>) -> Arc<Bill> {
        Arc::new(Bill { accounts: self.clone(), users, bytes: AtomicU64::new(0) })
    }
}

/// Counts the work of one read, and charges it when its last view is dropped. So a client does not avoid the charge by disconnecting.
pub(crate) struct Bill {
    accounts: Arc<WorkAccounts>,
    users: Vec<UserId>,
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
        let share = self.units().checked_div(self.users.len() as u64).unwrap_or_default();
        for user in &self.users {
            self.accounts.charge(user, share.saturating_sub(FREE_UNITS));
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
