//! The work that each user causes at this node: rows that its reads examine, and items that its writes rewrite or trim.
//!
//! Work is known only afterwards. So a command is charged when it is done, and a user in debt has to wait. The room's owner does both,
//! whichever node the user is connected to. A subscription's node charges the pages of the log that it reads.
//! [`roomkeeper_room::work`] defines the unit. Only a few commands of a user that may be expensive run at once, so that
//! the later ones meet their debt.
//!
//! Visitors share one name and may open any number of connections, so an account for each would bound nothing. They have two accounts
//! instead. A connection that has read more than its share uses the second one, and so cannot delay the ordinary visitors.

use std::num::NonZeroU32;
use std::ops::ControlFlow;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use roomkeeper_auth::Identity;
use roomkeeper_fair::{Buckets, CurrentRate, KeyedPermit, KeyedSemaphore, Rate};
use roomkeeper_host::metrics::{Limit, Limited};
use roomkeeper_host::{Host, Route, View};
use roomkeeper_protocol::Publish;
use roomkeeper_room::work::{FREE_UNITS, UNIT_BYTES};
use roomkeeper_room::{Effect, Rows, RowsError, Visitor};
use roomkeeper_types::{ItemKind, ShardId, UserId};
use tokio::time::{Instant, sleep, timeout};

use super::{Bound, Exceeded};

const WORK: Bound = Bound::new(Limit::UserWork, "units of work per second of one user");
/// A debt that is paid within this time refuses nothing. So a client that sends one ordinary read at a time is only slowed down.
const PAUSE_MAX: Duration = Duration::from_millis(400);
/// A row of a scan costs at least as much as these bytes.
const SCANNED_ROW_BYTES: u64 = 256;
/// An item of a backlog costs at least as much as these bytes, because it is also encoded and sent.
const DELIVERED_ITEM_BYTES: u64 = 1 << 10;
/// The work of a write counts this often: three replicas do it, and rewriting an item takes longer than reading it.
const WRITE_FACTOR: u64 = 4;
/// The commands of one account that may be expensive and run at once.
const TURNS: u32 = 16;
/// A visitor's connection is heavy while it has read more than this part of a user's rate allows.
const VISIT_PART: u64 = 100;

/// The right to run a command that may be expensive. Drop it after the command is charged.
pub(crate) type Turn = KeyedPermit;

/// Who pays for a read.
pub struct Payer {
    /// Whose account is charged.
    pub user: UserId,
    /// The connection, if the user is a visitor.
    pub visit: Option<NonZeroU32>,
}

impl Payer {
    /// Who pays for this reader's work.
    pub fn of(reader: &Identity) -> Self {
        Self { user: reader.user().clone(), visit: reader.visit() }
    }
}

/// Whether a publish may be expensive because of its targets. The one target of a single edit is not.
pub fn needs_turn(publish: &Publish) -> bool {
    let kind = publish.kind();
    kind == ItemKind::Redaction || (kind == ItemKind::Edit && publish.messages.len() > 1)
}

/// Whose debt a command meets.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Account {
    /// Who pays.
    pub user: UserId,
    /// Set for the reads of heavy connections.
    pub is_heavy: bool,
}

/// The debts of a node's users.
pub struct WorkAccounts {
    rate: CurrentRate,
    debts: Buckets<Account>,
    turns: KeyedSemaphore<Account>,
    /// What each visitor's connection has read, times [`VISIT_PART`].
    visits: Buckets<NonZeroU32>,
    limited: Limited,
}

impl WorkAccounts {
    pub(super) fn new(limited: Limited) -> Arc<Self> {
        Arc::new(Self {
            rate: CurrentRate::default(),
            debts: Buckets::default(),
            turns: KeyedSemaphore::new(TURNS),
            visits: Buckets::default(),
            limited,
        })
    }

    pub(super) fn set_rate(&self, units_per_second: u32) {
        self.rate.set(units_per_second);
    }

