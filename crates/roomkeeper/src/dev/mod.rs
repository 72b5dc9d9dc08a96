//! `roomkeeper dev`: a cluster on this machine, every node a process of its own, so that one can be killed.

mod process;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use clap::Args;
use comfy_table::Table;
use comfy_table::presets::UTF8_BORDERS_ONLY;
use reqwest::Method;
use roomkeeper_auth::DevTokenHash;
use roomkeeper_client::Roots;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use self::process::{Child, Event, Plan};
use crate::app::watch_apps;
use crate::cert::issue_for_this_machine;
use crate::cli::ConnectArgs;
use crate::cli::admin::{AdminArgs, AdminReply};
use crate::cli::{input, print};

/// How long the cluster may take to be ready.
const READY_TIMEOUT: Duration = Duration::from_secs(60);

/// How often is looked whether a new node has joined.
const JOIN_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Flags of `dev`.
#[derive(Debug, Args)]
pub(crate) struct DevArgs {
    /// Number of nodes
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=9))]
    nodes: u16,
    /// Client port of node 1. Its peer port is 1 higher and its admin port 2 higher; each further node adds 10
    #[arg(long, default_value_t = 7700, value_parser = clap::value_parser!(u16).range(1..=65_000))]
    port: u16,
    /// Folder for the nodes' data and logs; a later run reuses the data
    #[arg(long, default_value = "roomkeeper-dev", value_name = "DIR", value_parser = input::path())]
    data: PathBuf,
    /// Restart a dead node on the same data after this delay (for example 5s)
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    restart_after: Option<Duration>,
    /// Deploy the apps in this folder, redeploy them when a file changes, print their logs, and serve the folder's non-hidden
    /// files at /apps
    #[arg(long, value_name = "PATH", value_parser = input::path())]
    apps: Option<PathBuf>,
    /// Use TLS between the nodes, with a CA created in the data folder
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
    let token = format!("{:032x}", rand::random::<u128>());
    let plans: Vec<Plan> =
        (1..=args.nodes).map(|k| Plan::new(k, &args, &data, DevTokenHash::of(&token))).collect();
    let connect = ConnectArgs { token: Some(token.into()), ..ConnectArgs::nowhere() };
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
            tokio::time::sleep(JOIN_POLL_INTERVAL).await;
        }
        children.push(child);
    }
    for warning in roomkeeper_platform::weaker_guarantees() {
        eprintln!("warning: {warning}");
    }
    let nodes = print::count(args.nodes.into(), "node");
    println!("Starting {nodes}; data and logs in {}", data.display());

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
                tasks.spawn(enable_proofs(connect.clone(), admin.clone()));
                if let Some(path) = args.apps.clone() {
                    println!("\nThe apps of {} are deployed whenever a file is saved.", path.display());
                    for page in pages(&path) {
                        println!("  {}/apps/{page}", plans.first().map(Plan::url).unwrap_or_default());
                    }
                    tasks.spawn(watch_apps(path, connect.clone(), admin));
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
    println!("\nStopping {nodes} …");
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
async fn enable_proofs(connect: ConnectArgs, admin: Vec<String>) {
    let why = match AdminArgs::at(admin).ask(&connect, Method::PUT, "/v1/proof-key").await {
        Ok(AdminReply::Done) => return,
        Ok(AdminReply::Refused(why)) => why,
        Err(error) => format!("{error:#}"),
    };
    println!("Rooms cannot have proofs yet (`roomkeeper audit enable-proofs`): {why}");
}

/// Whether a request without a token succeeds. The nodes take their settings from the environment.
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

/// The nodes, and what to try.
fn show(plans: &[Plan], children: &[Child], open: bool, restart_after: Option<Duration>) {
    let mut table = Table::new();
    table.load_style(UTF8_BORDERS_ONLY).set_header(["node", "clients", "peers", "operators", "pid"]);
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
    println!("Ready: {url}\n");
    if !open {
        println!(
            "Clients need a token (auth.keys): `roomkeeper token create --help` tells how to make one. What follows needs one\n\
             with `--rooms '*' --actions all --role admin`:\n\
             \x20 export ROOMKEEPER_TOKEN=…\n"
        );
    }
    let bearer = if open { "" } else { " -H \"Authorization: Bearer $ROOMKEEPER_TOKEN\"" };
    println!(
        "Try, in another terminal:\n\
         \x20 roomkeeper status --url {url}\n\
         \x20 roomkeeper room publish hello 'Hello, world' --url {url}\n\
         \x20 curl -iL{bearer} {url}/v1/rooms/hello/messages\n\
         \x20 roomkeeper room tail hello --url {url}"
    );
    // Fewer nodes would lose their majority.
    if let [_, _, .., victim] = children {
        let pid = victim.pid();
        println!("  kill -STOP {pid}     (node {} freezes; its rooms and clients move)", children.len());
        println!("  kill -CONT {pid}     (it wakes up)");
        println!("  kill -9 {pid}        (it dies; its rooms fail over)");
    }
    println!();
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
