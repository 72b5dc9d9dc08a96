//! Applies an import: stages its records under a new life, and then gives that life the name of the room. Or it appends them to a live room.

mod append;
mod catch_up;
mod staged_records;
pub(crate) mod staging;
