//! `roomkeeper`: a node, a cluster on one machine, and the tools around them.

// Its `println!` replaces that of `std` in all modules.
#[macro_use]
extern crate roomkeeper_cli as cli;

mod allocator;
mod app;
mod audit;
mod backup;
mod bench;
mod cert;
mod check;
mod config;
mod data_owner;
mod dev;
mod doctor;
mod events;
mod exposure;
mod files;
mod import;
mod limit;
mod login;
mod manual;
mod node;
mod outbound;
mod prompt;
mod provider;
mod read_only;
mod recover;
mod replay;
mod room;
mod serve;
mod service;
mod settings;
mod setup;
mod status;
mod token;
mod token_keys;
mod upgrade;
mod user;
mod verify;
mod version;
mod webhook;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{CommandFactory, Parser, Subcommand};
use nix::sys::signal::{SigHandler, SigSet, Signal, signal};
use tokio::runtime::Builder;

use cli::print::defer_failure;
use cli::trouble::{FINE, report, report_usage};
use serve::ServeError;

/// A self-hosted cluster of realtime rooms.
#[derive(Debug, Parser)]
#[command(name = "roomkeeper", version = version::LONG_VERSION.as_str(), about, arg_required_else_help = true)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Set this machine up as the first node of a new cluster, and print the line that adds the others
    Init(setup::InitArgs),
    /// Set this machine up as a node, with the line that `init` or `invite` printed
    Join(setup::JoinArgs),
    /// On a node: print a line that adds or replaces a node
    Invite(setup::InviteArgs),
    /// Run a node
    Serve(serve::ServeArgs),
    /// Run a local development cluster, one process per node
    Dev(dev::DevArgs),
    /// Show, check or explain the nodes' configuration
    #[command(subcommand)]
    Config(ConfigCommand),
    /// Show the cluster's nodes, shards and problems
    Status(status::StatusArgs),
    /// Find slow disks, slow links, frozen nodes and other trouble, and say what to do
    Doctor(doctor::DoctorArgs),
    /// Check every node's files on its disk now, and compare the replicas
    Verify(verify::VerifyArgs),
    /// Show ownership and replica events from all nodes
    Events(events::EventsArgs),
    /// List, add, drain and remove nodes
    Node(node::NodeArgs),
    /// Show which versions the nodes run, and finish an upgrade
    Upgrade(upgrade::UpgradeArgs),
    /// Create, list, verify and prune backups; `serve --restore` restores one
    #[command(subcommand)]
    Backup(backup::BackupCommand),
    /// Stop or resume all writes, for a last backup before a move to another cluster
    #[command(subcommand)]
    ReadOnly(read_only::ReadOnlyCommand),
    /// Recover after permanently losing a majority of nodes
    Recover(recover::RecoverArgs),
    /// List, show, create, delete, read and write rooms
    Room(room::RoomArgs),
    /// Import the export of another chat system
    #[command(subcommand)]
    Import(import::ImportCommand),
    /// Show how much space files take, and adopt a former cluster's files after a restore
    #[command(subcommand)]
    Files(files::FilesCommand),
    /// Export or erase everything that a user has stored
    User(user::UserArgs),
    /// Limit one user or one prefix of rooms, and show their usage
    #[command(subcommand)]
    Limit(limit::LimitCommand),
    /// Send the messages of rooms to your backend
    Webhook(webhook::WebhookArgs),
    /// Name the HTTP services that apps and checks may call
    Service(service::ServiceArgs),
    /// Let your backend refuse messages before they are stored
    Check(check::CheckArgs),
    /// Resume webhooks, calls and checks after a restore
    Outbound(outbound::OutboundArgs),
    /// Deploy and manage apps, and read their logs
    App(app::AppArgs),
    /// Show the audit log, and export or verify proofs of messages
    Audit(audit::AuditArgs),
    /// Sign in with the cluster's OpenID Connect provider; other commands then use that token
    Login(login::LoginArgs),
    /// Delete the token saved by `login`
    Logout(cli::ConnectArgs),
    /// Create, import or delete a profile: the cluster, authority and token that commands use by default
    #[command(subcommand)]
    Profile(setup::ProfileCommand),
    /// Create keys and tokens; inspect and revoke tokens
    Token(token::TokenArgs),
    /// Create node certificates, if you have no certificate authority (CA) of your own
    #[command(subcommand)]
    Cert(cert::CertCommand),
    /// Play chat logs into live rooms, then verify that the rooms match the logs
    Replay(replay::ReplayArgs),
    /// Benchmark a cluster
    Bench(bench::BenchArgs),
    /// Print a script that completes commands and flags in your shell
    Completions {
        /// The shell
        shell: clap_complete::Shell,
    },
    /// Write the man pages into a folder
    #[command(hide = true)]
    ManPages {
        /// The folder
        #[arg(value_parser = cli::input::path())]
        dir: PathBuf,
    },
    /// Run apps for the node that started this process
    #[command(name = serve::APP_WORKER, hide = true)]
    AppWorker,
}

