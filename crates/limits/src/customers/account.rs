//! What one node knows about one account. Pure: the caller brings the time.

use std::collections::HashMap;
use std::num::{NonZeroU32, NonZeroU64};
use std::time::Duration;

use roomkeeper_fair::{Bucket, Rate};
use roomkeeper_types::UserId;
use tokio::time::Instant;

use super::rules::Limit;

const SECOND: Duration = Duration::from_secs(1);
/// How long a measurement of bytes lets this node fill its share of the free space.
const MEASUREMENT_VALID: Duration = Duration::from_secs(2);
/// An account that is written to is measured at least this often.
const MEASURE_EVERY: Duration = Duration::from_secs(60);
/// How long incomplete measurements admit nothing. A failover ends sooner, and a longer outage must not stop the other shards' rooms.
const FAILOVER_WAIT: Duration = Duration::from_secs(10);
/// Longest wait that a client is told, so that it soon notices a higher limit.
const WAIT_MAX: Duration = Duration::from_secs(3);
/// How long a [`WaitingBatch`] keeps its place. The SDKs retry sooner.
const BATCH_REMEMBERED: Duration = Duration::from_secs(10);
/// From this limit on, a node writes a thousandth of it without a measurement. So ordinary use of a generous limit never waits.
const SLACK_FROM: u64 = 64 << 20;

/// What a command adds to an account.
#[derive(Debug, Clone, Copy)]
pub struct Load {
    /// Counted against the rate.
    pub messages: u64,
    /// 0: the limit of bytes does not apply.
    pub bytes: u64,
    /// When the command arrived. Only a later measurement can refuse it.
    pub arrived: Instant,
}

/// What an account has paid for a command without an outcome.
#[derive(Debug, Clone, Copy)]
pub(super) struct Advance {
    pub(super) load: Load,
    tokens: f64,
}

/// The largest batch that the rate has refused. It would starve while smaller writes take each new token.
#[derive(Debug)]
struct WaitingBatch {
    sender: UserId,
    /// At most a second's worth.
    messages: u64,
    since: Instant,
}

/// Whether bytes fit into an account.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Space {
    /// They do.
    Free,
    /// Only a new measurement can tell; `fits` is the estimate.
    Uncertain { fits: bool },
    /// They do not, and no earlier attempt of the command is in flight here.
    Full { stored: u64 },
}

/// Counts events in the last second.
#[derive(Debug, Clone, Copy)]
struct Recent {
    began: Instant,
    current: f64,
    previous: f64,
}

impl Recent {
    fn at(self, now: Instant) -> Self {
        match now.saturating_duration_since(self.began).as_secs() {
            0 => self,
            1 => Self { began: self.began + SECOND, current: 0.0, previous: self.current },
            _ => Self { began: now, current: 0.0, previous: 0.0 },
        }
    }

    fn per_second(self, now: Instant) -> f64 {
        let Self { began, current, previous } = self.at(now);
        current + previous * (1.0 - now.saturating_duration_since(began).as_secs_f64())
    }
}

/// The bytes of an account in the whole cluster.
#[derive(Debug, Clone, Copy)]
struct Measurement {
    bytes: u64,
    began: Instant,
    /// Since when measurements have lacked a shard.
    incomplete_since: Option<Instant>,
}

impl Measurement {
    /// Whether it lacks a shard that should soon have an owner. Other nodes may have filled that shard since it was last counted.
    fn awaits_owner(self) -> bool {
        self.incomplete_since.is_some_and(|since| self.began < since + FAILOVER_WAIT)
    }
}

/// What all nodes have answered about an account.
pub(super) struct Findings {
    /// When they were asked.
    pub(super) began: Instant,
    /// [`Account::unmeasured`] at that time.
    pub(super) unmeasured: u64,
    /// `None`: bytes were not asked for.
    pub(super) stored: Option<Stored>,
    /// The messages a second that each other node wants.
    pub(super) demands: Vec<f64>,
}

/// A sum of bytes over shards.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Stored {
    pub(super) bytes: u64,
    /// Whether it covers every shard.
    pub(super) is_complete: bool,
}

/// One account at one node.
#[derive(Debug)]
pub(super) struct Account {
    /// When a command was last checked.
    pub(super) used: Instant,
    /// Messages that it has paid for.
    pub(super) messages: u64,
    /// Commands refused.
    pub(super) refused: u64,
    /// When the other nodes were last asked.
    asked: Option<Instant>,

