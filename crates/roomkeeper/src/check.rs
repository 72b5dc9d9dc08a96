//! `roomkeeper check …`: adds, lists and removes the checks that may refuse messages (`docs/checks.md`).

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;
use clap::{Args, Subcommand};
use reqwest::Method;
use roomkeeper_auth::RoomPattern;
use roomkeeper_monitoring::doctor::{Finding, Topic};
use roomkeeper_outbound::Secret;
use roomkeeper_services::ServiceName;
use roomkeeper_services::checks::{CheckDefinition, CheckName, Listed, Listing, OnFailure, PATH};

use crate::cli::admin::{AdminArgs, AdminReply};
use crate::cli::trouble::{FINE, NO};
use crate::cli::{ConnectArgs, input, print};
use crate::webhook::{read_secret, show_secret};

/// `roomkeeper check`.
#[derive(Debug, Args)]
pub(crate) struct CheckArgs {
    #[command(subcommand)]
    command: CheckCommand,
}

#[derive(Debug, Subcommand)]
enum CheckCommand {
    /// Ask a service about each later message and edit in some rooms, before it is stored, and print the signing secret
    Add(AddArgs),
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
struct AddArgs {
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
    /// Sign with the whsec_ secret in this file instead of a new one
    #[arg(long, value_name = "FILE", value_parser = input::path())]
    secret_file: Option<PathBuf>,
    /// Replace the settings of an existing check. Without --secret-file, it keeps its secret
    #[arg(long)]
    replace: bool,
    #[command(flatten)]
    cluster: Cluster,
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
    let reply = match command {
        CheckCommand::Add(args) => add(args).await?,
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
            if reply == AdminReply::Done {
                println!("The check {name} is removed.");
            }
            reply
        }
    };
    let AdminReply::Refused(why) = reply else { return Ok(FINE) };
    eprintln!("refused: {why}");
    Ok(NO)
}

async fn add(args: AddArgs) -> Result<AdminReply> {
    let AddArgs { name, rooms, service, timeout, on_failure, secret_file, replace, cluster } = args;
    let Cluster { admin, connect } = &cluster;
    let given = secret_file.as_deref().map(read_secret).transpose()?;
    let listing: Listing = admin.get(connect, PATH).await?;
    let former = listing.checks.iter().find(|listed| listed.name == name.to_string());
    if former.is_some() && !replace {
        return Ok(AdminReply::Refused(format!("the check {name} exists: use another name, or --replace")));
    }
    let has_secret = given.is_some() || former.is_some_and(|former| former.signed);
    let generated = (listing.can_sign && !has_secret).then(Secret::generate);
    let check = CheckDefinition {
        rooms,
        service: service.to_string(),
        timeout_ms: u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX),
        on_failure,
        secret: given.or(generated.clone()),
    };
    let reply = admin.ask_with(connect, Method::PUT, &format!("{PATH}/{name}"), &check).await?;
    if reply == AdminReply::Done {
        eprintln!(
            "The check {name} now asks the service {service} about messages in {}",
            joined(&check.rooms)
        );
        eprintln!("If that fails or takes over {timeout}, {}.", consequence(on_failure));
        if let Some(secret) = generated {
            show_secret(secret);
        } else if !has_secret {
            eprintln!(
                "warning: its requests are not signed: after `roomkeeper upgrade finish`, repeat this with --replace"
            );
        }
    }
    Ok(reply)
}

/// Names the checks without a secret. A note, as their services may verify a header instead.
pub(crate) async fn diagnose_at(admin: &AdminArgs, connect: &ConnectArgs) -> Vec<Finding> {
    // Earlier releases have no checks, and an unreadable record is reported as a failing job.
    let Ok(Listing { checks, can_sign: true }) = admin.get(connect, PATH).await else { return Vec::new() };
    let note = |Listed { name, .. }: &Listed| {
        let text = format!("The check {name} does not sign its requests.");
        let advice =
            "Repeat its `roomkeeper check add` with --replace, and verify the printed secret in its service.";
        Finding::problem(Topic::Settings, &[], text, advice).into_note()
    };
    checks.iter().filter(|check| !check.signed).map(note).collect()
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

fn show(Listing { checks, .. }: &Listing) {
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
