//! Server processes on loopback, and the folder of their data. Neither outlives a run.

use std::fs::File;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use tempfile::TempDir;
use tokio::time::{Instant, sleep, timeout_at};

/// Long enough to fill a new node.
const START_TIMEOUT: Duration = Duration::from_secs(300);
const LOG_TAIL_LINES: usize = 5;

/// Finds different free ports on loopback.
pub(crate) fn free_addresses(count: usize) -> Result<Vec<SocketAddr>> {
    let listeners: Result<Vec<_>, _> =
        (0..count).map(|_| TcpListener::bind((Ipv4Addr::LOCALHOST, 0))).collect();
    listeners
        .context("cannot listen on loopback")?
        .iter()
        .map(|listener| Ok(listener.local_addr()?))
        .collect()
}

/// A command for `program` that the kernel kills when this thread ends, even by SIGKILL. It inherits no settings of Roomkeeper or S3.
pub(crate) fn bound_command(program: &Path) -> Command {
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL", "--"]).arg(program).stdin(Stdio::null());
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("ROOMKEEPER_") || text.starts_with("AWS_") {
            command.env_remove(&name);
        }
    }
    command
}

/// Runs a program to its end, and returns what it has printed.
pub(crate) async fn output_of(program: &Path, arguments: &[&str]) -> Result<String> {
    let mut command = tokio::process::Command::from(bound_command(program));
    let output = command.args(arguments).kill_on_drop(true).output().await?;
    let error = String::from_utf8_lossy(&output.stderr);
    ensure!(
        output.status.success(),
        "`{} {}` failed: {}",
        program.display(),
        arguments.join(" "),
        error.trim()
    );
    Ok(String::from_utf8(output.stdout)?)
}

#[derive(Debug)]
pub(crate) struct Servers {
    children: Vec<Child>,
    /// The command that started each child.
    commands: Vec<Command>,
    folder: TempDir,
    /// Variables for the servers that start from now on.
    pub(crate) environment: Vec<(&'static str, String)>,
}

impl Servers {
    pub(crate) fn new(parent: &Path) -> Result<Self> {
        let folder = std::fs::create_dir_all(parent).and_then(|()| TempDir::with_prefix_in("run-", parent));
        let folder =
            folder.with_context(|| format!("--data: cannot create a folder in {}", parent.display()))?;
        Ok(Self { children: Vec::new(), commands: Vec::new(), folder, environment: Vec::new() })
    }

    /// Starts a server in a new folder, after writing `config` there to the file `config`.
    pub(crate) fn spawn(&mut self, program: &Path, arguments: &[&str], config: &str) -> Result<()> {
        let folder = self.folder_of(self.children.len());
        std::fs::create_dir(&folder)?;
        std::fs::write(folder.join("config"), config)?;
        let log = File::create(folder.join("log"))?;
        let mut command = bound_command(program);
        command.envs(self.environment.iter().cloned());
        command.args(arguments).current_dir(folder).stdout(log.try_clone()?).stderr(log);
        self.children.push(command.spawn().context("cannot run setpriv, which is part of util-linux")?);
        self.commands.push(command);
        Ok(())
    }

    pub(crate) fn kill(&mut self, index: usize) -> Result<()> {
        self.children[index].kill()?;
        self.children[index].wait()?;
        Ok(())
    }

    /// Kills a server, and starts it again on its data.
    pub(crate) fn restart(&mut self, index: usize) -> Result<()> {
        self.kill(index)?;
        self.children[index] = self.commands[index].spawn()?;
        Ok(())
    }

    pub(crate) fn pids(&self) -> Vec<u32> {
        self.children.iter().map(Child::id).collect()
    }

    /// Repeats `probe` until it succeeds. Gives up when a server exits.
    pub(crate) async fn wait_until<T>(&mut self, probe: impl AsyncFn() -> Result<T>) -> Result<T> {
        let deadline = Instant::now() + START_TIMEOUT;
        let mut cause = anyhow::anyhow!("no answer");
        while let Ok(probed) = timeout_at(deadline, sleep_then(&probe)).await {
            match probed {
                Ok(value) => return Ok(value),
                Err(error) => cause = error,
            }
            self.check_running()?;
        }
        Err(cause.context(format!("the servers are not ready after {START_TIMEOUT:?}")))
    }

    pub(crate) fn check_running(&mut self) -> Result<()> {
        for (index, child) in self.children.iter_mut().enumerate() {
            if let Some(status) = child.try_wait()? {
                bail!("server {index} ended with {status}");
            }
        }
        Ok(())
    }

    /// The last lines of each server's log.
    pub(crate) fn log_tails(&self) -> String {
        let tail = |index| {
            let log = std::fs::read(self.folder_of(index).join("log"))
                .unwrap_or_else(|error| error.to_string().into());
            let log = String::from_utf8_lossy(&log);
            let skipped = log.lines().count().saturating_sub(LOG_TAIL_LINES);
            log.lines().skip(skipped).map(|line| format!("\n  server {index}: {line}")).collect::<String>()
        };
        (0..self.children.len()).map(tail).collect()
    }

    /// How often a text occurs in the logs of all servers.
    pub(crate) fn count_in_logs(&self, text: &str) -> Result<usize> {
        let count =
            |index| Ok(std::fs::read_to_string(self.folder_of(index).join("log"))?.matches(text).count());
        (0..self.children.len()).map(count).sum()
    }

    pub(crate) fn folder_of(&self, index: usize) -> PathBuf {
        self.path_of(&index.to_string())
    }

    /// A path beside the servers' folders, which is removed with them.
    pub(crate) fn path_of(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }
}

async fn sleep_then<T>(probe: &impl AsyncFn() -> T) -> T {
    sleep(Duration::from_millis(100)).await;
    probe().await
}

impl Drop for Servers {
    fn drop(&mut self) {
        for child in &mut self.children {
            if let Err(error) = child.kill().and_then(|()| child.wait()) {
                eprintln!("cannot end the server with pid {}: {error}", child.id());
            }
        }
    }
}
