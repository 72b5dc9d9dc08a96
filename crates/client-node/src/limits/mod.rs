//! The bounds on what connections have in flight.

mod backlog;
mod checked;

pub(crate) use backlog::{PublishAllowance, PublishBudget};
pub(crate) use checked::{CheckedPublishes, CheckedUnits};
