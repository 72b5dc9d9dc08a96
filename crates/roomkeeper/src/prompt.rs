//! Questions that a command did not ask in earlier releases. A script that runs in a terminal must not wait for ever at one.

use std::io::{IsTerminal, stderr, stdin};
use std::time::Duration;

use anyhow::{Context, Result};
use tokio::sync::oneshot;
use tokio::time::timeout;

/// A script that runs in a terminal continues after this time.
const ANSWER_MAX: Duration = Duration::from_secs(60);

/// Asks for a line. `None`: there is no terminal, or nobody answers.
pub(crate) async fn ask(question: &str) -> Result<Option<String>> {
    if !stdin().is_terminal() || !stderr().is_terminal() {
        return Ok(None);
    }
    eprint!("{question}");
    let (sender, line) = oneshot::channel();
    // The runtime would wait at its end for a blocking task that gets no answer.
    std::thread::spawn(move || sender.send(stdin().lines().next().transpose()));
    let Ok(line) = timeout(ANSWER_MAX, line).await else {
        eprintln!();
        return Ok(None);
    };
    Ok(Some(line?.context("cannot read the answer")?.unwrap_or_default()))
}
