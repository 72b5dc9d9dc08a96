//! `roomkeeper serve`: one node.

mod backups;
mod cluster_runtime;
mod console;
mod founding;
mod hosts;
mod panics;
mod reload;
pub(crate) mod restore;
mod starting;

use std::io::Write;
use std::net::SocketAddr;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use clap::{Args, Subcommand};
use futures::future::OptionFuture;
use nix::sys::stat::{Mode, umask};
use roomkeeper_auth::{DevTokenHash, Vouching};
use roomkeeper_backup::{Error as BackupError, Metrics as BackupMetrics, Service};
use roomkeeper_cluster::{Node, StartError, has_identity};
use roomkeeper_datadir::SEARCH_FILTERS;
use roomkeeper_delivery::fanout::Hub;
use roomkeeper_gateway::{Drain, Gateway};
use roomkeeper_monitoring::doctor::Monitor;
use roomkeeper_monitoring::{Log, export_traces, metrics};
use roomkeeper_net::{Connections, FileBudget, Party, TooFewFiles, raise_file_limit};
use roomkeeper_owner::SearchConfig;
use roomkeeper_sandbox::Program;
use roomkeeper_types::{AppLimits, AppLine};
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpSocket};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use self::cluster_runtime::ClusterRuntime;
use self::reload::Reloader;
use self::restore::RestoreArgs;
use self::starting::{answer_clients, await_relay_key};
use crate::cli::{input, print};
use crate::config::{
    Config, ConfigError, LogFormat, Origins, Overrides, default_file, load, load_with_origins,
};
use crate::data_owner::{self, OwnerError};
use crate::settings;
use crate::token_keys::{self, Configured, Follower};

/// Why a node does not serve. Each kind has an exit code of its own, so that a supervisor can tell a mistake
/// from an accident.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ServeError {
    /// The configuration makes no sense.
    #[error("{0}\n`roomkeeper config check` checks a configuration without serving")]
    Config(#[from] ConfigError),
    /// A port cannot be opened.
    #[error(
        "cannot listen on {address} ({key}): {source}\nanother process may use the port; choose another one with {key}"
    )]
    Port {
        /// The address.
        address: SocketAddr,
        /// The setting that names it.
        key: &'static str,
        /// The system's words.
        source: std::io::Error,
    },
    /// The data directory or the cluster refuses this node.
    #[error(transparent)]
    Start(#[from] StartError),
    /// The data directory belongs to another user.
    #[error(transparent)]
    Owner(#[from] OwnerError),
    /// A backup was not restored.
    #[error(transparent)]
    Restore(BackupError),
    /// The node could not go on.
    #[error("the node stopped: {0}")]
    Failed(String),
    /// The process may not have enough files open.
    #[error(transparent)]
    Files(#[from] TooFewFiles),
    /// Something that the system should not refuse.
    #[error("{0}: {1}")]
    System(&'static str, std::io::Error),
}

/// Reports why a node does not serve, if it does not.
pub(crate) fn exit(result: Result<(), ServeError>) -> ExitCode {
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            match error {
                ServeError::Config(_) | ServeError::Port { .. } => {
                    print::error_lines(&format!("error: {error}"))
                }
                // Other nodes have a part in these.
                _ => eprintln!("error: {error}"),
            }
            error.exit_code()
        }
    }
}

impl ServeError {
    /// Replaces an error of storage that another user's file explains.
    fn blame_owner(self, data_dir: &Path) -> Self {
        match self {
            Self::Start(
                StartError::Storage(_) | StartError::DataDir { .. } | StartError::IdentityUnreadable(_),
            ) => data_owner::find_unreadable(data_dir).map_or(self, Self::Owner),
            other => other,
        }
    }

    /// 3 configuration, 4 port, 5 refused by the data directory or the cluster, 6 a failure that a restart may cure, 1
    /// anything else.
    fn exit_code(&self) -> ExitCode {
        ExitCode::from(match self {
            Self::Config(_) | Self::Files(_) | Self::Start(StartError::ClientUrl(_)) => 3,
            Self::Port { .. } => 4,
            Self::Start(error) if error.may_pass() => 6,
            Self::Restore(BackupError::Unavailable { .. }) => 6,
            Self::Start(_) | Self::Owner(_) | Self::Restore(_) => 5,
            Self::Failed(_) => 6,
            Self::System(..) => 1,
        })
    }
}

/// What can be done with a configuration.
#[derive(Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    /// Validate the configuration and summarize it
    Check(Box<ServeArgs>),
    /// Print a commented configuration file with all defaults
    Default,
}

