//! The bounds on what connections have in flight.

mod backlog;
mod checked;
mod page_units;
mod turns;

pub(crate) use backlog::{BacklogPlace, PublishAllowance, PublishBudget};
pub(crate) use checked::{CheckedPublishes, CheckedUnits};
pub(crate) use page_units::PageUnits;
pub(crate) use turns::{SocketTurns, Step};
