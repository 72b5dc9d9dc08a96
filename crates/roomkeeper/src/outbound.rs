//! The pause of webhooks, calls and checks after a restore: its admin routes, `roomkeeper outbound`, and what `doctor` says.

use anyhow::Result;
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use clap::{Args, Subcommand};
use reqwest::Method;
use roomkeeper_auth::Role;
use roomkeeper_cluster::{Node, RecordTable, pause};
use roomkeeper_gateway::admin::Method::{Get, Post};
use roomkeeper_gateway::admin::{Refused, Route, Routes};
use roomkeeper_monitoring::doctor::{Finding, Topic};
use serde::{Deserialize, Serialize};

use crate::cli::ConnectArgs;
use crate::cli::admin::{AdminArgs, AdminReply};
use crate::cli::trouble::{FINE, NO};

const PATH: &str = "/v1/outbound";
const RESUME_PATH: &str = "/v1/outbound/resume";

const SHOW: Route = Route::new(
    Get,
    PATH,
    Role::Viewer,
    "Whether the cluster `has_receivers` (webhooks or services), and whether a restore has `paused` them.",
);
const RESUME: Route = Route::new(
    Post,
    RESUME_PATH,
    Role::Admin,
    "Ends the pause of webhooks, calls and checks after a restore.",
);

/// The response to [`SHOW`].
#[derive(Serialize, Deserialize)]
struct Status {
    paused: bool,
    has_receivers: bool,
}

pub(crate) fn routes(node: Node) -> Routes {
    Routes::default().route(SHOW, show).route(RESUME, resume).with_state(node)
}

async fn show(State(node): State<Node>) -> Json<Status> {
    let records = node.records().borrow().clone();
    Json(Status { paused: pause::is_paused(&records), has_receivers: pause::has_receivers(&records) })
}

async fn resume(State(node): State<Node>) -> Result<StatusCode, Refused> {
    let is_removed =
        node.set_record(RecordTable::Pause, pause::KEY.to_owned(), Some(pause::VALUE), None).await?;
    is_removed
        .then_some(StatusCode::NO_CONTENT)
        .ok_or_else(|| Refused::conflict("the record of the pause is unreadable"))
}

/// `roomkeeper outbound`.
#[derive(Debug, Args)]
pub(crate) struct OutboundArgs {
    #[command(subcommand)]
    command: OutboundCommand,
}

#[derive(Debug, Subcommand)]
enum OutboundCommand {
    /// Let a restored cluster post to the webhooks and services of its backup
    Resume {
        #[command(flatten)]
        admin: AdminArgs,
        #[command(flatten)]
        connect: ConnectArgs,
    },
}

/// Runs it. Exit code 1: refused.
pub(crate) async fn run(args: OutboundArgs) -> Result<u8> {
    let OutboundCommand::Resume { admin, connect } = args.command;
    if let AdminReply::Refused(why) = admin.ask(&connect, Method::POST, RESUME_PATH).await? {
        eprintln!("refused: {why}");
        return Ok(NO);
    }
    println!("Webhooks, calls and checks are running.");
    Ok(FINE)
}

/// The finding of `doctor` while a restore has paused webhooks, calls and checks.
pub(crate) async fn diagnose_at(admin: &AdminArgs, connect: &ConnectArgs) -> Option<Finding> {
    // The other requests of `doctor` report a cluster that does not answer.
    let status = admin.get::<Status>(connect, PATH).await.ok()?;
    let text = "Webhooks, calls and checks are paused, because this cluster was restored.".to_owned();
    let advice = "That is right in a drill. If it replaces production, run `roomkeeper outbound resume`.";
    status.paused.then(|| Finding::problem(Topic::Backup, &[], text, advice))
}