    /// Whether users' work has a limit.
    pub fn is_limited(&self) -> bool {
        self.rate.get().is_some()
    }

    pub(super) fn sweep(&self, now: Instant) {
        // A command that waits for its turn looks this far back.
        self.debts.sweep(now - PAUSE_MAX);
        self.visits.sweep(now);
    }

    /// A listener that charges the work of the entries that this node applies as their owner. A follower may be replaying old ones.
    pub fn charge_writes(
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
                    accounts.charge(&Payer { user: user.clone(), visit: None }, units * WRITE_FACTOR);
                }
            }
        }
    }

    fn charge(&self, payer: &Payer, units: u64) {
        let Some(rate) = self.rate.get().filter(|_| units > 0) else { return };
        let now = Instant::now();
        // The read that makes a connection heavy is still an ordinary one, or reconnecting would avoid every debt.
        let account = self.account_of(payer, now);
        self.debts.owe(&account, rate, units, now);
        if let Some(visit) = &payer.visit {
            self.visits.owe(visit, rate, units.saturating_mul(VISIT_PART), now);
        }
    }

    /// The account in which the payer waits. A visit that is in debt waits apart from the user's other ones.
    pub fn account_of(&self, payer: &Payer, now: Instant) -> Account {
        let is_heavy = payer.visit.is_some_and(|visit| !self.visits.debt(&visit, now).is_zero());
        Account { user: payer.user.clone(), is_heavy }
    }

    /// Charges a page of a backlog with so many items, and so many bytes in all.
    pub fn charge_backlog(&self, payer: &Payer, items: usize, bytes: usize) {
        self.charge(payer, (bytes as u64).max(items as u64 * DELIVERED_ITEM_BYTES) / UNIT_BYTES);
    }

    fn debt_of(&self, account: &Account, now: Instant) -> Duration {
        if self.is_limited() { self.debts.debt(account, now) } else { Duration::ZERO }
    }

    /// How long a read has to wait.
    pub fn read_debt(&self, payer: &Payer, now: Instant) -> Duration {
        self.debt_of(&self.account_of(payer, now), now)
    }

    /// How long the user's writes have to wait.
    pub fn debt(&self, user: &UserId, now: Instant) -> Duration {
        self.debt_of(&Account { user: user.clone(), is_heavy: false }, now)
    }

    /// Refuses the write of a user whose debt is too long to wait for.
    pub fn check(&self, user: &UserId, now: Instant) -> Result<(), Exceeded> {
        self.check_debt(self.debt(user, now))
    }

    /// Refuses the watch of a user whose debt is too long to wait for. A watch takes no turn.
    pub fn check_read(&self, payer: &Payer, now: Instant) -> Result<(), Exceeded> {
        self.check_debt(self.read_debt(payer, now))
    }

    fn check_debt(&self, debt: Duration) -> Result<(), Exceeded> {
        match self.rate.get().filter(|_| debt > PAUSE_MAX) {
            Some(rate) => Err(self.refuse(rate, debt)),
            None => Ok(()),
        }
    }

    fn refuse(&self, rate: Rate, wait: Duration) -> Exceeded {
        WORK.refuse(&self.limited, rate.per_second(), wait)
    }

    /// Waits for the account's turn and for a short debt.
    ///
    /// `None`: work has no limit, or the earlier commands are slow without being charged. Then they wait for an election, a disk or an app,
    /// and must not hold up the user's other rooms.
    async fn take_turn(&self, account: Account) -> Result<Option<Turn>, Exceeded> {
        let Some(rate) = self.rate.get() else { return Ok(None) };
        let debt = || {
            let debt = self.debts.debt(&account, Instant::now());
            self.check_debt(debt).map(|()| debt)
        };
        debt()?;
        let mut queued = pin!(self.turns.acquire(account.clone(), 1));
        let turn = loop {
            let began = Instant::now();
            if let Ok(turn) = timeout(PAUSE_MAX, &mut queued).await {
                break turn;
            }
            if !debt()?.is_zero() {
                return Err(self.refuse(rate, PAUSE_MAX));
            }
            if self.debts.is_full_since(&account, began) {
                return Ok(None);
            }
        };
        let debt = debt()?;
        if !debt.is_zero() {
            sleep(debt).await;
        }
        Ok(Some(turn))
    }

    /// Waits until the user may make a publish that [needs a turn](needs_turn). Keep the turn until the log has decided.
    pub async fn admit_write(&self, user: UserId) -> Result<Option<Turn>, Exceeded> {
        self.take_turn(Account { user, is_heavy: false }).await
    }

    /// Waits until a read may run, and returns its bill.
    pub async fn admit_read(self: &Arc<Self>, payer: Payer) -> Result<Arc<Bill>, Exceeded> {
        let turn = self.take_turn(self.account_of(&payer, Instant::now())).await?;
        Ok(Arc::new(Bill {
            accounts: self.clone(),
            payers: vec![payer],
            bytes: AtomicU64::new(0),
            _turn: turn,
        }))
    }

    /// A bill that these users share.
    pub fn bill(self: &Arc<Self>, payers: Vec<Payer>) -> Arc<Bill> {
        Arc::new(Bill { accounts: self.clone(), payers, bytes: AtomicU64::new(0), _turn: None })
    }
}

