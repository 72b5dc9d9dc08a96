//! `roomkeeper user …`: exports and erases what a user has stored (`docs/erasure.md`).

mod confirm;
mod schedule;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Error, Result};
use clap::{Args, Subcommand};
use reqwest::{Method, Response};
use roomkeeper_erasure::{Download, ERASURES_PATH, EraseRequest, Erasure, erasure_path, export_path};
use roomkeeper_types::UserId;
use serde::Serialize;
use tokio::time::{Instant, sleep};

use crate::cli::admin::AdminArgs;
use crate::cli::trouble::{FINE, NO, ReadOnly};
use crate::cli::{ConnectArgs, admin_answer, admin_url, input, print};
use crate::read_only;

const POLL: Duration = Duration::from_millis(500);
/// How long `erase` keeps asking for progress while no node answers.
const SILENCE_MAX: Duration = Duration::from_secs(60);
/// For a request that reads all rooms.
const WALK_TIMEOUT: Duration = Duration::from_secs(24 * 3_600);

type Cluster<'a> = (&'a AdminArgs, &'a ConnectArgs);

/// `roomkeeper user`.
#[derive(Debug, Args)]
pub(crate) struct UserArgs {
    #[command(subcommand)]
    command: UserCommand,
    #[command(flatten)]
    connect: ConnectArgs,
}

