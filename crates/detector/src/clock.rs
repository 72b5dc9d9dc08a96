//! The time that the cluster goes by. Nodes tell each other in their pings what their clocks show, and the majority counts,
//! so that one wrong clock deletes nothing. See docs/decisions/0007-the-time-of-the-majority.md.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use roomkeeper_types::Timestamp;
use tokio::time::Instant;

/// A node goes by its own clock while that differs from the majority's by no more than this. Synchronised clocks differ by
/// far less; on a busy machine pings are late by some seconds.
const DIFFERENCE_MS_MAX: u64 = 10_000;

/// Time that runs ahead of the monotonic clock by more than this has jumped.
const JUMP_MS: u64 = 60_000;
/// A node cannot tell a longer downtime from a clock that is ahead.
const DOWNTIME_MS_MAX: u64 = 3_600_000;
/// How long an operator has to correct a jump.
const JUMP_PAUSE: Duration = Duration::from_secs(10 * 60);

/// A node's view of the cluster's time. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Clock {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    begun: Instant,
    /// The majority's time at `begun`, in milliseconds since 1970. The monotonic clock, which nobody can set, counts on from
    /// there.
    begun_ms: AtomicU64,
    /// Whether a majority of the nodes' clocks was heard.
    is_known: AtomicBool,
    /// Whether the system's wall clock is ignored.
    is_steady: bool,
    jump: Mutex<Option<Jump>>,
    /// Locked before `jump`, and while `begun_ms` changes.
    setback: Mutex<Option<Setback>>,
}

/// A jump back of a node that hears no other clock.
#[derive(Debug, Clone, Copy)]
struct Setback {
    /// `begun_ms` before it.
    former_ms: u64,
    at: Instant,
}

impl Setback {
    fn lasts_at(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.at) < JUMP_PAUSE
    }
}

/// A jump ahead that no second clock has confirmed.
#[derive(Debug, Clone, Copy)]
struct Jump {
    /// The jump is corrected once `begun_ms` is this or less.
    plausible_ms: u64,
    /// The time just after the jump.
    to: Timestamp,
    at: Instant,
}

/// What a wall clock showed at a moment of this node's monotonic clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Reading {
    pub(crate) time: Timestamp,
    pub(crate) at: Instant,
}

impl Reading {
    /// This node's own clock, now.
    pub(crate) fn own() -> Self {
        Self { time: Timestamp(now_ms()), at: Instant::now() }
    }
}

impl Default for Clock {
    /// This node's own clock, until others are heard.
    fn default() -> Self {
        Self::starting(Reading::own(), false)
    }
}

impl Clock {
    /// A clock that shows `start` now and follows the monotonic clock alone, so that tests can pause it.
    #[must_use]
    pub fn steady(start: Timestamp) -> Self {
        Self::starting(Reading { time: start, at: Instant::now() }, true)
    }

    fn starting(own: Reading, is_steady: bool) -> Self {
        let (begun_ms, is_known) = (AtomicU64::new(own.time.millis()), AtomicBool::new(false));
        let (jump, setback) = (Mutex::new(None), Mutex::new(None));
        Self { inner: Arc::new(Inner { begun: own.at, begun_ms, is_known, is_steady, jump, setback }) }
    }

    fn own(&self) -> Reading {
        if !self.inner.is_steady {
            return Reading::own();
        }
        let at = Instant::now();
        Reading { time: Timestamp(self.of_majority(at)), at }
    }

    /// The cluster's time. It may go back when clocks are corrected.
    #[must_use]
    pub fn now(&self) -> Timestamp {
        self.time(self.own())
    }

    /// The time for log entries. For ten minutes after an unconfirmed jump back, it keeps its former course: messages with too early a
    /// time would expire as soon as the clock is corrected.
    pub(crate) fn entry_time(&self) -> Timestamp {
        self.entry_time_at(self.own())
    }

    fn entry_time_at(&self, own: Reading) -> Timestamp {
        let setback = self.inner.setback.lock();
        match setback.filter(|setback| setback.lasts_at(own.at)) {
            Some(setback) => Timestamp(setback.former_ms.saturating_add(self.elapsed_ms(own.at))),
            None => self.time(own),
        }
    }

