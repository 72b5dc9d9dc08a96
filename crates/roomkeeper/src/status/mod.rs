//! `roomkeeper status`: combines the views of all nodes.
//!
//! No single node knows the truth during a failover: one may not answer, two may name different owners. [`survey`] asks every
//! node, [`picture`] evaluates the answers, and [`text`] renders the result.

mod picture;
mod survey;
mod survival;
mod text;
mod transfers;

use anyhow::Result;
use clap::Args;
pub(crate) use picture::{NodeState, Picture};
use serde_json::json;
pub(crate) use survey::{View, ask_everyone};
pub(crate) use survival::{diagnose_gaps, survival_lines};
pub(crate) use text::summary;
pub(crate) use transfers::diagnose_transfer;

use self::text::show;
use crate::cli::trouble::{FINE, NO};
use crate::cli::{ConnectArgs, print};

/// Flags of `status`.
#[derive(Debug, Args)]
pub(crate) struct StatusArgs {
    #[command(flatten)]
    connect: ConnectArgs,
    /// Show all shards with their load and size, not only those with problems or notes
    #[arg(long)]
    shards: bool,
    /// Print one JSON object
    #[arg(long)]
    json: bool,
}

/// Prints the cluster's state. Exit code 0: healthy, 1: degraded or down; 2, as an error: nobody answers.
pub(crate) async fn run(args: StatusArgs) -> Result<u8> {
    let views = match ask_everyone(&args.connect).await {
        Ok(views) => views,
        Err(error) => {
            if args.json {
                print::json(&json!({ "status": "unreachable", "error": error.to_string() }))?;
            }
            return Err(error.into());
        }
    };
    let mut picture = Picture::of(&views);
    match compare_settings(&args.connect, &views).await {
        Ok(differences) => picture.different_settings = differences,
        Err(error) => picture.settings_not_compared = Some(error.to_string()),
    }
    if args.json {
        print::json(&picture)?
    } else {
        show(&picture, args.shards)
    }
    Ok(if picture.is_healthy() { FINE } else { NO })
}

/// Asks a node that answers which settings differ. Only tokens with a role see admin addresses, so others get no comparison.
async fn compare_settings(connect: &ConnectArgs, views: &[View]) -> Result<Vec<String>> {
    let reached =
        views.iter().filter(|view| views.len() > 1 && view.version.is_some() && view.detour.is_none());
    let mut places =
        reached.filter_map(|view| Some((view.map.as_ref().ok()?.cluster, view.node.admin.as_ref()?)));
    match places.next() {
        Some((cluster, address)) => crate::settings::compare(connect, cluster, address).await,
        None => Ok(Vec::new()),
    }
}
