//! Where the rows are: the tables of a shard, their keys, and how rows are scanned and written.
//!
//! Lineages and fences keep their rows and lookups here too.

mod app_fences;
pub mod keys;
pub mod lineage;
pub(crate) mod reaction_keys;
mod read_only_fence;
pub(crate) mod scan;
pub(crate) mod table;
pub(crate) mod write_buffer;
