//! Counts the system calls and context switches of processes, with `perf stat`.

use std::time::Duration;

use anyhow::{Context, Result};
use tokio::process::Command;

use crate::figures::{Figure, Figures};

const EVENTS: [(Figure, &str); 2] =
    [(Figure::SystemCalls, "raw_syscalls:sys_enter"), (Figure::ContextSwitches, "context-switches")];

/// Shows that `perf` is installed, and may read the kernel's events.
#[derive(Debug)]
pub(crate) struct Perf(());

impl Perf {
    pub(crate) async fn find() -> Result<Self> {
        count(&[], Duration::from_millis(1)).await.context("that needs root and Debian's linux-perf")?;
        Ok(Self(()))
    }

    pub(crate) async fn per_second(&self, pids: &[u32], duration: Duration) -> Result<Figures> {
        let pids = pids.iter().map(u32::to_string).collect::<Vec<_>>().join(",");
        count(&["-p", &pids], duration).await
    }
}

/// The events of `target` per second. Without one, those of `sleep`.
async fn count(target: &[&str], duration: Duration) -> Result<Figures> {
    let seconds = duration.as_secs_f64();
    let events = EVENTS.map(|(_, name)| name).join(",");
    let mut command = Command::new("perf");
    command.args(["stat", "-x,", "-e", &events]).args(target).args(["--", "sleep", &seconds.to_string()]);
    let output = command.kill_on_drop(true).output().await.context("cannot run perf")?;
    let report = String::from_utf8_lossy(&output.stderr);
    let rate = |(figure, name): (Figure, &str)| {
        let line = report.lines().find(|line| line.split(',').nth(2) == Some(name));
        let count = line.and_then(|line| line.split(',').next()?.parse::<f64>().ok());
        Ok((figure, count.with_context(|| format!("perf has not counted {name}"))? / seconds))
    };
    EVENTS.into_iter().map(rate).collect()
}