    /// By how many milliseconds this node's own clock is ahead of the majority's; negative if it is behind.
    #[must_use]
    pub fn ahead_ms(&self) -> i64 {
        let own = self.own();
        own.time.millis().checked_signed_diff(self.of_majority(own.at)).unwrap_or(i64::MAX)
    }

    /// Whether this node's own clock is so wrong that the node does not go by it.
    #[must_use]
    pub fn is_wrong(&self) -> bool {
        self.ahead_ms().unsigned_abs() > DIFFERENCE_MS_MAX
    }

    /// Compares the time with that at which this node last ran. Call it once, at the start.
    pub fn resume(&self, last_run: Timestamp) {
        let begun_ms = self.inner.begun_ms.load(Ordering::Acquire);
        let plausible_ms = last_run.millis().saturating_add(DOWNTIME_MS_MAX);
        if begun_ms > plausible_ms {
            *self.inner.jump.lock() =
                Some(Jump { plausible_ms, to: Timestamp(begun_ms), at: self.inner.begun });
        } else if begun_ms.saturating_add(JUMP_MS) < last_run.millis() {
            *self.inner.setback.lock() = Some(Setback { former_ms: last_run.millis(), at: self.inner.begun });
        }
    }

    /// Roughly how many milliseconds the clock has jumped in the last ten minutes, if no other node has confirmed it. Negative for a
    /// jump back, and otherwise 0.
    #[must_use]
    pub fn unconfirmed_ms(&self) -> i64 {
        self.unconfirmed_ms_at(Instant::now())
    }

    fn unconfirmed_ms_at(&self, now: Instant) -> i64 {
        let setback = self.inner.setback.lock();
        let former_ms = match setback.filter(|setback| setback.lasts_at(now)) {
            Some(setback) => Some(setback.former_ms),
            None => self.jump_at(now).map(|jump| jump.plausible_ms.saturating_sub(JUMP_MS)),
        };
        let begun_ms = self.inner.begun_ms.load(Ordering::Acquire);
        former_ms.map_or(0, |former_ms| begun_ms.checked_signed_diff(former_ms).unwrap_or(i64::MAX))
    }

    /// The time to which the clock has jumped ahead in the last ten minutes, if no other node has confirmed it. Meanwhile, nothing
    /// irreversible may happen only because it has become due.
    #[must_use]
    pub fn unconfirmed_jump(&self) -> Option<Timestamp> {
        self.jump_at(Instant::now()).map(|jump| jump.to)
    }

    fn jump_at(&self, now: Instant) -> Option<Jump> {
        let jump = *self.inner.jump.lock();
        jump.filter(|jump| now.saturating_duration_since(jump.at) < JUMP_PAUSE)
    }

    /// Sets `begun_ms`, and notes a jump in the same step.
    fn set(&self, begun_ms: u64, is_confirmed: bool, at: Instant) {
        let earlier = self.jump_at(at);
        let mut jump = self.inner.jump.lock();
        let plausible_ms = self.inner.begun_ms.swap(begun_ms, Ordering::AcqRel).saturating_add(JUMP_MS);
        let now = Timestamp(self.of_majority(at));
        *jump = if is_confirmed {
            None
        } else if begun_ms > plausible_ms {
            Some(Jump {
                plausible_ms: earlier.map_or(plausible_ms, |earlier| earlier.plausible_ms),
                to: now,
                at,
            })
        } else {
            let uncorrected = earlier.filter(|earlier| begun_ms > earlier.plausible_ms);
            uncorrected.map(|earlier| Jump { to: earlier.to.min(now), ..earlier })
        };
    }

