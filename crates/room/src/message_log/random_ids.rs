//! A scalable Bloom filter of one room's random ids: a chain of filters, each four times as large as the one before.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use roomkeeper_types::{LifeId, MessageId};

use super::keys;
use crate::keys::life_range;
use crate::{Rows, RowsError, Table};

/// All bits of an id are in one word, so a filter costs one cache miss. A full one takes about 1 in 200 new ids for known.
const IDS_PER_WORD: usize = 4;
const BITS_PER_ID: u32 = 6;
/// Words of the first filter, and of the largest.
const WORDS_MIN: usize = 1 << 10;
const WORDS_MAX: usize = 1 << 20;
/// After this many lookups that the filters could not answer, [`IDS_READ`] more ids are loaded. No entry waits for all ids of a room.
const MISSES_PER_READ: u32 = 64;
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
        self.0.fetch_update(Ordering::Relaxed, Ordering::Relaxed, take).ok()?;
        Some(Filter { words: vec![0; words].into(), ids: 0, budget: self.clone() })
    }
}

struct Filter {
    /// A power of two.
    words: Box<[u64]>,
    ids: usize,
    budget: FilterBudget,
}

impl Filter {
    /// The word of an id's hash, and its bits there.
    fn place(&self, hash: u64) -> (usize, u64) {
        let bits = (0..BITS_PER_ID).fold(0, |bits, n| bits | 1 << (hash >> (6 * n) & 63));
        ((hash >> (6 * BITS_PER_ID)) as usize & (self.words.len() - 1), bits)
    }
}

impl Drop for Filter {
    fn drop(&mut self) {
        self.budget.0.fetch_add(size_of_val(&*self.words), Ordering::Relaxed);
    }
}

/// Which of the room's ids are in the filters.
#[derive(Clone, Copy)]
enum Coverage {
    /// Those below this id. The others are not loaded yet.
    Below(MessageId),
    All,
    /// None: the budget is too small.
    Nothing,
}

/// A room's ids from some least id on. Smaller ones must not be looked up.
pub(super) struct RandomIds {
    filters: Vec<Filter>,
    coverage: Coverage,
    misses: u32,
    budget: FilterBudget,
}

impl RandomIds {
    pub(super) fn new(least: MessageId, budget: FilterBudget) -> Self {
        Self { filters: Vec::new(), coverage: Coverage::Below(least), misses: 0, budget }
    }

    /// Whether the room's rows certainly lack the id.
    pub(super) fn lacks<R: Rows>(
        &mut self,
        rows: &R,
        life: LifeId,
        id: MessageId,
    ) -> Result<bool, RowsError> {
        match self.coverage {
            Coverage::Nothing => Ok(false),
            Coverage::Below(unread) if id >= unread => {
                self.misses += 1;
                if self.misses >= MISSES_PER_READ {
                    self.load(rows, life, unread)?;
                    self.misses = 0;
                }
                Ok(false)
            }
            Coverage::Below(_) | Coverage::All => {
                let hash = hash(id);
                Ok(self.filters.iter().all(|filter| {
                    let (word, bits) = filter.place(hash);
                    filter.words[word] & bits != bits
                }))
            }
        }
    }

    /// Notes an id that is written to the rows. [`RandomIds::load`] finds those that are not covered yet.
    pub(super) fn add(&mut self, id: MessageId) {
        match self.coverage {
            Coverage::Below(unread) if id >= unread => return,
            Coverage::Nothing => return,
            Coverage::Below(_) | Coverage::All => {}
        }
        if self.filters.last().is_none_or(|last| last.ids == last.words.len() * IDS_PER_WORD) {
            let words = self.filters.last().map_or(WORDS_MIN, |last| WORDS_MAX.min(4 * last.words.len()));
            match self.budget.allocate(words) {
                Some(filter) => self.filters.push(filter),
                None => (self.filters, self.coverage) = (Vec::new(), Coverage::Nothing),
            }
        }
        if let Some(last) = self.filters.last_mut() {
            let (word, bits) = last.place(hash(id));
            last.words[word] |= bits;
            last.ids += 1;
        }
    }

    fn load<R: Rows>(&mut self, rows: &R, life: LifeId, from: MessageId) -> Result<(), RowsError> {
        let mut ids = Vec::new();
        rows.scan(&keys::id(life, from), &life_range(Table::Id, life).1, &mut |key, _| {
            ids.extend(keys::read_id_key(key).map(|(_, id)| id));
            if ids.len() > IDS_READ { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        self.coverage = ids.get(IDS_READ).map_or(Coverage::All, |&unread| Coverage::Below(unread));
        ids.into_iter().for_each(|id| self.add(id));
        Ok(())
    }
}

fn hash(id: MessageId) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(u128::from_ne_bytes(id.0))
}
