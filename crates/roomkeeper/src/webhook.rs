//! `roomkeeper webhook …`: manages webhooks (`docs/webhooks.md`).

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Result, anyhow};
use clap::{ArgGroup, Args, Subcommand};
use reqwest::Method;
use roomkeeper_auth::RoomPattern;
use roomkeeper_types::{Offset, RoomName};
use roomkeeper_webhooks::{
    BatchLimits, Blocker, Endpoint, Incident, Listed, Listing, NotifyChange, NotifyOptions, PATH,
    RotateSecret, Saved, Secret, SkipItem, WebhookChange, WebhookName,
};

use crate::cli::admin::{AdminArgs, AdminReply};
use crate::cli::trouble::{FINE, NO};
use crate::cli::{ConnectArgs, input, print};

/// `list` names this many items that hold up a webhook; `--json` has more.
const BLOCKERS_SHOWN: usize = 5;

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
    #[command(group(ArgGroup::new("may_notify").args(["notify", "replace"]).multiple(true)))]
    Add {
        /// A name for lists and metrics
        #[arg(value_parser = input::value::<WebhookName>)]
        name: WebhookName,
        /// Room patterns, comma-separated, such as 'chat:*'. Private rooms match only patterns that start with ~
        #[arg(long, required_unless_present = "replace", value_delimiter = ',', value_name = "PATTERN,…", value_parser = input::value::<RoomPattern>)]
        rooms: Vec<RoomPattern>,
        /// The receiver, such as https://example.com/hooks. In this command, --cluster names the cluster
        #[arg(long, required_unless_present = "replace", value_parser = input::value::<Endpoint>)]
        url: Option<Endpoint>,
        /// Sign with the whsec_ secret in this file instead of a new one
        #[arg(long, value_name = "FILE", value_parser = input::path())]
        secret_file: Option<PathBuf>,
        /// Change an existing webhook. It keeps its secret, its undelivered messages, and each setting that you omit
        #[arg(long)]
        replace: bool,
        /// Most items in a request [default: no limit]
        #[arg(long, value_name = "N", value_parser = input::value::<NonZeroUsize>)]
        batch_items: Option<NonZeroUsize>,
        /// Approximate size of a request, up to 1MiB [default: 64KiB]
        #[arg(long, value_name = "SIZE", value_parser = batch_bytes)]
        batch_bytes: Option<NonZeroUsize>,
        #[command(flatten)]
        notify: NotifyArgs,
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
    /// Print a new signing secret. Requests carry both signatures until the overlap ends
    Rotate {
        /// The webhook
        #[arg(value_parser = input::value::<WebhookName>)]
        name: WebhookName,
        /// How long the former secret signs too
        #[arg(long, value_name = "TIME", default_value = "24h", value_parser = input::value::<humantime::Duration>)]
        overlap: humantime::Duration,
        /// Use the whsec_ secret in this file instead of a new one
        #[arg(long, value_name = "FILE", value_parser = input::path())]
        secret_file: Option<PathBuf>,
        #[command(flatten)]
        cluster: Cluster,
    },
    /// Never send one item that the receiver refuses, so that its room continues
    Skip {
        /// The webhook
        #[arg(value_parser = input::value::<WebhookName>)]
        name: WebhookName,
        /// The item's room, as `webhook list` shows it
        #[arg(long)]
        room: RoomName,
        /// The item's offset
        #[arg(long, value_parser = input::value::<u64>)]
        offset: u64,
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
struct NotifyArgs {
    /// Post the users who have not read the messages, instead of every message
    #[arg(long)]
    notify: bool,
    /// How long users have to read a message, from 1s to 1day [default: 10s]
    #[arg(long, requires = "may_notify", value_name = "TIME", value_parser = input::value::<humantime::Duration>)]
    delay: Option<humantime::Duration>,
    /// How often a busy room reminds users who still have not read [default: 15m]
    #[arg(long, requires = "may_notify", value_name = "TIME", value_parser = input::value::<humantime::Duration>)]
    repeat: Option<humantime::Duration>,
    /// Leave the messages' data and the room's description out of notifications
    #[arg(long, requires = "may_notify")]
    no_content: bool,
    /// With --replace: undo --no-content
    #[arg(long, requires = "may_notify", conflicts_with = "no_content")]
    content: bool,
}

impl NotifyArgs {
    fn change(&self) -> Option<NotifyChange> {
        let has_option = self.delay.is_some() || self.repeat.is_some() || self.content || self.no_content;
        (self.notify || has_option).then(|| NotifyChange {
            delay_ms: self.delay.map(millis),
            repeat_ms: self.repeat.map(millis),
            content: (self.content || self.no_content).then_some(self.content),
        })
    }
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
            batch_items,
            batch_bytes,
            notify,
            cluster: Cluster { admin, connect },
        } => {
            let change = WebhookChange {
                rooms: (!rooms.is_empty()).then_some(rooms),
                url,
                secret: secret_file.as_deref().map(read_secret).transpose()?,
                initial_secret: Some(Secret::generate()),
                replace,
                batch: BatchLimits { items: batch_items, bytes: batch_bytes },
                notify: notify.change(),
            };
            match admin.post(&connect, &format!("{PATH}/{name}"), &change).await? {
                Ok(Saved { url, notify, uses_initial_secret }) => {
                    eprintln!("The webhook {name} now posts to {url}");
                    if replace && let Some(options) = notify {
                        eprintln!("It {}.", describe(options));
                    }
                    if uses_initial_secret && let Some(secret) = change.initial_secret {
                        show_secret(secret);
                    }
                    AdminReply::Done
                }
                Err(why) => AdminReply::Refused(why),
            }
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
        WebhookCommand::Rotate { name, overlap, secret_file, cluster: Cluster { admin, connect } } => {
            let secret = secret_file.as_deref().map_or_else(|| Ok(Secret::generate()), read_secret)?;
            let rotate = RotateSecret { secret, overlap_ms: millis(overlap) };
            let reply =
                admin.ask_with(&connect, Method::POST, &format!("{PATH}/{name}/secret"), &rotate).await?;
            if reply == AdminReply::Done {
                eprintln!(
                    "The webhook {name} signs with both secrets for {overlap}, and then only with the new one."
                );
                if secret_file.is_none() {
                    show_secret(rotate.secret);
                }
            }
            reply
        }
        WebhookCommand::Skip { name, room, offset, cluster: Cluster { admin, connect } } => {
            let skip = SkipItem { room, offset: Offset(offset) };
            let reply = admin.ask_with(&connect, Method::POST, &format!("{PATH}/{name}/skip"), &skip).await?;
            if reply == AdminReply::Done {
                println!(
                    "The webhook {name} skips item {offset} of {}, and reports it as missed.",
                    skip.room
                );
            }
            reply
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

pub(crate) fn millis(time: humantime::Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

fn batch_bytes(text: &str) -> Result<NonZeroUsize, String> {
    let bytes = usize::try_from(roomkeeper_platform::text::parse_size(text)?)
        .ok()
        .filter(|bytes| *bytes <= BatchLimits::BYTES_MAX);
    bytes.and_then(NonZeroUsize::new).ok_or_else(|| "expected 1 byte to 1MiB".to_owned())
}

pub(crate) fn show_secret(secret: Secret) {
    eprintln!("Give this signing secret to the receiver. It is not shown again:");
    println!("{}", String::from(secret));
}

pub(crate) fn read_secret(file: &Path) -> Result<Secret> {
    input::value(&input::read(file)?).map_err(|why| anyhow!("{}: {why}", file.display()))
}

fn span(ms: u64) -> String {
    humantime::format_duration(Duration::from_secs(ms / 1_000)).to_string()
}

fn describe(NotifyOptions { delay_ms, repeat_ms, content }: NotifyOptions) -> String {
    let content = if content { "with" } else { "without" };
    format!("notifies after {}, repeats after {}, {content} content", span(delay_ms), span(repeat_ms))
}

fn show(Listing { webhooks, unanswered, time }: &Listing) {
    if webhooks.is_empty() {
        return println!("There are no webhooks. `roomkeeper webhook add` adds one.");
    }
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
    for Listed { name, notify, progress, .. } in webhooks {
        if let Some(options) = *notify {
            println!("{name}: {}", describe(options));
        }
        for (what, incident) in [("last error", &progress.last_error), ("last missed", &progress.last_missed)]
        {
            let Some(Incident { time: then, room, message }) = incident else { continue };
            let place = room.as_ref().map(|room| format!(" in {room}")).unwrap_or_default();
            println!(
                "{name}: {what} {} ago{place}: {message}",
                span(time.millis().saturating_sub(then.millis()))
            );
        }
        for Blocker { room, offset, .. } in progress.blockers.iter().take(BLOCKERS_SHOWN) {
            println!("{name}: {room} waits for the receiver to take item {}", offset.get());
        }
    }
    for (node, why) in unanswered {
        eprintln!("warning: the rooms of {node} are not counted: {why}");
    }
}