    /// What an operator has to know of this node's clock.
    pub fn warning(&self) -> Option<String> {
        if self.unconfirmed_ms() < 0 {
            let text = "its clock has jumped back, and no other node confirms the time: check the clock. \
                        For ten minutes, messages are stamped as if it had not jumped";
            return Some(text.to_owned());
        }
        if self.unconfirmed_jump().is_some() {
            let text = "its clock has jumped ahead, or it was off for over an hour, and no other node confirms the time: check the clock. \
                        For ten minutes, nothing expires and overdue timers wait";
            return Some(text.to_owned());
        }
        let (ahead_ms, is_wrong) = (self.ahead_ms(), self.is_wrong());
        let side = if ahead_ms > 0 { "ahead of" } else { "behind" };
        let seconds = ahead_ms.unsigned_abs() / 1_000;
        let text = format!(
            "its clock is {seconds} s {side} those of most nodes: correct it and check NTP. Until then it uses the other nodes' time"
        );
        is_wrong.then_some(text)
    }

    /// Whether a majority of the nodes' clocks was heard. Until then this node knows only its own.
    pub fn is_known(&self) -> bool {
        self.inner.is_known.load(Ordering::Acquire)
    }

    /// Compares the clocks: the one in the middle shows the cluster's time. Where two halves differ, the time known so far
    /// decides. If there is none, it is the earlier half: late time only delays what early time would delete. `awaited`:
    /// nodes that were not heard yet.
    pub(crate) fn compare(&self, own: Reading, others: &[Reading], awaited: usize) {
        let at_begin = |clock: &Reading| clock.time.millis().saturating_sub(self.elapsed_ms(clock.at));
        let mut clocks: Vec<u64> = others.iter().chain([&own]).map(at_begin).collect();
        let is_known = clocks.len() > awaited;
        let heard = clocks.clone();
        if clocks.len().is_multiple_of(2) && self.is_known() {
            clocks.push(self.inner.begun_ms.load(Ordering::Acquire));
        }
        clocks.sort_unstable_by(|a, b| b.cmp(a));
        let begun_ms = clocks[clocks.len() / 2];
        let agreeing = heard.iter().filter(|clock| clock.abs_diff(begun_ms) <= DIFFERENCE_MS_MAX).count();
        let mut setback = self.inner.setback.lock();
        let is_behind = |setback: &Setback| begun_ms.saturating_add(JUMP_MS) < setback.former_ms;
        let candidate = setback.filter(|setback| setback.lasts_at(own.at)).or_else(|| self.course_at(own.at));
        *setback = candidate.filter(|setback| others.is_empty() && is_behind(setback));
        self.set(begun_ms, agreeing > 1, own.at);
        drop(setback);
        self.inner.is_known.store(is_known, Ordering::Release);
    }

    /// The course to keep if the clock jumps back now. `None`: it is under ten minutes old, so a jump back may be its correction.
    fn course_at(&self, at: Instant) -> Option<Setback> {
        let has_lasted =
            at.saturating_duration_since(self.inner.begun) >= JUMP_PAUSE && self.jump_at(at).is_none();
        has_lasted.then(|| Setback { former_ms: self.inner.begun_ms.load(Ordering::Acquire), at })
    }

    fn time(&self, own: Reading) -> Timestamp {
        let majority = self.of_majority(own.at);
        let is_right = own.time.millis().abs_diff(majority) <= DIFFERENCE_MS_MAX;
        if is_right { own.time } else { Timestamp(majority) }
    }

    fn of_majority(&self, at: Instant) -> u64 {
        self.inner.begun_ms.load(Ordering::Acquire).saturating_add(self.elapsed_ms(at))
    }

    fn elapsed_ms(&self, at: Instant) -> u64 {
        let elapsed = at.saturating_duration_since(self.inner.begun);
        u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX)
    }
}

