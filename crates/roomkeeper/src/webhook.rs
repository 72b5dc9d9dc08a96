//! `roomkeeper webhook …`: adds, lists and removes webhooks (`docs/webhooks.md`).

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Result, anyhow};
use clap::{Args, Subcommand};
use reqwest::Method;
use roomkeeper_auth::RoomPattern;
use roomkeeper_webhooks::{AddWebhook, Endpoint, Incident, Listed, Listing, PATH, Secret, WebhookName};

use crate::cli::admin::{AdminArgs, AdminReply};
use crate::cli::trouble::{FINE, NO};
use crate::cli::{ConnectArgs, input, print};

/// `roomkeeper webhook`.
#[derive(Debug, Args)]
pub(crate) struct WebhookArgs {
    #[command(subcommand)]
    command: WebhookCommand,
}

#[derive(Debug, Subcommand)]
enum WebhookCommand {
    /// Post all later messages of some rooms to a URL, and print the signing secret
    #[command(mut_arg("urls", |cluster| cluster.long("cluster")))]
    Add {
        /// A name for lists and metrics
        #[arg(value_parser = input::value::<WebhookName>)]
        name: WebhookName,
        /// Room patterns, comma-separated, such as 'chat:*'. Private rooms match only patterns that start with ~
        #[arg(long, required = true, value_delimiter = ',', value_name = "PATTERN,…", value_parser = input::value::<RoomPattern>)]
        rooms: Vec<RoomPattern>,
        /// The receiver, such as https://example.com/hooks. In this command, --cluster names the cluster
        #[arg(long, value_parser = input::value::<Endpoint>)]
        url: Endpoint,
        /// Sign with the whsec_ secret in this file instead of a new one
        #[arg(long, value_name = "FILE", value_parser = input::path())]
        secret_file: Option<PathBuf>,
        /// Change the URL and secret of an existing webhook, and keep its undelivered messages
        #[arg(long)]
        replace: bool,
        #[command(flatten)]
        cluster: Cluster,
    },
    /// Show each webhook with its lag and last error
    List {
        /// Print one JSON object
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        cluster: Cluster,
    },
    /// Remove a webhook. Its undelivered messages are never sent
    Remove {
        /// The webhook
        #[arg(value_parser = input::value::<WebhookName>)]
        name: WebhookName,
        #[command(flatten)]
        cluster: Cluster,
    },
}

#[derive(Debug, Args)]
struct Cluster {
    #[command(flatten)]
    admin: AdminArgs,
    #[command(flatten)]
    connect: ConnectArgs,
}

/// Runs it. Exit code 1: refused.
pub(crate) async fn run(WebhookArgs { command }: WebhookArgs) -> Result<u8> {
    let reply = match command {
        WebhookCommand::Add {
            name,
            rooms,
            url,
            secret_file,
            replace,
            cluster: Cluster { admin, connect },
        } => {
            let secret = secret_file.as_deref().map_or_else(|| Ok(Secret::generate()), read_secret)?;
            let add = AddWebhook { rooms, url, secret, replace };
            let reply = admin.ask_with(&connect, Method::PUT, &format!("{PATH}/{name}"), &add).await?;
            if reply == AdminReply::Done {
                eprintln!("The webhook {name} now posts to {}", add.url);
                if secret_file.is_none() {
                    eprintln!("Give this signing secret to the receiver. It is not shown again:");
                    println!("{}", String::from(add.secret));
                }
            }
            reply
        }
        WebhookCommand::List { json, cluster: Cluster { admin, connect } } => {
            let listing: Listing = admin.get(&connect, PATH).await?;
            if json {
                print::json(&listing)?
            } else {
                show(&listing)
            }
            AdminReply::Done
        }
        WebhookCommand::Remove { name, cluster: Cluster { admin, connect } } => {
            let reply = admin.ask(&connect, Method::DELETE, &format!("{PATH}/{name}")).await?;
            if reply == AdminReply::Done {
                println!("The webhook {name} is removed.");
            }
            reply
        }
    };
    let AdminReply::Refused(why) = reply else { return Ok(FINE) };
    eprintln!("refused: {why}");
    Ok(NO)
}

fn read_secret(file: &Path) -> Result<Secret> {
    input::value(&input::read(file)?).map_err(|why| anyhow!("{}: {why}", file.display()))
}

fn show(Listing { webhooks, unanswered, time }: &Listing) {
    if webhooks.is_empty() {
        return println!("There are no webhooks. `roomkeeper webhook add` adds one.");
    }
    let span = |ms: u64| humantime::format_duration(Duration::from_secs(ms / 1_000)).to_string();
    let mut table =
        print::table(["NAME", "ROOMS", "URL", "STATE", ">DELIVERED", ">PENDING", ">LAG", ">MISSED"]);
    for Listed { name, rooms, url, progress, .. } in webhooks {
        let rooms = rooms.iter().map(RoomPattern::as_str).collect::<Vec<_>>().join(",");
        let state = if progress.failing_rooms > 0 { "failing" } else { "ok" };
        let [delivered, pending, missed] =
            [progress.delivered, progress.lag_items, progress.missed].map(|n| n.to_string());
        table.add_row([name, &rooms, url, state, &delivered, &pending, &span(progress.lag_ms), &missed]);
    }
    print::show(&table);
    for Listed { name, progress, .. } in webhooks {
        for (what, incident) in [("last error", &progress.last_error), ("last missed", &progress.last_missed)]
        {
            let Some(Incident { time: then, room, message }) = incident else { continue };
            let place = room.as_ref().map(|room| format!(" in {room}")).unwrap_or_default();
            println!(
                "{name}: {what} {} ago{place}: {message}",
                span(time.millis().saturating_sub(then.millis()))
            );
        }
    }
    for (node, why) in unanswered {
        eprintln!("warning: the rooms of {node} are not counted: {why}");
    }
}