/// `roomkeeper config`.
pub(crate) fn config(command: ConfigCommand) -> Result<(), ServeError> {
    match command {
        ConfigCommand::Check(args) => {
            let (config, _) = args.config()?;
            let node = config.validate()?;
            config.auth.load()?;
            config.encryption()?;
            config.collector()?;
            config.proxy()?;
            config.centrifuge()?;
            config.place_setting()?;
            config.check_log_levels()?;
            config.check_backup_encryption()?;
            if let Some(file) = &config.backup.key_file {
                roomkeeper_backup::Key::read(file)
                    .map_err(|error| ConfigError(format!("backup: {error}")))?;
            }
            let asked = if config.auth.is_token_needed() { "with a token" } else { "without a token" };
            let url = node.advertise.client_url;
            println!("The configuration is valid: clients reach this node at {url}, {asked}");
            let data = std::path::absolute(&node.data_dir).unwrap_or(node.data_dir);
            println!("Its data is in {}", data.display());
        }
        ConfigCommand::Default => print::lines(&default_file()),
    }
    Ok(())
}

/// Flags of `serve` and of `config check`. Each wins over the environment and the file.
#[derive(Debug, Args)]
pub(crate) struct ServeArgs {
    /// TOML configuration file; `roomkeeper config default` prints a commented one
    #[arg(long, env = "ROOMKEEPER_CONFIG", value_name = "FILE", value_parser = input::path())]
    config: Option<PathBuf>,
    /// Folder of this node's data
    #[arg(long, value_name = "DIR")]
    data_dir: Option<String>,
    /// Failure domain, such as a rack or availability zone
    #[arg(long)]
    zone: Option<String>,
    /// Address for clients
    #[arg(long, value_name = "HOST:PORT")]
    listen: Option<String>,
    /// Address for other nodes
    #[arg(long, value_name = "HOST:PORT")]
    listen_peer: Option<String>,
    /// Address for operators
    #[arg(long, value_name = "HOST:PORT")]
    listen_admin: Option<String>,
    /// URL that clients reach this node by
    #[arg(long, value_name = "URL")]
    advertise: Option<String>,
    /// Address that other nodes reach this node by
    #[arg(long, value_name = "HOST:PORT")]
    advertise_peer: Option<String>,
    /// Create a new cluster (ignored once the data directory belongs to a node)
    #[arg(long)]
    bootstrap: bool,
    #[command(flatten)]
    restore: RestoreArgs,
    /// With --bootstrap: serve rooms once this many nodes have joined
    #[arg(long, value_name = "N")]
    initial_nodes: Option<String>,
    /// Peer addresses of the cluster to join, comma-separated (a node that has already joined also uses them to find its peers)
    #[arg(long, value_name = "HOST:PORT,…")]
    join: Option<String>,
    /// Stop when standard input closes (for a parent process)
    #[arg(long, hide = true)]
    until_stdin_closes: bool,
    /// The folder whose apps are being written (for `dev --apps`): each event runs in a fresh context, so that state kept in variables is
    /// gone at once, and the folder's web pages are served at /apps
    #[arg(long, hide = true, value_name = "DIR")]
    dev_apps: Option<PathBuf>,
    /// The hash of the token by which `dev` uses the admin port
    #[arg(long, hide = true, value_name = "HASH")]
    dev_token_hash: Option<DevTokenHash>,
}

impl ServeArgs {
    /// The configuration that these flags, the environment and the file make.
    pub(crate) fn config(&self) -> Result<(Config, Origins), ConfigError> {
        let flags = [
            ("data_dir", &self.data_dir),
            ("zone", &self.zone),
            ("listen.client", &self.listen),
            ("listen.peer", &self.listen_peer),
            ("listen.admin", &self.listen_admin),
            ("advertise.client", &self.advertise),
            ("advertise.peer", &self.advertise_peer),
            ("cluster.initial_nodes", &self.initial_nodes),
            ("cluster.join", &self.join),
        ];
        let mut given: Overrides =
            flags.into_iter().filter_map(|(path, text)| Some((path, text.clone()?))).collect();
        if self.bootstrap {
            given.push(("cluster.bootstrap", "true".to_owned()));
        }
        let (mut config, origins) = load_with_origins(self.config.as_deref(), environment(), given)?;
        if self.restore.is_given() && self.join.is_none() {
            // Any node's configuration can found the restored cluster.
            config.cluster.join.clear();
        }
        self.restore.validate(&config).map(|()| (config, origins))
    }
}

