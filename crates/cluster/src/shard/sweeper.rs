//! Has the log carry out what is due in a shard's rooms: holds that ran out, messages that are too old, ids that
//! nobody will send again.
//!
//! Only the owner polls, in its own rows and by its own clock. What it finds it proposes like any command, and
//! apply decides what of it is due, so that a poll at old rows or two owners that poll at once do no harm.

use std::sync::Arc;
use std::time::Duration;

use roomkeeper_net::until_shared_tick;
use roomkeeper_room::{Command, Due, DueKind, Rows, RowsError, hidden_parts, read};
use roomkeeper_types::Timestamp;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::shard::completion::Completion;
use crate::shard::machine::read_stamp;
use crate::shard::ownership::Ownership;
use roomkeeper_detector::Stamps;

/// How long after a poll that found nothing the next one is, at most.
const IDLE_PAUSE: Duration = Duration::from_millis(250);
/// How long after a sweep the next poll is: there may be more, and others want to be served between.
const BUSY_PAUSE: Duration = Duration::from_millis(10);
/// How long after a poll that failed the next one is.
const FAILED_PAUSE: Duration = Duration::from_secs(5);
/// How much one sweep takes at most: 10 KiB of its entry, and some thousand rows.
const SWEEP_MAX: usize = 256;

/// Time that runs ahead of the monotonic clock by more than this has jumped.
const JUMP_MS: u64 = 60_000;
/// After a jump nothing is deleted for so long. A machine that was suspended can wait, and a mistake can be corrected: it is
/// one that all nodes make, or the only one, as others do not count.
const JUMP_PAUSE: Duration = Duration::from_secs(10 * 60);

const FOREVER: Timestamp = Timestamp(u64::MAX);

/// Sweeps until the ownership ends.
pub(crate) async fn run(ownership: Ownership, stamps: Arc<Stamps>) {
    // `orphans.rs` sweeps the hidden parts, so that other dues do not wait behind them.
    let mut scan = Scan { from: Timestamp(hidden_parts::DUE_TIME.millis() + 1), ..Scan::default() };
    let mut new_holds = NewHolds::default();
    let mut course = Course::new(Instant::now(), stamps.next());
    loop {
        // Taken before the rows are read: what is applied meanwhile is checked the next time.
        let (runs, now) = (stamps.runs(), stamps.next());
        let checked = match (course.is_steady(Instant::now(), now), stamps.unconfirmed_until()) {
            (true, None) => scan_again(&ownership, runs, now, &mut scan).await,
            (true, Some(until)) if until < now => {
                scan_new_holds(&ownership, until, now, &mut new_holds).await
            }
            (true, Some(_)) | (false, _) => Ok(Vec::new()),
        };
        let pause = match checked {
            Ok(dues) => sweep(&ownership, dues).await,
            Err(error) => {
                if !ownership.has_ended() {
                    tracing::error!(shard = %ownership.shard(), %error, "cannot read the shard's expiry index");
                }
                FAILED_PAUSE
            }
        };
        tokio::select! {
            () = ownership.lost() => return,
            () = tokio::time::sleep(pause) => {}
        }
    }
}

/// Finds what is due after `runs` applied runs. Usually needs no read if nothing was applied since the last poll.
async fn scan_again(
    ownership: &Ownership,
    runs: u64,
    now: Timestamp,
    scan: &mut Scan,
) -> Result<Vec<Due>, RowsError> {
    if scan.runs == Some(runs) && now < scan.next {
        return Ok(Vec::new());
    }
    let (store, mut here) = (ownership.store().clone(), Scan { runs: Some(runs), ..*scan });
    let checked = tokio::task::spawn_blocking(move || here.find(&store, now).map(|dues| (here, dues)));
    // Waited for in any case: a read that outlives its task would keep the store open.
    let (here, dues) = checked.await.map_err(|stopped| RowsError::Io(stopped.into()))??;
    *scan = here;
    Ok(dues)
}

/// Finds the holds that have run out after the unconfirmed time `until`.
async fn scan_new_holds(
    ownership: &Ownership,
    until: Timestamp,
    now: Timestamp,
    scan: &mut NewHolds,
) -> Result<Vec<Due>, RowsError> {
    let store = ownership.store().clone();
    let mut here = NewHolds { after: scan.after.max(until) };
    let checked = tokio::task::spawn_blocking(move || here.find(&store, now).map(|dues| (here, dues)));
    let (here, dues) = checked.await.map_err(|stopped| RowsError::Io(stopped.into()))??;
    *scan = here;
    Ok(dues)
}

