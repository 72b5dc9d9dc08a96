//! Operations that operators request, and the figures that they monitor.

mod backup;
pub(crate) mod counts;
pub(crate) mod drain;
mod folders;
pub(crate) mod operate;
pub(crate) mod proofs;
pub(crate) mod revocations;
pub(crate) mod salvage;
pub(crate) mod sizes;
pub(crate) mod upgrade;
