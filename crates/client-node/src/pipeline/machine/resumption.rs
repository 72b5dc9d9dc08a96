//! Decides how a client's views continue after their room has changed its owner. Does no I/O, and reads no clock.
//!
//! `resume` carries the decisions out. If a resumption is given up, the client is told `moved`, and asks again by itself.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use roomkeeper_delivery::views::ViewId;
use roomkeeper_protocol::{Error, ErrorCode};
use tokio::time::Instant;

/// The longest wait for a newer owner. After it the former one is asked again, as only the link to it may have failed.
const ELECTION_MAX: Duration = Duration::from_secs(1);
/// The pause after an owner has failed to answer.
const RETRY: Duration = Duration::from_millis(100);
/// The longest that a resumption lasts, however busy the node is.
const DURATION_MAX: Duration = Duration::from_secs(60);

/// The watches that a node still has to repeat for one client in one room.
pub(crate) struct Resumption {
    views: HashSet<Arc<ViewId>>,
    /// When an owner must have answered. Time in the node's own queue does not count.
    owner_due: Instant,
    ends: Instant,
}

/// Why an attempt has failed.
#[derive(Debug)]
pub(crate) enum Failure {
    /// No owner appeared in time.
    NoOwner,
    /// This node did not admit the requests, and asks for this pause.
    Busy(Duration),
    /// The owner answered so, or was lost.
    Error(Error),
}

/// What follows a failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// Look for the owner again, and prefer a newer one until this time.
    FindOwner(Instant),
    /// Queue again at this time.
    Queue(Instant),
    /// Tell the client.
    GiveUp,
}

impl Resumption {
    /// For a room that has lost its owner now. `hold` is how long commands wait for an owner.
    pub(crate) fn new(now: Instant, hold: Duration) -> Self {
        Self { views: HashSet::new(), owner_due: now + hold, ends: now + DURATION_MAX }
    }

    /// The owner is lost, so these views have to be watched again too. A second loss extends no deadline.
    pub(crate) fn on_loss(&mut self, views: impl IntoIterator<Item = Arc<ViewId>>, now: Instant) -> Verdict {
        self.views.extend(views);
        assert!(self.next().is_some(), "a resumption has something to resume");
        // The former owner gets the other half of the time.
        self.find_owner(now, ELECTION_MAX.min(self.owner_due.saturating_duration_since(now) / 2))
    }

    /// The view that is watched next.
    pub(crate) fn next(&self) -> Option<Arc<ViewId>> {
        self.views.iter().next().cloned()
    }

    /// The owner has answered the watch, or the client has replaced or ended it.
    pub(crate) fn forget(&mut self, view: &ViewId) {
        self.views.remove(view);
    }

    /// When an owner must have answered.
    pub(crate) fn owner_due(&self) -> Instant {
        self.owner_due
    }

    /// The requests have waited so long in this node's queue.
    pub(crate) fn on_queued(&mut self, time: Duration) {
        self.owner_due = self.ends.min(self.owner_due + time);
    }

    pub(crate) fn on_failure(&self, failure: &Failure, now: Instant) -> Verdict {
        match failure {
            Failure::Busy(pause) if now + *pause < self.ends => Verdict::Queue(now + *pause),
            Failure::Error(error) if matches!(error.code, ErrorCode::Unavailable | ErrorCode::Timeout) => {
                self.find_owner(now, RETRY)
            }
            // The client's own request gets the same refusal, with its reason.
            Failure::NoOwner | Failure::Busy(_) | Failure::Error(_) => Verdict::GiveUp,
        }
    }

    fn find_owner(&self, now: Instant, pause: Duration) -> Verdict {
        if now + pause < self.owner_due { Verdict::FindOwner(now + pause) } else { Verdict::GiveUp }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOLD: Duration = Duration::from_secs(5);

    fn watch(view: &str) -> Arc<ViewId> {
        Arc::new(ViewId { room: "a".parse().unwrap(), view: view.to_owned(), args: None })
    }

    fn error(code: ErrorCode) -> Failure {
        Failure::Error(Error::new(code, ""))
    }

    fn watching(now: Instant) -> Resumption {
        let mut resumption = Resumption::new(now, HOLD);
        assert_eq!(resumption.on_loss([watch("a")], now), Verdict::FindOwner(now + ELECTION_MAX));
        resumption
    }

    #[test]
    fn second_loss_adds_the_answered_requests_to_the_open_ones() {
        let now = Instant::now();
        let mut resumption = Resumption::new(now, HOLD);
        resumption.on_loss([watch("open"), watch("answered")], now);
        resumption.forget(&watch("answered"));
        assert_eq!(resumption.next(), Some(watch("open")));
        resumption.on_loss([watch("answered")], now);
        resumption.forget(&watch("open"));
        assert_eq!(resumption.next(), Some(watch("answered")));
        resumption.forget(&watch("answered"));
        assert_eq!(resumption.next(), None);
    }

    #[test]
    fn only_an_unknown_outcome_is_retried_and_only_until_the_owner_is_due() {
        let now = Instant::now();
        let mut resumption = watching(now);
        for code in [ErrorCode::Unavailable, ErrorCode::Timeout] {
            assert_eq!(resumption.on_failure(&error(code), now), Verdict::FindOwner(now + RETRY));
            assert_eq!(resumption.on_failure(&error(code), now + HOLD), Verdict::GiveUp);
        }
        for code in [ErrorCode::Forbidden, ErrorCode::NotFound, ErrorCode::Recreated, ErrorCode::RateLimited]
        {
            assert_eq!(resumption.on_failure(&error(code), now), Verdict::GiveUp);
        }
        assert_eq!(resumption.on_failure(&Failure::NoOwner, now), Verdict::GiveUp);
        assert_eq!(resumption.on_loss([watch("a")], now + HOLD), Verdict::GiveUp);
    }

    #[test]
    fn time_in_the_queue_does_not_count_but_has_a_bound() {
        let now = Instant::now();
        let mut resumption = watching(now);
        resumption.on_queued(HOLD);
        let later = now + HOLD;
        assert_eq!(
            resumption.on_failure(&error(ErrorCode::Timeout), later),
            Verdict::FindOwner(later + RETRY)
        );
        assert_eq!(resumption.on_failure(&Failure::Busy(HOLD), later), Verdict::Queue(later + HOLD));
        resumption.on_queued(DURATION_MAX);
        assert_eq!(resumption.owner_due(), now + DURATION_MAX);
        assert_eq!(resumption.on_failure(&Failure::Busy(DURATION_MAX), now), Verdict::GiveUp);
    }
}
