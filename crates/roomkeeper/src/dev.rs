//! `roomkeeper dev`: a cluster on this machine, every node a process of its own, so that one can be killed.

use std::fs::File;
use std::net::{Ipv4Addr, TcpListener};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use clap::Args;
use comfy_table::Table;
use comfy_table::presets::UTF8_BORDERS_ONLY;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use reqwest::Method;
use roomkeeper_client::Roots;
use tokio::process::{ChildStdin, Command};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{mpsc, oneshot};
use tokio::task::{JoinHandle, JoinSet};

use crate::app::watch_apps;
use crate::cert::{LOCAL, issue_for_this_machine};
use crate::cli::ConnectArgs;
use crate::cli::{input, print};
use crate::node::{AdminArgs, Answer};

/// How long the cluster may take to be ready.
const READY_TIMEOUT: Duration = Duration::from_secs(60);

/// How often is looked whether a new node has joined.
const JOIN_LOOK: Duration = Duration::from_millis(20);

/// Flags of `dev`.
#[derive(Debug, Args)]
pub(crate) struct DevArgs {
    /// Number of nodes
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=9))]
    nodes: u16,
    /// Client port of node 1, with its peers' on +1 and its operators' on +2; node 2 has those 10 higher, and so on
    #[arg(long, default_value_t = 7700, value_parser = clap::value_parser!(u16).range(1..=65_000))]
    port: u16,
    /// Folder of the nodes' data and logs; a second run goes on where the first ended
    #[arg(long, default_value = "roomkeeper-dev", value_name = "DIR", value_parser = input::path())]
    data: PathBuf,
    /// Start a node that died again, on the same data, after this long (for example 5s)
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    restart_after: Option<Duration>,
    /// Deploy the apps of this folder, again whenever a file is saved, print what they log, and serve all its files but hidden
    /// ones at /apps
    #[arg(long, value_name = "PATH", value_parser = input::path())]
    apps: Option<PathBuf>,
    /// Let the nodes know each other by certificates, of an authority that is made in the folder of the data
    #[arg(long)]
    certificates: bool,
}

/// Runs the cluster until Ctrl-C.
pub(crate) async fn run(args: DevArgs) -> Result<()> {
    std::fs::create_dir_all(&args.data).with_context(|| format!("cannot create {}", args.data.display()))?;
    let data = args.data.canonicalize()?;
    if let Some(apps) = &args.apps {
        apps.metadata().with_context(|| format!("--apps: cannot read {}", apps.display()))?;
    }
    let plans: Vec<Plan> = (1..=args.nodes).map(|k| Plan::new(k, &args, &data)).collect();
    for plan in &plans {
        plan.check_ports()?;
    }
    if args.certificates {
        issue_for_this_machine(&data)?;
    }
    let (tell, mut events) = mpsc::channel(64);
    let mut children = Vec::new();
    for plan in &plans {
        let child = Child::start(plan, &plans, tell.clone())?;
        // Nodes are numbered as they join. Why one ended is told below.
        while !plan.has_identity() && !child.has_ended() {
            tokio::time::sleep(JOIN_LOOK).await;
        }
        children.push(child);
    }
    println!("Starting {} nodes; data and logs in {}", args.nodes, data.display());

    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let http = crate::cli::http(&Roots::default()).build()?;
    let ready = wait_ready(&http, &plans);
    tokio::pin!(ready);
    let mut is_ready = false;
    // Ends when it is dropped.
    let mut tasks = JoinSet::new();
    let outcome = loop {
        tokio::select! {
            _ = interrupt.recv() => break Ok(()),
            _ = terminate.recv() => break Ok(()),
            result = &mut ready, if !is_ready => {
                is_ready = true;
                if let Err(error) = result {
                    break Err(error);
                }
                let open = asks_for_no_token(&http, &plans).await;
                show(&plans, &children, open, args.restart_after);
                let admin: Vec<String> = plans.iter().map(|plan| plan.address(2)).collect();
                tasks.spawn(enable_proofs(admin.clone()));
                if let Some(path) = args.apps.clone() {
                    println!("\nThe apps of {} are deployed whenever a file is saved.", path.display());
                    for page in pages(&path) {
                        println!("  {}/apps/{page}", plans.first().map(Plan::url).unwrap_or_default());
                    }
                    tasks.spawn(watch_apps(path, admin));
                }
            }
            Some(event) = events.recv() => match event {
                Event::Died { node, status, ended_by_us: false } => {
                    println!("\nnode {node} died ({status})");
                    if !is_ready {
                        let plan = &plans[index(node)];
                        print::error_lines(&plan.last_log_lines(8));
                        break Err(anyhow::anyhow!("node {node} did not start; its log is {}", plan.log.display()));
                    }
                    tell_after_death(&plans[index(node)], args.restart_after);
                    if let Some(pause) = args.restart_after {
                        let tell = tell.clone();
                        tokio::spawn(async move {
                            tokio::time::sleep(pause).await;
                            // If nobody listens, everything is stopping.
                            drop(tell.send(Event::Restart { node }).await);
                        });
                    }
                }
                Event::Died { .. } => {}
                Event::Restart { node } => {
                    let child = Child::start(&plans[index(node)], &plans, tell.clone())?;
                    println!("node {node} started again on the same data, pid {}", child.pid());
                    children[index(node)] = child;
                }
            },
        }
    };
    drop(tasks);
    println!("\nStopping {} nodes …", args.nodes);
    for child in children {
        child.stop().await;
    }
    outcome
}