    recent: Recent,
    /// Messages that may be sent now. Negative after a batch that was admitted on credit.
    tokens: f64,
    waiting: Option<WaitingBatch>,
    /// Until when this node wants more than its share.
    throttled_until: Instant,
    /// The other nodes' demands that are not zero, ascending.
    demands: Vec<f64>,
    /// Each sender's messages that the account was refunded for.
    refunded: HashMap<UserId, Bucket>,

    measurement: Option<Measurement>,
    /// Bytes written here since the measurement began.
    unmeasured: u64,
    /// Bytes admitted here, whose commands have no outcome yet.
    in_flight: u64,
}

impl Account {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            used: now,
            messages: 0,
            refused: 0,
            asked: None,
            recent: Recent { began: now, current: 0.0, previous: 0.0 },
            tokens: f64::INFINITY,
            waiting: None,
            throttled_until: now,
            demands: Vec::new(),
            refunded: HashMap::new(),
            measurement: None,
            unmeasured: 0,
            in_flight: 0,
        }
    }

    /// Adds the tokens since the last command.
    pub(super) fn refill(&mut self, limit: Limit, now: Instant) {
        self.tokens = match limit.messages_per_second {
            Some(rate) => {
                let share = self.share(rate);
                let elapsed = now.saturating_duration_since(self.used).as_secs_f64();
                (self.tokens + share * elapsed).min(share.max(1.0))
            }
            None => f64::INFINITY,
        };
        self.used = now;
    }

    /// This node's part of the rate: what the others leave, and at least an equal part (max-min fairness).
    fn share(&self, rate: NonZeroU32) -> f64 {
        let mut left = f64::from(rate.get());
        let mut nodes = self.demands.len() as f64 + 1.0;
        for demand in &self.demands {
            if *demand < left / nodes {
                left -= demand;
                nodes -= 1.0;
            }
        }
        left / nodes
    }

    /// How long the messages have to wait, if at all. A full bucket admits a batch of any size.
    /// The [`WaitingBatch`] needs no tokens after a second without debt, in which an idle bucket would have filled.
    pub(super) fn wait_for(
        &mut self,
        sender: &UserId,
        rate: NonZeroU32,
        messages: u64,
        now: Instant,
    ) -> Option<Duration> {
        let messages = messages.min(u64::from(rate.get()));
        let is_in_debt = self.tokens < 0.0;
        self.waiting.take_if(|batch| is_in_debt || now >= batch.since + BATCH_REMEMBERED);
        let share = self.share(rate);
        let missing = (messages as f64).min(share.max(1.0)) - self.tokens;
        let fits = missing <= 0.0;
        let due = self.waiting.take_if(|batch| {
            batch.sender == *sender && messages >= batch.messages && (fits || now >= batch.since + SECOND)
        });
        if fits || due.is_some() {
            return None;
        }
        if !is_in_debt && messages > self.waiting.as_ref().map_or(1, |batch| batch.messages) {
            self.waiting = Some(WaitingBatch { sender: sender.clone(), messages, since: now });
        }
        let wait = Duration::from_secs_f64((missing / share).min(WAIT_MAX.as_secs_f64()));
        self.throttled_until = now + wait + SECOND;
        Some(wait)
    }

    /// Whether the load fits into `limit`, which `nodes` nodes fill at once.
    pub(super) fn space(&self, limit: NonZeroU64, load: Load, nodes: u64, now: Instant) -> Space {
        let pending = self.unmeasured + self.in_flight;
        let added = pending + load.bytes;
        let free = limit.get().saturating_sub(self.measurement.map_or(0, |measured| measured.bytes));
        let fits = added <= free;
        if fits && added <= slack(limit) {
            return Space::Free;
        }
        let Some(measured) = self.measurement else {
            return Space::Uncertain { fits };
        };
        let Measurement { bytes: stored, began, .. } = measured;
        let fits = fits && !measured.awaits_owner();
        let is_newer = began > load.arrived;
        let is_within_share = added <= free / nodes && now <= began + MEASUREMENT_VALID;
        if fits && (is_within_share || (is_newer && pending == 0)) {
            Space::Free
        } else if is_newer && load.bytes > free && self.in_flight == 0 {
            Space::Full { stored }
        } else {
            Space::Uncertain { fits }
        }
    }

    /// Admits a load, which is in flight until [`Account::settle`] or [`Account::refund`]. Until then it causes no debt.
    pub(super) fn admit(&mut self, load: Load) -> Advance {
        let tokens = self.tokens.clamp(0.0, load.messages as f64);
        self.tokens -= tokens;
        self.in_flight += load.bytes;
        Advance { load, tokens }
    }

    /// Charges all of an admitted load.
    pub(super) fn settle(&mut self, Advance { load, tokens }: Advance, now: Instant) {
        self.messages += load.messages;
        self.tokens -= load.messages as f64 - tokens;
        self.recent = self.recent.at(now);
        self.recent.current += load.messages as f64;
        self.in_flight -= load.bytes;
        self.add_bytes(load.bytes);
    }

    /// Counts bytes until the next measurement.
    pub(super) fn add_bytes(&mut self, bytes: u64) {
        self.unmeasured += bytes;
    }

    /// Charges the sender of an admitted load instead.
    pub(super) fn refund(&mut self, advance: Advance, sender: &UserId, limit: Limit, now: Instant) {
        self.tokens += advance.tokens;
        self.in_flight -= advance.load.bytes;
        if let Some(rate) = limit.messages_per_second.and_then(|rate| Rate::new(rate.get())) {
            self.refunded.entry(sender.clone()).or_default().owe(rate, advance.load.messages, now);
        }
    }

    /// How long a sender has to wait because of its refunded messages, if at all.
    pub(super) fn wait_of(&self, sender: &UserId, now: Instant) -> Option<Duration> {
        let debt = self.refunded.get(sender)?.debt(now);
        (!debt.is_zero()).then(|| debt.min(WAIT_MAX))
    }

    /// Forgets the senders that owe nothing.
    pub(super) fn sweep(&mut self, now: Instant) {
        self.refunded.retain(|_, bucket| !bucket.is_full(now));
        self.refunded.shrink_to_fit();
    }

    /// Forgets the senders' debts, which were computed for a former rate.
    pub(super) fn clear_debts(&mut self) {
        self.refunded.clear();
    }

    /// Whether the other nodes should be asked, although no command waits for that.
    pub(super) fn is_due(&self, limit: Limit, nodes: u64, now: Instant) -> bool {
        if self.asked.is_some_and(|asked| now < asked + SECOND) {
            return false;
        }
        // Within an equal part of the rate, the others' demands make no difference.
        let needs_demands = |rate: NonZeroU32| {
            !self.demands.is_empty() || self.demand(now) * nodes as f64 > f64::from(rate.get())
        };
        let needs_bytes = |limit| {
            self.unmeasured + self.in_flight > slack(limit) / 2
                || self.measurement.is_none_or(|measured| now >= measured.began + MEASURE_EVERY)
        };
        limit.messages_per_second.is_some_and(needs_demands) || limit.bytes.is_some_and(needs_bytes)
    }

    /// Notes that all nodes are asked now. Returns [`Findings::unmeasured`].
    pub(super) fn begin_round(&mut self, now: Instant) -> u64 {
        self.asked = Some(now);
        self.unmeasured
    }

    pub(super) fn end_round(&mut self, findings: Findings) {
        self.demands = findings.demands;
        self.demands.retain(|demand| *demand > 0.0);
        self.demands.sort_by(f64::total_cmp);
        if let Some(Stored { bytes, is_complete }) = findings.stored {
            // A shard without an owner must not make room.
            let former = self.measurement.filter(|_| !is_complete).map_or(0, |measured| measured.bytes);
            let began = findings.began;
            let recent = self.measurement.filter(|measured| began <= measured.began + MEASURE_EVERY);
            let since = recent.and_then(|measured| measured.incomplete_since).unwrap_or(began);
            let incomplete_since = (!is_complete).then_some(since);
            let measured = Measurement { bytes: bytes.max(former), began, incomplete_since };
            self.measurement = Some(measured);
            if !measured.awaits_owner() {
                self.unmeasured = self.unmeasured.saturating_sub(findings.unmeasured);
            }
        }
    }

    /// Messages paid for in the last second.
    pub(super) fn messages_per_second(&self, now: Instant) -> f64 {
        self.recent.per_second(now)
    }

    /// The messages a second that this node wants: more than any limit while it refuses some.
    pub(super) fn demand(&self, now: Instant) -> f64 {
        let is_in_debt = self.tokens < 0.0 && now < self.used + WAIT_MAX;
        if is_in_debt || now < self.throttled_until {
            f64::from(u32::MAX)
        } else {
            self.messages_per_second(now)
        }
    }

    /// The bytes that this node believes the account to have.
    pub(super) fn estimate(&self) -> u64 {
        self.measurement.map_or(0, |measured| measured.bytes) + self.unmeasured
    }

    /// Whether it can be forgotten after `idle` without a command.
    pub(super) fn is_idle(&self, idle: Duration, now: Instant) -> bool {
        self.in_flight == 0 && now >= self.used + idle
    }
}

