//! The data of all replicas of a node: one database, no WAL for data (the raft log is its WAL). A replica has a column
//! family for its rows, and may have another for its [`heap`].
//!
//! The default family says which replica has which column family ([`keys`]); it has a WAL and is synced. A
//! family that it does not point to is a leftover of a crash, dropped at open. So making, replacing and removing
//! a store each have one moment, a synced row, at which they happen.
//!
//! What a replica holds after a crash is what it held after some earlier write: each write goes into its [`cache`] as a whole, the
//! cache goes into one [`batch`] as a whole, and the memtables of its [`families`] reach the disk together and in order. There is no
//! such promise between two replicas.

mod batch;
mod block;
mod cache;
mod cell;
mod collect;
mod damage;
mod families;
mod files;
mod handles;
mod heap;
mod key_map;
mod keys;
mod options;
mod reclaim;
mod replica;
mod store;
mod stored;
mod throttle;
mod view;
mod write_back;

#[cfg(test)]
mod heap_test;
#[cfg(test)]
mod leftover_test;
#[cfg(test)]
mod write_back_test;

pub use files::SnapshotFiles;
pub use options::DataOptions;
pub use reclaim::{Reclaimed, Urgency};
pub use replica::ReplicaStore;
pub use store::DataStore;
pub use throttle::Throttle;
pub use view::View;