/// Where a node is among the plans.
fn index(node: u16) -> usize {
    usize::from(node) - 1
}

/// The web pages in the folder of the apps. There are none in a single file.
fn pages(apps: &Path) -> Vec<String> {
    let files = apps.read_dir().into_iter().flatten().flatten();
    let names = files.filter_map(|file| file.file_name().into_string().ok());
    let mut pages: Vec<String> = names.filter(|name| name.ends_with(".html")).collect();
    pages.sort();
    pages
}

/// So that rooms can have proofs at once. `admin`: the nodes' admin addresses.
async fn enable_proofs(admin: Vec<String>) {
    let why = match AdminArgs::at(admin).ask(&ConnectArgs::nowhere(), Method::PUT, "/v1/proof-key").await {
        Ok(Answer::Done) => return,
        Ok(Answer::Refused(why)) => why,
        Err(error) => format!("{error:#}"),
    };
    println!("Rooms cannot have proofs yet (`roomkeeper audit enable-proofs`): {why}");
}

/// Whether a stranger is answered: the nodes take their settings from the environment.
async fn asks_for_no_token(http: &reqwest::Client, plans: &[Plan]) -> bool {
    let Some(url) = plans.first().map(|plan| format!("{}/v1/cluster", plan.url())) else { return false };
    let answer = http.get(url).timeout(Duration::from_secs(1)).send().await;
    answer.is_ok_and(|answer| answer.status().is_success())
}

