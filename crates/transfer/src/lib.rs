//! Takes whole rooms out of a running cluster, and brings them back.
//!
//! - [`export()`] streams a room from its owner, and an [`Import`] stores such a stream.
//! - [`trash`] lists, purges and undeletes the deleted rooms, if need be with an export and an import.
//!
//! Absent here: the file format, which is the crate `export`; HTTP.

mod export;
mod export_files;
mod import;
pub mod trash;

pub use export::export;
pub use export_files::read_for_export;
pub use import::{GrantSource, Import, Imported, StepOutcome, answer_import, import_step};
