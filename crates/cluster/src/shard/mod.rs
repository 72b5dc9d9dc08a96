//! This node's replicas of shards, and what it does as their owner.

mod backlog;
pub(crate) mod batcher;
pub(crate) mod completion;
mod contention;
mod cost;
mod erased;
mod fences;
mod lazy_reads;
pub(crate) mod local;
pub(crate) mod machine;
pub(crate) mod meta_view;
pub(crate) mod orphans;
pub(crate) mod ownership;
mod read_only;
pub(crate) mod reads;
pub(crate) mod rounds;
#[cfg(feature = "sabotage")]
pub(crate) mod sabotaged;
mod schedule;
mod step_size;
pub(crate) mod sweeper;
#[cfg(test)]
pub(crate) mod testing;
pub(crate) mod traffic;
pub(crate) mod write_path;
