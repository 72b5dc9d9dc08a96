//! What operators see of a node: its [`metrics`], its [`Log`], its [traces](export_traces), and the [`doctor`]'s diagnosis.
//!
//! Absent here: recording (the crate `telemetry`), and the command line.

pub mod doctor;
mod jobs;
mod log;
pub mod metrics;
mod otlp;
mod shards;

pub use log::{Log, LogFilter};
pub use otlp::{Collector, export_traces};