#[derive(Debug, Subcommand)]
enum ConfigCommand {
    /// Show the settings that the running nodes use, and where each value came from
    Show(Box<settings::ShowArgs>),
    #[command(flatten)]
    Local(serve::ConfigCommand),
}

fn main() -> ExitCode {
    let command = match Cli::try_parse() {
        Ok(cli) => cli.command,
        Err(error) => return report_usage(error),
    };
    if let Command::AppWorker = command {
        return serve::exit(
            roomkeeper_sandbox::run_worker().map_err(|error| ServeError::System("no apps run", error)),
        );
    }
    let mut runtime = Builder::new_multi_thread();
    if !matches!(command, Command::Serve(_) | Command::Dev(_)) {
        end_when_output_closes();
        // These threads write to sockets, where SIGPIPE means only that a node closed the connection.
        runtime.on_thread_start(|| {
            if let Err(error) = SigSet::from(Signal::SIGPIPE).thread_block() {
                tracing::warn!(%error, "cannot block SIGPIPE");
            }
        });
    }
    let runtime = match runtime.enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return serve::exit(Err(serve::ServeError::System("cannot start", error))),
    };
    let code = runtime.block_on(run(command));
    // A read of standard input may still block a thread; it must not keep the process.
    runtime.shutdown_background();
    code
}

/// Lets SIGPIPE end this process when it prints to a closed pipe, as in `roomkeeper room list | head`. Rust ignores the
/// signal, and `println!` panics instead.
#[allow(unsafe_code, reason = "nix marks every change of a signal's action as unsafe")]
fn end_when_output_closes() {
    // SAFETY: the default action runs no code of this process.
    let changed = unsafe { signal(Signal::SIGPIPE, SigHandler::SigDfl) };
    if let Err(error) = changed {
        eprintln!("cannot reset SIGPIPE: {error}");
    }
}

async fn run(command: Command) -> ExitCode {
    let result = match command {
        Command::Serve(args) => return serve::exit(serve::run(args).await),
        Command::Config(ConfigCommand::Local(command)) => return serve::exit(serve::config(command)),
        Command::Config(ConfigCommand::Show(args)) => settings::show(*args).await,
        Command::Init(args) => defer_failure(setup::init(args)).await,
        Command::Join(args) => defer_failure(setup::join(args)).await,
        Command::Invite(args) => setup::invite(args).await.map(|()| FINE),
        Command::Profile(command) => setup::profile(command).await.map(|()| FINE),
        Command::Completions { shell } => manual::completions(shell, Cli::command()).map(|()| FINE),
        Command::ManPages { dir } => manual::man_pages(&dir, Cli::command()).map(|()| FINE),
        Command::Dev(args) => dev::run(args).await.map(|()| FINE),
        Command::Status(args) => status::run(args).await,
        Command::Doctor(args) => doctor::run(args).await,
        Command::Verify(args) => verify::run(args).await,
        Command::Events(args) => events::run(args).await,
        Command::Node(args) => node::run(args).await,
        Command::Upgrade(args) => upgrade::run(args).await,
        Command::Backup(command @ backup::BackupCommand::Create { .. }) => {
            defer_failure(backup::run(command)).await
        }
        Command::Backup(command) => backup::run(command).await,
        Command::Recover(args) => recover::run(args).await,
        Command::Room(args) => room::run(args).await.map(|()| FINE),
        Command::Import(command) => import::run(command).await,
        Command::Files(command) => files::run(command).await,
        Command::User(args) => user::run(args).await,
        Command::Limit(command) => limit::run(command).await,
        Command::Webhook(args) => webhook::run(args).await,
        Command::Service(args) => service::run(args).await,
        Command::ReadOnly(command) => read_only::run(command).await,
        Command::Outbound(args) => outbound::run(args).await,
        Command::Check(args) => check::run(args).await,
        Command::App(args) => app::run(args).await,
        Command::Audit(args) => audit::run(args).await,
        Command::Login(args) => login::run(args).await.map(|()| FINE),
        Command::Logout(args) => login::forget(&args.urls).map(|()| FINE),
        Command::Token(args) => defer_failure(token::run(args)).await,
        Command::Cert(command) => defer_failure(cert::run(command)).await.map(|()| FINE),
        Command::Replay(args) => replay::run(args).await,
        Command::Bench(args) => bench::run(args).await.map(|()| FINE),
        // It needs no runtime, see `main`.
        Command::AppWorker => Ok(FINE),
    };
    match result {
        Ok(code) => ExitCode::from(code),
        Err(error) => report(&error),
    }
}
