//! The input of the state machine: the commands of a log entry, their parts, and their byte layouts.

pub(crate) mod app_fence;
pub(crate) mod authority;
pub(crate) mod codec;
pub mod command;
pub(crate) mod digests;
pub mod due;
pub(crate) mod payload;
pub mod quotas;
pub(crate) mod ran;
pub(crate) mod read_only_fence;
pub(crate) mod wire;
