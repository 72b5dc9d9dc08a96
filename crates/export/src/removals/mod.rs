//! Keeps out of an import what the cluster has removed since the export was made.
//!
//! The **original** of an export is the room with its name and its time of creation. The importing node sends each [`Query`] to the
//! original's owner, and passes the records through a [`Filter`] before it proposes them. So removed content enters no log again.

mod erased;
mod filter;
mod query;

pub use erased::{AsOf, Erased, NameFinder, SESSION_ROW, erased_event, redacted_event};
pub use filter::{Filter, FilterError};
pub use query::{Answer, Description, Grant, LogPage, PAGE_MAX, Probe, Query, Question};
