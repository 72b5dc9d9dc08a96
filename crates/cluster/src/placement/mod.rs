//! Assigns shards to nodes, and chooses meta's voters. The crate `planner` computes the plans.
//!
//! Each part is a loop that compares what should be with what is, and does one step. All may run anywhere at any
//! time and be cut off anywhere.
//!
//! - [`first`] places all shards once, [`bootstrap`] begins their groups.
//! - [`driver`], at meta's leader, turns joins, drains and losses into plans, a few at a time.
//! - [`balance`], at meta's leader, plans moves for load and disk space.
//! - [`moves`], at a shard's owner, carries out its plan, step by step.
//! - [`recovery`], at the first owner of a group that took a lost one's place, tells meta.
//! - [`restore`], at a shard's owner, gives it back to the preferred node.
//! - [`voters`], at meta's leader, chooses who votes in meta.

pub(crate) mod balance;
pub(crate) mod bootstrap;
pub(crate) mod driver;
pub(crate) mod first;
pub(crate) mod moves;
pub(crate) mod recovery;
pub(crate) mod restore;
pub(crate) mod voters;
