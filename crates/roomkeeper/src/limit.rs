//! `roomkeeper limit …`: sets, lists and removes the limits of users and prefixes of rooms (`docs/limits.md`).

use std::num::{NonZeroU32, NonZeroU64};

use anyhow::{Context, Result};
use clap::{Args, Subcommand};
use reqwest::Method;
use roomkeeper_limits::customers::{Limit, LimitChange, Listed, Listing, Subject};
use roomkeeper_types::UserId;

use crate::cli::admin::{AdminArgs, percent_encode};
use crate::cli::trouble::{FINE, NO};
use crate::cli::{ConnectArgs, input, print};
use crate::room::set::{Limit as Bound, size_limit};

const PATH: &str = "/v1/limits";

/// `roomkeeper limit`.
#[derive(Debug, Subcommand)]
pub(crate) enum LimitCommand {
    /// Limit the messages a second and the stored bytes of a user or a prefix of rooms, in the whole cluster
    Set {
        #[command(flatten)]
        subject: SubjectArgs,
        #[command(flatten)]
        bounds: BoundArgs,
        #[command(flatten)]
        cluster: Cluster,
    },
    /// Show each limit with its usage
    List {
        /// Print one JSON object
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        cluster: Cluster,
    },
    /// Remove a limit
    Remove {
        #[command(flatten)]
        subject: SubjectArgs,
        #[command(flatten)]
        cluster: Cluster,
    },
}

#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub(crate) struct SubjectArgs {
    /// A user: the messages that it sends to any room, and the bytes in its own rooms (~NAME:…)
    #[arg(long, value_name = "NAME", value_parser = input::value::<UserId>)]
    user: Option<UserId>,
    /// All rooms whose names begin with this text, together
    #[arg(long, value_name = "TEXT", value_parser = Subject::of_prefix)]
    prefix: Option<Subject>,
    /// The own rooms of each user, separately. A limit with --user takes precedence
    #[arg(long)]
    own_rooms: bool,
}

impl From<SubjectArgs> for Subject {
    fn from(args: SubjectArgs) -> Self {
        args.user.map(Self::User).or(args.prefix).unwrap_or(Self::OwnRooms)
    }
}

#[derive(Debug, Args)]
#[group(required = true)]
pub(crate) struct BoundArgs {
    /// Messages a second, or none. If omitted, the present rate stays
    #[arg(long, value_name = "N")]
    messages: Option<Bound<NonZeroU32>>,
    /// Stored bytes, such as 10GB, or none. If omitted, the present size stays
    #[arg(long, value_name = "SIZE", value_parser = size_limit)]
    bytes: Option<Bound<NonZeroU64>>,
}

#[derive(Debug, Args)]
pub(crate) struct Cluster {
    #[command(flatten)]
    admin: AdminArgs,
    #[command(flatten)]
    connect: ConnectArgs,
}

/// Runs it. Exit code 1: refused, or some usage is missing.
pub(crate) async fn run(command: LimitCommand) -> Result<u8> {
    let outcome = match command {
        LimitCommand::Set { subject, bounds, cluster } => set(&cluster, &subject.into(), bounds).await?,
        LimitCommand::List { json, cluster } => return list(&cluster, json).await,
        LimitCommand::Remove { subject, cluster: Cluster { admin, connect } } => {
            let subject = Subject::from(subject);
            let removed = admin.send(&connect, Method::DELETE, &path(&subject), &()).await?;
            removed.map(|_| format!("The limit {subject} is removed."))
        }
    };
    match outcome {
        Ok(done) => {
            println!("{done}");
            Ok(FINE)
        }
        Err(why) => {
            eprintln!("refused: {why}");
            Ok(NO)
        }
    }
}

fn path(subject: &Subject) -> String {
    format!("{PATH}/{}", percent_encode(&subject.to_string()))
}

/// The new limit in words, or why it was refused.
async fn set(cluster: &Cluster, subject: &Subject, bounds: BoundArgs) -> Result<Result<String, String>> {
    let change = LimitChange {
        messages_per_second: bounds.messages.map(|bound| bound.0),
        bytes: bounds.bytes.map(|bound| bound.0),
    };
    let body = match cluster.admin.send(&cluster.connect, Method::PUT, &path(subject), &change).await? {
        Ok(body) => body,
        Err(why) => return Ok(Err(why)),
    };
    let limit = serde_json::from_slice(&body).context("unexpected response to a change of a limit")?;
    Ok(Ok(in_words(subject, limit)))
}

fn in_words(subject: &Subject, limit: Limit) -> String {
    let (who, verb, place) = match subject {
        Subject::OwnRooms => ("Each user's own rooms".to_owned(), "take", ""),
        Subject::Prefix(prefix) => (format!("The rooms {prefix}*"), "take", ""),
        Subject::User(user) => (format!("The user {user}"), "send", " in its own rooms"),
    };
    let rate = limit.messages_per_second.map(|rate| print::count(rate.get().into(), "message"));
    let bytes = limit.bytes.map(|bytes| print::count(bytes.get(), "byte"));
    match (rate, bytes) {
        (Some(rate), Some(bytes)) => format!("{who} may {verb} {rate} a second, and store {bytes}{place}."),
        (Some(rate), None) => format!("{who} may {verb} {rate} a second."),
        (None, Some(bytes)) => format!("{who} may store {bytes}{place}."),
        (None, None) => {
            format!("The limit {subject} has no bounds. `roomkeeper limit list` still shows its usage.")
        }
    }
}

async fn list(Cluster { admin, connect }: &Cluster, json: bool) -> Result<u8> {
    let listing: Listing = admin.get(connect, PATH).await?;
    if json {
        print::json(&listing)?;
    } else if listing.limits.is_empty() {
        println!("There are no limits. `roomkeeper limit set` adds one.");
    } else {
        show("SUBJECT", &listing.limits);
        if !listing.own_rooms.is_empty() {
            println!();
            show("OWN ROOMS", &listing.own_rooms);
        }
    }
    listing.errors.iter().for_each(|error| eprintln!("warning: {error}"));
    Ok(if listing.errors.is_empty() { FINE } else { NO })
}

fn show(head: &str, limits: &[Listed]) {
    let mut table = print::table([head, ">MSG/S", ">MAX MSG/S", ">BYTES", ">MAX BYTES", ">REFUSED"]);
    let number = |number: Option<u64>| number.map_or("-".to_owned(), print::number);
    for Listed { subject, limit, usage } in limits {
        table.add_row([
            subject.clone(),
            number(usage.map(|usage| usage.messages_per_second.round() as u64)),
            number(limit.messages_per_second.map(|rate| rate.get().into())),
            number(usage.map(|usage| usage.bytes)),
            number(limit.bytes.map(u64::from)),
            number(usage.map(|usage| usage.refused)),
        ]);
    }
    print::show(&table);
}
