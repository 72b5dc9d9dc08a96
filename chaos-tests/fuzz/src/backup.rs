//! The manifests, indexes and chunks of a backup.

use roomkeeper_backup::fuzzing::{parse, seeds};

use crate::Target;

/// The target.
pub const TARGET: Target = Target { name: "backup", parse, seeds };
