//! Syncs that fail or are late, by strace.

use std::fs;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::guard::marker;
use crate::guard::processes::MARKER;

const SYNCS: &str = "fdatasync,fsync";
/// How the names of the threads that write a node's log begin.
const LOG_THREADS: &str = "raft-log";

/// Tampers with the syncs of a process, until it is dropped.
#[derive(Debug)]
pub(crate) struct Tracer(Child);

impl Tracer {
    /// Makes every sync fail with EIO.
    pub(crate) fn fail_syncs(pid: i32) -> Result<Self> {
        let targets = ["--follow-forks".to_owned(), format!("--attach={pid}")];
        Self::start(&targets, "error=EIO", Path::new("/dev/null"))
    }

    /// Delays every sync of a node's log, and lists it in the file `trace`. Other threads stay untraced, because tracing slows all
    /// their system calls.
    pub(crate) fn delay_log_syncs(pid: i32, delay: Duration, trace: &Path) -> Result<Self> {
        let mut targets = Vec::new();
        for thread in fs::read_dir(format!("/proc/{pid}/task"))? {
            let thread = thread?;
            // Another thread may have ended meanwhile.
            if fs::read_to_string(thread.path().join("comm")).is_ok_and(|name| name.starts_with(LOG_THREADS))
            {
                targets.push(format!("--attach={}", thread.file_name().display()));
            }
        }
        ensure!(!targets.is_empty(), "process {pid} has no thread named {LOG_THREADS}");
        Self::start(&targets, &format!("delay_exit={}", delay.as_micros()), trace)
    }

    /// How many syncs a trace lists as delayed.
    pub(crate) fn count_delayed(trace: &Path) -> Result<u64> {
        let text = fs::read_to_string(trace).with_context(|| format!("cannot read {}", trace.display()))?;
        Ok(text.matches("(DELAYED)").count() as u64)
    }

    fn start(targets: &[String], injection: &str, trace: &Path) -> Result<Self> {
        let child = Command::new("strace")
            .arg(format!("--output={}", trace.display()))
            .arg(format!("--trace={SYNCS}"))
            .arg(format!("--inject={SYNCS}:{injection}"))
            .args(targets)
            .env(MARKER, marker()?)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn();
        Ok(Self(child.context("cannot start strace")?))
    }
}

impl Drop for Tracer {
    fn drop(&mut self) {
        // It ends by itself with the process it traces; else it lets that go on.
        if let Err(error) = self.0.kill().and_then(|()| self.0.wait()) {
            eprintln!("cannot end strace: {error}");
        }
    }
}
