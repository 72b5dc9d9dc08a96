//! Apps that import packages: the bundler of the author's project makes one file of them.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use roomkeeper_types::AppCode;
use tokio::io::AsyncWriteExt;
use tokio::process::Command;

/// Longest time for one bundle.
const TIMEOUT: Duration = Duration::from_secs(120);

/// Runs `bundle.mjs` in Node.js, in the app's folder.
///
/// # Errors
/// For the app's author: Node.js, the bundler or a package is not installed, or the bundler refuses the code.
pub(super) async fn bundle(folder: &Path, code: &AppCode) -> Result<AppCode> {
    let mut node = Command::new("node");
    node.args(["--input-type=module", "--eval", include_str!("bundle.mjs")]);
    // The folder of a bare file name is empty.
    node.current_dir(Path::new(".").join(folder)).kill_on_drop(true);
    let mut node = node.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().context(
        "the app imports packages, and `node` could not be started to bundle them: install Node.js 26 or later, then run \
         `npm install --save-dev rolldown` in your project",
    )?;
    let (mut input, sources) =
        (node.stdin.take().context("cannot open the standard input of node")?, serde_json::to_vec(code)?);
    let write = async move { input.write_all(&sources).await };
    let ran = tokio::time::timeout(TIMEOUT, async { tokio::join!(write, node.wait_with_output()) }).await;
    let Ok((written, output)) = ran else { bail!("the bundler did not finish within {TIMEOUT:?}") };
    let output = output?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    written.context("node did not read the app")?;
    serde_json::from_slice(&output.stdout).context("unexpected output from node instead of the bundle")
}