/// The configuration that a file, this process's environment and flags make.
pub(crate) fn load_with_environment(file: Option<&Path>, flags: Overrides) -> Result<Config, ConfigError> {
    load(file, environment(), flags)
}

fn environment() -> impl Iterator<Item = (String, String)> {
    std::env::vars_os().filter_map(|(name, text)| Some((name.into_string().ok()?, text.into_string().ok()?)))
}

/// Serves until a signal, a closed standard input (if asked for) or a failure. The first two let it leave in good
/// order; a second signal does not.
pub(crate) async fn run(args: ServeArgs) -> Result<(), ServeError> {
    // What a node stores is nobody else's to read, whatever umask it is started with.
    umask(Mode::S_IRWXG | Mode::S_IRWXO);
    let (config, origins) = args.config()?;
    let mut node_config = config.validate()?;
    data_owner::check_root(&config.data_dir)?;
    let tokens = config.auth.load()?;
    node_config.encryption = config.encryption()?;
    let description =
        settings::describe(&config, &origins).map_err(|error| ConfigError(format!("{error:#}")))?;
    let (schedule, collector) = (config.schedule()?, config.collector()?);
    let centrifuge = config.centrifuge()?;
    let file_place = config.place_setting()?;
    let outbound = roomkeeper_outbound::Client::new(config.proxy()?);
    let log = Log::start(config.log_filter()?, config.log.format == LogFormat::Json);
    if let Err(error) = config.check_log_levels() {
        // Earlier releases started with such a filter. It would hide a line in the log, and a closed terminal must not stop the node.
        writeln!(std::io::stderr(), "warning: {error}").ok();
    }
    // Like a crash, which loses nothing that was acked. A shutdown could wait for the task that is gone.
    panics::on_panic(|| std::process::abort());
    hosts::certify(&config, &mut node_config)?;
    node_config.encryption.follow();
    let private_roots = config.tls.ca.as_ref().map(|_| node_config.encryption.roots.clone());
    for warning in roomkeeper_platform::weaker_guarantees() {
        tracing::warn!("{warning}");
    }
    node_config.tuning.files = share_out_files(&config)?;
    if let Some(bug) = roomkeeper_sabotage::chosen() {
        tracing::error!(bug = bug.name(), "SABOTAGED: this process has a bug on purpose and will lose data");
    }

    let listen = |address: SocketAddr, key: &'static str| {
        bind(address).map_err(|source| ServeError::Port { address, key, source })
    };
    let client = listen(config.listen.client, "listen.client")?;
    let peer = listen(config.listen.peer, "listen.peer")?;
    let admin = listen(config.listen.admin, "listen.admin")?;
    let monitoring = match config.listen.metrics {
        Some(address) => Some(listen(address, "listen.metrics")?),
        None => None,
    };
    if config.cluster.ca.is_some() && config.cluster.secret.is_some() {
        tracing::warn!(
            "cluster.secret is sent to nodes that show no certificate: remove it as soon as all nodes have cluster.ca"
        );
    }
    if !config.auth.is_token_needed() {
        tracing::warn!(
            address = %config.listen.client,
            "CLIENTS ARE NOT ASKED FOR A TOKEN (auth.keys): every program on this machine, and web pages that it serves, may \
             read and write every room, under any name"
        );
    }

    let no_signals = |error| ServeError::System("cannot handle signals", error);
    let asked = Asked::listen(args.until_stdin_closes).map_err(no_signals)?;
    // One that arrives while the node starts is handled afterwards.
    let hangup = signal(SignalKind::hangup()).map_err(no_signals)?;
    let hub = Hub::new();
    // A node that restarts is served in a moment: its clients wait.
    let connections = Connections::new(node_config.tuning.files.connections.clone());
    let connections = connections.with_encryption(node_config.encryption.clone());
    let starting = (!has_identity(&node_config.data_dir))
        .then(|| answer_clients(&client, connections.clone()))
        .transpose()
        .map_err(|error| ServeError::System("cannot serve clients", error))?;
    match args.restore.run(&config, &node_config, &peer, &asked.stop).await {
        Ok(_) => {}
        Err(BackupError::Interrupted) => return Ok(()),
        Err(BackupError::Start(error)) => return Err(error.into()),
        Err(error) => return Err(ServeError::Restore(error)),
    }
    let cluster_runtime =
        ClusterRuntime::new().map_err(|error| ServeError::System("cannot start threads", error))?;
    let start = async {
        founding::decide(&config, &mut node_config).await?;
        Ok::<_, ServeError>(cluster_runtime.start_node(node_config, peer, hub.clone()).await?)
    };
    let Some(started) = asked.stop.run_until_cancelled(start).await else {
        cluster_runtime.end_cancelled_start().await;
        return Ok(());
    };
    let node = started.map_err(|error| error.blame_owner(&config.data_dir))?;
    founding::finish(&config.data_dir);
    node.describe(description);
    drop(starting);
    let relay_key = tokio::select! {
        key = await_relay_key(&node, &client, connections) => key.map(Some),
        () = asked.stop.cancelled() => Ok(None),
    };
    let Ok(Some(relay_key)) = relay_key else {
        node.shutdown().await;
        return relay_key.map(drop).map_err(ServeError::Failed);
    };
    let identity = node.identity().clone();
    tracing::info!(node = %identity.node, cluster = %identity.cluster, url = identity.client_url, "serving");

    let stop = CancellationToken::new();
    let vouching = Vouching::new(relay_key).map_err(|error| ServeError::Failed(error.to_string()))?;
    let access = config.auth.access(tokens.clone(), vouching, private_roots.as_ref());
    let configured = Configured { config: config.clone(), origins: origins.clone(), verifier: tokens };
    let key_follower = Follower::start(node.clone(), access.clone(), configured, stop.clone()).await;
    let access = access.with_key_follower(key_follower.clone());
    access.report_providers_to(node.jobs());
    let (for_clients, for_operators) = match config.console {
        true => (console::for_clients(), console::for_operators()),
        false => Default::default(),
    };
    let pages_beside_apps = args.dev_apps.as_deref().map(console::beside_apps).unwrap_or_default();
    let app_log = node.app_log().clone();
    let apps = apps(args.dev_apps.is_some(), move |line| app_log.push(line));
    let apps = roomkeeper_sandbox::Options { workers: config.apps.worker_count(), ..apps };
    let access = access.with_dev_token(args.dev_token_hash);
    let gateway = Gateway::new(node.clone(), hub, config.gateway_with_files(), access, apps)
        .with_centrifuge(centrifuge)
        .with_services(Arc::new(roomkeeper_services::Directory::new(node.clone(), outbound.clone())))
        .with_pages(for_clients.merge(console::sdk()).merge(pages_beside_apps), for_operators);
    let mut registry = metrics::registry(node.clone());
    crate::allocator::register(&mut registry);
    gateway.register_metrics(&mut registry);
    let has_backup_key = config.backup.key_file.is_some();
    let (backups, backup_metrics) = (Service::new(node.clone(), has_backup_key), BackupMetrics::default());
    backup_metrics.register(&mut registry);
    let rooms = gateway.rooms();
    rooms.searches().configure(SearchConfig {
        memory: config.search.memory.into(),
        scrub_interval: config.disk.scrub_interval.into(),
        ..SearchConfig::default()
    });
    rooms.store_search_filters(config.data_dir.join(SEARCH_FILTERS));
    if let Some((collector, one_in)) = collector {
        tokio::spawn(export_traces(
            rooms.tracer().enable(one_in),
            collector,
            (identity.cluster, identity.node),
        ));
    }
    let monitor = Monitor::start(node.clone(), rooms.clone(), backup_metrics.clone(), has_backup_key);
    tokio::spawn(stop.clone().run_until_cancelled_owned(roomkeeper_services::forget_removed(node.clone())));
    let checks = roomkeeper_services::checks::start(
        node.clone(),
        rooms.checks().clone(),
        outbound.clone(),
        &mut registry,
        stop.clone(),
    );
    let webhooks =
        roomkeeper_webhooks::start(node.clone(), rooms.clone(), outbound, &mut registry, stop.clone());
    let erasure = roomkeeper_erasure::start(node.clone(), rooms.clone(), stop.clone());
    let files = roomkeeper_files::start(
        node.clone(),
        rooms.clone(),
        file_place,
        config.fixed_file_settings(),
        &mut registry,
        stop.clone(),
    );
    let scheduled = schedule.map(|schedule| {
        let rooms = rooms.clone();
        let file_store = Arc::new(move || rooms.file_store());
        tokio::spawn(schedule.run(
            node.clone(),
            backups.clone(),
            file_store,
            backup_metrics,
            asked.stop.clone(),
        ))
    });
    let limits = roomkeeper_gateway::admin::limits::start(node.clone(), rooms.clone(), stop.clone());
    let trash = roomkeeper_gateway::admin::trash::start(node.clone(), rooms.clone(), stop.clone());
    rooms.customers().register_metrics(&mut registry);
    rooms.searches().register_metrics(&mut registry);
    let figures = metrics::routes(registry);
    let for_operators = roomkeeper_gateway::admin::routes(node.clone(), self::apps(false, |_| {}))
        .merge(backups::routes(backups, node.clone()))
        .merge(webhooks)
        .merge(roomkeeper_services::routes(node.clone()))
        .merge(checks)
        .merge(crate::outbound::routes(node.clone()))
        .merge(crate::read_only::routes(node.clone()))
        .merge(erasure)
        .merge(files)
        .merge(limits)
        .merge(trash)
        .merge(figures.clone())
        .merge(monitor.routes())
        .merge(token_keys::routes(key_follower.clone()))
        .merge(settings::routes(node.clone()));
    let (current, reconfigure_gateway) = ((config.clone(), origins), Box::new(gateway.reconfigurer()));
    let reloader = Reloader {
        args,
        current,
        log,
        node: node.clone(),
        rooms: rooms.clone(),
        key_follower,
        reconfigure_gateway,
        monitor,
    };
    tokio::spawn(stop.clone().run_until_cancelled_owned(reloader.run(hangup)));
    let serving_admin = gateway.serve_admin(admin, for_operators, stop.clone());
    let serving_monitoring =
        monitoring.map(|listener| gateway.serve_monitoring(listener, figures.into_unguarded(), stop.clone()));
    let drain = gateway.drain();
    let serving = gateway.serve(client, stop.clone());
    let serving = async {
        tokio::select! {
            served = serving => served,
            () = asked.at_once.cancelled() => Ok(()),
        }
    };
    let ending = async {
        let in_good_order = async {
            asked.stop.cancelled().await;
            let longest = rooms.config().drain_timeout;
            leave(&node, &drain, longest).await;
        };
        let failure = tokio::select! {
            why = node.failed() => Some(why),
            () = asked.at_once.cancelled() => None,
            () = in_good_order => None,
        };
        if failure.is_some() {
            // Clients are better off elsewhere at once: nothing can be promised here any more.
            asked.at_once.cancel();
        }
        stop.cancel();
        failure
    };
    let serving_monitoring = OptionFuture::from(serving_monitoring);
    let (served, served_admin, monitored, failure) =
        tokio::join!(serving, serving_admin, serving_monitoring, ending);
    tracing::info!(node = %identity.node, "stopping");
    asked.stop.cancel();
    if let Some(scheduled) = scheduled
        && tokio::time::timeout(UNLOCK_MAX, scheduled).await.is_err()
    {
        tracing::warn!("a scheduled backup did not end in time: its lock stays until it expires");
    }
    node.shutdown().await;
    served
        .and(served_admin)
        .and(monitored.unwrap_or(Ok(())))
        .map_err(|error| ServeError::System("the listener failed", error))?;
    match failure {
        Some(why) => Err(ServeError::Failed(why)),
        None => Ok(()),
    }
}

