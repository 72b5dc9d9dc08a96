//! Finds out what slows a cluster down or endangers it.
//!
//! Each node's [`Monitor`] measures it and writes a [`Report`]. Any node collects all reports as an [`Examination`], and [`diagnose`]
//! compares them, without I/O.

mod backups;
mod diagnose;
#[cfg(test)]
mod diagnose_test;
mod exposure;
mod monitor;
mod report;
mod requests;
mod shards;

pub use diagnose::{Finding, Topic, diagnose};
pub use monitor::Monitor;
pub use report::{Examination, Latency, Link, NodeReport, Port, Report, Shards, Stages};

/// The admin route that answers with an [`Examination`].
pub const ROUTE: &str = "/v1/cluster/doctor";
