//! The state that a run of entries keeps in memory: open rooms, pending writes, and the count of its work.

pub(crate) mod open;
pub(crate) mod overlay;
pub mod work;
