//! Servers that say nothing any more: stopped, cut off, or gone without a word.

use std::pin::Pin;
use std::time::Duration;

use tokio::time::{Instant, Sleep, sleep_until};

use crate::ClientConfig;

/// What to make of a server's silence.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// Nothing: it is short.
    Fine,
    /// Ask for a sign of life.
    Ping,
    /// It has lasted for this long: give the server up.
    Gone(Duration),
}

/// How long a server has said nothing. To be asked several times per
/// [`answer_timeout`](ClientConfig::answer_timeout), where something waits for an answer.
#[derive(Debug)]
pub(crate) struct Silence {
    heard: Instant,
    /// When nothing was waiting for an answer, last seen.
    settled: Instant,
    idle_timeout: Duration,
    answer_timeout: Duration,
    /// The node that was last given up.
    slow: Option<SlowNode>,
}

/// How long a node keeps its longer timeout.
const SLOW_FOR: Duration = Duration::from_secs(60);

/// If this node accepts the next socket, it was only slow. Giving it up as quickly again would add to its load.
#[derive(Debug)]
struct SlowNode {
    url: String,
    answer_timeout: Duration,
    until: Instant,
}

impl Silence {
    /// It begins now.
    pub(crate) fn new(config: &ClientConfig, now: Instant) -> Self {
        let ClientConfig { idle_timeout, answer_timeout, .. } = *config;
        Self { heard: now, settled: now, idle_timeout, answer_timeout, slow: None }
    }

    /// A socket to this node has opened.
    pub(crate) fn connected(&mut self, url: &str, now: Instant) {
        self.heard = now;
        self.settled = now;
        self.slow.take_if(|slow| slow.url != url);
    }

    /// The socket to this node is closed because of [`Verdict::Gone`].
    pub(crate) fn gave_up(&mut self, url: &str, now: Instant) {
        let answer_timeout = self.answer_limit(now).saturating_mul(2).min(self.idle_timeout);
        self.slow = Some(SlowNode { url: url.to_owned(), answer_timeout, until: now + SLOW_FOR });
    }

    fn answer_limit(&self, now: Instant) -> Duration {
        self.slow
            .as_ref()
            .filter(|slow| now < slow.until)
            .map_or(self.answer_timeout, |slow| slow.answer_timeout)
    }

    /// Something came from the server, or the server is not listened to.
    pub(crate) fn heard(&mut self, now: Instant) {
        self.heard = now;
    }

    /// Nothing waited for an answer until now.
    pub(crate) fn settle(&mut self, now: Instant) {
        self.settled = now;
    }

    /// What to make of it, while calls wait for an answer or not. `asks`: when the server is asked something anyway.
    pub(crate) fn look(&mut self, now: Instant, waiting: bool, asks: Option<Instant>) -> Verdict {
        if !waiting {
            self.settled = now;
        }
        let idle = now.duration_since(self.heard);
        // A server that was not asked anything owes no answer: that silence begins with the question.
        let owing = now.duration_since(self.heard.max(self.settled));
        // Where that is asked soon enough for an answer, a ping would only be one more for both.
        let in_time = self.heard + self.idle_timeout.saturating_sub(self.answer_timeout);
        let pings = idle >= self.idle_timeout / 2 && asks.is_none_or(|at| at > in_time);
        if idle >= self.idle_timeout || owing >= self.answer_limit(now) {
            Verdict::Gone(idle)
        } else if pings || owing >= self.answer_timeout / 2 {
            Verdict::Ping
        } else {
            Verdict::Fine
        }
    }
}

/// Between two looks while somebody waits for something.
const BUSY: Duration = Duration::from_millis(100);
/// While nobody does. An idle room is one of many, perhaps, and costs next to nothing.
const CALM: Duration = Duration::from_secs(1);
/// No look is sooner behind the one before.
const SOON: Duration = Duration::from_millis(10);

/// Looks at what is late or due, one after the other.
#[derive(Debug)]
pub(crate) struct Looks {
    /// The last look, or when somebody began to wait since.
    last: Instant,
    /// The next look is no later, however often a short wait begins.
    latest: Instant,
    timer: Pin<Box<Sleep>>,
    /// Whether somebody waits for something.
    busy: bool,
}

impl Looks {
    /// Outside a runtime this panics.
    pub(crate) fn new() -> Self {
        let now = Instant::now();
        Self { last: now, latest: now + CALM + BUSY, timer: Box::pin(sleep_until(now + BUSY)), busy: false }
    }

    /// Whether somebody waits for something from now on. Returns the time if nobody did so far: what was before says
    /// nothing about how long that takes.
    pub(crate) fn set_busy(&mut self, busy: bool) -> Option<Instant> {
        let was_busy = std::mem::replace(&mut self.busy, busy);
        (busy && !was_busy).then(|| {
            self.last = Instant::now();
            self.last
        })
    }

