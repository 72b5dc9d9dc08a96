//! Applies an import: stages its records under a new life, and then gives that life the name of the room.

mod catch_up;
mod staged_records;
pub(crate) mod staging;