/// Counts the work of one read, and charges it when its last view is dropped. So a client does not avoid the charge by disconnecting.
pub struct Bill {
    accounts: Arc<WorkAccounts>,
    payers: Vec<Payer>,
    /// The work so far, in bytes.
    bytes: AtomicU64,
    /// Ends after the charge.
    _turn: Option<Turn>,
}

impl Bill {
    /// Wraps the rows, so that reading them adds to this bill and takes [steps](roomkeeper_fair::Steps).
    pub fn meter(self: &Arc<Self>, rows: View) -> View {
        View::new(MeteredRows { rows, bill: self.clone() })
    }

    /// The user in whose name the read queues.
    pub fn user(&self) -> Option<&UserId> {
        self.payers.first().map(|payer| &payer.user)
    }

    /// The work so far.
    pub fn units(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed) / UNIT_BYTES
    }

    /// Counts bytes that were read, also against the reader's turn.
    pub fn add(&self, bytes: u64) {
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
        roomkeeper_fair::spend(u32::try_from(bytes / UNIT_BYTES).unwrap_or(u32::MAX).max(1));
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

#[cfg(test)]
mod tests {
    use futures::future::join_all;

    use super::*;

    const RATE: u32 = 1_000;

    fn accounts() -> Arc<WorkAccounts> {
        let accounts = WorkAccounts::new(Limited::default());
        accounts.set_rate(RATE);
        accounts
    }

    fn eve() -> UserId {
        "eve".parse().unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn flood_that_a_slow_node_serves_below_the_rate_keeps_taking_turns() {
        let accounts = accounts();
        let shard = tokio::sync::Mutex::new(());
        let write = async || {
            let turn = accounts.admit_write(eve()).await.unwrap();
            let _applying = shard.lock().await;
            sleep(PAUSE_MAX / 2).await;
            accounts.sweep(Instant::now());
            accounts.charge(&Payer { user: eve(), visit: None }, u64::from(RATE) / 100);
            turn.is_some()
        };
        let had_turns = join_all((0..4 * TURNS).map(|_| write())).await;
        assert!(had_turns.iter().all(|had_turn| *had_turn), "{had_turns:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn stalled_commands_hold_up_a_later_one_only_briefly() {
        let accounts = accounts();
        let _stalled = join_all((0..TURNS).map(|_| accounts.admit_write(eve()))).await;
        let began = Instant::now();
        assert!(accounts.admit_write(eve()).await.unwrap().is_none());
        assert_eq!(began.elapsed(), PAUSE_MAX);
    }
}
