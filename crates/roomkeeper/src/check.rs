//! `roomkeeper check …`: adds, lists and removes the checks that may refuse messages (`docs/checks.md`).

use std::time::Duration;

use anyhow::Result;
use clap::{Args, Subcommand};
use reqwest::Method;
use roomkeeper_auth::RoomPattern;
use roomkeeper_services::ServiceName;
use roomkeeper_services::checks::{CheckDefinition, CheckName, Listed, Listing, OnFailure, PATH};

use crate::cli::admin::{AdminArgs, AdminReply};
use crate::cli::trouble::{FINE, NO};
use crate::cli::{ConnectArgs, input, print};

/// `roomkeeper check`.
#[derive(Debug, Args)]
pub(crate) struct CheckArgs {
    #[command(subcommand)]
    command: CheckCommand,
}

#[derive(Debug, Subcommand)]
enum CheckCommand {
    /// Ask a service about each later message and edit in some rooms, before it is stored
    Add {
        /// A name for lists and `doctor`
        #[arg(value_parser = input::value::<CheckName>)]
        name: CheckName,
        /// Room patterns, comma-separated, such as 'dm:*'. Private rooms match only patterns that start with ~
        #[arg(long, required = true, value_delimiter = ',', value_name = "PATTERN,…", value_parser = input::value::<RoomPattern>)]
        rooms: Vec<RoomPattern>,
        /// The service that decides, from `roomkeeper service add`
        #[arg(long, value_parser = input::value::<ServiceName>)]
        service: ServiceName,
        /// How long to wait for the service's answer: at most 60s, or 8s if --on-failure is `accept` or `refuse`
        #[arg(long, value_name = "TIME", default_value = "2s", value_parser = input::value::<humantime::Duration>)]
        timeout: humantime::Duration,
        /// If the service fails: `retry` makes senders try again, `accept` stores the messages unchecked, and `refuse` refuses them
        #[arg(long, value_name = "POLICY", default_value = "retry", value_parser = input::value::<OnFailure>)]
        on_failure: OnFailure,
        /// Replace all settings of an existing check
        #[arg(long)]
        replace: bool,
        #[command(flatten)]
        cluster: Cluster,
    },
    /// Show each check
    List {
        /// Print one JSON object
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        cluster: Cluster,
    },
    /// Remove a check. Its service stays
    Remove {
        /// The check
        #[arg(value_parser = input::value::<CheckName>)]
        name: CheckName,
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
pub(crate) async fn run(CheckArgs { command }: CheckArgs) -> Result<u8> {
    let (reply, done) = match command {
        CheckCommand::Add { name, rooms, service, timeout, on_failure, replace, cluster } => {
            let Cluster { admin, connect } = &cluster;
            let listing: Listing = admin.get(connect, PATH).await?;
            if !replace && listing.checks.iter().any(|listed| listed.name == name.to_string()) {
                eprintln!("refused: the check {name} exists: use another name, or --replace");
                return Ok(NO);
            }
            let done = format!(
                "The check {name} now asks the service {service} about messages in {}\nIf that fails or takes over {timeout}, {}.",
                joined(&rooms),
                consequence(on_failure)
            );
            let timeout_ms = u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX);
            let check = CheckDefinition { rooms, service: service.to_string(), timeout_ms, on_failure };
            (admin.ask_with(connect, Method::PUT, &format!("{PATH}/{name}"), &check).await?, done)
        }
        CheckCommand::List { json, cluster: Cluster { admin, connect } } => {
            let listing: Listing = admin.get(&connect, PATH).await?;
            if json {
                print::json(&listing)?;
            } else {
                show(&listing);
            }
            return Ok(FINE);
        }
        CheckCommand::Remove { name, cluster: Cluster { admin, connect } } => {
            let reply = admin.ask(&connect, Method::DELETE, &format!("{PATH}/{name}")).await?;
            (reply, format!("The check {name} is removed."))
        }
    };
    if let AdminReply::Refused(why) = reply {
        eprintln!("refused: {why}");
        return Ok(NO);
    }
    print::lines(&done);
    Ok(FINE)
}

fn consequence(on_failure: OnFailure) -> &'static str {
    match on_failure {
        OnFailure::Retry => "senders try again",
        OnFailure::Accept => "the messages are stored unchecked",
        OnFailure::Refuse => "the messages are refused",
    }
}

fn joined(rooms: &[RoomPattern]) -> String {
    rooms.iter().map(RoomPattern::as_str).collect::<Vec<_>>().join(",")
}

fn show(Listing { checks }: &Listing) {
    if checks.is_empty() {
        return println!("There are no checks. `roomkeeper check add` adds one.");
    }
    let mut table = print::table(["NAME", "ROOMS", "SERVICE", "TIMEOUT", "ON FAILURE"]);
    for Listed { name, rooms, service, timeout_ms, on_failure, .. } in checks {
        let timeout = humantime::format_duration(Duration::from_millis(*timeout_ms)).to_string();
        table.add_row([
            name.as_str(),
            joined(rooms).as_str(),
            service.as_str(),
            timeout.as_str(),
            on_failure.name(),
        ]);
    }
    print::show(&table);
    for Listed { name, error, .. } in checks {
        if let Some(error) = error {
            eprintln!("warning: no message passes the check {name}: {error}");
        }
    }
}