#[derive(Debug, Subcommand)]
enum UserCommand {
    /// Write a user's messages, private rooms, grants, cursors and holds as JSON Lines
    Export {
        /// The user
        #[arg(value_parser = input::value::<UserId>)]
        name: UserId,
        /// The file to write, once the export is complete [default: standard output]
        #[arg(value_parser = input::path())]
        file: Option<PathBuf>,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Revoke users' tokens, and remove their messages' content and files, private rooms, sessions, grants, cursors and holds for good
    Erase {
        /// The users. An erasure that is already running is only awaited
        #[arg(required = true, value_name = "NAME", value_parser = input::value::<UserId>)]
        names: Vec<UserId>,
        /// Do not count what will be removed, and do not ask for confirmation
        #[arg(long)]
        yes: bool,
        /// Begin after this time, such as 7d, and return at once. Until then nothing changes, and `user cancel-erasure` cancels it
        #[arg(long, value_name = "TIME", value_parser = schedule::parse_delay)]
        delay: Option<Duration>,
        /// How long the revocation of the users' tokens lasts; choose their longest lifetime
        #[arg(long, default_value = "365d", value_name = "TIME", value_parser = humantime::parse_duration)]
        revoke_for: Duration,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Cancel erasures whose delay has not ended
    CancelErasure {
        /// The users
        #[arg(required = true, value_name = "NAME", value_parser = input::value::<UserId>)]
        names: Vec<UserId>,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// List running and finished erasures
    Erased {
        /// List the erasures that wait for the end of their delay instead
        #[arg(long)]
        scheduled: bool,
        /// Print one JSON array, with the counts of each erasure
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        admin: AdminArgs,
    },
}

/// Runs it. Exit code 1: an app failed to handle an erasure, or the cluster refused to schedule or cancel one.
pub(crate) async fn run(UserArgs { command, connect }: UserArgs) -> Result<u8> {
    match command {
        UserCommand::Export { name, file, admin } => {
            let file = file.filter(|file| file != Path::new("-"));
            let to = file.as_ref().map_or("standard output".to_owned(), |file| file.display().to_string());
            let exported = export((&admin, &connect), &name, file.as_deref()).await;
            exported.with_context(|| format!("cannot export {name} to {to}"))?;
            eprintln!("Exported {name} to {to}.");
        }
        UserCommand::Erase { names, yes, delay, revoke_for, admin } => {
            for name in names.iter().filter(|name| name.as_str().contains(',')) {
                eprintln!("warning: {name} is one user's name. Separate several users by blanks");
            }
            let cluster = (&admin, &connect);
            if delay.is_none() && read_only::is_on(&admin, &connect).await {
                return Err(ReadOnly).context("no erasure was begun");
            }
            if !yes {
                confirm::confirm(cluster, &names, delay).await?;
            }
            return match delay {
                Some(delay) => print::defer_failure(schedule::add(cluster, &names, delay, revoke_for)).await,
                None => erase(cluster, &names, revoke_for).await,
            };
        }
        UserCommand::CancelErasure { names, admin } => {
            return print::defer_failure(schedule::cancel((&admin, &connect), &names)).await;
        }
        UserCommand::Erased { scheduled: true, json, admin } => {
            schedule::list((&admin, &connect), json).await?
        }
        UserCommand::Erased { scheduled: false, json, admin } => {
            let all: Vec<Erasure> = admin.get(&connect, ERASURES_PATH).await?;
            if json {
                print::json(&all)?;
            } else {
                list(&all);
                schedule::mention((&admin, &connect)).await?;
            }
        }
    }
    Ok(FINE)
}

/// Posts to a node that answers, and returns the response while its body still arrives.
async fn open_stream(
    (admin, connect): Cluster<'_>,
    path: &str,
    body: &(impl Serialize + Sync),
) -> Result<Response> {
    let answer = admin.send_to_any(connect, Method::GET, ERASURES_PATH, &()).await?;
    let url = admin_url(&answer.map_err(Error::msg)?.0, path);
    let response = connect.operator(WALK_TIMEOUT).await?.post(url).json(body).send().await?;
    admin_answer(response).await.map_err(Error::msg)
}

async fn export(cluster: Cluster<'_>, name: &UserId, file: Option<&Path>) -> Result<()> {
    let mut download = Download::to(file)?;
    let mut response = open_stream(cluster, &export_path(name), &()).await?;
    // `finish` reports a broken connection, with the node's reason if there is one.
    while let Ok(Some(bytes)) = response.chunk().await {
        download.write(&bytes)?;
    }
    Ok(download.finish()?)
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

async fn erase((admin, connect): Cluster<'_>, names: &[UserId], revoke_for: Duration) -> Result<u8> {
    let request = EraseRequest { revoke_for_ms: millis(revoke_for), delete_empty_groups: false };
    let (mut begun, mut code) = (Vec::<Erasure>::new(), FINE);
    for name in names {
        let answer = admin.send(connect, Method::POST, &erasure_path(name), &request).await;
        let answer = answer.and_then(|answer| answer.map_err(Error::msg));
        begun.push(serde_json::from_slice(&answer.with_context(|| format!("cannot erase {name}"))?)?);
    }
    eprintln!(
        "Erasing. The cluster goes on if you stop waiting; `roomkeeper user erased` shows how far it is."
    );
    for mut known in begun {
        let mut answered = Instant::now();
        while known.finished.is_none() {
            sleep(POLL).await;
            match admin.get::<Erasure>(connect, &erasure_path(&known.user)).await {
                // A node that lags may still show an earlier erasure.
                Ok(now) if now.began >= known.began => (known, answered) = (now, Instant::now()),
                Err(error) if answered.elapsed() > SILENCE_MAX => return Err(error),
                Ok(_) | Err(_) => {}
            }
            if known.finished.is_none() && read_only::is_on(admin, connect).await {
                return Err(ReadOnly).context(format!("the erasure of {} has begun, and waits", known.user));
            }
        }
        known.report().iter().for_each(|line| println!("{line}"));
        code = if known.counts.apps_failed > 0 { NO } else { code };
    }
    println!(
        "The content leaves each node's files with its next scrub (disk.scrub_interval). Backups keep it."
    );
    Ok(code)
}

fn list(all: &[Erasure]) {
    let mut table = print::table(Erasure::COLUMNS);
    all.iter().for_each(|erasure| table.add_row(erasure.row()));
    if all.is_empty() { println!("No erasure is recorded.") } else { print::show(&table) }
}