async fn wait_ready(http: &reqwest::Client, plans: &[Plan]) -> Result<()> {
    let all = async {
        for plan in plans {
            let url = format!("{}/readyz", plan.url());
            let ready = || async {
                let answer = http.get(&url).timeout(Duration::from_secs(1)).send().await;
                answer.is_ok_and(|answer| answer.status().is_success())
            };
            while !ready().await {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        }
    };
    if tokio::time::timeout(READY_TIMEOUT, all).await.is_err() {
        let logs: Vec<String> = plans.iter().map(|plan| plan.log.display().to_string()).collect();
        bail!("the cluster was not ready within {READY_TIMEOUT:?}; see {}", logs.join(", "));
    }
    Ok(())
}

/// How long a node may take to stop before it is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// Without rates a cluster on one machine shows what it can do. Those that the environment sets are kept.
const RATES: [&str; 5] = [
    "ROOMKEEPER_GATEWAY_RATES_COMMANDS_PER_CONNECTION",
    "ROOMKEEPER_GATEWAY_RATES_BYTES_PER_CONNECTION",
    "ROOMKEEPER_GATEWAY_RATES_MESSAGES_PER_CONNECTION",
    "ROOMKEEPER_GATEWAY_RATES_MESSAGES_PER_USER",
    "ROOMKEEPER_GATEWAY_RATES_MESSAGES_PER_ROOM",
];

/// What became of a node.
enum Event {
    /// Its process ended.
    Died { node: u16, status: ExitStatus, ended_by_us: bool },
    /// The pause before it is started again is over.
    Restart { node: u16 },
}

/// What a node is started with; a restart uses the same.
struct Plan {
    /// From 1, and its id in the cluster.
    node: u16,
    port: u16,
    data: PathBuf,
    log: PathBuf,
    apps: Option<PathBuf>,
    /// Where the nodes' certificate is.
    certificates: Option<PathBuf>,
}

impl Plan {
    fn new(node: u16, args: &DevArgs, data: &Path) -> Self {
        let port = args.port + 10 * (node - 1);
        Self {
            node,
            port,
            data: data.join(format!("node{node}")),
            log: data.join(format!("node{node}.log")),
            apps: args.apps.clone(),
            certificates: args.certificates.then(|| data.to_owned()),
        }
    }

    fn address(&self, offset: u16) -> String {
        format!("127.0.0.1:{}", self.port + offset)
    }

    fn url(&self) -> String {
        format!("http://{}", self.address(0))
    }

    fn peer(&self) -> String {
        self.address(1)
    }

    fn admin(&self) -> String {
        format!("http://{}", self.address(2))
    }

    /// Says at once what a node would otherwise say in its log.
    fn check_ports(&self) -> Result<()> {
        for port in self.port..=self.port + 2 {
            TcpListener::bind((Ipv4Addr::LOCALHOST, port)).with_context(|| {
                format!("port {port} of node {} is in use; choose another with --port", self.node)
            })?;
        }
        Ok(())
    }

    /// Whether the node has been given its id.
    fn has_identity(&self) -> bool {
        roomkeeper_cluster::has_identity(&self.data)
    }

    fn last_log_lines(&self, count: usize) -> String {
        let text = std::fs::read_to_string(&self.log).unwrap_or_else(|error| format!("(no log: {error})"));
        let lines: Vec<&str> = text.lines().collect();
        lines[lines.len().saturating_sub(count)..].join("\n")
    }
}

/// A running node.
struct Child {
    pid: Pid,
    /// Held open: a node stops when it closes, also when this process was killed.
    input: Option<ChildStdin>,
    stopping: Option<oneshot::Sender<()>>,
    watcher: JoinHandle<()>,
}

impl Child {
    /// Starts a node; the first one founds the cluster and the others join it.
    fn start(plan: &Plan, plans: &[Plan], tell: mpsc::Sender<Event>) -> Result<Self> {
        let log = File::options().create(true).append(true).open(&plan.log)?;
        let mut command = std::process::Command::new(std::env::current_exe()?);
        command.args(["serve", "--until-stdin-closes"]);
        command.arg("--data-dir").arg(&plan.data);
        command.args(["--listen", &plan.address(0), "--listen-peer", &plan.peer()]);
        command.args(["--listen-admin", &plan.address(2), "--zone", &format!("node{}", plan.node)]);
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
        if let Some(folder) = &plan.certificates {
            let file = |name: &str| folder.join(format!("{LOCAL}{name}"));
            command.env("ROOMKEEPER_CLUSTER_CA", folder.join("ca.crt"));
            command.env("ROOMKEEPER_CLUSTER_CERTIFICATE", file(".crt"));
            command.env("ROOMKEEPER_CLUSTER_KEY", file(".key"));
        }
        // A group of its own: Ctrl-C in the terminal reaches us alone, and we stop the nodes in order.
        command.process_group(0).stdin(Stdio::piped()).stdout(log.try_clone()?).stderr(log);
        let mut child = Command::from(command).spawn().context("cannot start a node")?;
        let pid = child.id().and_then(|pid| i32::try_from(pid).ok()).context("the node ended at once")?;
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

    fn has_ended(&self) -> bool {
        self.watcher.is_finished()
    }

    fn pid(&self) -> Pid {
        self.pid
    }

    /// Asks the node to stop, and kills it if it does not.
    async fn stop(mut self) {
        if self.watcher.is_finished() {
            return;
        }
        if let Some(stopping) = self.stopping.take() {
            // The watcher is gone only when the node is.
            let _ = stopping.send(());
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

/// The nodes, and what to try.
fn show(plans: &[Plan], children: &[Child], open: bool, restart_after: Option<Duration>) {
    let mut table = Table::new();
    table.load_preset(UTF8_BORDERS_ONLY).set_header(["node", "clients", "peers", "operators", "pid"]);
    for (plan, child) in plans.iter().zip(children) {
        table.add_row([
            plan.node.to_string(),
            plan.url(),
            plan.peer(),
            plan.admin(),
            child.pid().to_string(),
        ]);
    }
    print::lines(&table.to_string());
    let url = plans.first().map(Plan::url).unwrap_or_default();
    let victim = children.last().map(|child| child.pid().to_string()).unwrap_or_default();
    println!("Ready: {url}\n");
    if !open {
        println!(
            "Clients need a token (auth.keys): `roomkeeper token create --help` tells how to make one. For what follows\n\
             \x20 export ROOMKEEPER_TOKEN=…\n"
        );
    }
    let bearer = if open { "" } else { " -H \"Authorization: Bearer $ROOMKEEPER_TOKEN\"" };
    println!(
        "Try, in another terminal:\n\
         \x20 roomkeeper status --url {url}\n\
         \x20 roomkeeper room publish hello 'Hello, world' --url {url}\n\
         \x20 curl -iL{bearer} {url}/v1/rooms/hello/messages\n\
         \x20 roomkeeper room tail hello --url {url}\n\
         \x20 kill -9 {victim}        (a node dies; its rooms go on elsewhere)\n"
    );
    if open {
        println!(
            "WARNING: for development. Nobody is asked for a token: every program on this machine, and web pages that it serves,\n\
             may read and write every room, under any name. `roomkeeper token key --out token.key` begins with tokens.\n"
        );
    }
    match restart_after {
        Some(pause) => println!("A node that dies is started again after {pause:?}. Ctrl-C stops all nodes."),
        None => println!("Ctrl-C stops all nodes."),
    }
    println!("\nOpen {url} in a browser: rooms to chat in, and the cluster behind them.");
}

/// What a death means.
fn tell_after_death(plan: &Plan, restart_after: Option<Duration>) {
    println!("its log: {}", plan.log.display());
    match restart_after {
        Some(pause) => println!("it will be started again in {pause:?}"),
        None => println!("to have dead nodes started again, run dev with --restart-after 5s"),
    }
}