    /// Waits for the time of the next look: `due`, if nobody waits for anything and that is soon. Nothing is lost when
    /// the future is dropped.
    pub(crate) async fn next(&mut self, due: Option<Instant>) -> Instant {
        let at = if self.busy {
            self.last + BUSY
        } else {
            due.map_or(self.last + CALM, |due| due.clamp(self.last + SOON, self.last + CALM))
        };
        let at = at.min(self.latest);
        if self.timer.deadline() != at {
            self.timer.as_mut().reset(at);
        }
        self.timer.as_mut().await;
        self.last = Instant::now();
        self.latest = self.last + CALM + BUSY;
        self.last
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_that_was_only_slow_gets_more_time_for_a_while() {
        let mut now = Instant::now();
        let mut silence = Silence::new(&ClientConfig::new(["http://a:1"]), now);
        let mut given_up_after = |pause: Duration, url: &str| {
            now += pause;
            silence.connected(url, now);
            loop {
                now += BUSY;
                if let Verdict::Gone(after) = silence.look(now, true, None) {
                    silence.gave_up(url, now);
                    return after.as_millis();
                }
            }
        };
        let limits = ["a", "a", "a", "a", "a", "b"].map(|url| given_up_after(Duration::ZERO, url));
        assert_eq!(limits, [800, 1_600, 3_200, 6_400, 8_000, 800]);
        assert_eq!(given_up_after(SLOW_FOR, "b"), 800);
    }

    /// Looks every 100 ms from the time of the first value on.
    fn looks(from: u64, waiting: impl Fn(u64) -> bool, heard: impl Fn(u64) -> bool) -> Vec<(u64, Verdict)> {
        looks_before(None, from, waiting, heard)
    }

    /// Like `looks`, but the server is asked something at the given time.
    fn looks_before(
        asks: Option<u64>,
        from: u64,
        waiting: impl Fn(u64) -> bool,
        heard: impl Fn(u64) -> bool,
    ) -> Vec<(u64, Verdict)> {
        let begun = Instant::now();
        let config = ClientConfig::new(["http://a:1"]);
        let mut silence = Silence::new(&config, begun);
        let mut told = Vec::new();
        for ms in (100..=20_000).step_by(100) {
            let now = begun + Duration::from_millis(ms);
            if heard(ms) {
                silence.heard(now);
            }
            let asks = asks.map(|ms| begun + Duration::from_millis(ms));
            let verdict = silence.look(now, waiting(ms), asks);
            if ms >= from && told.last().is_none_or(|(_, last)| *last != verdict) {
                told.push((ms, verdict));
            }
            if matches!(verdict, Verdict::Gone(_)) {
                break;
            }
        }
        told
    }

    #[test]
    fn silence_of_an_idle_server_is_asked_about_then_final() {
        let told = looks(0, |_| false, |_| false);
        let gone = Verdict::Gone(Duration::from_secs(8));
        assert_eq!(told, [(100, Verdict::Fine), (4_000, Verdict::Ping), (8_000, gone)]);
    }

    #[test]
    fn silence_is_not_asked_about_where_a_heartbeat_will_do() {
        let told = looks_before(Some(7_000), 0, |ms| ms > 7_000, |_| false);
        let gone = Verdict::Gone(Duration::from_millis(7_800));
        assert_eq!(told, [(100, Verdict::Fine), (7_400, Verdict::Ping), (7_800, gone)]);
        let told = looks_before(Some(7_500), 0, |_| false, |_| false);
        assert_eq!(told[1], (4_000, Verdict::Ping), "that would be too late");
    }

    #[test]
    fn silence_while_calls_wait_is_final_sooner() {
        let told = looks(0, |ms| ms > 0, |_| false);
        let gone = Verdict::Gone(Duration::from_millis(800));
        assert_eq!(told, [(100, Verdict::Fine), (400, Verdict::Ping), (800, gone)]);
    }

    #[test]
    fn silence_before_the_call_does_not_count_against_it() {
        let told = looks(3_000, |ms| ms > 3_000, |_| false);
        let gone = Verdict::Gone(Duration::from_millis(3_800));
        assert_eq!(told, [(3_000, Verdict::Fine), (3_400, Verdict::Ping), (3_800, gone)]);
    }

    #[test]
    fn server_that_answers_pings_may_take_its_time() {
        let told = looks(0, |_| true, |ms| ms % 500 == 0);
        assert!(told.iter().all(|(_, verdict)| !matches!(verdict, Verdict::Gone(_))), "{told:?}");
    }

    /// When the next looks are, milliseconds from the beginning.
    async fn next(looks: &mut Looks, begun: Instant, due: Option<u64>) -> u128 {
        let at = looks.next(due.map(|ms| begun + Duration::from_millis(ms))).await;
        (at - begun).as_millis()
    }

    #[tokio::test(start_paused = true)]
    async fn looks_are_rare_while_nobody_waits_and_at_what_is_due() {
        let begun = Instant::now();
        let mut looks = Looks::new();
        assert_eq!(next(&mut looks, begun, None).await, 1_000);
        assert_eq!(next(&mut looks, begun, Some(9_000)).await, 2_000);
        assert_eq!(next(&mut looks, begun, Some(2_300)).await, 2_300);
        assert_eq!(next(&mut looks, begun, None).await, 3_300);
    }

    #[tokio::test(start_paused = true)]
    async fn short_waits_in_a_row_do_not_put_off_the_next_look() {
        let begun = Instant::now();
        let mut looks = Looks::new();
        for _ in 0..20 {
            tokio::time::advance(Duration::from_millis(50)).await;
            looks.set_busy(true);
            looks.set_busy(false);
        }
        assert_eq!(next(&mut looks, begun, None).await, 1_100);
    }

    #[tokio::test(start_paused = true)]
    async fn looks_are_frequent_from_when_somebody_waits() {
        let begun = Instant::now();
        let mut looks = Looks::new();
        tokio::time::advance(Duration::from_millis(950)).await;
        assert_eq!(looks.set_busy(true), Some(Instant::now()));
        assert_eq!(looks.set_busy(true), None);
        assert_eq!(next(&mut looks, begun, Some(5_000)).await, 1_050);
        assert_eq!(next(&mut looks, begun, None).await, 1_150);
        assert_eq!(looks.set_busy(false), None);
        assert_eq!(next(&mut looks, begun, None).await, 2_150);
        assert!(looks.set_busy(true).is_some());
    }
}
