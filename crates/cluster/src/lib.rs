//! A node of the cluster: its shards, who owns what, placement and membership.
//!
//! [`Node::start`] opens the data directory, joins or founds a cluster and runs this node's share of it. The
//! gateway asks [`Node::route`] where a room is served; where it is served here, an [`Ownership`] takes commands
//! and reads, and an [`Observer`] is told of everything applied.
//!
//! Absent here: what clients say and are told (gateway), what commands do to rooms (room), Raft (consensus).

// What a node is started with, and why it may not start.
mod config;
mod error;

// The handle, and what it shows.
mod app_log;
mod apps;
mod counts;
mod events;
mod forward;
mod map;
mod node;
mod observer;
mod operate;
mod proofs;
mod rescue;
mod revocations;
mod router;
mod salvage;
mod shard;
mod signs_of_life;

// Where nodes are, and whose certificates are refused.
mod addresses;
mod certificates;
mod contacts;

// Its beginning.
mod datadir;
mod identity;
mod join;
mod released;
mod settle;
mod start;
mod visit;

// What the cluster agrees on, and what follows from it.
mod drain;
mod failover;
mod format;
mod founding;
mod handover;
mod leadership;
mod load;
mod meta;
mod peer;
mod pings;
mod placement;
mod quarantine;
mod upgrade;

// Small parts.
mod backoff;
mod clock;
mod reads;
mod ring;
mod space;
mod tasks;
mod versioned;

#[cfg(test)]
#[path = "../../net/tests/support/stepped_clock.rs"]
mod stepped_clock;

pub use app_log::AppLog;
pub use clock::Clock;
pub use config::{Advertise, ConfigError, NodeConfig, Start, Tuning};
pub use counts::Counts;
pub use drain::Drained;
pub use error::StartError;
pub use events::{Event, EventKind};
pub use format::{NEWEST_FORMAT, TooOld};
pub use forward::LocateError;
pub use identity::{Identity, RelayKey, has_identity};
pub use load::{Load, NodeLoad};
pub use map::{ClusterMap, NodeEntry, ReplicaEntry, ShardEntry};
pub use meta::{Deployment, NEVER_RAN, NodeState, ProofKey, SessionSecret};
pub use node::Node;
pub use observer::{Audience, Observer};
pub use operate::{OperateError, Operation};
pub use peer::{EnrolError, Enrolled, Invitation, Relayed, accept_invitation};
pub use reads::Reads;
pub use rescue::{MetaCopy, RescueError, read_meta, recover_meta};
pub use ring::{Recorded, Told};
pub use roomkeeper_consensus::Timing;
pub use roomkeeper_room::Quotas;
pub use roomkeeper_storage::{ReplicaStore, SyncTimes, from_memory, wait_until_closed};
pub use router::{Owner, Route, Tenure};
pub use salvage::{LostShard, ShardCopy};
pub use shard::{Completion, LocalCopy, Ownership, Sequence, SubmitError};
pub use signs_of_life::Whereabouts;
pub use upgrade::{NodeVersion, Upgrade, Version};
pub use visit::process_id;
