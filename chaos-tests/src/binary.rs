//! Where the program under test is, and what it inherits.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, ensure};

/// The `roomkeeper` to test: `ROOMKEEPER_BIN`, else the one that cargo built with this program.
///
/// # Errors
/// There is none; the error says how to build it.
pub fn roomkeeper() -> Result<PathBuf> {
    if let Some(path) = std::env::var_os("ROOMKEEPER_BIN") {
        let path = PathBuf::from(path);
        ensure!(path.is_file(), "ROOMKEEPER_BIN names {}, which is no file", path.display());
        return Ok(path);
    }
    // target/debug/build/chaos-tests/1a2b/out/e2e-1a2b or target/debug/chaos-tests → target/debug/roomkeeper
    let this = std::env::current_exe().context("cannot find out where this program is")?;
    let beside = this.parent().context("this program is in no folder")?;
    let folder = if beside.ends_with("out") { beside.ancestors().nth(4) } else { Some(beside) };
    let path = folder.context("this program is not in a target folder")?.join("roomkeeper");
    ensure!(
        path.is_file(),
        "there is no {}: build it with `cargo build --bin roomkeeper`, or name one with ROOMKEEPER_BIN",
        path.display()
    );
    Ok(path)
}

/// Keeps the tester's own variables from a `roomkeeper`, except for a sabotage switch. It would apply them as settings, or refuse
/// an unknown one such as `ROOMKEEPER_BIN`.
pub(crate) fn remove_inherited_settings(command: &mut Command) {
    let is_setting = |name: &str| {
        (name.starts_with("ROOMKEEPER_") || name.starts_with("AWS_")) && name != roomkeeper_sabotage::VARIABLE
    };
    for (name, _) in std::env::vars_os() {
        if name.to_str().is_some_and(is_setting) {
            command.env_remove(name);
        }
    }
}