/// Connections that wait to be accepted, as far as the system allows. The clients of a failed node arrive together, and a client whose
/// SYN is dropped waits a second or more.
const LISTEN_BACKLOG: u32 = 8_192;

fn bind(address: SocketAddr) -> std::io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(LISTEN_BACKLOG)
}

/// The command that makes this program the worker of a node.
pub(crate) const APP_WORKER: &str = "app-worker";

/// How this process runs apps, in one worker: this program is the worker too.
pub(crate) fn apps(
    is_fresh: bool,
    log: impl Fn(AppLine) + Send + Sync + 'static,
) -> roomkeeper_sandbox::Options {
    let program = Program::Process(roomkeeper_platform::own_program(), vec![APP_WORKER.to_owned()]);
    let workers = NonZeroUsize::MIN;
    roomkeeper_sandbox::Options {
        program,
        workers,
        limits: AppLimits::default(),
        is_fresh,
        log: Arc::new(log),
    }
}

/// Sees to it that connections leave the databases the files that they need.
fn share_out_files(config: &Config) -> Result<FileBudget, ServeError> {
    let limit = raise_file_limit()
        .map_err(|error| ServeError::System("cannot read the limit of open files", error))?;
    let asked = config.gateway.max_connections;
    let files = FileBudget::new(limit, asked, config.connections.addresses()?)?;
    let (tables, clients) =
        (files.log_tables + files.data_tables, files.connections.parties[Party::Client as usize]);
    tracing::info!(limit, tables, clients, "open files are shared out between tables and connections");
    if clients < asked {
        tracing::warn!(
            limit,
            clients,
            asked,
            "this node serves fewer clients than gateway.max_connections says: raise the hard limit of open files \
             (`ulimit -Hn`, or LimitNOFILE in the service's unit)"
        );
    }
    Ok(files)
}