fn slack(limit: NonZeroU64) -> u64 {
    if limit.get() >= SLACK_FROM { limit.get() / 1_000 } else { 0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn measure(account: &mut Account, bytes: u64, is_complete: bool, began: Instant) {
        let unmeasured = account.begin_round(began);
        let stored = Some(Stored { bytes, is_complete });
        account.end_round(Findings { began, unmeasured, stored, demands: Vec::new() });
    }

    #[test]
    fn node_gets_what_the_others_leave_and_at_least_an_equal_part() {
        let now = Instant::now();
        for (demands, share) in [(vec![0.0, 0.0], 90.0), (vec![1e9, 10.0], 40.0), (vec![50.0, 1e9], 30.0)] {
            let mut account = Account::new(now);
            account.end_round(Findings { began: now, unmeasured: 0, stored: None, demands });
            assert_eq!(account.share(NonZeroU32::new(90).unwrap()), share);
        }
    }

    /// For a minute, Eve and Ann try a batch every 10 and 700 ms, at a limit of 20 a second. Returns the messages that each has stored.
    fn compete(eves_batch: u64, anns_batch: u64) -> [u64; 2] {
        let began = Instant::now();
        let rate = NonZeroU32::new(20).unwrap();
        let mut account = Account::new(began);
        let mut send = |sender: &str, messages: u64, now: Instant| {
            account.refill(Limit { messages_per_second: Some(rate), bytes: None }, now);
            if account.wait_for(&sender.parse().unwrap(), rate, messages, now).is_some() {
                return 0;
            }
            let advance = account.admit(Load { messages, bytes: 0, arrived: now });
            account.settle(advance, now);
            messages
        };
        let mut stored = [0, 0];
        for step in 0..6_000 {
            let now = began + Duration::from_millis(10 * step);
            stored[0] += send("eve", eves_batch, now);
            if step % 70 == 0 {
                stored[1] += send("ann", anns_batch, now);
            }
        }
        stored
    }

    #[test]
    fn flood_starves_no_batch_of_another_size_and_the_rate_holds() {
        for (eves_batch, anns_batch) in [(1, 3), (1, 50), (2, 50), (50, 1), (50, 3)] {
            let [eve, ann] = compete(eves_batch, anns_batch);
            let case = format!("batches of {eves_batch} and {anns_batch} stored {eve} and {ann}");
            assert!(eve >= 10 * eves_batch && ann >= 10 * anns_batch, "{case}");
            assert!(eve + ann <= 20 * 61 + eves_batch.max(anns_batch), "{case}");
        }
    }

    #[test]
    fn generous_limit_needs_no_measurement_for_a_thousandth_of_it() {
        let now = Instant::now();
        let limit = NonZeroU64::new(1_000_000_000).unwrap();
        let load = Load { messages: 1, bytes: 600_000, arrived: now };
        let mut account = Account::new(now);
        assert_eq!(account.space(limit, load, 3, now), Space::Free);
        account.admit(load);
        assert_eq!(account.space(limit, load, 3, now), Space::Uncertain { fits: true });
    }

    #[test]
    fn only_a_later_measurement_refuses_and_only_a_complete_one_makes_room() {
        let now = Instant::now();
        let later = now + SECOND;
        let limit = NonZeroU64::new(1_000).unwrap();
        let load = Load { messages: 1, bytes: 100, arrived: now };
        let mut account = Account::new(now);
        measure(&mut account, 950, true, now);
        assert_eq!(account.space(limit, load, 3, now), Space::Uncertain { fits: false });
        measure(&mut account, 0, false, later);
        assert_eq!(account.space(limit, load, 3, later), Space::Full { stored: 950 });
        measure(&mut account, 900, true, later);
        assert_eq!(account.space(limit, load, 3, later), Space::Free);
    }

    #[test]
    fn incomplete_measurement_admits_nothing_until_a_failover_should_have_ended() {
        let now = Instant::now();
        let limit = NonZeroU64::new(1_000).unwrap();
        let load = Load { messages: 1, bytes: 100, arrived: now };
        let mut account = Account::new(now);
        let mut space_after = |seconds: u32, is_complete: bool| {
            let began = now + SECOND * seconds;
            measure(&mut account, 500, is_complete, began);
            account.space(limit, load, 3, began)
        };
        let waits = Space::Uncertain { fits: false };
        assert_eq!(space_after(1, true), Space::Free);
        assert_eq!(space_after(2, false), waits);
        assert_eq!(space_after(3, true), Space::Free);
        assert_eq!(space_after(4, false), waits);
        assert_eq!(space_after(13, false), waits);
        assert_eq!(space_after(14, false), Space::Free);
        // Another outage, with no measurement between the two.
        assert_eq!(space_after(600, false), waits);
    }
}
