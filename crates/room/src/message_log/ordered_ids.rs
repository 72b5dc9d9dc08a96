//! Filters ids that begin with their time. A new one is greater than nearly all stored ones, so only recent ids are kept.

use std::ops::{ControlFlow, Range};

use roomkeeper_types::{LifeId, MessageId};

use super::bloom::{Bloom, IDS_PER_WORD, IdHash};
use super::busy_rooms::BusyRooms;
use super::keys;
use crate::{Rows, RowsError};

/// The filter begins anew after this many writes.
const IDS_MAX: usize = 1 << 16;
/// Stored ids from clocks that are ahead, which a load reads past.
const FUTURE_IDS_MAX: usize = 128;

#[derive(Default)]
pub(super) struct OrderedIds {
    /// Each loaded room's **floor**: all its greater ids are in `recent`. `None`: all its ids are.
    rooms: BusyRooms<Option<MessageId>>,
    /// Allocated with its first id.
    recent: Option<Bloom>,
    writes: usize,
}

impl OrderedIds {
    /// Whether the room's rows certainly lack the id. `future` reaches from the shard's time to the ceiling.
    pub(super) fn lacks<R: Rows>(
        &mut self,
        rows: &R,
        life: LifeId,
        id: MessageId,
        future: &Range<MessageId>,
    ) -> Result<bool, RowsError> {
        if let Some(&floor) = self.rooms.loaded.get(&life) {
            return Ok(
                Some(id) > floor && self.recent.as_ref().is_none_or(|it| it.lacks(IdHash::of(life, id)))
            );
        }
        if self.rooms.earns_load(life) {
            self.load(rows, life, future)?;
        }
        Ok(false)
    }

    /// Notes an id that is written to the rows.
    pub(super) fn add(&mut self, life: LifeId, id: MessageId) {
        self.writes += 1;
        if self.writes > IDS_MAX {
            *self = Self::default();
        } else if self.rooms.loaded.contains_key(&life) {
            self.remember(life, id);
        }
    }

    fn remember(&mut self, life: LifeId, id: MessageId) {
        self.recent.get_or_insert_with(|| Bloom::new(IDS_MAX / IDS_PER_WORD)).add(IdHash::of(life, id));
    }

    /// Finds the room's floor. That usually reads one row.
    fn load<R: Rows>(&mut self, rows: &R, life: LifeId, future: &Range<MessageId>) -> Result<(), RowsError> {
        let mut floor = None;
        let mut passed = 0;
        rows.scan_back(&keys::id(life, MessageId([0; 16])), &keys::id(life, future.end), &mut |key, _| {
            let Some((_, id)) = keys::read_id_key(key) else { return ControlFlow::Continue(()) };
            if id < future.start || passed == FUTURE_IDS_MAX {
                floor = Some(id);
                return ControlFlow::Break(());
            }
            self.remember(life, id);
            passed += 1;
            ControlFlow::Continue(())
        })?;
        self.rooms.note_load(life, floor);
        Ok(())
    }
}
