//! Reads the jobs of one step. It begins on the reporter's own thread, and continues where blocking is allowed if it needs the disk
//! or many rows.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use roomkeeper_cluster::from_memory;
use roomkeeper_delivery::summaries::wire::Report;
use roomkeeper_host::{Owned, View};
use roomkeeper_limits::WorkAccounts;
use roomkeeper_room::{Rows, RowsError, Visitor};
use roomkeeper_types::Timestamp;

use super::compute::{FollowerId, Job};
use super::reported::Step;

/// How much a step reads on a thread of the runtime.
const INLINE_BYTES_MAX: usize = 256 << 10;
/// What each row and each scan counts besides.
const ROW_BYTES: usize = 1 << 10;

/// A step with its snapshot.
pub(super) struct Reading {
    step: Step,
    reports: Vec<(FollowerId, Report)>,
    rows: View,
    now: Timestamp,
    work: Arc<WorkAccounts>,
    /// How many jobs have added their reports.
    done: usize,
}

/// A step whose reports have yet to be sent. It holds no snapshot, because a follower may be slow.
pub(super) struct ReadStep {
    pub(super) step: Step,
    pub(super) reports: Vec<(FollowerId, Report)>,
}

impl Reading {
    pub(super) fn new(step: Step, owned: &Owned, work: Arc<WorkAccounts>) -> Self {
        Self { step, reports: Vec::new(), rows: owned.view(), now: owned.now(), work, done: 0 }
    }

    /// Reads as far as it can without blocking. Returns whether it has read everything.
    pub(super) fn try_in_memory(&mut self) -> bool {
        let rows = View::new(FewRows { rows: self.rows.clone(), bytes: AtomicUsize::new(0) });
        self.step.jobs.iter().all(Job::is_light) && from_memory(|| self.read(&rows)).is_ok()
    }

    /// Reads the rest, and may block if there is any.
    pub(super) fn complete(mut self) -> Result<ReadStep, RowsError> {
        self.read(&self.rows.clone())?;
        Ok(ReadStep { step: self.step, reports: self.reports })
    }

    fn read(&mut self, rows: &View) -> Result<(), RowsError> {
        while let Some(job) = self.step.jobs.get_mut(self.done) {
            self.reports.extend(job.run(rows, &self.work, self.now)?);
            self.done += 1;
        }
        Ok(())
    }
}

/// Rows of which all beyond [`INLINE_BYTES_MAX`] are not in memory.
struct FewRows {
    rows: View,
    bytes: AtomicUsize,
}

impl FewRows {
    fn count(&self, bytes: usize) -> Result<(), RowsError> {
        let before = self.bytes.fetch_add(ROW_BYTES + bytes, Ordering::Relaxed);
        if before < INLINE_BYTES_MAX { Ok(()) } else { Err(RowsError::NotInMemory) }
    }

    fn count_scan(
        &self,
        visit: Visitor<'_>,
        scan: impl FnOnce(Visitor<'_>) -> Result<(), RowsError>,
    ) -> Result<(), RowsError> {
        self.count(0)?;
        let mut counted = Ok(());
        scan(&mut |key, value| {
            counted = self.count(value.len());
            if counted.is_ok() { visit(key, value) } else { ControlFlow::Break(()) }
        })?;
        counted
    }
}

impl Rows for FewRows {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, RowsError> {
        let value = self.rows.get(key)?;
        self.count(value.as_ref().map_or(0, Bytes::len))?;
        Ok(value)
    }

    fn scan(&self, from: &[u8], to: &[u8], visit: Visitor<'_>) -> Result<(), RowsError> {
        self.count_scan(visit, |visit| self.rows.scan(from, to, visit))
    }

    fn scan_back(&self, from: &[u8], to: &[u8], visit: Visitor<'_>) -> Result<(), RowsError> {
        self.count_scan(visit, |visit| self.rows.scan_back(from, to, visit))
    }
}
