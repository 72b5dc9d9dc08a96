//! Ordered rows: the interface between the state machines and their store. Neither side depends on the other.

pub mod block;
mod garbage;
pub mod keys;
mod mem;
mod store;

pub use garbage::Garbage;
pub use mem::MemRows;
pub use store::{Rows, RowsError, Visitor, Write};