/// Wall clock, milliseconds since 1970.
#[must_use]
pub fn now_ms() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(now.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: u64 = 1_800_000_000_000;
    const HOUR: u64 = 3_600_000;
    const WEEK: u64 = 7 * 24 * HOUR;
    const YEARS: u64 = 520 * WEEK;

    /// A node that has run for a while, by its monotonic clock only.
    struct Machine {
        clock: Clock,
        begun: Instant,
    }

    impl Machine {
        /// Starts when its own clock shows this.
        fn start(own: u64) -> Self {
            let begun = Instant::now();
            Self { clock: Clock::starting(Reading { time: Timestamp(own), at: begun }, false), begun }
        }

        /// A clock that shows `time` when the node has run for `ms`.
        fn reading(&self, ms: u64, time: u64) -> Reading {
            Reading { time: Timestamp(time), at: self.begun + Duration::from_millis(ms) }
        }

        fn compare(&self, ms: u64, own: u64, others: &[u64], awaited: usize) {
            let others: Vec<Reading> = others.iter().map(|time| self.reading(ms, *time)).collect();
            self.clock.compare(self.reading(ms, own), &others, awaited);
        }

        fn time(&self, ms: u64, own: u64) -> u64 {
            self.clock.time(self.reading(ms, own)).millis()
        }

        fn entry_time(&self, ms: u64, own: u64) -> u64 {
            self.clock.entry_time_at(self.reading(ms, own)).millis()
        }

        fn unconfirmed_ms(&self, ms: u64) -> i64 {
            self.clock.unconfirmed_ms_at(self.begun + Duration::from_millis(ms))
        }

        fn jump(&self, ms: u64) -> Option<u64> {
            self.clock.jump_at(self.begun + Duration::from_millis(ms)).map(|jump| jump.to.millis())
        }
    }

    #[test]
    fn clock_that_jumps_ahead_is_not_followed_before_or_after_clocks_are_compared() {
        let node = Machine::start(START);
        node.compare(0, START, &[START, START - 3], 0);
        assert_eq!(node.time(50, START + 50 + YEARS), START + 50);
        node.compare(100, START + 100 + YEARS, &[START + 100, START + 97], 0);
        assert_eq!(node.time(150, START + 150 + YEARS), START + 150);
        assert_eq!(node.time(200, START + 200), START + 200);
        node.compare(300, START + 300, &[START + 300 + YEARS, START + 300], 0);
        assert_eq!(node.time(300, START + 300), START + 300);
    }

    #[test]
    fn of_two_clocks_that_differ_the_one_that_was_right_is_followed_and_at_first_the_earlier() {
        let node = Machine::start(START);
        node.compare(0, START, &[START, START], 0);
        for wrong in [START + YEARS, START - HOUR] {
            node.compare(100, START + 100, &[wrong], 0);
            assert_eq!(node.time(100, START + 100), START + 100);
            node.compare(200, wrong, &[START + 200], 0);
            assert_eq!(node.time(200, wrong), START + 200);
        }
        for (own, other) in [(START, START + YEARS), (START + YEARS, START)] {
            let node = Machine::start(own);
            node.compare(0, own, &[other], 1);
            assert_eq!(node.time(0, own), START);
        }
    }

    #[test]
    fn node_that_starts_with_a_wrong_clock_learns_the_time_from_a_majority() {
        for own in [START + YEARS, START - YEARS] {
            let node = Machine::start(own);
            node.compare(0, own, &[], 2);
            assert!(!node.clock.is_known());
            node.compare(100, own + 100, &[START + 100, START + 100], 0);
            assert!(node.clock.is_known());
            assert_eq!(node.time(150, own + 150), START + 150);
        }
        let alone = Machine::start(START);
        alone.compare(0, START, &[], 0);
        assert!(alone.clock.is_known());
    }

    #[test]
    fn clocks_that_agree_are_followed_after_a_suspension_or_a_correction() {
        let node = Machine::start(START);
        node.compare(0, START, &[START, START], 0);
        // All machines were suspended for a week, while their monotonic clocks stood still.
        node.compare(100, START + WEEK, &[START + WEEK, START + WEEK], 0);
        assert_eq!(node.time(100, START + WEEK), START + WEEK);
        node.compare(200, START + HOUR, &[START + HOUR, START + HOUR], 0);
        assert_eq!(node.time(200, START + HOUR), START + HOUR);
        // A single node has only its own.
        let alone = Machine::start(START + YEARS);
        alone.compare(0, START + YEARS, &[], 0);
        alone.compare(100, START + 100, &[], 0);
        assert_eq!(alone.time(100, START + 100), START + 100);
    }

    #[test]
    fn start_long_after_the_last_run_is_a_jump_until_it_is_corrected_confirmed_or_ten_minutes_old() {
        let start = |ahead: u64| {
            let node = Machine::start(START + ahead);
            node.clock.resume(Timestamp(START));
            node.compare(0, START + ahead, &[], 0);
            node
        };
        assert_eq!(start(HOUR).jump(0), None);
        let waited = start(WEEK);
        waited.compare(599_000, START + WEEK + 599_000, &[], 0);
        assert_eq!([599_999, 600_000].map(|ms| waited.jump(ms)), [Some(START + WEEK), None]);
        let corrected = start(WEEK);
        corrected.compare(8_000, START + 60_000, &[], 0);
        assert_eq!(corrected.jump(8_000), None);
        let confirmed = start(WEEK);
        confirmed.compare(100, START + WEEK + 100, &[START + WEEK + 103], 0);
        assert_eq!(confirmed.jump(100), None);
    }

    #[test]
    fn jump_of_a_running_node_counts_only_if_no_other_clock_is_heard() {
        let alone = Machine::start(START);
        alone.compare(100, START + WEEK, &[], 0);
        assert_eq!(alone.jump(100), Some(START + WEEK));
        alone.compare(200, START + YEARS, &[], 0);
        alone.compare(300, START + WEEK, &[], 0);
        assert_eq!(alone.jump(300), Some(START + WEEK));
        alone.compare(400, START + 400, &[], 0);
        assert_eq!(alone.jump(400), None);
        for others in [[START, START], [START + WEEK, START + WEEK]] {
            let node = Machine::start(START);
            node.compare(0, START + WEEK, &others, 0);
            assert_eq!(node.jump(0), None);
        }
    }

    #[test]
    fn start_before_the_last_run_stamps_no_earlier_until_it_is_corrected_confirmed_or_ten_minutes_old() {
        let behind = START - WEEK;
        let start = || {
            let node = Machine::start(behind);
            node.clock.resume(Timestamp(START));
            node.compare(0, behind, &[], 0);
            node
        };
        let waited = start();
        assert_eq!(waited.entry_time(599_000, behind + 599_000), START + 599_000);
        assert_eq!(waited.time(599_000, behind + 599_000), behind + 599_000);
        assert_eq!(waited.unconfirmed_ms(599_000), -i64::try_from(WEEK).unwrap());
        waited.compare(600_000, behind + 600_000, &[], 0);
        assert_eq!(waited.entry_time(600_000, behind + 600_000), behind + 600_000);
        assert_eq!(waited.unconfirmed_ms(600_000), 0);
        let corrected = start();
        corrected.compare(8_000, START + HOUR, &[], 0);
        assert_eq!(corrected.entry_time(8_000, START + HOUR), START + HOUR);
        let confirmed = start();
        confirmed.compare(100, behind + 100, &[behind + 103], 0);
        assert_eq!(confirmed.entry_time(100, behind + 100), behind + 100);
    }

    #[test]
    fn jump_back_of_a_running_node_is_followed_at_once_only_if_it_may_be_a_correction() {
        let alone = Machine::start(START);
        alone.compare(HOUR, START - WEEK, &[], 0);
        assert_eq!(alone.entry_time(HOUR, START - WEEK), START + HOUR);
        let corrected = Machine::start(START);
        corrected.compare(HOUR, START + HOUR + WEEK, &[], 0);
        assert_eq!(corrected.unconfirmed_ms(HOUR), i64::try_from(WEEK).unwrap());
        corrected.compare(HOUR + 100, START + HOUR + 100, &[], 0);
        assert_eq!(corrected.entry_time(HOUR + 100, START + HOUR + 100), START + HOUR + 100);
        assert_eq!(corrected.unconfirmed_ms(HOUR + 100), 0);
        let just_started = Machine::start(START + WEEK);
        just_started.compare(100, START, &[], 0);
        assert_eq!(just_started.entry_time(100, START), START);
    }

    #[test]
    fn clocks_that_differ_a_little_are_each_followed() {
        let node = Machine::start(START);
        node.compare(0, START, &[START - 9_000, START - 9_000], 0);
        assert_eq!(node.time(0, START), START);
        node.compare(0, START, &[START - 11_000, START - 11_000], 0);
        assert_eq!(node.time(0, START), START - 11_000);
    }
}
