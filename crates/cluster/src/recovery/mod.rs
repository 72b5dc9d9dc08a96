//! Lost data: [`quarantine`] replaces a damaged replica, and [`meta`] restarts the meta group after it has lost its majority.

pub(crate) mod admission;
pub(crate) mod exchange;
pub(crate) mod liveness;
pub(crate) mod meta;
pub(crate) mod quarantine;
pub(crate) mod renewal;
pub(crate) mod voters;
