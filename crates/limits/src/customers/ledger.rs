//! All accounts of one node: admits commands, and tracks which accounts the other nodes have to be asked about.

use std::collections::{HashMap, HashSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use arc_swap::ArcSwap;
use roomkeeper_fair::Mutex;
use roomkeeper_host::errors::LOG_TARGET;
use roomkeeper_host::metrics::Limit as LimitLabel;
use roomkeeper_protocol::{Cause, Error, ErrorCode};
use roomkeeper_types::{RoomName, UserId};
use tokio::sync::Notify;
use tokio::time::Instant;

use super::account::{Account, Advance, Findings, Load, Space};
use super::rules::{AccountId, Bound, Rules};

/// How long an account outlasts its last command …
const IDLE: Duration = Duration::from_secs(600);
/// … and how long if there are more than [`CROWDED`] accounts.
const IDLE_IF_CROWDED: Duration = Duration::from_secs(5);
const CROWDED: usize = 100_000;
/// Accounts that one round asks about.
const ROUND_MAX: usize = 1_000;
/// When to retry a command whose account could not be measured in time.
const UNMEASURED_WAIT: Duration = Duration::from_millis(500);

/// The limits, and this node's accounts.
#[derive(Default)]
pub struct Ledger {
    pub(super) rules: ArcSwap<Rules>,
    /// How many nodes the cluster has.
    pub(super) nodes: AtomicU64,
    state: Mutex<State>,
    /// Notified when an account is due.
    pub(super) due: Notify,
    /// Notifies all waiters when a round has ended.
    pub measured: Notify,
}

#[derive(Default)]
struct State {
    accounts: HashMap<AccountId, Account>,
    /// Accounts for the next rounds, each once. Those that a command waits for come first.
    queue: VecDeque<Bound>,
    queued: HashSet<AccountId>,
    own_rooms: Totals,
}

/// Counts since the node started.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Totals {
    pub(super) messages: u64,
    pub(super) refused: u64,
}

/// What becomes of a command.
pub enum Verdict {
    /// It may be proposed.
    Admitted(Reservation),
    /// Ask again after [`Ledger::measured`].
    Measuring,
    /// It exceeds a limit.
    Denied(Denial),
}

/// Why a command exceeds a limit.
#[derive(Debug, Clone)]
pub struct Denial {
    account: AccountId,
    reason: Reason,
    /// From when the command may be sent again. `None`: waiting does not help.
    pub until: Option<Instant>,
}

#[derive(Debug, Clone, Copy)]
enum Reason {
    Rate { limit: u32 },
    Full { stored: u64, limit: u64 },
    NearlyFull { limit: u64 },
}

/// What an admitted command holds of its accounts until its outcome. Dropping it charges its sender instead.
#[derive(Default)]
pub struct Reservation(Option<Box<Reserved>>);

struct Reserved {
    ledger: Arc<Ledger>,
    sender: UserId,
    advances: Vec<(Bound, Advance)>,
}

impl Reservation {
    /// The command may have taken effect. Its sender pays the rates, and its bytes count until they are measured.
    pub(crate) fn commit_bytes(self) {
        let Some(reserved) = &self.0 else { return };
        for (bound, advance) in &reserved.advances {
            reserved
                .ledger
                .state
                .lock()
                .account(&bound.account, Instant::now())
                .add_bytes(advance.load.bytes);
        }
    }

    /// The command has taken effect.
    pub(crate) fn commit(mut self) {
        let Some(reserved) = self.0.take() else { return };
        let mut state = reserved.ledger.state.lock();
        let now = Instant::now();
        for (bound, advance) in &reserved.advances {
            // No account is forgotten while it has bytes in flight.
            if let Some(account) = state.accounts.get_mut(&bound.account) {
                account.settle(*advance, now);
            }
            if matches!(bound.account, AccountId::OwnRooms(_)) {
                state.own_rooms.messages += advance.load.messages;
            }
        }
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        let Some(reserved) = self.0.take() else { return };
        let mut state = reserved.ledger.state.lock();
        let now = Instant::now();
        for (bound, advance) in &reserved.advances {
            state.account(&bound.account, now).refund(*advance, &reserved.sender, bound.limit, now);
        }
    }
}

impl State {
    fn account(&mut self, id: &AccountId, now: Instant) -> &mut Account {
        self.accounts.entry(id.clone()).or_insert_with(|| Account::new(now))
    }

    fn enqueue(&mut self, bound: &Bound, is_urgent: bool) {
        match (self.queued.insert(bound.account.clone()), is_urgent) {
            (true, true) => self.queue.push_front(bound.clone()),
            (true, false) => self.queue.push_back(bound.clone()),
            (false, _) => {}
        }
    }
}

