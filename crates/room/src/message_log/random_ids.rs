//! A scalable Bloom filter of the random ids of a shard's busy rooms: a chain of filters, each four times as large as the one before.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use roomkeeper_types::{LifeId, MessageId};

use super::bloom::{Bloom, IdHash};
use super::busy_rooms::BusyRooms;
use super::keys;
use crate::tables::keys::life_range;
use crate::tables::table::Table;
use crate::{Rows, RowsError};

/// Words of the first filter, and of the largest.
const WORDS_MIN: usize = 1 << 10;
const WORDS_MAX: usize = 1 << 20;
/// Ids that one load reads. No entry waits for all ids of a room.
const IDS_READ: usize = 2_048;

/// The bytes that the filters of a node's shards may still take. Clones share them.
#[derive(Clone)]
pub struct FilterBudget(Arc<AtomicUsize>);

impl Default for FilterBudget {
    /// Enough for 16 million ids.
    fn default() -> Self {
        Self::new(32 << 20)
    }
}

impl FilterBudget {
    pub(super) fn new(bytes: usize) -> Self {
        Self(Arc::new(bytes.into()))
    }

    fn allocate(&self, words: usize) -> Option<Filter> {
        let take = |free: usize| free.checked_sub(words * size_of::<u64>());
        self.0.try_update(Ordering::Relaxed, Ordering::Relaxed, take).ok()?;
        Some(Filter { bloom: Bloom::new(words), budget: self.clone() })
    }
}

struct Filter {
    bloom: Bloom,
    budget: FilterBudget,
}

impl Drop for Filter {
    fn drop(&mut self) {
        self.budget.0.fetch_add(self.bloom.words() * size_of::<u64>(), Ordering::Relaxed);
    }
}

/// Which of the room's ids are in the filters.
#[derive(Clone, Copy)]
enum Coverage {
    /// Those below this id. The others are not loaded yet.
    Below(MessageId),
    All,
}

/// The ids from a least one on. Smaller ones must not be looked up.
pub(super) struct RandomIds {
    least: MessageId,
    filters: Vec<Filter>,
    /// `None`: the budget had nothing left for a first filter, so all ids are searched.
    rooms: Option<BusyRooms<Coverage>>,
    budget: FilterBudget,
}

impl RandomIds {
    pub(super) fn new(least: MessageId, budget: FilterBudget) -> Self {
        Self { least, filters: Vec::new(), rooms: Some(BusyRooms::default()), budget }
    }

    /// Whether the room's rows certainly lack the id.
    pub(super) fn lacks<R: Rows>(
        &mut self,
        rows: &R,
        life: LifeId,
        id: MessageId,
    ) -> Result<bool, RowsError> {
        let Some(unread) = self.unread_before(life, id) else {
            let hash = IdHash::of(life, id);
            return Ok(self.filters.iter().all(|filter| filter.bloom.lacks(hash)));
        };
        if self.rooms.as_mut().is_some_and(|rooms| rooms.earns_load(life)) {
            self.load(rows, life, unread)?;
        }
        Ok(false)
    }

    /// Notes an id that is written to the rows. [`RandomIds::load`] finds those that are not covered yet.
    pub(super) fn add(&mut self, life: LifeId, id: MessageId) {
        if self.unread_before(life, id).is_some() {
            return;
        }
        let last = self.filters.last().map(|last| &last.bloom);
        if last.is_none_or(Bloom::is_full) {
            let words = last.map_or(WORDS_MIN, |last| WORDS_MAX.min(4 * last.words()));
            match self.budget.allocate(words) {
                Some(filter) => self.filters.push(filter),
                None if self.filters.is_empty() => self.rooms = None,
                // The last filter overfills, so searches grow gradually.
                None => {}
            }
        }
        if let Some(last) = self.filters.last_mut() {
            last.bloom.add(IdHash::of(life, id));
        }
    }

    /// Where the room's next load begins. `None`: the filters cover the id.
    fn unread_before(&self, life: LifeId, id: MessageId) -> Option<MessageId> {
        match self.rooms.as_ref().and_then(|rooms| rooms.loaded.get(&life)) {
            None => Some(self.least),
            Some(&Coverage::Below(unread)) => (id >= unread).then_some(unread),
            Some(Coverage::All) => None,
        }
    }

    fn load<R: Rows>(&mut self, rows: &R, life: LifeId, from: MessageId) -> Result<(), RowsError> {
        let mut ids = Vec::new();
        rows.scan(&keys::id(life, from), &life_range(Table::Id, life).1, &mut |key, _| {
            ids.extend(keys::read_id_key(key).map(|(_, id)| id));
            if ids.len() > IDS_READ { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        if let Some(rooms) = &mut self.rooms {
            rooms.note_load(life, ids.get(IDS_READ).map_or(Coverage::All, |&unread| Coverage::Below(unread)));
        }
        ids.into_iter().for_each(|id| self.add(life, id));
        Ok(())
    }
}
