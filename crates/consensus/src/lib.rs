//! Raft groups and the transport between nodes: the only crate that names openraft.
//!
//! [`Consensus`] is a node's share of it: the transport to its peers and the groups it has replicas of. A
//! [`Group`] is one replica of one group; its [`Machine`] says what committed entries do. What peers tell each
//! other beside Raft goes through [`PeerHandler`], opaque to this crate.

mod append;
mod barrier;
mod checkpoint;
mod disk_threads;
mod durable;
mod flush;
mod followers;
mod format;
mod group;
mod heartbeats;
mod idle;
mod inherit;
mod log_store;
mod machine;
mod membership;
mod network;
mod node;
mod peer;
mod raft_types;
mod registry;
mod removal;
mod scrub;
mod scrub_marks;
mod seed;
mod snapshot;
mod snapshot_receiver;
mod snapshot_sender;
#[cfg(test)]
mod suite_test;
pub mod versioned;
mod wire;
mod write_retry;

pub use durable::{DurablePosition, Inspection, Running};
pub use flush::LogRoom;
pub use group::{Group, GroupError, GroupId, Member, ProposeError, Role, Status};
pub use inherit::commands_behind_rows;
pub use inherit::generation;
pub use machine::{Committed, Machine, Reply, Run};
pub use membership::{Change, Members};
pub use node::{Consensus, OpenError, Settings, Timing};
pub use peer::{
    Incarnation, Incarnations, OnAuthenticated, PeerConnection, PeerError, PeerHandler, PeerIdentity,
    answer_non_members, ask_address,
};
pub use scrub_marks::{forget_trims, mark_for_scrub, mark_trim};
pub use seed::{FIRST_MACHINE_KEY, applied_position, seed_group};
