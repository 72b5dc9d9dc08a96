//! Tells the compiler the commit, as `BUILD_COMMIT`. A debug build in a clone says `debug` instead, so that a commit rebuilds nothing.

use std::path::Path;
use std::process::Command;

/// `git archive` puts the commit here.
const ARCHIVED: &str = "$Format:%H$";

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let commit = if !ARCHIVED.starts_with('$') {
        Some(ARCHIVED.to_owned())
    } else if std::env::var("PROFILE").is_ok_and(|profile| profile == "debug") {
        Some("debug".to_owned())
    } else {
        checked_out()
    };
    println!("cargo::rustc-env=BUILD_COMMIT={:.7}", commit.as_deref().unwrap_or("unknown"));
}

/// The commit of this clone. `None` without git, or in a copy of the sources.
fn checked_out() -> Option<String> {
    let git = |args: &[&str]| {
        let output =
            Command::new("git").args(["--git-dir", "../../.git", "rev-parse"]).args(args).output().ok()?;
        output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
    };
    // The log of HEAD grows with every commit and checkout.
    for file in ["HEAD", "logs/HEAD"] {
        if let Some(path) = git(&["--git-path", file]).filter(|path| Path::new(path).exists()) {
            println!("cargo::rerun-if-changed={path}");
        }
    }
    git(&["HEAD"])
}