/// How long a node that owns nothing any more still takes requests: other nodes may have redirected them to it
/// before they heard, and load balancers look at `/routez` only now and then.
const LINGER: Duration = Duration::from_millis(500);
/// How long a node that stops waits for a scheduled backup to release its lock.
const UNLOCK_MAX: Duration = Duration::from_secs(3);
/// Handing over may take a quarter of `drain_timeout`, or this long if that is more. It takes so long only if no node accepts a shard.
const HAND_OVER_MIN: Duration = Duration::from_secs(10);
/// What is left for closing sockets when handing over took all the time.
const DISMISS_MIN: Duration = Duration::from_millis(500);

/// What the node was asked for.
#[derive(Debug, Clone, Default)]
struct Asked {
    /// To stop in good order.
    stop: CancellationToken,
    /// To stop at once.
    at_once: CancellationToken,
}

impl Asked {
    /// Listens to SIGINT and SIGTERM, of which a second one means at once, and to the end of standard input if
    /// that is wanted.
    ///
    /// # Errors
    /// Signals cannot be handled.
    fn listen(until_stdin_closes: bool) -> std::io::Result<Self> {
        let (mut interrupt, mut terminate) =
            (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
        let asked = Self::default();
        let told = asked.clone();
        tokio::spawn(async move {
            tokio::select! {
                () = either(&mut interrupt, &mut terminate) => {}
                () = input_closed(until_stdin_closes) => {}
            }
            told.stop.cancel();
            either(&mut interrupt, &mut terminate).await;
            told.at_once.cancel();
        });
        Ok(asked)
    }
}

async fn either(interrupt: &mut Signal, terminate: &mut Signal) {
    tokio::select! {
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
    }
}

async fn input_closed(wanted: bool) {
    if !wanted {
        return std::future::pending().await;
    }
    let mut input = tokio::io::stdin();
    let mut ignored = [0; 64];
    // An error is as final as an end.
    while matches!(input.read(&mut ignored).await, Ok(1..)) {}
}

/// Leaves the cluster's work to others: rooms first, then the clients that are left, while streamed answers end. Takes `longest` at most,
/// or a little more where handing over took it all. Everything is served until it returns.
async fn leave(node: &Node, drain: &Drain, longest: Duration) {
    let begun = Instant::now();
    drain.begin();
    let drained = node.drain(begun + HAND_OVER_MIN.max(longest / 4).min(longest)).await;
    let (handed_over, left) = (drained.handed_over, drained.left.len());
    if let Some((shard, reason)) = drained.left.first() {
        tracing::warn!(left, first = %shard, reason, "stopping as an owner: those shards have none for a moment");
    }
    tracing::info!(handed_over, left, took = ?begun.elapsed(), "rooms are handed over");
    if handed_over == 0 && left > 0 {
        // There is nobody to send clients to.
        return;
    }
    // Before anybody is dismissed: sockets still see through what they had under way when their room moved.
    tokio::time::sleep(LINGER).await;
    let rest = longest.saturating_sub(begun.elapsed()).max(DISMISS_MIN);
    let answers = tokio::time::timeout(rest, node.open_streams().all_ended());
    if let ((), Err(_)) = tokio::join!(drain.dismiss(rest), answers) {
        tracing::warn!("streamed answers are interrupted: raise gateway.drain_timeout to let them end");
    }
}

#[cfg(test)]
mod tests {
    use std::io::ErrorKind;

    use super::*;

    #[test]
    fn start_that_may_succeed_later_ends_with_a_code_that_systemd_restarts() {
        let (waited, last) = (Duration::ZERO, String::new);
        let io = |kind: ErrorKind| StartError::DataDir { path: PathBuf::new(), source: kind.into() };
        for (error, code) in [
            (StartError::JoinTimeout { waited, last: last() }, 6),
            (StartError::FoundingTimeout { waited, last: last() }, 6),
            (io(ErrorKind::StorageFull), 6),
            (io(ErrorKind::PermissionDenied), 5),
            (StartError::JoinRefused(last()), 5),
        ] {
            let error = ServeError::Start(error);
            assert_eq!(error.exit_code(), ExitCode::from(code), "{error}");
        }
    }
}