impl Ledger {
    pub(super) fn set_rules(&self, rules: Rules) {
        if rules != **self.rules.load() {
            rules
                .errors
                .iter()
                .for_each(|error| tracing::error!(target: LOG_TARGET, error, "a limit is unreadable"));
            self.rules.store(Arc::new(rules));
            self.state.lock().accounts.values_mut().for_each(Account::clear_debts);
        }
    }

    /// The accounts that a publish of `sender` to `room` is charged to.
    pub fn bounds(&self, sender: &UserId, room: &RoomName) -> Vec<Bound> {
        self.rules.load().bounds(sender, room)
    }

    /// The prefixes whose bytes a room counts for, each with its limit.
    pub fn byte_limits(&self, room: &RoomName) -> Vec<(String, u64)> {
        let limit_of = |bound: Bound| Some((bound.account.prefix()?.to_owned(), bound.limit.bytes?.get()));
        // No sender's account has such a limit.
        self.bounds(&UserId::from(room), room).into_iter().filter_map(limit_of).collect()
    }

    /// Charges a load to all accounts, or to none. Unless it `may_wait` for a measurement, estimates decide.
    pub fn admit(self: &Arc<Self>, sender: &UserId, bounds: &[Bound], load: Load, may_wait: bool) -> Verdict {
        let nodes = self.nodes.load(Ordering::Relaxed).max(1);
        let mut state = self.state.lock();
        let now = Instant::now();
        let verdict = check(&mut state, sender, bounds, load, may_wait, nodes, now)
            .unwrap_or_else(|| Verdict::Admitted(self.charge(&mut state, sender, bounds, load, now)));
        for bound in bounds {
            if state.account(&bound.account, now).is_due(bound.limit, nodes, now) {
                state.enqueue(bound, false);
            }
        }
        if !state.queue.is_empty() {
            self.due.notify_one();
        }
        verdict
    }

    fn charge(
        self: &Arc<Self>,
        state: &mut State,
        sender: &UserId,
        bounds: &[Bound],
        load: Load,
        now: Instant,
    ) -> Reservation {
        let mut advances = Vec::new();
        for bound in bounds {
            let account = state.account(&bound.account, now);
            match bound.account {
                // A sender pays for every attempt.
                AccountId::Sender(_) => {
                    let advance = account.admit(Load { bytes: 0, ..load });
                    account.settle(advance, now);
                }
                AccountId::Prefix(_) | AccountId::OwnRooms(_) => {
                    advances.push((bound.clone(), account.admit(load)));
                }
            }
        }
        Reservation(Some(Box::new(Reserved { ledger: self.clone(), sender: sender.clone(), advances })))
    }

    /// Counts a denial that its client is told.
    pub fn count(&self, denial: &Denial) {
        let mut state = self.state.lock();
        state.account(&denial.account, Instant::now()).refused += 1;
        if matches!(denial.account, AccountId::OwnRooms(_)) {
            state.own_rooms.refused += 1;
        }
    }

    /// Takes the accounts of the next round, each with its [`Findings::unmeasured`].
    pub(super) fn begin_round(&self, now: Instant) -> Vec<(Bound, u64)> {
        let mut state = self.state.lock();
        let mut round = Vec::new();
        while round.len() < ROUND_MAX
            && let Some(bound) = state.queue.pop_front()
        {
            state.queued.remove(&bound.account);
            let unmeasured = state.account(&bound.account, now).begin_round(now);
            round.push((bound, unmeasured));
        }
        round
    }

    pub(super) fn end_round(&self, findings: Vec<(AccountId, Findings)>) {
        let mut state = self.state.lock();
        for (id, findings) in findings {
            state.account(&id, findings.began).end_round(findings);
        }
        drop(state);
        self.measured.notify_waiters();
    }

    /// Reads an account, if this node has it.
    pub(super) fn read<T>(&self, id: &AccountId, read: impl FnOnce(&Account) -> T) -> Option<T> {
        self.state.lock().accounts.get(id).map(read)
    }

    /// The counts of all users' own rooms together.
    pub(super) fn own_rooms(&self) -> Totals {
        self.state.lock().own_rooms
    }

