//! `roomkeeper completions` and `roomkeeper man-pages`, both generated from the command line's definition.

use std::io::Write;
use std::path::Path;

use anyhow::{Context, Result};
use clap::Command;
use clap_complete::Shell;

/// Prints the completion script.
pub(crate) fn completions(shell: Shell, mut command: Command) -> Result<()> {
    // The generator panics if a write fails.
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut command, "roomkeeper", &mut script);
    std::io::stdout().write_all(&script).context("cannot write to standard output")
}

/// Writes one page per command.
pub(crate) fn man_pages(dir: &Path, command: Command) -> Result<()> {
    let written = std::fs::create_dir_all(dir).and_then(|()| clap_mangen::generate_to(command, dir));
    written.with_context(|| format!("cannot write man pages to {}", dir.display()))
}
