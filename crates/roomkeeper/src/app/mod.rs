//! `roomkeeper app …`: the code that runs in rooms, deployed to a cluster.

mod bundle;
pub(crate) mod check;
mod folder;
mod rows;
mod watch;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use clap::{Args, Subcommand};
use reqwest::Method;
use roomkeeper_client::protocol::Rooms;
use roomkeeper_cluster::{Deployment, Recorded};
use roomkeeper_types::{AppCode, AppLine, AppName, AppVersion};
use serde::{Deserialize, Serialize};

use crate::cli::admin::AdminArgs;
use crate::cli::trouble::{FINE, NO};
use crate::cli::{ConnectArgs, print};
use crate::events::{Source, ToldBy, time_of_day};
use check::Checker;
pub(crate) use watch::watch_apps;

/// `roomkeeper app`.
#[derive(Debug, Args)]
pub(crate) struct AppArgs {
    #[command(subcommand)]
    command: AppCommand,
    #[command(flatten)]
    connect: ConnectArgs,
}

#[derive(Debug, Subcommand)]
enum AppCommand {
    /// Deploy apps; clock.ts then serves the rooms `clock:…`
    Deploy {
        /// An app's file, or a folder in which every .ts file is an app
        #[arg(value_parser = crate::cli::input::path())]
        path: PathBuf,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// List the apps, and the versions available for rollback
    List {
        /// Print one JSON object
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Show the console output and errors of apps, from all nodes
    Logs {
        /// The app, such as clock; defaults to all apps
        app: Option<AppName>,
        /// Show at most this many of the newest lines
        #[arg(long, default_value_t = 50, value_name = "N")]
        last: usize,
        /// Keep printing new lines
        #[arg(long)]
        follow: bool,
        /// Print one JSON object per line
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Show the rows that an app keeps in a room. Requires the role admin and the history action
    Rows(rows::RowsArgs),
    /// Remove an app. Its rooms stay readable; its sessions end after gateway.removed_app_grace
    Remove {
        /// The app, such as clock
        app: AppName,
        /// Remove the app even if it has rooms
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Replace the key that encrypts session tokens
    RotateKey {
        /// End all existing sessions, for example because the key has leaked
        #[arg(long)]
        end_sessions: bool,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Redeploy an earlier version of an app
    Rollback {
        /// The app, such as clock
        app: AppName,
        /// The version, such as 3 or v3; defaults to the previous code
        #[arg(value_parser = parse_version)]
        version: Option<AppVersion>,
        #[command(flatten)]
        admin: AdminArgs,
    },
}

async fn rotate_key(connect: &ConnectArgs, admin: &AdminArgs, end_sessions: bool) -> Result<u8> {
    let path = format!("/v1/session-key?end_sessions={end_sessions}");
    Ok(match admin.send(connect, Method::POST, &path, &()).await? {
        Ok(_) if end_sessions => {
            println!("Session tokens use a new key; existing tokens are now refused");
            FINE
        }
        Ok(_) => {
            println!("New sessions will use a new key in ten minutes. Existing sessions continue");
            FINE
        }
        Err(why) => refused(&why),
    })
}

fn parse_version(text: &str) -> Result<AppVersion, String> {
    let number = text.strip_prefix('v').unwrap_or(text);
    number.parse().map(AppVersion).map_err(|_| "a version is a number, such as 3 or v3".to_owned())
}

/// Runs it. Exit code 1: refused, or an app does not load, or (`logs`) some node did not answer.
pub(crate) async fn run(AppArgs { command, connect }: AppArgs) -> Result<u8> {
    match command {
        AppCommand::Deploy { path, admin } => print::defer_failure(deploy(&connect, &admin, &path)).await,
        AppCommand::List { json, admin } => list(&connect, &admin, json).await,
        AppCommand::Logs { app, last, follow, json, admin } => {
            let path = match app {
                Some(app) => format!("/v1/cluster/logs?app={app}&"),
                None => "/v1/cluster/logs?".to_owned(),
            };
            let source = Source::new(&connect, &admin, &path);
            source.print(last, follow, |lines, _| show_lines(lines, json)).await
        }
        AppCommand::Rows(args) => rows::rows(&connect, args).await,
        AppCommand::Remove { app, force, admin } => remove(&connect, &admin, &app, force).await,
        AppCommand::RotateKey { end_sessions, admin } => rotate_key(&connect, &admin, end_sessions).await,
        AppCommand::Rollback { app, version, admin } => {
            let query = version.map(|version| format!("?version={}", version.0)).unwrap_or_default();
            let path = format!("/v1/apps/{app}/rollback{query}");
            Ok(match change(&connect, &admin, Method::POST, &path, &()).await? {
                Ok(Deployed { version, changed: true }) => {
                    println!("{app} {version} runs");
                    FINE
                }
                Ok(Deployed { version, changed: false }) => {
                    println!("{app} {version} runs that code already");
                    FINE
                }
                Err(why) => refused(&why),
            })
        }
    }
}

/// What runs after a change.
#[derive(Debug, Deserialize)]
struct Deployed {
    version: AppVersion,
    changed: bool,
}

/// The inner error: the cluster refused, and why.
async fn change(
    connect: &ConnectArgs,
    admin: &AdminArgs,
    method: Method,
    path: &str,
    body: &(impl Serialize + Sync),
) -> Result<Result<Deployed, String>> {
    match admin.send(connect, method, path, body).await? {
        Ok(answer) => {
            let deployed = serde_json::from_slice(&answer);
            Ok(Ok(deployed.with_context(|| format!("unexpected response to {path}"))?))
        }
        Err(why) => Ok(Err(why)),
    }
}

fn refused(why: &str) -> u8 {
    eprintln!("refused: {why}");
    NO
}

/// Deploys all of them, or none if one does not load.
async fn deploy(connect: &ConnectArgs, admin: &AdminArgs, path: &Path) -> Result<u8> {
    let (checker, sources, mut apps) = (Checker::start(), folder::read(path)?, BTreeMap::new());
    for (app, source) in &sources {
        match checker.prepare(folder::of(path), app, source.clone()).await? {
            Ok(code) => drop(apps.insert(app, code)),
            Err(fault) => print::error_lines(&harmless(&fault)),
        }
    }
    if apps.len() < sources.len() {
        eprintln!("nothing was deployed");
        for app in sources.keys() {
            match reserve(connect, admin, app).await {
                Ok(None) => {}
                Ok(Some(note)) => eprintln!("{note}"),
                Err(error) => {
                    eprintln!("rooms of apps that were never deployed still take plain messages: {error:#}");
                    break;
                }
            }
        }
        return Ok(NO);
    }
    let mut code = FINE;
    for (app, source) in &apps {
        match put(connect, admin, app, source).await? {
            Ok(done) => println!("{done}"),
            Err(why) => {
                print::error_lines(&format!("refused: {app}: {}", harmless(&why)));
                code = NO;
            }
        }
    }
    Ok(code)
}

/// Keeps the rooms of an app that failed to deploy from taking its events as plain messages. Returns what to tell about it: nothing if
/// the app was deployed before.
async fn reserve(connect: &ConnectArgs, admin: &AdminArgs, app: &AppName) -> Result<Option<String>> {
    #[derive(Deserialize)]
    struct AdminReply {
        reserved: bool,
    }
    Ok(match admin.send(connect, Method::POST, &format!("/v1/apps/{app}/reserve"), &()).await? {
        Ok(answer) => serde_json::from_slice::<AdminReply>(&answer)?
            .reserved
            .then(|| format!("new rooms {app}:… refuse events until {app} is deployed")),
        Err(why) => {
            Some(format!("rooms {app}:… take plain messages until {app} is deployed: {}", harmless(&why)))
        }
    })
}

/// Deploys one app. Returns what to tell about it; the inner error is why it was refused.
async fn put(
    connect: &ConnectArgs,
    admin: &AdminArgs,
    app: &AppName,
    code: &AppCode,
) -> Result<Result<String, String>> {
    let deployed = change(connect, admin, Method::PUT, &format!("/v1/apps/{app}"), code).await?;
    Ok(deployed.map(|Deployed { version, changed }| match changed {
        true => format!("{app} {version} is deployed"),
        false => format!("{app} {version} runs this code already"),
    }))
}

async fn remove(connect: &ConnectArgs, admin: &AdminArgs, app: &AppName, force: bool) -> Result<u8> {
    if !force {
        let client = connect.client("cli").await?;
        let query = Rooms { prefix: Some(format!("{app}:")), limit: Some(1), ..Rooms::default() };
        let rooms = client
            .rooms(&query)
            .await
            .context("cannot check whether the app has rooms: use --force to skip the check")?;
        if let Some(room) = rooms.rooms.first() {
            return Ok(refused(&format!(
                "{app} has rooms, such as {}: nothing could be published there until it is deployed again. Delete them, or \
                 use --force",
                room.room
            )));
        }
    }
    Ok(match change(connect, admin, Method::DELETE, &format!("/v1/apps/{app}"), &()).await? {
        Ok(Deployed { version: AppVersion(0), .. }) => {
            println!("{app} was never deployed: its name is free for plain rooms again");
            FINE
        }
        Ok(Deployed { changed: true, .. }) => {
            println!(
                "{app} is removed: `roomkeeper app rollback {app}` brings it back. Nothing is lost within \
                 gateway.removed_app_grace (an hour, unless you changed it); then its sessions end, and events of its \
                 rooms are refused"
            );
            FINE
        }
        Ok(Deployed { changed: false, .. }) => {
            println!("{app} was removed already");
            FINE
        }
        Err(why) => refused(&why),
    })
}

async fn list(connect: &ConnectArgs, admin: &AdminArgs, json: bool) -> Result<u8> {
    let apps: BTreeMap<AppName, Vec<Deployment>> = admin.get(connect, "/v1/apps").await?;
    if json {
        print::json(&apps)?;
        return Ok(FINE);
    }
    if apps.is_empty() {
        println!("No apps: `roomkeeper app deploy FILE` deploys one");
        return Ok(FINE);
    }
    let mut table = print::table(["APP", "VERSION", "STATE", ">BYTES", "DEPLOYED (UTC)", "BY"]);
    for (app, versions) in &apps {
        for (index, version) in versions.iter().rev().enumerate() {
            let is_removal = version.is_removal();
            let Deployment { version, code_of, bytes, by, at_ms } = version;
            let state = match (is_removal, index) {
                (true, _) => "removed",
                (false, 0) => "runs",
                (false, _) => "kept",
            };
            let again = match code_of == version || is_removal {
                true => String::new(),
                false => format!(", code of {code_of}"),
            };
            table.add_row([
                app.to_string(),
                version.to_string(),
                format!("{state}{again}"),
                print::number(*bytes),
                print::time(*at_ms).replace(['T', 'Z'], " ").trim().to_owned(),
                by.clone(),
            ]);
        }
    }
    print::show(&table);
    Ok(FINE)
}

fn show_lines(lines: &[ToldBy<AppLine>], json: bool) -> Result<()> {
    for line in lines {
        match json {
            true => println!("{}", serde_json::to_string(line)?),
            false => print::lines(&words(line)),
        }
    }
    Ok(())
}

/// `22:16:57.042 n2 clock:ann error …`, with further lines of the text below.
fn words(ToldBy { node, recorded }: &ToldBy<AppLine>) -> String {
    let Recorded { at_ms, event: AppLine { app, room, level, text }, .. } = recorded;
    let place = room.as_ref().map_or(app.as_str(), |room| room.as_str());
    format!("{} {node} {place} {level}: {}", time_of_day(*at_ms), harmless(text))
}

/// Text of several lines that cannot steer the terminal; those below the first are set in.
fn harmless(text: &str) -> String {
    text.trim_end().lines().map(print::harmless).collect::<Vec<_>>().join("\n    ")
}
