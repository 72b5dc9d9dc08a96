//! The bounds on what connections have in flight.

mod backlog;
mod checked;
mod turns;

pub(crate) use backlog::{PublishAllowance, PublishBudget};
pub(crate) use checked::{CheckedPublishes, CheckedUnits};
pub(crate) use turns::{SocketTurns, Step};