    /// The prefixes of the `count` accounts of own rooms with the highest `key`, with that key.
    pub(super) fn top_own_rooms(&self, count: usize, key: impl Fn(&Account) -> u64) -> Vec<(String, u64)> {
        let state = self.state.lock();
        let own = state.accounts.iter().filter_map(|(id, account)| match id {
            AccountId::OwnRooms(prefix) => Some((key(account), prefix)),
            AccountId::Sender(_) | AccountId::Prefix(_) => None,
        });
        let mut top: Vec<_> = own.filter(|(key, _)| *key > 0).collect();
        if top.len() > count {
            top.select_nth_unstable_by(count, |one, other| other.cmp(one));
            top.truncate(count);
        }
        top.into_iter().map(|(key, prefix)| (prefix.clone(), key)).collect()
    }

    /// Forgets idle accounts.
    pub(super) fn sweep(&self, now: Instant) {
        let rules = self.rules.load();
        let State { accounts, queue, queued, .. } = &mut *self.state.lock();
        let idle = if accounts.len() > CROWDED { IDLE_IF_CROWDED } else { IDLE };
        accounts.retain(|id, account| !account.is_idle(idle, now) || rules.names(id));
        accounts.values_mut().for_each(|account| account.sweep(now));
        accounts.shrink_to(2 * accounts.len());
        queue.retain(|bound| accounts.contains_key(&bound.account));
        queued.retain(|id| accounts.contains_key(id));
    }
}

/// `None`: the load is within all limits. Bytes come first, so that a full account's refusals leave its rate to redactions.
fn check(
    state: &mut State,
    sender: &UserId,
    bounds: &[Bound],
    load: Load,
    may_wait: bool,
    nodes: u64,
    now: Instant,
) -> Option<Verdict> {
    let deny = |bound: &Bound, reason, wait: Option<Duration>| {
        let until = wait.map(|wait| now + wait);
        Some(Verdict::Denied(Denial { account: bound.account.clone(), reason, until }))
    };
    let mut is_measuring = false;
    for bound in bounds {
        let account = state.account(&bound.account, now);
        account.refill(bound.limit, now);
        let Some(limit) = bound.limit.bytes.filter(|_| load.bytes > 0) else { continue };
        match account.space(limit, load, nodes, now) {
            Space::Uncertain { .. } if may_wait => {
                is_measuring = true;
                state.enqueue(bound, true);
            }
            Space::Free | Space::Uncertain { fits: true } => {}
            Space::Uncertain { fits: false } => {
                return deny(bound, Reason::NearlyFull { limit: limit.get() }, Some(UNMEASURED_WAIT));
            }
            Space::Full { stored } => return deny(bound, Reason::Full { stored, limit: limit.get() }, None),
        }
    }
    if is_measuring {
        return Some(Verdict::Measuring);
    }
    bounds.iter().find_map(|bound| {
        let rate = bound.limit.messages_per_second.filter(|_| load.messages > 0)?;
        let account = state.account(&bound.account, now);
        let wait =
            account.wait_of(sender, now).or_else(|| account.wait_for(sender, rate, load.messages, now))?;
        deny(bound, Reason::Rate { limit: rate.get() }, Some(wait))
    })
}

impl Denial {
    /// Its label in `roomkeeper_gateway_limited_total`.
    pub fn label(&self) -> LimitLabel {
        match self.reason {
            Reason::Rate { .. } => LimitLabel::CustomerMessages,
            Reason::Full { .. } | Reason::NearlyFull { .. } => LimitLabel::CustomerBytes,
        }
    }

    /// Turns the denial into one that a retry may overcome.
    pub fn provisional(self, now: Instant) -> Self {
        Self { until: self.until.or(Some(now + UNMEASURED_WAIT)), ..self }
    }

    /// The client's error. A full account is `too_large`: outboxes would retry `rate_limited` without end, and never send the
    /// redactions behind the message.
    pub fn error(&self, now: Instant) -> Error {
        let account = &self.account;
        let what = match self.reason {
            Reason::Rate { limit } => format!("messages per second of {account}: at most {limit}"),
            Reason::Full { limit, .. } | Reason::NearlyFull { limit } => {
                format!("stored bytes of {account}: at most {limit}")
            }
        };
        let Some(until) = self.until else {
            let used = match self.reason {
                Reason::Full { stored, .. } => format!("{stored} are used: "),
                Reason::Rate { .. } | Reason::NearlyFull { .. } => String::new(),
            };
            let advice = "delete a room, trim or redact messages, or ask the operator for a higher limit";
            return Error::caused_by(Cause::StorageLimit, format!("{what}; {used}{advice}"));
        };
        // Rounded up, or the retry would come too early.
        let ms = until.saturating_duration_since(now).as_millis() + 1;
        let text = format!("{what}; try again in {ms} ms");
        Error { retry_after_ms: u32::try_from(ms).ok(), ..Error::new(ErrorCode::RateLimited, text) }
    }
}
