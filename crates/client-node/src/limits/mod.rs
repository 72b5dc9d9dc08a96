//! The bounds on what connections have in flight.

mod backlog;
mod checked;
mod reads;
mod turns;

pub(crate) use backlog::{PublishAllowance, PublishBudget};
pub(crate) use checked::{CheckedPublishes, CheckedUnits};
pub(crate) use reads::{QUEUED_PAGE_UNITS, ReadShare};
pub(crate) use turns::{SocketTurns, Step};