/// Proposes a sweep and waits for its end. Returns how long to wait for the next poll.
async fn sweep(ownership: &Ownership, dues: Vec<Due>) -> Duration {
    if dues.is_empty() {
        return until_shared_tick(IDLE_PAUSE);
    }
    let count = dues.len();
    let (done, outcome) = oneshot::channel();
    let submit =
        ownership.submit(Command::Sweep(dues), Completion::new(move |result| drop(done.send(result))));
    tokio::select! {
        () = submit => {}
        () = ownership.lost() => return IDLE_PAUSE,
    }
    match outcome.await {
        Ok(Ok(_)) => {
            tracing::trace!(shard = %ownership.shard(), count, "swept");
            BUSY_PAUSE
        }
        // It is due still, or was swept after all.
        Ok(Err(_)) | Err(_) => IDLE_PAUSE,
    }
}

/// Follows the shard's time, to notice when it jumps ahead.
struct Course {
    at: Instant,
    time: Timestamp,
    jumped: Option<Instant>,
}

impl Course {
    fn new(at: Instant, time: Timestamp) -> Self {
        Self { at, time, jumped: None }
    }

    /// Whether the time has not jumped lately.
    fn is_steady(&mut self, at: Instant, time: Timestamp) -> bool {
        let passed = u128::from(time.millis().saturating_sub(self.time.millis()));
        if passed > (at - self.at).as_millis() + u128::from(JUMP_MS) {
            tracing::warn!(passed, "time has jumped ahead: nothing is deleted for ten minutes");
            self.jumped = Some(at);
        }
        (self.at, self.time) = (at, time);
        self.jumped.is_none_or(|jumped| at - jumped >= JUMP_PAUSE)
    }
}

/// What a poll has seen, for the next one.
#[derive(Clone, Copy, Default)]
struct Scan {
    /// Nothing is due before, nor will be: what was is deleted, and the store would have to pass all of it.
    from: Timestamp,
    /// Nothing is due before, unless something was applied since.
    next: Timestamp,
    /// [`Stamps::runs`] before the poll.
    runs: Option<u64>,
}

impl Scan {
    /// What is due until `now`, at most [`SWEEP_MAX`]. Blocks.
    fn find<R: Rows>(&mut self, rows: &R, now: Timestamp) -> Result<Vec<Due>, RowsError> {
        // Read first: what is applied after it has this stamp or a later one, and adds nothing that is due before.
        let stamp = read_stamp(rows)?.unwrap_or_default();
        let dues = read::due(rows, self.from..=now, SWEEP_MAX)?;
        let first = dues.first().map(|due| due.time);
        self.from = first.unwrap_or(now).min(stamp).max(self.from);
        self.next = match first {
            Some(first) => first,
            None => read::due(rows, now..=FOREVER, 1)?.first().map_or(FOREVER, |due| due.time),
        };
        Ok(dues)
    }
}

/// The poll while the time is unconfirmed, as after a long downtime: new holds must still run out.
#[derive(Clone, Copy, Default)]
struct NewHolds {
    /// What is due at this time or before waits for a [`Scan`].
    after: Timestamp,
}

