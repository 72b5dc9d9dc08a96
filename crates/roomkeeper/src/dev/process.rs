//! Starts and stops the node processes of `roomkeeper dev`.

use std::fs::File;
use std::net::{Ipv4Addr, TcpListener};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use anyhow::{Context, Result};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use roomkeeper_auth::DevTokenHash;
use roomkeeper_cluster::StorageBudget;
use tokio::process::{ChildStdin, Command};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;

use super::DevArgs;
use crate::cert::LOCAL;

/// How long a node may take to stop before it is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// Without rates a cluster on one machine shows what it can do. Those that the environment sets are kept.
const RATES: [&str; 6] = [
    "ROOMKEEPER_GATEWAY_RATES_COMMANDS_PER_CONNECTION",
    "ROOMKEEPER_GATEWAY_RATES_BYTES_PER_CONNECTION",
    "ROOMKEEPER_GATEWAY_RATES_MESSAGES_PER_CONNECTION",
    "ROOMKEEPER_GATEWAY_RATES_MESSAGES_PER_USER",
    "ROOMKEEPER_GATEWAY_RATES_MESSAGES_PER_ROOM",
    "ROOMKEEPER_GATEWAY_RATES_WORK_PER_USER",
];

/// What became of a node.
pub(super) enum Event {
    /// Its process ended.
    Died { node: u16, status: ExitStatus, ended_by_us: bool },
    /// The pause before it is started again is over.
    Restart { node: u16 },
}

/// What a node is started with; a restart uses the same.
pub(super) struct Plan {
    /// From 1, and its id in the cluster.
    pub(super) node: u16,
    port: u16,
    pub(super) data: PathBuf,
    pub(super) log: PathBuf,
    pub(super) apps: Option<PathBuf>,
    /// Where the nodes' certificate is.
    pub(super) certificates: Option<PathBuf>,
    token_hash: DevTokenHash,
}

impl Plan {
    pub(super) fn new(node: u16, args: &DevArgs, data: &Path, token_hash: DevTokenHash) -> Self {
        let port = args.port + 10 * (node - 1);
        Self {
            node,
            port,
            data: data.join(format!("node{node}")),
            log: data.join(format!("node{node}.log")),
            apps: args.apps.clone(),
            certificates: args.certificates.then(|| data.to_owned()),
            token_hash,
        }
    }

    pub(super) fn address(&self, offset: u16) -> String {
        format!("127.0.0.1:{}", self.port + offset)
    }

    pub(super) fn url(&self) -> String {
        format!("http://{}", self.address(0))
    }

    pub(super) fn peer(&self) -> String {
        self.address(1)
    }

    pub(super) fn admin(&self) -> String {
        format!("http://{}", self.address(2))
    }

    /// Says at once what a node would otherwise say in its log.
    pub(super) fn check_ports(&self) -> Result<()> {
        for port in self.port..=self.port + 2 {
            TcpListener::bind((Ipv4Addr::LOCALHOST, port)).with_context(|| {
                format!("port {port} of node {} is in use; choose another with --port", self.node)
            })?;
        }
        Ok(())
    }

    /// Whether the node has been given its id.
    pub(super) fn has_identity(&self) -> bool {
        roomkeeper_cluster::has_identity(&self.data)
    }

    pub(super) fn last_log_lines(&self, count: usize) -> String {
        let text = std::fs::read_to_string(&self.log).unwrap_or_else(|error| format!("(no log: {error})"));
        let lines: Vec<&str> = text.lines().collect();
        lines[lines.len().saturating_sub(count)..].join("\n")
    }
}

/// A running node.
pub(super) struct Child {
    pub(super) pid: Pid,
    /// Held open: a node stops when it closes, also when this process was killed.
    input: Option<ChildStdin>,
    stopping: Option<oneshot::Sender<()>>,
    watcher: JoinHandle<()>,
}

