//! The bounds on what connections have in flight.

mod backlog;
mod checked;
mod page_units;
mod shared_slots;
mod turns;

pub(crate) use backlog::{BacklogPlace, PublishAllowance, PublishBudget};
pub(crate) use checked::{CheckedPublishes, CheckedUnits};
pub(crate) use page_units::PageUnits;
pub(crate) use shared_slots::SharedSlots;
pub(crate) use turns::{SocketTurns, Step};
