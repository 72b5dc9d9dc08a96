//! This binary's version.

use std::sync::LazyLock;

use roomkeeper_cluster::NEWEST_FORMAT;

/// The version with the commit, as nodes report it.
pub(crate) const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), "+", env!("BUILD_COMMIT"));

/// What `--version` prints.
pub(crate) static LONG_VERSION: LazyLock<String> = LazyLock::new(|| {
    format!("{} (commit {}, format {NEWEST_FORMAT})", env!("CARGO_PKG_VERSION"), env!("BUILD_COMMIT"))
});