impl Child {
    /// Starts a node; the first one founds the cluster and the others join it.
    pub(super) fn start(plan: &Plan, plans: &[Plan], tell: mpsc::Sender<Event>) -> Result<Self> {
        let log = File::options().create(true).append(true).open(&plan.log)?;
        let mut command = std::process::Command::new(std::env::current_exe()?);
        command.args(["serve", "--until-stdin-closes"]);
        command.arg("--data-dir").arg(&plan.data);
        command.args(["--listen", &plan.address(0), "--listen-peer", &plan.peer()]);
        command.args(["--listen-admin", &plan.address(2), "--zone", &format!("node{}", plan.node)]);
        command.args(["--dev-token-hash", &plan.token_hash.to_string()]);
        if let Some(apps) = &plan.apps {
            command.arg("--dev-apps").arg(apps);
        }
        if plan.node == 1 {
            command.args(["--bootstrap", "--initial-nodes", &plans.len().to_string()]);
            if !plans.iter().any(|plan| roomkeeper_cluster::has_identity(&plan.data)) {
                command.env("ROOMKEEPER_CLUSTER_BOOTSTRAP_WAIT", "0s");
            }
        } else {
            let seeds: Vec<String> =
                plans.iter().filter(|other| other.node != plan.node).map(Plan::peer).collect();
            command.args(["--join", &seeds.join(",")]);
        }
        command.envs(RATES.iter().filter(|name| std::env::var_os(name).is_none()).map(|name| (name, "0")));
        let budget = StorageBudget::of_machine(plans.len()).with_default_memtables();
        let shares = [
            ("ROOMKEEPER_STORAGE_MEMORY", budget.memory_bytes.to_string()),
            ("ROOMKEEPER_STORAGE_THREADS", budget.threads.to_string()),
            ("ROOMKEEPER_APPS_WORKERS", "1".to_owned()),
        ];
        command.envs(shares.into_iter().filter(|(name, _)| std::env::var_os(name).is_none()));
        if let Some(folder) = &plan.certificates {
            let file = |name: &str| folder.join(format!("{LOCAL}{name}"));
            command.env("ROOMKEEPER_CLUSTER_CA", folder.join("ca.crt"));
            command.env("ROOMKEEPER_CLUSTER_CERTIFICATE", file(".crt"));
            command.env("ROOMKEEPER_CLUSTER_KEY", file(".key"));
        }
        // A group of its own: Ctrl-C in the terminal reaches us alone, and we stop the nodes in order.
        command.process_group(0).stdin(Stdio::piped()).stdout(log.try_clone()?).stderr(log);
        let mut child = Command::from(command).spawn().context("cannot start a node")?;
        let pid =
            child.id().and_then(|pid| i32::try_from(pid).ok()).context("the node exited immediately")?;
        let input = child.stdin.take();
        let (stopping, mut stopped) = oneshot::channel();
        let node = plan.node;
        let watcher = tokio::spawn(async move {
            if let Ok(status) = child.wait().await {
                let ended_by_us = stopped.try_recv().is_ok();
                // If nobody listens, everything is stopping.
                drop(tell.send(Event::Died { node, status, ended_by_us }).await);
            }
        });
        Ok(Self { pid: Pid::from_raw(pid), input, stopping: Some(stopping), watcher })
    }

    pub(super) fn has_ended(&self) -> bool {
        self.watcher.is_finished()
    }

    pub(super) fn pid(&self) -> Pid {
        self.pid
    }

    /// Asks the node to stop, and kills it if it does not.
    pub(super) async fn stop(mut self) {
        if self.watcher.is_finished() {
            return;
        }
        if let Some(stopping) = self.stopping.take() {
            // The watcher is gone only when the node is.
            let _ = stopping.send(());
        }
        // The user may have frozen it.
        if let Err(error) = kill(self.pid, Signal::SIGCONT) {
            println!("cannot wake pid {}: {error}", self.pid);
        }
        self.input.take();
        if tokio::time::timeout(STOP_TIMEOUT, &mut self.watcher).await.is_err() {
            println!("pid {} does not stop, killing it", self.pid);
            if let Err(error) = kill(self.pid, Signal::SIGKILL) {
                println!("cannot kill pid {}: {error}", self.pid);
            }
        }
    }
}
