//! One way to a room, whatever the transport.
//!
//! [`Rooms`] has two operations:
//!
//! - [`Rooms::call`] runs one operation at the room's owner, on this node or another, under one [`Deadline`].
//! - [`Rooms::connect`] connects a long-lived client. Its [`Connection`] sends commands through a pipeline for each room, which keeps
//!   their order across changes of owner. Replies and pushes come out of its [`Deliveries`].
//!
//! A pipeline finds its owner with `call`, so there is one forwarding path. Absent here: frames, HTTP, and the code of apps.

// The operations.
mod audit_writer;
mod client;
mod connection;
mod feeder;
mod file_transfers;
mod import;
mod import_files;
mod import_removals;
mod pipeline;
mod rebalance;
mod subscription;

mod call;

// Commands on the rooms that this node owns.
mod local;

// The state that all clients of a node share, and its parts.
mod rooms;

mod app_runtime;
pub mod audit;
mod checks;
mod config;
pub mod customers;
mod draining;
pub mod errors;
mod export_files;
mod fanout;
mod files;
pub mod host;
mod isolation;
pub mod limits;
pub mod metrics;
mod mirrors;
mod router;
mod search;
mod summaries;
mod tails;
mod tenures;
mod visibility;

pub use app_runtime::{AppRuntime, CurrentReader, FirstValue, NextValue, ViewId, Viewer, WatchGuard};
pub use call::{Attempt, Call, CallError, Deadline};
pub use checks::{Check, CheckAnswer, Checks};
pub use client::{Claim, Client, Deliveries, Delivery, Refusal, Scope};
pub use config::{ConfigError, GatewayConfig, RateLimits, RetentionRule, RoomDefaults};
pub use connection::{
    BACKGROUND_HEARTBEAT_MS, Connection, Ended, HEARTBEAT_MS, Received, Setup, SingleCommand, with_own_waker,
};
pub use draining::Draining;
pub use fanout::{ChangedRows, Hub, RowWatch, SharedPush, to_protocol};
pub use file_transfers::{Credential, Download, Upload};
pub use files::{FileInfo, FilePlace, FileSettings, UploadState, folder_prefix};
pub use import::{Import, Imported};
pub use import_removals::GrantSource;
pub use local::{Cursor, LocalRoom, Proven, RowsQuery, StepOutcome, VisibleRoom, Wanted, publish_of};
pub use roomkeeper_relay::Failure;
pub use rooms::{Rooms, is_in_client_task};
pub use search::{SearchConfig, SearchPage, Searches};
pub use visibility::{Reader, Visibility};
