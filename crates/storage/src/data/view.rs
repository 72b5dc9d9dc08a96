//! A view of a replica's rows at one moment.

use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use rocksdb::Snapshot;
use roomkeeper_rows::keys::is_id_index;
use roomkeeper_rows::{Rows, RowsError, Visitor};
use roomkeeper_sabotage::{self as sabotage, Bug};
use self_cell::self_cell;

use super::block::Block;
use super::cache::CacheView;
use super::cell::Cell;
use super::families::Families;
use super::store::Database;
use super::stored::{self, Order, Stored};
use super::{SnapshotFiles, files};
use crate::Error;

/// A view of a replica's rows at one moment. Old rows stay on disk for it: not to be kept for long.
pub struct View {
    cell: Arc<Cell>,
    pinned: Pinned,
    fills_cache: bool,
    /// The stored block that was read last. A page reads the parts of a stream one at a time.
    last_block: Mutex<Option<Block>>,
}

/// What keeps the rows of that moment. Borrows the database that it comes with.
struct Moment<'db> {
    snapshot: Snapshot<'db>,
    cache: CacheView,
    /// An error if the store was removed before.
    families: Result<Families<'db>, Error>,
}

self_cell!(
    struct Pinned {
        owner: Arc<Database>,
        #[covariant]
        dependent: Moment,
    }
);

impl View {
    pub(super) fn new(database: &Arc<Database>, cell: &Arc<Cell>) -> Self {
        let pinned = Pinned::new(Arc::clone(database), |database| match &*cell.current() {
            Some(current) => {
                let (cache, snapshot) = CacheView::new(&current.cache, || database.db.snapshot());
                Moment { snapshot, cache, families: current.families(database) }
            }
            None => Moment {
                snapshot: database.db.snapshot(),
                cache: CacheView::default(),
                families: Err(Error::NoReplica(cell.replica())),
            },
        });
        Self { cell: Arc::clone(cell), pinned, fills_cache: true, last_block: Mutex::default() }
    }

    /// Prepares the view for reading many rows once: its reads do not evict others from the cache.
    #[must_use]
    pub fn uncached(self) -> Self {
        Self { fills_cache: false, ..self }
    }

    /// Writes all rows of the view into files below `dir` (emptied first), fsynced. Blocks.
    pub fn export(&self, dir: &Path) -> Result<SnapshotFiles, Error> {
        let database = self.pinned.borrow_owner();
        files::write(dir, &database.family_options(), database.options.snapshot_file_bytes, |visit| {
            let visit = &mut |key: &[u8], value: &[u8]| {
                let is_left_out = sabotage::is(Bug::DedupeNotInSnapshot) && is_id_index(key);
                if is_left_out { Ok(ControlFlow::Continue(())) } else { visit(key, value) }
            };
            self.merge(&Stored { fills_cache: false, ..self.stored()? }, (&[], None), Order::Forward, visit)
        })
        .map_err(|error| self.noted(error))
    }

    /// Looks for damage: visits the rows from `from` (inclusive) on, with those of the heap's ledger, and does not fill the cache. Blocks.
    ///
    /// # Errors
    /// Unlike other reads, it leaves [reporting](super::ReplicaStore::report_damage) the damage to its caller, so the replica goes on.
    pub fn inspect(&self, from: &[u8], visit: Visitor<'_>) -> Result<(), Error> {
        let stored = Stored { fills_cache: false, shows_ledger: true, ..self.stored()? };
        self.merge(&stored, (from, None), Order::Forward, &mut |key, value| Ok(visit(key, value)))
    }

    /// Visits the rows of a range: the cached ones, and the stored ones that have not changed.
    fn merge(
        &self,
        stored: &Stored<'_>,
        (from, to): (&[u8], Option<&[u8]>),
        order: Order,
        visit: stored::Visitor<'_>,
    ) -> Result<(), Error> {
        if to.is_some_and(|to| from >= to) {
            return Ok(());
        }
        // The next change is the last one.
        let mut changes = self.pinned.borrow_dependent().cache.range(from, to);
        if order == Order::Forward {
            changes.reverse();
        }
        let mut flow = ControlFlow::Continue(());
        // Visits the changes up to a stored row, and then that row; without one, all changes that are left.
        let mut visit_up_to = |mut row: Option<(&[u8], &[u8])>| {
            let limit = row.map(|(key, _)| key);
            let is_due = |key: &[u8]| match order {
                Order::Forward => limit.is_none_or(|limit| key <= limit),
                Order::Backward => limit.is_none_or(|limit| key >= limit),
            };
            while flow.is_continue()
                && let Some((key, change)) = changes.pop_if(|(key, _)| is_due(key))
            {
                row = row.filter(|(stored, _)| **stored != *key);
                if let Some(value) = &change.value {
                    flow = visit(&key, value)?;
                }
            }
            if let Some((key, value)) = row.filter(|_| flow.is_continue()) {
                flow = visit(key, value)?;
            }
            Ok(flow)
        };
        stored.scan((from, to), order, &mut |key, value| visit_up_to(Some((key, value))))?;
        visit_up_to(None).map(drop)
    }

    fn scan_in(&self, order: Order, (from, to): (&[u8], &[u8]), visit: Visitor<'_>) -> Result<(), RowsError> {
        let scanned =
            self.merge(&self.stored()?, (from, Some(to)), order, &mut |key, value| Ok(visit(key, value)));
        Ok(scanned.map_err(|error| self.noted(error))?)
    }

    pub(super) fn stored(&self) -> Result<Stored<'_>, Error> {
        let Moment { snapshot, families, .. } = self.pinned.borrow_dependent();
        let families = families.as_ref().map_err(Error::clone)?;
        Ok(Stored { families, snapshot: Some(snapshot), fills_cache: self.fills_cache, shows_ledger: false })
    }

    fn noted(&self, error: Error) -> Error {
        self.pinned.borrow_owner().noted(&self.cell, error)
    }
}

impl Rows for View {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, RowsError> {
        if let Some(change) = self.pinned.borrow_dependent().cache.get(key) {
            return Ok(change.value);
        }
        if let Some(value) = self.last_block.lock().as_ref().and_then(|block| block.get(key)) {
            return Ok(Some(value));
        }
        let Some((value, block)) = self.stored()?.get(key).map_err(|error| self.noted(error))? else {
            return Ok(None);
        };
        if block.is_some() {
            *self.last_block.lock() = block;
        }
        Ok(Some(value))
    }

    fn scan(&self, from: &[u8], to: &[u8], visit: Visitor<'_>) -> Result<(), RowsError> {
        self.scan_in(Order::Forward, (from, to), visit)
    }

    fn scan_back(&self, from: &[u8], to: &[u8], visit: Visitor<'_>) -> Result<(), RowsError> {
        self.scan_in(Order::Backward, (from, to), visit)
    }
}
