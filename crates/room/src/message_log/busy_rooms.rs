//! The rooms whose ids a filter has loaded. A room earns each load with searches, and never displaces another one, so no number of
//! rooms makes a filter load the same ids again and again.

use roomkeeper_types::{IdMap, LifeId};

/// Rooms of a shard that are loaded, and as many that are counted. The ids of further rooms are searched in the store.
const ROOMS_MAX: usize = 3_500;
/// Searches that earn a load.
pub(super) const SEARCHES_PER_LOAD: u32 = 64;

/// `T` says which ids of a room are loaded.
pub(super) struct BusyRooms<T> {
    pub(super) loaded: IdMap<LifeId, T>,
    searches: IdMap<LifeId, u32>,
}

impl<T> Default for BusyRooms<T> {
    fn default() -> Self {
        Self { loaded: IdMap::default(), searches: IdMap::default() }
    }
}

impl<T> BusyRooms<T> {
    /// Counts a search of the store, and returns whether to load ids of the room now.
    pub(super) fn earns_load(&mut self, life: LifeId) -> bool {
        if self.loaded.len() >= ROOMS_MAX && !self.loaded.contains_key(&life) {
            return false;
        }
        if self.searches.len() >= ROOMS_MAX {
            self.searches.clear();
        }
        let searches = self.searches.entry(life).or_default();
        *searches += 1;
        *searches >= SEARCHES_PER_LOAD
    }

    /// Records a load. One that failed is not recorded, so the next search repeats it.
    pub(super) fn note_load(&mut self, life: LifeId, loaded: T) {
        self.searches.remove(&life);
        self.loaded.insert(life, loaded);
    }
}