impl NewHolds {
    /// The holds that are due until `now`, at most [`SWEEP_MAX`]. Blocks.
    fn find<R: Rows>(&mut self, rows: &R, now: Timestamp) -> Result<Vec<Due>, RowsError> {
        if now <= self.after {
            return Ok(Vec::new());
        }
        let mut dues = read::due(rows, Timestamp(self.after.millis() + 1)..=now, SWEEP_MAX)?;
        let page_end = dues.get(SWEEP_MAX - 1).map(|due| due.time);
        dues.retain(|due| matches!(due.what, DueKind::Hold(_)));
        if dues.is_empty() {
            self.after = page_end.unwrap_or(self.after);
        }
        Ok(dues)
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use roomkeeper_room::{HoldId, MemRows, Write, keys};
    use roomkeeper_types::{LifeId, ShardId};

    use super::*;
    use crate::shard::machine::put_stamp;
    use crate::shard::testing::Ownerships;

    const LIFE: LifeId = LifeId { shard: ShardId(0), index: 1, ordinal: 0 };

    fn due(time: u64) -> Due {
        Due { time: Timestamp(time), life: LIFE, what: DueKind::Age }
    }

    fn put_due(time: u64) -> Write {
        Write::Put(keys::due(&due(time)).into(), Bytes::from_static(b"\x01"))
    }

    #[test]
    fn time_that_jumps_ahead_is_not_steady_for_a_while() {
        let begun = Instant::now();
        let mut course = Course::new(begun, Timestamp(1_000));
        let mut is_steady =
            |s, ms| course.is_steady(begun + Duration::from_secs(s), Timestamp(1_000 + 1_000 * s + ms));
        assert!(is_steady(1, 0) && is_steady(3_600, 0) && is_steady(3_601, 30_000));
        let week = 7 * 24 * 3_600_000;
        assert!(!is_steady(3_602, week) && !is_steady(3_603, week) && !is_steady(4_201, week));
        assert!(is_steady(4_202, week) && is_steady(4_203, week));
    }

    #[test]
    fn look_finds_what_is_due_and_begins_there_again() {
        let mut rows = MemRows::default();
        rows.apply_writes(&[put_due(5), put_due(8), put_due(9), put_stamp(Timestamp(7))]);
        let mut scan = Scan::default();
        assert_eq!(scan.find(&rows, Timestamp(4)).unwrap(), []);
        assert_eq!((scan.from, scan.next), (Timestamp(4), Timestamp(5)));
        assert_eq!(scan.find(&rows, Timestamp(8)).unwrap(), [due(5), due(8)]);
        // Not swept, it is found again.
        assert_eq!(scan.find(&rows, Timestamp(8)).unwrap(), [due(5), due(8)]);
        assert_eq!(scan.from, Timestamp(5));
    }

    /// An entry that is on its way may add what is due from its own stamp on, which the clock has passed by now.
    #[test]
    fn look_that_finds_nothing_begins_at_the_last_stamp_applied() {
        let mut rows = MemRows::default();
        let mut scan = Scan::default();
        assert_eq!(scan.find(&rows, Timestamp(20)).unwrap(), []);
        assert_eq!(scan.from, Timestamp(0));
        rows.apply_writes(&[put_stamp(Timestamp(10))]);
        assert_eq!(scan.find(&rows, Timestamp(20)).unwrap(), []);
        assert_eq!(scan.from, Timestamp(10));
        rows.apply_writes(&[put_due(12), put_stamp(Timestamp(12))]);
        assert_eq!(scan.find(&rows, Timestamp(21)).unwrap(), [due(12)]);
        assert_eq!(scan.from, Timestamp(12));
        // What was applied while a poll was in progress has a stamp that is ahead of it.
        rows.apply_writes(&[Write::Delete(keys::due(&due(12)).into()), put_stamp(Timestamp(40))]);
        assert_eq!(scan.find(&rows, Timestamp(30)).unwrap(), []);
        assert_eq!((scan.from, scan.next), (Timestamp(30), FOREVER));
    }

    #[test]
    fn unconfirmed_time_lets_only_new_holds_run_out_even_behind_a_full_page() {
        let hold = |time: u64| Due { what: DueKind::Hold(HoldId { index: time, ordinal: 0 }), ..due(time) };
        let put_hold = |time: u64| Write::Put(keys::due(&hold(time)).into(), Bytes::from_static(b"\x01"));
        let ages: Vec<Write> = (11..).take(SWEEP_MAX).map(put_due).collect();
        let mut rows = MemRows::default();
        rows.apply_writes(&ages);
        rows.apply_writes(&[put_hold(10), put_due(800), put_hold(900), put_hold(2_000)]);
        let mut scan = NewHolds { after: Timestamp(10) };
        assert_eq!(scan.find(&rows, Timestamp(10)).unwrap(), []);
        assert_eq!(scan.find(&rows, Timestamp(1_000)).unwrap(), []);
        assert_eq!(scan.find(&rows, Timestamp(1_000)).unwrap(), [hold(900)]);
    }

    /// The rows of a replica that was removed cannot be read.
    #[tokio::test]
    async fn look_with_nothing_applied_and_nothing_due_reads_nothing() {
        let ownerships = Ownerships::new();
        let ownership = ownerships.begin(0, 1);
        let mut scan = Scan::default();
        assert_eq!(scan_again(&ownership, 0, Timestamp(1), &mut scan).await.unwrap(), []);
        ownerships.remove();
        assert_eq!(scan_again(&ownership, 0, Timestamp(2), &mut scan).await.unwrap(), []);
        assert!(scan_again(&ownership, 1, Timestamp(2), &mut scan).await.is_err());
        assert!(scan_again(&ownership, 1, Timestamp(2), &mut scan).await.is_err());
    }

    #[tokio::test]
    async fn look_at_what_has_become_due_reads_though_nothing_was_applied() {
        let ownerships = Ownerships::new();
        let ownership = ownerships.begin(0, 1);
        ownership.store().write(&[put_due(5)]).unwrap();
        let mut scan = Scan::default();
        for (now, found) in [(3, vec![]), (4, vec![]), (5, vec![due(5)]), (5, vec![due(5)])] {
            assert_eq!(scan_again(&ownership, 0, Timestamp(now), &mut scan).await.unwrap(), found);
        }
    }
}
